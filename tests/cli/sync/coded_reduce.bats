#!/usr/bin/env bats
# coded_reduce trains as bsp does, although ranks are late.
# shellcheck disable=SC2154 # set by dstrain.bash

bats_require_minimum_version 1.5.0

load ../../support/dstrain

late=(--set fault.compute=200us --set fault.straggle.probability=0.2)
coded=(--set sync=coded_reduce --set sync.fanout=3 "${late[@]}")

# The losses of all steps and evaluations agree up to rounding.
assert_like() { # DIR DIR
	python3 - "$@" <<-'END'
		import json, math, sys
		def losses(run):
		    return {(r["kind"], r["step"]): r["loss"] for r in map(json.loads, open(run + "/metrics.jsonl")) if "loss" in r}
		want, got = map(losses, sys.argv[1:])
		assert len(want) > 10 and want.keys() <= got.keys(), (want, got)
		for key in want:
		    assert math.isclose(want[key], got[key], rel_tol=2e-4), (key, want[key], got[key])
	END
}

@test "the iterates are those of CodedReduce in NumPy" {
	/usr/bin/python3 "$REPO/tests/reference/coded_reduce.py" >train.svm
	cat >recipe.yaml <<-'END'
		hosts: local:13
		data: {format: libsvm, train: train.svm, test: train.svm}
		model: softmax
		train: {steps: 6, batch: 135, optimizer: {name: sgd, lr: 0.5, momentum: 0}}
		checkpoint: {every: 1, keep: 6}
	END
	train --quiet "${coded[@]}"
	/usr/bin/python3 "$REPO/tests/reference/coded_reduce.py" 6
}

@test "dropout, augmentation, class weights and short batches give the losses of bsp" {
	cat >recipe.yaml <<-'END'
		data: {format: synthetic, samples: 205, shape: [1, 6, 6], classes: 4, augment: {crop: 1, flip: yes}, prefetch: yes}
		model: {preset: mlp, hidden: [16], activation: tanh, dropout: 0.3}
		train: {epochs: 3, batch: 50, class_weights: balanced, optimizer: {name: sgd, lr: 0.1, momentum: 0.9}}
	END
	train --quiet --run-dir bsp --hosts local:1
	for ranks in 1 2 5 9; do
		train --quiet --run-dir "$ranks" --hosts "local:$ranks" "${coded[@]}"
		assert_like bsp "$ranks"
	done
	train --quiet --hosts local:8 "${coded[@]}" --set sync.fanout=7 --set sync.stragglers=5
	assert_like bsp run
}

@test "a transformer with AdamW resumes on another tree, with the losses of bsp" {
	seq 3000 >text.txt
	cat >recipe.yaml <<-'END'
		data: {format: text, train: text.txt, context: 8}
		model: {preset: gpt, layers: 1, heads: 2, width: 16, dropout: 0.1}
		train: {steps: 14, batch: 23, micro_batch: 2, clip: 1, optimizer: {name: adamw, lr: 0.003}}
		checkpoint: {every: 6, keep: 3}
	END
	train --quiet --run-dir bsp --hosts local:1
	train --quiet --hosts local:7 "${coded[@]}"
	rm -r run/checkpoints/step-1[24]
	./dstrain resume run --quiet --hosts local:4
	assert_like bsp run
}

@test "a run stops while a rank is late, and resumes" {
	sed -i 's/hidden: \[32\]/&, activation: tanh/' recipe.yaml # does not amplify rounding
	begin 10 "${endless[@]}" --hosts local:4 --set sync=coded_reduce --set checkpoint.every=0 \
		--set 'fault.straggle.permanent=[2]' --set fault.straggle.factor=30
	./dstrain stop run
	wait "$orchestrator" || true
	steps=$(($(steps_of run) + 3))
	./dstrain resume run --quiet --set train.steps=$steps --set fault.straggle.factor=1
	train --quiet --run-dir bsp --set train.steps=$steps --set train.eval_every=0
	assert_like bsp run
}

@test "an elastic run continues without an inner node, while a rank is late" {
	begin 10 "${endless[@]}" --hosts local:7 --ranks 3..7 "${coded[@]}" \
		--set 'fault.straggle.permanent=[2]'
	kill -9 "$(worker_of 1)"
	wait_for 60 has_steps run $(($(steps_of run) + 60))
	./dstrain stop run
	wait "$orchestrator" || true
	is_state run stopped
}

@test "check warns about too few ranks" {
	run -0 ./dstrain check recipe.yaml --set sync=coded_reduce
	assert_output --partial "2 ranks tolerate only 0 late ranks; sync.stragglers=1 needs at least 3"
}
