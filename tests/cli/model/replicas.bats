#!/usr/bin/env bats
# Replicas of a pipeline synchronise as undivided ranks do, and elastic runs replan.
# shellcheck disable=SC2154 # set by run and by the support file

bats_require_minimum_version 1.5.0
load ../../support/dstrain

gpt() {
	seq 10 60 | sed 's/.*/line & of the text/' >text.txt
	cat >recipe.yaml <<-END
		data: {format: text, train: text.txt, test_share: 0.1, context: 12}
		model: {preset: gpt, layers: 3, width: 12, heads: 3, dropout: 0.1}
		train: {steps: 7, batch: 13, micro_batch: 2, clip: 0.3, optimizer: {name: adamw, lr: 0.01}}
	END
}

assert_same_loss() { # TOLERANCE RUN RUN
	tail -qn 1 "$2/metrics.jsonl" "$3/metrics.jsonl" | python3 -c 'import json, sys
a, b = map(json.loads, sys.stdin)
assert a["step"] == b["step"] and abs(a["loss"] / b["loss"] - 1) < float(sys.argv[1]), (a, b)' "$1"
}

compare() { # TOLERANCE REPLICAS SETTING...
	local flags=(-q --set transport=inproc) setting

	echo "$*"
	for setting in "${@:3}"; do flags+=(--set "$setting"); done
	rm -rf plain run
	train "${flags[@]}" --hosts "local:$2" --run-dir plain
	train "${flags[@]}" --hosts "local:$(($2 * 2))" --set parallel.stages=2
	assert_same_loss "$1" plain run
}

@test "three pipelines equal three ranks with each strategy that is not refused by name" {
	gpt
	for strategy in $(registry sync); do
		run ./dstrain check recipe.yaml --hosts local:6 --set parallel.stages=2 --set sync="$strategy"
		if [ "$status" = 0 ]; then
			compare 1e-5 3 sync="$strategy"
			echo "$strategy" >>trained
		else
			assert_output --regexp "'$strategy'.*parallel"
		fi
	done
	assert_equal "$(sort trained | xargs)" "auto bsp choco diloco dpsgd ds_sync fedavg fedchain fedprox \
local_sgd push_sum_compressed robust scaffold sgp sparseloco"
}

@test "all stages take the same decisions about the whole model" {
	gpt
	compare 1e-5 5 sync=robust sync.rule=krum
	compare 1e-5 3 sync=local_sgd sync.period=2 sync.divergence=0.01
	compare 1e-5 3 sync=fedchain sync.period=2
	compare 1e-5 3 sync=fedavg sync.period=2 sync.clients=2
	compare 1e-5 3 sync=diloco sync.period=3
}

@test "replicas compress their gradients" {
	gpt
	compare 1e-4 3 compress=topk train.optimizer.name=sgd # AdamW would let rounding change the selection
	compare 2e-2 3 compress=powersgd
	compare 2e-2 3 compress=qsgd
}

has_replicas() { # COUNT
	[ "$(json 'it["layout"]["replicas"]' <run/plan.json)" = "$1" ]
}

# Waits for some steps, stops the run, and compares it with an undisturbed rank.
finish() {
	wait_for 60 has_steps run $(($(steps_of run) + 3))
	./dstrain stop run
	wait "$orchestrator" || [ $? = 143 ]
	train -q --run-dir one --hosts local:1 "${flags[@]}" --set train.steps="$(basename "$(newest run)" | cut -d - -f 2)"
	for dir in one run; do ./dstrain eval "$dir" --json | json 'round(it["loss"], 3)'; done >losses
	awk 'NR == 1 { one = $1 } END { exit NR != 2 || ($1 - one) ^ 2 > 4e-6 }' losses
}

@test "an elastic pipeline resumes from its checkpoint after a loss, and replans for other ranks" {
	gpt
	flags=("${endless[@]}" --set checkpoint.every=5 --set train.optimizer.name=sgd)
	begin 6 --hosts local:5 --ranks 2..5 --set parallel.stages=2 "${flags[@]}"
	wait_for 60 has_replicas 2
	kill -9 "$(worker_of 1)"
	wait_for 60 has_views run 2
	./dstrain resize run --ranks 2..3
	wait_for 60 has_views run 3
	wait_for 60 has_replicas 1
	finish
}
