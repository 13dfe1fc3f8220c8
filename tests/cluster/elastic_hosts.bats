#!/usr/bin/env bats
# An elastic run on SSH hosts loses no step while any worker holds the weights.
# shellcheck disable=SC2030,SC2031,SC2154 # pid comes from `begin`

load ../support/lab

setup_file() {
	lab_up pair
	export DSTRAIN_SSH_CONFIG=$LAB_DIR/$LAB_NAME/ssh_config
}

# No checkpoint is written unless a change of hosts needs one.
steady=(--set checkpoint.every=0 --set train.optimizer=adamw)

trains_after_change() { # RUN COUNT
	has_views "$@" && tail -n 1 "$1/metrics.jsonl" | grep -q '"kind":"step"'
}

# Stops the run, and compares it with an undisturbed one of the same length.
assert_no_step_lost() { # RUN HOSTS
	local run=$1 status=0 last

	user stop "$run"
	wait "$pid" || status=$?
	cat "$run.out"
	assert_equal "$status" 143
	assert_equal "$(grep -o '"repeated_steps":[0-9]*' "$run/metrics.jsonl" | sort -u)" '"repeated_steps":0'
	last=$(member_of "$run" checkpoint_step)
	user run "$run/recipe.yaml" --hosts "$2" --run-dir "$run-whole" --quiet --set fault.compute=0s \
		--set train.steps="$last"
	cmp "$run"{,-whole}"/checkpoints/step-$last/model.safetensors"
	cmp "$run"{,-whole}"/checkpoints/step-$last/optimizer.safetensors"
}

member_of() { # RUN KEY
	python3 -c 'import json, sys; print(json.load(open(sys.argv[1]))[sys.argv[2]])' "$1/result.json" "$2"
}

@test "no step is lost when all hosts are exchanged" {
	echo 'hosts: {h1: {}}' >hosts.yaml
	begin moved 20 "${steady[@]}" --ranks 1..2
	user resize moved --hosts h2
	until_true trains_after_change moved 2
	assert_no_step_lost moved h2
}

trains_on() { # RUN HOST
	grep '"kind":"members"' "$1/metrics.jsonl" | tail -n 1 | grep -q "\"host\":\"$2\"" && trains_after_change "$1" 2
}

# The spare host is added later, because a run starts on whichever host is ready first.
@test "no step is lost when an owner returns and a spare host takes over" {
	echo 'hosts: {h1: {owner: {}}}' >hosts.yaml
	echo 'hosts: {h1: {owner: {}}, h2: {}}' >both.yaml
	keep_priority h1
	begin owned 20 "${steady[@]}" --ranks 1
	user resize owned --hosts both.yaml
	lab exec h1 touch /root/.dstrain-busy
	wait_for 300 trains_on owned h2 || { cat owned.out && false; }
	until_true grep -q "'h1' is reserved for its local user" owned.out
	lab exec h1 rm /root/.dstrain-busy
	assert_no_step_lost owned h2
}

@test "no step is lost while the user's machine is offline, although a spare host is ready" {
	begin offline 20 "${steady[@]}" --ranks 1
	lab run -- ip link set eth0 down
	until_true grep -q "waiting up to" offline.out
	lab run -- ip link set eth0 up
	until_true trains_after_change offline 2
	grep -q "reconnected to 1 worker" offline.out
	assert_no_step_lost offline h1
	until_true no_worker_on h1
}

@test "a run that is stopped while offline is resumed from the workers' weights" {
	begin asleep 20 "${steady[@]}" --ranks 2
	lab run -- ip link set eth0 down
	until_true grep -q "waiting up to" asleep.out
	user stop asleep
	wait "$pid" || true
	lab run -- ip link set eth0 up
	grep -q "where workers keep them for up to 10m" asleep.out
	done=$(grep -c '"kind":"step"' asleep/metrics.jsonl)
	(exec lab run -- "$DSTRAIN" resume asleep >asleep.out 2>&1 3>&-) &
	pid=$!
	until_true trains_after_change asleep 2
	first=$(sed -n 's/^dstrain: continuing with 2 ranks from step //p' asleep.out)
	assert [ "$first" -ge "$done" ]
	assert_no_step_lost asleep hosts.yaml
}

@test "a resume on other hosts takes the weights from the workers that wait on the former ones" {
	echo 'hosts: {h1: {}}' >hosts.yaml
	begin taken 20 "${steady[@]}" --ranks 1 --orphans 5m
	kill_run "$pid"
	done=$(grep -c '"kind":"step"' taken/metrics.jsonl)
	(exec lab run -- "$DSTRAIN" resume taken --hosts local:1 >taken.out 2>&1 3>&-) &
	pid=$!
	until_true trains_after_change taken 2
	assert [ "$(sed -n 's/^dstrain: continuing with 1 rank from step //p' taken.out)" -ge "$done" ]
	assert_no_step_lost taken local:1
	until_true no_worker_on h1
}

@test "a host that cannot join is left out, and the others lose no step" {
	echo 'hosts: {h1: {}, h2: {network: 10.66.0.0/16}}' >more.yaml
	echo 'hosts: {h1: {}}' >hosts.yaml
	begin joined 20 "${steady[@]}" --ranks 1..2
	user resize joined --hosts more.yaml
	until_true trains_after_change joined 2
	grep -q "warning: rank 1 on 'h2': .*10.66.0.0/16" joined.out
	run -0 user status joined
	assert_output --partial "h2"
	assert_no_step_lost joined h1
}

@test "a run whose only host cannot join fails with a checkpoint of its last step" {
	local status=0

	echo 'hosts: {h2: {network: 10.66.0.0/16}}' >other.yaml
	echo 'hosts: {h1: {}}' >hosts.yaml
	begin stranded 20 "${steady[@]}" --ranks 1
	user resize stranded --hosts other.yaml
	wait "$pid" || status=$?
	cat stranded.out
	assert_equal "$status" 1
	assert_equal "$(member_of stranded checkpoint_step)" "$(grep -c '"kind":"step"' stranded/metrics.jsonl)"
}
