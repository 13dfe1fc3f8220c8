#!/usr/bin/env bats
# tests/run counts what ran, and nothing that goes wrong is counted as passed.

load ../support/assertions

setup() {
	cd "$BATS_TEST_TMPDIR" || return
	mkdir -p tests/cli build/tests/unit
	cp "$REPO/tests/run" tests/
	unset RESULTS LIMIT CI ASAN_OPTIONS UBSAN_OPTIONS
}

# A unit test binary NAME that prints its standard input and then runs COMMAND.
unit() {
	{
		echo '#!/bin/sh'
		echo "cat <<'END'"
		cat
		echo END
		echo "$2"
	} >"build/tests/unit/$1"
	chmod +x "build/tests/unit/$1"
}

last_line_is() {
	assert_equal "${lines[-1]}" "$1"
}

@test "passed tests are summed over binaries and bats files" {
	unit a_test 'exit 0' <<<$'1..2\nok 1 - one\nok 2 - two'
	unit b_test 'exit 0' <<<$'1..1\nok 1 - one'
	echo '@test "three" { true; }' >tests/cli/c.bats
	run tests/run units build bats
	assert_success
	last_line_is "4 passed, 0 failed"
}

@test "a failed test is shown in full and fails the run" {
	unit a_test 'exit 1' <<<$'1..2\nok 1 - good\nnot ok 2 - bad\n# 1 != 2'
	run tests/run units build
	assert_failure
	assert_line "not ok 2 - bad"
	assert_line "# 1 != 2"
	refute_line "ok 1 - good"
	last_line_is "1 passed, 1 failed"
}

@test "a crash fails every test that did not get to run" {
	# shellcheck disable=SC2016 # for the planted script
	unit a_test 'kill -SEGV $$' <<<$'1..3\nok 1 - one'
	run tests/run units build
	assert_failure
	assert_line --partial "signal 11"
	last_line_is "1 passed, 2 failed"
}

@test "a bad end after good tests is a failure" {
	unit a_test 'exit 1' <<<$'1..1\nok 1 - one'
	run tests/run units build
	assert_failure
	last_line_is "1 passed, 1 failed"
}

@test "a binary without tests is a failure" {
	unit a_test 'exit 0' <<<""
	run tests/run units build
	assert_failure
	last_line_is "0 passed, 1 failed"
}

@test "a test that hangs is stopped and counted" {
	unit a_test 'exec sleep 60' <<<$'1..1'
	LIMIT=1 run tests/run units build
	assert_failure
	assert_line --partial "timed out after 1 s"
	last_line_is "0 passed, 1 failed"
}

@test "a skip is counted, and is a failure in CI unless hardware is missing" {
	unit a_test 'exit 0' <<<$'1..2\nok 1 - one\nnot ok 2 # SKIP two'
	run tests/run units build
	assert_success
	last_line_is "1 passed, 0 failed, 1 skipped"
	CI=true run tests/run units build
	assert_failure
	last_line_is "1 passed, 1 failed"
	echo '@test "t" { skip "no such hardware: GPU"; }' >tests/cli/c.bats
	CI=true run -0 tests/run bats
	last_line_is "0 passed, 0 failed, 1 skipped"
}

@test "Python's tests, subtests, skips, import errors and crashes are counted" {
	mkdir -p tests/unit/python tests/support
	cp "$REPO/tests/support/python_units.py" tests/support
	echo '__version__ = "1.13"' >tests/support/torch.py
	cat >tests/unit/python/a_test.py <<-'END'
		import sys, unittest
		class Cases(unittest.TestCase):
		    def test_good(self):
		        sys.patched = True
		        print("no newline", end="")
		    def test_parts(self):
		        for part in 1, 2:
		            with self.subTest(part):
		                self.assertEqual(part, 1)
		    def test_version(self):
		        self.skipTest("needs PyTorch 2")
	END
	echo 'import sys; sys.patched' >tests/unit/python/b_test.py
	echo 'import os; os._exit(3)' >tests/unit/python/c_test.py
	touch tests/unit/python/d_test.py
	CI=true run -1 tests/run python
	assert_line "# AssertionError: 2 != 1"
	assert_line --partial "has no attribute 'patched'"
	last_line_is "1 passed, 4 failed, 1 skipped"
}

@test "counts are added to a results file" {
	unit a_test 'exit 0' <<<$'1..1\nok 1 - one'
	echo "5 0 0" >results
	RESULTS=$PWD/results run tests/run units build a_test
	assert_success
	assert_equal "$(cat results)" $'5 0 0\n1 0 0'
}

@test "the CPU time of orphans is counted, and no process outlives its file" {
	local spin='import time
while time.process_time() < 1: pass'

	unit a_test "(python3 -c '$spin' &) | cat; setsid sleep 600 & echo \$! >pid" <<<$'1..1\nok 1 - one'
	run -0 tests/run units build
	assert_line --regexp '^a_test .*\(CPU [1-9]'
	refute test -e "/proc/$(cat pid)"
}

@test "a sanitizer's report fails a file whose tests pass" {
	# shellcheck disable=SC2016 # for the planted file
	file one short 'log=${ASAN_OPTIONS%% *}; echo "==1==ERROR: LeakSanitizer: planted" >"${log#*=}.1"'
	run -1 tests/run bats
	assert_line --partial "LeakSanitizer: planted"
	last_line_is "1 passed, 1 failed"
}

@test "files that have only extended tests are left out, unless EXTENDED is set" {
	file one short true
	file two extended false
	printf '%s\n' '# bats test_tags=extended' '@test "three" { false; }' >tests/cli/three.bats
	EXTENDED='' run -0 tests/run bats
	EXTENDED=1 run -1 tests/run bats
	last_line_is "1 passed, 2 failed"
}

@test "undefined behaviour is reported with its line, in a thread that blocks all signals" {
	cat >overflow.c <<-'END'
		#include <signal.h>
		int main(int count, char **words) {
		sigset_t all;
		sigfillset(&all);
		pthread_sigmask(SIG_SETMASK, &all, 0);
		signal(SIGILL, SIG_DFL);
		return count + 2147483647; }
	END
	gcc -O1 -g1 -fsanitize=address,undefined -fsanitize-undefined-trap-on-error -Wl,--wrap=sigfillset \
		overflow.c "$REPO/tests/support/traps.c"
	file one short './a.out || true'
	run -1 tests/run bats
	assert_line --partial overflow.c:7
}

# Skips the test if files cannot be run side by side here.
side_by_side() {
	unshare --net --mount true 2>/dev/null ||
		skip "needs root and network namespaces (missing hardware)"
}

# A bats file NAME with the TAG and one test, which runs COMMAND.
file() { # NAME TAG COMMAND
	printf '%s\n' "# bats file_tags=$2" "@test \"$1\" {" "$3" "}" >"tests/cli/$1.bats"
}

# shellcheck disable=SC2016 # for the planted files
both='touch "$BATS_TEST_DESCRIPTION"; until [ -e one ] && [ -e two ]; do sleep 0.02; done'

@test "files run concurrently, and each is counted and reported in one piece" {
	side_by_side
	file one short "$both; false"
	file two short "$both; echo words of two; false"
	file three long true
	LIMIT=60 run tests/run bats
	assert_failure
	last_line_is "1 passed, 2 failed"
	assert_output --regexp $'tests/cli/two.bats +0 passed, 1 failed, 0 skipped, [0-9]+ s \\(CPU [0-9.]+ s\\)\n1..1\nnot ok 1 two\n(#.*\n)+# words of two\n'
}

@test "each file has a network and labs of its own, and the network works" {
	side_by_side
	file one short "ip link add marked up type bridge; ip netns add marked; $both"
	file two short "ip link add marked up type bridge; ip netns add marked; $both; ip address show lo up | grep -q 127.0.0.1"
	LIMIT=60 run tests/run bats
	assert_success
	run -0 ip netns list
	refute_output --partial marked
}
