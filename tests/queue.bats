#!/usr/bin/env bats
# Many jobs on the same machines. With hosts: queue_hosts.bats
# shellcheck disable=SC2154 # names of dstrain.bash

load dstrain

queue() {
	DSTRAIN_SLOTS=$PWD/slots ./dstrain queue "$@" 3>&- # others may use this machine
}

# Succeeds if the jobs have these states, by number. Any such command starts the queue again.
are() { # STATES...
	local states

	sleep 0.1
	states=$(queue --json | sed -n 's/.*"state": "\(.*\)",/\1/p' | xargs)
	[ "$states" = "$*" ]
}

@test "two recipes wait for a command, follow one another, and leave nothing behind" {
	# shellcheck disable=SC2016 # expanded by the inner shell
	run queue add --hosts local:2 -- sh -c 'until [ -e go ]; do sleep 0.1; done; echo "$DSTRAIN_QUEUE_JOB" >ran'
	assert_success
	assert_line 1
	assert_line --partial "@reboot"
	queue add recipe.yaml --quiet
	queue add recipe.yaml --set name=second --quiet
	sed -i 's/epochs: 2/epochs: nonsense/' recipe.yaml # what is in the queue stays as it was
	wait_for 20 are running waiting waiting
	run queue
	assert_line --regexp "second +waiting +0 of 2 .*needs 2 slots, none is free"
	touch go
	wait_for 60 are "done done done"
	assert_equal "$(cat ran)" 1
	assert [ -e runs/small/result.json ]
	assert [ -e runs/second/result.json ]
	wait_for 10 nothing_runs
}

# The command that adds a job may be killed, too: then the job is in the queue, or not.
add_once() { # NAME
	queue add recipe.yaml --quiet --set name="$1" --set train.epochs=1 || true
	queue --json | grep -q "\"name\": \"$1\"" || queue add recipe.yaml --quiet --set name="$1" --set train.epochs=1
}

@test "a queue survives the death of whoever writes its journal, at each write" {
	local at

	gcc -shared -fPIC -O2 -o kill.so "$BATS_TEST_DIRNAME/kill.c"
	for at in 1 1- 2 3 4 4- 5 6; do # with "-", half of the line is written
		rm -rf state runs count
		export KILL_AT=$at KILL_COUNT=$PWD/count LD_PRELOAD=$PWD/kill.so
		add_once one
		add_once two
		wait_for 60 are "done done" || { queue; cat state/dstrain/queue/{journal.jsonl,serve.log} && false; }
		unset LD_PRELOAD
		assert_equal "$(echo runs/*)" "runs/one runs/two"
		wait_for 10 nothing_runs
		echo "write $at: $SECONDS s"
	done
}

@test "jobs that stretch make room, pause, go on, and are removed with a checkpoint" {
	queue add recipe.yaml --hosts local:2 --ranks 1..2 --quiet "${endless[@]}"
	wait_for 60 are training
	queue add recipe.yaml --hosts local:2 --ranks 1..2 --quiet "${endless[@]}"
	wait_for 60 are training training
	queue pause 1
	wait_for 60 are paused training
	queue resume 1
	wait_for 60 are training training
	queue rm 1 2
	wait_for 60 are
	has_checkpoint runs/small
	has_checkpoint runs/small-2
}

@test "the runs of a sweep share the hosts, and are complete the next time" {
	DSTRAIN_SLOTS=$PWD/slots run ./dstrain sweep recipe.yaml --parallel --set train.optimizer.lr=0.1,0.01 3>&-
	assert_success
	assert_line --regexp '^best +run +lr +state'
	assert_line --partial "lr=0.01: done"
	run ./dstrain sweep recipe.yaml --set train.optimizer.lr=0.1,0.01 --dry-run
	refute_output --partial new
	wait_for 10 nothing_runs
}

@test "errors say what to do" {
	run queue add
	assert_failure 2
	assert_output --partial "'dstrain queue add' needs a recipe, or a command after \`--\`"
	run queue add recipe.yaml --ranks 3..4
	assert_failure 2
	assert_output --partial "--ranks asks for at least 3 ranks, and the hosts have 2"
	run queue rm 5
	assert_failure 2
	assert_output --partial "no job '5' in the queue; see the numbers in \`dstrain queue\`"
	run queue cancel 5
	assert_failure 2
	assert_output --partial "no 'cancel' for a queue; use \`dstrain queue rm\`"
	run queue add -- recipe.yaml
	assert_failure 2
	assert_output --partial "no program 'recipe.yaml' in PATH; the file here is './recipe.yaml'"
	run queue --hosts local:2
	assert_failure 2
	queue add --quiet -- sh -c 'echo once >>ran; printf "1 %%\r\033[1mno such data\033[0m\n" >&2; exit 3'
	wait_for 20 are failed
	assert_equal "$(cat ran)" once
	run queue
	assert_output --regexp ' \?\[1mno such data\?\[0m$'
}

@test "add refuses a run directory that has files or belongs to another job" {
	mkdir -p results project/logs
	touch results/thesis.txt project/recipe.yaml project/logs/mine.log
	for dir in results project; do
		run queue add recipe.yaml --run-dir "$dir"
		assert_failure 2
		assert_output --partial "'$dir' is not empty; choose another directory"
	done
	run ./dstrain run recipe.yaml --run-dir project
	assert_failure
	assert [ -e project/logs/mine.log ]
	queue add --quiet --hosts local:2 -- sh -c 'until [ -e go ]; do sleep 0.1; done'
	queue add recipe.yaml --quiet --run-dir out
	run queue add recipe.yaml --run-dir out
	assert_failure 2
	assert_output --partial "'out' is the run directory of job 2"
	touch go
	wait_for 60 are "done done"
	wait_for 10 nothing_runs
}

@test "a job neither removes nor resumes what appears in its run directory after the add" {
	queue add --quiet --hosts local:2 -- sh -c 'until [ -e go ]; do sleep 0.1; done'
	queue add recipe.yaml --quiet --run-dir results
	queue add recipe.yaml --quiet --run-dir other
	mkdir results
	touch results/thesis.txt results/metrics.jsonl
	./dstrain run recipe.yaml --quiet --run-dir other --set train.epochs=1
	before=$(find results other -type f -exec cksum {} + | sort)
	touch go
	wait_for 60 are "done failed failed"
	queue resume 2 3
	wait_for 60 are "done failed failed"
	run queue --json
	assert_line --partial "results' is not empty"
	assert_equal "$(find results other -type f -exec cksum {} + | sort)" "$before"
	wait_for 10 nothing_runs
}

@test "a job that restarts without a checkpoint removes only its own results" {
	queue add recipe.yaml --quiet --run-dir out --set train.optimizer.lr=1e30
	wait_for 60 are failed
	echo "first start" | tee out/notes.txt >>out/metrics.jsonl
	queue resume 1
	wait_for 60 are failed
	run queue --json
	refute_output --partial "choose another"
	assert_equal "$(cat out/notes.txt)" "first start"
	refute grep "first start" out/metrics.jsonl
	wait_for 10 nothing_runs
}
