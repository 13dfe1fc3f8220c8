#!/usr/bin/env bats
# Pipeline stages train as one rank does.
# shellcheck disable=SC2154 # set by run and by the support file

bats_require_minimum_version 1.5.0
load ../../support/dstrain

# 33 samples give batches of 16, 16 and 1. The gradient norms exceed train.clip.
gpt() {
	seq 10 30 | sed 's/.*/line & of the text/' >text.txt
	cat >recipe.yaml <<-END
		data: {format: text, train: text.txt, test: text.txt, context: 12}
		model: {preset: gpt, layers: 5, width: 12, heads: 3, dropout: 0.1}
		train: {steps: 5, batch: 16, clip: 0.3, device: cpu, optimizer: {name: adamw, lr: 0.01}}
	END
}

stages() { # RUN STAGES [FLAGS]
	train -q --run-dir "$1" --hosts "local:$2" --set "parallel.stages=$2" "${@:3}"
}

first_step() { # RUN KEY
	python3 -c 'import json, sys; print(json.loads(input())[sys.argv[1]])' "$2" <"$1/metrics.jsonl"
}

@test "2, 3 and 5 stages equal one rank, with dropout, clipping, tied embeddings and uneven micro-batches" {
	gpt
	stages one 1
	stages two 2 --set 'parallel.blocks=[0, 5]'
	stages three 3 --set train.micro_batch=3 --set 'parallel.order=[2, 0, 1]' --set 'parallel.blocks=[2, 1, 2]'
	stages five 5 --set train.recompute=yes
	# The second replica has no samples in the third step.
	stages replicas 2 --hosts local:4 --set train.micro_batch=3
	assert_close 1e-4 one two three five replicas
	assert_equal "$(member three parameters)" "$(member one parameters)"
}

@test "a step sends each activation and its gradient once, and half the bytes with bf16" {
	gpt
	stages fp32 3
	stages bf16 3 --set parallel.wire=bf16
	norms=$((3 * 2 * 16))
	assert_equal "$(first_step fp32 payload_sent)" $((2 * 3 * 16 * 12 * 12 * 4 + norms))
	assert_equal "$(first_step bf16 payload_sent)" $((2 * 3 * 16 * 12 * 12 * 2 + norms))
	assert_close 1e-2 fp32 bf16
}

@test "results do not depend on the links, and waits count as exposed communication" {
	gpt
	printf 'hosts: 2\ndelay: 1ms\n' >link.yaml
	stages near 2 --set 'parallel.blocks=[2, 3]' --set 'parallel.order=[0, 1]'
	train -q --run-dir far --emulate link.yaml --set parallel.stages=2 --set 'parallel.blocks=[2, 3]' \
		--set 'parallel.order=[0, 1]'
	assert_close 0 near far
	assert_equal "$(digests near)" "$(digests far)"
	[ "$(first_step far exposed_comm_s)" != 0.0 ]
}

@test "Llama with LoRA on chats equals one rank, even if stage 0 has no parameters" {
	"$REPO/tests/support/hub.py" write .
	for i in 1 22 333 4444 55555 666666 7777777; do
		echo "{\"prompt\": \"say $i\", \"completion\": \"$i $i\"}"
	done >chats.jsonl
	cat >recipe.yaml <<-END
		data: {format: chat, train: chats.jsonl, tokenizer: test/llama/tokenizer.json, context: 32}
		model: {preset: llama, layers: 3, width: 16, heads: 2, mlp_width: 16, vocabulary: 260, tie: yes}
		train: {steps: 1, batch: 5, device: cpu}
	END
	stages base 1
	mkdir pretrained
	cp test/llama/tokenizer*.json "$(newest base)/model.safetensors" pretrained
	sed 's/"num_hidden_layers": 1/"num_hidden_layers": 3/' test/llama/config.json >pretrained/config.json
	cat >recipe.yaml <<-END
		data: {format: chat, train: chats.jsonl, test: chats.jsonl, context: 32}
		model: {pretrained: pretrained, lora: {rank: 3}}
		train: {epochs: 2, batch: 5, clip: 0.05, device: cpu, optimizer: {name: adamw, lr: 0.01}}
	END
	export XDG_CACHE_HOME=$PWD/cache
	stages one 1
	stages two 2 --set train.micro_batch=2 --set 'parallel.blocks=[2, 1]'
	stages three 3 --set 'parallel.blocks=[0, 2, 1]'
	assert_close 1e-4 one two three
}

@test "stages on GPUs equal one CPU" {
	gpt
	export DSTRAIN_SELF_TEST_TIMEOUT=0
	flags=(--set train.steps=3 --set train.micro_batch=6 --set model.layers=3 --set train.precision=float32)
	stages one 1 "${flags[@]}"
	GPU_NUMBER=2 LD_LIBRARY_PATH=$("$REPO/tests/gpu/played") stages two 2 "${flags[@]}" --set train.device=cuda
	assert_close 1e-4 one two
}

@test "all stages stop early at the same step" {
	gpt
	flags=(--set train.steps=60 --set train.optimizer.lr=1 --set checkpoint.best=loss --set train.patience=1)
	stages one 1 "${flags[@]}"
	stages two 2 "${flags[@]}" --set 'parallel.order=[1, 0]'
	[ "$(steps_of one)" -lt 60 ]
	assert_equal "$(steps_of two)" "$(steps_of one)"
}

@test "divergence is reported as such, and not as the loss of a peer" {
	gpt
	run ! stages run 3 --set train.optimizer.lr=1e30 --set train.clip=0
	assert_output --partial "became NaN or infinite at step 2"
}

@test "a pipeline stops on request, and fails if it loses a stage" {
	gpt
	begin 1 --hosts local:3 --set parallel.stages=3 "${endless[@]}"
	./dstrain stop run
	wait "$orchestrator" || true
	is_state run stopped
	rm -r run
	begin 1 --hosts local:3 --set parallel.stages=3 "${endless[@]}"
	kill -9 "$(worker_of 1)"
	wait "$orchestrator" || true
	is_state run lost
	grep -q 'error: rank 1 .* SIGKILL' said
}

@test "a large bubble causes a warning" {
	gpt
	run -0 train --hosts local:3 --set parallel.stages=3 --set train.micro_batch=8
	assert_output --partial "idle for 50 % of each step, which has only 2 micro-batches"
}
