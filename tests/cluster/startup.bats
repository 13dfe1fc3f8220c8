#!/usr/bin/env bats
# shellcheck disable=SC2016,SC2086 # expanded on the hosts; a number
# Start-up: one host that does not answer delays no other, and what is there is not sent again.
# bats file_tags=long

load ../support/lab

setup_file() {
	lab_up four
}

fail_to_run() {
	echo 'connect_timeout: 15s' >>hosts.yaml
	run -1 lab run -- strace -f --seccomp-bpf -e trace=connect -o connects \
		"$DSTRAIN" run recipe.yaml --hosts hosts.yaml --run-dir run "$@"
}

# Only the hosts that replied were set up, and the run waited for h2 only once.
must_have_gone_on_without_h2() {
	assert_equal "$(grep -c 'htons(22).*"10[.]77[.]0[.]2"' connects)" 1
	for host in h1 h3 h4; do
		lab exec $host sh -c 'test -x /root/.cache/dstrain/bin/*/dstrain' || fail "nothing was sent to $host"
		no_worker_on $host
	done
	lab exec h2 sh -c '! test -e /root/.cache/dstrain'
}

forget() {
	user clean --hosts hosts.yaml >/dev/null
}

@test "a host whose cable is pulled is named after its connect_timeout, and the others are set up meanwhile" {
	forget
	lab link h2 down
	fail_to_run --fanout 2
	lab link h2 up
	assert_output --partial 'h2: connection to 10.77.0.2 port 22 timed out after 15 s'
	refute_output --regexp 'h[134]: ([^[:cntrl:]]*timed out|cannot)'
	must_have_gone_on_without_h2
}

@test "a host whose sshd is stopped is named after its connect_timeout, and the others are set up meanwhile" {
	forget
	sshd=$(sshd_of h2)
	kill -STOP "$sshd"
	fail_to_run --fanout 2
	kill -CONT "$sshd"
	assert_output --regexp 'h2: timed out after 15 s'
	refute_output --regexp 'h[134]: ([^[:cntrl:]]*timed out|cannot)'
	must_have_gone_on_without_h2
}

shells_on() { # HOST
	lab exec "$1" ps -A -o args= | grep -E '^/bin/sh -[cs]|^timeout '
}

no_shell_on() { # HOST
	[ -z "$(shells_on "$1")" ]
}

# Neither host learns that the run is over: h2's session stops at login, and h1 has answered the query.
@test "a shell that waits for its command exits if the connection falls silent" {
	sed -i '/h[34]:/d' hosts.yaml
	user run recipe.yaml --hosts hosts.yaml --run-dir warm --quiet
	lab exec h2 sh -c 'echo "echo \$PPID >/root/stopped; kill -STOP \$PPID" >/root/.bashrc'
	(exec lab run -- "$DSTRAIN" run recipe.yaml --hosts hosts.yaml --run-dir run >said 2>&1 3>&-) &
	pid=$!
	until_true shells_on h2
	until_true shells_on h1
	kill -STOP $pid
	wait_for 45 no_shell_on h1 && wait_for 15 no_shell_on h2 || true
	left=$(shells_on h1; shells_on h2; true)
	kill -KILL $pid
	lab exec h2 sh -c 'rm /root/.bashrc; kill -CONT $(cat /root/stopped)'
	assert_equal "$left" ''
}

@test "files that a host already has are not sent again" {
	forget
	run user run recipe.yaml --hosts hosts.yaml --run-dir cold
	assert_success
	assert_output --regexp 'h[1-4]: [0-9.]+ MiB of [0-9.]+ MiB sent'
	run user run recipe.yaml --hosts hosts.yaml --run-dir warm
	assert_success
	refute_output --partial ' sent'$'\n'
	refute_output --regexp 'MiB of .* MiB sent'
}

@test "a checkpoint that cannot arrive within the grace period is reported in advance" {
	sed -i 's/hidden: .32./hidden: [2000, 1100]/; /h[234]:/d' recipe.yaml hosts.yaml
	lab rate h1.up 4mbit
	(exec lab run -- "$DSTRAIN" run recipe.yaml --hosts hosts.yaml --run-dir run --grace 10s \
		--set sync=local_sgd --set 'sync.only=*' >out 2>&1 3>&-) &
	pid=$!
	until_true grep -q "transferring a .* checkpoint from 'h1' takes about .*, but the grace period after SIGTERM is only 10.0s; set --grace" out
	status=0
	kill -TERM $pid
	wait $pid || status=$?
	lab rate h1 none
	cat out
	assert_equal $status 143
	grep -qE 'no checkpoint was completed within the grace period of 10.0s \(saving a checkpoint takes about [0-9]+ s\); set a longer --grace' out
}

# Nothing comes in but port 22, as behind many a firewall: packets are dropped, not answered.
close_ports() { # HOST
	lab exec "$1" sh -c 'ip rule add pref 200 lookup local; ip rule del pref 0
		ip rule add pref 100 iif eth0 ipproto tcp dport 1024-65534 blackhole'
}

open_ports() { # HOST
	lab exec "$1" sh -c 'ip rule add pref 0 lookup local; ip rule del pref 100; ip rule del pref 200'
}

@test "closed ports are reported as by hosts check, long before transport.timeout" {
	advice='open a range of ports in the firewall and set `ports:` to it in the hosts file, or set `network:` to a network that the hosts share'
	close_ports h1
	began=$SECONDS
	run user run recipe.yaml --hosts hosts.yaml --run-dir run --set transport.timeout=1000s \
		--set transport.relay=no
	took=$((SECONDS - began))
	checked=$(user hosts check -v --hosts hosts.yaml | grep ^problem)
	open_ports h1
	assert_failure 3
	assert_output --regexp "error: rank [123] on 'h[234]': cannot reach 'h1' at 10\.77\.0\.1, port [0-9]+: no response; "
	assert_output --partial "; $advice"
	[ $took -lt 500 ] || fail "it took $took s"
	assert_equal "$(grep -cF "cannot reach 'h1' at 10.77.0.1: cannot connect: timed out; runs will use the slower SSH relay through this machine; fix: $advice" <<<"$checked")" 3
}

no_relays() {
	! pgrep -f 'dstrain agent [r]elay' >/dev/null
}

@test "ranks whose hosts have closed ports train through SSH, with the same result" {
	user run recipe.yaml --hosts hosts.yaml --run-dir direct --quiet
	close_ports h1
	run user run recipe.yaml --hosts hosts.yaml --run-dir relayed
	open_ports h1
	assert_success
	assert_output --regexp "warning: 'h[234]' cannot reach 'h1' at 10\.77\.0\.1, port [0-9]+, and 2 more pairs of hosts cannot connect; relaying their traffic through this machine over SSH, which adds [0-9.]+ ms"
	newest=$(cd direct/checkpoints && printf '%s\n' step-* | sort -V | tail -n 1)
	cmp {direct,relayed}/checkpoints/"$newest"/model.safetensors
	until_true no_relays
}
