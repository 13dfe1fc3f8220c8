#!/usr/bin/env bats
# fedgen, overlays that are chosen by cycle time, and noise on the aggregate.
# shellcheck disable=SC2031,SC2154 # each test is a subshell

load ../../support/dstrain
bats_require_minimum_version 1.5.0

matches_numpy() { # METHOD
	/usr/bin/python3 -c 'import numpy' || skip "NumPy is not installed"
	/usr/bin/python3 "$REPO/tests/reference/method_references.py" "$1"
}

# Trains for 22 steps, at once and with a stop after 10. The stopped run is `parts`.
train_twice() { # FLAGS...
	train --run-dir whole --set train.steps=22 "$@"
	train --run-dir parts --set train.steps=10 "$@"
}

assert_resumes() {
	run -0 ./dstrain resume parts --set train.steps=22
	assert_equal "$(digests whole)" "$(digests parts)"
}

@test "fedgen matches NumPy" {
	matches_numpy fedgen
}

@test "gossip on the reported overlay matches NumPy" {
	matches_numpy overlay
}

@test "noisy gradient sums and round averages match NumPy" {
	matches_numpy noise
}

@test "fedgen resumes within a round, with sampled clients, AdamW, compression and noise" {
	sed -i 's/optimizer: {[^}]*}/optimizer: adamw/' recipe.yaml
	train_twice --hosts local:3 --set sync=fedgen --set sync.clients=2 --set data.shard=dirichlet \
		--set compress=int8 --set fault.aggregate.scale=0.001 --set fault.aggregate.alpha=1.7
	assert_resumes
}

@test "fedgen without its loss is fedavg, also for a head without a bias" {
	sed -i 's/^model:.*/model: {layers: [{layer: linear, outputs: 9}, relu, {layer: linear, bias: no}]}/' recipe.yaml
	train --run-dir plain --set sync=fedavg --set train.steps=40
	train --run-dir zero --set sync=fedgen --set sync.coefficient=0 --set train.steps=40
	train --run-dir full --set sync=fedgen --set train.steps=40
	assert_equal "$(losses zero)" "$(losses plain)"
	[ "$(losses full)" != "$(losses plain)" ]
}

@test "fedgen on data that stays on its hosts discloses no count below data.min_count" {
	mkdir site
	seq 36 | awk '{ print $1 % 7 "," $1 % 5 "," $1 % 4 }' >site/rows.csv # 9 rows in each class
	echo "hosts: [{name: one, local: true, slots: 9, data_dir: $PWD/site}]" >hosts.yaml # 4 rows per rank
	sed -i 's/^data:.*/data: {format: csv, where: hosts, train: rows.csv}/' recipe.yaml
	for case in fedavg:5 fedgen:5 fedgen:1; do
		train --run-dir "${case/:/}" --hosts hosts.yaml --set train.steps=10 --set train.batch=18 \
			--set "sync=${case%:*}" --set "data.min_count=${case#*:}"
	done
	assert_equal "$(losses fedgen5)" "$(losses fedavg5)"
	[ "$(losses fedgen1)" != "$(losses fedavg5)" ]
}

@test "plan and run report the same overlay, and a resumed run keeps it although the links change" {
	local overlay="mst overlay, cycle time 1.005 ms; tour: 1.505 ms, bounded_tree: 1.005 ms, star: 1.508 ms"
	local flags=(--set sync=dpsgd --set sync.graph=mst)

	overlay+="; edges: a <> c, b <> c, b <> d"
	printf '%s\n' region_a,region_b,delay_ms,bandwidth_gbps a,b,3,8 a,c,1,8 a,d,4,8 b,c,2,8 b,d,1,8 c,d,3,8 >sites.csv
	run -0 ./dstrain plan recipe.yaml --links sites.csv --all "${flags[@]}"
	assert_line "sync.graph: $overlay"
	run -0 train_twice --emulate sites.csv --links sites.csv "${flags[@]}"
	assert_line "dstrain: $overlay"
	sed -i 's/a,b,3/a,b,0.1/' sites.csv
	assert_resumes
	assert_line "dstrain: $overlay"
}

@test "every gossip strategy trains on an overlay of one host" {
	for strategy in dpsgd choco dsgd_aau sgp push_sum_compressed agp; do
		run -0 train --run-dir "$strategy" --hosts local:3 --set "sync=$strategy" --set sync.graph=fastest \
			--set train.steps=6 --set transport=inproc
		assert_line "dstrain: tour overlay, assuming equal links"
	done
}
