#!/usr/bin/env bats
# Unchanged scripts that load their weights, or keep a second copy of them.
# tests/extended/averages.bats compares more of them with torchrun.
# Slow: each test starts PyTorch on two ranks.
# bats file_tags=long

load ../../support/dstrain
load ../../support/lean
load ../../support/unchanged

setup_file() {
	lean_torch
}

setup() {
	unchanged_setup unchanged_updates.py
	printf 'hosts: 2\nnic: 20mbit\ndelay: 7ms\n' >slow.yaml
}

@test "diloco continues from weights that all ranks load, and warns if only one rank does" {
	run -0 adopt run "--set sync=diloco --set sync.period=4" 6 alone returns
	assert_output --partial "the weights that the script loaded after step 3 count as an update"
}

@test "--auto keeps master weights equal, and reports ranks that drift apart later" {
	run -0 adopt run "--emulate slow.yaml --auto" 32 master drifts
	assert_output --partial "the ranks have different values of '0.weight' after step 30"
	assert_equal "$(json '{d["level"] for d in it["decisions"]} - {"exact", "quantised"}' <run/result.json)" "set()"
}

@test "a named strategy warns about updates that undo its averages" {
	run -0 adopt run "--set sync=local_sgd --set sync.period=4" 8 free lookahead
	assert_output --partial "ScheduleFree computes the weights from its own state"
	assert_output --partial "the script has changed its weights between steps"
}

@test "a scheme that applies momentum accumulates only within no_sync" {
	run -1 adopt refused "--set compress=topk" 6 sgd accumulates
	assert_output --partial "within no_sync()"
	adopt run "--set compress=topk" 6 sgd accumulates no_sync skips
}
