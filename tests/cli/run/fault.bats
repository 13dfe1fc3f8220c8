#!/usr/bin/env bats
# Processes that die, hang or are told to stop: the run ends quickly, says why, and leaves nothing.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell; dstrain.bash sets variables

load ../../support/dstrain

# A run without end that has a checkpoint.
begin_endless() { # [FLAGS]
	begin 1 "${endless[@]}" "$@"
	wait_for 60 has_checkpoint run
}

# The end of it: its exit status, and that it comes: soon, but how soon is up to the machine.
assert_ends() { # STATUS
	local from=$EPOCHREALTIME status=0

	wait "$orchestrator" || status=$?
	echo "ended with $status after $(seconds_since "$from") s"
	cat said
	assert_equal "$status" "$1"
	assert_soon "$from"
	assert nothing_runs
}

assert_said() {
	run -0 cat said
	assert_output "$@"
}

@test "a killed worker ends the run, which reports the rank, the signal and how to resume" {
	begin_endless --hosts local:3
	kill -9 "$(worker_of 1)"
	assert_ends 3
	assert_said --regexp "error: rank 1 on 'local' was killed by SIGKILL \(9\), "
	assert_said --partial "MiB"
	assert_said --regexp "the checkpoint of step [0-9]+ is kept; continue with: dstrain resume run"
	[ -e "$(newest run)/manifest.json" ]
}

@test "the rank that died is reported, not the errors of the others" {
	for rank in 0 2; do
		rm -rf run
		begin_endless --hosts local:3
		kill -ABRT "$(worker_of $rank)"
		assert_ends 3
		assert_said --partial "error: rank $rank on 'local' was killed by SIGABRT (6)"
	done
}

@test "a worker that is killed ends the run, whatever the strategy" {
	for strategy in $(batch_strategies); do
		rm -rf run
		echo "strategy $strategy"
		begin 5 "${endless[@]}" --hosts local:3 --set sync.strategy="$strategy"
		kill -9 "$(worker_of 1)"
		assert_ends 3
		assert_said --partial "error: rank 1 on 'local' was killed by SIGKILL"
	done
}

@test "killing all workers ends the run" {
	begin_endless --hosts local:3
	# shellcheck disable=SC2046 # a list of numbers
	kill -9 $(workers)
	assert_ends 3
	assert_said --regexp "error: rank [0-2] on 'local' was killed by SIGKILL"
}

@test "a worker that dies before training begins" {
	LD_PRELOAD=$(held) ./dstrain run recipe.yaml --run-dir run --hosts local:3 >out 2>said 3>&- &
	orchestrator=$!
	kill -9 "$(worker_of 1)"
	assert_ends 3
	assert_said --partial "error: rank 1 on 'local' was killed by SIGKILL"
}

@test "a worker that hangs ends the run, and is ended too" {
	begin_endless --hosts local:3
	kill -STOP "$(worker_of 1)"
	assert_ends 3
	assert_said --partial "error: rank 1 on 'local' did not respond for 3 seconds"
}

@test "without orchestrator no worker lives on" {
	begin_endless --hosts local:4
	kill -9 "$orchestrator"
	wait_for 8 nothing_runs # they need not wait for the silence that ends them after 10 s
}

# For longer than the 3 s after which a worker counts as lost, and not for the 10 s that they wait.
@test "a run continues after its orchestrator was suspended" {
	begin_endless
	kill -STOP "$orchestrator"
	sleep 4
	kill -CONT "$orchestrator"
	seen=$(grep -c step run/metrics.jsonl)
	wait_for 60 has_steps run $((seen + 20))
	kill -INT "$orchestrator"
	assert_ends 130
}

@test "workers whose orchestrator says nothing any more end by themselves" {
	begin_endless
	kill -STOP "$orchestrator"
	wait_for 60 no_worker
	kill -CONT "$orchestrator"
	assert_ends 3
	assert_said --partial "no message for 10 s from the machine that started the run; exiting"
}

@test "Ctrl-C finishes the step, saves and ends" {
	begin 20 "${endless[@]}" --set checkpoint.every=0
	kill -INT "$orchestrator"
	assert_ends 130
	assert_said --partial "finishing the step and saving a checkpoint"
	steps=$(grep -c '"kind":"step"' run/metrics.jsonl)
	assert_said --partial "stopped after step $steps; continue with: dstrain resume run"
	assert_equal "$(newest run)" "run/checkpoints/step-$steps"
	assert_equal "$(cat out)" ""
}

@test "SIGTERM and SIGHUP do the same" {
	for signal in TERM:143 HUP:129; do
		rm -rf run
		begin_endless --json
		kill -"${signal%:*}" "$orchestrator"
		assert_ends "${signal#*:}"
		assert_said --partial "stopped after step"
		python3 -c 'import json; r = json.load(open("out"))
assert r["result"] == "stopped" and r["exit_status"] == '"${signal#*:}"', r
assert r["checkpoint_step"] == r["step"]'
	done
}

@test "Ctrl-C at a terminal reaches only dstrain itself" {
	python3 - <<-'END'
		import os, pty, signal, time
		signal.alarm(120)
		pid, terminal = pty.fork()
		if pid == 0:
		    os.execv("./dstrain", ["./dstrain", "run", "recipe.yaml", "--run-dir", "run",
		                           "--set", "train.steps=1000000"])
		seen = b""
		while b"step 1" not in seen:
		    seen += os.read(terminal, 4096)
		os.write(terminal, b"\x03")
		try:
		    while True:
		        seen += os.read(terminal, 4096)
		except OSError:
		    pass
		assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 130, seen
		assert b"stopped after step" in seen, seen
	END
	[ -e "$(newest run)/manifest.json" ]
}

@test "a second Ctrl-C within a second aborts" {
	begin_stuck
	kill -INT "$orchestrator"
	wait_for 60 grep -q finishing said
	for _ in 1 2 3 4 5; do # some two of them come within a second, however busy the machine is
		kill -INT "$orchestrator" 2>/dev/null || break
		sleep 0.1
	done
	assert_ends 130
	assert_said --partial "aborted"
}

finishes_twice() {
	[ "$(grep -c finishing said)" = 2 ]
}

@test "two Ctrl-C that are apart are only one" {
	begin_stuck
	kill -INT "$orchestrator"
	wait_for 60 grep -q finishing said # from then on the second is counted
	sleep 1.1
	kill -INT "$orchestrator"
	wait_for 60 finishes_twice
	rm stuck
	assert_ends 130
	assert_said --partial "stopped after step"
}

@test "Ctrl-C before training begins aborts immediately" {
	LD_PRELOAD=$(held) ./dstrain run recipe.yaml --run-dir run >out 2>said 3>&- &
	orchestrator=$!
	wait_for 60 test -e run/logs/rank-1.log
	kill -INT "$orchestrator"
	assert_ends 130
	assert_said --partial "aborted"
}

# They do not wait for the silence that would end them after 10 s.
@test "a worker whose orchestrator says nothing, or nonsense, ends" {
	run timeout 9 ./dstrain worker </dev/null
	assert_failure 1
	# shellcheck disable=SC2016 # for the inner shell
	run timeout 9 bash -c 'head -c 100000 /dev/urandom | ./dstrain worker | tail -c 0; exit ${PIPESTATUS[1]}'
	assert_failure 1
	# A frame of a type that is not for workers, and one that is too long.
	run -1 timeout 9 bash -c 'printf "\325DS\n\1\0\0\0\0\0\0\0" | ./dstrain worker 2>&1 >/dev/null'
	assert_output --partial "unexpected control message of type 1"
	run -1 timeout 9 bash -c 'printf "\325DS\n\14\0\0\0\0\0\0\377" | ./dstrain worker 2>&1 >/dev/null'
	assert_output --partial "invalid data on the control connection"
}

@test "a worker exits if its stdout is closed" {
	mkfifo silence
	exec 9<>silence
	run timeout 9 bash -c 'exec ./dstrain worker <silence >&-'
	assert_failure 1
	run timeout 9 bash -c './dstrain worker <silence | head -c 1 >/dev/null'
	assert_success
}
