#!/usr/bin/env bats
# Hosts that are somebody's own machines.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell; variables of dstrain.bash

load ../../support/dstrain

waits_for_owner() {
	./dstrain status run | grep -q "^state *waiting"
}

trains_again() {
	grep -q '"members".*"ranks":2.*"why"' run/metrics.jsonl
}

# Workers on an owned machine have the lowest priority, so they need long limits on a busy one.
@test "a run leaves a machine that its owner needs, says so, and comes back" {
	mkdir home
	export HOME=$PWD/home
	printf 'hosts: {mine: {local: yes, slots: 2, owner: {idle: 0s}}}\n' >hosts.yaml
	touch home/.dstrain-busy
	./dstrain run recipe.yaml --run-dir run --hosts hosts.yaml --ranks 1..2 "${endless[@]}" \
		--set fault.compute=20ms >out 2>said 3>&- &
	orchestrator=$!
	wait_for 300 grep -q "'mine' is reserved for its local user: found the file ~/.dstrain-busy; waiting until the host is free" said
	rm home/.dstrain-busy
	wait_for 300 has_steps run 5
	# All threads that compute leave the processor to others.
	ps -L -o cls= -p "$(worker_of 1)" | grep -q IDL
	touch home/.dstrain-busy
	wait_for 300 waits_for_owner
	wait_for 300 no_worker
	rm home/.dstrain-busy
	wait_for 300 trains_again
	wait_for 60 status_shows run "'mine' is reserved for its local user: found the file"
	grep '"members"' run/metrics.jsonl | tail -n 1 | grep -q '"repeated_steps":0'
	./dstrain stop run
	wait "$orchestrator" || [ $? = 143 ]
}

@test "terms of owners are shown, and mistakes in them named" {
	printf 'hosts: {a: {local: yes, owner: {hours: 19:00-08:00, cpu: 25%%, idle: 15m}}}\n' >hosts.yaml
	run ./dstrain hosts show --hosts hosts.yaml
	assert_success
	assert_output --partial "owner: {hours: 19:00-08:00, cpu: 25%, idle: 900s}"
	./dstrain hosts show --hosts hosts.yaml >again.yaml
	run -0 ./dstrain hosts show --hosts again.yaml --json
	assert_output --partial '"hours": "19:00-08:00"'
	printf 'hosts: {a: {local: yes, owner: {hours: 7pm, cpu: 25}}}\n' >hosts.yaml
	run ./dstrain hosts show --hosts hosts.yaml
	assert_failure 2
	assert_output --partial "owner.hours: invalid hours '7pm'; expected a range such as 19:00-08:00"
	assert_output --partial "owner.cpu: invalid CPU share '25'; expected a percentage of one core (at least 1%), such as 25%"
}

@test "without --ranks a run says that it stays; jobs of the queue wait for the owner" {
	mkdir home
	export HOME=$PWD/home DSTRAIN_SLOTS=$PWD/slots
	printf 'hosts: {mine: {local: yes, slots: 2, owner: {}}}\n' >hosts.yaml
	touch home/.dstrain-busy
	run train --hosts hosts.yaml --set train.steps=3
	assert_success
	assert_output --partial "host 'mine' has \`owner:\` set in the hosts file; the run uses idle priority there, but will not release the host when its local user needs it; use --ranks"
	./dstrain queue add recipe.yaml --hosts hosts.yaml --quiet 3>&-
	wait_for 30 eval './dstrain queue --json 3>&- | grep -q "is reserved for its local user: found the file"'
	./dstrain queue rm 1 3>&-
	wait_for 20 nothing_runs
}

@test "a run leaves GPUs that another program uses, and comes back" {
	LD_LIBRARY_PATH=$("$REPO/tests/gpu/played")
	export LD_LIBRARY_PATH GPU_NUMBER=2 HOME=$PWD PATH=$REPO/tests/gpu/bin:$PATH
	printf 'hosts: {mine: {local: yes, slots: 2, gpus: [0, 1], owner: {gpu: 200MiB}}}\n' >given.yaml
	./dstrain hosts show --hosts given.yaml >hosts.yaml
	echo "2 1 C 900 python" >gpu-processes
	DSTRAIN_SELF_TEST_TIMEOUT=0 ./dstrain run recipe.yaml --run-dir run --hosts hosts.yaml --ranks 1..2 \
		"${endless[@]}" --set train.device=cuda --set fault.compute=200ms >out 2>said 3>&- &
	orchestrator=$!
	wait_for 300 has_steps run 2
	printf '%s\n' "0 $(worker_of 0) C 900 dstrain" "1 1 C 900 python" >>gpu-processes
	wait_for 300 waits_for_owner
	wait_for 300 no_worker
	: >gpu-processes
	wait_for 300 trains_again
	grep -q "'mine' is reserved for its local user: process 1 is using a GPU" said
	grep '"members"' run/metrics.jsonl | tail -n 1 | grep -q '"repeated_steps":0'
	./dstrain stop run
	wait "$orchestrator" || [ $? = 143 ]
}
