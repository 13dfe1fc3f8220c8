#!/usr/bin/env bats
# A run that starts from trained weights evaluates them first, and shows whether training helped.
# shellcheck disable=SC2154 # set by dstrain.bash

bats_require_minimum_version 1.5.0

load ../../support/dstrain

base() { # [FLAGS]: the model to start from
	train --quiet --run-dir base --set train.steps=2 "$@"
	cp "$(newest base)/model.safetensors" base.safetensors
}

tune() { # DIR [FLAGS]
	train --run-dir "$1" --set model.init_from=base.safetensors "${@:2}"
}

# The run evaluated the base once, and reports that apart from its own evaluations.
began_with_base() { # DIR
	python3 - "$1" <<-'END'
		import json, sys
		base, result = (json.load(open(f"{run}/result.json")) for run in ("base", sys.argv[1]))
		rows = map(json.loads, open(f"{sys.argv[1]}/metrics.jsonl"))
		first, = (row for row in rows if row["kind"] == "eval" and row["step"] == 0)
		assert "initial" not in base
		assert abs(first["loss"] - base["model"]["loss"]) < 1e-5, (first, base["model"])
		assert result["initial"]["loss"] == first["loss"], result
		assert all(e["step"] > 0 for e in [result["model"], *result["evaluations"]]), result
	END
}

@test "the summary, the status and the report show the scores before and after" {
	base
	run -0 tune run
	grep -Eq '^dstrain: before training: test loss [0-9.]+, accuracy [0-9.]+ %$' run/logs/orchestrator.log
	assert_line --regexp '^ +0 +0 +- +[0-9.]+ +[0-9.]+ % +0.0$'
	assert_line --regexp '^test loss +[0-9.]+ \(before training: [0-9.]+\)$'
	refute_output --partial "worse"
	began_with_base run
	run -0 ./dstrain status run
	assert_line --regexp '^accuracy +[0-9.]+ % \(before training: [0-9.]+ %\)$'
	./dstrain report run -o report.html
	grep -Eq '<dt>Initial loss</dt><dd[^>]*>[0-9]' report.html
}

@test "every kind of strategy evaluates the initial weights" {
	base
	for strategy in local_sgd diloco dpsgd asp ssp; do
		tune $strategy --quiet --hosts local:3 --set sync=$strategy
		began_with_base $strategy
	done
	tune auto --quiet --auto
	began_with_base auto
}

@test "pipeline stages evaluate the initial weights" {
	seq 3000 >text.txt
	cat >recipe.yaml <<-END
		data: {format: text, train: text.txt, test_share: 0.1, context: 16}
		model: {preset: gpt, layers: 2, width: 8, heads: 2}
		train: {steps: 2, batch: 4, threads: 1}
	END
	base
	tune run --quiet --hosts local:4 --set parallel.stages=2
	began_with_base run
}

@test "a resumed run keeps the initial scores, unless its test data have changed" {
	base
	tune run --quiet
	run -0 ./dstrain resume run --set train.epochs=3
	run -1 grep "before training" run/logs/orchestrator.log
	began_with_base run

	seq 400 | awk '{ print $1 % 7 "," $1 % 5 "," $1 % 2 }' >all.csv
	head -300 all.csv >train.csv
	tail -100 all.csv | split -l 50 - test-
	printf 'data: {format: csv, train: train.csv, test: test-aa}\nmodel: {preset: mlp}\n' >recipe.yaml
	rm -r base run
	base
	tune run --quiet
	for epochs in 11 12; do
		run -0 ./dstrain resume run --set train.epochs=$epochs --set data.test=test-ab
		refute_output --partial "before training"
	done
}

@test "an elastic run keeps its initial scores when its ranks change" {
	base
	echo 'hosts: {"n[1-2]": {local: yes}}' >two.yaml
	begin 1 "${endless[@]}" --set model.init_from=base.safetensors -H two.yaml --ranks 1..2
	./dstrain resize run --quiet --ranks 1
	wait_for 60 has_steps run $(($(steps_of run) + 10))
	./dstrain stop run
	wait "$orchestrator" || true
	python3 -c 'import json; assert json.load(open("run/result.json"))["initial"]["loss"] > 0'
	assert_equal "$(grep -c '"kind":"eval"' run/metrics.jsonl)" 1
}

@test "a loss that rose is reported, and step 0 is neither the best nor counted for patience" {
	base --set train.steps=60
	run -0 tune run --set train.optimizer.lr=5 --set checkpoint.best=loss --set train.patience=1 \
		--set train.eval_steps=5
	assert_output --regexp 'warning: training made the model worse: the validation loss rose from [0-9.]+ to'
	began_with_base run
	python3 -c 'import json; r = json.load(open("run/result.json")); assert r["step"] > r["best"]["step"] >= 5'
	./dstrain eval run
	run -0 ./dstrain compare base run
	assert_output --partial "run: training made the model worse"
	./dstrain report run -o report.html
	grep -q "training made the model worse" report.html
}
