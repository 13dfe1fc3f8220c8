#!/usr/bin/env bats
# --auto: hosts that were left out return, racks keep their names, and the log is short.

load ../../support/dstrain
load ../../support/auto

setup_file() {
	printf 'hosts: 3\nnic: 10gbit\n' >"$BATS_FILE_TMPDIR/fast.yaml"
}

on_fast() { # [FLAGS]
	train --emulate "$BATS_FILE_TMPDIR/fast.yaml" --auto --set plan.max_level=exact "$@"
}

# A run of 10 steps without some hosts. It believes that a step takes 10 s, so they return after 7 more.
without() { # KEPT_RANKS [DECISION]
	decide '0 123 exact sync=bsp,compress=none' \
		"4 123 exact sync=bsp,compress=none {\"keeps\": $1, \"restart_step\": 5, \"step_s\": 10, \"exact_s\": 0.01}" "${@:2}"
	on_fast --set plan.replay=replay.json --set train.steps=10
}

continued() { # [FLAGS]
	sed -i '/^  replay:/d' run/recipe.yaml
	./dstrain resume run --set plan.drop_hosts=no --set train.steps=40 "$@"
}

assert_replays() {
	on_fast --run-dir again --set plan.replay=run --set train.steps=40 --set checkpoint.every=10 --set checkpoint.keep=9
	assert_equal "$(digests again)" "$(digests run)"
	assert_equal "$(decisions again/plan.json)" "$(decisions run/plan.json)"
	rm -r again/checkpoints/step-[234]0
	./dstrain resume again
	assert_equal "$(digests again)" "$(digests run)"
}

@test "hosts return to a run on one host, and a replay repeats that" {
	without '[1]'
	run continued
	assert_success
	assert_line --partial 'auto: step 17: trying all 3 ranks again'
	assert_equal "$(json 'it["world"], it["step"]' <run/result.json)" '(3, 40)'
	assert_equal "$(json '[d["restart_step"] for d in it["decisions"] if d.get("returns")]' <run/plan.json)" 17
	assert_equal "$(grep -c '"kind":"step"' run/metrics.jsonl)" 40
	assert_replays
}

@test "a host returns to a run on several hosts" {
	without '[0, 2]' '5 13 exact sync=bsp,compress=none'
	continued
	assert_equal "$(json 'it["decisions"][-1]["hosts"]' <run/result.json)" 'h1 h2 h3'
	assert_replays
}

@test "no host returns shortly before the end, or if the user names the hosts" {
	without '[1]'
	assert_equal "$(continued --set train.steps=18 --json | json 'it["world"]')" 1
	assert_equal "$(continued --set 'plan.hosts=[h2]' --json | json 'it["world"]')" 1
}

@test "a run continues without a former host that fails, and waits longer for the next try" {
	decide '0 123 exact sync=bsp,compress=none' \
		'4 123 exact sync=bsp,compress=none {"keeps": [1], "restart_step": 5, "step_s": 10, "exact_s": 0.01}'
	printf 'hosts:\n  h1: {local: yes}\n  h2: {local: yes}\n  h3: {local: yes}\n' >hosts.yaml
	train --hosts hosts.yaml --auto --set plan.replay=replay.json --set train.steps=10
	sed '/h3/s/local: yes/proxy_command: "false"/' hosts.yaml >run/hosts.yaml
	run continued --patience 1s
	assert_success
	assert_line --partial 'cannot train on the former hosts'
	assert_line --partial 'auto: step 30: trying all 3 ranks again'
	assert_equal "$(grep -c '"kind":"step"' run/metrics.jsonl)" 40
}

@test "only a decision that changes the settings is logged, in a short line" {
	decide '0 123 exact sync=bsp,compress=none' '3 123 exact sync=bsp,compress=none' \
		'6 123 quantised sync=bsp,compress=qsgd {"step_factor": 1.27, "step_s": 0.1}'
	run on_fast --set plan.replay=replay.json --set plan.max_level=sparse --set train.steps=10
	assert_success
	assert_equal "$(grep -o 'auto: .*' <<<"$output")" "auto: step 0: exact (test)
auto: step 6: quantised (test); 27 % more steps"
	assert_equal "$(decisions run/plan.json)" "$(decisions replay.json)"
}

@test "batch shares alone are logged only when they first become unequal" {
	local exact='123 exact sync=bsp,compress=none'

	decide "0 $exact" "2 $exact {\"shares\": [24, 24, 16]}" "4 $exact" "6 $exact {\"shares\": [16, 24, 24]}"
	sed -i 's/"exact", "why": "test", "shares"/"exact, batch shares by speed", "why": "test", "shares"/g' replay.json
	run on_fast --set plan.replay=replay.json --set train.steps=10
	assert_success
	assert_equal "$(grep -o 'auto: .*' <<<"$output")" "auto: step 0: exact (test)
auto: step 2: exact, batch shares by speed (test)"
	assert_equal "$(decisions run/plan.json)" "$(decisions replay.json)"
}

@test "racks keep their names when the ranks measure the links again" {
	printf 'nic: 10gbit\nuplink: %s\nracks: {east: [h1, h2], west: [h3, h4]}\n' 10gbit >given.yaml
	sed 's/uplink: .*/uplink: 1mbit/' given.yaml >slow.yaml
	run train --emulate slow.yaml --links given.yaml --auto --set data.shard=by_label \
		--set 'model.hidden=[512]' --set train.steps=24 --set checkpoint.every=0
	assert_success
	assert_line --regexp 'auto: step [1-9][0-9]*: bsp, .*[48] bits'
	assert_equal "$(grep -oE '(east|west|rack[0-9]+)\.up' run/links.json | sort | xargs)" 'east.up west.up'
}
