#!/usr/bin/env bats
# --notify: a command that runs once a run has ended. --alert: one for events during the run.
# shellcheck disable=SC2154 # set by dstrain.bash

load ../../support/dstrain

@test "the command has the facts, the result and the directory, and no text of the recipe as code" {
	cat >tell <<-'END'
		echo "$DSTRAIN_NAME|$DSTRAIN_STATE|$DSTRAIN_EXIT_STATUS|$DSTRAIN_ERROR|$DSTRAIN_DIRECTORY" >facts
		cat >result
		flock --nonblock "$DSTRAIN_DIRECTORY/lock" true && echo free >>facts
		echo "$DSTRAIN_LOSS $DSTRAIN_ACCURACY $DSTRAIN_SECONDS" >figures
	END
	# shellcheck disable=SC2016 # a name that must not run
	train --json --set 'name=$(touch here); "x" `id`' --notify '. ./tell; echo said' >out 2>said
	cmp result run/result.json
	cmp result out
	printf '%s\n' "\$(touch here); \"x\" \`id\`|done|0||$PWD/run" free | cmp - facts
	[ ! -e here ]
	grep -qx said said
	python3 - <<-'END'
		import json
		result = json.load(open("result"))
		figures = [float(word) for word in open("figures").read().split()]
		wanted = [result[key] for key in ("loss", "accuracy", "elapsed_s")]
		assert all(abs(a - b) <= 1e-5 * b for a, b in zip(figures, wanted)), (figures, wanted)
	END
}

@test "a failed run notifies, and a command that fails changes no exit status" {
	# shellcheck disable=SC2016 # for the command
	run train --set train.optimizer.lr=1e30 --notify 'echo "$DSTRAIN_STATE: $DSTRAIN_ERROR" >word; exit 7'
	assert_failure 1
	assert_output --partial "the --notify command failed: exit status 7"
	grep -q '^failed: .' word
}

@test "a stopped run in the background notifies, also after it was resumed" {
	# shellcheck disable=SC2016 # for the command
	detached run --notify 'echo "$DSTRAIN_STATE" >>word'
	./dstrain stop run --quiet || true
	wait_for 60 [ -s word ]
	wait_for 60 nothing_runs
	./dstrain resume run --quiet --set train.seconds=1ms \
		--notify 'echo again >>word; sleep 0.1 && echo later >>word &'
	wait_for 60 grep -q later word
	[ "$(tr '\n' ' ' <word)" = "stopped again later " ]
}

has_alert() { # REGEX
	grep -qs "$1" alerts
}

@test "alerts report a stall and a lost worker without delaying the run, and --notify only the end" {
	cat >tell <<-'END'
		cat >"$DSTRAIN_EVENT.json"
		echo "$DSTRAIN_EVENT|$DSTRAIN_NAME|$DSTRAIN_DIRECTORY|$DSTRAIN_MESSAGE" >>alerts
		flock --shared gate true
	END
	exec 8>gate
	flock 8
	# shellcheck disable=SC2016 # a name that must not run
	begin_stuck --set 'name=$(touch here)' --ranks 1..2 --alert '. ./tell' --alert-after 0.5s \
		--notify 'echo "$DSTRAIN_STATE" >>word' 8>&-
	wait_for 60 has_alert "^stall|\$(touch here)|$PWD/run|no progress for .*: no rank has completed a step"
	rm stuck
	kill -9 "$(worker_of 1)"
	wait_for 60 has_alert "^lost|.*|lost 'local': rank 1 .*killed"
	wait_for 60 has_views run 2
	run -0 python3 - <<-'END'
		import json, socket
		client = socket.socket(socket.AF_UNIX)
		client.connect("run/socket")
		client.sendall(b'{"ask": "attach"}\n')
		assert json.load(open("lost.json")) in map(json.loads, client.makefile())
	END
	./dstrain stop run
	wait "$orchestrator" || [ $? = 143 ]
	exec 8>&-
	assert_equal "$(cat word)" stopped
	assert_equal "$(grep -c ^lost alerts)" 1
	refute [ -e here ]
}

@test "a hung orchestrator raises an alert, and notifies when stop --now kills it" {
	# shellcheck disable=SC2016 # for the commands
	detached run --alert 'echo "$DSTRAIN_EVENT: $DSTRAIN_MESSAGE" >>alerts' --alert-after 1s \
		--notify 'echo "$DSTRAIN_STATE" >>word'
	kill -STOP "$orchestrator"
	wait_for 60 has_alert '^stall: .*the orchestrator is not responding'
	status_shows run '^out of date'
	./dstrain stop run --now
	wait_for 60 has_alert '^lost: the orchestrator was killed'
	wait_for 60 nothing_runs
	assert_equal "$(cat word)" killed
}

@test "a queued script alerts on a stall, and on a lost worker that ends the run" {
	echo 'import time; time.sleep(600)' >hang.py
	# shellcheck disable=SC2016 # for the command
	./dstrain queue add -H local:1 --run-dir run --alert 'echo "$DSTRAIN_EVENT" >>alerts; exit 7' \
		--alert-after 0.5s -- python3 hang.py 3>&-
	wait_for 60 has_alert stall
	wait_for 60 grep -rq "the --alert command failed or timed out: exit status 7" state
	kill -9 "$(worker_of 0)"
	wait_for 60 has_alert lost
	./dstrain queue rm 1
}
