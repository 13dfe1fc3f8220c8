#!/usr/bin/env bats
# dstrain sweep --adanet, and the ensembles that it writes.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell

bats_require_minimum_version 1.5.0
load ../../support/dstrain

# Writes a table with a categorical column, and a recipe for it.
table() { # CLASSES MODEL; 0 classes: regression
	python=$(cd "$REPO" && realpath -s "$(tests/readers)") || skip "no onnxruntime from PyPI"
	python3 - "$1" <<-'END'
		import math, random, sys
		random.seed(1)
		classes = int(sys.argv[1])
		for name, count in ("train.csv", 301), ("test.csv", 50):
		    with open(name, "w") as file:
		        print("a,town,b,y", file=file)
		        for _ in range(count):
		            a, town, b = random.uniform(20, 120), random.randrange(3), random.gauss(0, 1)
		            y = math.sin(a / 15) + b * (town - 1) + random.gauss(0, 0.4)
		            y = "pqr"[(y > 0) + (y > 1 and classes > 2)] if classes else 500 + 30 * y
		            print(f"{a:.3f},{'uvw'[town]},{b:.3f},{y}", file=file)
	END
	cat >table.yaml <<-END
		name: table
		hosts: local:1
		data: {format: csv, train: train.csv, test: test.csv, categorical: town, task: $( (($1)) && echo classify || echo regress)}
		model: $2
		train: {epochs: 8, batch: 32, optimizer: {name: adamw, lr: 0.02}}
	END
}

matches_numpy() { # LAMBDA BETA [CLASS_WEIGHTS]
	local ensemble=runs/table-adanet/ensemble

	is_state $ensemble "done"
	./dstrain eval $ensemble --json >scores.json
	mv train.csv rows.csv # the ensemble carries the encoding
	./dstrain export $ensemble -o model.onnx
	./dstrain export $ensemble -o model.safetensors
	cmp model.safetensors $ensemble/checkpoints/*/model.safetensors
	./dstrain predict $ensemble rows.csv >predictions.csv
	"$python" "$REPO/tests/reference/adanet.py" result.json rows.csv "$1" "$2" model.onnx predictions.csv "${@:3}"
	python3 -c 'import json
scores, ensemble = json.load(open("scores.json")), json.load(open("result.json"))["ensemble"]
assert scores["split"] == "test" and scores["loss"] == ensemble["loss"], (scores, ensemble)'
}

@test "a regression ensemble deepens its candidates and matches NumPy" {
	table 0 '{preset: mlp, hidden: [5]}'
	./dstrain sweep table.yaml --adanet 3 --json --quiet >result.json
	python3 -c 'import json
depth = 1
for iteration in json.load(open("result.json"))["iterations"]:
    depths = {candidate["name"]: candidate["depth"] for candidate in iteration["candidates"]}
    assert list(depths.values()) == [depth, depth + 1], iteration
    depth = depths.get(iteration["chosen"], depth)
assert depth > 1'
	matches_numpy 0.001 0.0001
	mv rows.csv train.csv
	for _ in 1 2; do
		./dstrain sweep table.yaml --adanet 1 --quiet
	done
	cmp model.safetensors runs/table-adanet/ensemble-1/checkpoints/*/model.safetensors
	assert [ ! -e runs/table-adanet/ensemble-2 ]
}

@test "a grid with class weights matches NumPy, excludes a diverged candidate and stops by itself" {
	table 3 '{preset: mlp, hidden: [7]}'
	search() {
		./dstrain sweep table.yaml --adanet 20 --lambda 0.01 --beta 0.02 --quiet \
			--set train.optimizer.lr=1e30,0.01,0.04 --set 'train.class_weights=[p=1,q=2,r=4]' "$@"
	}
	search --json >result.json
	before=$(stat -c %y runs/table-adanet/*/*/result.json)
	run -0 --separate-stderr search
	assert_line --regexp '^1 +lr=1e30 +- +- +diverged$'
	assert_line --regexp '^2 +\* +lr=0\.0. +[0-9.]+ +[0-9.]+ +[0-9.]+ [0-9.]+$'
	assert_line --regexp '^stopped +the objective did not improve$'
	assert_equal "$(stat -c %y runs/table-adanet/*/*/result.json)" "$before"
	matches_numpy 0.01 0.02 1 2 4
}

@test "listed layers with one output train in parallel and match NumPy" {
	table 2 '{layers: [{layer: linear, outputs: 4}, relu, {layer: linear, outputs: 1}]}'
	./dstrain sweep table.yaml --adanet 2 --parallel -H local:2 --ranks 1..1 --json --quiet \
		--set 'model.layers.0.outputs=[3],[6]' >result.json 3>&-
	matches_numpy 0.001 0.0001
}

@test "an interrupted search resumes to the same ensemble, and refuses changed data" {
	table 0 '{preset: mlp, hidden: [5]}'
	./dstrain sweep table.yaml --adanet 2 --run-dir whole --quiet
	./dstrain sweep table.yaml --adanet 2 --run-dir parts --quiet >out 2>said 3>&- &
	search=$!
	wait_for 60 test -e parts/iteration-2
	kill -TERM $search 2>said || true # it may have finished
	wait $search || assert_equal $? 143
	before=$(stat -c %y parts/iteration-1/*/result.json)
	./dstrain sweep table.yaml --adanet 2 --run-dir parts --quiet
	assert_equal "$(stat -c %y parts/iteration-1/*/result.json)" "$before"
	cmp {whole,parts}/ensemble/checkpoints/step-1/model.safetensors
	run ./dstrain resume parts/ensemble
	assert_failure 2
	assert_output --partial "repeat the sweep with a larger --adanet"
	sed -i '$d' train.csv
	run ./dstrain sweep table.yaml --adanet 3 --run-dir parts
	assert_failure 2
	assert_output --partial "would not be comparable"
}

@test "a search that cannot work is refused before anything trains" {
	refused() { # MESSAGE FLAGS
		run ./dstrain sweep recipe.yaml "${@:2}"
		assert_failure 2
		assert_output --partial "$1"
	}
	refused "on the test data" --adanet 2 --set checkpoint.best=none,loss
	refused "the same seed" --adanet 2 --set seed=1,2
	refused "the same data.noise" --adanet 2 --set data.noise=1,2
	refused "remove sync.only" --adanet 2 --set 'sync.only=fc1.*'
	refused "require --adanet" --lambda 1 --set seed=1,2
	sed -i 's/^model:.*/model: softmax/' recipe.yaml
	refused "list the candidates" --adanet 2
	refused "the loss 'hinge'" --adanet 2 --set model=softmax,svm
	sed -i 's/^data:.*/data: {format: csv, where: hosts, train: train.csv, label: y}/' recipe.yaml
	refused "the training data on this machine" --adanet 2
	[ ! -e runs ]
}

@test "a search in which all candidates diverge fails" {
	run ./dstrain sweep recipe.yaml --adanet 2 --set train.optimizer.lr=1e30
	assert_failure 1
	assert_output --partial "there is no ensemble because all candidates diverged"
	# A compressor reports a non-finite gradient before the loss is affected.
	run ./dstrain sweep recipe.yaml --adanet 2 --set fault.kind=nan --set fault.rank=1 --set compress=qsgd --run-dir coded
	assert_failure 1
	assert_output --partial "contains NaN or infinite values"
	assert_output --partial "there is no ensemble because all candidates diverged"
}

@test "the members of an ensemble need the same loss" {
	sed -i 's/^model:.*/model: {members: [softmax, {layers: [linear]}]}/' recipe.yaml
	train --quiet
	run ./dstrain check recipe.yaml --set model.members.1.loss=hinge
	assert_failure 2
	assert_output --partial "need the same loss, not 'softmax_cross_entropy' and 'hinge'"
}
