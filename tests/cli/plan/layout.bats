#!/usr/bin/env bats
# The placement of replicas and stages: what `plan` and `run` choose, and when `resume` keeps it.

bats_require_minimum_version 1.5.0

load ../../support/assertions

setup() {
	DSTRAIN=$(realpath "${DSTRAIN:-$REPO/dstrain}")
	cd "$BATS_TEST_TMPDIR" || return
	seq 300 >text.txt
	printf 'hosts: 4\nnic: 1gbit\n' >net.yaml
	cat >recipe.yaml <<-'END'
		hosts: local:4
		data: {format: text, train: text.txt, context: 8}
		model: {preset: gpt, layers: 7, width: 16, heads: 2}
		train: {steps: 2, batch: 12, optimizer: {name: adamw, lr: 1e-2}}
		parallel: {stages: 4}
	END
	links '[1e8, 1e8, 5e7, 1e8]' '[null, null, null, null]'
}

links() { # SPEEDS MEMORY
	jq -n --argjson speeds "$1" --argjson memory "$2" '{hosts: ["h1", "h2", "h3", "h4"],
		bytes_per_s: [range(4) as $i | [range(4) | if . == $i then null else 1e8 end]],
		block_flops_per_s: $speeds, memory_bytes: $memory}' >links.json
}

train() { # DIRECTORY [FLAGS]
	"$DSTRAIN" run recipe.yaml --emulate net.yaml --links links.json --run-dir "$@"
}

blocks_of_hosts() { # [FILE]
	jq -c '.layout.ranks | sort_by(.host) | map(.blocks)' "$@"
}

losses() { # DIRECTORY
	jq -c 'select(.kind == "step") | [.step, .loss]' "$1/metrics.jsonl"
}

@test "plan gives a slow host fewer blocks, and respects given blocks and order" {
	run -0 "$DSTRAIN" plan recipe.yaml --links links.json --json
	assert_equal "$(blocks_of_hosts <<<"$output")" '[2,2,1,2]'
	run -0 "$DSTRAIN" plan recipe.yaml --links links.json --set 'parallel.blocks=[0,1,2,4]' \
		--set 'parallel.order=[3,2,1,0]'
	[[ $output =~ h1\ +0\ +0\ +3\ +3-6\  ]]
	[[ $output == *"chosen: 1 replica of 4 stages with 0+1+2+4 blocks, predicted "* ]]
}

@test "a model that fits no layout is refused with the missing amount" {
	links '[1e8, 1e8, 1e8, 1e8]' '[1e6, 1e6, 1e6, 1e6]'
	run -2 train run --set parallel.stages=2
	[[ $output == *"with 2 stages, lacks "*" MiB; raise parallel.stages or set it to auto"* ]]
	run -2 train run2 --auto
	[[ $output == *"cannot be used with pipeline stages; name a scheme instead of using --auto"* ]]
}

@test "resume keeps the layout until the hosts or the section change" {
	train whole -q --set train.steps=3
	train run -q
	assert_equal "$(blocks_of_hosts run/plan.json)" '[2,2,1,2]'
	links '[5e7, 1e8, 1e8, 1e8]' '[null, null, null, null]'
	run -0 "$DSTRAIN" resume run --set train.steps=3
	[[ $output == *"layout: 1 replica of 4 stages"*"(saved plan)"* ]]
	assert_equal "$(losses run)" "$(losses whole)"
	"$DSTRAIN" report run -q -o report.html
	grep -q '<td>h3</td><td>2</td><td>0</td>' report.html
	run -0 "$DSTRAIN" resume run --dry-run --json -q --set train.steps=4 --set parallel.stages=2
	assert_equal "$(jq .layout.replicas <<<"$output")" 2
	"$DSTRAIN" resume run -q --set train.steps=4 --set parallel.stages=1
	assert_equal "$(jq .layout run/plan.json)" null
}

@test "auto leaves out a host without memory, and does not pin its choice in the recipe" {
	links '[1e8, 1e8, 1e8, 1e8]' '[null, 1e6, null, null]'
	run -0 train run --set parallel.stages=auto --set 'fault.straggle.permanent=[3]' \
		--set fault.straggle.factor=1
	[[ $output == *"spare ranks on h2"*"3 ranks, "* ]]
	grep -q 'stages: auto' run/recipe.yaml
	run -0 "$DSTRAIN" resume run --set train.steps=3
	[[ $output == *"spare ranks on h2 (saved plan)"*"3 ranks, "* ]]
}

@test "a strategy that wants a plan gets one for the replicas" {
	train run -q --set parallel.stages=2 --set sync.strategy=auto
	assert_equal "$(jq -c '[(.schedule[0] | flatten | length), .layout.replicas]' run/plan.json)" '[2,2]'
	"$DSTRAIN" resume run -q --set train.steps=3
}

@test "a probe measures the speed and memory of each host" {
	"$DSTRAIN" run recipe.yaml -q --run-dir run --hosts local:2 --emulate net.yaml \
		--set parallel.stages=2 --set plan.links=probe --set plan.probe_seconds=0.2s
	jq -e '[.block_flops_per_s, .head_flops_per_s, .memory_bytes | .[0, 1] > 0] | all' run/links.json
}

@test "plan refuses an undivided model that the hosts cannot hold" {
	links '[1e8, 1e8, 1e8, 1e8]' '[2e8, 2e8, 2e8, 2e8]'
	run -2 "$DSTRAIN" plan recipe.yaml --links links.json --set parallel.stages=1 --set model.width=512
	[[ $output == *"h1: out of memory: "*"set parallel.stages=auto" ]]
}

@test "an integrated GPU shares its host's memory" {
	links '[1e8, 1e8, 1e8, 1e8]' '[5e8, 5e8, 5e8, 5e8]'
	jq '.gpu_memory_bytes = .memory_bytes' links.json >separate.json
	jq '.gpu_integrated = [0, 1, 0, null]' separate.json >integrated.json
	plan=("$DSTRAIN" plan recipe.yaml --set parallel.stages=1 --set model.width=512 --set train.device=auto)
	run -0 "${plan[@]}" --links separate.json
	run -2 "${plan[@]}" --links integrated.json
	[[ $output == *"h2: out of memory: "* ]]
}

@test "a dry run refuses a model that does not fit, and names only settings that help" {
	run -1 "$DSTRAIN" run recipe.yaml --dry-run --set parallel.stages=1 --set model.width=16384 --set model.layers=128
	[[ $output == *"out of memory: "* ]]
	run -2 "$DSTRAIN" run recipe.yaml --dry-run --set model.width=16384 --set model.layers=128
	[[ $output == *" lacks "* && $output != *recompute* ]]
}

@test "check shows the planned layout" {
	run -0 "$DSTRAIN" check recipe.yaml
	[[ $output == *"memory per rank with 12 samples"*"layout: 1 replica of 4 stages with "* ]]
	run -2 "$DSTRAIN" check recipe.yaml --set parallel.stages=auto --set model.width=16384 --set model.layers=128
	[[ $output == *" lacks "* ]]
}

@test "resume plans the blocks again for another number of stages" {
	train run --quiet --set 'parallel.blocks=[1,2,2,2]'
	run -0 "$DSTRAIN" resume run --set parallel.stages=2 --set train.steps=3
	[[ $output == *"parallel.blocks does not suit the new parallel.stages"* ]]
	assert_equal "$(jq .layout.stages run/plan.json)" 2
	run -2 "$DSTRAIN" resume run --set parallel.stages=4 --set 'parallel.blocks=[3,4]'
	[[ $output == *"--set 'parallel.blocks=[]'"* ]]
}
