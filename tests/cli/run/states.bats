#!/usr/bin/env bats
# The state of a run is told right: when it ended well after very long, when its disk is slow,
# and when its directory is gone.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell; dstrain.bash sets variables

bats_require_minimum_version 1.5.0

load ../../support/dstrain

@test "a run with thousands of evaluations reports completion to every command, with a short table" {
	train --hosts local:1 --set data.samples=8 --set data.test_samples=1 --set train.batch=8 \
		--set train.epochs=8000 >out 2>said 3>&- &
	orchestrator=$!
	wait_for 60 test -e run/socket
	./dstrain attach run --json >attached 2>/dev/null
	wait "$orchestrator"
	[ "$(stat -c %s run/result.json)" -lt 300000 ]
	[ "$(member run evaluation_count)" = 8000 ]
	./dstrain attach run | grep -q '^showing 100 of 8000 evaluations'
	is_state run 'done'
	./dstrain stop run
	python3 -c 'import json
result = json.load(open("attached"))  # the stored one, if the run had already ended
assert result.get("evaluation_count", len(result["evaluations"])) == 8000'
	[ "$(grep -c '"kind":"eval"' run/metrics.jsonl)" = 8000 ]
	[ "$(grep -cE '^ *[0-9]+ +[0-9]+ ' out)" = 100 ]
	grep -qE '^ *8000 +8000 ' out
	grep -q '^showing 100 of 8000 evaluations; see run/metrics.jsonl for all$' out
	[ "$(wc -l <run/logs/orchestrator.log)" -lt 200 ]
	grep -q 'epoch 8000/8000' run/logs/orchestrator.log
}

@test "a run whose directory is removed or renamed ends with an error, and no checkpoint is claimed" {
	assert_noticed() {
		status=0
		wait "$orchestrator" || status=$?
		assert_equal "$status" 1
		run -0 cat said
		assert_output --partial "error: the run directory 'run' was removed or renamed during the run"
		refute_output --partial 'dstrain resume'
		[ ! -e run ]
	}
	for fate in "rm -r run" "mv run elsewhere"; do
		rm -rf elsewhere
		begin 20 "${endless[@]}" --set checkpoint.every=0
		$fate
		assert_noticed
	done
	begin 0 --set fault.compute=1h # so that only the end can notice
	wait_for 60 is_state run training
	rm -r run
	kill -INT "$orchestrator"
	assert_noticed
}

# Every fsync takes three seconds, and a checkpoint has several. strace lives as long as dstrain.
@test "an orchestrator that waits for the disk answers all the same" {
	strace -f -o /dev/null --seccomp-bpf -e trace=fsync -e inject=fsync:delay_enter=3000000 \
		./dstrain run recipe.yaml --run-dir run "${endless[@]}" 2>said 3>&- &
	traced=$!
	wait_for 60 test -e run/checkpoints/.step-50.tmp
	for _ in 1 2 3 4 5 6; do
		is_state run training
	done
	./dstrain stop run --now
	wait $traced || true
}
