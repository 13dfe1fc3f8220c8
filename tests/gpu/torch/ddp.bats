#!/usr/bin/env bats
# Unchanged scripts on simulated GPUs: stops, memory, and the order of streams.
# Slow: every rank imports the CUDA build of PyTorch.
# shellcheck disable=SC2154 # names of simulated_gpus.bash

load ../../support/dstrain
load ../../support/simulated_gpus

stop_after() { # PATTERN
	wait_for 600 grep -q "$1" run.out
	./dstrain stop run
	wait "$orchestrator" || true
	is_state run stopped
}

@test "a stop saves the script's model and the run's, although a GPU's rank is behind" {
	begin_on_gpus run 2,1 "--grace 600 --set sync=local_sgd --set sync.period=2" \
		train.py --steps 2000 --pause 0.3 --report 1
	stop_after '^STEP 3 '
	assert test -s interrupted.pt
	assert test -s run/checkpoints/*/model.safetensors
}

@test "a stop aborts NCCL if a rank never reaches the next step" {
	begin_on_gpus run 2 "--grace 600" train.py --pause 3600 --report 1
	stop_after '^STEP 1 '
	assert test -s interrupted.pt
}

@test "the other ranks contribute to a lone evaluation without a race or a second context" {
	on_gpus run 2,1 "$(all_levels 2,1)" train.py --steps 70 --evaluate 5 --alone
	assert_equal "$(results run contexts | xargs)" "1 1 1"
	assert_equal "$(results run weights | sort -u | wc -l)" 1
}

# bats test_tags=extended
@test "a strategy needs no copy of FSDP's gradients on the GPU" {
	local script=(train.py --steps 3 --fsdp --no-bn --width 512 --depth 24) weights=$((24 << 20))

	on_gpus plain 1,1 "" "${script[@]}"
	on_gpus halved 1,1 "--set compress=fp16" "${script[@]}"
	assert test "$(results halved peak | head -n 1)" -lt $(($(results plain peak | head -n 1) + weights / 4))
}
