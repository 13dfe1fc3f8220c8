#!/usr/bin/env bats
# Independent subnet training.
# bats file_tags=address

load ../../support/dstrain

ist_recipe() { # [MODEL]
	cat >recipe.yaml <<-END
		hosts: local:3
		data: {format: synthetic, samples: 400, features: 9, classes: 4, noise: 1}
		model: ${1:-"{preset: mlp, hidden: [23, 14], dropout: 0.1}"}
		train: {steps: 24, batch: 50, clip: 0.5, optimizer: {name: adamw, lr: 0.02}}
		sync: {strategy: ist, period: 5}
		checkpoint: {every: 7, keep: 5}
	END
}

assert_evaluates_alike() { # DIR: the whole model scores as its shards did
	./dstrain eval "$1" --json >whole.json
	grep '"kind":"eval"' "$1/metrics.jsonl" | tail -n 1 | python3 -c 'import json, sys
split, whole = json.load(sys.stdin), json.load(open("whole.json"))
assert abs(split["loss"] / whole["loss"] - 1) < 1e-4, (split, whole)
assert split["accuracy"] == whole["accuracy"], (split, whole)'
}

@test "losses, weights, evaluations and traffic match NumPy" {
	/usr/bin/python3 "$REPO/tests/reference/ist_iterates.py" momentum relu 11 7 4
	/usr/bin/python3 "$REPO/tests/reference/ist_iterates.py" sgd tanh 3 5
	/usr/bin/python3 "$REPO/tests/reference/ist_iterates.py" adam tanh 8
}

@test "check warns about a rate that is too high for the ranks and momentum, and suggests a lower one" {
	local check=(./dstrain check "$REPO/recipes/ist.yaml" --set train.optimizer.momentum=0.9)

	run -0 "${check[@]}"
	assert_output --partial "on 4 ranks, training can diverge with learning rate 0.1 and momentum 0.9; set train.optimizer.lr=0.05"
	for setting in train.optimizer.lr=0.05 train.optimizer.momentum=0 hosts=local:2; do
		run -0 "${check[@]}" --set $setting
		refute_output --partial warning
	done
}

@test "one rank trains exactly as with bsp" {
	ist_recipe
	train --quiet --hosts local:1
	sed -i /^sync/d recipe.yaml
	train --quiet --hosts local:1 --run-dir plain
	cmp {plain,run}/checkpoints/step-24/model.safetensors
	cmp {plain,run}/checkpoints/step-24/optimizer.safetensors
}

@test "the shards start with the weights of the whole model" {
	ist_recipe
	train --quiet --set train.steps=1 --set train.optimizer.lr=1e-12 --set model.init=critical
	sed -i /^sync/d recipe.yaml
	train --quiet --set train.steps=1 --set train.optimizer.lr=1e-12 --set model.init=critical --run-dir plain
	/usr/bin/python3 -c 'import numpy, sys
a, b = (numpy.fromfile(f"{run}/checkpoints/step-1/model.safetensors", "<f4")[-626:] for run in sys.argv[1:])
assert a.std() > 0.1 and abs(a - b).max() < 1e-9' run plain
}

@test "checkpoints and evaluations within a round change nothing, and runs resume there bit for bit" {
	ist_recipe
	train --quiet --run-dir unbroken --set checkpoint.every=0 --set train.eval_every=0
	train --quiet
	cmp {unbroken,run}/checkpoints/step-24/model.safetensors
	cp -r run whole
	rm -r run/checkpoints/step-{21,24}
	./dstrain resume run 2>&1 | grep "resuming from step 14"
	assert_same_training whole run
}

@test "a checkpoint is a whole model, for other numbers of ranks and other strategies" {
	ist_recipe '{layers: [flatten, {layer: linear, outputs: 20, bias: no}, gelu, {layer: linear, outputs: 9}, tanh, {layer: linear, bias: no}]}'
	sed -i 's/^sync.*/sync: ist/' recipe.yaml
	train --quiet
	assert_evaluates_alike run
	./dstrain export run --output model.onnx
	run ./dstrain resume run --hosts local:2 --set train.steps=30
	assert_success
	refute_output --partial plan.hosts
	assert_evaluates_alike run
	./dstrain resume run --quiet --hosts local:2 --set train.steps=36 --set sync=bsp
	./dstrain resume run --quiet --hosts local:4 --set train.steps=42 --set sync=ist
	assert_evaluates_alike run
	python3 -c 'import json; assert json.load(open("whole.json"))["accuracy"] > 0.9'
}

@test "check counts the memory of a shard and a subnet, not of the whole model" {
	ist_recipe '{preset: mlp, hidden: [8192, 8192]}'
	run -0 ./dstrain check recipe.yaml --hosts local:8
	# The model has 256.5 MiB of weights: a shard has 32.1 MiB, and a subnet 4.1 MiB.
	assert_output --regexp "weights +36\.1 MiB\s+gradient +4\.1 MiB\s+adamw +72\.2 MiB"
}

@test "commands that plan accept every way of dividing a model" {
	local network=$REPO/recipes/networks/thin-uplink.yaml job

	ist_recipe
	sed 's/local:3/local:4/; s/steps: 24, batch: 50/steps: 2, batch: 8/; /^sync/d' recipe.yaml >mlp.yaml
	sed 's/^data.*/data: {format: text, train: recipe.yaml, context: 8}/
		s/^model.*/model: {preset: gpt, width: 8, heads: 2, layers: 1}/' mlp.yaml >gpt.yaml
	for job in mlp:sync=ist gpt:parallel.tensor=2 mlp:parallel.shard=optimizer; do
		set -- "${job%:*}.yaml" --set "${job#*:}"
		./dstrain plan "$@" --links "$network" --json >/dev/null
		./dstrain run "$@" --emulate "$network" --links "$network" --dry-run
		./dstrain run "$@" --quiet --set plan.links=probe --run-dir "${job#*=}"
	done
}
