#!/usr/bin/env bats
# Unchanged scripts whose GPU quantises gradients and weights.
# bats file_tags=long

load ../../support/auto
load ../../support/dstrain
load ../../support/simulated_gpus

qsgd() { # BITS COLLECTIVE
	echo "--set compress=qsgd --set compress.block=256 --set compress.bits=$1 --set compress.collective=$2"
}

# The most bytes that leave a GPU (3), enter it (4) or are not pinned (5) in these steps, relative to float32.
# The first step, and the last before a switch, also copy the weights.
copied() { # DIR COLUMN FIRST LAST
	awk -v column="$2" -v first="$3" -v last="$4" '$1 == "copied" && $2 >= first && $2 <= last {
		seen = 1; if ($column > most) most = $column }
		END { if (seen) print most + 0 }' "$1"/logs/rank-*.log
}

assert_ranks_agree() { # DIR KEY RANKS
	assert_equal "$(results "$1" "$2" | uniq -c | awk '{ print $1 }')" "$3"
}

# The script checks the errors of the sums, and that an overflow under a loss scale reaches all ranks.
@test "a worker and a device decode each other's 4-bit messages alike, and only an applied NaN ends the run" {
	CPU_RANKS=1 run on_gpus run 2 "$(qsgd 4 gather)" given_gradients.py 4 diverge
	assert_failure
	assert_output --partial "the script applied a NaN or infinite gradient"
	assert_ranks_agree run sums 2
	assert_true "$(copied run 3 1 99) <= 1 / 6 && $(copied run 4 1 99) < 0.27"
}

@test "owners with and without a device give all ranks the same sums" {
	CPU_RANKS=1 on_gpus four 3 "$(qsgd 4 owners)" given_gradients.py 4
	assert_ranks_agree four sums 3
	assert_true "$(copied four 3 1 99) <= 1 / 6 && $(copied four 4 1 99) < 0.2"
	CPU_RANKS=0 on_gpus eight 2 "$(qsgd 8 owners)" given_gradients.py 8
	assert_ranks_agree eight sums 2
	assert_true "$(copied eight 3 1 99) < 0.26 && $(copied eight 4 1 99) < 0.27"
}

@test "low-rank factors are computed on the device, and ranks with and without one decode the same bits" {
	CPU_RANKS=1 on_gpus run 2 "--set compress=powersgd --set compress.bits=6 --set compress.rank=12 --set sync.bucket=16KiB" given_matrices.py
	assert_ranks_agree run sums 2
	assert_true "$(copied run 3 1 99) < 0.17"
}

@test "averages of weights between ranks with and without a device converge to the exact mean" {
	local bits=compress=qsgd,compress.block=256,compress.bits=4
	local stream=sync=local_sgd,sync.period=3,sync.fragments=3,sync.delay=1,$bits

	decide "0 1234 overlap sync=ds_sync,sync.variant=overlap,$bits" "20 1234 stream $stream,compress.collective=owners" \
		"50 1234 stream $stream,compress.collective=gather,sync.delay=3"
	CPU_RANKS=1 on_gpus run 1,1,1,1 "--auto --set plan.replay=replay.json" given_weights.py 20 50 100
	assert_true "$(copied run 3 2 19) <= 1 / 6 && $(copied run 3 21 49) < 0.07"
}

@test "the levels of --auto copy only what they need, and train as with the worker's encoder" {
	local sums=sync=bsp,compress=qsgd,compress.block=256,compress.collective=gather
	local flags="--auto --set plan.replay=replay.json" model=(fixed_batches.py 52 0)
	local halves=sync.period=4,sync.fragments=2,sync.delay=1

	decide "0 12 quantised $sums,compress.bits=4" '16 12 exact sync=bsp,compress=none' \
		'18 12 stream sync=local_sgd,sync.period=6,sync.delay=1,compress=qsgd' "24 12 quantised $sums,compress.bits=8" \
		"32 12 overlap sync=ds_sync,sync.variant=overlap,compress=qsgd,compress.block=256" \
		"36 12 stream sync=diloco,$halves,compress=qsgd,compress.block=256" "44 12 sparse sync=sparseloco,$halves,compress=topk"
	on_gpus device 1,1 "$flags" "${model[@]}"
	assert_true "$(copied device 3 2 15) <= 1 / 6 && $(copied device 3 25 31) < 0.3"
	assert_true "$(copied device 3 20 23) < 0.001"
	assert_true "$(copied device 3 33 35) <= 1 / 6 && $(copied device 3 37 43) <= 1 / 12"
	assert_true "$(copied device 3 45 51) < 0.51"
	assert_true "$(copied device 5 2 15) < 0.01"
	assert_ranks_agree device replicated 2
	DSTRAIN_OFFLOAD=0 on_gpus worker 1,1 "$flags" "${model[@]}"
	assert_true "$(copied worker 3 2 15) > 0.99"
	assert_true "($(results device replicated-loss | sort -u) / $(results worker replicated-loss | sort -u) - 1) ^ 2 < 0.02 ^ 2"
}

# bats test_tags=extended
@test "--auto uses factors once it knows that they fit on the GPUs" {
	printf 'hosts: 2\nnic: 1mbit\n' >slow.yaml
	on_gpus run 1,1 "--auto --emulate slow.yaml --set plan.max_level=overlap" fixed_batches.py 8 0
	jq -e '.decisions | map(.settings | contains("powersgd")) | .[:2] == [false, true]' run/plan.json
}

@test "hosts whose weights stay on their devices continue from loaded weights" {
	cp "$REPO/tests/fixtures/scripts/unchanged_updates.py" .
	run -0 on_gpus run 2,1 "--set sync=diloco --set sync.period=4 --set sync.delay=2 $(qsgd 4 gather)" \
		unchanged_updates.py 2 cuda returns
	refute_output --regexp "its weights|different values"
}
