#!/usr/bin/env bats
# `dstrain run --launch` runs a program of the user's once per slot, as torchrun does.
# shellcheck disable=SC2016,SC2030,SC2031,SC2154 # programs in single quotes; names of dstrain.bash
# bats file_tags=address

load ../../support/dstrain
load ../../support/lean

launch() { # [FLAGS] -- COMMAND...
	./dstrain run --launch --run-dir run "$@"
}

# In the background, until all ranks have said "ready": $orchestrator.
begin_launched() { # RANKS [FLAGS] -- COMMAND...
	local ranks=$1

	shift
	./dstrain run --launch --run-dir run --hosts "local:$ranks" "$@" >out 2>said 3>&- &
	orchestrator=$!
	wait_for 60 are_ready "$ranks" || { cat said; return 1; }
}

are_ready() { # RANKS
	[ "$(cat run/logs/rank-*.log 2>/dev/null | grep -cx ready)" = "$1" ]
}

# A program without end whose child does the work, and that ignores requests to end. The child is
# known by its file.
stubborn() {
	cp "$(command -v sleep)" nap
	printf '%s\n' 'trap "" TERM' './nap 1000 &' 'echo ready' 'while :; do wait; done' >stubborn
}

naps() {
	find /proc -maxdepth 2 -name exe -lname "$PWD/nap" 2>/dev/null | cut -d / -f 3
}

no_nap() {
	[ -z "$(naps)" ]
}

ended_with() { # STATUS
	status=0
	wait "$orchestrator" || status=$?
	assert_equal "$status" "$1"
}

said() {
	run -0 cat said
}

@test "two processes of torch.distributed find each other" {
	lean_torch
	cat >sum.py <<-'END'
		import os, sys, torch, torch.distributed as dist
		dist.init_process_group("gloo")
		x = torch.tensor([1.0 + dist.get_rank()])
		dist.all_reduce(x)
		print("sum", x.item(), "of", dist.get_world_size(), *sys.argv[1:])
		assert dist.is_torchelastic_launched()
	END
	run launch --hosts local:2 -- /usr/bin/python3 sum.py --lr 0.1
	assert_success
	assert_line --regexp '^ran +2 processes on 1 host for '
	for rank in 0 1; do
		assert grep -qx 'sum 3.0 of 2 --lr 0.1' run/logs/rank-$rank.log
	done
	is_state run 'done'
}

@test "a process gets the variables that torchrun sets" {
	OMP_NUM_THREADS=7 launch --hosts local:2 --quiet -- env
	run -0 cat run/logs/rank-1.log
	for line in RANK=1 WORLD_SIZE=2 LOCAL_RANK=1 LOCAL_WORLD_SIZE=2 {GROUP,NODE}_RANK=0 GROUP_WORLD_SIZE=1 ROLE_RANK=1 \
		ROLE_WORLD_SIZE=2 MASTER_ADDR=127.0.0.1 TORCHELASTIC_RESTART_COUNT=0 OMP_NUM_THREADS=7; do
		assert_line "$line"
	done
	for name in MASTER_PORT TORCHELASTIC_RUN_ID; do
		assert_equal "$(cat run/logs/rank-*.log | grep "^$name=." | sort -u | wc -l)" 1
	done
}

@test "the port of the first process is free, in the range of the recipe" {
	launch --quiet --set transport.port=41000-41999 -- python3 -c 'import os, socket
port = int(os.environ["MASTER_PORT"])
assert 41000 <= port <= 41999, port
socket.socket().bind(("", port))'
}

@test "arguments arrive as they are, and the working directory is that of dstrain" {
	mkdir here
	cd here
	../dstrain run --launch --run-dir ../run --quiet -- python3 -c \
		'import os, sys; print(sys.argv[1:], os.getcwd())' '' 'a b' "it's" null '"' --hosts -- $'two\nlines'
	run -0 cat ../run/logs/rank-0.log
	assert_output "['', 'a b', \"it's\", 'null', '\"', '--hosts', '--', 'two\\nlines'] $PWD"
}

@test "a process that fails ends the others, with its last words" {
	stubborn
	run launch --hosts local:3 -- sh -c 'if [ $RANK = 1 ]; then echo oh no >&2; exit 3; fi; exec sh stubborn'
	assert_failure 1
	assert_line "dstrain: error: rank 1 on 'local': 'sh' exited with status 3"
	assert_line "last lines of run/logs/rank-1.log:"
	assert_line "  oh no"
	wait_for 60 no_nap
	is_state run failed
	run launch --run-dir other -- ./missing
	assert_failure 1
	assert_line "dstrain: error: rank 0 on 'local': cannot start './missing': No such file or directory"
}

@test "a process that is killed ends the others" {
	stubborn
	begin_launched 2 -- sh -c 'echo $$ >pid-$RANK; exec sh stubborn'
	kill -9 "$(cat pid-1)"
	ended_with 1
	said
	assert_line "dstrain: error: rank 1 on 'local': 'sh' was killed by SIGKILL"
	wait_for 60 no_nap
}

@test "nothing stays behind if a worker is killed" {
	stubborn
	begin_launched 2 -- sh stubborn
	kill -9 "$(worker_of 1)"
	ended_with 3
	said
	assert_output --partial "rank 1 on 'local' was killed by SIGKILL"
	wait_for 60 no_nap
}

@test "nothing stays behind if the orchestrator is killed, and resume starts the command again" {
	stubborn
	begin_launched 2 -- sh stubborn
	kill -9 "$orchestrator"
	wait_for 60 no_nap
	wait_for 60 nothing_runs
	run -0 ./dstrain status run
	assert_output --partial "continue with: dstrain resume $PWD/run"
	echo 'echo $RANK again' >stubborn
	./dstrain resume run
	assert_equal "$(tail -n 1 run/logs/rank-1.log)" "1 again"
	is_state run 'done'
}

@test "a stop lets the processes save" {
	cat >patient.py <<-'END'
		import signal, sys, time
		def save(*_):
		    time.sleep(1)
		    print("saved")
		    sys.exit(1)
		signal.signal(signal.SIGTERM, save)
		print("ready")
		while True:
		    time.sleep(1)
	END
	begin_launched 2 -- python3 patient.py
	is_state run running
	run ./dstrain stop run
	assert_success
	assert_output --regexp '^dstrain: stopped after [0-9.]+'
	ended_with 143
	for rank in 0 1; do
		assert_equal "$(tail -n 1 run/logs/rank-$rank.log)" saved
	done
	said
	assert_output --partial "to start the program again: dstrain resume run"
}

@test "a second interrupt or the end of the grace period kills the remaining processes" {
	stubborn
	begin_launched 2 --grace 1h -- sh stubborn
	kill -INT "$orchestrator"
	wait_for 60 grep -q 'press Ctrl-C again' said
	kill -INT "$orchestrator"
	ended_with 130
	wait_for 60 no_nap
	is_state run aborted
	rm -r run
	begin_launched 2 --grace 1 -- sh stubborn
	run ./dstrain stop run
	assert_failure 1
	assert_output --partial "aborted: a process did not exit within the grace period of 1.0s"
	ended_with 143
	wait_for 60 no_nap
}

@test "a suspended process is reported, and can still be stopped" {
	begin_launched 2 -- sh -c 'echo $$ >pid-$RANK; echo ready; while :; do sleep 0.1; done'
	pid=$(cat pid-1)
	kill -STOP "$pid"
	wait_for 60 grep -q "rank 1 on 'local' is suspended; to resume it, run on that host: kill -CONT $pid" said
	run -0 ./dstrain status run
	assert_line --regexp '^ +1  local  suspended '
	kill -CONT "$pid"
	wait_for 60 grep -q "rank 1 on 'local' resumed" said
	kill -STOP "$pid"
	./dstrain stop run
	ended_with 143
}

@test "detached, watched, and as JSON" {
	./dstrain run --launch --run-dir run --detach --json -- sh -c 'echo at work; while [ ! -e go ]; do sleep 0.1; done' \
		3>&- >out
	assert_equal "$(python3 -c 'import json; print(json.load(open("out"))["run_dir"])')" run
	run -0 ./dstrain ps
	assert_line --regexp "^run +running +- "
	./dstrain attach run >seen 2>&1 3>&- &
	wait_for 60 grep -q 'running for .* at work' seen
	touch go
	wait $!
	run -0 cat seen
	assert_line --regexp '^ran +1 process on 1 host for '
	run -0 ./dstrain logs run 0
	assert_output "rank 0 (local): at work"
	python3 -c 'import json; r = json.load(open("run/result.json"))
assert r["result"] == "done" and r["exit_status"] == 0 and r["command"].startswith("sh -c "), r
assert not {"step", "loss", "checkpoint_step"} & set(r), r'
}

@test "a dry run starts nothing, and each run has a directory of its own" {
	run ./dstrain run --launch --dry-run --hosts local:2 -- touch here
	assert_success
	assert_line "each rank runs (in directory $PWD): touch here"
	[ ! -e here ]
	./dstrain run --launch --quiet -- true
	./dstrain run --launch --quiet -- true
	[ -e runs/run/result.json ]
	[ -e runs/run-2/result.json ]
}

@test "a recipe may name the command" {
	mkdir work
	echo 'launch: {command: [touch, here], directory: work}' >touch.yaml
	run ./dstrain check touch.yaml
	assert_success
	./dstrain run touch.yaml --quiet
	[ -e work/here ]
	assert grep -q "directory: $PWD/work" runs/run/recipe.yaml
	run ./dstrain run touch.yaml --set launch.directory=none
	assert_failure 2
	assert_output --partial "launch.directory: cannot open 'none': No such file or directory"
	run ./dstrain run touch.yaml --set launch.command=
	assert_failure 2
	run ./dstrain eval runs/run
	assert_failure
}

@test "a launched command follows --, and training settings are refused for it" {
	for set in sync=ds_sync compress=topk data.format=csv model=mlp train.epochs=3 seed=1 transport=inproc; do
		run launch --set "$set" -- true
		assert_failure 2
		assert_output --partial "applies only to training, not to a launched program (launch.command)"
	done
	run launch --emulate "$REPO/recipes/networks/two-racks.yaml" -- true
	assert_failure 2
	run launch python3 train.py --lr 0.1
	assert_failure 2
	assert_line "dstrain: error: '--launch' needs a command line after '--': dstrain run --launch [FLAGS] -- python3"
	run launch
	assert_failure 2
	[ ! -e run ]
}

@test "a child in its own session ends with a stop, and with a killed worker" {
	stubborn
	begin_launched 1 -- sh -c 'setsid sh stubborn & wait'
	./dstrain stop run
	ended_with 143
	wait_for 30 no_nap
	rm -r run
	begin_launched 1 -- sh -c 'setsid sh stubborn & wait'
	kill -9 "$(worker_of 0)"
	wait "$orchestrator" || true
	wait_for 30 no_nap
}

@test "another user's connection to MASTER_PORT does not fail a script" {
	[ "$EUID" = 0 ] || skip "needs another user: root (missing hardware)"
	echo 'cat <"/dev/tcp/127.0.0.1/$MASTER_PORT"' >connect
	./dstrain run --run-dir other -H local:1 -- sh -c 'setpriv --reuid nobody bash <connect'
	run ./dstrain run --run-dir own -H local:1 -- bash connect
	assert_failure
	assert_output --partial "connected to MASTER_PORT"
}
