#!/usr/bin/env bats
# dstrain's process group on simulated GPUs.

load ../../support/dstrain
load ../../support/simulated_gpus

@test "a group describes, times, destroys and aborts its NCCL communicators, and uses one context" {
	on_gpus run 2,1 "" communicators.py
	assert_equal "$(results run passed | xargs)" "yes yes yes"
}

# bats test_tags=extended
@test "PyTorch's distributed features give torchrun's results on one host and between hosts" {
	under_torchrun expected 4 api.py "$PWD/saved"
	assert_equal "$(grep -c ^CASE expected/logs/rank-0.log)" 26
	for slots in 2,2 4; do
		on_gpus "run$slots" "$slots" "" api.py "$PWD/saved$slots"
		assert_equal "$(grep ^CASE "run$slots/logs/rank-0.log")" "$(grep ^CASE expected/logs/rank-0.log)"
	done
}
