#!/usr/bin/env bats
# A script on SSH hosts with simulated GPUs.
# bats file_tags=extended

load ../../support/lab
load ../../support/simulated_gpus

@test "two SSH hosts with two GPUs each reach torchrun's loss" {
	on_gpus run 2,2 "" train.py --steps 6 --sync-bn
	under_torchrun expected 4 train.py --steps 6 --sync-bn
	assert_equal "$(results run weights | uniq -c | awk '{ print $1 }')" 4
	assert_true "($(results run loss | uniq) - $(results expected loss | uniq)) ^ 2 < 1e-4 ^ 2"
}

@test "a survivor unpins the memory of the strategy that it leaves" {
	on_gpus run 1,1 "--ranks 1..2 --set on_failure=continue --set compress=qsgd --set compress.bits=4
		--set compress.block=256 --set compress.collective=gather" train.py --steps 30 --dies 8
	assert_equal "$(results run contexts)" 1
}
