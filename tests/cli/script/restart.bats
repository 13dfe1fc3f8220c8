#!/usr/bin/env bats
# Restarts of a command (dstrain run -- COMMAND): after failures, by a resume or a resize, and in the queue.
# shellcheck disable=SC2016,SC2154 # programs in single quotes; names of dstrain.bash

load ../../support/queue
load ../../support/lean

command_run() { # PROGRAM [FLAGS]
	./dstrain run --run-dir run --hosts local:2 "${@:2}" -- sh -c "$1"
}

@test "a failed rank restarts all ranks, with torchrun's count" {
	run command_run 'echo $TORCHELASTIC_RESTART_COUNT/$TORCHELASTIC_MAX_RESTARTS >>starts-$RANK
		[ $TORCHELASTIC_RESTART_COUNT = 0 ] || exit 0
		[ $RANK = 1 ] || exec sleep 600
		until [ -s starts-0 ]; do sleep 0.05; done; exit 7' --ranks 2
	assert_success
	assert_output --partial 'exited with status 7'
	assert_line --partial 'restarting the program with 2 ranks (restart 1); to keep its progress, it must load its own checkpoint'
	assert_equal "$(cat starts-0 starts-1)" $'0/3\n1/3\n0/3\n1/3'
}

@test "a command that always fails ends, and a resume continues the count" {
	run command_run '[ $RANK = 1 ] || { echo $TORCHELASTIC_RESTART_COUNT >>starts; exit 7; }' \
		--ranks 2 --set model.max_restarts=1
	assert_failure 1
	assert_line --partial 'giving up after 1 restart; to allow more, set model.max_restarts'
	run ./dstrain resume run --set model.max_restarts=0
	assert_failure 1
	assert_line --partial 'it must load its own checkpoint'
	assert_equal "$(cat starts)" $'0\n1\n2'
}

@test "without --ranks, a failure ends the run" {
	run command_run '[ $RANK = 1 ] || { echo $TORCHELASTIC_MAX_RESTARTS >>starts; exit 7; }'
	assert_failure 1
	assert_equal "$(cat starts)" 0
}

@test "a resize lets the command save, and restarts it without counting a failure" {
	command_run 'echo $WORLD_SIZE >>starts-$RANK; [ $WORLD_SIZE = 2 ] || exit 0
		trap "echo saved >>starts-$RANK; exit" TERM; touch ready-$RANK; while :; do sleep 0.1; done' \
		--ranks 1..2 --set model.max_restarts=0 >said 2>&1 3>&- &
	wait_for 60 test -e ready-0 -a -e ready-1
	./dstrain resize run --ranks 1
	wait $! || { cat said && false; }
	assert_equal "$(cat starts-0)" $'2\nsaved\n1'
}

@test "the queue restarts a paused command with its outputs" {
	queue add --quiet --run-dir run --set outputs=step -- sh -c '[ ! -e step ] || exec cp step found
		trap "echo saved >step; exit" TERM; touch ready; while :; do sleep 0.1; done'
	wait_for 60 test -e ready
	queue pause 1
	wait_for 60 are paused
	rm step
	queue resume 1
	wait_for 60 are 'done'
	assert_equal "$(cat found)" saved
}

@test "the figures of a command cover all its starts" {
	lean_torch
	cat >train.py <<-'END'
		import os, sys, time, torch, torch.distributed as dist
		start = int(os.environ["TORCHELASTIC_RESTART_COUNT"])
		dist.init_process_group("gloo")
		model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(30, 20))
		optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
		for step in range([4, 3, 0, 2][start]):
		    model(torch.randn(8, 30)).square().mean().backward()
		    optimizer.step()
		while start == 0 and '"step":3' not in open("run/metrics.jsonl").read():
		    time.sleep(0.05)
		sys.exit(start == 0)
	END
	cat >check.py <<-'END'
		import json
		result = json.load(open("run/result.json"))
		rows = [json.loads(line) for line in open("run/metrics.jsonl")]
		steps = [row for row in rows if row["kind"] == "step"]
		times = [row["elapsed_s"] for row in steps + [result]]
		assert [row["step"] for row in steps] == list(range(1, result["step"] + 1))
		assert times == sorted(times), times
		ratio = result["payload_sent"] / sum(row["payload_sent"] for row in steps)
		assert 1 <= ratio < 1.5, ratio  # the final averages are in no step
		assert result["loss"] == steps[-1]["loss"] and result["checkpoint_step"] == result["step"]
		assert rows[0]["kind"] == "launch"
		assert not any("repeated_steps" in row for row in rows)
	END
	run ./dstrain run --run-dir run -H local:2 --ranks 2 --set sync=local_sgd \
		--set sync.period=1 -- /usr/bin/python3 train.py
	assert_success
	assert_line --regexp '^ +[34] +2 +local:2 +[0-9.]+ s +- '
	python3 check.py
	for _ in 'without steps' 'with steps'; do
		run ./dstrain resume run
		assert_success
		refute_output --partial 'had no effect'
		python3 check.py
	done
	run ./dstrain ckpt verify run
	assert_success
	refute_output --partial resume
}

@test "compare shows commands as they are typed" {
	./dstrain run --quiet --run-dir a -- true --out a
	./dstrain run --quiet --run-dir b -- true --out 'b c'
	run -0 ./dstrain compare a b
	assert_output --partial "true --out 'b c'"
}
