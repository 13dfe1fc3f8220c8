#!/usr/bin/env bats
# The solvers mspd, drs and ds_lsr1, and the optimum that every convex solver reaches by default.
# bats file_tags=long

load ../../support/dstrain

matches_numpy() { # CASE...
	local name

	for name; do
		rm -rf run
		/usr/bin/python3 "$REPO/tests/reference/solver_iterates.py" "$name"
	done
}

linear_recipe() {
	cat >recipe.yaml <<-'END'
		hosts: local:5
		data: {format: synthetic, samples: 2003, features: 9, classes: 3, noise: 2, shard: {dirichlet: 1}}
		model: {preset: softmax}
		train: {epochs: 20}
		checkpoint: {every: 7, keep: 3}
	END
}

@test "the iterates of mspd match NumPy" {
	matches_numpy mspd-ring mspd-batches mspd-uneven
}

@test "the iterates of drs match NumPy" {
	matches_numpy drs-defaults drs-paper
}

@test "the iterates of ds_lsr1 match sequential S-LSR1 in NumPy" {
	matches_numpy ds_lsr1-logistic ds_lsr1-full ds_lsr1-tanh
}

@test "mspd, drs and ds_lsr1 resume bit for bit" {
	linear_recipe
	for solver in mspd drs ds_lsr1; do
		rm -rf run whole
		train --quiet --set sync=$solver --set sync.l2=0.001
		cp -r run whole
		rm -r run/checkpoints/step-20
		./dstrain resume run 2>&1 | grep "resuming from step 14"
		assert_equal "$(digests whole)" "$(digests run)"
	done
}

@test "a solver warns if it has not converged" {
	linear_recipe
	run train --quiet --set sync=ds_lsr1 --set sync.l2=0.001 --set train.epochs=4
	assert_success
	assert_output --regexp "not converged: the objective fell .* after step 3; raise train.epochs"
	run ./dstrain resume run --set train.epochs=100
	assert_success
	refute_output --partial "not converged"
}

@test "solvers reach scikit-learn's optimum on a regression table" {
	DSTRAIN=$PWD/dstrain "$REPO/tests/bench/solvers" --problems ridge elastic-net --ranks 5
}

# admm.bats also solves sparse problems.
# bats test_tags=extended
@test "solvers reach scikit-learn's optimum on a9a" {
	[ -e "$REPO/../shared/data/a9a" ] || skip "no such data: ../shared/data/a9a"
	DSTRAIN=$PWD/dstrain DATA=$REPO/../shared/data "$REPO/tests/bench/solvers" --problems logistic --ranks 2
}
