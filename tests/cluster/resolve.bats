#!/usr/bin/env bats
# shellcheck disable=SC2030,SC2031,SC2154 # pid comes from `begin`
# Runs and queued jobs follow changes of the SSH configuration, and say why they cannot log in.

load ../support/lab

setup_file() {
	lab_up pair
}

setup() {
	lab_setup
	cp "$LAB_DIR/pair/ssh_config" config
	export DSTRAIN_SSH_CONFIG=$PWD/config XDG_STATE_HOME=$PWD/state
	echo 'hosts: [h1, h2]' >hosts.yaml
}

# Makes the current address of h2 useless, and corrects the configuration.
move_h2() { # OLD NEW
	lab exec h2 sh -c "ip address del 10.77.0.$1/16 dev eth0; ip address add 10.77.0.$2/16 dev eth0"
	sed -i "s/HostName 10.77.0.$1\$/HostName 10.77.0.$2\n\tHostKeyAlias h2/" config
}

teardown() {
	lab exec h2 sh -c 'ip address flush dev eth0; ip address add 10.77.0.2/16 dev eth0'
	[ -z "${SSH_AGENT_PID:-}" ] || [ ! -e agent ] || kill "$SSH_AGENT_PID"
}

has_ranks() { # RUN COUNT
	grep '"kind":"members"' "$1/metrics.jsonl" | tail -n 1 | grep -q "\"ranks\":$2,\"hosts\""
}

@test "resume dials a new address and refuses a revoked key, which also holds for resolved hosts of earlier releases" {
	run -0 user run recipe.yaml --hosts hosts.yaml --run-dir run --set train.steps=5
	move_h2 2 22
	run -0 env -u DSTRAIN_SSH_CONFIG lab run -- "$DSTRAIN" resume run --set train.steps=10
	user hosts show --hosts hosts.yaml >resolved.yaml
	grep ',h1 ' "$LAB_DIR/pair/known_hosts" | cut -d' ' -f2- >revoked
	printf '\tRevokedHostKeys %s\n' "$PWD/revoked" >>config
	run -1 user resume run --set train.steps=15
	assert_output --regexp 'h1: .*revoked'
	cp resolved.yaml run/hosts.yaml
	run -1 user resume run --set train.steps=15
	assert_output --regexp 'h1: .*revoked'
	: >revoked
	run -0 user resume run --set train.steps=15
}

@test "an elastic run gets a host back at its new address" {
	begin run 5 --ranks 1..2
	user resize run --hosts h1
	until_true has_ranks run 1
	move_h2 2 22
	user resize run --hosts h1,h2
	until_true has_ranks run 2
	user stop run
	wait "$pid" || [ $? = 143 ]
}

@test "a queued job starts at the address that its host has by then" {
	sed -i '/^Host h2/,+1 s/10.77.0.2$/10.77.0.22\n\tPort 1/' config
	echo 'hosts: {h2: {connect_timeout: 1s}}' >hosts.yaml
	user queue add recipe.yaml --hosts hosts.yaml --set train.steps=5 3>&-
	cp "$LAB_DIR/pair/ssh_config" config
	until_true test -e runs/small/result.json
	grep -q '"state": *"done"' runs/small/result.json
}

@test "a detached run warns of a forwarded agent, and reports the failed login after the agent has gone" {
	eval "$(ssh-agent -a "$PWD/agent" 3>&-)" >/dev/null
	ssh-add -q "$LAB_DIR/pair/id_ed25519"
	sed -i '/IdentityFile/d; s/IdentitiesOnly yes/IdentityFile none/' config
	run -0 env -u SSH_AGENT_PID SSH_CONNECTION='10.0.0.1 50000 10.0.0.2 22' lab run -- "$DSTRAIN" run recipe.yaml \
		--hosts h1,h2 --ranks 2 --patience 5s --run-dir run --set train.steps=1000000 --set fault.compute=10ms --detach 3>&-
	assert_output --partial "warning: logging in to 'h1' needs your forwarded SSH agent"
	kill "$SSH_AGENT_PID"
	until_true test ! -e agent
	lab exec h2 ss -HKt state established sport = :22
	until_true test -e run/result.json
	assert_equal "$(grep -c "warning: .*h2: permission denied" run/logs/orchestrator.log)" 1
	grep -q '"error": *".*no other host became available within 5.*; h2: permission denied' run/result.json
}

@test "resize takes the run's own local hosts by name, with their slots" {
	echo 'hosts: {s1: {local: yes, slots: 2}, s2: {local: yes}}' >hosts.yaml
	begin run 5 --ranks 2..3
	run -0 user resize run --hosts s1
	until_true has_ranks run 2
	run -1 user resize run --hosts s1,h1
	assert_output --partial 'cannot add remote hosts'
	user stop run
	wait "$pid" || [ $? = 143 ]
}
