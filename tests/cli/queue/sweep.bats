#!/usr/bin/env bats
# Tables of runs, and runs for each combination of values.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell
# bats file_tags=address

load ../../support/dstrain

@test "compare shows the differences between runs, and marks the best" {
	train --run-dir runs/a --set train.steps=4 --set train.optimizer.lr=1e-4
	train --run-dir runs/b --set checkpoint.best=accuracy
	run --separate-stderr ./dstrain compare runs --sort best
	assert_success
	assert_line --index 0 --regexp '^best +run +train.steps +lr +checkpoint.best +state +steps +time +loss +test loss +accuracy +sent'
	assert_line --index 1 --regexp '^\* +b +0 +0\.1 +accuracy +done '
	assert_line --index 2 --regexp '^ +a +4 +1e-4 +none +done +4 '
	[[ $stderr == "dstrain: best: b, validation accuracy "* ]]
	run -0 --separate-stderr ./dstrain compare a b --sort train.optimizer.lr --markdown
	assert_line --index 1 --regexp '^\|---'
	assert_line --index 2 --partial '| a |'
	./dstrain compare a b --json | python3 -c 'import json, sys
found = json.load(sys.stdin)
assert found["by"] == "accuracy" and found["best"].endswith("/runs/b"), found
assert [run["recipe"]["train.optimizer.lr"] for run in found["runs"]] == ["1e-4", "0.1"], found'
	run ./dstrain compare a b --sort speed
	assert_failure 2
	assert_output --partial "unknown column 'speed'"
}

sweep() { # FLAGS
	run --separate-stderr ./dstrain sweep recipe.yaml --set train.steps=9 "$@"
}

@test "a sweep trains each combination, continues after failures, and later trains only the missing ones" {
	sweep --set train.optimizer.lr=1e30,0.1 --set 'model.hidden=[32],[32,16]'
	assert_failure 1
	assert_line --regexp '^\* .* lr=0\.1,hidden=32(-16)? '
	assert_equal "$(grep -c ' done ' <<<"$output")" 2
	assert_equal "$(grep -c ' failed ' <<<"$output")" 2
	before=$(stat -c %Y%i runs/small-sweep/lr=0.1*/result.json)
	sweep --set train.optimizer.lr=0.1,0.01 --set 'model.hidden=[32],[32,16]' --json
	assert_success
	assert_equal "$(python3 -c 'import json, sys; print(len(json.load(sys.stdin)["runs"]))' <<<"$output")" 4
	assert_equal "$(stat -c %Y%i runs/small-sweep/lr=0.1*/result.json)" "$before"
	sweep --set train.optimizer.lr=0.1,0.01 --set 'model.hidden=[32],[32,16]' --set train.clip=1 \
		--run-dir runs/small-sweep
	assert_failure 2
	[[ $stderr == *"different recipe: train.clip is '0', not '1'; choose another --run-dir" ]]
}

@test "a quiet sweep names the runs that warn" {
	run -0 --separate-stderr ./dstrain sweep recipe.yaml -q --set seed=3 --set train.optimizer.lr=1e-9,0.1
	[[ $stderr == *"does not beat the baseline"*" from 'runs/small-sweep/lr=1e-9'" ]]
}

@test "a changed sweep takes the next directory, continues there, and is found by name" {
	sweep --set seed=1,2
	assert_success
	sweep --set seed=3,2 --set train.clip=1
	assert_success
	[[ $stderr != *error* ]]
	assert_equal "$(echo runs/*sweep/* runs/*-2/*)" "$(echo runs/small-sweep/seed={1,2} runs/small-sweep-2/seed={2,3})"
	sweep --set seed=3,2 --set train.clip=1 --dry-run
	assert_success
	assert_line --regexp '^seed=3 +done +runs/small-sweep-2/'
	sweep --set seed=1,2 --dry-run
	assert_success
	assert_line --regexp '^seed=2 +done +runs/small-sweep/'
	run -0 ./dstrain compare small-sweep-2
	assert_line --regexp ' seed=3 .* done '
	run -0 ./dstrain report small-sweep
	assert_output report.html
	grep -q '<title>small-sweep' report.html
}

@test "a sweep checks all values first, and takes no list for several values" {
	sweep --set train.batch=64,none
	assert_failure 2
	sweep --set model.hidden=64,32
	assert_failure 2
	[[ $stderr == *"--set model.hidden=[64],[64,32]"* ]]
	sweep --set hosts=local:1,local:1 --set sync=bsp,fedavg --dry-run
	assert_success
	assert_equal "${#lines[@]}" 3 # with the heading
	[ ! -e runs ]
}

@test "an interrupted sweep resumes from its checkpoint" {
	./dstrain sweep recipe.yaml "${endless[@]}" --set seed=1,2 >out 2>said 3>&- &
	sweep=$!
	wait_for 60 has_steps runs/small-sweep/seed=1 100
	kill -TERM $sweep
	status=0
	wait $sweep || status=$?
	assert_equal "$status" 143
	is_state runs/small-sweep/seed=1 stopped
	run -0 ./dstrain sweep recipe.yaml "${endless[@]}" --set seed=1,2 --dry-run
	assert_line --regexp '^seed=1 +begun '
	assert_line --regexp '^seed=2 +new '
}

@test "a dry run of a sweep lists its runs as JSON" {
	sweep --set seed=1,2 --dry-run --json
	assert_success
	assert_equal "$(json '[run["name"] for run in it["runs"]]' <<<"$output")" "seed=1 seed=2"
	[[ $(json 'it["runs"][1]["run_dir"]' <<<"$output") == *runs/small-sweep/seed=2 ]]
	[ ! -e runs ]
}

@test "a sweep refuses duplicate values and flags that do not apply" {
	run -2 ./dstrain sweep recipe.yaml --set seed=1,1
	assert_output --partial "two combinations have the same name 'seed=1'"
	run -2 ./dstrain sweep recipe.yaml --set seed=1,2 --ranks 2
	assert_output --partial "--ranks requires --parallel"
	run -2 ./dstrain sweep recipe.yaml --set seed=1,2 --adanet 2 --sort loss
	assert_output --partial "--sort does not apply to --adanet"
	[ ! -e runs ]
}
