#!/usr/bin/env bats
# The self-test, fallbacks, the search for libraries and the choice of a GPU, on the double in tests/gpu.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell

load ../../support/queue
bats_require_minimum_version 1.5.0

setup_file() {
	PLAYED=$("$REPO/tests/gpu/played")
	export PLAYED
}

on_gpu() { # FAULT COMMAND...
	GPU_FAULT=$1 LD_LIBRARY_PATH=$PLAYED "${@:2}"
}

short() { # DEVICE RUN [FLAG...]
	./dstrain run recipe.yaml --hosts local:1 --set train.steps=3 --set "train.device=$1" --run-dir "$2" "${@:3}"
}

# A folder with the driver alone. Hard links are one library to the loader, so they share the double's state.
driver_only() {
	mkdir driver
	cp "$PLAYED/libcuda.so.1" driver
	chmod go-w . driver/libcuda.so.1
	umask 022
}

install_blas() { # DIRECTORY
	mkdir -p "$1"
	ln driver/libcuda.so.1 "$1/libcublas.so.12"
	ln driver/libcuda.so.1 "$1/libnccl.so.2"
}

@test "auto trains on the CPU if a GPU fails, and says why; cuda fails with the remedy" {
	short cpu cpu --quiet
	while read -r fault reason; do
		rm -rf auto
		run -0 on_gpu "$fault" short auto auto
		assert_output --regexp "host 'local': using the CPU: GPU 0 failed the self-test: .*$reason"
		cmp {cpu,auto}/checkpoints/step-3/model.safetensors
	done <<-'END'
		cuLaunchKernel=skip of 'linear'
		cuLaunchKernel=late illegal memory access
		cuDevicePrimaryCtxRetain=error:46 check nvidia-smi
		cuModuleLoadData=error:221 libnvidia-ptxjitcompiler
		cuMemAlloc_v2=error:2 out of memory
	END
	run -1 on_gpu cuModuleLoadData=error:223 short cuda cuda
	assert_output --partial "unset CUDA_DISABLE_PTX_JIT; to continue without it, set train.device to auto or cpu"
}

@test "a Llama model is self-tested, trained and evaluated on a GPU, and sampled on the CPU" {
	seq 100 >text.txt
	seq 101 140 >test.txt
	cat >recipe.yaml <<-'END'
		data: {format: text, train: text.txt, test: test.txt, context: 9}
		model: {preset: llama, layers: 1, width: 16, heads: 2, kv_heads: 1, qk_norm: yes}
		train: {batch: 2, precision: float32}
	END
	for kernel in rotary_table rotary_backward glu_backward; do
		run -1 on_gpu "cuLaunchKernel/gpu_$kernel=skip" short cuda "$kernel"
		assert_output --regexp "failed the self-test.* of '(rotary_attention|gated_mlp)'"
	done
	run -0 on_gpu "" short auto auto
	assert_output --partial "1 of 1 ranks compute on GPUs"
	run -0 on_gpu "" ./dstrain eval auto
	refute_output --partial "using the CPU"
	assert_line "$(./dstrain eval auto | grep perplexity)"
	run -0 on_gpu "" ./dstrain sample auto --prompt 12 --tokens 12
	assert_output --partial "using the CPU: this model cannot generate text on a GPU"
	assert_output --partial "$(./dstrain sample auto --prompt 12 --tokens 12)"
}

@test "a driver that hangs does not hang dstrain" {
	export DSTRAIN_SELF_TEST_TIMEOUT=300ms
	run -0 on_gpu cuInit=hang short auto run
	assert_output --partial "using the CPU: the GPU did not respond within 0.3 s"
	run -1 on_gpu cuInit=hang ./dstrain hosts check --hosts local:1
	assert_output --partial "problem local: the GPU did not respond"
	CUDA_VISIBLE_DEVICES=MIG-a run -1 on_gpu cuStreamSynchronize=hang short cuda cuda
	assert_output --partial "failed the self-test: the GPU did not respond"
}

@test "auto replaces a cuBLAS that cannot multiply" {
	fault='cublas*emm*=error:8,cublasLtMatmul=error:8'
	run -0 on_gpu "$fault" short auto auto
	assert_output --partial "using slower built-in kernels because 'libcublas.so.13' failed the self-test"
	assert_output --partial "1 of 1 ranks compute on GPUs"
	run -1 on_gpu "$fault" short cuda cuda
	assert_output --partial "cuBLAS failed with status 8); install a cuBLAS release"

	driver_only
	install_blas older
	echo 'int cublasCreate_v2(void) { __builtin_trap(); }' >crash.c
	gcc -shared -fPIC -o driver/libcublas.so.13 crash.c -Wl,--no-as-needed -Ldriver -l:libcuda.so.1
	LD_LIBRARY_PATH=$PWD/driver:$PWD/older run -0 short auto next
	assert_output --regexp "using .* because 'libcublas.so.13' failed the self-test .the GPU self-test crashed"
	assert_output --partial "tf32 matmul"
}

@test "auto and eval use the CPU if the model does not fit the GPU" {
	export GPU_MEMORY=$((40 << 20))
	run -0 on_gpu "" short auto run --set "model.hidden=[1200,1200]" --set data.test_samples=8
	assert_output --regexp "using the CPU: GPU 0 .*out of memory"
	GPU_MEMORY=$((34 << 20)) run -0 on_gpu "" ./dstrain eval run
	assert_output --regexp "using the CPU: GPU 0 .*out of memory.*accuracy"
}

@test "eval, predict and sample print no result after a GPU error" {
	printf 'x,y\n1,a\n2,b\n3,a\n4,b\n' >table.csv
	echo '{data: {format: csv, train: table.csv, test: table.csv, label: y}, model: mlp, train: {batch: 2}}' >recipe.yaml
	on_gpu "" short cuda table --quiet
	seq 100 >text.txt
	cat >recipe.yaml <<-'END'
		data: {format: text, train: text.txt, context: 8}
		model: {preset: gpt, layers: 1, width: 16, heads: 2}
		train: {batch: 2}
	END
	short auto text --quiet
	for command in "eval table" "predict table table.csv" "sample text --tokens 4"; do
		read -ra words <<<"$command"
		run -0 --separate-stderr on_gpu cuLaunchKernel=skip ./dstrain "${words[@]}"
		[[ $stderr == *"using the CPU: GPU 0 failed the self-test"* ]]
		assert_output "$(./dstrain "${words[@]}")"
		DSTRAIN_SELF_TEST_TIMEOUT=0 run -1 --separate-stderr on_gpu 'cuMemcpyDtoHAsync_v2#2=late' \
			./dstrain "${words[@]}"
		[[ $stderr == *"illegal memory access"* ]]
		refute_output --regexp '[0-9]'
	done
}

@test "hosts check tests every GPU" {
	GPU_NUMBER=2 run -1 on_gpu 'cuLaunchKernel/gpu_dropout*@1=skip' ./dstrain hosts check -v --hosts local:2
	assert_line --partial "ok      local: GPU 0 passed the self-test with $PLAYED/lib"
	assert_line --regexp "problem local: GPU 1 failed the self-test: .* of 'dropout' .*; fix: "
	run -0 on_gpu cublasCreate_v2=error:1 ./dstrain hosts check --hosts local:1
	assert_line --partial "warning local: GPU 0: cannot initialise '$PLAYED/lib"
}

@test "cuBLAS and NCCL are found in a Python environment, unless others can write to it" {
	driver_only
	install_blas 'my[env]/lib/python3.12/site-packages/nvidia/cublas/lib'
	export VIRTUAL_ENV="$PWD/my[env]" LD_LIBRARY_PATH=$PWD/driver
	run -0 short cuda run
	assert_output --partial "tf32 matmul"
	chmod o+w "$VIRTUAL_ENV/lib"
	run -0 ./dstrain hosts check -v --hosts local:1
	assert_output --partial "libcublas.so.12': other users can write to '$VIRTUAL_ENV/lib'"
	assert_output --partial "passed the self-test with slower built-in kernels"
}

@test "ranks use their MIG instances after a measurement and after an elastic change" {
	export CUDA_VISIBLE_DEVICES=MIG-a,MIG-b,MIG-c LD_LIBRARY_PATH=$PLAYED
	run -0 short cuda measured --hosts local:2 --set train.share=measured
	assert_output --partial "2 of 2 ranks compute on GPUs"
	begin 1 --hosts local:3 --ranks 1..3 --set train.steps=100000000 --set train.device=cuda --set fault.compute=50ms
	kill -9 "$(worker_of 0)"
	wait_for 60 awk '/ranks compute on GPUs/ { views++ } END { exit views < 2 }' said
	./dstrain stop run
	run -1 grep "using the CPU\|error" said
}

@test "a second run takes a free visible GPU, or says that it shares one" {
	export GPU_NUMBER=3 LD_LIBRARY_PATH=$PLAYED
	begin 1 --hosts local:1 --set train.steps=100000000 --set train.device=cuda --set fault.compute=50ms
	GPU_TRACE=$PWD/trace run -0 short cuda free
	refute_output --regexp "sharing|also running"
	grep -q " 1 host=" "$DSTRAIN_SLOTS/1" # the queue reads the GPU there
	assert_equal "$(grep cuLaunchKernel trace | cut -d' ' -f1 | sort -u)" 1
	CUDA_VISIBLE_DEVICES=2,0 run -0 short cuda shared --hosts local:2
	assert_output --partial "sharing GPU 1 with another run"
	./dstrain stop run
}

@test "the queue assigns only visible GPUs" {
	CUDA_VISIBLE_DEVICES=5,3 queue add --quiet --hosts local:1 -- true
	wait_for 60 are "done"
	grep -q 'gpus: \[3\]' state/dstrain/queue/jobs/1/hosts.yaml
}

@test "a rank that measures its speed first can reopen a GPU in exclusive mode" {
	GPU_EXCLUSIVE=$PWD run -0 on_gpu '' short cuda run --set train.share=measured
	assert_output --partial "1 of 1 ranks compute on GPUs"
}

@test "planning for an emulated network leaves GPUs in exclusive mode to the ranks" {
	printf 'hosts: 2\nnic: 10gbit\n' >net.yaml
	GPU_NUMBER=2 GPU_EXCLUSIVE=$PWD run -0 on_gpu '' ./dstrain run recipe.yaml --emulate net.yaml --run-dir run \
		--set train.steps=3 --set train.device=cuda --set sync=auto
	assert_output --partial "2 of 2 ranks compute on GPUs"
}
