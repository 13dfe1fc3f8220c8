#!/usr/bin/env bats
# The solvers gadmm and auq_admm, and the rules that apply to all solvers.

load ../../support/dstrain

matches_numpy() { # STRATEGY LOSS RANKS [KEY=VALUE...]
	/usr/bin/python3 "$REPO/tests/reference/admm_iterates.py" "$@"
}

linear_recipe() {
	cat >recipe.yaml <<-'END'
		hosts: local:3
		data: {format: synthetic, samples: 203, features: 9, classes: 3, noise: 4, shard: {dirichlet: 1}}
		model: {preset: svm}
		sync: {strategy: gadmm, l2: 0.01}
		checkpoint: {every: 7, keep: 3}
	END
}

last_step() { # DIR FIELD
	grep '"kind":"step"' "$1/metrics.jsonl" | tail -n 1 |
		python3 -c 'import json, sys; print(json.load(sys.stdin)[sys.argv[1]])' "$2"
}

assert_same_loss() { # DIR DIR
	awk -v a="$(last_step "$1" loss)" -v b="$(last_step "$2" loss)" \
		'BEGIN { print a, b; exit !(a > 0.995 * b && a < 1.005 * b) }'
}

@test "the iterates of gadmm match NumPy, with fixed and changing chains and quantised messages" {
	matches_numpy gadmm logistic 4 rechain=0
	matches_numpy gadmm logistic 5 rechain=2 bits=3
	matches_numpy gadmm hinge 3 rechain=3
}

@test "the iterates of auq_admm match NumPy, including the exact zeros" {
	matches_numpy auq_admm logistic 3 l1=0.04 spread=10 refresh=2 hessian_rank=3
	matches_numpy auq_admm hinge 2 l1=0.06 spread=1 refresh=3
}

@test "gadmm reports the compression ratio of its quantised messages" {
	linear_recipe
	train --quiet --json --set sync.bits=4 --set sync.rechain=0 --set train.epochs=20 >result
	# The ranks send 4 messages per step. Each has a radius and 30 weights: 19 bytes, not 120.
	python3 -c 'import json
r = json.load(open("result"))
assert r["payload_fp32"] - r["payload_sent"] == 20 * 4 * (120 - 19), r
assert r["compression_ratio"] > 2 and abs(r["bits_per_coordinate"] - 8 * 19 / 30) < 0.01, r'
}

@test "gadmm and auq_admm resume bit for bit" {
	linear_recipe
	for setting in sync.bits=5 sync.strategy=auq_admm; do
		rm -rf run whole
		train --quiet --set train.epochs=20 --set $setting
		cp -r run whole
		rm -r run/checkpoints/step-20
		./dstrain resume run 2>&1 | grep "resuming from step 14"
		assert_same_training whole run
	done
}

@test "the optimum does not depend on the solver, the ranks, or a change of the ranks" {
	linear_recipe
	train --quiet --run-dir alone --hosts local:1 --set checkpoint.every=0
	for solver in gadmm auq_admm; do
		train --quiet --run-dir $solver --set sync.strategy=$solver --set train.epochs=20
		./dstrain resume $solver --hosts local:2 --set train.epochs=300 --set checkpoint.every=0
		assert_same_loss $solver alone
	done
}

@test "the chain of gadmm follows the fastest links" {
	printf '%s\n' Gbit/s,a,b,c,d a,,1,9,9 b,1,,9,1 c,9,9,,1 d,9,1,1, >rates.csv
	CHAIN=1,2,0,3 FLAGS='--emulate rates.csv' matches_numpy gadmm logistic 4 rechain=0 'chain="links"'
}

@test "check names the settings that a solver ignores, and those that are risky" {
	linear_recipe
	run ./dstrain check recipe.yaml --set train.batch=5000 --set train.optimizer=adamw
	assert_success
	assert_output --partial "so it ignores train.batch, train.optimizer.name"
	run -0 ./dstrain check recipe.yaml --set sync.bits=2
	assert_output --partial "can diverge; set sync.bits=4"
	run ./dstrain check recipe.yaml
	assert_success
	refute_output --partial "warning"
}

@test "an elastic run of gadmm that loses a rank still reaches the optimum" {
	linear_recipe
	train --quiet --run-dir whole --set checkpoint.every=0
	begin 10 --ranks 2..3 --set train.epochs=1000000 --set checkpoint.every=0 --set fault.compute=5ms
	kill -9 "$(worker_of 1)"
	wait_for 60 grep -q "continuing with" said
	wait_for 120 has_steps run $(($(steps_of run) + 300))
	./dstrain stop run
	# shellcheck disable=SC2154 # set by begin
	wait "$orchestrator" || [ $? = 143 ]
	assert_same_loss run whole
}
