#!/usr/bin/env bats
# Many jobs on the same machines. With hosts: queue_hosts.bats
# shellcheck disable=SC2154 # names of dstrain.bash

load ../../support/lean
load ../../support/queue

@test "a narrow terminal shows the crontab entry on one line" {
	run -0 script -qec "stty cols 40; ./dstrain queue add --hosts local:1 -- true" /dev/null </dev/null
	assert_line --regexp '^ *@reboot .* queue serve'
	wait_for 60 are 'done'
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
	run -0 queue
	assert_line --regexp "second +waiting +0 of 2 .*needs 2 slots, but none is free"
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

	gcc -shared -fPIC -O2 -o kill.so "$REPO/tests/support/kill.c"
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

@test "elastic jobs make room, pause, resume, and are removed with a checkpoint" {
	queue add recipe.yaml --hosts local:2 --ranks 1..2 --quiet "${endless[@]}"
	wait_for 60 are training
	queue add recipe.yaml --hosts local:2 --ranks 1..2 --quiet "${endless[@]}"
	wait_for 60 are training training
	run -1 ./dstrain resize runs/small --hosts local:2
	assert_output --partial "it is job 1 of a queue, which assigns its slots"
	run -1 ./dstrain resize runs/small-2 --ranks 2..2
	queue pause 1
	wait_for 60 are paused training
	queue resume 1
	wait_for 60 are training training
	queue rm 1 2
	wait_for 60 are
	has_checkpoint runs/small
	has_checkpoint runs/small-2
}

@test "the policy outlives the server, and aryl starts the shortest job first" {
	assert_equal "$(queue policy)" least
	queue policy aryl
	run -2 queue policy aril
	assert_output --regexp "unknown policy 'aril'.*aryl"
	run -2 queue policy fifo aryl
	run -2 queue policy --duration 1h
	add_gate
	wait_for 20 are running
	for hours in 3 1 2; do
		queue add --quiet --duration "${hours}h" -- sh -c "echo $hours >>order"
	done
	touch go
	wait_for 60 are "done done done done"
	assert_equal "$(xargs <order)" "1 2 3"
	wait_for 10 nothing_runs
	assert_equal "$(queue policy --json | json 'it["policy"]')" aryl
	echo sjf >state/dstrain/queue/policy
	assert_equal "$(queue policy)" sjf
	echo nonsense >state/dstrain/queue/policy
	run -1 queue policy
	assert_output --partial "names no policy"
	run -1 queue add -- true
	assert_output --partial "names no policy"
	run -0 queue
	assert_output --partial "the queue uses its default policy"
	assert_equal "$(queue policy fifo)" fifo
}

is_measured() { # RANKS
	job_field 2 step_times 2>/dev/null | grep -q "'ranks': $1, [^}]*measured"
}

@test "an elastic script takes a freed slot, and is timed by its samples" {
	lean_torch
	cat >train.py <<-EOF
		import time, torch
		torch.distributed.init_process_group("gloo")
		model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(2, 1))
		optimizer = torch.optim.SGD(model.parameters(), 0.01)
		while True:
		    model(torch.rand(6, 2)).square().mean().backward()
		    optimizer.step()
		    optimizer.zero_grad()
		    time.sleep(0.5)
	EOF
	add_gate
	wait_for 20 are running
	queue add --quiet --hosts local:2 --ranks 1..2 --run-dir out -- /usr/bin/python3 train.py
	wait_for 120 is_measured 1
	touch go
	wait_for 120 is_measured 2
	grep -q '"first_batch":6.0' state/dstrain/queue/view.json
	# A step on two ranks counts twice.
	assert_equal "$(json 'it["jobs"]["2"]["done"] > it["jobs"]["2"]["step"]' <state/dstrain/queue/view.json)" True
	queue rm 2
	wait_for 60 are 'done'
}

@test "the runs of a sweep share the hosts, and are complete the next time" {
	DSTRAIN_SLOTS=$PWD/slots run ./dstrain sweep recipe.yaml --parallel --set train.optimizer.lr=0.1,0.01 3>&-
	assert_success
	assert_line --regexp '^best +run +lr +state'
	assert_line --partial "lr=0.01: done"
	run -0 ./dstrain sweep recipe.yaml --set train.optimizer.lr=0.1,0.01 --dry-run
	refute_output --partial new
	wait_for 10 nothing_runs
}

@test "errors say what to do" {
	run queue add
	assert_failure 2
	assert_output --partial "'dstrain queue add' needs a recipe, or a command line after \`--\`"
	run queue add recipe.yaml --ranks 3..4
	assert_failure 2
	assert_output --partial "--ranks requires at least 3 ranks, but the hosts have only 2"
	run queue rm 5
	assert_failure 2
	assert_output --partial "no job '5' in the queue; run \`dstrain queue\` to list job IDs"
	run queue cancel 5
	assert_failure 2
	assert_output --partial "unknown queue subcommand 'cancel'; use \`dstrain queue rm\`"
	run queue add -- recipe.yaml
	assert_failure 2
	assert_output --partial "program 'recipe.yaml' not found in PATH; to run the local file, use './recipe.yaml'"
	run queue --hosts local:2
	assert_failure 2
	queue add --quiet -- sh -c 'echo once >>ran; printf "1 %%\r\033[1mno such data\033[0m\n" >&2; exit 3'
	wait_for 20 are failed
	assert_equal "$(cat ran)" once
	run -0 queue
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
	add_gate --hosts local:2
	queue add recipe.yaml --quiet --run-dir out
	run queue add recipe.yaml --run-dir out
	assert_failure 2
	assert_output --partial "'out' is the run directory of job 2"
	touch go
	wait_for 60 are "done done"
	wait_for 10 nothing_runs
}

@test "a job neither removes nor resumes what appears in its run directory after the add" {
	add_gate --hosts local:2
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
	run -0 queue --json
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
	run -0 queue --json
	refute_output --partial "choose another"
	assert_equal "$(cat out/notes.txt)" "first start"
	refute grep "first start" out/metrics.jsonl
	wait_for 10 nothing_runs
}

@test "a paused job does not resume another run that has replaced its own" {
	queue add recipe.yaml --quiet --run-dir out --retries 1 "${endless[@]}"
	wait_for 60 are training
	queue pause 1
	wait_for 60 are paused
	mv out moved
	./dstrain run recipe.yaml --quiet --run-dir out --set train.epochs=1
	before=$(find out -type f -exec cksum {} + | sort)
	queue resume 1
	wait_for 60 are failed
	assert_equal "$(find out -type f -exec cksum {} + | sort)" "$before"
	mv out other
	mv moved out
	queue resume 1
	wait_for 60 are training
	wait_for 60 grep -q "resuming from step" state/dstrain/queue/jobs/1/log
	queue rm 1
	wait_for 60 are
}

@test "rm, pause and resume take ranges and lists" {
	add_gate
	for _ in 2 3 4 5 6; do queue add --quiet -- true; done
	wait_for 20 are running waiting waiting waiting waiting waiting
	queue pause 1-3 # skips the running command
	queue rm 4
	assert are running paused paused waiting waiting
	for bad in 5-2 1- x 2,,3 99999999999; do
		run queue rm 2 "$bad"
		assert_failure 2
		assert_output --partial "expected an ID or a range"
	done
	run queue rm 2 7-9
	assert_failure 2
	assert_output --partial "no job '7-9' in the queue"
	queue rm 3..5,6
	assert are running paused
	queue rm 1-999
	wait_for 20 are
}

@test "a job gets the nice value, limits, umask and program of its own add" {
	# shellcheck disable=SC2016 # expanded by the job
	local report='echo $(nice) $(ulimit -n) $(umask) $(readlink /proc/$PPID/exe) >"$0"' first second

	mkdir new
	cp dstrain new
	(
		ulimit -n 200
		umask 077
		renice -n $(($(nice) + 3)) "$BASHPID"
		add_gate
		queue add --quiet -- sh -c "$report" restricted
		echo "$(nice) 200 0077 $PWD/dstrain" >expected
	)
	wait_for 20 are running waiting
	first=$(holder_of serve.lock)
	umask 002
	DSTRAIN_SLOTS=$PWD/slots new/dstrain queue add --quiet -- sh -c "$report" plain 3>&-
	second=$(wait_for 20 holder_of serve.lock)
	assert [ "$first" != "$second" ] # the first server could not have raised its limits
	touch go
	wait_for 20 are "done done done"
	assert_equal "$(cat restricted)" "$(cat expected)"
	assert_equal "$(cat plain)" "$(nice) $(ulimit -n) 0002 $PWD/new/dstrain"
}

# Claims of another user's queue, as lib/queue/machines.c stores them.
@test "a start respects a claim made since the last query, and gives a waiting user a turn" {
	add_gate --hosts local:2 --ranks 1
	wait_for 20 are running
	assert [ -d "$(echo slots/claim,1,0,*)" ]
	mkdir slots/claim,2,0,1,expired@host "slots/claim,1,0,$EPOCHSECONDS,ada@host"
	sleep 1.1 # a start accepts an answer that is one second old
	queue add --quiet --hosts local:2 --ranks 1 -- touch ran
	wait_for 20 eval 'job_field 2 why | grep "in use by ada@host, 1 slot$"'
	mkdir "slots/claim,0,1,$EPOCHSECONDS,ada@host"
	queue pause 2
	rmdir slots/claim,1,0,*,ada@host
	queue add --quiet --after 1 -- touch ran
	sleep 1.1
	touch go
	wait_for 20 eval "job_field 3 why | grep \"another user is next in line\""
	refute [ -e ran ]
	rmdir slots/claim,*,ada@host
	wait_for 20 are "done paused done"
	wait_for 10 nothing_runs
	assert_equal "$(echo slots/claim*)" slots/claim,2,0,1,expired@host
}

# tests/fixtures/ad9e374 was written by release ad9e374. Its directory was replaced by @DIR@, and its logs
# and environments were removed.
@test "a journal of an earlier release opens whole, and its jobs run and resume" {
	local journal=state/dstrain/queue/journal.jsonl

	mkdir -p state/dstrain runs
	cp -r "$REPO/tests/fixtures/ad9e374/queue" state/dstrain
	cp -r "$REPO/tests/fixtures/ad9e374/run" runs/paused
	# Jobs that ended more than a day ago are not listed.
	sed -i -E "s#@DIR@#$PWD#g; s/\"at\":[0-9]+/\"at\":$((EPOCHSECONDS - 60))/" $journal
	wait_for 60 are "done failed paused done done paused"
	assert_equal "$(job_field 2 why)" "no input"
	touch fixed
	queue resume 2 3 6
	wait_for 60 are "done done done done done done"
	assert_equal "$(cat command.txt)" ran
	assert grep -q "resuming from step 21" state/dstrain/queue/jobs/3/log
	assert_equal "$(member runs/paused step) $(member runs/waiting step) $(member runs/held step)" "300 20 20"
}
