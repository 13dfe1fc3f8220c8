#!/usr/bin/env bats
# The whole workflow on four hosts 100 ms apart, one of them behind NAT.
# bats file_tags=long

load ../support/lab

setup_file() {
	lab_up nat
}

@test "a GPT is probed, planned, stopped and resumed across long links and NAT" {
	local pid status=0 last
	local auto=(--set sync=auto --set plan.links=links.json)

	cp "$REPO/LICENSE" text.txt
	cat >gpt.yaml <<-'END'
		data: {format: text, train: text.txt, test_share: 0.1, context: 16}
		model: {preset: gpt, layers: 1, width: 32, heads: 2}
		train: {steps: 100000, batch: 16, threads: 1, eval_every: 0, clip: 1,
		  optimizer: {name: adamw, lr: 5e-3}}
		checkpoint: {every: 0}
	END
	run user probe --hosts hosts.yaml --save links.json
	assert_success
	# A busy machine lowers rates and lengthens round trips, so these are one-sided bounds.
	python3 - <<-'END'
		import json
		links = json.load(open("links.json"))
		pairs = [(i, k) for i in range(4) for k in range(4) if i != k]
		assert all(links["rtt_s"][i][k] >= 0.099 for i, k in pairs), links
		assert any(links["bytes_per_s"][i][k] for i, k in pairs), links
	END

	(exec lab run -- "$DSTRAIN" run gpt.yaml --hosts hosts.yaml --run-dir far "${auto[@]}" \
		>far.out 2>&1 3>&-) &
	pid=$!
	until_true has_steps far 5
	user stop far
	wait "$pid" || status=$?
	assert_equal "$status" 143
	run -0 cat far.out
	refute_output --partial 'through this machine'

	last=$(basename far/checkpoints/step-*)
	last=$((${last#step-} + 5))
	run user resume far --set train.steps=$last
	assert_success
	refute_output --partial 'through this machine'

	# The same plan without a stop trains the same model.
	user run gpt.yaml --hosts hosts.yaml --run-dir whole --quiet "${auto[@]}" --set train.steps=$last
	assert_equal "$(cd far/checkpoints/step-$last && sha256sum ./*.safetensors)" \
		"$(cd whole/checkpoints/step-$last && sha256sum ./*.safetensors)"
}
