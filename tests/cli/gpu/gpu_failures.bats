#!/usr/bin/env bats
# Each call of the GPU libraries fails in turn: see tests/gpu/sweep. SWEEP=--all makes the tests exhaustive.
# shellcheck disable=SC2030,SC2031 # each test is a subshell
# bats file_tags=long
# Slow: a command runs once for each call site, several hundred times in all.

load ../../support/dstrain

CUDA=(--set train.device=cuda)

setup_file() {
	LD_LIBRARY_PATH=$("$REPO/tests/gpu/played")
	export LD_LIBRARY_PATH GPU_NUMBER=2
	export DSTRAIN_NCCL_TIMEOUT=5 # a rank that times out continues without NCCL
	export DSTRAIN_SELF_TEST_TIMEOUT=0 # the failures must reach the command itself
}

sweep() { # [OPTION...] -- COMMAND...
	run "$REPO/tests/gpu/sweep" ${SWEEP:+"$SWEEP"} "$@"
	assert_success
	[[ $output != "0 reported"* ]] || fail "no failure had an effect"
}

# Micro-batches of 3, 3 and 1 samples. Graphs are captured in step 2 and replayed from step 3 on.
classifier() {
	python3 -c 'print("a,b,c,label")
for i in range(40): print(i % 7, i % 5 / 2, i * i % 11, "xyz"[i % 7 % 3], sep=",")' >table.csv
	head -n 12 table.csv >test.csv
	cat >recipe.yaml <<-'END'
		name: small
		hosts: local:1
		data: {format: csv, train: table.csv, test: test.csv, label: label}
		model: {preset: mlp, hidden: [8], activation: tanh}
		train: {steps: 4, batch: 7, micro_batch: 3, eval_every: 2, clip: 0.5, precision: float32,
		        optimizer: {name: adamw, lr: 0.01}}
		checkpoint: {every: 1, keep: 4}
	END
}

transformer() {
	for _ in $(seq 20); do echo 'hello world, how are you'; done >text
	cat >recipe.yaml <<-'END'
		name: text
		hosts: local:1
		data: {format: text, train: text, context: 4, test_share: 0.03}
		model: {preset: gpt, layers: 1, width: 8, heads: 2}
		train: {steps: 3, batch: 2, precision: float32, optimizer: {name: sgd, lr: 0.3}}
		checkpoint: {every: 1, keep: 3}
	END
}

@test "graphs are captured once, and a failed capture does not change the model" {
	classifier
	for steps in 24 48; do
		GPU_TRACE=$PWD/trace-$steps train --quiet --run-dir "run-$steps" "${CUDA[@]}" --set "train.steps=$steps" \
			--set checkpoint.every=24
	done
	assert_equal "$(grep -c BeginCapture trace-48)" "$(grep -c BeginCapture trace-24)"
	[ "$(grep -c cuGraphLaunch trace-48)" -gt $((48 * 4)) ]
	for call in cuStreamBeginCapture_v2 cuStreamEndCapture cuGraphInstantiateWithFlags; do
		GPU_FAULT="$call#2+=error:2" train --quiet --run-dir "$call" "${CUDA[@]}" --set train.steps=24 \
			--set checkpoint.every=24
		cmp {"$call",run-24}/checkpoints/step-24/model.safetensors
	done
}

@test "training on a failing GPU gives the correct model or a clear error" {
	classifier
	sweep -- ./dstrain run recipe.yaml "${CUDA[@]}"
}

@test "a failing GPU cannot corrupt a transformer with train.device: auto" {
	transformer
	# The test of sample covers cuBLASLt.
	sweep --calls '^(?!cublasLt)' -- ./dstrain run recipe.yaml --set train.device=auto
}

@test "a failure of one of two ranks under NCCL gives the correct model or a clear error" {
	classifier
	sweep --gpu 1 -- ./dstrain run recipe.yaml "${CUDA[@]}" --hosts local:2 --ranks 1..2
}

@test "a rank whose GPU fails sends no gradient to the others" {
	classifier
	DSTRAIN_NCCL=no sweep --gpu 1 --calls 'Event' -- ./dstrain run recipe.yaml "${CUDA[@]}" --hosts local:2
}

@test "a failure under local SGD gives the correct model or a clear error" {
	classifier
	sweep --gpu 0 --calls 'Memcpy|Synchronize' -- ./dstrain run recipe.yaml "${CUDA[@]}" --hosts local:2 --set sync=local_sgd --set sync.period=2
}

@test "eval and predict on a failing GPU print the correct result or a clear error" {
	classifier
	train --quiet "${CUDA[@]}"
	sweep -- ./dstrain eval run
	sweep -- ./dstrain predict run test.csv --probabilities
}

@test "sample on a failing GPU prints the correct text or a clear error" {
	transformer
	train --quiet "${CUDA[@]}"
	sweep -- ./dstrain sample run --prompt hel --tokens 5
}
