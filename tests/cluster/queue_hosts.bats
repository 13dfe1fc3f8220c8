#!/usr/bin/env bats
# A queue on hosts of a lab, which others use, too, and which come and go.

load ../support/lab

setup_file() {
	printf 'racks: {r1: 3}\n' >"$BATS_FILE_TMPDIR/three.yaml"
	lab_up "$BATS_FILE_TMPDIR/three.yaml"
}

queue() {
	XDG_STATE_HOME=$PWD/state user queue "$@" 3>&-
}

# Somebody else's queue: the same user, on another machine.
other() {
	XDG_STATE_HOME=$PWD/other unshare --uts sh -c 'hostname other && exec "$@"' - lab run -- "$DSTRAIN" queue "$@" 3>&-
}

says() { # PATTERN COMMAND...
	local pattern=$1

	shift
	"$@" | grep -E "$pattern"
}

endless=(--hosts hosts.yaml --quiet --set train.steps=1000000 --set train.eval_every=0 --set checkpoint.every=5000
	--set fault.compute=20ms)

@test "queues of several users share hosts, and a plain run says who uses them" {
	other add recipe.yaml "${endless[@]}" --hosts hosts.yaml --ranks 3..3
	until_true says 'training +3 of 3' other
	queue add recipe.yaml "${endless[@]}" --ranks 1..3
	until_true says 'waiting +0 of 3 .*is in use by' queue
	run user run recipe.yaml --hosts hosts.yaml --run-dir plain
	assert_success
	assert_output --partial "'h1' is also running dstrain jobs of root@other (1 slot)"
	other rm 1
	until_true says 'training +3 of 3' queue
	queue rm 1
	until_true eval '! says small queue'
}

@test "a job on hosts keeps training when the server is killed" {
	local server

	queue add recipe.yaml "${endless[@]}" --ranks 3 --run-dir out
	until_true says 'training +3 of 3' queue
	read -r server _ <state/dstrain/queue/serve.lock.holder
	kill -9 "$server"
	queue add --quiet --hosts hosts.yaml -- true
	until_true says '^ *2 .*(none is free|waiting)' queue
	until_true eval '! says ask queue'
	until_true has_steps out "$(($(grep -c '"kind":"step"' out/metrics.jsonl) + 20))"
	refute grep -q '"yield"' state/dstrain/queue/journal*
	queue rm 1 2
	until_true eval '! says small queue'
}

@test "a job begins without a host that does not answer, and grows once it does" {
	lab link h3 down
	queue add recipe.yaml "${endless[@]}" --ranks 1..3
	until_true says 'training +2 of 3' queue
	lab link h3 up
	until_true says 'training +3 of 3' queue
	queue rm 1
	until_true eval '! says small queue'
}

@test "the queue tells which host a run has to do without" {
	lab exec h2 sh -c 'mkdir -p /root/.cache && mount -t tmpfs -o size=100k none /root/.cache'
	queue add recipe.yaml "${endless[@]}" --ranks 1..3
	until_true says 'training +3 of 3 .*training without h2' queue
	queue rm 1
	until_true eval '! says small queue'
}

@test "two queues that start jobs at the same time never share a slot" {
	local step='mkdir inside || touch shared; sleep 0.3; rmdir inside; echo >>ran'

	queue add --quiet --hosts hosts.yaml -- sh -c "$step" &
	other add --quiet --hosts hosts.yaml -- sh -c "$step"
	wait $!
	until_true says ' done ' queue
	until_true says ' done ' other
	assert_equal "$(wc -l <ran)" 2
	refute [ -e shared ]
}

@test "a launched program on hosts is retried only after its old workers have ended" {
	local worker

	cat >launch.yaml <<-'END'
		name: launched
		launch: {command: [sh, -c, 'mkdir /tmp/first || exit 0; sleep 1000']}
	END
	mkdir program
	DSTRAIN_SSH_CONFIG=$LAB_DIR/$LAB_NAME/ssh_config queue add launch.yaml --quiet --hosts h1 \
		--set launch.directory=program --retries 1 --run-dir out
	until_true lab exec h1 test -e /tmp/first
	worker=$(workers_on h1)
	# shellcheck disable=SC2086 # a list of pids
	lab exec h1 kill -STOP $worker
	kill -9 "$("$DSTRAIN" status out --json | sed -nE 's/^  "pid": ([0-9]+),/\1/p')"
	until_true says "waiting for the job's old workers on h1" queue --json
	says '"attempts": 1' queue --json
	# shellcheck disable=SC2086
	lab exec h1 kill -CONT $worker
	until_true says ' done ' queue
	says '"attempts": 2' queue --json
}
