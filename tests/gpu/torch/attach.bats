#!/usr/bin/env bats
# dstrain.attach on SSH hosts with simulated GPUs.
# shellcheck disable=SC2154 # gpus_setup sets $python

load ../../support/lab
load ../../support/simulated_gpus

setup() {
	gpus_setup
	cat >recipe.yaml <<-END
		model: {script: attached.py, arguments: [cuda], python: $python}
		train: {steps: 11, batch: 33} # the shares are unequal
		plan: {links: none}
	END
}

attached() { # DIR HOSTS [FLAG...]
	user run recipe.yaml --quiet --run-dir "$1" --hosts "${@:2}"
}

@test "attach: an overflow on one rank lowers every rank's loss scale, with compression" {
	attached run h1:2 --set 'model.arguments=[cuda, mixed]' --set compress=topk \
		--set compress.target=gradients
	assert_equal "$(results run weights | uniq | wc -l)" 1
	assert_equal "$(results run contexts | xargs)" "1 1"
}

@test "attach: local steps copy no weights or gradients, and train as on the CPU" {
	flags=(--set sync=local_sgd --set sync.period=4 --set checkpoint.every=6)
	attached gpu h1,h2 "${flags[@]}"
	attached cpu h1,h2 "${flags[@]}" --set 'model.arguments=[cpu]'
	assert_equal "$(results gpu copies | uniq)" 4,6,8,11
	assert_true "($(results gpu loss | uniq) - $(results cpu loss | uniq)) ^ 2 < 1e-5 ^ 2"
}

@test "attach: an unused parameter does not overwrite a gradient that is being copied" {
	attached run h1 --set 'model.arguments=[cuda, plain]'
}

@test "attach: a script trains with CUDA as its default device, and if memory cannot be locked" {
	attached run h1 --env SIMGPU_NO_REGISTER=1 --set 'model.arguments=[cuda, default]'
	assert_true "$(results run loss) < 0.8"
}

# bats test_tags=extended
@test "attach: two hosts with two GPUs each stop and resume exactly, with a loss scaler" {
	sed -i 's/\[cuda\]/[cuda, mixed]/' recipe.yaml
	attached run h1:2,h2:2 --set train.steps=1000000 3>&- &
	orchestrator=$!
	wait_for 600 has_steps run 4
	user stop run
	wait "$orchestrator" || true
	steps=$(($(grep -c '"kind":"step"' run/metrics.jsonl) + 4))
	user resume run --quiet --set train.steps=$steps
	attached whole h1:2,h2:2 --set train.steps=$steps
	assert_equal "$(results run weights | uniq)" "$(results whole weights | head -n 1)"
	assert_equal "$(results run contexts | xargs)" "1 1 1 1"
	assert_equal "$(results run gpu | xargs)" "0 1 0 1"
}
