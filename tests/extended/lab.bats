#!/usr/bin/env bats
# shellcheck disable=SC2016  # single-quoted text is expanded elsewhere
# The virtual cluster that other tests stand on.
# bats file_tags=long

bats_require_minimum_version 1.5.0

load ../support/assertions

setup_file() {
	if [ "$(id -u)" -ne 0 ] || ! unshare --net --mount true 2>/dev/null; then
		skip 'needs root and network namespaces (missing hardware)'
	fi
	export LAB_DIR="$BATS_FILE_TMPDIR/labs"
	export PATH="$REPO/tests/lab:$PATH"
	unset LAB_NAME
}

setup() {
	cd "$BATS_TEST_TMPDIR" || return
}

teardown() {
	for dir in "$LAB_DIR"/*/; do
		[ ! -d "$dir" ] || lab down "$(basename "$dir")"
	done
}

# on_ctl LAB COMMAND...: run a command on the user's side of a lab
on_ctl() {
	lab --name "$1" run -- "${@:2}"
}

lab_ssh() {
	on_ctl "$1" ssh -F "$LAB_DIR/$1/ssh_config" "${@:2}"
}

# assert_ends PID STATUS
assert_ends() {
	local status=0
	wait "$1" || status=$?
	assert_equal $status "$2"
}

# the rate from one host to another, in Mbit/s
measure() {
	local lab=$1 from=$2 to=$3 address
	address=$(sed -n "s/^  $to: {address: \([0-9.]*\).*/\1/p" "$LAB_DIR/$lab/hosts.yaml")
	lab --name "$lab" exec "$to" iperf3 --server --one-off >/dev/null 3>&- &
	until_true lab --name "$lab" exec "$to" sh -c 'ss -ltn | grep -q :5201'
	lab --name "$lab" exec "$from" iperf3 --client "$address" --time 2 --format k | awk '/receiver/ { print $7 / 1000 }'
	wait $!
}

# The rates in these tests are low enough for the kernel to sustain them from its socket buffers on a busy machine.
# Load can still lower a measurement, so it is repeated, and the rates to tell apart differ by a factor of four.
has_rate() { # LAB FROM TO MBIT
	local rate

	rate=$(measure "$1" "$2" "$3")
	echo "measured $rate Mbit/s from $2 to $3, expected $4"
	awk -v rate="$rate" -v want="$4" 'BEGIN { exit !(rate >= want * 0.7 && rate <= want * 1.15) }'
}

assert_rate() { # LAB FROM TO MBIT
	wait_for 120 has_rate "$@"
}

# shaped_as WORD: what h1 sends through has WORD in it
shaped_as() {
	lab exec h1 tc qdisc show dev eth0 | grep -q "$1"
}

assert_nothing_left() {
	assert_equal "$(ip netns list | grep "^$1\." || true)" ''
	assert_equal "$(grep -lasF "$LAB_DIR/$1/" /proc/[0-9]*/cmdline || true)" ''
	assert [ ! -e "$LAB_DIR/$1" ]
}

@test "every topology that comes with the lab can be read, and comes up" {
	for file in "$REPO"/tests/lab/topologies/*.yaml; do
		lab up "$(basename "$file" .yaml)"
		lab down
	done
}

@test "ssh reaches each host with strict known_hosts, and each is a machine of its own" {
	lab up four
	for host in h1 h2 h3 h4; do
		run lab_ssh four $host "hostname; echo \$HOME; pwd; echo $host >only-here; ls; ls -A /tmp; ps -A -o comm= | head -1"
		assert_success
		assert_output "$(printf '%s\n' $host /root /root only-here sshd)"
		assert_equal "$(cat "$LAB_DIR/four/hosts/$host/home/only-here")" $host
	done
	assert_equal "$(lab_ssh four h2 stat -f -c %T .)" tmpfs
	run -0 cat "$LAB_DIR"/four/hosts/*/ssh/ssh_host_ed25519_key.pub
	assert_equal "$(sort -u <<<"$output" | wc -l)" 4
	run -0 lab list
	assert_output "$(printf 'four\t4 hosts')"
}

@test "a host key that is not the known one is refused" {
	lab up pair
	sed -i 's/^10.77.0.1,h1/x/; s/^10.77.0.2,h2/10.77.0.1/' "$LAB_DIR/pair/known_hosts"
	run lab_ssh pair h1 true
	assert_failure 255
	assert_output --partial 'Host key verification failed'
}

@test "the RSA key is also accepted" {
	lab up pair
	lab_ssh pair -i "$LAB_DIR/pair/id_rsa" -o IdentityFile=none h1 true
}

@test "the hosts file names every host, its address and its slots" {
	printf 'hosts: 2\noverrides:\n  h2: {slots: 3}\n' >mine.yaml
	lab up mine.yaml
	run -0 cat "$LAB_DIR/mine/hosts.yaml"
	assert_output "network: 10.77.0.0/16
user: root
identity: $LAB_DIR/mine/id_ed25519
known_hosts: $LAB_DIR/mine/known_hosts
hosts:
  h1: {address: 10.77.0.1}
  h2: {address: 10.77.0.2, slots: 3}"
}

@test "home_files make a shell that talks" {
	printf 'hosts: 2\noverrides:\n  h1: {home_files: {.bashrc: echo hello, .config/a/b: text}}\n' >mine.yaml
	lab up mine.yaml
	run -0 lab_ssh mine h1 cat .config/a/b
	assert_output $'hello\ntext'
}

@test "exec runs inside a host and passes its exit status on" {
	lab up pair
	run lab exec h2 sh -c 'hostname; echo $HOME; pwd; exit 7'
	assert_failure 7
	assert_output $'h2\n/root\n/root'
	run lab exec h3 true
	assert_failure 1
	assert_output "lab: no host 'h3' in lab 'pair'"
}

@test "run execs, so that signals and the exit status are the command's own" {
	lab up pair
	run lab run -- sh -c 'exit 9'
	assert_failure 9
	WORD=kept run -0 lab run -- sh -c 'echo $WORD -- "$@"' sh --name -- x
	assert_output 'kept -- --name -- x'
	lab run -- sleep 60 3>&- &
	until_true grep -q sleep /proc/$!/comm
	kill -TERM $!
	assert_ends $! 143
}

@test "links carry their rates, also when a rate is changed" {
	printf 'nic: 20mbit\nhosts: 2\n' >mine.yaml
	lab up mine.yaml
	assert_rate mine h1 h2 20
	lab rate h1 none
	lab rate h2.up 5mbit
	assert_rate mine h1 h2 20
	assert_rate mine h2 h1 5
}

@test "an uplink limits the rate between racks, in each direction separately" {
	printf '%s\n' 'nic: 1gbit' 'uplink: 20mbit' 'racks: {r1: [h1], r2: [h2]}' >mine.yaml
	lab up mine.yaml
	lab rate r2.down 5mbit
	assert_rate mine h1 h2 5
	assert_rate mine h2 h1 20
}

@test "play changes links as the file says, over and over, until it is killed" {
	printf '%s\n' 'nic: 100mbit' 'hosts: 2' 'repeat: 0.4s' \
		'changes: [{at: 0, link: h1.up, rate: 50mbit}, {at: 200ms, link: h1, rate: none}]' >mine.yaml
	lab up mine.yaml
	lab play 3>&- &
	for word in 50Mbit noqueue 50Mbit noqueue; do
		until_true shaped_as $word
	done
	kill $!
	assert_ends $! 143
	lab down
	lab up pair
	run lab play
	assert_failure 1
	assert_output "lab: the topology of lab 'pair' has no changes"
}

# Sends numbered datagrams to an echo socket on another host. Prints the share that returned, the
# shortest round trip in ms, and whether they returned in order.
echoes() { # FROM TO ADDRESS COUNT
	lab exec "$2" python3 -c '
import socket
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.setsockopt(socket.SOL_SOCKET, 33, 1 << 24)  # SO_RCVBUFFORCE
s.bind(("", 7))
while True:
    s.sendto(*s.recvfrom(64))' >/dev/null 2>&1 3>&- &
	until_true lab exec "$2" sh -c 'ss -lun | grep -q ":7 "'
	lab exec "$1" python3 -c '
import socket, sys, threading, time
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.setsockopt(socket.SOL_SOCKET, 33, 1 << 24)
s.connect((sys.argv[1], 7))
count, sent, order, times = int(sys.argv[2]), {}, [], []
def send():
    for i in range(1 << 30):  # the first reply beyond the count marks the end
        sent[i] = time.monotonic()
        s.send(b"%d" % i)
        time.sleep(0.0005)
threading.Thread(target=send, daemon=True).start()
s.settimeout(60)
while (i := int(s.recv(64))) < count:
    order.append(i)
    times.append(time.monotonic() - sent[i])
print(len(order) / count, min(times) * 1000, order == sorted(order))' "$3" "$4"
}

@test "delay, jitter and loss add up along a path, and packets stay in order" {
	printf '%s\n' 'racks: {r1: [h1], r2: [h2]}' 'delay: 10ms' 'jitter: 2ms' 'loss: 5%' \
		'overrides: {r1: {delay: 30ms}}' >mine.yaml
	lab up mine.yaml
	read -r share least ordered < <(echoes h1 h2 10.77.0.2 1000)
	echo "$share returned, after at least $least ms"
	# Four links lose 5 % each: 0.815 returns, with a standard deviation of 0.012.
	awk -v share="$share" -v least="$least" 'BEGIN { exit !(share > 0.74 && share < 0.89 && least >= 92) }'
	assert_equal "$ordered" True
}

@test "TCP delivers a file intact across a link with loss" {
	printf 'hosts: 1\ndelay: 1ms\nloss: 2%%\n' >mine.yaml
	lab up mine.yaml
	head -c 2000000 /dev/urandom >file
	run -0 lab_ssh mine h1 sha256sum <file
	assert_output "$(sha256sum <file)"
}

@test "a host behind NAT lacks its public address, and accepts only forwarded ports" {
	printf 'hosts: 2\noverrides: {h1: {nat: forward}, h2: {nat: outbound}}\n' >mine.yaml
	LAB_SSHD=$'Port 22\nPort 2222' lab up mine.yaml
	for host in h1 h2; do
		run -0 lab_ssh mine $host ip -4 -brief address show eth0
		assert_output --regexp ' 192.168.1.10/24 *$'
	done
	run -0 lab exec h2 bash -c 'head -c 4 </dev/tcp/10.77.0.1/2222'
	assert_output SSH-
	run lab exec h1 timeout 1 bash -c 'head -c 4 </dev/tcp/10.77.0.2/2222'
	assert_failure 124
}

@test "a pulled cable cuts a host off until it is plugged in again" {
	lab up pair
	lab link h1 down
	run lab_ssh pair -o ConnectTimeout=1 h1 true
	assert_failure 255
	lab_ssh pair h2 true
	lab link h1 up
	until_true lab_ssh pair -o ConnectTimeout=1 h1 true
}

@test "two concurrent labs do not interfere" {
	lab up pair
	lab up --name pair-2 pair
	run lab exec h1 true
	assert_failure 1
	assert_output 'lab: several labs are up (pair, pair-2); choose with --name'
	lab_ssh pair h1 'echo one >mine'
	lab_ssh pair-2 h1 'test ! -e mine'
	lab down pair
	assert_nothing_left pair
	LAB_NAME=pair-2 lab exec h1 true
	lab_ssh pair-2 h2 true
}

@test "down leaves no namespace, no process and no file, whatever still runs" {
	lab up pair
	lab_ssh pair h1 'setsid sh -c "trap : TERM HUP; while :; do sleep 1; done" </dev/null >/dev/null 2>&1 &'
	lab exec h2 sleep 1234 3>&- &
	local inside=$!
	lab run -- sleep 1234 3>&- &
	local ctl=$!
	until_true grep -q sleep /proc/$ctl/comm
	until_true lab exec h2 sh -c 'ps -A -o args= | grep -qx "sleep 1234"'
	lab down pair
	assert_ends $ctl 137
	assert_ends $inside 137
	assert_nothing_left pair
}

@test "down never kills a process that took over a recorded pid" {
	lab up pair
	sleep 60 3>&- &
	echo "$! 1" >"$LAB_DIR/pair/hosts/h1/pid"
	lab down
	assert_nothing_left pair
	kill $!
}

@test "up on a lab that is up says how to take it down" {
	lab up pair
	run lab up pair
	assert_failure 1
	assert_output "lab: lab 'pair' is already up; take it down with: lab down pair"
	lab_ssh pair h1 true
	lab down
	run lab down
	assert_failure 1
	assert_output 'lab: no lab is up'
}

@test "an up that fails half-way cleans up after itself" {
	# The second host cannot be made, when the first already runs.
	printf 'hosts: 2\noverrides:\n  h2: {home_files: {.ssh/authorized_keys/x: ""}}\n' >half.yaml
	run lab up half.yaml
	assert_failure 1
	assert_output --partial 'authorized_keys'
	assert_nothing_left half

	mkdir bin
	printf '#!/bin/sh\necho "no such qdisc" >&2\nexit 2\n' >bin/tc
	chmod +x bin/tc
	PATH="$PWD/bin:$PATH" run lab up slow-nic
	assert_failure 1
	assert_output --regexp '^lab: tc .*: no such qdisc$'
	assert_nothing_left slow-nic
}

@test "an interrupted up cleans up after itself" {
	mkdir bin
	# Some may begin after the signal: they do not hear of it.
	printf '#!/bin/sh\ncd "%s"; touch blocked; until [ -e go ]; do sleep 0.1; done\n' "$PWD" >bin/ssh-keygen
	chmod +x bin/ssh-keygen
	for signal in INT:130 TERM:143; do
		rm -f blocked go
		PATH="$PWD/bin:$PATH" env --default-signal=INT setsid lab up pair 3>&- &
		until_true test -e blocked
		kill "-${signal%:*}" -- -$!
		touch go
		assert_ends $! "${signal#*:}"
		assert_nothing_left pair
	done
}

@test "an invalid topology file is reported with the reason" {
	expect() {
		printf '%b' "$1" >bad.yaml
		run lab up bad.yaml
		assert_failure 1
		assert_output "lab: bad.yaml: $2"
	}
	expect 'rakcs: {}' "unknown key 'rakcs'; did you mean 'racks'?"
	expect 'hosts: 2\nnic: fast' "'fast' is not a rate such as 100mbit, 1gbit or none"
	expect 'hosts: 2\noverrides: {h9: {nic: 1gbit}}' 'overrides: h9: no such host or rack'
	expect 'hosts: 2\noverrides: {h1: {uplink: 1gbit}}' "overrides: h1: unknown key 'uplink'"
	expect 'hosts: 2\noverrides: {h1: {home_files: {../x: y}}}' "overrides: h1: home_files: '../x' is not a path below the home"
	expect 'racks:\n  r1: h[1-2]\n  r2: h[2-3]' "the name 'h2' is taken"
	expect 'hosts: 2\ndelay: soon' "'soon' is not a time such as 0.2ms or 2s"
	expect 'hosts: 2\nloss: 0.1' "'0.1' is not a percentage below 100, such as 0.1%"
	expect 'hosts: 2\ndelay: 1ms\njitter: 2ms' "the jitter of 'h1' exceeds its delay"
	expect 'hosts: 2\noverrides: {h1: {nat: maybe}}' "overrides: h1: nat is 'forward', 'outbound' or 'mapped', not 'maybe'"
	expect 'hosts: 2\nchanges: [{at: 1s, link: h1}]' 'changes: a change is {at: TIME, link: NAME, rate: RATE}'
	expect 'hosts: 1\nchanges: [{at: 1s, link: h2, rate: none}]' "no link 'h2'; links are ctl, h1, with .up or .down for one direction"
	expect 'hosts: [Big_Box]' "'Big_Box' is not a name (a-z, 0-9 and -, at most 10 characters)"
	expect 'nic: 1gbit' '0 hosts; a lab has 1 to 250'
	expect 'network: 10.0.0.0/24\nhosts: 2' "network '10.0.0.0/24' is not a /16"
	expect 'hosts: 2\n  nic: 1gbit' 'line 2: mapping values are not allowed here'
	expect '' "'None' is not a mapping with the keys network, nic, uplink, delay, jitter, loss, hosts, racks, overrides, changes, repeat"
	run ! lab up missing.yaml
	assert_output 'lab: missing.yaml: No such file or directory'
	run lab frobnicate
	assert_failure 2
	assert_equal "$(ip netns list | grep '^bad\.' || true)" ''
}

@test "racks and hosts may be named like keywords of ip and tc" {
	for delay in 0ms 1ms; do
		echo "{nic: 50mbit, uplink: 9mbit, delay: $delay, racks: {a: [up, dev], type: [root]}}" >words.yaml
		lab up words.yaml
		lab rate a.up 5mbit
		lab rate root 5mbit
		lab link dev down
		lab --name words link dev up
		run -0 lab_ssh words up hostname
		assert_output up
		lab down
	done
}
