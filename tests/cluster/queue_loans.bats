#!/usr/bin/env bats
# A queue that owns h1, and borrows h2 and h3.
# shellcheck disable=SC2016  # single-quoted text is expanded on the hosts

load ../support/lab

setup_file() {
	printf 'racks: {r1: 3}\n' >"$BATS_FILE_TMPDIR/loans.yaml"
	lab_up "$BATS_FILE_TMPDIR/loans.yaml"
}

setup() {
	lab_setup
	{ echo 'ConnectTimeout 5' && cat "$LAB_DIR/$LAB_NAME/ssh_config"; } >ssh_config
	export DSTRAIN_SSH_CONFIG=$PWD/ssh_config
	journal=state/dstrain/queue/journal.jsonl
}

teardown() {
	tail -n 20 state/dstrain/queue/{serve.log,jobs/*/log} || true
	queue rm 1-9 || true
	until_true eval '! shows stopping'
}

queue() {
	XDG_STATE_HOME=$PWD/state user queue --quiet "$@" 3>&-
}

shows() { # PATTERN
	sleep 0.2
	queue | grep -E "$1"
}

add() { # [FLAGS]
	queue add recipe.yaml --hosts h1 --set train.steps=1000000 --set train.eval_every=0 --set fault.compute=100ms "$@"
}

# Sets $server. The journal's lock keeps the server from being suspended while it holds that lock.
suspend_server() {
	read -r server _ <state/dstrain/queue/serve.lock.holder
	{
		flock 7
		kill -STOP "$server"
		until_true grep '^State:.T' "/proc/$server/status"
	} 7>>state/dstrain/queue/lock
}

trains_on() { # RUN HOST
	grep '"kind":"members"' "$1/metrics.jsonl" | tail -n 1 | grep "\"$2\""
}

@test "loans outlast the server of an empty queue, and both commands can be repeated" {
	local first

	queue lend h2,h3
	queue lend h2,h3 --json | grep '"h3"'
	assert_equal "$(wc -l <"$journal")" 2
	queue add -- true
	until_true shows ' done '
	sed -i -E '/"job":1/s/"at":[0-9.]+/"at":1/' "$journal"
	queue add -- true
	until_true eval '! grep \"job\":1 "$journal"' # the server has pruned it, and exits
	first=$(queue reclaim 1)
	assert_equal "$(queue reclaim 1)" "$first"
	assert_equal "$(queue reclaim "$first")" "$first"
	shows 'lent +0 of 1 +0.00 +affects no job'
	run -1 queue reclaim 3
	assert_line 'dstrain: error: reclaimed 2 of 3 hosts; no other host is on loan'
	assert_line h2
	assert_line h3
	queue lend h3
	assert_equal "$(queue reclaim 1)" h3
}

@test "a wrong address can be corrected, a name keeps its settings, and an unknown host delays no other" {
	echo 'hosts: {h2: {port: 2222}}' >wrong.yaml
	queue lend wrong.yaml
	run -3 queue reclaim h2 --timeout 1s
	shows 'reclaiming .*not yet found free'
	queue lend h2:4
	run -2 queue reclaim h2,h3
	assert_line h2
	queue lend h2
	shows 'h2 +lent +0 of 4'
}

@test "a failed job cannot resume on a host that has since been lent" {
	queue add --hosts h2 -- false
	until_true shows ' failed '
	queue lend h2
	run -2 queue resume 1
	assert_output --partial 'on loan'
}

@test "invalid loans and reclaims change nothing" {
	queue lend h2
	queue add --hosts h1 -- sleep 1000
	run -2 queue lend h3,h1
	assert_output --partial 'one of the --hosts of job 1'
	run -2 queue lend h2:4
	assert_output --partial 'on loan with other settings'
	run -2 queue lend local:2
	run -2 queue reclaim h3
	assert_output --partial "'h3': it was never lent"
	run -2 queue add recipe.yaml --hosts h1,h2
	assert_output --partial "host 'h2' is on loan"
	chown nobody state/dstrain/queue
	run -2 queue reclaim 1
	assert_output --partial 'only the owner'
	assert_equal "$(grep -c '"job":0' "$journal")" 1
}

@test "a reclaim shrinks a job before it pauses another, and survives a killed server" {
	add --ranks 1..2 --run-dir elastic
	until_true shows 'training +1 of 1'
	queue lend h2
	until_true trains_on elastic h2
	grep -q '"why":"resized by the queue with a loan"' elastic/metrics.jsonl
	queue lend h3
	add --run-dir rigid --set 'model.hidden=[8192]' # its checkpoints go to the host's store
	until_true has_steps rigid 2
	shows '^h3 +lent +1 of 1 +1.00 +pauses job 2'
	assert_equal "$(queue reclaim 1)" h2
	no_worker_on h2
	refute grep '"yield"' "$journal"
	assert_equal "$(lab exec h2 find /tmp/dstrain-slots -name 'claim,*')" ''

	suspend_server
	run -1 queue reclaim 2 --timeout 0.1s --json
	assert_output --partial 'job 2 has not left it yet'
	kill -9 "$server"
	assert_equal "$(queue reclaim 2 | xargs)" 'h2 h3'
	no_worker_on h3
	until_true grep -q 'the queue has paused this job: h3 is being reclaimed' state/dstrain/queue/jobs/2/log
	queue lend h2
	until_true has_steps rigid "$(($(grep -c '"kind":"step"' rigid/metrics.jsonl) + 2))"
	assert_equal "$(grep -ho '"kind":"step","step":[0-9]*' rigid/metrics.jsonl | sort | uniq -d)" ''
}

@test "a script resumes from the file that it saved on a loan, and other jobs refuse loans" {
	mkdir program
	cat >program/train.sh <<-'END'
		[ ! -e saved.pt ] || exec grep h2 saved.pt
		setsid sleep 4321 >/dev/null 2>&1 &
		trap 'hostname >saved.pt; exit 143' TERM
		touch /tmp/began
		while sleep 0.1 || true; do :; done
	END
	printf 'name: script\nlaunch: {command: [sh, train.sh], directory: program}\n' >script.yaml
	queue add --hosts h1 -- sleep 1000
	queue lend h2
	add --no-loans
	queue add --hosts h1 -- true
	queue add script.yaml --hosts h1
	until_true lab exec h2 test -e /tmp/began
	assert_equal "$(queue reclaim h2)" h2
	no_worker_on h2
	refute lab exec h2 pgrep -x sleep
	queue lend h3
	until_true shows 'script +done'
	refute grep '"start","job":[23]' "$journal"
}

@test "a reclaim kills the workers that wait for a dead orchestrator" {
	queue add --hosts h1 -- sleep 1000
	queue lend h2
	add --ranks 1 --orphans 10m --run-dir out
	until_true has_steps out 2
	suspend_server
	kill -9 "$("$DSTRAIN" status out --json | sed -nE 's/^  "pid": ([0-9]+),/\1/p')"
	until_true grep '"orphans":true' "$journal"
	refute no_worker_on h2
	run queue reclaim 1
	kill -CONT "$server"
	assert_success
	assert_output h2
	no_worker_on h2
}

@test "an unreachable host is chosen last, and is printed only once it answers" {
	queue lend h2,h3
	lab link h2 down
	assert_equal "$(queue reclaim 1)" h3
	run -3 --separate-stderr queue reclaim 2 --timeout 1s
	assert_output h3
	shows '^h2 +reclaiming'
	lab link h2 up
	assert_equal "$(queue reclaim 2 | xargs)" 'h2 h3'
}

@test "a run that shrinks to this machine has its checkpoint, and closes its connections" {
	queue lend h2,h3
	add --hosts local:1 --ranks 1..3 --run-dir out --set 'model.hidden=[8192]' --set checkpoint.every=1
	until_true trains_on out h2
	until_true has_steps out 3
	assert_equal "$(queue reclaim h2,h3 | xargs)" 'h2 h3'
	compgen -G 'out/checkpoints/step-*'
	until_true eval '! lab exec h2 pgrep -f root@notty'
}

@test "jobs of earlier releases and jobs with data on their hosts stay off loans" {
	queue add --hosts h1 -- sleep 1000
	add
	sed -i 's/"most_with_loans":1,//' "$journal"
	printf 'name: bound\ndata: {format: csv, train: a.csv, where: hosts}\nmodel: {preset: mlp}\n' >bound.yaml
	queue add bound.yaml --hosts h1
	queue lend h2
	add
	until_true grep '"start","job":4' "$journal"
	refute grep '"start","job":[23]' "$journal"
}

@test "a run leaves a slow host whose newest checkpoints have no other copy yet" {
	queue add --hosts h1 -- sleep 1000
	queue lend h2,h3
	add --ranks 1..2 --run-dir out --set 'model.hidden=[16384]' --set checkpoint.every=1
	until_true has_steps out 1
	lab rate h2 20mbit
	until_true has_steps out 6
	assert_equal "$(queue reclaim h2)" h2
	no_worker_on h2
	until_true eval 'ls out/checkpoints | grep -E "^step-([5-9]|[0-9]{2,})$"'
}
