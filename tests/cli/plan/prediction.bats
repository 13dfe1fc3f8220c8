#!/usr/bin/env bats
# Plans from incomplete measurements, predicted step times, and the warning about slow steps.
# shellcheck disable=SC2154 # variables of dstrain.bash

load ../../support/dstrain

json() { # FILE EXPRESSION, in which `it` is the file's content
	python3 -c 'import json, sys; it = json.load(open(sys.argv[1])); print(eval(sys.argv[2]))' "$@"
}

emulated() { # [FLAGS]
	train --emulate net.yaml --set train.steps=4 "$@"
}

@test "training starts and resumes although no link was measured" {
	printf 'nic: 100mbit\nhosts: 4\n' >net.yaml
	echo 'hosts: 4' >unknown.yaml
	run emulated --links unknown.yaml --set sync=auto
	assert_success
	assert_line --partial "warning: no network link was measured, so the default sync strategy is used"
	assert grep -q 'strategy: bsp' run/recipe.yaml
	./dstrain resume run --set train.steps=6
	for flags in sync=ds_sync sync.order=planned sync.allreduce=hierarchical "sync=dpsgd --set sync.graph=links"; do
		rm -r run
		# shellcheck disable=SC2086 # several words
		run emulated --links unknown.yaml --set $flags
		assert_success
		assert_line --partial "warning: no network link was measured, so all links are assumed to be equally fast"
		assert_line --regexp '^step .*not predicted$'
		./dstrain resume run --set train.steps=6
	done
}

@test "a plan warns about links that were not measured" {
	printf 'nic: 100mbit\nhosts: 4\n' >net.yaml
	printf 'hosts: 4\noverrides: {h1: {nic: 10mbit}}\n' >some.yaml
	run emulated --links some.yaml --set sync=auto
	assert_success
	assert_line --partial "warning: 6 of 12 links were not measured"
}

@test "training starts after a worker died during the measurement" {
	printf 'nic: 10mbit\nhosts: 4\ndelay: 20ms\n' >net.yaml
	emulated --set sync=ds_sync --set plan.links=probe --set plan.probe_seconds=600s -v >out 2>said 3>&- &
	pid=$!
	wait_for 60 grep -q 'probe: ' said
	kill -9 "$(workers)"
	wait $pid || { cat said && false; }
	assert grep -q 'warning: measuring the links failed: .*; continuing' said
	assert_equal "$(steps_of run)" 4
}

@test "an emulated run measures its links on request, also with several ranks on a host" {
	printf 'nic: 20mbit\nhosts: 2\noverrides: {h1: {slots: 2}}\n' >net.yaml
	run emulated --set sync=auto --set plan.links=probe --set plan.probe_seconds=600s
	assert_success
	assert_line --partial "measured the links between 2 hosts"
	assert_equal "$(json run/links.json 'it["hosts"], all(s > 0 for s in it["compute_s"])')" "(['h1', 'h2'], True)"
	run -0 ./dstrain resume run --set train.steps=6
	assert_line --partial "(saved plan)"
}

@test "a plan includes injected compute time and permanent stragglers" {
	printf 'nic: 100mbit\nhosts: 3\n' >net.yaml
	local faults=(--set fault.compute=10s --set fault.straggle.permanent=1 --set fault.straggle.factor=3)
	emulated --set sync=auto "${faults[@]}" --dry-run --json >result.json
	assert_equal "$(json result.json 'round(it["plan"]["compute_s"]), round(it["plan"]["step_s"])')" "(30, 30)"
	./dstrain plan recipe.yaml --links net.yaml "${faults[@]}" --json >result.json
	assert_equal "$(json result.json 'round(it["compute_s"])')" 30
}

@test "a link that falls to 1 Mbit/s is named in the log and in status" {
	printf 'nic: 100mbit\nhosts: 3\n' >known.yaml
	{ cat known.yaml && echo 'changes: [{at: 0.5s, link: h2, rate: 1mbit}]'; } >net.yaml
	begin 1 --emulate net.yaml --links known.yaml --set model.hidden=1000 --set train.steps=1000000 \
		--set train.eval_every=0 --set checkpoint.every=0
	wait_for 60 grep -q 'warning: steps take' said
	run -0 ./dstrain status run
	kill -9 "$orchestrator"
	assert_line --regexp "^warning +steps take .* as long as predicted: the link .*'h2'.* is slow"
	assert_equal "$(grep -c "warning: steps take .* the link .*'h2'" run/logs/orchestrator.log)" 1
}

@test "on long links, plans predict the default allreduce and the saving of each compressor" {
	printf 'nic: 20mbit\nhosts: 5\ndelay: 25ms\n' >net.yaml
	local model=(--set 'model.hidden=[512,512]')
	for scheme in qsgd topk powersgd; do
		./dstrain plan recipe.yaml --links net.yaml "${model[@]}" --set compress=$scheme --json >result.json
		assert_regex "$(json result.json 'it["codec"]["verdict"]')" "with $scheme makes a step [0-9.]+ ms shorter"
	done
	# Few bytes: one delay of 50 ms, where a ring needs eight.
	emulated --links net.yaml --dry-run --json >result.json
	assert_equal "$(json result.json 'it["plan"]["kind"], round(it["plan"]["comm_s"], 2)')" "('flat', 0.05)"
	# The ranks follow the plan's figures: each sends its whole vector to the four others.
	emulated --links net.yaml --json >result.json
	assert_equal "$(json result.json 'it["payload_sent"] // (4 * 5 * 4 * it["parameters"])')" 4
	assert_equal "$(json run/plan.json 'round(it["alpha_s"], 2)')" 0.05
}

@test "a strategy that the plan does not model gets no prediction, also after a resume" {
	printf 'nic: 100mbit\nhosts: 4\n' >net.yaml
	run emulated --links net.yaml --set sync=diloco
	assert_success
	assert_line --regexp 'plan: .*, step time not predicted$'
	assert_line --regexp '^step .* measured, not predicted$'
	rm -r run
	emulated --links net.yaml --set sync=ds_sync
	run ./dstrain resume run --set sync=local_sgd --set train.steps=12
	assert_success
	assert_line --partial "plan: reusing only the saved rank order"
	assert_line --regexp '^plan +local_sgd$'
	assert_line --regexp '^step .* measured, not predicted$'
}

@test "default bsp runs the sum that plan prints, and resumes with the same bits" {
	printf 'nic: 200mbit\nhosts: 5\noverrides: {h2: {nic: 10mbit}}\n' >net.yaml
	local flags=(--links net.yaml --set model.hidden=1000)
	run -0 ./dstrain plan recipe.yaml "${flags[@]}" --compute 1ms
	assert_line --regexp '^(the recipe runs|chosen): spanning_tree'
	emulated "${flags[@]}" --run-dir whole
	assert_equal "$(json whole/plan.json 'it["kind"], 1 in it["parents"]')" "('spanning_tree', False)"
	emulated "${flags[@]}" --set train.steps=2
	./dstrain resume run --set train.steps=4
	cmp {run,whole}/checkpoints/step-4/model.safetensors
	emulated "${flags[@]}" --run-dir given --set sync.order=given
	emulated --links none --set model.hidden=1000 --run-dir unplanned
	cmp {given,unplanned}/checkpoints/step-4/model.safetensors
	run -1 cmp {given,whole}/checkpoints/step-4/model.safetensors
}
