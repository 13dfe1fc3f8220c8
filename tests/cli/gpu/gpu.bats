#!/usr/bin/env bats
# Training on the GPU test double: see tests/gpu/double.cc. It needs no GPU and no NVIDIA software.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell
# bats file_tags=long

load ../../support/dstrain
bats_require_minimum_version 1.5.0

setup_file() {
	PLAYED=$("$REPO/tests/gpu/played")
	export PLAYED
}

setup() {
	dstrain_setup
	sed -i 's/samples: 2000/&, test_samples: 200/' recipe.yaml # the test double is slow
}

# Runs a command on a machine that has GPUs.
with() { # GPUS COMMAND...
	GPU_NUMBER=$1 LD_LIBRARY_PATH=$PLAYED "${@:2}"
}

# Test loss after some steps, in thousandths.
loss_of() { # COMMAND...
	"$@" --json 2>said | python3 -c 'import json, sys; print(round(1e3 * json.load(sys.stdin)["test_loss"]))'
}

like() { # A B: within 1 %
	[ $((100 * ($1 - $2))) -le "$2" ] && [ $((100 * ($2 - $1))) -le "$2" ]
}

@test "GPUs train the same model as CPUs, and the run reports them" {
	own=$(loss_of train --set train.steps=30)
	got=$(loss_of with 2 train --run-dir there --set train.steps=30 --set train.device=cuda)
	like "$got" "$own" || fail "$got instead of $own"
	grep -q "2 of 2 ranks compute on GPUs: test double, tf32 matmul; NCCL reduces gradients within 1 host$" said
}

@test "with bsp, weights and gradients stay on the GPUs, and graphs launch the passes" {
	mkdir traces
	export DSTRAIN_SELF_TEST_TIMEOUT=0
	GPU_COUNTS=$PWD/traces with 2 train --set train.steps=40 --set train.device=cuda --set model.hidden=[256]
	[ "$(cat traces/* | grep -c ^graph)" -gt 60 ]
	# Less than half of the gradients of 5380 parameters on 2 ranks, excluding NCCL's test sum of 1 MiB.
	[ "$(awk '$1 == "download" && $3 != 2^20 { sum += $3 } END { print sum }' traces/*)" -lt $((40 * 5380 * 4)) ]
}

# Factors of bfloat16 have errors of 2^-9, and the loss differs accordingly.
@test "training with bfloat16 products learns as well" {
	own=$(loss_of train --set train.steps=60)
	got=$(loss_of with 2 train --run-dir there --set train.steps=60 --set train.device=cuda \
		--set train.precision=bf16)
	like "$got" "$own" || fail "$got instead of $own"
	with 2 train --run-dir exact --set train.steps=60 --set train.device=cuda --set train.precision=float32
	[ "$(digests there)" != "$(digests exact)" ] || fail "no factor was rounded"
}

# Every entry of a registry, on 2 or 4 GPUs, in an order of streams and threads of its own.
each_trains() { # KEY [ENTRY...]: those whose result depends on the speed of ranks
	local key=$1 entry flags number=0 own got

	export DSTRAIN_SELF_TEST_TIMEOUT=0
	while read -r entry; do
		[[ $entry != @(fedbcd|ist) ]] || continue # for CPUs only
		number=$((number + 1))
		flags=(--hosts "local:$((number % 2 * 2 + 2))" --set train.steps=12 --set train.optimizer.lr=0.02
			--set "$key=$entry")
		[ "$entry" != dp_sign ] || flags+=(--set compress.noise=seeded)
		[[ " ${*:2} " != *" $entry "* ]] || flags+=(--set fault.compute=2ms) # no rank does most steps alone
		got=$(GRID_ORDER=$number GPU_ORDER=$number loss_of with 4 train --run-dir "$entry" "${flags[@]}" \
			--set train.device=cuda) || fail "$entry: $(cat said)"
		if [[ " ${*:2} " == *" $entry "* ]]; then
			[ "$got" -lt 1250 ] || fail "$entry learns nothing: $got" # first 1375
		else
			own=$(loss_of train --run-dir "$entry-here" "${flags[@]}")
			like "$got" "$own" || fail "$entry: $got instead of $own"
		fi
	done < <(./dstrain list "$key" --json | python3 -c 'import json, sys
for entry in json.load(sys.stdin)[sys.argv[1]]:
    if not entry["summary"].startswith("solver:"): print(entry["name"])' "$key")
	[ "$number" -gt 15 ]
}

@test "every synchronisation strategy trains on GPUs" {
	each_trains sync asp ssp kardam adpsgd agp prague dsgd_aau auto
}

@test "every compression scheme trains on GPUs" {
	each_trains compress
}

@test "without cuBLAS, products are our own" {
	mkdir alone
	cp "$PLAYED/libcuda.so.1" alone
	own=$(loss_of train --set train.steps=30 --hosts local:1)
	got=$(LD_LIBRARY_PATH=$PWD/alone loss_of train --run-dir there --set train.steps=30 --hosts local:1 \
		--set train.device=cuda)
	like "$got" "$own" || fail "$got instead of $own"
	grep -q "slow float32 matmul because cuBLAS is not available" said
	LD_LIBRARY_PATH=$PWD/alone run -0 train --run-dir short --set train.steps=2 --hosts local:1 \
		--set train.device=cuda --set train.precision=bf16
	assert_output --partial "slow float32 matmul because cuBLAS is not available"
}

@test "a GPU without bfloat16 trains in float32 and says so" {
	GPU_MAJOR=7 run -0 with 1 train --set train.steps=2 --hosts local:1 --set train.device=cuda \
		--set train.precision=bf16 --set train.recompute=auto
	assert_output --partial "float32 matmul because this GPU does not support bf16"
}

@test "a GPU run can be evaluated and resumed on a CPU, and the reverse" {
	with 2 train --set train.steps=20 --set train.device=cuda
	run -0 ./dstrain eval run
	assert_output --partial "accuracy"
	run ./dstrain resume run --set train.steps=40
	assert_failure 1
	assert_output --partial "cannot train with CUDA: no NVIDIA driver: libcuda.so.1 not found;"
	./dstrain resume run --set train.steps=40 --set train.device=cpu
	with 2 ./dstrain resume run --set train.steps=60 --set train.device=cuda
}

@test "more ranks than GPUs are an error, or with auto train on the CPU" {
	run with 1 train --set train.device=cuda --set train.steps=5
	assert_failure 1
	assert_output --partial "2 ranks and 1 GPU; set the host's slots to 1, or set train.device to cpu"
	run with 1 ./dstrain check recipe.yaml --set train.device=cuda
	assert_failure 2
	assert_output --partial "2 ranks and 1 GPU"
	run -0 with 2 ./dstrain check recipe.yaml --set train.device=cuda
	assert_output --partial "device 'cuda': this machine has 2 GPUs (test double)"
	run -0 ./dstrain check recipe.yaml --set train.device=auto
	assert_output --partial "device 'auto': this machine has no GPU: no NVIDIA driver"
	run -0 with 1 train --run-dir processor --set train.device=auto --set train.steps=5
	refute_output --partial "on GPUs"
	assert_output --partial "because this host has 2 ranks but only 1 GPU (test double); set slots: 1"
	run -0 with 2 train --run-dir gpus --set train.device=auto --set train.steps=5
	assert_output --partial "2 of 2 ranks compute on GPUs"
}

@test "the order in which a GPU runs its work does not matter" {
	want=$(loss_of with 2 train --set train.steps=10 --set train.device=cuda)
	for order in now 7; do
		got=$(GPU_ORDER=$order GRID_ORDER=$order loss_of with 2 train --run-dir "$order" --set train.steps=10 \
			--set train.device=cuda)
		assert_equal "$got" "$want"
	done
}

@test "the test double notices a missing wait, and a missing barrier" {
	run with 1 env DSTRAIN_SELF_TEST_TIMEOUT=0 \
		GPU_FAULT=cuStreamWaitEvent=skip ./dstrain run recipe.yaml --run-dir run --hosts local:1 --set train.steps=5 \
		--set train.device=cuda --set compress=fp16
	assert_failure 1
	assert_output --partial "NaN or infinite"
	mkdir alone
	cp "$PLAYED/libcuda.so.1" alone # products are our own
	own=$(loss_of train --run-dir own --hosts local:1 --set train.steps=30)
	got=$(DSTRAIN_SELF_TEST_TIMEOUT=0 GPU_FAULT=barrier=skip LD_LIBRARY_PATH=$PWD/alone loss_of train --run-dir there --hosts local:1 \
		--set train.steps=30 --set train.device=cuda || true)
	like "${got:-0}" "$own" && fail "$got as without the mistake"
	true
}

@test "a GPU trains the same model if the driver refuses to lock memory" {
	with 1 train --quiet --run-dir locked --hosts local:1 --set train.steps=5 --set train.device=cuda
	GPU_FAULT=cuMemHostAlloc=error:2 with 1 train --quiet --hosts local:1 --set train.steps=5 --set train.device=cuda
	cmp {locked,run}/checkpoints/step-5/model.safetensors
}

@test "weights that cannot be copied from a GPU are not saved" {
	run with 1 env DSTRAIN_SELF_TEST_TIMEOUT=0 \
		'GPU_FAULT=cuMemcpyDtoH*/?????=error:700' ./dstrain run recipe.yaml --run-dir run --hosts local:1 --set train.steps=5 \
		--set data.test_samples=0 --set train.device=cuda --set model.hidden=[256]
	assert_failure 1
	assert_output --partial "GPU 0 (test double): an illegal memory access"
}

@test "the test double notices a host that touches its memory" {
	grep -qw pku /proc/cpuinfo || skip "no protection keys (missing hardware)"
	run with 1 env DSTRAIN_SELF_TEST_TIMEOUT=0 \
		GPU_FAULT=touch=skip ./dstrain run recipe.yaml --run-dir run --hosts local:1 --set train.steps=5 \
		--set train.device=cuda
	assert_failure 3
	assert_output --partial "the host touches device memory"
}

@test "a lost rank ends the others, which wait for it in NCCL" {
	LD_LIBRARY_PATH=$PLAYED GPU_NUMBER=2 begin 5 --set train.steps=1000000 --set train.device=cuda
	kill -9 "$(worker_of 1)"
	status=0
	wait "$orchestrator" || status=$?
	assert_equal "$status" 3
	grep -q "rank 1 on 'local' was killed by SIGKILL" said
}

@test "a sharded optimizer on GPUs gives the weights and the state of bsp" {
	for shard in none optimizer; do
		with 3 train -q --run-dir "$shard" --hosts local:3 --set train.steps=4 --set train.device=cuda \
			--set train.clip=0.1 --set "parallel.shard=$shard"
	done
	assert_equal "$(digests optimizer)" "$(digests none)"
}
