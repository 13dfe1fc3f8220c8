#!/usr/bin/env bats
# What an unchanged script sees of its model when the ranks' weights differ, and scripts that the
# strategies of --auto cannot follow. PYTHON selects an interpreter with another PyTorch.
# Slow: each test starts PyTorch on several ranks.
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
	unchanged_setup unchanged_uses.py
	printf 'nic: 20mbit\ndelay: 2ms\nracks: {r1: [h1, h2, h3]}\n' >slow.yaml
}

# With --emulate, all ranks write to one log.
agree() { # DIR WORD RANKS
	assert_equal "$(awk -v word="$2" '$1 == word { print $2 }' "$1"/logs/rank-*.log | sort | uniq -c |
		awk '{ print $1 }')" "$3"
}

@test "evaluating and saving see the average, also on rank 0 alone, and do not change the training" {
	local flags="--hosts local:3 --set sync=diloco --set sync.period=7"

	run -0 adopt uses "$flags" evaluates
	refute_output --regexp 'its (model|weights)|own weights'
	for step in 3 5 9 11; do agree uses "after-$step" 3; done
	same_weights final.pt uses/checkpoints/step-30/model.safetensors
	adopt plain "$flags"
	agree plain weights 3
	assert_equal "$(printed uses weights)" "$(printed plain weights)"
}

@test "with compression, all ranks see the same approximation of the average" {
	adopt run "--hosts local:3 --emulate slow.yaml --set sync=local_sgd --set sync.period=7 --set compress=int8" \
		evaluates roughly
	for step in 3 5 9 11; do agree run "after-$step" 3; done
}

@test "a script that is interrupted between two averages saves the average, and so does the run" {
	./dstrain run --hosts local:2 --run-dir run --grace 120 --set sync=diloco --set sync.period=7 \
		-- "$python" "$script" endless slow >out 2>said 3>&- &
	wait_for 120 grep -qx "step 20" out
	kill -INT $!
	wait $! || assert_equal $? 130
	refute grep "could not average" said
	same_weights final.pt run/checkpoints/step-*/model.safetensors
}

@test "a parameter server's model includes the last steps of a slow rank" {
	adopt run "--set sync=asp" slow clips
	agree run weights 2
	same_weights final.pt run/checkpoints/step-30/model.safetensors
	assert_true "$(printed run loss) < 1.2"
}

@test "a moving average is no evaluation, and weights that the script puts in place stay" {
	run -0 adopt run "--set sync=local_sgd --set sync.period=8" smooths swaps
	assert_output --regexp "the script copies its model in every step, at [^ ]*unchanged_uses.py:"
	assert_output --partial "the script has changed its weights"
	assert_equal "$(printed run ones 0) $(printed run ones 1)" "True False"
}

@test "--auto keeps the weights equal for a script that uses them in every step" {
	run -0 adopt run "--emulate slow.yaml --auto" reads swaps
	refute_output --regexp 'its (model|weights)|own weights'
	assert_equal "$(json '{d["level"] for d in it["decisions"]} - {"exact", "quantised"}' <run/result.json)" "set()"
}

@test "switches between levels leave the collectives of the script and of DDP in order" {
	local stream=stream\ sync=local_sgd,sync.period=1,sync.fragments=1,sync.delay=1,compress=qsgd

	decide '0 12 quantised sync=bsp,compress=qsgd' "3 12 $stream" '5 12 quantised sync=bsp,compress=qsgd' \
		'9 12 overlap sync=ds_sync,sync.variant=overlap,compress=none' '11 12 exact sync=bsp,compress=none' \
		'15 12 sparse sync=diloco,sync.period=3,compress=topk' "20 12 $stream" '24 12 exact sync=bsp,compress=none'
	adopt run "--emulate slow.yaml --auto --set plan.replay=replay.json" alone logs evaluates roughly
	assert_equal "$(decisions run/plan.json)" "$(decisions replay.json)"
	for step in 3 5 9 11; do agree run "after-$step" 2; done
	assert_true "$(printed run loss) < 1.2"
}

@test "--auto sums 8-bit gradients once a script trains a second model" {
	run -0 adopt run "--hosts local:3 --emulate slow.yaml --auto" second alone
	assert_equal "$(json 'it["parameters"]' <run/result.json)" $((2 * 23050))
	assert_output --partial "--auto sums 8-bit gradients in every step from now on, because the script trains more than one"
	agree run weights 3
	agree run second 3
	assert_true "$(printed run second-loss | sort -u) < 1.2"
	assert_equal "$(json 'it["step"] > 60, it["decisions"][-1]["step"]' <run/result.json)" "(True, 30)"
	assert_true "$(payload run 41) < 0.3 * 25 * 4 * 4 * 24074" # a ring sends four models
}

@test "several backward passes make --auto fall back, and are refused by a named strategy" {
	run -0 adopt auto "--emulate slow.yaml --auto" twice
	assert_output --partial "from now on, because the script runs several backward passes"
	agree auto weights 2
	run -1 adopt named "--set compress=int8" twice
	assert_output --partial "because the script runs several backward passes after one forward pass; run it with --auto"
}
