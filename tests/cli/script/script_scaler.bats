#!/usr/bin/env bats
# Loss scalers in scripts. overflow_test covers every scheme and strategy without PyTorch.

load ../../support/dstrain
load ../../support/lean

setup_file() {
	lean_torch
}

setup() {
	dstrain_setup
	cp "$REPO/tests/fixtures/scripts/scaler.py" .
	python=${PYTHON:-/usr/bin/python3}
	cat >recipe.yaml <<-END
		hosts: local:$(by_tier 2 3)
		model: {script: scaler.py, python: $python}
		train: {steps: 8, batch: 6}
		compress:
		  scheme: topk
		  target: gradients
		  rules: [{match: "2.weight", scheme: powersgd}, {match: "*.bias", scheme: fp16}]
	END
}

@test "an overflow on one rank gives the model of a run without that step" {
	MODE=scaler train --quiet --run-dir scaler
	MODE=plain train --quiet --run-dir plain --set train.steps=6
	cmp scaler/checkpoints/step-8/model.safetensors plain/checkpoints/step-6/model.safetensors
}

@test "with compressed updates, an overflow on one rank does not end the run" {
	MODE=scaler train --quiet --set compress.target=updates
	assert_equal "$(json 'it["state"], it["step"]' <run/result.json)" "('done', 8)"
}

@test "an unchanged script may skip a NaN batch without a scaler, but not apply it" {
	cp "$REPO/tests/fixtures/scripts/unchanged_skips.py" .
	for scheme in qsgd $(by_tier "" "topk powersgd sign fp16"); do
		run ./dstrain run --quiet --hosts local:2 --run-dir "$scheme" --set compress="$scheme" -- "$python" unchanged_skips.py
		assert_failure
		assert_output --partial "the script applied a NaN or infinite gradient at step 7"
		assert_equal "$(grep -h ^skipped "$scheme"/logs/rank-*.log | uniq -c | awk '{ print $1, $3, $4, $5 }')" "2 0 3 4"
	done
}

@test "without a scaler, an infinite gradient ends an attached script" {
	MODE=none run train --quiet --hosts local:2
	assert_failure 3
	assert_output --partial "step 2: '0.weight' contains NaN or infinite values"
}
