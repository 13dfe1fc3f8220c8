#!/usr/bin/env bats
# Aggregators of federated rounds, and rounds that close on a quorum or a deadline.

load ../../support/dstrain

script_run() { # [FLAGS]
	cp "$REPO/tests/fixtures/scripts/rounds.py" .
	printf '%s\n' 'hosts: local:4' 'model: {script: rounds.py}' 'train: {steps: 30, batch: 64}' \
		'sync: {strategy: fedavg, period: 3}' >recipe.yaml
	DSTRAIN_PYTHON=/usr/bin/python3 train "$@"
}

@test "the iterates of every mode match FedAvg in NumPy" {
	for mode in single tree shards; do
		run script_run --run-dir "$mode" --set sync.aggregation="$mode"
		assert_success
		assert_output --partial "aggregation: $mode on rank 0"
		rm checked{0,1,2,3}
	done
}

@test "a quorum trains without a rank that is held, as FedAvg of the others in NumPy" {
	HELD=0 script_run --set sync.quorum=0.75 --set sync.aggregation=shards
	rm checked{1,2,3}
	grep -q '"participants":3.0' run/metrics.jsonl
}

@test "a run with a quorum and a deadline evaluates, stops and resumes" {
	train --hosts local:5 --set sync=fedprox --set sync.period=4 --set sync.quorum=0.6 \
		--set sync.deadline=5ms --set train.steps=30 --set train.eval_every=10
	is_paced run
	./dstrain resume run --set train.steps=60
	./dstrain ckpt verify run
	python3 -c 'import json; r = json.load(open("run/result.json")); assert r["step"] >= r["checkpoint_step"] == 60 and r["accuracy"] > 0.5, r'
}

@test "plan and run choose the same aggregators, and a resumed run has the same result" {
	local flags=(--set sync=fedavg --set sync.aggregation=auto --set 'model.hidden=[512,512]')

	printf '%s\n' 'nic: 1gbit' 'uplink: 100mbit' 'racks: {a: "h[1-3]", b: "h[4-6]"}' >net.yaml
	run -0 ./dstrain plan recipe.yaml --links net.yaml --all "${flags[@]}"
	assert_line --regexp '^aggregation: tree on h1, h4, predicted .*; allreduce: .*; single: .*; shards: '
	run -0 ./dstrain plan recipe.yaml --links net.yaml "${flags[@]}" --json
	assert_line --partial '"mode": "tree"'
	run -0 train --emulate net.yaml "${flags[@]}" --set train.steps=40
	assert_output --partial "aggregation: tree on h1, h4, predicted"
	train --run-dir resumed --emulate net.yaml "${flags[@]}" --set train.steps=20
	./dstrain resume resumed --set train.steps=40
	assert_equal "$(digests run)" "$(digests resumed)"
}

@test "auto keeps the allreduce on equal links, with the same result" {
	local flags=(--emulate net.yaml --set sync=fedavg --set train.steps=40)

	printf '%s\n' 'hosts: 4' 'nic: 1gbit' 'delay: 1ms' >net.yaml
	run -0 train "${flags[@]}" --set sync.aggregation=auto
	assert_line --regexp 'aggregation: allreduce, predicted .*; single: '
	train --run-dir default "${flags[@]}"
	assert_equal "$(digests run)" "$(digests default)"
}

@test "with sync.only, plans count only the shared tensors" {
	local flags=(--set 'model.hidden=[512,8]' --set sync=fedavg --set sync.only=fc2.bias
		--set sync.aggregation=single --set sync.aggregator_memory=1KiB)

	printf '%s\n' 'hosts: 4' 'nic: 1gbit' >net.yaml
	run -0 ./dstrain plan recipe.yaml --links net.yaml --all "${flags[@]}"
	assert_line --partial " 32 B of parameters"
	assert_line --partial " 320 B per aggregator"
	run -0 train --emulate net.yaml "${flags[@]}" --set train.steps=20
	assert_line --partial " 320 B per aggregator"
	run ./dstrain check recipe.yaml --hosts local:4 "${flags[@]}" --set sync.aggregator_memory=300
	assert_failure 2
	assert_output --partial "the 320 B that an aggregator needs"
}

refused() { # MESSAGE FLAGS
	run ./dstrain check recipe.yaml --set sync=fedavg "${@:2}"
	assert_failure 2
	assert_output --partial "$1"
}

@test "check refuses options that aggregators do not support" {
	refused "set sync.clients=0" --set sync.quorum=0.5 --set sync.clients=1
	refused "use sync.aggregation=allreduce" --set sync.deadline=1s --set compress=topk
	refused "set sync.aggregation=auto" --set sync.aggregator_memory=1MiB
	refused "that an aggregator needs" --set sync.aggregator_memory=1KiB --set sync.aggregation=shards
	refused "remove sync.quorum" --set sync.quorum=0.5 --set fault.aggregate.scale=0.1
	refused "needs one of these strategies: fed" --set sync=scaffold --set sync.quorum=0.5
}
