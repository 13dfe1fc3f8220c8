#!/usr/bin/env bats
# Memory that the workers of a host share: chosen by itself, done without where it cannot be.
# shellcheck disable=SC2154 # set by dstrain.bash

load ../../support/dstrain

@test "with and without shared memory, and where it cannot be made, the losses are the same" {
	mkdir -m 700 runtime
	export XDG_RUNTIME_DIR=$PWD/runtime
	train --hosts local:3 --run-dir a --set train.steps=30
	train --hosts local:3 --run-dir b --set train.steps=30 --set transport.shared_memory=no
	(ulimit -f 8000 && train --hosts local:3 --run-dir c --set train.steps=30)
	assert_same_training a b
	assert_same_training a c
	run -0 cat c/logs/rank-0.log
	assert_output --regexp "cannot use shared memory between the ranks on 'local'; falling back to TCP: rank 0: .*the file size limit"
	run -0 cat a/logs/rank-0.log b/logs/rank-0.log c/logs/rank-1.log c/logs/rank-2.log
	refute_output --partial "cannot use shared memory"
	run -0 ls -A runtime
	assert_output ""
}

@test "ranks that share memory with a killed worker notice it immediately" {
	begin 1 --hosts local:4 "${endless[@]}"
	kill -9 "$(worker_of 2)"
	from=$EPOCHREALTIME status=0
	wait "$orchestrator" || status=$?
	assert_equal "$status" 3
	assert_soon "$from"
	run -0 cat said
	assert_output --partial "rank 2 on 'local' was killed by SIGKILL (9)"
}

@test "two concurrent runs do not interfere" {
	train --hosts local:3 --run-dir a --set train.steps=100 &
	train --hosts local:3 --run-dir b --set train.steps=100 --set seed=9
	wait $!
	train --hosts local:3 --run-dir c --set train.steps=100
	train --hosts local:3 --run-dir d --set train.steps=100 --set seed=9
	assert_same_training a c
	assert_same_training b d
}
