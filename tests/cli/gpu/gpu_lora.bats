#!/usr/bin/env bats
# LoRA on the GPU test double: see tests/gpu/double.cc.
# shellcheck disable=SC2154 # set by run
# shellcheck disable=SC2030,SC2031 # each test sets its own variables

load ../../support/dstrain

setup_file() {
	PLAYED=$("$REPO/tests/gpu/played")
	export PLAYED
	"$REPO/tests/support/hub.py" write "$BATS_FILE_TMPDIR"
	seq 1 100 | sed 's/.*/line & of the text/' >"$BATS_FILE_TMPDIR/text.txt"
}

tune() { # RUN MODEL FLAGS...
	cat >recipe.yaml <<-END
		data: {format: text, train: $BATS_FILE_TMPDIR/text.txt, context: 12}
		model: {pretrained: $BATS_FILE_TMPDIR/test/$2, lora: {rank: 3}}
		train: {steps: 4, batch: 5, precision: float32, optimizer: {name: sgd, lr: 1, momentum: 0.9}}
	END
	XDG_CACHE_HOME=$PWD/cache ./dstrain run recipe.yaml --run-dir "$1" "${@:3}"
}

on_gpus() { # ARGUMENTS OF tune...
	GPU_NUMBER=2 LD_LIBRARY_PATH=$PLAYED tune "$@" --set train.device=cuda
}

same_adapters() { # RUN RUN
	PYTHONPATH=$REPO/tests/support /usr/bin/python3 -B - "$@" <<-'END'
		import sys
		from pathlib import Path
		from hub import load

		a, b = (load(max(Path(run).glob("checkpoints/*/model.safetensors"))) for run in sys.argv[1:])
		assert a and a.keys() == b.keys()
		for name in a:
		    assert abs(a[name] - b[name]).max() < 1e-4 * abs(a[name]).max(), name
	END
}

@test "two GPUs train the adapters that the CPU trains" {
	for case in f16:stored llama:int8; do
		flags=("${case%:*}" --set "model.base=${case#*:}")
		tune "cpu-${case%:*}" "${flags[@]}" -q
		run on_gpus "gpu-${case%:*}" "${flags[@]}" --hosts local:2 --set train.micro_batch=2
		assert_success
		assert_output --partial "2 of 2 ranks compute on GPUs"
		same_adapters {cpu,gpu}-"${case%:*}"
	done
}

@test "the base is uploaded once, in its stored type" {
	export DSTRAIN_SELF_TEST_TIMEOUT=0
	# The embedding has 260 rows of 16 weights, and the head shares it.
	for case in stored:2 int8:1; do
		mkdir "$case"
		GPU_COUNTS=$PWD/$case on_gpus "run-${case%:*}" bf16 -q --hosts local:1 --set "model.base=${case%:*}"
		# shellcheck disable=SC2016 # expanded by awk
		run -0 awk '$1 == "upload" && $3 % (260 * 16) == 0 { print $3 / (260 * 16) }' "$case"/*
		assert_output "${case#*:}"
	done
}

@test "a base that does not fit is reported, with the remedy" {
	export DSTRAIN_SELF_TEST_TIMEOUT=0
	# Little more than the workspace of cuBLAS.
	GPU_MEMORY=$(((32 << 20) + 8192)) run on_gpus full f32 --hosts local:1
	assert_failure
	assert_output --regexp "cannot store the frozen weights: .* out of memory .* model.base: int8"
}
