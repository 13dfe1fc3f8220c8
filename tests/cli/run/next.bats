#!/usr/bin/env bats
# The commands that a finished run or sweep suggests, and the runs that they accept.

load ../../support/dstrain

# Runs the commands that $output ends with, and checks their names.
follow() { # NAMES
	local commands

	commands=$(sed -n '/^next: /,$ { s/^next://; s/^ *dstrain/.\/dstrain/p }' <<<"$output")
	assert_equal "$(cut -d ' ' -f 2 <<<"$commands" | xargs)" "$1"
	bash -ec "$commands" >/dev/null
}

table() {
	awk 'BEGIN { print "x,y"; for (i = 0; i < 60; i++) print i % 20 "," (i % 20 < 10 ? "low" : "high") }' >NEW_DATA
	printf '%s\n' 'name: table' 'data: {format: csv, train: NEW_DATA, test_share: 0.2}' 'model: softmax' \
		'train: {epochs: 10, batch: 8}' >table.yaml
}

@test "a run ends with the commands that work for its kind of model" {
	table
	run -0 --separate-stderr ./dstrain run table.yaml --run-dir "it's a run"
	follow "eval predict report"
	run -0 --separate-stderr ./dstrain run table.yaml --set data.test_share=0 --run-dir=-untested
	follow "predict report"
	run -0 --separate-stderr train
	follow "eval report"
	seq 400 >text.txt
	printf '%s\n' 'data: {format: text, train: text.txt, test_share: 0.1, context: 8}' \
		'model: {preset: gpt, layers: 1, width: 8, heads: 1}' 'train: {steps: 2, batch: 4}' >gpt.yaml
	run -0 --separate-stderr ./dstrain run gpt.yaml
	assert_line --regexp '^epoch +step +train loss +test loss +perplexity +seconds$'
	follow "eval sample report"
	run -0 --separate-stderr ./dstrain run --run-dir script -- true
	follow "report"
	run -1 ./dstrain export script
	assert_output --partial "its script saves its own model"
}

@test "tied runs have one winner in a sweep, its next commands, compare and predict" {
	table
	# Both are always right. The winner is neither last in the sweep nor last by name.
	run -0 ./dstrain sweep table.yaml --set train.epochs=40,60,80,70
	assert_equal "$(grep -c '100.00 %.* 0 B' <<<"$output")" 4
	assert_line --regexp '^\* +epochs=80 '
	assert_equal "$(grep -c '^next: ' <<<"$output")" 1
	assert_line "next: dstrain eval runs/table-sweep/epochs=80"
	output=$(grep -v '^dstrain: ' <<<"$output") follow "eval predict report"
	run -0 ./dstrain compare epochs=80 epochs=40 epochs=70 --sort best
	assert_equal "$(grep -oE '^[* ] +epochs=[0-9]+' <<<"$output" | xargs)" "* epochs=80 epochs=70 epochs=40"
	run -0 ./dstrain predict table-sweep NEW_DATA
	assert_line "dstrain: using the best run of the sweep, runs/table-sweep/epochs=80"

	script -qec "stty cols 60; ./dstrain compare runs/table-sweep --quiet; ./dstrain ps" /dev/null </dev/null >screen
	assert_equal "$(tr -d '\r' <screen | awk 'length > 60')" ""
	assert_equal "$(grep -c '100.00 %' screen)" 4
	run -1 grep -E '^best .*(state|sent|epochs)' screen
}

@test "predict -o writes what it would print, and never replaces its input" {
	table
	./dstrain run table.yaml --quiet
	seq 1000 >old.csv
	umask 022
	for file in new.csv old.csv; do
		run -0 ./dstrain predict table NEW_DATA --quiet -o $file
		assert_output ""
		./dstrain predict table NEW_DATA | cmp - $file
	done
	assert_equal "$(stat -c %a new.csv)" 644
	run -1 ./dstrain predict table NEW_DATA -o ./NEW_DATA
	assert_output --partial "'./NEW_DATA' is an input"
	assert_equal "$(wc -l <NEW_DATA)" 61
	{ cat NEW_DATA && echo 'not,a,valid,row,at,all'; } >bad.csv
	run -1 ./dstrain predict table bad.csv -o old.csv
	cmp old.csv new.csv
	assert_equal "$(echo old.csv*)" old.csv
	./dstrain predict table NEW_DATA -o - | cmp - new.csv
	run -1 ./dstrain predict table NEW_DATA -o missing/new.csv
	assert_output --partial "cannot write 'missing/new.csv'"
}
