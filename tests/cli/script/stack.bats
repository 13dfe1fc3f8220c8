#!/usr/bin/env bats
# Scripts that hang: their Python stacks and train.stall_timeout. The memory of scripts in `status`.
# shellcheck disable=SC2016,SC2154 # programs in single quotes; names of dstrain.bash

load ../../support/dstrain
load ../../support/lean

setup() {
	dstrain_setup
	cp "$REPO/tests/fixtures/scripts/arrays.py" .
	export XDG_CACHE_HOME=$BATS_FILE_TMPDIR/cache
	cat >recipe.yaml <<-'END'
		hosts: local:2
		model: {script: arrays.py, python: /usr/bin/python3}
		train: {epochs: 10, batch: 64}
	END
}

# In the background: $orchestrator.
begin_hanging() { # CODE [FLAGS]: which rank 1 runs in its sixth step
	printf 'def wait():\n    %s\n' "$1" >hang.py
	EACH='if run.rank == 1 and run.step == 5: import hang; hang.wait()' \
		./dstrain run recipe.yaml --run-dir run "${@:2}" >out 2>said 3>&- &
	orchestrator=$!
}

memory() { # of rank 0, in MiB
	./dstrain status run --json | python3 -c 'import json, sys
print(json.load(sys.stdin)["ranks"][0].get("resident_bytes", 0) >> 20)'
}

uses() { # MIB, at least
	[ "$(memory)" -ge "$1" ]
}

@test "a rank that others wait for logs its stack once, also if a stop gives up on it" {
	begin_hanging 'import signal, threading; signal.signal(signal.SIGURG, lambda *_: print("signalled")); threading.Event().wait()' \
		--grace 4s --ranks 2
	wait_for 60 grep -qF 'rank 1 (local) is at hang.py:2 in wait; see the Python stack in run/logs/rank-1.log' said
	kill -TERM "$orchestrator"
	wait "$orchestrator" || assert_equal $? 143
	run -0 cat said
	assert_line --partial 'aborted: rank 1 did not finish its step within the grace period of 4'
	refute_output --partial 'longer --grace'
	assert_equal "$(grep -c 'Python stack of rank 1' run/logs/rank-1.log)" 1
	run -0 cat run/logs/rank-1.log
	assert_output --regexp 'threading.py", line [0-9]+ in wait'
	refute_output --partial signalled
}

@test "train.stall_timeout fails a run whose script hangs, even in native code that keeps the GIL" {
	# A slow start must neither count towards the timeout nor postpone the report before it.
	PREPARE='import time; time.sleep(7)' \
		begin_hanging 'import ctypes; any(ctypes.PyDLL(None).pause() == 0 for _ in iter(int, 1))' \
		--set train.stall_timeout=6s
	status=0
	wait "$orchestrator" || status=$?
	assert_equal "$status" 1
	run -0 cat said
	assert_line --regexp '^dstrain: no rank has completed a step or communicated for [0-9]+ s$'
	assert_line --partial 'error: no rank has completed a step or communicated for 6'
	assert_line --partial 'warning: rank 1 (local) is at hang.py:2 in <genexpr>'
}

@test "all ranks of a command log their stacks after mismatched collectives, even behind a wrapper" {
	lean_torch
	cat >train.py <<-'END'
		import signal, torch, torch.distributed as dist; signal.signal(signal.SIGINT, signal.SIG_IGN)
		dist.init_process_group("gloo"); dist.all_reduce(torch.zeros(1))  # imports modules
		def stuck():
		    if dist.get_rank() == 1:
		        dist.recv(torch.zeros(1), 0)
		    dist.all_reduce(torch.zeros(1))
		open(f"ready-{dist.get_rank()}", "w").close()
		stuck()
	END
	./dstrain run --run-dir run --hosts local:3 --grace 4s -- \
		sh -c 'trap "" TERM; "$0" train.py; echo wrapper' "${PYTHON:-/usr/bin/python3}" >out 2>said 3>&- &
	wait_for 120 test -e ready-0 -a -e ready-1 -a -e ready-2
	kill -TERM $!
	wait $! || assert_equal $? 143
	run -0 cat said
	assert_line --partial 'rank 0 (local) and 1 more are at train.py:6 in stuck; see the Python stack in run/logs/rank-0.log'
	assert_line --partial 'rank 1 (local) is at train.py:5 in stuck'
	assert_equal "$(grep -l 'train.py", line 8' run/logs/rank-*.log | wc -l)" 3
}

@test "a slow import of PyTorch is named in one line, without a stack" {
	mkdir torch
	echo 'import time; time.sleep(600)' >torch/__init__.py
	./dstrain run --run-dir run --hosts local:1 --set train.stall_timeout=6s -- python3 -c 'import torch' >out 2>said 3>&- &
	wait_for 60 grep -q 'still ' said
	kill -TERM $!
	wait $! || true
	run -0 cat out said
	assert_line --regexp '^dstrain: rank 0 is still importing torch after [0-9]+ s$'
	refute_output --regexp 'File "|Python stack'
}

@test "a script that is slow to attach is reported" {
	echo 'import time; time.sleep(600)' >arrays.py
	./dstrain run recipe.yaml --run-dir run --hosts local:1 --set train.stall_timeout=2s >out 2>said 3>&- &
	wait_for 60 grep -q 'still waiting for the first step' said
	kill -TERM $!
	wait $! || true
}

@test "status counts the children of a program, and the memory that they share only once" {
	cat >fork.py <<-'END'
		import os, time
		shared = b"x" * (100 << 20)
		if all(os.fork() for _ in range(3)):
		    own = b"y" * (50 << 20)
		time.sleep(600)
	END
	./dstrain run --launch --run-dir run --detach -- sh -c 'python3 fork.py; true' 3>&-
	wait_for 60 uses 150 || { ./dstrain stop run && false; }
	used=$(memory)
	./dstrain stop run
	[ "$used" -lt 220 ]
}

@test "status counts the memory of an attached script" {
	PREPARE='import time; data = b"x" * (100 << 20); time.sleep(600)' \
		./dstrain run recipe.yaml --hosts local:1 --run-dir run >out 2>said 3>&- &
	status=0
	wait_for 60 uses 100 || status=$?
	kill -TERM $!
	wait $! || true
	assert_equal "$status" 0
}
