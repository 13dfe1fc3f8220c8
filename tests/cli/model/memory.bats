#!/usr/bin/env bats
# Training with less memory: in parts of a batch, and with activations that are computed again.

bats_require_minimum_version 1.5.0

load ../../support/dstrain

# Test loss after some steps, in millionths.
loss_of() { # DIR [FLAGS]
	train --json --run-dir "$@" 2>said | python3 -c 'import json, sys; print(round(1e6 * json.load(sys.stdin)["test_loss"]))'
}

near() { # A B: within rounding, which steps amplify
	local miss=$((10000 * ($1 - $2)))

	[ "${miss#-}" -le "$2" ] || fail "$1 instead of $2"
}

@test "micro-batches of any size give the result of whole batches, on any number of ranks" {
	cat >recipe.yaml <<-'END'
		name: small
		data: {format: synthetic, samples: 1000, features: 16, classes: 4, noise: 2}
		model: {preset: mlp, hidden: [32], dropout: 0.2}
		train: {steps: 50, batch: 60, optimizer: {name: sgd, lr: 0.1, momentum: 0.9}}
	END
	whole=$(loss_of whole --hosts local:1)
	near "$(loss_of 7 --hosts local:1 --set train.micro_batch=7)" "$whole"
	near "$(loss_of 1 --hosts local:3 --set train.micro_batch=1)" "$whole"
	near "$(loss_of shares --hosts local:2 --set train.micro_batch=16 --set train.share=measured)" "$whole"
	loss_of enough --hosts local:3 --set train.micro_batch=20
	loss_of none --hosts local:3
	assert_same_training enough none
}

@test "check knows of parts, and of layers that have none" {
	run -0 ./dstrain check recipe.yaml --set train.micro_batch=5
	assert_output --partial "memory per rank with 32 samples, 5 at a time: "
	run -0 ./dstrain check recipe.yaml --set train.micro_batch=32
	assert_output --partial "memory per rank with 32 samples: "
	python3 - "$(./dstrain check recipe.yaml --json --set train.batch=1000)" \
		"$(./dstrain check recipe.yaml --json --set train.batch=1000 --set train.micro_batch=1)" <<-'END'
	import json, sys
	whole, parts = (json.loads(text)["model"] for text in sys.argv[1:])
	assert (whole["rank_batch"], whole["micro_batch"]) == (500, 500), whole
	assert (parts["rank_batch"], parts["micro_batch"]) == (500, 1), parts
	assert parts["memory"]["arena"] < whole["memory"]["arena"] / 4, parts
	END
	sed -i 's/^model: .*/model: {layers: [linear, batch_norm, linear]}/' recipe.yaml
	./dstrain check recipe.yaml --set train.micro_batch=32
	run -2 ./dstrain check recipe.yaml --set train.micro_batch=31
	assert_output "recipe.yaml:4:17: layer '1': needs the whole batch for its statistics, but train.micro_batch splits it; use 'group_norm', or set train.micro_batch: 0"
}

arena() { # FLAGS...: bytes of activations
	./dstrain check recipe.yaml --json "$@" |
		python3 -c 'import json, sys; print(json.load(sys.stdin)["model"]["memory"]["arena"])'
}

@test "activations that are computed again change no bit, and need less memory" {
	sed -i 's/^model: .*/model: {preset: mlp, hidden: [32, 32, 32, 32, 32, 32, 32, 32], dropout: 0.1}/' recipe.yaml
	train --quiet --run-dir kept
	train --quiet --run-dir again --set train.recompute=yes
	assert_same_training kept again
	[ "$(arena --set train.recompute=yes)" -lt "$(arena)" ]
}

@test "layers that normalise over all ranks are computed again by all" {
	cat >>recipe.yaml <<-'END'
		model:
		  layers: [{layer: linear, outputs: 9}, batch_norm, tanh, {layer: linear, outputs: 9}, batch_norm, tanh,
		           {layer: linear, outputs: 9}, batch_norm, tanh, {layer: linear, outputs: 9}, batch_norm, tanh, linear]
	END
	sed -i '/^model: {/d' recipe.yaml
	train --quiet --run-dir kept --hosts local:3
	train --quiet --run-dir again --hosts local:3 --set train.recompute=yes
	assert_same_training kept again
	[ "$(arena --set train.recompute=yes)" -lt "$(arena)" ]
}

# Uses the GPU test double: see tests/gpu/double.cc.
@test "GPUs train in parts, and compute activations again, with the same result" {
	LD_LIBRARY_PATH=$("$REPO/tests/gpu/played")
	export LD_LIBRARY_PATH GPU_NUMBER=2 DSTRAIN_SELF_TEST_TIMEOUT=0
	cat >recipe.yaml <<-'END'
		data: {format: text, train: /usr/share/common-licenses/GPL-3, test_share: 0.02, context: 12, stride: 99}
		model: {preset: gpt, layers: 2, width: 16, heads: 2, dropout: 0.1}
		train: {steps: 4, batch: 8, device: cuda, precision: float32, optimizer: {name: adamw, lr: 1e-3}}
	END
	for ranks in 1 2; do
		whole=$(loss_of whole-$ranks --hosts local:$ranks)
		near "$(loss_of parts-$ranks --hosts local:$ranks --set train.micro_batch=3)" "$whole"
		loss_of again-$ranks --hosts local:$ranks --set train.recompute=yes
		assert_same_training whole-$ranks again-$ranks
	done
}
