#!/usr/bin/env bats
# Shared and private layers: sync.only.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell; dstrain.bash sets variables

load ../../support/dstrain
bats_require_minimum_version 1.5.0

helper=$REPO/tests/reference/personal.py
head=(--set 'sync.only=fc1.*' --set data.shard=by_label)
plain=(--set transport.shared_memory=no --set transport.encrypt=no)
traced=(strace -f -yy -xx -s 1000000 -e "trace=write,writev,sendto,sendmsg" -o trace)

small_problem() {
	"$helper" write
	cat >recipe.yaml <<-'END'
		hosts: local:3
		data: {format: csv, train: rows.csv, test: rows.csv, label: label, task: classify, standardise: no, shard: by_label}
		model: {preset: mlp, hidden: [5], init_from: start.safetensors}
		train: {steps: 6, batch: 21, clip: 0.4, optimizer: {name: sgd, lr: 0.1, momentum: 0}}
		sync: {strategy: fedavg, period: 2, only: "fc1.*"}
	END
}

on_gpus() { # COMMAND...
	GPU_NUMBER=3 LD_LIBRARY_PATH=$("$REPO/tests/gpu/played") "$@" --set train.device=cuda \
		--set train.precision=float32
}

private_digests() { # DIR
	digests "$1" | grep private-
}

@test "weights and test loss match NumPy, on CPUs and GPUs" {
	small_problem
	train --quiet
	"$helper" compare run fedavg fc2.weight fc2.bias
	on_gpus train --quiet --run-dir gpu
	"$helper" compare gpu fedavg fc2.weight fc2.bias
	sed -i 's/^sync.*/sync: {only: "!*.bias"}/; s/name: sgd\(.*\), momentum: 0/name: adam\1/' recipe.yaml
	train --quiet --run-dir bsp
	"$helper" compare bsp bsp fc1.bias fc2.bias
	on_gpus train --quiet --run-dir bsp-gpu
	"$helper" compare bsp-gpu bsp fc1.bias fc2.bias
}

@test "a pattern that matches every tensor changes nothing" {
	train --quiet --set train.clip=0.5
	train --quiet --set train.clip=0.5 --run-dir all --set 'sync.only=*'
	assert_equal "$(digests all)" "$(digests run)"
	diff <(losses run) <(losses all | sed -E 's/"per_host":\[[^]]*\],//')
}

@test "every strategy trains personalised models or is refused by check" {
	local trained=0

	for strategy in $(registry sync); do
		flags=("${head[@]}" --hosts local:4 --set "sync.strategy=$strategy" --set train.steps=24 --set data.test_samples=200)
		./dstrain check recipe.yaml "${flags[@]}" >said 2>&1 || continue
		train --quiet --run-dir "$strategy" "${flags[@]}" --json >result
		assert_equal "$strategy $(private_digests "$strategy" | cut -c -64 | sort -u | wc -l)" "$strategy 4"
		python3 -c 'import json; assert json.load(open("result"))["accuracy"] > 0.9' || fail "$strategy"
		trained=$((trained + 1))
	done
	[ "$trained" -ge 20 ]
}

@test "a resumed run is exact, with compression, batch norm and tied tensors" {
	resumes() { # NAME FLAGS...
		train --quiet --run-dir "$1" "${@:2}" --set train.steps=14
		train --quiet --run-dir "$1-parts" "${@:2}" --set train.steps=7
		./dstrain resume "$1-parts" --quiet --set train.steps=14
		assert_equal "$(digests "$1-parts")" "$(digests "$1")"
	}
	resumes topk --set 'sync.only=fc1.*' --set compress.scheme=topk --set train.clip=1
	grep -aq feedback.fc2.weight "$(newest topk)/private-local-1.safetensors"
	resumes fedavg "${head[@]}" --set sync.strategy=fedavg --set sync.period=4 --set compress.scheme=powersgd
	sed -i 's/^model.*/model: {layers: [{layer: linear, outputs: 8}, batch_norm, relu, linear]}/' recipe.yaml
	resumes norm --set 'sync.only=!*running*' --set data.shard=by_label
	assert_equal "$(private_digests norm | cut -c -64 | sort -u | wc -l)" 2
	seq 3000 >text.txt
	cat >recipe.yaml <<-'END'
		hosts: local:3
		data: {format: text, train: text.txt, context: 8}
		model: {preset: gpt, layers: 1, heads: 2, width: 8}
		train: {batch: 7, clip: 1, optimizer: {name: adamw, lr: 0.01}}
	END
	resumes gpt --set 'sync.only=!*wte*'
	./dstrain sample gpt --host local/2 --tokens 3
}

@test "private values and their momentum are not sent, and neither are their bytes" {
	flags=("${head[@]}" "${plain[@]}" --set sync.strategy=fedavg --set sync.period=2 --set checkpoint.every=1
		--set checkpoint.keep=9 --set train.steps=4 --json)
	"${traced[@]}" ./dstrain run recipe.yaml --run-dir run "${flags[@]}" >result
	assert_equal "$("$helper" search trace run/checkpoints/*/private-*)" 0
	[ "$("$helper" search trace run/checkpoints/*/rank-*)" -gt 50 ]
	train --run-dir all "${flags[@]}" --set 'sync.only=*' >all.json
	# fc1 has 544 of the 676 parameters.
	python3 -c 'import json
part, whole = (json.load(open(name))["payload_sent"] for name in ("result", "all.json"))
assert part * 676 == whole * 544, (part, whole)'
}

# The learning rate is too small to change a weight, so the last checkpoint has the values to look for.
@test "a new rank receives no private values" {
	"${traced[@]}" ./dstrain run recipe.yaml --run-dir run "${head[@]}" "${plain[@]}" "${endless[@]}" \
		--ranks 1..3 --set train.optimizer.lr=1e-12 --set fault.compute=20ms >out 2>said 3>&- &
	tracer=$!
	wait_for 60 has_steps run 2
	./dstrain resize run --hosts local:3
	wait_for 60 has_views run 2
	wait_for 60 has_steps run $(($(steps_of run) + 2))
	./dstrain stop run
	wait "$tracer" || true
	assert_equal "$(grep -c "no saved private layers" said)" 1
	assert_equal "$("$helper" search trace "$(newest run)"/private-*)" 0
	[ "$("$helper" search trace "$(newest run)/model.safetensors")" -gt 20 ]
}

@test "a resized run equals the chain of resumes" {
	begin 10 --hosts local:3 --ranks 1..3 "${head[@]}" "${endless[@]}" --set checkpoint.every=0
	./dstrain resize run --hosts local:2
	wait_for 60 has_views run 2
	wait_for 60 has_steps run $(($(steps_of run) + 2))
	./dstrain stop run
	wait "$orchestrator" || true
	change=$(grep '"members"' run/metrics.jsonl | tail -n 1 | python3 -c 'import json; print(json.loads(input())["step"])')
	train --quiet --run-dir chain --hosts local:3 "${head[@]}" --set train.steps="$change"
	./dstrain resume chain --quiet --hosts local:2 --set train.steps="$(basename "$(newest run)" | cut -d - -f 2)"
	assert_equal "$(digests run)" "$(digests chain)"
}

# Each rank has one class, which a private output layer of another slot would never predict.
@test "after failures each slot has its own private layers, also in a checkpoint of waiting ranks" {
	local classes=(2 0 3) # of the slots, with the default seed

	begin 30 --hosts local:4 --ranks 4..4 --set 'sync.only=fc1.*' --set data.shard.classes=1 "${endless[@]}" \
		--set checkpoint.every=20 --set checkpoint.keep=999 --set sync.strategy=fedavg
	wait_for 60 has_checkpoint run
	kill -9 "$(worker_of 0)"
	wait_for 60 has_views run 2
	wait_for 60 has_steps run $(($(steps_of run) + 2))
	kill_until_waiting 3
	./dstrain stop run
	wait "$orchestrator" || true
	refute grep -q "no saved private layers" said
	for slot in 0 1 2; do
		./dstrain eval run --host "local/$slot" --json | python3 -c 'import json, sys
assert json.load(sys.stdin)["classes"][int(sys.argv[1])]["recall"] > 0.9' "${classes[slot]}"
	done
}

@test "hosts with opposite labels in their own files each get a correct model" {
	mkdir north south
	echo "hosts:" >hosts.yaml
	for host in north south; do
		seq 200 | awk -v host=$host 'BEGIN { print "x,y" }
			{ print $1 % 20, ($1 % 20 < 10) == (host == "north") ? "a" : "b" }' OFS=, >$host/rows.csv
		echo "- {name: $host, local: true, data_dir: $PWD/$host}" >>hosts.yaml
	done
	cat >recipe.yaml <<-'END'
		data: {format: csv, where: hosts, train: rows.csv, test: rows.csv, label: y}
		model: {preset: mlp, hidden: [8]}
		train: {steps: 150, batch: 40, optimizer: {name: adam, lr: 0.03}}
		sync: {strategy: fedavg, only: "fc1.*"}
	END
	train --hosts hosts.yaml --json | python3 -c 'import json, sys
rows = json.load(sys.stdin)["model"]["per_host"]
assert [(row["host"], row["samples"], row["accuracy"]) for row in rows] == [("north", 200, 1), ("south", 200, 1)], rows'
	./dstrain eval run --host south --data south/rows.csv | grep "^accuracy *100"
	./dstrain eval run --host north --data south/rows.csv | grep "^accuracy *0"
}

@test "eval, predict and export need --host, and use that host's layers" {
	small_problem
	train --quiet
	for command in "eval run" "predict run rows.csv" "export run" "eval $(newest run)/model.safetensors"; do
		# shellcheck disable=SC2086 # several words
		run -2 ./dstrain $command
		assert_output --partial "select one with --host: local/0, local/1, local/2"
	done
	run -2 ./dstrain eval run --host local
	assert_output --partial "choose one of: local/0,"
	run -2 ./dstrain resume run --set 'sync.only=*'
	assert_output --partial "sync.only cannot be changed for an existing run"
	./dstrain export run --host local/1 -o one.safetensors
	"$helper" exported one.safetensors "$(newest run)" local-1
	./dstrain predict run rows.csv --host local/1 --probabilities >own
	./dstrain predict one.safetensors rows.csv --recipe run/recipe.yaml --probabilities | diff - own
	train --quiet --run-dir alone --hosts local:1
	./dstrain eval alone --host local
	train --quiet --run-dir shared --set 'sync.only=*'
	run -2 ./dstrain eval shared --host local/0
	assert_output --partial "has no private layers"
}
