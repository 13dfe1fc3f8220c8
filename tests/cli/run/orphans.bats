#!/usr/bin/env bats
# Runs with --orphans outlive their orchestrator.
# shellcheck disable=SC2154 # set by dstrain.bash

load ../../support/dstrain

orphans() {
	pgrep -f "^dstrain orphan $(python3 -c 'import json; print(json.load(open("run/orphans.json"))["run"])') "
}

all_wait() {
	[ "$(orphans | wc -l)" = 2 ]
}

@test "workers wait for a new orchestrator, which continues from their last step" {
	begin 30 --ranks 1..2 --orphans 5m --notify "touch notified" "${endless[@]}" --set checkpoint.every=10000000 \
		--alert "touch alerted" --set fault.compute=100ms # else reports fill the pipe, and delay the step to `orphan`
	kill -STOP "$orchestrator"
	wait_for 60 all_wait
	kill -CONT "$orchestrator"
	wait_for 60 has_views run 2
	grep -q "timed out waiting for a heartbeat from this machine" said
	kill -9 "$orchestrator"
	wait_for 60 all_wait
	done=$(steps_of run)
	./dstrain attach run 3>&- >out 2>said &
	wait_for 60 has_steps run "$((done + 10))"
	grep -q '"alert": ".*touch alerted"' run/elastic.json
	./dstrain stop run
	cat said
	grep -q "reconnected to 2 workers" said
	python3 - "$done" <<-'EOF'
		import json, sys
		rows = [json.loads(line) for line in open("run/metrics.jsonl")]
		begins = [row["step"] for row in rows if row["kind"] == "members"]
		assert len(begins) == 3 and begins[2] >= int(sys.argv[1]), begins
		steps = [row["step"] for row in rows if row["kind"] == "step"]
		assert steps == sorted(set(steps)), "a step was done twice"
	EOF
	refute [ -e run/orphans.json ]
	wait_for 60 test -e notified
}

@test "new data that are resumed with adopted workers apply from the adopted step" {
	table() { awk -v n="$1" 'BEGIN { print "x,label"; while (n--) print n "," n % 2 }' >t.csv; }
	table 200
	printf 'hosts: local:2\ndata: {format: csv, train: t.csv}\nmodel: {preset: softmax}\n' >recipe.yaml
	begin 45 --ranks 2 --orphans 5m "${endless[@]}" --set checkpoint.every=40 --set fault.compute=20ms
	wait_for 60 has_checkpoint run
	kill -9 "$orchestrator"
	wait_for 60 all_wait
	table 300
	./dstrain resume run --allow-changes --detach 3>&-
	./dstrain stop run
	python3 - <<-'EOF'
		import json
		begins = [row["step"] for row in map(json.loads, open("run/metrics.jsonl")) if row["kind"] == "members"]
		versions = [version["from_step"] for version in json.load(open("run/inputs.json"))["history"]]
		assert versions == begins and begins[1] >= 45, (versions, begins)
	EOF
}

@test "workers exit if no orchestrator returns, and resume continues from the checkpoint" {
	begin 110 --ranks 1..2 --orphans 1s "${endless[@]}"
	wait_for 60 has_checkpoint run
	kill -9 "$orchestrator"
	wait_for 60 nothing_runs
	run ./dstrain resume run --set train.steps="$(($(basename "$(newest run)" | cut -d - -f 2) + 5))"
	assert_success
	assert_output --partial "resuming with --ranks 1..2, as before"
	refute_output --partial reconnected
	run train --run-dir other --orphans 1m
	assert_failure 2
	assert_output --partial "--orphans requires an elastic run"
}
