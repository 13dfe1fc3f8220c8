#!/usr/bin/env bats
# Unchanged scripts that rely on DDP's broadcast of buffers.
# PYTHON selects an interpreter with another PyTorch.

load ../../support/auto
load ../../support/dstrain
load ../../support/lean
load ../../support/unchanged

setup_file() {
	lean_torch
}

setup() {
	unchanged_setup unchanged_buffers.py
	printf 'hosts: 2\nnic: 20mbit\ndelay: 7ms\n' >slow.yaml
	export OMP_NUM_THREADS=1
}

results() { # DIR
	grep -h ^result "$1"/logs/rank-*.log | sort
}

@test "exact steps of --auto equal gloo for each kind of changing buffer" {
	local kinds=(calibrated codebook first late queue normaliser)

	adopt gloo --launch "${kinds[@]}" # as torchrun does, which fails in Debian 12
	decide '0 12 exact sync=bsp,compress=none'
	run -0 adopt run "--emulate slow.yaml --auto --set plan.replay=replay.json" "${kinds[@]}"
	refute_output --regexp "changes during training|own collective"
	assert_equal "$(results run | wc -l)" 12
	assert_equal "$(results run)" "$(results gloo)"
}

@test "--auto keeps the weights equal once a buffer changes, and sends no constants or caches" {
	sed -i s/7ms/40ms/ slow.yaml # favours local steps
	adopt run "--emulate slow.yaml --auto" first alone cache
	assert_equal "$(json '{d["level"] for d in it["decisions"]} - {"exact", "quantised"}' <run/result.json)" "set()"
	assert_equal "$(results run | uniq | cut -d ' ' -f 2,4 | xargs)" \
		"alone broadcasts=True cache broadcasts=False first broadcasts=True"
}

@test "a named strategy warns about a changing buffer, and gives a remedy" {
	run -0 adopt run "--set sync=local_sgd" queue
	assert_output --regexp "buffer 'queue' changes during training.* use --auto"
}
