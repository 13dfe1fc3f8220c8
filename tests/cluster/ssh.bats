#!/usr/bin/env bats
# bats file_tags=long
# shellcheck disable=SC2016  # single-quoted text is expanded on the hosts
# dstrain over SSH: a lab of four hosts, each with a real sshd, a host key and a home of its own.
# Slow: most tests log in to four hosts, with each of the two clients.

load ../support/lab

setup_file() {
	lab_up four
	cat >"$BATS_FILE_TMPDIR/r.yaml" <<-END
		name: small
		data: {format: csv, train: $BATS_FILE_TMPDIR/train.csv, test: $BATS_FILE_TMPDIR/test.csv}
		model: {preset: mlp, hidden: [16]}
		train: {epochs: 4, batch: 64, optimizer: {name: adam, lr: 0.01}}
		checkpoint: {every: 10}
	END
	make_samples 1000 >"$BATS_FILE_TMPDIR/train.csv"
	make_samples 200 >"$BATS_FILE_TMPDIR/test.csv"
}

setup() {
	state=$LAB_DIR/four
	recipe=$BATS_FILE_TMPDIR/r.yaml
	cp "$state/hosts.yaml" "$BATS_TEST_TMPDIR/hosts.yaml"
	cp "$state/known_hosts" "$BATS_TEST_TMPDIR/known_hosts"
	cd "$BATS_TEST_TMPDIR" || return
	sed -i "s#^known_hosts:.*#known_hosts: $PWD/known_hosts#" hosts.yaml
}

# Lines of three numbers and the class of their sum.
make_samples() {
	awk -v n="$1" 'BEGIN { srand(7); for (i = 0; i < n; i++) { a = rand(); b = rand(); c = rand()
		printf "%.4f,%.4f,%.4f,%d\n", a, b, c, (a + b + c > 1.5) } }'
}

train() {
	user run "$recipe" --hosts hosts.yaml --run-dir run "$@"
}

# The same in the background, until it has a checkpoint: $! is dstrain itself.
train_long() {
	(exec lab run -- "$DSTRAIN" run "$recipe" --hosts hosts.yaml --run-dir run --set train.epochs=100000 \
		--set checkpoint.every=20 --set train.eval_every=0 --set fault.compute=20ms >out 2>&1 3>&-) &
	pid=$!
	until_true has_checkpoint || { cat out && return 1; }
}

has_checkpoint() {
	find run/checkpoints -path '*/step-*/manifest.json' | grep -q .
}

# The program that connects: libssh2 or openssh.
connect_with() {
	sed -i '/^ssh:/d' hosts.yaml
	echo "ssh: {client: $1}" >>hosts.yaml
}

losses() {
	python3 -c 'import json, sys
for line in open(sys.argv[1] + "/metrics.jsonl"):
	r = json.loads(line)
	print(r["kind"], r["step"], repr(r["loss"]))' "$1"
}

no_worker_anywhere() {
	for host in h1 h2 h3 h4; do
		until_true no_worker_on $host
	done
}

@test "four hosts over SSH give the same losses and model as four local workers, bit for bit" {
	user run "$recipe" --hosts local:4 --run-dir here --quiet
	for client in libssh2 openssh; do
		connect_with $client
		train --quiet
		assert_equal "$(losses run)" "$(losses here)"
		cmp run/checkpoints/step-60/model.safetensors here/checkpoints/step-60/model.safetensors
		no_worker_anywhere
		rm -r run
	done
}

@test "hosts receive an image folder as one decoded file, and train the same model" {
	python=$(cd "$REPO" && realpath -s "$(tests/readers)") || skip "no Pillow from PyPI"
	"$python" "$REPO/tests/fixtures/images.py" colours pets 11 red green blue
	cat >pets.yaml <<-'END'
		data: {format: images, train: pets, test_share: 0.2, size: 17, standardise: yes, augment: {flip: yes}}
		model: lenet5
		train: {steps: 5, batch: 9}
	END
	user run pets.yaml --hosts local:4 --run-dir here --quiet
	user run pets.yaml --hosts hosts.yaml --run-dir run --quiet
	assert_equal "$(losses run)" "$(losses here)"
	cmp {run,here}/checkpoints/step-5/model.safetensors
	assert_equal "$(lab exec h1 sh -c 'grep -rlas "^dstrain images" ~/.cache/dstrain | wc -l')" 1
}

@test "a second run sends nothing that the hosts have" {
	run user run "$recipe" --hosts hosts.yaml --run-dir one
	assert_success
	run user run "$recipe" --hosts hosts.yaml --run-dir two
	assert_success
	refute_output --partial ' sent'
}

@test "a run over SSH is stopped by SIGINT and resumed to the same model" {
	train_long
	kill -INT $pid
	status=0
	wait $pid || status=$?
	assert_equal $status 130
	no_worker_anywhere
	stopped=$(grep -o 'stopped after step [0-9]*' out | cut -d' ' -f4)
	# a multiple of an epoch's 15 steps
	epochs=$((stopped / 15 + 2))
	run user resume run --set train.epochs=$epochs
	assert_success
	assert_output --partial "resuming from step $stopped"
	user run "$recipe" --hosts hosts.yaml --run-dir whole --quiet --set train.epochs=$epochs --set train.eval_every=0
	assert_equal "$(losses run)" "$(losses whole)"
}

@test "a host can have several slots" {
	sed -i 's/h1: {address: \([0-9.]*\)}/h1: {address: \1, slots: 9}/; /h[34]:/d' hosts.yaml
	run --separate-stderr user run "$recipe" --hosts hosts.yaml --run-dir slots --json
	assert_success
	assert_output --partial '"world": 10'
}

@test "hosts check finds four good hosts that all reach each other" {
	run user hosts check -v --hosts hosts.yaml
	assert_success
	assert_line --regexp '^ok +h1: x86_64, glibc '
	assert_line --regexp "^ok +h4: reaches 'h1' at 10\."
	assert_equal "$(grep -c reaches <<<"$output")" 12
}

@test "hosts check names a network that a host is not on, and a remedy" {
	sed -i 's#^network:.*#network: 10.99.0.0/16#' hosts.yaml
	run user hosts check --hosts hosts.yaml
	assert_failure 1
	assert_output --partial "problem h1: this host has no address in network '10.99.0.0/16'"
	assert_output --partial 'fix: set `network:`'
}

@test "an unknown host key is refused with its fingerprint and the command that accepts it" {
	fingerprint=$(ssh-keygen -lf known_hosts | awk 'NR == 1 { print $2 }')
	sed -i 1d known_hosts
	mkdir "own keys"
	mv known_hosts "own keys/known"
	sed -i "s#^known_hosts:.*#known_hosts: $PWD/own keys/known#" hosts.yaml
	run train
	assert_failure 1
	assert_output --partial "h1: unknown host key: ssh-ed25519 $fingerprint"
	assert_output --partial "ssh-keyscan -t ed25519 -p 22 10."
	command=$(grep -o 'ssh-keyscan.*' <<<"$output")
	lab run -- sh -c "$command" 2>/dev/null
	train --quiet
}

@test "a changed host key is refused" {
	awk '{ key[NR] = $2 " " $3; name[NR] = $1 } END { key[1] = key[2]; for (i = 1; i <= NR; i++) print name[i], key[i] }' \
		known_hosts >changed
	mv changed known_hosts
	run train
	assert_failure 1
	assert_output --partial 'h1: host key has CHANGED'
	assert_output --partial 'ssh-keygen'
}

@test "a wrong user, a wrong key and a missing key have distinct messages" {
	sed -i 's/^user: root/user: nobody/' hosts.yaml
	run train
	assert_failure 1
	assert_output --partial "h1: permission denied for user 'nobody'"
	sed -i 's/^user: .*/user: root/' hosts.yaml
	ssh-keygen -q -t ed25519 -N '' -f other
	sed -i "s#^identity:.*#identity: $PWD/other#" hosts.yaml
	run train
	assert_failure 1
	assert_output --partial "h1: permission denied for user 'root' (tried $PWD/other: refused)"
	sed -i "s#^identity:.*#identity: $PWD/missing#" hosts.yaml
	run train
	assert_failure 1
	assert_output --partial "$PWD/missing"
}

@test "a key that asks for a passphrase does not hang the run" {
	ssh-keygen -q -t ed25519 -N secret -f locked
	sed -i "s#^identity:.*#identity: $PWD/locked#" hosts.yaml
	run timeout 60 lab run -- "$DSTRAIN" run "$recipe" --hosts hosts.yaml --run-dir run
	assert_failure 1
	assert_output --partial 'ssh-add'
}

@test "a host that is down is named" {
	sed -i 's/10\.77\.0\.3}/10.77.0.200}/' hosts.yaml
	run train
	assert_failure 1
	assert_output --partial 'h3: cannot connect to 10.77.0.200 port 22'
}

@test "a host whose cable is pulled is named within its connect timeout" {
	lab link h2 down
	echo 'connect_timeout: 2s' >>hosts.yaml
	run train
	lab link h2 up
	assert_failure 1
	assert_output --partial 'h2: connection to 10.77.0.2 port 22 timed out after 2 s'
}

# Is a run stopped at once that waits for h2?
assert_stops() { # CONNECTION-STATE
	local pid status=0 began

	(exec lab run -- "$DSTRAIN" run "$recipe" --hosts hosts.yaml --run-dir "$1" >out 2>&1 3>&-) &
	pid=$!
	until_true waits_for_h2 "$1" || { cat out; kill -9 $pid; return 1; }
	began=${EPOCHREALTIME/./}
	kill -TERM $pid
	wait $pid || status=$?
	echo "ended with $status after $((${EPOCHREALTIME/./} - began)) us"
	cat out
	[ $status = 143 ] && [ $((${EPOCHREALTIME/./} - began)) -lt 25000000 ] && grep -q 'aborted' out
}

waits_for_h2() {
	lab run -- ss -Htn state "$1" dst 10.77.0.2:22 | grep -q .
}

@test "a stop does not wait for a host that does not answer" {
	echo 'connect_timeout: 30s' >>hosts.yaml
	lab link h2 down
	ended=0
	assert_stops syn-sent || ended=$?
	lab link h2 up
	assert_equal $ended 0
	sshd=$(sshd_of h2)
	kill -STOP "$sshd"
	until_true grep -q '^State:.T' "/proc/$sshd/status"
	assert_stops established || ended=$?
	kill -CONT "$sshd"
	assert_equal $ended 0
}

@test "an unwritable cache directory is reported" {
	lab exec h1 sh -c 'rm -rf /root/.cache && touch /root/.cache'
	run train
	lab exec h1 sh -c 'rm /root/.cache'
	assert_failure 1
	assert_output --partial 'h1: '
	assert_output --partial '/root/.cache'
	assert_output --partial 'make it writable, or move the cache with env: {XDG_CACHE_HOME'
}

@test "another dstrain on the host is refused with both versions" {
	train --quiet
	lab exec h1 sh -c "for f in /root/.cache/dstrain/bin/*/dstrain; do
		size=\$(stat -c %s \$f) && printf x | dd of=\$f bs=1 seek=\$((size - 1)) conv=notrunc 2>/dev/null
	done"
	run user run "$recipe" --hosts hosts.yaml --run-dir again
	lab exec h1 rm -rf /root/.cache
	assert_failure 1
	assert_output --partial 'dstrain version mismatch: the host runs release '
	assert_output --partial "; if the cached binary was modified, remove '/root/.cache/dstrain/bin/"
}

@test "the same data under two names is found on the hosts" {
	cp "$BATS_FILE_TMPDIR/train.csv" "one more.csv"
	train --quiet --set "data.test=$PWD/one more.csv"
}

@test "each file of a list of data files is sent" {
	head -c $((3073 * 40)) /dev/zero >one
	head -c $((3073 * 20)) /dev/zero >two
	printf 'data: {format: cifar10, train: [one, two]}\nmodel: softmax\ntrain: {steps: 2, batch: 16}\n' >list.yaml
	run user run list.yaml --hosts hosts.yaml --run-dir run
	assert_success
	assert_output --partial '60 training and 0 test samples'
}

@test "damaged data in a host's cache is not trained on, and sent again" {
	train --quiet
	lab exec h2 sh -c 'for f in /root/.cache/dstrain/data/*; do tr 0-4 5-9 <$f >/tmp/x; cat /tmp/x >$f; done'
	run user run "$recipe" --hosts hosts.yaml --run-dir again
	assert_failure 1
	assert_output --regexp "rank [1-3] on 'h2': cached file '/root/.cache/dstrain/data/[0-9a-f]+' was corrupt and has been removed; run again to upload it"
	user run "$recipe" --hosts hosts.yaml --run-dir again --quiet
	assert_equal "$(losses again)" "$(losses run)"
}

@test "a login shell that runs nothing is quoted" {
	lab exec h2 sh -c 'sed "s#^\(root:.*:\).*#\1/usr/sbin/nologin#" /etc/passwd >/tmp/passwd; mount --bind /tmp/passwd /etc/passwd'
	run train
	lab exec h2 umount /etc/passwd
	assert_failure 1
	assert_output --partial "h2: This account is currently not available. (the remote command: exit status 1)"
}

@test "a cache directory mounted with noexec is reported" {
	lab exec h2 sh -c 'rm -rf /root/.cache; mkdir /root/.cache; mount -t tmpfs -o noexec none /root/.cache'
	user run "$REPO/recipes/synthetic-mlp.yaml" --hosts hosts.yaml --run-dir noexec 2>noexec.out || true
	run user hosts check --hosts hosts.yaml
	lab exec h2 umount /root/.cache
	grep -q "error: .*'h2' could not be started .*noexec" noexec.out || fail "$(cat noexec.out)"
	assert_failure 1
	assert_output --regexp "problem h2: cannot run dstrain on this host: .*Permission denied; fix: .*noexec"
}

@test "a login shell that talks, and one that is not bash, do no harm" {
	lab exec h1 sh -c 'echo "echo welcome to h1; echo oops >&2" >/root/.bashrc'
	lab exec h1 tee -a /root/.bashrc <<<"printf '\e[5 q'" # no newline follows
	train --quiet
	lab exec h1 rm /root/.bashrc
}

@test "hosts without names keep the numbers that a links file or a run has for them" {
	sed -i -E '/^  h[34]:/d; s/^  h[12]:/  -/' hosts.yaml
	printf 'from,to,bandwidth_mbps\n0,1,100\n1,0,100\n' >links.csv
	user plan "$recipe" --hosts hosts.yaml --links links.csv --compute 1ms
	train --quiet --links links.csv --set train.steps=2
	user resume run --quiet --hosts hosts.yaml --set plan.links=none --set train.steps=4
	assert_equal "$(sed -n 's/.*- name: //p' run/hosts.yaml | xargs)" "0 1"
}

@test "a killed worker ends the run with status 3, its host's name, and nothing left behind" {
	for client in libssh2 openssh; do
		connect_with $client
		train_long
		lab exec h3 kill -9 "$(worker_of 2 run)"
		began=$SECONDS
		status=0
		wait $pid || status=$?
		assert_equal $status 3
		[ $((SECONDS - began)) -le 50 ] # the ranks themselves would wait for a minute
		grep -q "rank 2 on 'h3' was killed by SIGKILL" out
		grep -q 'dstrain resume run' out
		no_worker_anywhere
		rm -r run
	done
}

# The silence lasts 3 s; the ranks themselves would wait for a minute.
@test "a host that falls silent ends the run within seconds, with status 3, however many ranks it has" {
	sed -i 's/^  h2: {/&slots: 6, /' hosts.yaml
	train_long
	lab link h2 down
	began=${EPOCHREALTIME/./}
	status=0
	wait $pid || status=$?
	took=$((${EPOCHREALTIME/./} - began))
	lab link h2 up
	assert_equal $status 3
	[ $took -lt 50000000 ] || fail "after $took us"
	grep -q "'h2'" out
	until_true no_worker_on h1
}

# Packets between the user and a host are lost for two seconds, and no end of the link is told. $lasted:
# microseconds, which can be many more on a busy machine.
lose_packets() { # HOST
	local lab from place

	lab=$(lab env | sed -n 's/.*LAB_CTL=\(.*\)\.ctl$/\1/p')
	for place in ctl "$1"; do
		ip -n "$lab.$place" rule add pref 200 lookup local
		ip -n "$lab.$place" rule del pref 0
	done
	from=${EPOCHREALTIME/./}
	ip -n "$lab.ctl" rule add pref 100 iif eth0 from "$(address_of "$1")" blackhole
	ip -n "$lab.$1" rule add pref 100 iif eth0 blackhole
	sleep 2
	for place in ctl "$1"; do
		ip -n "$lab.$place" rule del pref 100
	done
	lasted=$((${EPOCHREALTIME/./} - from))
	for place in ctl "$1"; do
		ip -n "$lab.$place" rule add pref 0 lookup local
		ip -n "$lab.$place" rule del pref 200
	done
}

address_of() { # HOST
	sed -n "s/^  $1: {address: \([0-9.]*\).*/\1/p" hosts.yaml
}

continues_or_ended() { # STEPS
	! kill -0 $pid || [ "$(grep -c '"kind":"step"' run/metrics.jsonl)" -gt "$1" ]
}

@test "a link that loses all packets for two seconds does not end a run" {
	for _ in 1 2 3 4 5; do
		rm -rf run
		train_long
		lose_packets h2
		until_true continues_or_ended $(($(grep -c '"kind":"step"' run/metrics.jsonl) + 20))
		kill -INT $pid || true
		status=0
		wait $pid || status=$?
		cat out
		[ $lasted -gt 2500000 ] || break
	done
	assert_equal $status 130
}

@test "a worker that hangs before its first message is ended" {
	train --quiet
	echo 'connect_timeout: 5s' >>hosts.yaml
	lab exec h2 sh -c 'for f in /root/.cache/dstrain/bin/*/dstrain; do
		size=$(stat -c %s $f); printf "#!/bin/sh\nkill -STOP \$\$\n" >$f; truncate -s $size $f; done'
	ended=0
	user run "$recipe" --hosts hosts.yaml --run-dir again 2>said || ended=$?
	cat said
	run -1 lab exec h2 sh -c 'ps -A -o stat= | grep T'
	lab exec h2 rm -rf /root/.cache
	assert_output ''
	assert_equal $ended 3
	grep -q "rank 1 on 'h2' did not respond for 5 seconds" said
}

@test "a stalled upload ends the run, and leaves nothing on the host" {
	user run "$recipe" --hosts hosts.yaml --run-dir first --quiet # so that only h2 needs the program
	lab exec h2 rm -rf /root/.cache
	lab rate h2 2mbit
	user run "$recipe" --hosts hosts.yaml --run-dir run >said 2>&1 3>&- &
	orchestrator=$!
	until_true grep -q "h2: .* sent" said
	lab rate h2 1kbit
	began=$SECONDS
	ended=0
	wait $orchestrator || ended=$?
	lab rate h2 none
	cat said
	assert_equal $ended 1
	# 30 s without a piece; what the kernels still had room for may count as one more piece first
	[ $((SECONDS - began)) -le 90 ]
	grep -q "h2: writing '/root/.cache/dstrain/bin/" said
	until no_shell_on h2; do
		[ $((SECONDS - began)) -le 150 ]
		sleep 0.5
	done
}

# Nothing that was started over SSH is left on a host.
no_shell_on() {
	! lab exec "$1" sh -c 'ps -A -o comm=' | grep -vE '^(sshd(-session|-auth)?|sh|ps)$'
}

@test "when the user's machine is gone, no worker is left on any host" {
	for client in libssh2 openssh; do
		connect_with $client
		train_long
		kill -9 $pid
		wait $pid || true
		no_worker_anywhere
		rm -r run
	done
}

@test "a worker's command line contains no secret or address" {
	train_long
	run -0 lab exec h1 sh -c "tr '\\0' ' ' </proc/$(worker_of 0 run)/cmdline"
	kill -INT $pid
	wait $pid || true
	assert_output --regexp '^/root/.cache/dstrain/bin/[0-9a-f]{64}/dstrain worker ?$'
}
