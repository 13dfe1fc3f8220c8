#!/usr/bin/env bats
# Dependencies and retries of queued jobs, and their guarantees when processes are killed.
# shellcheck disable=SC2154,SC2016 # names of dstrain.bash; expansion by the jobs

load ../../support/queue

@test "prepare, train and evaluate run in order, with data that does not exist at the add" {
	cat >prepare.sh <<-'END'
		until [ -e go ]; do sleep 0.1; done
		for part in 1 2; do
			awk 'BEGIN { print "a,label"; for (i = 0; i < 100; i++) print i % 2 "," i % 2 }' >part-$part.csv
		done
	END
	cat >table.yaml <<-'END'
		name: table
		hosts: local:1
		data: {format: csv, train: "part-*.csv", test: test.csv}
		model: softmax
		train: {epochs: 1, batch: 10}
	END
	printf 'a,label\n0,0\n1,1\n' | tee part-1.csv >test.source # a stale part must not fix the pattern
	run queue add table.yaml
	assert_failure 2
	prepare=$(queue add -- sh prepare.sh)
	copy=$(queue add --after "$prepare" -- cp test.source test.csv)
	train=$(queue add table.yaml --after "$prepare" --after "$copy" --run-dir out)
	queue add --after "$train" -- ./dstrain eval out
	wait_for 20 are running waiting waiting waiting
	run -0 queue
	assert_line --regexp '^id .* after +attempts +reason$'
	assert_line --regexp '^ 3 +table +waiting .* 1-2 +0 +waiting for job 2'
	assert_equal "$(job_field 3 after)" "[1, 2]"
	touch go
	wait_for 60 are "done done done done"
	assert_equal "$(member out step)" 20
}

@test "dependents of a failed job wait until it succeeds, and those of a removed job never run" {
	queue add --quiet --retries 1 -- sh -c 'date +%s%N >>attempts; [ -e fixed ]'
	queue add --quiet --after 1 -- sh -c 'echo 2 >>ran'
	queue add --quiet --after 2 -- sh -c 'echo 3 >>ran'
	queue add --quiet --after 2 -- sh -c 'echo 4 >>ran'
	queue add --quiet --after 1,4 -- sh -c 'echo 5 >>ran'
	wait_for 20 are failed blocked blocked blocked blocked
	mapfile -t times <attempts
	assert_equal "${#times[@]} $(job_field 1 attempts) $(job_field 1 why)" "2 2 exit status 1"
	assert [ $((times[1] - times[0])) -ge 1000000000 ] # back-off
	assert_equal "$(job_field 3 why)" "depends on job 1, which failed; to retry: dstrain queue resume 1"
	wait_for 10 nothing_runs
	refute [ -e ran ]
	queue rm 4
	run queue add --after 4 -- true
	assert_failure 2
	assert_output --partial "--after: no job '4' in the queue"
	touch fixed
	queue resume 1
	wait_for 20 are "done done done blocked"
	assert_equal "$(xargs <ran)" "2 3"
	assert_equal "$(job_field 5 why)" "depends on job 4, which was removed; this job will never start"
	run -0 queue resume 5
	assert_output --partial "job 5 cannot start, because it depends on job 4"
}

@test "an old job stays in the journal while a paused job depends on it" {
	add_gate
	queue add --quiet -- true
	queue add --quiet --after 1 -- touch ran
	queue pause 3
	touch go
	wait_for 20 are "done done paused"
	wait_for 10 nothing_runs
	sed -i -E 's/"at":[0-9]+/"at":1000/' state/dstrain/queue/journal.jsonl
	queue add --quiet -- true
	wait_for 20 are paused "done"
	wait_for 10 nothing_runs
	assert_equal "$(cd state/dstrain/queue/jobs && echo *)" "1 3 4"
	queue resume 3
	wait_for 20 test -e ran
}

@test "the user's files in a job's directory outlast the job, and the reuse of its number" {
	jobs=state/dstrain/queue/jobs
	queue add --quiet -- true
	wait_for 20 are "done"
	wait_for 10 nothing_runs
	touch $jobs/1/{environment.yml,my-hosts.yaml,notes}
	sed -i -E 's/"at":[0-9]+/"at":1000/' state/dstrain/queue/journal.jsonl
	queue add --quiet -- true
	wait_for 20 are "done"
	wait_for 10 nothing_runs
	assert_equal "$(cd $jobs/1 && echo *)" "environment.yml my-hosts.yaml notes"
	rm state/dstrain/queue/journal.jsonl
	assert_equal "$(queue add --quiet -- true)" 1
	wait_for 20 are "done"
	assert test -e $jobs/1/notes
}

trains_in() { # ATTEMPT
	[ "$(job_field 1 attempts)" = "$1" ] && is_state out training
}

@test "a retry resumes the run whose orchestrator was killed, and a stop is not a failure" {
	queue add recipe.yaml --quiet --run-dir out --retries 1 "${endless[@]}"
	wait_for 60 has_checkpoint out
	./dstrain stop out --now
	wait_for 60 are paused
	assert_equal "$(job_field 1 failures)" 0
	queue resume 1
	for attempt in 2 3; do
		wait_for 60 trains_in "$attempt"
		kill -9 "$(member out pid)"
	done
	wait_for 60 are failed
	assert_equal "$(job_field 1 why)" "the orchestrator was killed by signal 9 (Killed)"
	assert_equal "$(grep -c 'resuming from step' state/dstrain/queue/jobs/1/log)" 2
}

@test "with --orphans, a job whose orchestrator was killed continues with its workers" {
	queue add recipe.yaml --quiet --run-dir out --ranks 2 --orphans 5m "${endless[@]}" \
		--set checkpoint.every=1000000
	wait_for 60 has_steps out 10
	before=$(workers)
	kill -9 "$(member out pid)"
	wait_for 60 trains_in 2
	wait_for 60 grep -q "reconnected to 2 workers" state/dstrain/queue/jobs/1/log
	# shellcheck disable=SC2086 # a list of pids
	assert kill -0 $before
	queue rm 1
	wait_for 60 are
}

# Each execution holds a lock that its children inherit. The first one of "flaky" fails, and leaves a
# child in another session.
write_step() {
	cat >step.sh <<-'END'
		exec 9>lock
		flock -n 9 || echo "overlap" >>executions
		echo "$1" >>executions
		[ "$1" = flaky ] && mkdir failed 2>/dev/null || exit 0
		setsid sh -c 'touch detached; exec sleep 100' &
		until [ -e detached ]; do sleep 0.05; done
		[ -z "${2:-}" ] || wait
		exit 1
	END
}

@test "an attempt ends the children of an attempt whose job process was killed" {
	write_step
	queue add --quiet -- sh step.sh flaky hangs
	wait_for 20 test -e detached
	kill -9 "$(holder_of jobs/1/lock)"
	wait_for 30 are "done"
	assert_equal "$(xargs <executions)" "flaky flaky"
}

has_ended() { # JOB
	grep -q "\"event\":\"end\",\"job\":$1,.*\"status\":0}" state/dstrain/queue/journal.jsonl
}

# After the adds, no queue command runs until the chain has ended: the queue must recover by itself.
crash_at() { # WRITE
	mkdir "at$1"
	cd "at$1" || return
	ln -s ../dstrain .
	write_step
	export XDG_STATE_HOME=$PWD/state KILL_AT=$1 KILL_COUNT=$PWD/go/count LD_PRELOAD=$PWD/../kill.so
	add_gate
	queue add --quiet --after 1 -- sh step.sh prepare
	queue add --quiet --after 2 --retries 1 -- sh step.sh flaky
	queue add --quiet --after 3 -- sh step.sh evaluate
	wait_for 60 test -e state/dstrain/queue/jobs/1/hosts.yaml
	mkdir go # starts the chain, and the count of writes
	wait_for 120 has_ended 4 || cat state/dstrain/queue/{journal.jsonl,serve.log}
	echo "$(xargs <executions), $(($(wc -c <go/count) >= ${1%-}))" >../"result$1"
}

@test "each job of a chain succeeds exactly once, whichever journal write kills its writer" {
	local at crashes=()

	gcc -shared -fPIC -O2 -o kill.so "$REPO/tests/support/kill.c"
	for at in {1..9}{,-}; do # with "-", half of the line is written
		crash_at "$at" 3>&- &
		crashes+=($!)
	done
	wait "${crashes[@]}"
	for at in {1..9}{,-}; do
		assert_equal "$at: $(cat "result$at")" "$at: prepare flaky flaky evaluate, 1"
	done
}

@test "a killed server restarts without a command, while no job runs" {
	mkdir -p "slots/claim,1,0,$EPOCHSECONDS,ada@host"
	queue add --quiet -- touch ran
	wait_for 20 eval 'job_field 1 why | grep ada@host'
	kill -9 "$(holder_of serve.lock)"
	rmdir slots/claim,*,ada@host
	wait_for 30 test -e ran
}

@test "the queue's locks name their host, and a pid from another machine gets no signal" {
	queue add --quiet -- sh -c 'touch began; until [ -e go ]; do sleep 0.1; done'
	wait_for 20 test -e began
	(ulimit -n 64 && exec sleep 600) 3>&- & # `queue add` would replace so restricted a server
	bystander=$!
	for record in state/dstrain/queue/{serve.lock,jobs/1/lock}.holder; do
		assert_equal "$(cut -d ' ' -f 5 "$record")" "$(hostname)"
		echo "$bystander $(cut -d ' ' -f 22 /proc/$bystander/stat) boot pid:[1] login7" >"$record"
	done
	queue rm 1
	queue add --quiet -H local:2 -- touch ran
	wait_for 30 eval 'job_field 2 why | grep .' # the server has seen the removal
	touch go
	wait_for 30 test -e ran
	kill -USR1 $bystander
	wait $bystander || status=$?
	assert_equal "$(kill -l "$status")" USR1
}
