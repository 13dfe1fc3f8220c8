#!/usr/bin/env bats
# dstrain.attach trains as plain PyTorch does, or refuses. PYTHON=... selects another PyTorch.
# bats file_tags=long
# shellcheck disable=SC2030,SC2031 # each test is a subshell
# Slow: about 30 processes import PyTorch.

load ../../support/dstrain
load ../../support/lean

setup_file() {
	lean_torch
}

setup() {
	dstrain_setup
	cp "$REPO"/tests/fixtures/scripts/{oracle,tiny,arrays}.py .
	cat >recipe.yaml <<-END
		name: oracle
		hosts: local:2
		model: {script: oracle.py, python: ${PYTHON:-/usr/bin/python3}}
		train: {epochs: 4, batch: 48}
	END
}

result() { # KEY [RUN]
	python3 -c 'import json, sys; print(json.load(open(sys.argv[2]))[sys.argv[1]])' "$1" "${2:-run}/result.json"
}

# Runs a case of oracle.py. Its model file must have the script's final weights.
matches() { # CASE STEPS [FLAGS]
	train --quiet --set "model.arguments=[$1]" "${@:3}"
	assert_equal "$(tail -qn 1 run/logs/rank-*.log | sort -u)" passed
	assert_equal "$(result step)" "$2"
	/usr/bin/python3 - "run/checkpoints/step-$2/model.safetensors" <<-'END'
		import json, sys, numpy
		data, final = open(sys.argv[1], "rb").read(), numpy.load("final.npz")
		start = 8 + int.from_bytes(data[:8], "little")
		header = {name: about for name, about in json.loads(data[8:start]).items() if "shape" in about}
		assert header
		for name, about in header.items():
		    begin, end = about["data_offsets"]
		    assert data[start + begin : start + end] == final[name].tobytes(), name
	END
}

@test "every kind of tensor trains as in one process, and constant or sparse ones are not sent" {
	matches tensors 4 --hosts local:3
	# Each of 3 ranks sends 4/3 of the 581,000 dense floats in each of 4 steps: 37 MB. The table and
	# the embedding would add 83 MB.
	[ "$(result payload_sent)" -lt 40000000 ]
}

@test "several modules, optimizers and backward passes per batch train as in one process" {
	matches passes 12 --hosts local:3
}

@test "a script's own loop ends by itself, and its updates are the steps" {
	matches own_loop 6 --set train.steps=100
}

@test "weights that the script replaces are averaged, and break completes the run" {
	BREAK=6 matches averaged 6 --set train.epochs=20 --set sync=local_sgd --set sync.period=2
}

@test "after break, run.finish gives the script the mean of the weights" {
	BREAK=7 matches averaged 7 --set train.epochs=20 --set sync=local_sgd --set sync.period=2
}

@test "the code after the loop has the mean of the weights, also within a period" {
	echo 'print("final", b"".join(array.tobytes() for array in run.arrays).hex())' >>arrays.py
	for strategy in local_sgd diloco asp; do
		flags=(--set "sync=$strategy")
		[ $strategy = asp ] || flags+=(--set sync.period=7)
		train --quiet --run-dir $strategy --set model.script=arrays.py --set train.epochs=10 \
			--set train.batch=64 "${flags[@]}"
		saved=$(tail -c 108 $strategy/checkpoints/step-80/model.safetensors | od -An -v -tx1 | tr -d ' \n')
		assert_equal "$(grep -h ^final $strategy/logs/*)" "final $saved"$'\n'"final $saved"
	done
}

@test "a warm-up is bsp for an attached script, whose optimizer fedchain cannot hold back" {
	flags=(--quiet --set model.script=arrays.py --set train.epochs=10 --set train.batch=64)
	train "${flags[@]}" --run-dir bsp
	train "${flags[@]}" --set sync=diloco --set sync.warmup=80 --set sync.period=2
	cmp <(tail -c 108 run/checkpoints/step-80/model.safetensors) <(tail -c 108 bsp/checkpoints/step-80/model.safetensors)
	run train "${flags[@]}" --run-dir chain --set sync=fedchain --set sync.accumulate=2
	assert_failure 2
	assert_output --partial "does not support attached scripts with sync.accumulate or sync.lr_factor"
}

@test "a resumed run has the state of after the update, the epoch and an unfinished accumulation" {
	flags=(--quiet --set 'model.arguments=[resume]' --set train.batch=12 --set checkpoint.every=3)
	train "${flags[@]}" --run-dir whole
	FAIL=4 run train "${flags[@]}"
	assert_failure
	RESUMED=1 run ./dstrain resume run
	assert_success
	assert_output --partial "warning: the checkpoint has no state for the Linear in keep"
	refute_output --regexp "does not take its batches|is not checkpointed"
	grep -q '^result 6 4 6 ' whole/logs/rank-1.log
	assert_equal "$(grep -h ^result run/logs/*)" "$(grep -h ^result whole/logs/*)"
}

@test "a script that leaves its loop completes the run" {
	for strategy in bsp local_sgd ds_sync asp; do
		EACH="if run.step == 21: sys.exit()" train --quiet --run-dir $strategy --set sync=$strategy \
			--set model.script=arrays.py --set train.epochs=10 --set train.batch=64
		[ $strategy = asp ] || assert_equal "$(result step $strategy)" 21
		ls "$strategy"/checkpoints/step-*/model.safetensors
		assert_equal "$(tail -n 1 $strategy/metrics.jsonl | grep -c '"kind":"eval"')" 1
	done
	EACH="if run.step == 21 and run.rank == 1: sys.exit()" train --quiet \
		--set model.script=arrays.py --set train.epochs=10 --set train.batch=64
	assert_equal "$(result step)" 21
	ls run/checkpoints/step-21/model.safetensors
}

@test "a script can tell a stop from completion" {
	printf '%s\n' 'print("stopped", run.stopped)' 'run.sum(run.arrays)' >>arrays.py
	EACH="if run.step > 4: open('slow', 'w'); __import__('time').sleep(0.5)" \
		begin 1 --set model.script=arrays.py --set train.epochs=10 --set train.batch=64
	wait_for 60 test -e slow
	# shellcheck disable=SC2154 # set by begin
	kill -INT "$orchestrator"
	wait "$orchestrator" || true
	assert_equal "$(tail -n 2 run/logs/rank-1.log)" "stopped True
dstrain: the run was stopped; exiting from the script's training loop"
	./dstrain resume run --quiet
	assert_equal "$(tail -n 2 run/logs/rank-1.log)" "stopped False
dstrain: training is complete; exiting from the script's training loop"
}

@test "under bsp, ranks that differ by more than rounding fail" {
	EACH="
if run.rank == 1: model[0].weight.data.mul_(1 + 2e-7)
if run.rank == 1 and run.step == 30:
    model[2].bias.data[0] += 0.01
    optimizer.param_groups[0]['lr'] = 0.05" run train --set model.script=tiny.py
	assert_failure 1
	assert_output --partial "the ranks have diverged by step 40: '0.weight' differs between ranks 0 and 1, \
and the learning rate is 0.1 on rank 0 but 0.05 on rank 1"
}

@test "under bsp, a rank with an extra backward pass fails instead of hanging" {
	EACH="if run.rank == 1 and run.step == 9: model(a).sum().backward()" run train --set model.script=tiny.py
	assert_failure 1
	assert_output --partial "the ranks' scripts took different paths at step 10"
}
