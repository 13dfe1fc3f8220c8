#!/usr/bin/env bats
# The memory and traffic of unchanged scripts with large models, in bytes per parameter.
# bats file_tags=long
# Slow: the model must outweigh constant overheads.

load ../../support/auto
load ../../support/dstrain
load ../../support/lean
load ../../support/unchanged

BITS=compress=qsgd,compress.bits=4,compress.block=256,compress.collective=gather
EXACT="12 exact sync=bsp,compress=none"

setup_file() {
	lean_torch
}

setup() {
	if readelf --dyn-syms -W "${DSTRAIN:-$REPO/dstrain}" | grep -qE '__(asan|tsan|ubsan)_'; then
		skip "sanitizers keep freed memory"
	fi
	unchanged_setup unchanged_memory.py
	export MALLOC_MMAP_THRESHOLD_=1000000 # freed tensors return to the system
	mv dstrain program
	cat >dstrain <<-'END'
		#!/usr/bin/python3
		import ctypes, os, sys
		ctypes.CDLL(None).prctl(41, 1, 0, 0, 0)  # PR_SET_THP_DISABLE: huge pages refill freed ranges over time
		os.execv("program", sys.argv)
	END
	chmod +x dstrain
}

replay() { # ARGUMENT...
	echo "hosts: 2" >two.yaml
	adopt run "--emulate two.yaml --auto --set plan.replay=replay.json --set train.threads=1" "$@"
	cat run/logs/rank-0.log
}

@test "with equal weights, --auto holds only the gradient, also across a switch" {
	decide "0 $EXACT" "2 12 quantised sync=bsp,$BITS"
	replay float32 3
	assert_true "$(printed run training) < 7"
	assert_true "$(printed run evaluating) < 7"
}

@test "rounded low-rank factors need 6 bytes, also after a change of their rank" {
	local factors=sync=bsp,compress=powersgd,compress.bits=3,compress.rank

	decide "0 12 quantised $factors=16" "2 12 quantised $factors=32"
	replay float32 4
	assert_true "$(printed run training) <= 6 && $(printed run evaluating) <= 6"
}

@test "streaming DiLoCo needs 16 bytes, and writes the model file although the script saves its own" {
	decide "0 $EXACT" "1 12 stream sync=diloco,sync.period=8,sync.fragments=8,sync.delay=1,$BITS"
	replay float32 11 own.pt
	assert_true "$(printed run training) <= 16 && $(printed run evaluating) <= 16"
	same_weights own.pt run/checkpoints/step-11/model.safetensors
	assert_equal "$(json 'it["checkpoint_step"]' <run/result.json)" 11
}

@test "streaming DiLoCo needs 16 bytes in an island too" {
	local island='{"plan": {"kind": "hierarchical", "schedule": [[[0, 1]]]}}'

	decide "0 12 stream sync=diloco,sync.period=8,sync.fragments=8,sync.delay=1,sync.islands=planned,$BITS $island"
	replay float32 10 own.pt
	assert_true "$(printed run training) <= 16 && $(printed run evaluating) <= 16"
}

@test "fragments whose memory is freed keep the mean of the ranks, also if the script encodes them" {
	decide "0 12 stream sync=local_sgd,sync.period=2,sync.fragments=2,sync.delay=1,$BITS" "5 $EXACT"
	for offload in 0 1; do
		rm -rf run
		DSTRAIN_OFFLOAD=$offload replay float32 6
		assert_true "$(printed run error) < 0.001 && $(printed run evaluating) < 8"
	done
}

@test "bfloat16 travels and comes home as bfloat16" {
	decide "0 $EXACT"
	replay bfloat16 3
	assert_true "$(payload run) < 2.1 * 2 * 3 * 2 ^ 23 && $(printed run error) < 0.3"
	assert_true "$(wc -c <run/checkpoints/step-3/model.safetensors) < 2.1 * 2 ^ 23"
	grep -qa BF16 run/checkpoints/step-3/model.safetensors
}
