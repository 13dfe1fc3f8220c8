#!/usr/bin/env bats
# A sharded optimizer trains as bsp does.
# bats file_tags=address

bats_require_minimum_version 1.5.0
load ../../support/dstrain

SHARD=(--set parallel.shard=optimizer)

# The gradient norms exceed train.clip.
gpt() {
	seq 10 30 | sed 's/.*/line & of the text/' >text.txt
	cat >recipe.yaml <<-END
		data: {format: text, train: text.txt, test: text.txt, context: 12}
		model: {preset: gpt, layers: 2, width: 18, heads: 3, dropout: 0.1}
		train: {steps: 4, batch: 11, clip: 0.3, optimizer: {name: adamw, lr: 0.01}}
	END
}

both() { # FLAGS: trains the runs `whole` and `sharded`
	rm -rf whole sharded
	train -q --run-dir whole "$@"
	train -q --run-dir sharded "$@" "${SHARD[@]}"
}

@test "weights and optimizer state equal those of bsp bit for bit" {
	gpt
	for flags in 2 '5 --set compress.scheme=int8' '4 --set parallel.stages=2 --set parallel.blocks=[1,1]'; do
		read -ra words <<<"$flags"
		both --hosts "local:${words[0]}" "${words[@]:1}"
		assert_equal "$(digests sharded)" "$(digests whole)"
	done
}

@test "LAMB sums its norms over the shards" {
	gpt
	both --hosts local:3 --set train.optimizer.name=lamb
	assert_close 1e-5 whole sharded
}

@test "batch norm statistics and momentum equal those of bsp" {
	cat >recipe.yaml <<-END
		data: {format: synthetic, features: 9, classes: 3, samples: 60}
		model: {layers: [{layer: linear, outputs: 7}, batch_norm, relu, linear]}
		train: {steps: 4, batch: 12, optimizer: {name: sgd, momentum: 0.9}}
	END
	both --hosts local:3
	assert_equal "$(digests sharded)" "$(digests whole)"
}

@test "a run resumes with and without shards, on other numbers of ranks" {
	gpt
	both --hosts local:2
	./dstrain resume -q whole --hosts local:3 --set train.steps=7 "${SHARD[@]}"
	./dstrain resume -q sharded --hosts local:3 --set train.steps=7 --set parallel.shard=none
	assert_equal "$(basename "$(newest whole)")" step-7
	assert_equal "$(digests sharded)" "$(digests whole)"
}
