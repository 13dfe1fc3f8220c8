#!/usr/bin/env bats
# Folders and patterns of shards, in recipes and as operands.

bats_require_minimum_version 1.5.0
load ../../support/dstrain

shard() { # FILE SEED [ROWS]
	mkdir -p "$(dirname "$1")"
	awk -v seed="$2" -v rows="${3:-20}" 'BEGIN { srand(seed); print "a,b,label"
		while (rows--) { a = rand(); printf "%.3f,%.3f,%s\n", a, rand(), (a > 0.5 ? "up" : "down") } }' >"$1"
}

recipe() { # the files of data.train
	printf 'data: {format: csv, train: "%s"}\nmodel: softmax\ntrain: {steps: 2, batch: 8}\n' "$1" >recipe.yaml
}

recorded() { # RUN
	python3 -c 'import json, os, sys
print(*(os.path.relpath(f["path"]) for f in json.load(sys.stdin)["history"][0]["files"]))' <"$1/inputs.json"
}

@test "a folder or a pattern gives its data files in natural order" {
	for i in 10 2 1; do shard "d/part-$i.csv" "$i"; done
	shard d/sub/license.csv 4
	gzip d/part-2.csv
	for name in _SUCCESS README.md .part-1.csv.crc part-1.csv.crc dataset_info.json; do echo x >"d/$name"; done
	touch d/part-3.csv
	for files in d 'd/*'; do
		recipe "$files"
		rm -rf run
		train --quiet
		assert_equal "$(recorded run)" 'd/part-1.csv d/part-2.csv.gz d/part-10.csv d/sub/license.csv'
	done
	recipe 'd/part-[12]*.csv*'
	rm d/*.crc
	train --quiet --run-dir old --set data.version=3
	assert_equal "$(recorded old)" 'd/part-1.csv d/part-10.csv d/part-2.csv.gz'

	run -0 ./dstrain eval run --data d/sub --json
	assert_output --regexp '"samples": ?20[,}]'
	./dstrain predict run d --keep >all
	for file in $(recorded run); do ./dstrain predict run "$file" --keep; done | awk 'NR == 1 || !/^a,b/' | diff - all
	./dstrain predict run d/part-1.csv 'd/part-2*' d/part-10.csv d/sub --keep | diff - all
}

@test "mixed files, columns and splits are refused by name" {
	shard d/a.csv 1
	recipe d
	train --quiet
	echo '{"a": 1}' >d/b.jsonl
	run -2 ./dstrain check recipe.yaml
	assert_output --partial "'d/a.csv' and 'd/b.jsonl' have different file types; select the data files with a pattern such as 'd/*.csv'"
	run -1 ./dstrain init d
	assert_output --partial "'d/b.jsonl' have different file types"
	rm d/b.jsonl
	sed '1s/b,/c,/' d/a.csv >d/b.csv
	run -2 ./dstrain check recipe.yaml
	assert_output --regexp "d/b.csv' has no column 'b'"
	sed '1s/^/c,/; 2,$s/^/7,/' d/a.csv >d/b.csv
	run -1 ./dstrain predict run d --keep
	assert_output --partial "'d/b.csv' does not have the same columns in the same order as 'd/a.csv'"
	rm d/*
	run -2 ./dstrain check recipe.yaml
	assert_output --partial "the folder 'd' has no data files"
	shard d/train/0.csv 1
	shard d/test/0.csv 2
	run -2 ./dstrain check recipe.yaml
	assert_output --partial "'d/train/0.csv' and 'd/test/0.csv' belong to different splits"
	shard hive/year=2023/0.csv 1
	shard hive/year=2024/0.csv 2
	run -0 ./dstrain check recipe.yaml --set data.train=hive
	assert_output --partial "the partition column 'year' of 'hive/year=2023/0.csv' is not read"
}

@test "init takes folders, patterns and several files, and finds their splits" {
	for i in 1 2 10; do shard "part-$i.csv" "$i"; done
	run -0 ./dstrain init 'part-*.csv'
	assert_output --partial 'wrote part.yaml: classification, 2 classes, 48 training samples'
	./dstrain init part-*.csv -o - | diff - part.yaml
	grep -F 'train: "part-*.csv"' part.yaml
	run -0 ./dstrain init part-10.csv part-2.csv -o -
	assert_line '  train: [part-2.csv, part-10.csv]'

	shard sets/train/0.csv 1
	shard sets/train/1.csv 2
	shard sets/test/0.csv 3
	for operand in sets sets/train; do
		run -0 ./dstrain init "$operand" -o -
		assert_line --regexp '^  train: sets/train/?$'
		assert_line --regexp '^  test: sets/test/? '
	done
	shard sets/val/0.csv 4
	run -0 ./dstrain init sets/
	assert_line --regexp "not using 'sets/test/'"
	grep 'test: sets/val/' sets.yaml
	run -0 ./dstrain run sets.yaml --set train.steps=1
	assert_output --partial '40 training and 20 validation samples'
}

@test "ordinary names with a word such as test are not splits" {
	local case names name

	# The file that is held out, then the others.
	for case in '- group=test/0 group=control/0' '- st=valid/0 st=new/0' '- dev/0 prod/0' \
		'- the_test_of_time the_train_robbery hamlet' 'test data' 'test_batch data_batch_1' \
		'group=test/0 group=train/0' 'ner_dev_clean ner_train_clean' 'test_public train' \
		'split=test/g=train/0 split=train/g=test/0'; do
		read -ra names <<<"$case"
		rm -rf d
		for name in "${names[@]}"; do [ "$name" = - ] || shard "d/$name.csv" 1; done
		run -0 ./dstrain init d -o -
		if [ "${names[0]}" = - ]; then
			assert_line '  train: d'
			refute_output --partial 'evaluation data'
		else
			assert_line --regexp "^evaluation data: d/${names[0]%/0}.* \\(held out because it is named as"
		fi
	done
}

@test "init holds out a test file with an irregular name, and a recipe that trains on it warns" {
	shard d/train_a81f.csv 1
	shard d/test_c07e.csv 2
	run -0 ./dstrain init d -o -
	assert_line 'training data: d/train_a81f.csv'
	assert_line --partial 'evaluation data: d/test_c07e.csv (held out'
	recipe d
	run -0 ./dstrain check recipe.yaml
	assert_output --partial "'d/train_a81f.csv' and 'd/test_c07e.csv' may belong to different splits"
	sed -i 's/,[a-z]*$//' d/test_c07e.csv
	run -0 ./dstrain init d
	assert_line --partial 'not using the test file'
	assert_line 'training data: d/train_a81f.csv'
	assert_line --partial 'label column: label'

	for name in {1..10} blood_test; do shard "e/$name.csv" 1; done
	run -0 ./dstrain init e -o -
	assert_line --partial "training on 'e/blood_test.csv', whose name suggests test data"
	assert_line --regexp '^training data: e/1.csv, .* e/10.csv and 1 more'
	assert_equal "$(./dstrain init e --json | json 'it["train"][10]')" e/blood_test.csv
}

@test "hosts read all of a folder with irregular names, and warn" {
	shard d/train_a81f.csv 1
	shard d/test_c07e.csv 2
	recipe d
	run -0 ./dstrain run recipe.yaml --set data.where=hosts --set data.label=label --run-dir run
	assert_output --partial 'may belong to different splits'
	run -0 ./dstrain resume run --set train.steps=3
	assert_output --partial '40 training'
}

@test "tables that keep removed files, and texts in class folders, are refused" {
	shard delta/year=2024/0.csv 1
	mkdir delta/_delta_log && echo '{}' >delta/_delta_log/0.json
	for files in delta delta/year=2024 'delta/*/*.csv'; do
		run -1 ./dstrain init "$files"
		assert_output --partial "'delta/' is a Delta Lake table"
		recipe "$files"
		run -2 ./dstrain check recipe.yaml
		assert_output --partial "'delta/' is a Delta Lake table"
	done
	shard ice/data/0.csv 1
	mkdir ice/metadata && echo '{}' >ice/metadata/v1.metadata.json
	run -1 ./dstrain init ice
	assert_output --partial "'ice/' is an Iceberg table"

	mkdir -p reviews/{pos,neg}
	for file in reviews/{pos,neg}/{0..9}.txt; do echo 'The film was long and the seats were hard' >"$file"; done
	run -1 ./dstrain init reviews
	assert_output --partial "'reviews/' seems to have one subfolder of texts per class"
	./dstrain init reviews --set data.format=text --set data.context=8 --set data.stride=4
}

@test "init pairs the shards of samples and labels" {
	mkdir arrays
	/usr/bin/python3 -c 'import numpy as np
for name in "train_1", "train_2", "test_1":
    np.save(f"arrays/x_{name}.npy", np.arange(60, dtype="f4").reshape(20, 3))
    np.save(f"arrays/y_{name}.npy", np.arange(20) % 2)'
	./dstrain init arrays
	grep -F 'y: "arrays/y_train_*.npy"' arrays.yaml
	run -0 ./dstrain run arrays.yaml --set train.steps=1
	assert_output --partial '40 training and 20 validation samples'
}

@test "a thousand shards need few descriptors" {
	mkdir many
	awk 'BEGIN { for (i = 0; i < 1000; i++) { file = "many/part-" i ".csv"
		print "a,label\n" rand() "," i % 2 >file; close(file) } }'
	ulimit -n 200
	./dstrain init many
	run -0 ./dstrain run many.yaml --run-dir run --set train.steps=2 --hosts local:2
	assert_output --partial '800 training and 200 validation samples'
	./dstrain resume run --set train.steps=3
	assert_equal "$(./dstrain predict run many | wc -l)" 1001
	long=$(printf '%0250d/' 1 2 3 4 5)
	mkdir -p "$long" && mv many "$long"
	./dstrain run many.yaml --run-dir long --set train.steps=2 --set "data.train=${long}many"
	(($(wc -c <long/recipe.yaml) > 1 << 20))
	./dstrain resume long --set train.steps=3
	run -2 ./dstrain check many.yaml --set "data.train=[$(printf "${long}many,%.0s" {1..7})]"
	assert_output --partial 'the recipe exceeds 8 MiB with the paths of all its files'
}
