#!/usr/bin/env bats
# shellcheck disable=SC2154 # pid comes from `begin`
# Hosts behind NAT, tunnels and MTU black holes connect directly where they can, and otherwise through the relay.

load ../support/lab

setup_file() {
	lab_up sites
	export DSTRAIN_SSH_CONFIG=$LAB_DIR/sites/ssh_config
	export DSTRAIN_SLOTS=$BATS_FILE_TMPDIR/slots # other tests use this machine too
}

train() { # HOSTS [FLAGS]
	rm -rf run
	run user run recipe.yaml --run-dir run --set train.steps=10 --hosts "$@"
}

# The run succeeded without a warning, and a rank dialled its peer at this address.
assert_direct() { # ADDRESS
	assert_success
	refute_output --partial warning
	run -0 cat run/logs/rank-*.log
	assert_output --regexp "connected to rank [0-9] at $1:"
	refute_output --regexp "warning|relay"
}

nft_on() { # HOST CHAINS
	echo "table ip test { $2; }" | lab exec "$1" nft -f -
	echo "$1" >>filtered
}

teardown() {
	local host

	[ ! -e filtered ] || while read -r host; do
		lab exec "$host" nft delete table ip test
	done <filtered
}

@test "this machine trains with a remote host without a hosts file" {
	train local:1,h5 --set transport.relay=no
	assert_success
	train h3,local:1
	assert_direct '10\.77\.255\.1'
}

@test "a host that SSH reaches through a tunnel connects directly" {
	local tunnel

	(exec lab run -- ssh -F "$DSTRAIN_SSH_CONFIG" -N -L 2201:127.0.0.1:22 h3 3>&-) &
	tunnel=$!
	until_true lab run -- bash -c ': </dev/tcp/127.0.0.1/2201'
	echo 'hosts: {far: {address: 127.0.0.1, port: 2201, host_key_alias: h3}, h5: {}}' >tunnel.yaml
	train tunnel.yaml --set transport.relay=no
	kill "$tunnel"
	assert_success
}

@test "a host that can only dial out connects directly from any position" {
	train h3,h5
	assert_direct '10\.77\.0\.5'
	train h5,h3
	assert_direct '10\.77\.0\.5'
}

@test "cloud hosts are dialled at their public address, from SSH, data_addr or network" {
	echo 'hosts: {h1: {data_addr: 10.77.0.1}, h2: {data_addr: 10.77.0.2}}' >exact.yaml
	printf 'network: 10.77.0.0/16\nhosts: {h1: {}, h2: {}}\n' >network.yaml
	for hosts in h1,h2 exact.yaml network.yaml; do
		train "$hosts"
		assert_direct '10\.77\.0\.[12]'
	done
}

@test "containers whose ports have other public numbers train, probe and share uploads directly" {
	sed -n '/^hosts:/p; /^  h7:/,$p' hosts.yaml >rented.yaml
	head -c 3000000 /dev/urandom >input
	run -0 user run --hosts rented.yaml --run-dir upload --set inputs=input --set transport.relay=no -- true
	assert_output --regexp '2.9 MiB received from h[78]'
	train rented.yaml --set transport.streams=2
	assert_direct '10\.77\.0\.[78]'
	run -0 user probe --hosts rented.yaml
	refute_output --partial relay
	run -0 user hosts check -v --hosts rented.yaml
	assert_line --regexp "^ok +h7: reaches 'h8' at 10\.77\.0\.8 "
	assert_line --regexp "^ok +h8: reaches 'h7' at 10\.77\.0\.7 "
}

@test "with a fixed port, a dial that reaches the wrong rank or oneself does no harm" {
	echo 'hosts: {h3: {}, h1: {slots: 2}, h2: {}}' >fixed.yaml
	train fixed.yaml --set transport.port=29500-29501 --set transport.encrypt=no --set transport.streams=3
	assert_direct '10\.77\.0\.[12]'
}

@test "hosts of one site use their private addresses" {
	for i in 5 6; do
		lab exec h$i ip address add 172.16.0.$i/24 dev eth0
		nft_on h$i "chain in { type nat hook prerouting priority -100; ip daddr 10.77.0.$i dnat to 172.16.0.$i; }"
	done
	train h5,h6
	assert_direct '172\.16\.0\.[56]'
}

reset_connections() { # HOST
	lab exec "$1" ss -HKtn state established '( sport = :41000 or dport = :41000 )' | grep -q .
}

step_count() {
	grep -c '"kind":"step"' run/metrics.jsonl
}

@test "a connection that the lower rank dialled at a public address resumes after a reset" {
	echo 'hosts: {h3: {}, h1: {}}' >hosts.yaml
	begin run 5 --set transport.port=41000
	until_true reset_connections h1
	until_true reset_connections h3
	until_true has_steps run $(($(step_count) + 10))
	user stop run
	wait "$pid" || [ $? = 143 ]
}

@test "two hosts that can only dial out use the relay, as hosts check and the next view expect" {
	local check

	user hosts check -v --hosts h1,h3,h4,local:1 >checked 3>&- &
	check=$!
	echo 'hosts: {h3: {}, h4: {}, h5: {}}' >hosts.yaml
	begin run 5 --ranks 2..3 --set transport.port=41000
	user resize run --ranks 2..2
	until_true has_views run 2
	until_true has_steps run $(($(step_count) + 10))
	user stop run
	wait "$pid" || [ $? = 143 ]
	assert_equal "$(grep -c "relaying their traffic through this machine" run.out)" 1
	grep -q "warning: 'h4' cannot reach 'h3' at 192.168.1.10 or 10.77.0.3, port 41000; " run.out
	run -0 grep -o "no direct connection to rank 0 within .*" run/logs/rank-1.log
	assert_output "no direct connection to rank 0 within 1 s; trying a relay"$'\n'"no direct connection to rank 0 within 1 s; trying a relay"
	wait "$check" && fail "hosts check reported no problem"
	run -0 cat checked
	assert_line --regexp "^ok +h3: reaches 'h1' at 10\.77\.0\.1 "
	assert_line --regexp "^ok +h4: reaches 'local' at 10\.77\.255\.1 "
	assert_line --regexp "^ok +h1: accepts connections from 'h3'"
	assert_line --regexp "^problem +h3: cannot reach 'h4' at 10\.77\.0\.4: .* relay"
	assert_equal "$(grep -c "cannot reach" checked)" 2
}

drop_large_packets() { # HOST FROM
	nft_on "$1" "chain in { type filter hook input priority 0; ip saddr $2 meta length > 1420 drop; }"
}

@test "an MTU black hole in one direction is named by hosts check and by run" {
	local hole="small packets arrive, but packets of 1500 bytes are dropped" check relayed

	drop_large_packets h2 10.77.0.1
	user hosts check --hosts h1,h2 >checked 3>&- &
	check=$!
	user run recipe.yaml --hosts h1,h2 --run-dir relayed --set train.steps=10 >relayed.out 2>&1 3>&- &
	relayed=$!
	train h2,h1 --set transport.relay=no --set transport.timeout=1000s
	assert_failure 3
	assert_output --regexp "error: .*between 'h1' and 'h2', $hole"
	wait "$relayed"
	grep -q "warning: between 'h2' and 'h1', $hole.* through this machine" relayed.out
	! wait "$check" || fail "hosts check found no problem"
	assert_equal "$(grep -c "^problem .*$hole" checked)" 2
}

@test "an MTU black hole that appears during a run ends it, and is named" {
	local status=0

	echo 'hosts: {h1: {}, h2: {}}' >hosts.yaml
	begin run 5 --set transport.timeout=6s --patience 2s
	drop_large_packets h2 10.77.0.1
	wait "$pid" || status=$?
	assert_equal $status 3
	grep -q "packets of 1500 bytes are dropped" run.out || fail "$(cat run.out)"
}

@test "hosts check warns about two hosts with the same address" {
	run -0 user hosts check --hosts h1,10.77.0.1
	assert_line --regexp "^warning 10.77.0.1: this host and 'h1' have the same address, 10.77.0.1; "
}
