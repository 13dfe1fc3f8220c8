#!/usr/bin/env bats
# The number of ranks changes how fast a model is trained, and not which one.

bats_require_minimum_version 1.5.0

load ../../support/dstrain

# On so many ranks: the last evaluation's loss.
loss() { # RANKS [FLAG...]
	rm -rf runs/"$1"
	./dstrain run recipe.yaml --quiet --hosts "local:$1" --run-dir "runs/$1" "${@:2}"
	python3 -c 'import json, sys
print([json.loads(line) for line in open(sys.argv[1])][-1]["loss"])' "runs/$1/metrics.jsonl"
}

# But for the last digits.
same() { # LOSS LOSS
	awk -v a="$1" -v b="$2" 'BEGIN { exit !(a > 0 && (a - b) ^ 2 < 1e-8) }'
}

batch_norm() {
	cat >recipe.yaml <<-'END'
		data: {format: synthetic, samples: 800, test_samples: 500, features: 10, classes: 3}
		model: {layers: [{layer: linear, outputs: 16}, batch_norm, relu, linear]}
		train: {epochs: 2, batch: 16}
	END
}

@test "batch norm is over the batch of all ranks" {
	batch_norm
	alone=$(loss 1)
	for ranks in 3 16; do
		assert same "$(loss $ranks --set transport.name=inproc)" "$alone"
	done
	assert same "$(loss 4)" "$alone"
	refute same "$(loss 8 --set transport.name=inproc --set model.layers.1.sync=no)" "$alone"
}

# A bias in front of a batch norm has no gradient but noise, of which adam makes steps.
@test "augmentation, dropout, clipping and a last batch for a few of the ranks, too" {
	cat >recipe.yaml <<-'END'
		data: {format: synthetic, samples: 133, test_samples: 100, shape: [2, 8, 8], classes: 3, augment: {crop: 1, flip: yes}}
		model: {layers: [{layer: conv2d, channels: 4, bias: no}, batch_norm, relu, {layer: dropout, rate: 0.3}, flatten, linear]}
		train: {epochs: 3, batch: 32, clip: 1, optimizer: {name: adam, lr: 0.01}}
		transport: {name: inproc}
	END
	alone=$(loss 1)
	for ranks in 2 5 8 16; do
		assert same "$(loss $ranks)" "$alone"
	done
}

@test "batch norm over few samples gets a warning with a remedy" {
	batch_norm
	few="warning: batch norm statistics are computed from only 2 samples per rank;"
	run -0 ./dstrain check recipe.yaml --hosts local:8
	refute_output --partial warning
	run -0 ./dstrain check recipe.yaml --hosts local:8 --set model.layers.1.sync=no
	assert_line "dstrain: $few set train.batch=128 or set sync: yes on the layer"
	run -0 ./dstrain check recipe.yaml --hosts local:8 --set sync.strategy=local_sgd
	assert_line "dstrain: $few set train.batch=128 or sync.strategy=bsp, or use group_norm"
	run -0 ./dstrain check recipe.yaml --hosts local:8 --set sync.strategy=local_sgd --set train.batch=128
	refute_output --partial warning
	run -0 ./dstrain run recipe.yaml --hosts local:8 --set sync.strategy=local_sgd --set train.steps=1
	assert_line --partial "$few"
}

@test "batch norm over slow links is warned of" {
	batch_norm
	printf 'nic: 1gbit\ndelay: 40ms\nhosts: [a, b]\n' >links.yaml
	for sync in yes no; do
		run ./dstrain run recipe.yaml --emulate links.yaml --run-dir $sync --set train.steps=1 \
			--set train.batch=32 --set model.layers.1.sync=$sync
		assert_success
		[ $sync = yes ] || refute_output --partial 'adds a network round trip'
		[ $sync = no ] || assert_output --partial 'adds a network round trip to every layer, 0.1'
	done
}

@test "runs that began with the statistics of each rank keep them" {
	batch_norm
	run -0 ./dstrain check recipe.yaml --print --set version=1
	assert_line --regexp '^ *sync: no$'
	run -0 ./dstrain check recipe.yaml --print
	assert_line --regexp '^ *sync: yes$'
}
