#!/usr/bin/env bats
# Unchanged scripts on hosts with several ranks, with gloo in place of NCCL.
# bats file_tags=long,extended

load ../../support/dstrain
load ../../support/lean

setup_file() {
	lean_torch
}

setup() {
	dstrain_setup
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
