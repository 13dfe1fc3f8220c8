#!/usr/bin/env bats
# Unequal batches on SSH hosts with simulated GPUs.
# bats file_tags=extended

load ../../support/lab
load ../../support/simulated_gpus

setup() {
	gpus_setup
	cp "$REPO/tests/fixtures/scripts/unchanged_shares.py" .
	cat >>unchanged_shares.py <<-'END'
		import simgpu
		print("RESULT", rank, f"contexts={simgpu.counts()['contexts']}")
	END
}

train_with_shares() { # "FLAGS" KIND...
	echo 'hosts: {h1: {slots: 2, share: 3}, h2: {slots: 2}}' >shares.yaml
	run on_gpus run 2,2 "--hosts shares.yaml $1" unchanged_shares.py cuda "${@:2}"
	assert_success
	assert_line "dstrain: batch size per rank: 12 12 4 4"
	for kind in "${@:2}"; do
		assert_line --regexp "^$kind same( 8)+ 24( 12)+ 3( 12){6} 3$"
		assert_equal "$(cat run/logs/rank-*.log | grep -c "^$kind same")" 4
	done
	assert_equal "$(results run contexts | xargs)" "1 1 1 1"
}

@test "the hosts' shares give the weights of equal batches, and each rank uses only its GPU" {
	train_with_shares "" mean tokens classes mask global terms
}

@test "the hosts' shares also hold under --auto" {
	train_with_shares "--auto --set plan.max_level=exact" tokens
}

@test "measuring a rank's speed uses the model's GPU, and not the current one" {
	run -0 on_gpus run 2 "--set train.share=measured" unchanged_shares.py cuda tokens
	assert_line --regexp '^tokens same '
	refute_output --partial "take equal batches"
	assert_equal "$(results run contexts | xargs)" "1 1"
}
