#!/usr/bin/env bats
# on_failure: continue. PYTHON selects an interpreter with another PyTorch, as in "${PYTHON:-}".
# Slow: each test starts PyTorch on three ranks, and many do so twice.
# shellcheck disable=SC2154 # names of unchanged.bash
# bats file_tags=long

load ../../support/dstrain
load ../../support/lean
load ../../support/unchanged

setup_file() {
	lean_torch
}

setup() {
	unchanged_setup unchanged_survives.py
	echo 'hosts: {a: {local: yes}, b: {local: yes}, c: {local: yes}}' >three.yaml
	echo 'hosts: {a: {local: yes}, b: {local: yes}}' >two.yaml
}

survive() { # "FLAGS" RANK:STEP [FEATURE...]
	# shellcheck disable=SC2086 # several flags
	timeout 300 ./dstrain run --run-dir run --ranks 1..4 --set on_failure=continue $1 -- "$python" "$script" "${@:2}"
}

starts() {
	awk '$1 == "start" { print $4 "/" $6 }' run/logs/rank-0.log | xargs
}

steps() {
	grep '"kind":"step"' run/metrics.jsonl | cut -d, -f2 | cut -d: -f2 | xargs
}

sent() { # FIRST LAST: the payload of these steps
	echo $(($(payload run "$1") - $(payload run $(($2 + 1)))))
}

@test "the other ranks repeat the exchange and lose no step, and their collectives are as documented" {
	run -0 survive "-H three.yaml" 1:10 collectives
	assert_line "same True"
	assert_line "collectives 6.0 3 3.0 from 0"
	assert_equal "$(starts) $(steps)" "1/3 $(seq 30 | xargs)"
	assert_equal "$(printed run weights 0)" "$(printed run weights 2)"
	assert_output --regexp "all_reduce at [^ ]*survives.py:[0-9]+ is an estimate: .* scaled by 1.5"
	assert_line "dstrain: skipped 84 samples of lost ranks"
	assert_equal "$(json 'it["skipped_samples"], [m["ranks"] for m in it["members"]]' <run/result.json)" "(84, [3, 2])"
}

@test "the ranks keep their compression without a host whose script was killed" {
	run -0 survive "-H three.yaml --set compress=topk --set compress.share=0.05" 2:10 script
	assert_true "$(sent 21 28) / 2 <= $(sent 1 8) / 3 && $(sent 21 28) > 0"
	assert_equal "$(starts) $(steps)" "1/3 $(seq 30 | xargs)"
	assert_equal "$(printed run weights 0)" "$(printed run weights 1)"
	assert_true "$(printed run loss) < 1.2"
}

@test "after a loss, unequal batches become equal, and exact sums stay exact" {
	echo 'hosts: {a: {local: yes}, b: {local: yes}, c: {local: yes, share: 4}}' >unequal.yaml
	run -0 survive "-H unequal.yaml --auto --set plan.max_level=exact" 2:10
	assert_equal "$(grep -o 'per rank.*' <<<"$output")" $'per rank: 2 2 8\nper rank: 4 4 4'
	refute_output --regexp "8-bit|exit handlers"
	assert_equal "$(printed run weights 0)" "$(printed run weights 1)"
	assert_true "$(json 'it["skipped_samples"]' <run/result.json) <= 21 * 4 + 2 * 4"
}

@test "a periodic strategy keeps its period despite a second loss during its rebuild" {
	echo 'hosts: {"n[1-4]": {local: yes}}' >four.yaml
	run -0 survive "-H four.yaml --set sync=local_sgd --set sync.period=4" 1:10 twice logs
	assert_equal "$(json '[m["ranks"] for m in it["members"]]' <run/result.json)" "4 3 2"
	assert_true "$(sent 21 28) / 2 <= $(sent 1 8) / 4 && $(sent 24 24) > 10 * $(sent 23 23)"
	assert_equal "$(starts) $(steps)" "1/4 $(seq 30 | xargs)"
	assert_equal "$(printed run weights 0)" "$(printed run weights 2)"
	assert_true "$(printed run loss) < 1.1"
	./dstrain ckpt verify run/checkpoints/step-30
}

@test "a host returns at the script's next checkpoint" {
	run -0 survive "-H two.yaml" 1:10 saves waits
	assert_equal "$(starts)" "1/2 21/2"
	assert_equal "$(json '[m["ranks"] for m in it["members"]]' <run/result.json)" "2 1 2"
	assert_line "continues restore" # recovery_test.py checks what the script must then have loaded
}

@test "losing rank 0 restarts the script, and a fresh rank 0 does not replace the others' weights" {
	run -1 survive "-H two.yaml --set model.max_restarts=1" 0:25 saves fresh
	assert_output --partial "cannot continue after the loss of a host, because that includes rank 0"
	assert_output --partial "ranks 0 and 1 have not loaded the same checkpoint"
}

@test "a broadcast from a lost rank restarts the script" {
	run -0 survive "-H two.yaml" 1:10 root
	assert_output --regexp "broadcast.* cannot be completed without the lost rank 1"
	assert_equal "$(starts)" "1/2 1/2"
}

# bats test_tags=extended
@test "a gather that lacks a rank's part restarts the script" {
	run -0 survive "-H two.yaml" 1:10 gathers
	assert_output --regexp "all_gather failed: it cannot be completed without the lost rank 1"
	assert_equal "$(starts)" "1/2 1/2"
}

@test "reading the old file of a lost rank restarts the script" {
	run -0 survive "-H two.yaml" 1:10 merges
	assert_output --partial "cannot read 'part-1.pt' without the lost rank 1"
	refute_line "merged 15 5"
	assert_line "merged 15 15"
}

# bats test_tags=extended
@test "each kind of strategy continues on the remaining ranks" {
	for flags in sync=robust sync=ds_sync sync=dpsgd compress=powersgd \
		"sync=diloco --set sync.period=4 --set sync.delay=2 --set compress=int8"; do
		rm -rf run
		run -0 survive "-H three.yaml --set $flags" 1:10
		[[ $flags != sync=robust ]] || assert_output --partial "too few ranks (2) to detect Byzantine gradients"
		assert_equal "$flags $(starts) $(steps)" "$flags 1/3 $(seq 30 | xargs)"
		assert_equal "$(printed run weights 0)" "$(printed run weights 2)"
		assert_true "$(printed run loss) < 1.5 && $(sent 21 28) > 0"
	done
}

@test "a script that saves on a signal loses nothing when a host leaves" {
	survive "-H two.yaml" 1:99 waits handles >out 2>said 3>&- &
	wait_for 120 grep -qx waiting run/logs/rank-1.log
	wait_for 120 grep -qx waiting out
	./dstrain resize run --ranks 1
	wait $! || { cat said && false; }
	assert_equal "$(starts)" "1/2 23/1"
	assert_equal "$(json 'it["skipped_samples"]' <run/result.json)" 0
}

@test "continuing needs an elastic run, and ranks that take the same steps" {
	run -2 ./dstrain run -H two.yaml --set on_failure=continue -- true
	assert_output --partial "on_failure=continue requires an elastic run; add --ranks 1..2"
	run -2 ./dstrain run -H two.yaml --ranks 1..2 --set on_failure=continue --set sync=asp -- true
	assert_output --partial "'asp' does not support continuing without lost hosts"
}
