#!/usr/bin/env bats
# Random recipes. For other seeds: tests/extended/combinations/combinations FIRST..LAST

load ../../support/assertions

combinations() { # SEEDS...
	TMPDIR=$BATS_TEST_TMPDIR "$REPO/tests/extended/combinations/combinations" \
		--program "${DSTRAIN:-$REPO/dstrain}" "$@"
}

@test "whatever check accepts runs, learns and resumes" {
	run -0 combinations "$(by_tier 11..24 1..400)"
	assert_output --partial "resumed bit for bit"
}

@test "split matrices with compressed averages resume bit for bit" {
	run -0 combinations 12 65
	assert_output "2 resumed bit for bit"
}

@test "diloco with randk learns slowly, and check says so" {
	run -0 combinations 127
	assert_output "1 slow, with a warning"
}
