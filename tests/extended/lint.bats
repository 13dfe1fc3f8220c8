#!/usr/bin/env bats
# Every check of tests/lint finds what it is there to find. A small tree that is clean gets one fault.

load ../support/assertions

setup() {
	cd "$BATS_TEST_TMPDIR" || return
	mkdir -p tests lib/{base,system,links,plan,ssh} runtime/{coll,sync,train} cmd man
	cp -r "$REPO/tests/lint" tests/
	cp "$REPO/.clang-format" .
	git init -q .
	write lib/links/links.h "#ifndef LINKS_H" "#define LINKS_H" "" "struct links;" "" "#endif"
	write lib/links/links.c '#include "lib/links/links.h"' "" "#include <yaml.h>" "" "int links;"
	write cmd/main.c '#include "lib/links/links.h"' "" "int main(void)" "{" $'\treturn 0;' "}"
	write README.md "The links are in lib/links/links.c."
}

write() { # FILE LINE...
	printf '%s\n' "${@:2}" >"$1"
}

lint() { # CHECK: over everything here
	git add -A
	run tests/lint/run "$@"
}

finds() { # CHECK MESSAGE-LINE
	lint "$1"
	assert_failure
	assert_line --partial "$2"
}

@test "a clean tree has no problems" {
	lint
	assert_success
	assert_output "lint: 14 checks, 0 problems"
}

@test "format: differences from clang-format are reported" {
	write lib/links/links.c "int  links;"
	finds format "lib/links/links.c:1:"
}

@test "layers: a folder includes those below it" {
	write lib/links/links.c '#include "runtime/coll/coll.h"' '#include "lib/base/buf.h"'
	write runtime/coll/coll.c '#include "runtime/coll/coll_flow.h"' '#include "runtime/sync/core/sync.h"'
	write runtime/sync/bsp.c '#include "runtime/exchange/exchange.h"' '#include "runtime/job/job.h"'
	finds layers "lib/links/links.c:1: 'runtime/coll/coll.h' is not below lib/links; see tests/lint/layers.awk"
	assert_line "runtime/coll/coll.c:2: 'runtime/sync/core/sync.h' is not below runtime/coll; see tests/lint/layers.awk"
	assert_line "runtime/sync/bsp.c:2: 'runtime/job/job.h' is not below runtime/sync; see tests/lint/layers.awk"
	assert_line "lint: 1 checks, 3 problems; see .github/CONTRIBUTING.md"
}

@test "layers: a new folder gets a place among them" {
	mkdir runtime/newcomer
	write runtime/newcomer/newcomer.c '#include "lib/base/buf.h"'
	finds layers "runtime/newcomer/newcomer.c:1: 'runtime/newcomer' has no layer in tests/lint/layers.awk"
}

@test "layers: including cmd or tests is forbidden" {
	write lib/links/links.c '#include "cmd/cli/cmd.h"' '#include "tests/support/unit.h"'
	finds layers "lib/links/links.c:1: 'cmd/cli/cmd.h' is not below lib/links; see tests/lint/layers.awk"
	assert_line "lib/links/links.c:2: only tests include 'tests/support/unit.h'"
}

@test "layers: runtime knows no ssh and no yaml" {
	write runtime/coll/coll.c '#include "lib/system/log.h"' '#include "lib/ssh/ssh_channel.h"' '#include "lib/config/yaml.h"'
	finds layers "runtime/coll/coll.c:2: runtime/ never includes 'lib/ssh/ssh_channel.h'"
	assert_line "runtime/coll/coll.c:3: runtime/ never includes 'lib/config/yaml.h'"
	refute_line --partial "runtime/coll/coll.c:1:"
}

@test "layers: a pure module does no input or output" {
	write lib/plan/plan.c "#include <math.h>" "#include <unistd.h>"
	finds layers "lib/plan/plan.c:2: a pure module does no input or output: 'unistd.h'"
	assert_line "lint: 1 checks, 1 problems; see .github/CONTRIBUTING.md"
}

@test "layers: includes start at the root of the repository" {
	write lib/links/links.c '#include "links.h"'
	finds layers "lib/links/links.c:1: 'links.h' is not written from the repository root"
}

@test "layers: a third-party header has one includer" {
	write lib/system/second.c "#include <yaml.h>" "#include <netinet/tcp.h>"
	write lib/ssh/ssh.c "#include <libssh2.h>"
	write lib/ssh/ssh_keys.c "#include <libssh2.h>"
	write lib/system/third.c "#include <libssh2.h>"
	finds layers "lib/system/second.c:1: <yaml.h> is included by lib/links/links.c already"
	assert_line "lib/system/third.c:1: <libssh2.h> is included by lib/ssh/ already"
	assert_line "lint: 1 checks, 2 problems; see .github/CONTRIBUTING.md"
}

@test "modules: only listed modules may be in an include cycle" {
	write lib/plan/a.c '#include "lib/plan/a.h"' '#include "lib/plan/b.h"'
	write lib/plan/b.h '#include "lib/plan/a.h"'
	write lib/plan/c.c '#include "lib/plan/a.h"'
	write tests/lint/cycles.txt "lib/plan b c"
	finds modules "lib/plan/a.c:1: include cycle: lib/plan/a -> lib/plan/b -> lib/plan/a"
	assert_line "tests/lint/cycles.txt:1: lib/plan/c is no longer in a cycle; remove it"
	assert_line --partial "2 problems"
}

@test "modules: two headers do not define the same struct" {
	write lib/plan/plan.h "struct step {" "};"
	write runtime/train/loop.h "struct step {" "};"
	finds modules "runtime/train/loop.h:1: struct step is also defined in lib/plan/plan.h"
}

@test "lengths: a folder of more than 60 files" {
	touch lib/plan/{1..61}.c
	finds lengths "lib/plan:1: 61 files; a folder has at most 60"
}

@test "lengths: a file of more than 800 lines" {
	yes "" | head -801 >lib/links/links.c
	finds lengths "lib/links/links.c:801: 801 lines; a file has at most 800"
}

@test "lengths: a function of more than 60 lines, kernels excepted" {
	{ echo "void long_one(void)" && echo "{" && yes $'\t;' | head -58 && echo "}"; } >lib/links/links.c
	mkdir runtime/device
	cp lib/links/links.c runtime/device/cpu.c
	finds lengths "lib/links/links.c:1: long_one is 61 lines long; a function has at most 60"
	assert_line "lint: 1 checks, 1 problems; see .github/CONTRIBUTING.md"
}

@test "lengths: Python files and functions" {
	mkdir runtime/script
	{ printf 'class A:\n    def long_one(self):\n' && yes "        pass" | head -799; } >runtime/script/a.py
	finds lengths "runtime/script/a.py:801: 801 lines; a file has at most 800"
	assert_line "runtime/script/a.py:2: long_one is 800 lines long; a function has at most 60"
}

@test "assertions: negated commands and lists that cannot fail" {
	write tests/a.bats 'f() {' '! grep a b' '[ -e a ] && [ -e b ]' '! grep a b || fail' '! grep a b' '}'
	finds assertions "tests/a.bats:2: a negated command cannot fail here; use refute"
	assert_line --partial "tests/a.bats:3: only the last command of this list can fail"
	assert_line --partial "2 problems"
}

@test "assertions: a run whose status is not checked" {
	write tests/a.bats 'train() {' $'\trun dstrain run' '}' '@test "a" {' $'\trun -0 a' $'\tA=1 run b' \
		$'\trefute_output c' $'\trun d' $'\tassert_failure 2' $'\ttrain' '}'
	finds assertions "tests/a.bats:6: the status is not checked; use run -0, assert_success or assert_failure"
	assert_line --partial "tests/a.bats:10: the status is not checked"
	assert_line --partial "2 problems"
}

@test "names: a file or a type whose name says nothing" {
	write lib/ssh/ssh_utils.h "struct links_info {" $'\tint a;' "};" "struct information;"
	write lib/ssh/signal_handler.h "struct ssh_context {" $'\tint a;' "};"
	finds names 'lib/ssh/ssh_utils.h:1: "utils" is too generic for a file name'
	assert_line 'lib/ssh/ssh_utils.h:1: "links_info" is too generic for a type name'
	assert_line "lint: 1 checks, 2 problems; see .github/CONTRIBUTING.md"
}

@test "functions: each has its home" {
	write lib/links/links.c "int f(char *a)" "{" "/* malloc(1) */ p->free(malloc(2));" \
		'x = "strcpy(a)"; strcpy(a, b);' "sprintf (a, b);" "now = time(NULL);" "a = atoi(b);" \
		"puts(a);" "exit(1);" "snprintf(a); fprintf(b); xmalloc(1); t->time(1);" "}"
	finds functions "lib/links/links.c:3: malloc() is not for this file; use lib/base/memory.h"
	assert_line --partial "lib/links/links.c:4: strcpy()"
	assert_line --partial "lib/links/links.c:5: sprintf()"
	assert_line "lib/links/links.c:6: time() is not for this file; use lib/system/clock.h"
	assert_line "lib/links/links.c:7: atoi() is not for this file; use lib/base/units.h"
	assert_line --partial "lib/links/links.c:8: puts()"
	assert_line --partial "lib/links/links.c:9: exit()"
	assert_line "lint: 1 checks, 7 problems; see .github/CONTRIBUTING.md"
}

@test "functions: recursive removal is allowed only in owned.c" {
	write lib/links/links.c 'nftw(a);' 'run("rm -f -r x");' 'unlinkat(a, b, AT_REMOVEDIR);' 'run("rm -f x");'
	write runtime/train/x.py 'shutil.rmtree(a)'
	write lib/system/owned.c 'unlinkat(a, b, AT_REMOVEDIR);'
	finds functions "lib/links/links.c:2: recursive removal needs proof of ownership"
	assert_line --partial "4 problems"
}

@test "functions: searching an error message is forbidden" {
	write lib/links/links.c 'strstr(err->text, "full");' 'strncmp(host->error.text, a, 2);' \
		'struct error first, late;' 'sscanf(' $'\tlate.text + 1, "%d", &a);' 'strcmp(why.text, DROPPED);' \
		'strstr(buf_text(&a), strerror(ENOSPC));' 'strstr(problem, "full");' \
		'strstr(output, "denied");' 'strcmp(err.text, late.text);' 'strchr(cell.text, 1);'
	write tests/links_test.c 'strstr(err.text, "full");'
	write cmd/init.c 'bool names_key(void)' '{' $'\tstrstr(why, a);' '}' 'int f(void)' '{' $'\tstrstr(why, a);' '}'
	finds functions "cmd/init.c:7: an error message is searched; test the error's kind or location"
	for line in 1 2 5 6 7 8; do
		assert_line --partial "lib/links/links.c:$line: an error message is searched"
	done
	assert_line --partial " 7 problems"
}

@test "functions: at home they are welcome" {
	write lib/base/memory.c "p = malloc(1);"
	write lib/system/clock.c "clock_gettime(id, &now);"
	write lib/base/units.c "a = strtod(b, &end);"
	write cmd/main.c 'printf("x");'
	lint functions
	assert_success
}

@test "scripts: shellcheck's findings are reported" {
	# shellcheck disable=SC2016 # for the planted script
	write tests/go '#!/bin/sh' 'rm $1'
	finds scripts "tests/go:2:4: note: Double quote to prevent globbing"
}

@test "python: the findings of ruff and mypy are reported" {
	mkdir -p runtime/script "$REPO/build"
	ln -s "$REPO/build" build # ruff and mypy are installed there once
	mkdir -p tests/extended/pytorch
	cp "$REPO"/tests/extended/pytorch/{environment,pinned.txt} tests/extended/pytorch
	tests/lint/ruff || skip "PyPI's ruff could not be installed"
	write tests/go '#!/usr/bin/env python3' 'import os'
	write runtime/script/dstrain.py 'def double(x: int) -> str:' '    return 2 * x'
	finds python "tests/go:2:8: F401"
	assert_line --partial 'runtime/script/dstrain.py:2: error: Incompatible return value type'
	assert_line "lint: 1 checks, 2 problems; see .github/CONTRIBUTING.md"
}

@test "python: without PyPI, ruff is left out with a message" {
	write tests/go '#!/usr/bin/env python3' 'import os'
	PIP_NO_INDEX=1 PIP_FIND_LINKS='' lint python
	assert_success
	assert_line --regexp "^lint: Python is not checked by ruff: PyPI's ruff [0-9.]+ could not be installed$"
}

@test "analysis: cppcheck's findings are reported" {
	write lib/links/links.c "int f(void)" "{" $'\tint a[2];' "" $'\ta[2] = 0;' $'\treturn a[2];' "}"
	finds analysis "lib/links/links.c:5: Array 'a[2]' accessed at index 2, which is out of bounds. [arrayIndexOutOfBounds]"
}

@test "manual: mandoc's warnings are reported" {
	write man/dstrain.1 ".Dd November 1, 2026" ".Dt DSTRAIN 1" ".Os" ".Sh NAME" ".Nm dstrain" \
		".Nd train" ".Sh DESCRIPTION" ".Bogus"
	finds manual "man/dstrain.1:8:2: ERROR: skipping unknown macro"
}

@test "text: blanks at line ends and unfinished marks" {
	write lib/links/links.c "int links; " "/* TO""DO: more */"
	finds text "lib/links/links.c:1: blanks at the end of the line"
	assert_line --partial "lib/links/links.c:2:/* TO""DO: more */"
}

@test "text: merge conflict markers are reported" {
	write man/page "one" "<<<<<<""< HEAD" "two" "=======" ">>>>>>""> main"
	finds text "man/page:2:<<<<<<""< HEAD (a merge was not finished)"
	assert_line "man/page:5:>>>>>>""> main (a merge was not finished)"
	assert_line "lint: 1 checks, 2 problems; see .github/CONTRIBUTING.md"
}

@test "paths: documents may name only existing files" {
	write README.md "See lib/links/links.c, lib/, lib/*.c and runs/NAME; not lib/gone.c or ../elsewhere."
	finds paths "README.md:1: lib/gone.c does not exist"
	assert_line "README.md:1: path is outside the repository"
	assert_line "lint: 1 checks, 2 problems; see .github/CONTRIBUTING.md"
}

@test "paths: relative Markdown links must resolve inside the repository" {
	mkdir man/guides
	printf '\211PNG ../\0' >man/report.png
	write man/guides/a.md "[a](../../README.md#top), ![b](../report.png), [c](#c), [d](https://example.org/../d)" \
		"[../../lib](../../lib/), [f](./a.md 'title')" '```' 'f[0](x)' '```' "\`f[0](x)\`" "[g]: ../report.png"
	lint paths manual
	assert_success
	write man/guides/a.md "[a](b.md)" "[b](../../../README.md)" "[c]: ../gone.md"
	finds paths "man/guides/a.md:1: broken link: man/guides/b.md does not exist"
	assert_line "man/guides/a.md:2: path is outside the repository"
	assert_line "man/guides/a.md:3: broken link: man/gone.md does not exist"
	assert_line --partial "3 problems"
}

@test "kernels: the compiled ones are older than their sources" {
	local kernel='extern "C" __attribute__((global)) void'

	mkdir runtime/gpu
	cp "$REPO/runtime/gpu/compile" runtime/gpu
	write runtime/gpu/kernels.cu "$kernel gpu_one(float *x) { *x = 1; }"
	runtime/gpu/compile
	lint kernels
	assert_success
	write runtime/gpu/kernels.cu "$kernel gpu_one(float *x) { *x = 2; }"
	# shellcheck disable=SC2016 # expanded by the other shell
	write other '#!/bin/sh' '[ "$1" = -dumpversion ] && echo "${RELEASE:-99}.0" || exec clang++ "$@"'
	chmod +x other
	RELEASE=14 CLANG=$PWD/other finds kernels "runtime/gpu/kernels.ptx:1: is not what its sources compile to"
	CLANG=$PWD/other lint kernels
	assert_success
	write runtime/gpu/kernels.cu "$kernel gpu_one(float *x, int) { *x = 2; }"
	CLANG=$PWD/other finds kernels "runtime/gpu/kernels.ptx:1: has other kernels than its sources"
	# shellcheck disable=SC2016
	write other '#!/bin/sh' '[ "$1" = -dumpversion ] && echo 99.0'
	CLANG=$PWD/other lint kernels
	assert_success
	assert_line "lint: runtime/gpu/kernels.ptx is not checked: that takes clang 14, not 99"
}

@test "a missing tool is not taken for a clean tree" {
	mkdir bin
	for tool in bash dirname git env; do ln -s "$(command -v $tool)" bin/; done
	PATH=$PWD/bin run tests/lint/run
	assert_failure
	assert_output --partial "run make deps"
}
