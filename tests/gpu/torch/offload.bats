#!/usr/bin/env bats
# Unchanged scripts whose device quantises gradients and weights, with CPU tensors and mock CUDA calls.
# shellcheck disable=SC2154 # names of unchanged.bash
# bats file_tags=long

load ../../support/auto
load ../../support/dstrain
load ../../support/lean
load ../../support/unchanged

setup_file() {
	lean_torch
}

setup() {
	unchanged_setup unchanged_gpu.py
}

qsgd() { # BITS COLLECTIVE
	echo "--set compress=qsgd --set compress.block=256 --set compress.bits=$1 --set compress.collective=$2"
}

# The most bytes that leave (3) or enter (4) a device in these steps, relative to float32.
copied() { # DIR COLUMN FIRST LAST
	awk -v column="$2" -v first="$3" -v last="$4" '$1 == "copied" && $2 >= first && $2 <= last {
		seen = 1; if ($column / $5 > most) most = $column / $5 }
		END { if (seen) print most + 0 }' "$1"/logs/rank-*.log
}

# The script checks the errors of the sums, and that an overflow under a loss scale reaches all ranks.
@test "a worker and a device decode each other's 4-bit messages alike, and name a gradient that is not finite" {
	CPU_RANKS=1 run adopt run "$(qsgd 4 gather)" unchanged_gradients.py 4 diverge
	assert_failure
	assert_output --partial "'weights.1' contains NaN or infinite values"
	assert_equal "$(printed run sums 0)" "$(printed run sums 1)"
	assert_true "$(copied run 3 1 99) <= 1 / 6 && $(copied run 4 1 99) < 0.27"
}

@test "owners with and without a device give all ranks the same sums" {
	CPU_RANKS=1 adopt four "--hosts local:3 $(qsgd 4 owners)" unchanged_gradients.py 4
	assert_equal "$(printed four sums 0) $(printed four sums 2)" "$(printed four sums 1) $(printed four sums 1)"
	assert_true "$(copied four 3 1 99) <= 1 / 6 && $(copied four 4 1 99) < 0.2"
	CPU_RANKS=0 adopt eight "$(qsgd 8 owners)" unchanged_gradients.py 8
	assert_equal "$(printed eight sums 0)" "$(printed eight sums 1)"
	assert_true "$(copied eight 3 1 99) < 0.26 && $(copied eight 4 1 99) < 0.26"
}

@test "averages of weights between ranks with and without a device converge to the exact mean" {
	local bits=compress=qsgd,compress.block=256,compress.bits=4
	local stream=sync=local_sgd,sync.period=3,sync.fragments=3,sync.delay=1,$bits

	printf 'nic: 10gbit\nhosts: 4\n' >net.yaml
	decide "0 1234 overlap sync=ds_sync,sync.variant=overlap,$bits" "20 1234 stream $stream,compress.collective=owners" \
		"50 1234 stream $stream,compress.collective=gather,sync.delay=3"
	CPU_RANKS=1 adopt run "--hosts local:4 --emulate net.yaml --auto --set plan.replay=replay.json" unchanged_weights.py 20 50 100
	assert_true "$(copied run 3 2 20) <= 1 / 6 && $(copied run 3 22 50) < 0.07"
}

@test "the levels of --auto copy only what they need, and train as with the worker's encoder" {
	local sums=sync=bsp,compress=qsgd,compress.block=256,compress.collective=gather
	local flags="--emulate net.yaml --auto --set plan.replay=replay.json" model=(unchanged_hosts.py 52 0)
	local halves=sync.period=4,sync.fragments=2,sync.delay=1

	printf 'nic: 10gbit\nhosts: 2\n' >net.yaml
	decide "0 12 quantised $sums,compress.bits=4" '16 12 exact sync=bsp,compress=none' \
		'18 12 stream sync=local_sgd,sync.period=6,sync.delay=1,compress=qsgd' "24 12 quantised $sums,compress.bits=8" \
		"32 12 overlap sync=ds_sync,sync.variant=overlap,compress=qsgd,compress.block=256" \
		"36 12 stream sync=diloco,$halves,compress=qsgd,compress.block=256" "44 12 sparse sync=sparseloco,$halves,compress=topk"
	adopt device "$flags" "${model[@]}"
	assert_true "$(copied device 3 2 15) <= 1 / 6 && $(copied device 3 26 32) < 0.3"
	assert_true "$(copied device 3 21 24) == 0"
	assert_true "$(copied device 3 34 36) <= 1 / 6 && $(copied device 3 38 44) <= 1 / 12"
	assert_true "$(copied device 3 46 52) < 0.51"
	assert_equal "$(printed device replicated | sort -u | wc -l)" 1
	DSTRAIN_OFFLOAD=0 adopt worker "$flags" "${model[@]}"
	assert_true "$(copied worker 3 2 15) > 0.99"
	assert_true "($(printed device replicated-loss | sort -u) / $(printed worker replicated-loss | sort -u) - 1) ^ 2 < 0.02 ^ 2"
}

@test "a process group's buffer is pinned once a CUDA tensor uses it, and until it is freed" {
	PYTHONPATH=$REPO/runtime/script PYTHONDONTWRITEBYTECODE=1 "$python" - <<-'END'
		import os, types, torch
		from dstrain._group.channel import Buffer
		calls = []
		torch.cuda.cudart = lambda: types.SimpleNamespace(
		    cudaHostRegister=lambda address, size, _: calls.append(size) or 0, cudaHostUnregister=lambda at: calls.append(at) or 0)
		descriptor = os.memfd_create("buffer")
		os.ftruncate(descriptor, 8192)
		buffer = Buffer(descriptor)
		address = buffer.view(0, torch.ones(2)).data_ptr()
		assert not calls
		for offset in 0, 8:
		    buffer.view(offset, types.SimpleNamespace(is_cuda=True, device=-1, numel=lambda: 2, dtype=torch.float32, shape=[2]))
		assert calls == [8192]
		del buffer
		assert calls == [8192, address]
	END
}
