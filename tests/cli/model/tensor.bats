#!/usr/bin/env bats
# Tensor parallelism. For the gradients of more shapes, see gpu_split_test.c.

load ../../support/dstrain
bats_require_minimum_version 1.5.0

GPT='{preset: gpt, layers: 3, width: 24, heads: 6, dropout: 0.1}'
QWEN2='{preset: llama, layers: 2, width: 24, heads: 6, kv_heads: 3, mlp_width: 30, bias: qkv}'
QWEN3='{preset: llama, layers: 3, width: 20, heads: 4, kv_heads: 2, head_dim: 6, qk_norm: yes}'

# Clipping is active in every step, and the last micro-batch is smaller than the others.
write_recipe() { # MODEL
	seq 700 | tr '\n' ' ' >text.txt
	cat >recipe.yaml <<-END
		data: {format: text, train: text.txt, test_share: 0.05, context: 15}
		model: $1
		train: {steps: 6, batch: 7, micro_batch: 3, clip: 0.1, optimizer: {name: adamw, lr: 0.01}}
	END
}

matches() { # REFERENCE RANKS MEMBERS [FLAGS]
	rm -rf run
	train -q --hosts "local:$2" --set "parallel.tensor=$3" "${@:4}"
	assert_close 1e-4 "$1" run
}

test_loss() { # reads the output of --json
	python3 -c 'import json, sys; r = json.load(sys.stdin); print(r.get("test_loss") or r["loss"])'
}

@test "split GPTs train as one rank does, also with stages and replicas" {
	write_recipe "$GPT"
	train -q --hosts local:1 --run-dir one
	matches one 3 3 --set train.recompute=yes
	matches one 4 2 --set parallel.stages=2
	matches one 4 2
}

@test "split Qwen models train as one rank does, also with LAMB" {
	write_recipe "$QWEN2"
	train -q --hosts local:1 --run-dir lamb --set train.optimizer.name=lamb
	matches lamb 3 3 --set train.optimizer.name=lamb
	write_recipe "$QWEN3"
	train -q --hosts local:1 --run-dir one
	matches one 4 2 --set parallel.stages=2
}

@test "split models on GPUs train as one rank does on a CPU" {
	local gpu=(--set train.device=cuda --set train.precision=float32) played

	played=$("$REPO/tests/gpu/played")
	write_recipe "$QWEN3"
	train -q --hosts local:1 --run-dir one
	GPU_NUMBER=4 LD_LIBRARY_PATH=$played matches one 4 2 "${gpu[@]}"
	GPU_NUMBER=4 LD_LIBRARY_PATH=$played matches one 4 2 "${gpu[@]}" --set parallel.stages=2
	GPU_NUMBER=2 GPU_FAULT=cuLaunchKernel@1=skip LD_LIBRARY_PATH=$played \
		run -1 train --hosts local:2 --run-dir mixed --set parallel.tensor=2 --set train.device=auto
	assert_output --partial 'must all use CPUs, or all use GPUs'
}

# The checkpoint has the copies of member 0, whereas each member evaluates with its own.
@test "members keep the same replicated weights if their gradients differ, on CPUs and GPUs" {
	local played

	played=$("$REPO/tests/gpu/played")
	write_recipe "$GPT"
	for device in cpu cuda; do
		trained=$(GPU_NUMBER=4 LD_LIBRARY_PATH=$played train --run-dir "$device" --hosts local:4 --json \
			--set parallel.tensor=2 --set compress.scheme=topk --set fault.rank=1 --set fault.kind=noise \
			--set "train.device=$device" --set train.precision=float32 | test_loss)
		saved=$(./dstrain eval "$device" --json | test_loss)
		python3 -c "assert abs($trained - $saved) < 1e-6, ($trained, $saved)"
	done
}

@test "a group that spans hosts gets a warning, and its sums count as communication" {
	write_recipe "$GPT"
	printf 'hosts: 2\ndelay: 1ms\n' >link.yaml
	run -0 train --emulate link.yaml --set parallel.tensor=2 --set train.steps=1
	assert_output --partial 'parallel.tensor: matrices are split between hosts'
	# 3 micro-batches, 3 blocks, 4 sums
	python3 -c 'import json; assert json.loads(open("run/metrics.jsonl").readline())["exposed_comm_s"] > 0.036'
}

@test "check refuses a split that does not divide the heads" {
	write_recipe "$QWEN2"
	run ! ./dstrain check recipe.yaml --hosts local:2 --set parallel.tensor=2
	assert_output --partial 'parallel.tensor (2) must divide the number of key and value heads (3)'
}
