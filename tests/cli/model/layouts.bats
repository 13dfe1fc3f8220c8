#!/usr/bin/env bats
# Checkpoints do not depend on how the model is divided among the ranks.
# shellcheck disable=SC2154 # set by run and by the support file

bats_require_minimum_version 1.5.0
load ../../support/dstrain

# The large eps keeps AdamW from amplifying the rounding noise in the key bias's gradient.
gpt() {
	seq 10 40 | sed 's/.*/line & of the text/' >text.txt
	cat >recipe.yaml <<-END
		data: {format: text, train: text.txt, test: text.txt, context: 12}
		model: {preset: gpt, layers: 4, width: 20, heads: 2, dropout: 0.1}
		train: {batch: 6, clip: 0.3, device: cpu, optimizer: {name: adamw, lr: 0.01, eps: 1e-3}}
		checkpoint: {every: 2}
	END
}

layout() { # STEPS REPLICAS STAGES TENSOR: sets $flags
	flags=(--hosts "local:$(($2 * $3 * $4))" --set "train.steps=$1"
		--set "parallel.stages=$3" --set "parallel.tensor=$4")
}

start() { # RUN STEPS REPLICAS STAGES TENSOR [FLAGS]
	layout "${@:2:4}"
	train -q --run-dir "$1" "${flags[@]}" "${@:6}"
}

resume() { # RUN STEPS REPLICAS STAGES TENSOR [FLAGS]
	layout "${@:2:4}"
	./dstrain resume "$1" "${flags[@]}" "${@:6}"
}

assert_close_files() { # RUN RUN
	python3 "$REPO/tests/support/same_files.py" "$(newest "$1")" "$(newest "$2")"
}

assert_resumes_exactly() { # REPLICAS STAGES TENSOR [FLAGS]
	rm -rf whole run
	start whole 7 "$@"
	cp -r whole run
	rm -r run/checkpoints/step-7
	./dstrain resume run
	assert_equal "$(digests run)" "$(digests whole)"
}

@test "the same layout resumes bit for bit" {
	gpt
	assert_resumes_exactly 1 2 2 --set 'parallel.order=[2, 0, 3, 1]'
	assert_resumes_exactly 2 2 1 --set sync.strategy=diloco --set sync.period=4
	assert_resumes_exactly 2 2 1 --set compress.scheme=topk
	assert_resumes_exactly 2 2 1 --set compress.scheme=powersgd
	assert_resumes_exactly 3 1 1 --set parallel.shard=optimizer
}

@test "any layout resumes from any other" {
	gpt
	start whole 12 1 1 1
	start run 2 1 1 1
	resume run 4 1 3 1 --set 'parallel.order=[1, 2, 0]'
	resume run 6 2 2 1 --set 'parallel.order=[]'
	resume run 8 1 2 2
	resume run 10 2 1 2 --set parallel.shard=optimizer
	resume run 12 1 1 1 --set parallel.shard=none
	assert_close_files whole run
}

@test "a replica's own state is stored as by one rank, and survives a change of layout" {
	gpt
	diloco=(--set sync.strategy=diloco --set sync.period=3)
	start whole 9 2 1 1 "${diloco[@]}"
	start run 9 2 2 1 "${diloco[@]}" --set checkpoint.keep=9
	assert_close_files whole run
	rm -r run/checkpoints/step-[689] # step 4 is within a round
	run resume run 9 2 1 2
	assert_success
	refute_output --partial 'averaged weights'
	assert_close_files whole run
}

@test "state that belongs to one layout is reset on another" {
	gpt
	start run 2 2 2 1 --set compress.scheme=powersgd
	for change in '4 2 1 1' '6 2 2 1'; do
		# shellcheck disable=SC2086 # several arguments
		run resume run $change
		assert_success
		assert_output --partial "the compression scheme's state was saved for another layout"
	done
	run resume run 8 1 3 1
	assert_success
	assert_output --partial 'instead of 2, so losses will differ'
}

@test "a stage refuses the checkpoint of another model" {
	gpt
	start run 2 1 2 1
	run resume run 4 1 2 1 --set model.layers=3 --set 'parallel.blocks=[1, 2]' --allow-changes
	assert_failure
	assert_output --partial "unexpected '"
}

@test "one process evaluates, samples and exports a divided model" {
	gpt
	start run 6 1 2 2 --set checkpoint.best=loss --set checkpoint.keep=1 --set train.eval_every=2
	./dstrain ckpt verify run
	./dstrain eval run --json --set parallel.stages=auto >eval.json
	./dstrain export run -o run.safetensors
	./dstrain export run -o run.onnx
	assert_equal "$(./dstrain sample run.safetensors --recipe recipe.yaml --prompt l --tokens 9)" \
		"$(./dstrain sample run --prompt l --tokens 9)"
	python3 - <<-'END'
		import json, math
		rows = map(json.loads, open("run/metrics.jsonl"))
		best = min(row["loss"] for row in rows if row["kind"] == "eval")
		assert math.isclose(json.load(open("eval.json"))["loss"], best, rel_tol=1e-4), best
	END
}
