#!/usr/bin/env bats
# The checks of tests/gpu/first for scripts, on simulated GPUs.
# shellcheck disable=SC2154 # names of simulated_gpus.bash

load ../../support/dstrain
load ../../support/simulated_gpus

first() {
	DSTRAIN=$PWD/dstrain TMPDIR=$PWD PYTHON=$python "$REPO/tests/gpu/first" scripts "$@"
}

@test "a step in a CUDA graph is not counted under bsp, and is refused by other strategies" {
	run -0 first --gpus 1 cuda_graph cuda_graph_refused sums_within_hosts
	assert_line "scripts: 2 passed, 0 failed, 1 skipped"
}

@test "a failed check is reported with its logs" {
	run -1 first --limit 0 ddp_between_hosts
	assert_line --regexp "^FAILED ddp_between_hosts, .*did not finish within 0 s"
}

# bats test_tags=extended
@test "all checks pass" {
	run -0 first
	assert_line --regexp "^scripts: [0-9]+ passed, 0 failed"
}
