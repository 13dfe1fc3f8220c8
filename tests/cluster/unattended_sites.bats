#!/usr/bin/env bats
# Unattended runs on hosts behind NAT, and with an unchanged script.
# shellcheck disable=SC2030,SC2031,SC2154 # pid comes from `begin`

load ../support/lab
load ../support/lean

setup_file() {
	lab_up sites
	export DSTRAIN_SSH_CONFIG=$LAB_DIR/$LAB_NAME/ssh_config
}

teardown() {
	lab run -- ip link set eth0 up
}

@test "hosts that cannot reach each other relay through the coordinator" {
	(exec lab run -- "$DSTRAIN" run recipe.yaml --hosts h3,h4,h1 --run-dir run --unattended --set plan.links=none \
		--set train.steps=300 --set fault.compute=10ms >run.out 2>&1 3>&-) &
	pid=$!
	wait_for 120 grep -qs "'h1' coordinates the run, and 'h3' keeps a copy" run.out
	kill_run "$pid"
	wait_for 180 no_worker_on h1
	run -0 user status run
	assert_line --regexp '^state +done'
	grep -q "relaying their traffic through 'h1'" run/logs/coordinator.log
}

@test "a run depends on the starting machine if no host accepts connections" {
	run user run recipe.yaml --hosts h3,h4 --run-dir run --unattended --set plan.links=none --set train.steps=3
	assert_success
	assert_output --partial "depends on this machine, because 'h4' cannot join 'h3'"
	until_true no_worker_on h3
	until_true no_worker_on h4
	assert_equal "$(lab exec h3 find /root/.cache/dstrain -path '*/runs/*')" ''
}

@test "an unchanged script trains with --auto and comes home" {
	/usr/bin/python3 -c 'import importlib.util as u; exit(not u.find_spec("torch"))' || skip 'needs PyTorch'
	printf '%s\n' 'hosts: {h5: {}, h6: {}}' 'python: /usr/bin/python3' >hosts.yaml
	lean_torch_on_hosts
	mkdir project && cd project
	cp "$REPO"/tests/fixtures/scripts/unchanged.py .
	run --separate-stderr user run --hosts ../hosts.yaml --run-dir ../run --unattended --auto -- python3 unchanged.py
	assert_success
	assert_output --partial 'loss'
	grep -q '"kind":"decision"' ../run/metrics.jsonl
	grep -q '"decisions"' ../run/result.json
}
