#!/usr/bin/env bats
# Metrics have their standard values and the same value wherever they are shown.
# bats file_tags=long

bats_require_minimum_version 1.5.0
load ../../support/dstrain

# Writes a table whose label is a Python expression of the features a and b, and of noise e.
table() { # FILE ROWS LABEL [SHIFT]
	python3 - "$@" <<-'END'
		import random, sys
		path, rows, label, shift = (sys.argv[1:] + ["0"])[:4]
		random.seed(path)
		with open(path, "w") as out:
		    print("a,b,y", file=out)
		    for _ in range(int(rows)):
		        a, b = round(random.gauss(float(shift), 1), 1), random.randint(0, 1)
		        e = random.gauss(0, 1)
		        print(a, b, eval(label), sep=",", file=out)
	END
}

# Three ranks, with a last batch of one sample. Features repeat, so that scores are tied.
tables() { # LABEL [TEST_LABEL [SHIFT]]
	table train.csv 161 "$1"
	table test.csv 101 "${2:-$1}" "${3:-0}"
	cat >recipe.yaml <<-'END'
		hosts: local:3
		data: {format: csv, train: train.csv, test: test.csv}
		model: {preset: mlp, hidden: [8]}
		train: {epochs: 4, batch: 16, optimizer: {name: adamw, lr: 0.02}}
	END
}

agrees_with_scikit_learn() { # SPLIT [FLAGS]
	rm -rf run
	train "${@:2}" >summary
	/usr/bin/python3 "$REPO/tests/reference/scores.py" test.csv "$1"
}

holds() { # EXPRESSION FILE...: of the JSON objects a, b and c in the files
	python3 - "$@" <<-'END'
		import json, sys
		from math import isclose
		values = dict(zip("abc", (json.load(open(path)) for path in sys.argv[2:])))
		assert eval(sys.argv[1], {"isclose": isclose, **values}), values
	END
}

@test "R2 uses the variance of the test labels, also where these have drifted or are constant" {
	tables '5 * a + e' 'e - 5' 2
	agrees_with_scikit_learn validation --set data.task=regress --set checkpoint.best=r2
	holds 'a["model"]["r2"] < -1 and isclose(a["best"]["value"], a["model"]["r2"])' run/result.json
	holds 'a["model"]["step"] < a["step"] and a["r2"] < a["model"]["r2"]' run/result.json
	tables '5 * a + e' 0.3
	agrees_with_scikit_learn test --set data.task=regress
}

@test "binary scores and ROC AUC equal scikit-learn's, with class weights and with one output" {
	tables '"yes" if a + e > 1 else "no"'
	agrees_with_scikit_learn validation --set train.class_weights=balanced --set checkpoint.best=loss
	sed -i 's/^model:.*/model: logistic/' recipe.yaml
	agrees_with_scikit_learn test
}

@test "scores equal scikit-learn's when the test data lack the majority class" {
	tables '"p" if a + e < 0.5 else "qr"[b]' '"qr"[b]'
	agrees_with_scikit_learn test
	tables '"yes" if a + e > 1 else "no"' '"yes"'
	agrees_with_scikit_learn test
}

@test "accuracy with the hinge loss breaks ties as predict does" {
	printf 'a,y\n0,p\n0,q\n0,r\n' >train.csv
	printf 'a,y\n0,p\n0,p\n0,q\n' >test.csv
	cat >recipe.yaml <<-'END'
		data: {format: csv, train: train.csv, test: test.csv}
		model: {layers: [{layer: linear, outputs: 3, bias: no}], loss: hinge}
		train: {epochs: 1, batch: 3}
	END
	train --quiet
	assert_equal "$(./dstrain predict run test.csv --quiet | grep -c '^p\(,\|$\)')" 3
	holds 'a["accuracy"] == 2 / 3' run/result.json
}

@test "the training loss is the mean over the samples of the last epoch, also after a resume" {
	tables '5 * a + e'
	# shellcheck disable=SC2016 # the shell of --notify expands it
	train --quiet --set data.task=regress --set checkpoint.every=40 --notify 'echo $DSTRAIN_LOSS >notified'
	python3 -c 'import json
losses = [row["loss"] for row in map(json.loads, open("run/metrics.jsonl")) if row["kind"] == "step"][-11:]
print((16 * sum(losses[:10]) + losses[10]) / 161)' >mean
	holds 'isclose(a["loss"], b) and isclose(c, b, rel_tol=1e-5) and a["batch_loss"] != a["loss"]' run/result.json mean notified
	mv run/result.json whole.json
	./dstrain compare run --json >killed.json
	holds 'all(a["runs"][0][key] == b[key] for key in ("loss", "model", "bytes_sent"))' killed.json whole.json
	rm -r run/checkpoints/step-44
	./dstrain resume run --quiet
	holds 'a["start_step"] == 40 and a["loss"] == b["loss"] == a["evaluations"][-1]["train_loss"]' run/result.json whole.json
}

@test "a resumed run states the span of each figure, and keeps the scores of an earlier best model" {
	tables '5 * a + e' 'e - 5' 2
	train --quiet --set data.task=regress --set checkpoint.best=r2
	cp run/result.json first.json
	run -0 ./dstrain resume run --set train.epochs=5
	assert_line --regexp '^trained +55 steps in [^ ]+ in total$'
	assert_line --regexp '^resumed +from step 44: 11 steps in .* samples/s$'
	assert_line --regexp '^sent +.* since step 44: '
	holds 'a["model"] == b["model"] and isclose(a["samples_per_s"] * a["since_start_s"], 161)' run/result.json first.json
	./dstrain compare run --json >compared.json
	holds 'a["runs"][0]["bytes_sent"] == b["bytes_sent"] + c["bytes_sent"]' compared.json run/result.json first.json
	./dstrain resume run --json >again.json
	holds 'a == b' again.json run/result.json
}

@test "a language model counts sequences as samples, and reports tokens per second" {
	seq 2000 >text.txt
	cat >recipe.yaml <<-'END'
		hosts: local:3
		data: {format: text, train: text.txt, context: 16, test_share: 0.1}
		model: {preset: gpt, layers: 1, width: 16, heads: 2}
		train: {steps: 5, batch: 4, optimizer: {name: adamw}}
		metrics: [prometheus]
	END
	run -0 train
	assert_line --regexp '^trained .* samples/s, [0-9]+ tokens/s$'
	head -1 run/metrics.jsonl >row.json
	holds 'isclose(a["samples_per_s"] * a["step_s"], 4) and isclose(a["tokens_per_s"] * a["step_s"], 64)' row.json
	holds 'isclose(a["samples_per_s"] * a["since_start_s"], 20) and isclose(a["tokens_per_s"], 16 * a["samples_per_s"])' run/result.json
	grep -q '^dstrain_tokens_per_second{' run/metrics.prom
}

@test "eval labels its data as validation, test or training data" {
	tables '"yes" if a + e > 0 else "no"'
	table other.csv 50 '"yes" if a + e > 0 else "no"'
	run -0 train --set checkpoint.best=accuracy
	assert_line --regexp '^epoch +step +train loss +validation loss +accuracy'
	mv test.csv moved.csv
	mv train.csv old.csv
	cp other.csv train.csv
	for pair in other.csv:test moved.csv:validation old.csv:training train.csv:test; do
		./dstrain eval run --data "${pair%:*}" --json >eval.json
		holds "a['split'] == '${pair#*:}'" eval.json
	done
}

@test "the scores of a sweep are validation scores" {
	tables '"yes" if a + e > 0 else "no"'
	run -0 ./dstrain sweep recipe.yaml --hosts local:1 --run-dir sweep --set train.epochs=1,2
	assert_line --regexp '^best .* validation loss +validation accuracy'
	assert_line --regexp '^dstrain: best: .*, validation accuracy '
	run -0 ./dstrain report sweep --output -
	assert_line '<h1>sweep</h1>'
	runs=(sweep/*)
	./dstrain eval "${runs[0]}" --json >eval.json
	holds 'a["split"] == b["split"] == "validation"' eval.json "${runs[0]}/result.json"
	cp -r "${runs[0]}" winner
	./dstrain eval winner --json >eval.json
	./dstrain resume winner --quiet --set train.epochs=2
	holds 'a["split"] == b["split"] == "validation"' eval.json winner/result.json
	train --quiet --hosts local:1
	run -0 ./dstrain compare sweep run --sort 'test loss'
	assert_line --regexp '^best .* split$'
}

@test "compare and the report show small losses with three significant digits" {
	tables '(5 * a + e) / 10000'
	train --quiet --hosts local:1 --set data.task=regress
	loss=$(python3 -c 'import json; print("%#.3g" % json.load(open("run/result.json"))["test_loss"])')
	[[ $loss == *e-0* ]]
	run -0 ./dstrain compare run
	assert_output --partial " $loss "
	run -0 ./dstrain report run --output -
	assert_output --partial ">$loss<"
}

@test "run and eval warn unless the model beats the baseline by more than chance" {
	tables '"yes" if e < 0.1 else "no"'
	run -0 train --hosts local:1 --set checkpoint.best=accuracy --set train.epochs=10
	holds 'a["model"]["accuracy"] > a["model"]["majority_accuracy"]' run/result.json
	assert_output --partial 'does not beat the baseline significantly: validation accuracy'
	refute_output --partial class_weights
	run -0 ./dstrain eval run
	assert_output --partial 'with 101 samples, this difference can arise by chance'

	tables '"yes" if e > 1.5 else "no"'
	run -0 train --hosts local:1 --run-dir rare
	assert_output --partial 'does not beat the baseline: test accuracy'
	assert_output --partial train.class_weights

	tables e
	run -0 train --hosts local:1 --run-dir noise --set data.task=regress
	assert_output --regexp 'does not beat the baseline.* for the mean of the training labels'

	tables '"yes" if a > 0 else "no"'
	run train --hosts local:1 --run-dir good
	assert_success
	refute_output --partial warning
}

@test "a classifier at chance gets one warning, with a remedy that fits its recipe" {
	local settings remedy setting flags

	# Features that tell nothing, so that no recipe can beat the baseline.
	awk 'BEGIN { print "x,t,y"; for (i = 0; i < 200; i++) print int(i / 2) ",w" int(i / 2) "," i % 2 }' >even.csv
	echo 'data: {format: csv, train: even.csv, test: even.csv, omit: t}
model: softmax
train: {epochs: 10, batch: 10, optimizer: adamw}' >even.yaml
	while IFS='|' read -r settings remedy; do
		flags=()
		for setting in $settings; do flags+=(--set "$setting"); done
		run -0 ./dstrain run even.yaml "${flags[@]}"
		assert_equal "$(grep -c 'does not beat' <<<"$output")" 1
		assert_output --regexp "for the majority class; .*$remedy"
	done <<-END
		data.omit=x data.text=t|data.ngrams=4
		data.standardise=no|data.standardise=yes
		train.optimizer=sgd|train.optimizer=adamw
		train.optimizer.lr=1|train.optimizer.lr=0.001
		train.optimizer.lr=1e-9|train.optimizer.lr=0.001
		train.optimizer.lr=1e-4|train.optimizer.lr=0.001
		train.epochs=1|more steps
		seed=1|features can predict the label
	END

	# The model cannot learn, and the majority class of the training data is absent from the test data.
	awk 'BEGIN { print "x,t,y"; for (i = 0; i < 100; i++) print "1,w," i % 5 }' >five.csv
	awk 'BEGIN { print "x,t,y"; for (i = 0; i < 100; i++) print "1,w," 1 + i % 4 }' >four.csv
	run -0 ./dstrain run even.yaml --set data.train=five.csv --set data.test=four.csv \
		--set train.class_weights.4=1.2 --set train.optimizer=sgd --set train.batch=100 --set train.epochs=100
	assert_output --partial "stayed at the level of chance; try --set train.optimizer=adamw"
}

# Rewrites a run as versions stored it that measured R2 against the mean of the training labels.
make_legacy() {
	python3 - <<-'END'
		import glob, json
		result = json.load(open("run/result.json"))
		factor = result["model"]["rmse"] ** 2 / (1 - result["model"]["r2"]) / result["model"]["baseline_rmse"] ** 2
		def rewrite(entry):
		    for key in ("split", "model", "standard_r2", "epoch_loss", "epoch_targets", "rmse", "baseline_rmse"):
		        entry.pop(key, None)
		    for key in {"r2", "value"} & set(entry):
		        entry[key] = 1 - (1 - entry[key]) * factor
		    return entry
		result["loss"] = result.pop("batch_loss")
		for entry in (result, result["best"], *result["evaluations"]):
		    rewrite(entry)
		json.dump(result, open("run/result.json", "w"))
		rows = [rewrite(json.loads(line)) for line in open("run/metrics.jsonl")]
		with open("run/metrics.jsonl", "w") as out:
		    for row in rows:
		        row.pop("best", None)
		        print(json.dumps(row, separators=(",", ":")), file=out)
		for path in glob.glob("run/checkpoints/*/manifest.json"):
		    manifest = json.load(open(path))
		    rewrite(manifest["best"])
		    json.dump(manifest, open(path, "w"))
	END
}

@test "an R2 that an earlier version stored is not shown as R2, and resume converts it" {
	tables '5 * a + e' 'e - 5' 2
	train --quiet --hosts local:1 --set data.task=regress --set checkpoint.best=r2
	cp run/result.json standard.json
	make_legacy
	./dstrain status run --json >status.json
	holds 'a["r2"] is a["model"]["r2"] is None and a["r2_training_mean"] > b["r2"] and a["loss"] == b["loss"]' status.json standard.json
	run ./dstrain compare run
	assert_success
	refute_output --partial R2
	run -0 ./dstrain status run
	assert_line --regexp '^validation R2 +not recorded'
	./dstrain resume run --quiet --set train.epochs=5
	holds 'a["model"] == b["model"] and isclose(a["best"]["value"], b["best"]["value"])' run/result.json standard.json
}
