#!/usr/bin/env bats
# The noise of dp_sign is secret, and an epsilon is reported only if it covers the whole run.

bats_require_minimum_version 1.5.0

load ../../support/dstrain
load ../../support/lean

SEEDED="compress.noise=seeded: anyone who knows the seed can reproduce the noise"
UNPROTECTED="no epsilon is reported, because the earlier steps have no privacy guarantee"
CHANGED="no epsilon is reported, because the earlier steps had other noise settings"
RESTARTED="no epsilon is reported, because it would not cover the script's earlier starts"

noisy() { # DIRECTORY [FLAGS]
	train --run-dir "$1" --set compress=dp_sign --set train.steps=6 "${@:2}"
}

same_weights() { # DIRECTORY DIRECTORY STEP
	cmp -s "$1/checkpoints/step-$3/model.safetensors" "$2/checkpoints/step-$3/model.safetensors"
}

# Prints the outputs that have an epsilon. The report's script always names the key, in single quotes.
shown() { # DIRECTORY
	./dstrain status "$1" --json >status.json || return
	./dstrain resume "$1" --json --quiet >complete || return
	./dstrain report "$1" --quiet -o report.html >/dev/null || return
	grep -l '"epsilon_spent"' status.json complete report.html | xargs
}

assert_no_epsilon() { # DIRECTORY
	run -0 --separate-stderr shown "$1"
	assert_output ""
}

# Removes what versions without compress.noise did not store.
make_earlier() { # DIRECTORY
	sed -i '/^ *noise: secret$/d' "$1/recipe.yaml"
	sed -i 's/,"secret_noise":true//' "$1/metrics.jsonl"
	sed -i '/"secret_noise": true,/d; /"private": true,/d' "$1/result.json" "$1"/checkpoints/*/manifest.json
}

@test "two runs with one seed have different noise, and report an epsilon" {
	noisy one --quiet
	run -0 noisy two
	assert_output --regexp 'privacy +epsilon [0-9.]+ spent'
	refute_output --partial "$SEEDED"
	run -1 same_weights one two 6
	run -0 shown two
	assert_line "status.json complete report.html"
}

@test "a checkpoint does not determine the noise of later steps" {
	noisy one --quiet
	cp -r one two
	./dstrain resume one --quiet --set train.steps=9
	run -0 ./dstrain resume two --set train.steps=9
	assert_output --regexp 'privacy +epsilon [0-9.]+ spent'
	run -1 same_weights one two 9
}

@test "a recipe of version 1 has secret noise" {
	noisy run --quiet --set version=1
	grep -q 'noise: secret' run/recipe.yaml
	grep -q epsilon_spent run/result.json
}

@test "seeded noise is reproducible, gets a warning and has no epsilon" {
	noisy one --quiet --set compress.noise=seeded
	run -0 noisy two --set compress.noise=seeded
	assert_output --partial "$SEEDED"
	refute_output --regexp 'epsilon [0-9.]+ spent'
	same_weights one two 6
	run -1 grep -r epsilon_spent two
	assert_no_epsilon two
}

@test "one rule with seeded noise voids the epsilon" {
	echo 'compress: {scheme: dp_sign, rules: [{match: "*.bias", scheme: dp_sign, noise: seeded}]}' >>recipe.yaml
	run -0 train --set train.steps=6
	assert_output --partial "$SEEDED"
	run -1 grep -r epsilon_spent run
}

@test "steps without secret noise void the epsilon of all later resumes" {
	for change in compress.noise=seeded compress=none; do
		rm -rf run
		noisy run --quiet
		./dstrain resume run --quiet --set train.steps=8 --set "$change"
		assert_no_epsilon run
		for steps in 10 12; do
			run -0 ./dstrain resume run --set train.steps=$steps --set compress=dp_sign
			assert_output --partial "$UNPROTECTED"
			refute_output --regexp 'epsilon [0-9.]+ spent'
			assert_no_epsilon run
		done
	done
}

@test "a run that predates compress.noise resumes with seeded noise and shows no epsilon" {
	echo 'compress: {scheme: dp_sign, rules: [{match: "*.bias", scheme: dp_sign}]}' >>recipe.yaml
	train --quiet --set train.steps=6
	make_earlier run
	grep -q epsilon_spent run/result.json
	assert_no_epsilon run
	cp -r run twin
	./dstrain resume twin --quiet --set train.steps=9
	run -0 ./dstrain resume run --set train.steps=9
	assert_output --partial "$SEEDED"
	same_weights run twin 9
	run -1 grep epsilon_spent run/result.json
	assert_no_epsilon run
}

@test "a command has no epsilon once it is resumed or restarted" {
	lean_torch
	cat >linear.py <<-'END'
		import os
		import torch
		torch.distributed.init_process_group("gloo")
		model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(8, 3))
		optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
		for step in range(4):
		    model(torch.randn(4, 8)).sum().backward()
		    optimizer.step()
		if torch.distributed.get_rank() == 0 and os.path.exists(os.environ["CRASH"]):
		    os.remove(os.environ["CRASH"])
		    os._exit(1)
	END
	export CRASH=$PWD/crash
	echo "{hosts: 'local:2', compress: dp_sign, model: {command: [${PYTHON:-/usr/bin/python3}, linear.py]}}" >recipe.yaml
	run -0 train
	assert_output --regexp 'privacy +epsilon [0-9.]+ spent'
	run -0 ./dstrain resume run
	assert_output --partial "$RESTARTED"
	run -1 grep epsilon_spent run/result.json
	touch crash
	run -0 train --run-dir crashed --ranks 2
	assert_output --partial "$RESTARTED"
	run -1 grep epsilon_spent crashed/result.json
}

@test "a resume with other noise settings has no epsilon, nor have later resumes" {
	echo 'compress: {scheme: dp_sign, rules: [{match: "*.bias", scheme: dp_sign}]}' >>recipe.yaml
	train --run-dir first --quiet --set train.steps=6
	for change in epsilon=0.01 delta=1e-3 rules.0.epsilon=0.01 'rules.0.match=*.weight' 'rules=[]'; do
		rm -rf run
		cp -r first run
		run -0 ./dstrain resume run --set train.steps=8 --set "compress.$change"
		assert_output --partial "$CHANGED"
		assert_no_epsilon run
	done
	run -0 ./dstrain resume run --set train.steps=10
	assert_output --partial "$UNPROTECTED"
	assert_no_epsilon run
}

@test "a resume with an edited recipe has no epsilon" {
	noisy run --quiet
	sed -i 's/epsilon: 0.5/epsilon: 0.01/' run/recipe.yaml
	run -0 ./dstrain resume run --set train.steps=8
	assert_output --partial "no epsilon is reported, because the run's recipe was edited"
	assert_no_epsilon run
}

@test "a resume with the same privacy loss per step has the epsilon of an uninterrupted run" {
	noisy whole --quiet --set train.steps=10
	noisy run --quiet
	./dstrain resume run --quiet --set train.steps=8 --set compress.clip=2
	./dstrain resume run --quiet --set train.steps=10 --set compress.clip=0 --set compress.epsilon=0.5
	run -0 grep epsilon_spent run/result.json
	assert_output "$(grep epsilon_spent whole/result.json)"
}

@test "rules that leave tensors without noise get a warning and have no epsilon" {
	cp recipe.yaml plain.yaml
	for schemes in "dp_sign none" "dp_sign sign" "none dp_sign"; do
		rm -rf run
		cp plain.yaml recipe.yaml
		echo "compress: {scheme: ${schemes% *}, feedback: none, rules: [{match: '*.bias', scheme: ${schemes#* }}]}" >>recipe.yaml
		run -0 train --set train.steps=6
		assert_output --partial "some tensors are sent without noise, so no epsilon is reported"
		run -1 grep -r epsilon_spent run
	done
	run -0 ./dstrain resume run --set train.steps=8 --set compress.scheme=dp_sign
	assert_output --partial "$UNPROTECTED"
	assert_no_epsilon run
}

@test "rules that give all tensors noise have an epsilon" {
	echo 'compress: {feedback: none, rules: [{match: "*.bias", scheme: dp_sign}, {match: "*", scheme: dp_sign}]}' >>recipe.yaml
	run -0 train --set train.steps=6
	assert_output --regexp 'privacy +epsilon [0-9.]+ spent'
}

@test "running statistics are sent without noise, so they get a warning and have no epsilon" {
	sed -i 's/^model:.*/model: {layers: [{layer: linear, outputs: 8}, batch_norm, relu, linear]}/' recipe.yaml
	run -0 noisy run
	assert_output --partial "no epsilon is reported, because running statistics are sent"
	assert_no_epsilon run
}
