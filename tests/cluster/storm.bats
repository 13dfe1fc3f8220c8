#!/usr/bin/env bats
# bats file_tags=long
# A few random faults, and what dstrain promises of them. The long run: tests/extended/storm/storm --seed 1 --rounds 200
# Slow: each round starts five ranks over SSH, and they train until the fault.

bats_require_minimum_version 1.5.0

load ../support/assertions

setup() {
	if [ "$(id -u)" -ne 0 ] || ! unshare --net --mount true 2>/dev/null; then
		skip 'needs root and network namespaces (missing hardware)'
	fi
	DSTRAIN=$(realpath "${DSTRAIN:-$REPO/dstrain}")
	cd "$BATS_TEST_TMPDIR" || return
}

storm() {
	LAB_DIR=$PWD/labs SLACK=7 "$REPO/tests/extended/storm/storm" --program "$DSTRAIN" "$@"
}

@test "eight random faults: no hang, no orphan, no torn checkpoint, the same training in the end" {
	run storm --seed 11 --rounds 8
	assert_success
	assert_output --regexp "8 rounds, 0 failures, longest end [0-9.]+ s \(deadline [0-9.]+ s\)"
}

# Tests the storm itself.
# bats test_tags=extended
@test "a storm detects the faults that it checks for" {
	# A dstrain that forgets to say who is to blame.
	# shellcheck disable=SC2016 # for the inner shell
	printf '#!/bin/sh\n%s "$@" 2>/dev/null; s=$?; echo lost >&2; exit $s\n' "$DSTRAIN" >forgetful
	chmod +x forgetful
	run storm --seed 11 --first 3 --rounds 1 --only session-kill --program "$PWD/forgetful" # at a checkpoint
	assert_failure
	assert_output --partial "FAILED"
	assert_output --partial "the message names another than the victim"
	assert_output --partial "storm --seed 11 --first 3 --rounds 1"
}

@test "a run with --ranks survives host faults, and equals the chain of resumes" {
	run env LAB_DIR="$PWD/labs" SLACK=7 "$REPO/tests/extended/storm/outlive" --program "$DSTRAIN" --seed 2309 --rounds 2
	assert_success
	assert_output --partial "the same as the chain of resumes"
	assert_output --partial "2 rounds, 0 failures"
}

# The long run: tests/extended/storm/overnight --rounds 200
@test "a full disk during a change of hosts, and rapid changes of members, cost at most a checkpoint interval" {
	for round in "216 --only full-disk" "208 --only rapid-changes"; do
		# shellcheck disable=SC2086 # several words
		run -0 env LAB_DIR="$PWD/labs" SLACK=7 "$REPO/tests/extended/storm/overnight" --program "$DSTRAIN" \
			--rounds 1 --first $round
		assert_output --partial "1 rounds, 0 failures"
	done
}

backups() {
	LAB_DIR=$PWD/labs SLACK=7 "$REPO/tests/extended/storm/backups" --program "$DSTRAIN" "$@"
}

# The long run: tests/extended/storm/backups --rounds 200
@test "a script restarts from a whole checkpoint that is no older than the safe one, after five random faults" {
	run backups --seed 62180 --rounds 5
	assert_success
	assert_line "5 rounds, 0 failures"
}

# bats test_tags=extended
@test "the storm of backups detects a checkpoint that is called safe too early" {
	cat >hasty <<-END
		#!/bin/sh
		[ "\$1" = status ] || exec "$DSTRAIN" "\$@"
		date '+{"backup": {"time": %s.%N}}'
	END
	chmod +x hasty
	run -1 backups --seed 291 --rounds 1 --program hasty # loses rank 0's host behind a slow link
	assert_output --regexp "got epoch [0-9]+, but [0-9]+ was safe"
	assert_output --partial "backups --seed 291 --first 1 --rounds 1"
	[ -s backups/round-1/journal.jsonl ]
}
