#!/usr/bin/env bats
# Random recipes. For other seeds: tests/extended/combinations/combinations FIRST..LAST

load ../../support/assertions

combinations() { # SEEDS...
	TMPDIR=$BATS_TEST_TMPDIR "$REPO/tests/extended/combinations/combinations" \
		--program "${DSTRAIN:-$REPO/dstrain}" "$@"
}

@test "whatever check accepts runs, learns and resumes" {
	run -0 combinations "$(by_tier 13..24 1..400)"
	assert_output --partial "resumed bit for bit"
}

@test "split matrices with compressed averages resume bit for bit" {
	run -0 combinations 12 65
	assert_output "2 resumed bit for bit"
}

@test "fedavg resumes on fewer ranks than sync.clients" {
	run -0 combinations 292
	assert_output "1 resumed"
}

@test "check warns of diloco with randk, and of fedchain with signum" {
	run -0 combinations 127 726
	assert_output "2 slow, with a warning"
}
