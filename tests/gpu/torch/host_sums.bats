#!/usr/bin/env bats
# Unchanged scripts on hosts with several GPUs, which NCCL sums before the hosts exchange anything.
# shellcheck disable=SC2154 # names of simulated_gpus.bash
# bats file_tags=long

load ../../support/dstrain
load ../../support/simulated_gpus
load ../../support/unchanged

# bats test_tags=extended
@test "unequal hosts compress their sums, and reach the loss of a single GPU" {
	on_gpus one 1 "" fixed_batches.py 8 0
	on_gpus three 2,1 "--set compress=fp16" fixed_batches.py 8 0
	assert_equal "$(results three replicated | uniq -c | awk '{ print $1 }')" 3
	assert_true "($(results three replicated-loss | uniq) - $(results one replicated-loss)) ^ 2 < 0.002 ^ 2"
	assert_true "$(payload three) < 1.01 * 2 * 8 * 2 * 357120" # hosts, steps, bytes, weights
}

@test "a host with four ranks sends no more than a host with one, and trains the same model" {
	DSTRAIN=$PWD/dstrain GPU_PYTHON=$python "$REPO/tests/bench/gpu" --scripts --json --slots 1,1 4,2 >counts.json
	run -0 python3 - <<-'END'
		import json
		one, four = json.load(open("counts.json"))
		for title, sent in four["bytes"].items():  # each slice rounds up its last block
		    assert 0 < sent < 1.01 * one["bytes"][title], (title, sent, one["bytes"][title])
		for ranks in four["ranks"].values():  # two slices
		    assert max(ranks[:4]) < 0.6 * sum(ranks[:4]), ranks
		for title, tolerance in ("`bsp`", 1e-4), ("FSDP", 1e-4), ("`--auto`", 0.02):
		    assert abs(four["loss"][title] - one["loss"][title]) < tolerance, (four, one)
		assert four["loss"]["`--auto`"] < 1.1 * four["loss"]["`bsp`"], four
	END
}

# bats test_tags=extended
@test "a script that is interrupted saves the average of unequal hosts, and so does the run" {
	begin_on_gpus run 2,1 "--grace 120 --set sync=diloco --set sync.period=7" train.py --steps 20 --evaluate 9 --idle
	wait_for 120 grep -qx IDLE run.out
	kill -INT "$orchestrator"
	wait "$orchestrator" || assert_equal $? 130
	refute grep "could not average" run.out
	same_weights interrupted.pt run/checkpoints/step-*/model.safetensors
}
