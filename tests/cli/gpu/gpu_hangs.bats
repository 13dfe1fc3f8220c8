#!/usr/bin/env bats
# GPUs and NCCL that hang or compute wrong results after start-up, on the double in tests/gpu.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell; dstrain.bash sets variables

load ../../support/dstrain
bats_require_minimum_version 1.5.0

setup_file() {
	LD_LIBRARY_PATH=$("$REPO/tests/gpu/played")
	export LD_LIBRARY_PATH GPU_NUMBER=3 GPU_MEET=$BATS_FILE_TMPDIR DSTRAIN_SELF_TEST_TIMEOUT=0
}

# The model is tiny, so that no healthy call comes near a time limit.
short=(--set train.device=cuda --set train.steps=12 --set 'model.hidden=[4]' --set train.batch=6
	--set data.test_samples=6 --set checkpoint.every=4)

@test "a GPU that stalls is reported and ends the run" {
	DSTRAIN_GPU_TIMEOUT=4s GPU_FAULT='cuLaunchKernel#20=stall' run -1 train --hosts local:1 "${short[@]}"
	assert_output --partial "rank 0 (local) has been waiting for GPU 0"
	assert_output --partial "rank 0 on 'local': GPU 0 did not respond within 4"
	DSTRAIN_GPU_TIMEOUT=soon run -1 train --run-dir bad "${short[@]}"
	assert_output --partial "DSTRAIN_GPU_TIMEOUT: expected a positive time"
}

# The other ranks wait for this kernel inside NCCL.
@test "an elastic run continues on the healthy GPUs when a backward pass stalls" {
	DSTRAIN_GPU_TIMEOUT=4s GPU_FAULT='cuLaunchKernel/gpu_sum_rows*#12@1=stall' GPU_TRACE=$PWD/trace \
		run -0 train --hosts local:3 --ranks 1..3 "${short[@]}"
	assert_output --partial "GPU 1 did not respond"
	assert_output --partial "continuing with 2 ranks"
	grep -q '"repeated_steps":0' run/metrics.jsonl
	assert_equal "$(grep -c '^1 cuModuleLoadData' trace)" 1
}

@test "stopping an elastic run saves the weights of the ranks whose GPUs respond" {
	GPU_FAULT='cuLaunchKernel/gpu_sum_rows*#12@1=stall' begin 1 --ranks 1..2 --grace 16s "${short[@]}" \
		--set checkpoint.every=0
	wait_for 60 grep -q "waiting for GPU 1" said
	kill -TERM "$orchestrator"
	wait "$orchestrator" || [ $? = 143 ]
	assert_equal "$(ls run/checkpoints)" step-5
}

@test "a call to NCCL that never returns ends the run with the remedy" {
	DSTRAIN_NCCL_TIMEOUT=0.3s GPU_FAULT='ncclCommInit*@1=hang' run -1 train "${short[@]}"
	assert_output --regexp "rank 1 on 'local': a call to NCCL did not return .*DSTRAIN_NCCL=no"
}

@test "weights that differ between ranks are not saved" {
	for fault in 'ncclAllReduce#14+=skip' 'cuLaunchKernel/gpu_sgd*#7+@0=skip'; do
		rm -rf run
		GPU_FAULT=$fault run -1 train --ranks 1..2 "${short[@]}"
		assert_output --partial "the ranks' weights differ at step 8"
		assert_equal "$(ls run/checkpoints)" step-4
	done
}

@test "a rank replaces a faulty GPU with an idle one, or names the remedy" {
	export GPU_FAULT=cuModuleLoadData@0=error
	run -0 train "${short[@]}"
	assert_output --partial "trying GPU 2 instead"
	assert_output --partial "2 of 2 ranks compute on GPUs"
	refute_output --partial idle
	GPU_NUMBER=2 run -1 train --run-dir none "${short[@]}"
	assert_output --partial "key or CUDA_VISIBLE_DEVICES"
}

@test "errors name the remedy for a full GPU and for a wrong device name" {
	export GPU_NUMBER=1
	GPU_MEMORY=$((40 << 20)) run -1 train --hosts local:1 "${short[@]}" --set "model.hidden=[1200,1200]"
	assert_output --regexp "out of memory.*train.micro_batch or train.recompute"
	GPU_MEMORY=1000000 run -1 ./dstrain hosts check --hosts local:1
	assert_output --partial "stop the processes that use its memory"
	run ! train --set train.device=gpu
	assert_output --partial "did you mean 'cuda'?"
}
