#!/usr/bin/env bats
# bats file_tags=quick,address
# dstrain eval: a checkpoint, a run or a file, on the recipe's test data or on others.

bats_require_minimum_version 1.5.0

load ../../support/dstrain

value() { # KEY: of the JSON in $output
	python3 -c 'import json, sys; print(json.loads(sys.argv[1])[sys.argv[2]])' "$output" "$1"
}

near() { # NUMBER NUMBER
	python3 -c 'import sys; a, b = map(float, sys.argv[1:]); assert abs(a - b) < 1e-6 * (1 + abs(b)), (a, b)' "$@"
}

last_eval() { # KEY: of the last evaluation in training
	python3 -c 'import json, sys
print([e for e in map(json.loads, open("run/metrics.jsonl")) if e["kind"] == "eval"][-1][sys.argv[1]])' "$1"
}

# Four features and one of three classes a line.
samples() { # COUNT SEED
	awk -v n="$1" -v seed="$2" 'BEGIN { srand(seed)
		for (i = 0; i < n; i++) {
			for (k = s = 0; k < 4; k++) { x = rand(); s += x; printf "%.5f,", x }
			print (s < 1.7) ? 0 : (s < 2.3) ? 1 : 2
		} }'
}

@test "a run, its newest checkpoint and its model file all reproduce the last evaluation" {
	train --quiet
	for what in run run/ "$PWD/run" run/checkpoints/step-64 run/checkpoints/step-64/model.safetensors; do
		run --separate-stderr ./dstrain eval "$what" --json
		assert_success
		assert_equal "$(value samples)" 2000
		assert_equal "$(value accuracy)" "$(last_eval accuracy)"
		near "$(value loss)" "$(last_eval loss)"
	done
	run -0 --separate-stderr ./dstrain eval run/checkpoints/step-60 --json
	assert_equal "$(value step)" 60
	assert_equal "$(value model)" run/checkpoints/step-60/model.safetensors
	run ./dstrain eval run
	assert_success
	assert_line --regexp '^accuracy +[0-9.]+ %$'
	assert_line --regexp '^loss +[0-9.]+$'
}

@test "a damaged checkpoint is refused; of a run the newest one that is whole is taken" {
	train --quiet
	printf x | dd of=run/checkpoints/step-64/model.safetensors bs=1 seek=200 conv=notrunc status=none
	run ./dstrain eval run/checkpoints/step-64
	assert_failure 1
	assert_output --partial "checksum mismatch for 'model.safetensors'"
	run --separate-stderr ./dstrain eval run --json
	assert_success
	assert_equal "$(value step)" 60
	rm run/checkpoints/step-60/manifest.json
	run ./dstrain eval run
	assert_failure 1
	assert_output --partial "no valid checkpoint"
}

@test "other test data, by flag or key" {
	samples 300 1 >train.csv
	samples 100 2 >test.csv
	samples 50 3 >other.csv
	cat >recipe.yaml <<-'END'
		data: {format: csv, train: train.csv, test: test.csv, standardise: yes}
		model: softmax
		train: {epochs: 2, batch: 50}
	END
	train --quiet
	run --separate-stderr ./dstrain eval run --json --data other.csv
	assert_success
	assert_equal "$(value samples)" 50
	loss=$(value loss)
	cd run
	run --separate-stderr ../dstrain eval . --json --set data.test=../other.csv
	assert_success
	assert_equal "$(value loss)" "$loss"
	run ../dstrain eval . --data missing.csv
	assert_failure 2
	assert_output --partial "data.test: "
	run ../dstrain eval . --set data.tset=../other.csv
	assert_failure 2
	assert_output --partial "did you mean"
}

@test "five ranks count the predictions of a rare class as one process does, compared with the accuracy without it" {
	samples 301 1 | awk -F, '{ print $1 "," $2 "," ($1 + $2 > 1.6 ? "yes" : "no") }' >train.csv
	samples 103 2 | awk -F, '{ print $1 "," $2 "," ($1 + $2 > 1.6 ? "yes" : "no") }' >test.csv
	cat >recipe.yaml <<-'END'
		data: {format: csv, train: train.csv, test: test.csv}
		model: logistic
		train: {epochs: 3, batch: 50, class_weights: {yes: 9}, optimizer: {lr: 0.5}}
	END
	train --quiet --hosts local:5
	run --separate-stderr ./dstrain eval run --json
	assert_success
	python3 - "$output" <<-'END'
		import json, sys
		eval, run = json.loads(sys.argv[1]), json.load(open("run/result.json"))
		labels = [line.split(",")[-1].strip() for line in open("test.csv")]
		assert [c["count"] for c in eval["classes"]] == [labels.count("no"), labels.count("yes")]
		assert eval["majority_class"] == run["majority_class"] == "no"
		assert eval["majority_accuracy"] == run["majority_accuracy"] == labels.count("no") / 103
		for one, other in zip(eval["classes"], run["classes"]):
		    assert all(one[key] == other[key] for key in ("count", "precision", "recall", "f1")), (one, other)
		(a, b), (c, d) = eval["confusion"]
		assert eval["accuracy"] == run["accuracy"] == (a + d) / 103
		assert eval["classes"][1]["recall"] == d / (c + d) > 0.5, eval
	END
	run -0 ./dstrain eval run
	assert_line --regexp "^baseline +accuracy [0-9.]+ % \(majority class 'no'\)$"
	assert_line --regexp '^yes +[0-9]+ +[0-9.]+ % +[0-9.]+ % +[0-9.]+ %'
}

@test "a sample of an unseen class counts as wrong, in eval and in training" {
	samples 300 1 >train.csv
	samples 90 2 >known.csv
	awk '{ print } NR % 9 == 0 { sub(/.$/, 7); print }' known.csv >test.csv
	cat >recipe.yaml <<-'END'
		data: {format: csv, train: train.csv, test: test.csv}
		model: softmax
		train: {epochs: 2, batch: 50}
	END
	train --quiet --hosts local:3
	run -0 --separate-stderr ./dstrain eval run --json --data known.csv
	accuracy=$(value accuracy) loss=$(value loss)
	run --separate-stderr ./dstrain eval run --json --data test.csv
	assert_success
	assert_regex "${stderr-}" "has unseen classes in 10 of 100 samples, such as '7'"
	assert_equal "$(value samples)" 100
	near "$(value accuracy)" "$(awk "BEGIN { printf \"%.9f\", $accuracy * 0.9 }")"
	near "$(value accuracy)" "$(last_eval accuracy)"
	near "$(value loss)" "$loss"
}

@test "rows without a label are dropped, and predict answers every row" {
	samples 60 1 | awk -F , -v OFS=, 'NR == 1 { print "a,b,c,d,y" } NR % 6 == 0 { $5 = "NA" }
		NR % 5 == 0 { $1 = -99 } NR % 7 == 0 { $1 = "" } { $2 = $2 " kg"; print }' >train.csv
	cat >recipe.yaml <<-'END'
		data: {format: csv, train: train.csv, task: regress, missing: mean, na_values: -99}
		model: mlp
		train: {epochs: 1, batch: 50}
	END
	run -0 train
	assert_output --partial "dropped 10 of 60 rows with a missing label"
	run -0 --separate-stderr ./dstrain predict run train.csv
	assert_equal "${#lines[@]}" 61
	run --separate-stderr ./dstrain predict run < <(printf 'a,b,c,d\n-99,1 kg,1,1\n,1 kg,1,1\n')
	assert_success
	near "${lines[1]}" "${lines[2]}"
	run ./dstrain predict run < <(printf 'a,b,c,d\n1,1 lb,1,1\n')
	assert_failure
	assert_output --partial "1 lb"
}

@test "data without a test part are an error" {
	train --quiet
	run ./dstrain eval run --set data.test_samples=0
	assert_failure 1
	assert_output --partial "no test data"
}

@test "values instead of classes have a loss and no accuracy" {
	train --quiet --set data.task=regress --set train.optimizer.lr=0.01
	run --separate-stderr ./dstrain eval run --json
	assert_success
	assert_equal "$(value accuracy)" None
	near "$(value loss)" "$(last_eval loss)"
	run -0 ./dstrain eval run
	refute_output --partial accuracy
}

@test "the number of threads changes nothing" {
	train --quiet
	run -0 --separate-stderr ./dstrain eval run --json
	one=$output
	run -0 --separate-stderr ./dstrain eval run --json --set train.threads=2
	assert_equal "$output" "$one"
}

@test "a file outside a run needs a recipe, and must be of its model" {
	train --quiet --set train.steps=20
	cp run/checkpoints/step-20/model.safetensors other.safetensors
	run ./dstrain eval other.safetensors
	assert_failure 2
	assert_output --partial "specify its recipe with --recipe"
	run ./dstrain eval other.safetensors --recipe recipe.yaml
	assert_success
	run ./dstrain eval other.safetensors --recipe recipe.yaml --set 'model.hidden=[32, 7]'
	assert_failure 1
	assert_output --partial "missing 'fc3.weight', 'fc3.bias'"
	assert_output --partial "'fc2.weight' has shape [4, 32] instead of [7, 32]"
	run ./dstrain eval other.safetensors --recipe recipe.yaml --set 'model.hidden=[]'
	assert_failure 1
	assert_output --partial "unexpected 'fc2.weight', 'fc2.bias'"
	run ./dstrain eval recipe.yaml --recipe recipe.yaml
	assert_failure 1
	assert_output --partial "not a safetensors file"
}

@test "a missing run or file is a usage error" {
	run ./dstrain eval nowhere
	assert_failure 2
	assert_output --partial "or run directory named 'nowhere'"
	run ./dstrain eval
	assert_failure 2
}
