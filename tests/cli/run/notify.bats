#!/usr/bin/env bats
# --notify: a command that runs once a run has ended.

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
