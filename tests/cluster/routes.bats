#!/usr/bin/env bats
# shellcheck disable=SC2016,SC2154 # backquotes in messages; pid comes from `begin`
# All commands take the same routes: the fastest common network, the open ports, or else the relay.

load ../support/lab

# Besides eth0, the hosts have the unlimited ib0, and docker0 with one address for all.
setup_file() {
	local prefix i

	echo 'hosts: 3' >"$BATS_FILE_TMPDIR/untidy.yaml"
	lab_up "$BATS_FILE_TMPDIR/untidy.yaml"
	export DSTRAIN_SSH_CONFIG=$LAB_DIR/untidy/ssh_config
	user hosts check -q -H h1,h2,h3
	prefix=$(sed 's/ctl$//' "$LAB_DIR/untidy/ctl")
	ip -n "${prefix}sw" link add fast up type bridge
	for i in 1 2 3; do
		ip -n "${prefix}sw" link add "fast$i" up master fast type veth peer name ib0 netns "${prefix}h$i"
		lab exec "h$i" sh -ec "ip address add 192.168.50.$i/24 dev ib0
			ip link add docker0 up type veth peer name inner; ip link set inner up
			ip address add 172.17.0.1/16 dev docker0"
		lab rate "h$i" 4mbit
	done
}

on_all() { # SCRIPT
	for host in h1 h2 h3; do lab exec $host sh -ec "$1"; done
}

setup() {
	lab_setup
	export XDG_CACHE_HOME=$BATS_TEST_TMPDIR/cache
	echo 'hosts: [h1, h2, h3]' >hosts.yaml
	on_all 'ip link set ib0 up; nft flush ruleset'
}

train() { # FLAGS...
	rm -rf run
	run -0 user run recipe.yaml -H hosts.yaml --run-dir run --set train.steps=4 "$@"
}

assert_listen_on() { # PATTERN, after `train -v`
	assert_equal "$(grep -E "listens on $1" <<<"$output" | grep -o "on 'h.'" | sort -u | wc -l)" 3
}

close_ports() { # HOST...
	for host; do
		lab exec "$host" nft 'add table inet wall; add chain inet wall input { type filter hook input priority 0;
			iif lo accept; ct state established accept; tcp dport { 22, 40000-40009 } accept; reject with tcp reset; }'
	done
}

@test "hosts check, uploads and workers use the fastest common network" {
	run -0 --separate-stderr user hosts check -H hosts.yaml
	assert_line --index 1 --regexp '^ok +h2: .* memory, 192.168.50.2 on ib0$'
	assert_line --index 3 'all 3 hosts are ready, and connect to each other directly'
	awk 'BEGIN { srand(1); while (n++ < 40000) printf "%.9f,%d\n", rand(), n % 2 }' >table.csv
	printf 'data: {format: csv, train: table.csv}\nmodel: softmax\n' >recipe.yaml
	train -v
	assert_output --regexp "using network 'ib0', which is about [0-9]+ times as fast"
	assert_listen_on 192.168.50.
	on_all 'nft "add table ip wall; add chain ip wall input { type filter hook input priority 0;
		iif eth0 ct state new tcp dport != 22 reject with tcp reset; }"; rm /root/.cache/dstrain/data/*'
	train
	assert_output --partial "using network 'ib0', which connects all hosts"
	assert_equal "$(grep -c 'received from h' <<<"$output")" 2
}

@test "unencrypted traffic moves only to a network that the hosts file names" {
	train -v --set transport.encrypt=no
	assert_output --partial 'add `network: ib0` to the hosts file'
	assert_listen_on 10.77.
	run -0 user run --launch -H hosts.yaml --run-dir usual -- printenv MASTER_ADDR
	assert_output --partial 'add `network: ib0` to the hosts file'
	assert_equal "$(cat usual/logs/rank-1.log)" 10.77.0.1
	printf 'network: ib0\nports: 40003\n' >>hosts.yaml
	run -0 user run --launch -H hosts.yaml --run-dir named -- printenv MASTER_ADDR MASTER_PORT
	assert_equal "$(xargs <named/logs/rank-1.log)" '192.168.50.1 40003'
}

@test "the slower network stays if it is named, or if the faster one lacks a pair" {
	echo 'network: eth0' >>hosts.yaml
	train -v
	assert_listen_on 10.77.
	sed -i /network/d hosts.yaml
	lab exec h3 nft 'add table ip wall; add chain ip wall input { type filter hook input priority 0; ip saddr 192.168.50.2 drop; }'
	train -v
	assert_listen_on 10.77.
	refute_output --regexp 'ib0|docker0|relay'
}

@test "an elastic run leaves the faster network for a host that is not on it" {
	lab exec h3 ip link set ib0 down
	echo 'hosts: [h1, h2]' >hosts.yaml
	begin run 3 --ranks 2..3 --set plan.links=none
	user resize run -H h1,h2,h3
	until_true grep 'members.*"h3"' run/metrics.jsonl
	user stop run
	wait "$pid" || [ $? = 143 ]
	run -0 cat run.out
	assert_output --regexp "using network 'ib0'.*network 'ib0' no longer connects all hosts"
}

@test "every screen names the relay, and its probe is not reused once ports are open" {
	local bottleneck='bottleneck +the relay through this machine'

	on_all 'ip link set ib0 down'
	close_ports h1 h2 h3
	run -1 user hosts check -H hosts.yaml
	assert_line --index 0 "problem h1: cannot reach 'h2', 'h3'"
	assert_line --index 3 --partial '3 pairs of hosts would use the slower SSH relay'
	assert_line --index 4 '3 of 3 hosts have a problem'
	train
	assert_equal "$(grep -c 'relaying' <<<"$output")" 1
	run -0 user status run
	assert_line --regexp "$bottleneck"
	user report run -o report.html
	grep -q 'bottleneck was the relay through this machine' report.html
	run -0 user probe -H hosts.yaml
	assert_line --regexp '^network +3 hosts(, round.*)?$'
	assert_line --regexp "$bottleneck"

	train --set transport.port=40000-40009
	refute_output --regexp 'reusing the rates|relay'
	user hosts check -H hosts.yaml --set transport.port=40000-40009
	echo 'ports: 40000-40009' >>hosts.yaml
	user hosts check -H hosts.yaml
	train -v
	assert_listen_on '10.77.0.. port 4000'
	grep -q 'ports: .*40000-40009' run/hosts.yaml
}
