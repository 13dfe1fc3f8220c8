#!/usr/bin/env bats
# The choice of kernels for matrix products, on hosts over SSH.

load ../support/lab

setup_file() {
	lab_up pair
}

# Products that are large enough for OpenBLAS.
train() { # [FLAGS]
	user run recipe.yaml --hosts hosts.yaml --run-dir run --set data.features=300 \
		--set 'model.hidden=[256, 100]' --set train.batch=400 --set train.steps=3 "$@"
}

@test "DSTRAIN_OPENBLAS goes to all hosts" {
	export DSTRAIN_OPENBLAS=yes
	run train
	assert_success
	refute_output --partial 'depend on which host runs each rank'
	grep 'for large matrix multiplications' run/logs/rank-0.log
	grep 'for large matrix multiplications' run/logs/rank-1.log
}

@test "-v shows the kernels of each host" {
	sed -i "s/h2: {/h2: {env: {DSTRAIN_OPENBLAS: 'yes'}, /" hosts.yaml
	run train -v
	assert_success
	assert_line --regexp "'h1' uses CPU kernels [a-z0-9]+$"
	assert_line --regexp "'h2' uses CPU kernels [a-z0-9]+ and libopenblas"
}
