#!/usr/bin/env bats
# Strangers on the data network: they are refused and counted, and the training does not notice.

bats_require_minimum_version 1.5.0

load ../../support/dstrain

low=$((20000 + (BASHPID + BATS_TEST_NUMBER * 50) % 10000))
ports=("$low" $((low + 1)) $((low + 2)))
tools=$REPO/tests/support/strangers

# Both ranks have heard a stranger.
have_opened() {
	[ "$(grep -c opened knocking)" -ge 2 ]
}

# A run while a stranger knocks at all ports that its ranks may have, from before they open. They do
# not go on before both were knocked at.
run_among() { # WAY
	rm -f go
	run -0 train --run-dir quiet
	"$tools/stranger" "$1" 600 "${ports[@]}" >strangers 2>knocking 3>&- &
	stranger=$!
	wait_for 60 test -s knocking
	(wait_for 60 have_opened; touch go) 3>&- &
	LD_PRELOAD=$(held) run train --set "transport.port=$low-${ports[-1]}"
	kill "$stranger"
	wait "$stranger"
	cat strangers
	assert_success
	run -0 cat strangers
	assert_output --regexp '^[1-9][0-9]* connections were accepted'
	assert_same_training quiet run
}

# One line in a rank's log, and nothing else that is wrong.
assert_refused() { # WHY
	run -0 cat run/logs/rank-0.log
	assert_output --regexp "^dstrain: warning: rank 0 refused [0-9]+ connections? from outside this run, most recently from 127\.0\.0\.1:[0-9]+: .*$1"
	assert_equal "${#lines[@]}" 1
}

@test "silent connections are counted and closed" {
	run_among silent
	assert_refused "(had not authenticated|no valid handshake|too many connections|connection closed)"
}

@test "connections that send garbage are counted and closed" {
	run_among garbage
	assert_refused ''
}

@test "a flood at start-up does not keep the ranks from each other" {
	run_among flood
	assert_refused ''
}

@test "an old TLS, and a hello without TLS, are refused" {
	run_among old-tls
	assert_refused ''
	run -0 cat strangers
	assert_output --partial ', 0 of them were answered'
	rm -r quiet run
	run_among plain
	assert_refused ''
}

@test "a handshake that was recorded is of no use in the next run" {
	strace -f -xx -s 100000 -e trace=write,writev,sendto,sendmsg -o "$BATS_TEST_TMPDIR.trace" \
		./dstrain run recipe.yaml --run-dir recorded
	"$tools/first_words" "$BATS_TEST_TMPDIR.trace" >words
	rm -r "$BATS_TEST_TMPDIR.trace"
	run_among "replay:words"
	assert_refused ''
	run -0 cat strangers
	assert_output --partial ', 0 of them were answered'
}

@test "the ranks stop listening once they are connected" {
	begin 2 --set train.epochs=100000 --set "transport.port=$low-${ports[-1]}" --set fault.compute=3ms
	run -0 "$tools/stranger" flood 1 "${ports[@]}"
	assert_output --partial '0 connections were accepted'
	# shellcheck disable=SC2154 # begin sets it
	kill -INT "$orchestrator"
	wait "$orchestrator" || true
	[ -e run/logs/rank-0.log ] && [ ! -s run/logs/rank-0.log ]
}
