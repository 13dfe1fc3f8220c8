#!/usr/bin/env bats
# data.tokenizer: a language model with the tokens of a tokenizer.json, from text to text.

bats_require_minimum_version 1.5.0

load ../../support/dstrain
load ../../support/recipes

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

# Writes the tokenizer NAME.json and two texts, and sets $python.
reference_files() { # NAME
	python=$(cd "$REPO" && realpath -s "$(tests/readers)") || skip "no tokenizers from PyPI"
	"$python" "$REPO/tests/reference/tokenizer_cases.py" . "$1"
	printf 'Tre\xcc\x80s bien, 12345 times.\n%.0s' {1..3000} >a.txt
	printf 'to be <s>or not\n%.0s' {1..20} >b.txt
	cat >text.yaml <<-EOF
	data: {format: text, train: [a.txt, b.txt], context: 8, vocabulary: 1600, tokenizer: $1.json}
	model: {preset: gpt, layers: 1, width: 8, heads: 1}
	train: {batch: 64, steps: 4}
	checkpoint: {every: 2, keep: 2}
	EOF
}

# Checks that the run `text` equals a run on the tokens of a Python expression.
same_tokens() { # NAME EXPRESSION
	"$python" - <<-EOF
	import array, tokenizers
	encode = tokenizers.Tokenizer.from_file("$1.json").encode
	a, b = (open(name, encoding="utf-8").read() for name in ("a.txt", "b.txt"))
	open("ids", "wb").write(array.array("H", $2))
	EOF
	sed 's/format: text, train: .a.txt, b.txt./format: tokens, train: ids, layout: uint16/' text.yaml >tokens.yaml
	./dstrain run tokens.yaml --run-dir tokens --hosts local:1 --quiet
	./dstrain export text -o text.safetensors
	./dstrain export tokens -o tokens.safetensors
	cmp text.safetensors tokens.safetensors
}

@test "each text file gets one BOS token, and keeps its combining accents" {
	reference_files llama2
	./dstrain run text.yaml --run-dir text --hosts local:1 --quiet
	same_tokens llama2 'encode(a).ids + encode(b).ids'
}

@test "a run that predates data.exact_tokens keeps its tokens when it is resumed" {
	reference_files llama3
	./dstrain run text.yaml --run-dir text --hosts local:1 --quiet --set data.exact_tokens=no --set train.steps=2
	grep -q exact_tokens text/recipe.yaml
	sed -i /exact_tokens/d text/recipe.yaml
	./dstrain resume text --quiet --set train.steps=4
	same_tokens llama3 'encode(a.replace("e\u0300", "è")).ids[1:] + encode(b).ids[1:]'
}

@test "an unsupported component is refused by name, and so is a vocabulary without a tokenizer" {
	recipe_files
	sed -i 's/"ByteLevel"/"Whitespace"/' gpt2/tokenizer.json
	printf '%s\n' "data: {format: text, train: my.txt, vocabulary: 300}" "model: {preset: gpt}" >text.yaml
	run ./dstrain check text.yaml --set data.tokenizer=gpt2/tokenizer.json
	assert_failure
	assert_output --partial "the pre-tokenizer 'Whitespace' is not supported; train with a PyTorch script"
	run ./dstrain check text.yaml
	assert_failure
	assert_output --partial "data.vocabulary needs data.tokenizer"
}
