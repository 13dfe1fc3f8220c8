#!/usr/bin/env bats
# Weights and tokens of GPT-2 in the files of other programs: a small model with random weights.
# shellcheck disable=SC2154 # set by run

bats_require_minimum_version 1.5.0

load ../../support/dstrain
load ../../support/lean

setup_file() {
	lean_torch
	export made=$BATS_FILE_TMPDIR
	(cd "$made" && "$REPO/tests/reference/pytorch/gpt2.py" write)
}

# One step of gradient descent from that file.
begin_from() { # FILE [FLAGS]
	cat >recipe.yaml <<-END
		data: {format: tokens, train: $made/tokens.bin, context: 16, vocabulary: 50}
		model: {preset: gpt, layers: 2, width: 32, heads: 4, gelu: tanh, init_from: $made/$1}
		train: {steps: 1, batch: 6, optimizer: {name: sgd, lr: 10}}
	END
	./dstrain run recipe.yaml --quiet --run-dir "$made/${1%.*}" --hosts local:2 "${@:2}"
}

@test "a step from every layout is PyTorch's" {
	files=(hub.safetensors head.safetensors nanogpt.safetensors llmc.bin llmc-bf16.bin)
	for file in "${files[@]}"; do
		begin_from "$file"
	done
	cd "$made"
	"$REPO/tests/reference/pytorch/gpt2.py" check "${files[@]%.*}"
}

@test "so it is in parts, with activations that are computed again" {
	begin_from hub.safetensors --run-dir parts --set train.micro_batch=2 --set train.recompute=yes
	ln -s "$made/expected.pt" .
	"$REPO/tests/reference/pytorch/gpt2.py" check parts
}

refused() { # ERROR FILE [FLAGS]
	run begin_from "${@:2}" --run-dir refused
	assert_failure 1
	assert_output --partial "'$made/$2': $1"
	rm -rf refused
}

@test "a file for another model is refused with the settings that would match" {
	refused "the weights are for a different model configuration; set model.layers: 2, model.width: 32, data.vocabulary: 50" \
		hub.safetensors --set model.layers=3 --set model.width=64 --set data.vocabulary=41
	refused "the weights are for a different model configuration; set model.heads: 4, model.gelu: tanh" \
		llmc.bin --set model.heads=8 --set model.gelu=erf
	refused "the weights are for a different model configuration; set data.context: 24" \
		nanogpt.safetensors --set data.context=25 --set train.batch=2
	refused "'lm_head.weight' differs from 'wte.weight'" untied.safetensors
	refused "tensor 'ln_f.bias' appears both with and without the prefix 'transformer.'" twice.safetensors
}

@test "damaged files of llm.c are refused" {
	cp "$made/llmc.bin" "$made/cut.bin"
	truncate -s -4 "$made/cut.bin"
	refused "the llm.c checkpoint has 114172 bytes, but its header requires 114176" cut.bin
	{ head -c 4 "$made/llmc.bin" && printf '\4' && tail -c +6 "$made/llmc.bin"; } >"$made/version.bin"
	refused "unsupported llm.c checkpoint version 4; expected 1, 3 or 5" version.bin
	{ head -c 12 "$made/llmc.bin" && printf '\377\377\377\377' && tail -c +17 "$made/llmc.bin"; } >"$made/header.bin"
	refused "corrupt llm.c header: field 3 has the invalid value 4294967295" header.bin
}
