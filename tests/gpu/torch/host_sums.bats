#!/usr/bin/env bats
# Unchanged scripts on hosts with several ranks, with gloo in place of NCCL.
# shellcheck disable=SC2154 # names of unchanged.bash
# bats file_tags=long

load ../../support/dstrain
load ../../support/lean
load ../../support/unchanged

setup_file() {
	lean_torch
}

setup() {
	unchanged_setup unchanged_uses.py
}

@test "a host with four ranks sends no more than a host with one, and trains the same model" {
	DSTRAIN=$PWD/dstrain "$REPO/tests/bench/gpu" --scripts --json --slots 1,1 4,2 >counts.json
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
	printf 'nic: 10gbit\nhosts: 2\noverrides: {h1: {slots: 2}}\n' >net.yaml
	DSTRAIN_NCCL=gloo ./dstrain run --emulate net.yaml --run-dir run --grace 120 --set sync=diloco \
		--set sync.period=7 -- "$python" "$script" endless slow evaluates >out 2>said 3>&- &
	wait_for 120 grep -qx "step 20" out
	kill -INT $!
	wait $! || assert_equal $? 130
	refute grep "could not average" said
	same_weights final.pt run/checkpoints/step-*/model.safetensors
}
