#!/usr/bin/env bats
# data.tokenizer: a language model with the tokens of a tokenizer.json, from text to text.

bats_require_minimum_version 1.5.0

load ../support/dstrain
load ../support/recipes

# shellcheck disable=SC2154 # stderr is set by run
@test "a model of tokens is trained on text, continues it, and is exported" {
	recipe_files
	sed -i s/50256/257/ gpt2/tokenizer.json
	printf 'to be or not to be, %.0s' {1..300} >my.txt
	cat >text.yaml <<-'EOF'
	data: {format: text, train: my.txt, context: 16, stride: 1, tokenizer: gpt2/tokenizer.json}
	model: {preset: gpt, layers: 2, width: 16, heads: 2, gelu: tanh}
	train: {batch: 16, steps: 400, optimizer: {name: adamw, lr: 0.01}}
	EOF
	./dstrain run text.yaml --run-dir run --hosts local:2 --quiet
	run --separate-stderr ./dstrain sample run --prompt 'or not to be' --tokens 9 --temperature 0
	assert_success
	assert_output "or not to be, to be or"
	assert_equal "$stderr" ""

	# transformers stores matrices as [inputs][outputs], and dstrain knows them by that
	./dstrain export run -o hub.safetensors
	grep -aq '"h.0.attn.c_attn.weight":{"dtype":"F32","shape":\[16,48\]' hub.safetensors
	./dstrain eval run --data my.txt --json | grep loss >expected
	./dstrain eval hub.safetensors --recipe text.yaml --data my.txt --json | grep loss | diff - expected
}

@test "tokens of another program have text as soon as their tokenizer is named" {
	recipe_files
	sed -i s/50256/257/ gpt2/tokenizer.json
	head -c 4000 /dev/zero >zeros
	printf '%s\n' "data: {format: tokens, train: zeros, layout: uint16, context: 8, vocabulary: 300}" \
		"model: {preset: gpt, layers: 1, width: 8, heads: 2}" "train: {steps: 20, optimizer: {name: adam, lr: 0.1}}" >tokens.yaml
	./dstrain run tokens.yaml --run-dir run --hosts local:1 --quiet
	run ./dstrain sample run
	assert_failure 1
	assert_output --partial "or set data.tokenizer"
	run ./dstrain sample run --set data.tokenizer=gpt2/tokenizer.json --prompt '!' --tokens 3 --temperature 0
	assert_success
	assert_output '!!!!'
}
