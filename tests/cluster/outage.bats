#!/usr/bin/env bats
# shellcheck disable=SC2154 # pid comes from `begin`
# A link that fails for a while delays the run; one that stays down ends it.

load ../support/lab

setup_file() {
	lab_up pair
}

# Until dstrain has noticed that h1 is cut off, which takes longer than a worker may be silent.
cut_h1() { # RUN
	lab link h1 down
	until_true grep -q "'h1' is unreachable; waiting up to" "$1.out"
}

weights() { # RUN
	(cd "$1/checkpoints"/step-* && sha256sum ./*.safetensors) || missing "$1"
}

# Ends the run, and does its steps once more without a fault.
same_weights() { # RUN
	local run=$1 status=0 last

	user stop "$run"
	wait "$pid" || status=$?
	assert_equal "$status" 143
	last=$(basename "$run"/checkpoints/step-*)
	user run recipe.yaml --hosts hosts.yaml --run-dir "$run-whole" --quiet --set checkpoint.every=0 \
		--set train.eval_every=0 --set train.steps="${last#step-}"
	assert_equal "$(weights "$run")" "$(weights "$run-whole")"
	[ -n "$(weights "$run")" ]
}

@test "a run continues after a link outage, with the weights of an undisturbed run" {
	begin cut 20 --set fault.compute=5ms --set checkpoint.every=0
	cut_h1 cut
	lab link h1 up
	until_true grep -q "all hosts are reachable again" cut.out
	same_weights cut
}

@test "a link that stays down ends the run after the patience, with the host named" {
	local status=0

	begin lost 20 --patience 6s
	cut_h1 lost
	wait "$pid" || status=$?
	lab link h1 up
	assert_equal $status 3
	run -0 cat lost.out
	assert_output --partial "error: rank 0 on 'h1' did not respond for 6 seconds"
}

# As a firewall or router does that has forgotten its connections.
reset_all() {
	lab exec h1 ss -HKtn state established '( sport = :41000 or dport = :41000 )' | grep -q .
}

@test "reset connections continue where they stopped, and no step is lost" {
	local run

	for run in streams=2 encrypt=no; do
		begin "$run" 20 --set transport.port=41000 --set checkpoint.every=0 \
			--set "transport.$run"
		until_true reset_all
		until_true reset_all # the new ones
		until_true has_steps "$run" "$(($(grep -c '"kind":"step"' "$run/metrics.jsonl") + 10))"
		same_weights "$run"
	done
}
