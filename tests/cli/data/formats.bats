#!/usr/bin/env bats
# The same table in every format trains the same model. Parquet and Arrow files.

bats_require_minimum_version 1.5.0
load ../../support/queue

setup_file() {
	local python

	python=$(cd "$REPO" && realpath -s "$(tests/readers)") || skip "no pandas and pyarrow from PyPI"
	export DSTRAIN_PYTHON=$python XDG_CACHE_HOME=$BATS_FILE_TMPDIR/cache data=$BATS_FILE_TMPDIR/data
	mkdir "$data" && cd "$data" && "$python" "$REPO/tests/fixtures/formats.py" same types layouts
}

recipe() { # the keys below "data"
	printf 'data: {%s}\nmodel: {preset: mlp, hidden: [5]}\ntrain: {epochs: 2, batch: 32}\n' "$1" >recipe.yaml
}

weights() { # RUN: the digest of the tensors, without the metadata
	python3 -c 'import hashlib, sys
file = sys.stdin.buffer.read()
print(hashlib.sha256(file[8 + int.from_bytes(file[:8], "little"):]).hexdigest())' <"$(newest "$1")/model.safetensors"
}

# Compares the weights and the predictions with those of the first call.
assert_same_model() { # DATA_KEYS PREDICTED_FILE
	echo "data: {$1}"
	recipe "$1, test_share: 0.2"
	rm -rf run
	train --quiet
	{ weights run && ./dstrain predict run "$2" --probabilities; } >result
	[ -e expected ] || cp result expected
	diff expected result
	assert_equal "$(wc -l <result)" 122
}

tables=(.csv .tsv .csv.gz .csv.zst .jsonl .parquet .feather .arrow -csv -parquet)

@test "a numeric table trains the same model in every format" {
	for file in "${tables[@]/#/$data/numbers}"; do
		assert_same_model "format: csv, train: $file, standardise: no" "$file"
	done
	assert_same_model "format: npy, train: {x: $data/x.npy, y: $data/y.npy}" "$data/x.npy"
	assert_same_model "format: npy, train: {x: $data/numbers.npz}" "$data/numbers.npz"
}

@test "a table with categories, codes, booleans and missing values trains the same model in every format" {
	for file in "${tables[@]/#/$data/mixed}"; do
		assert_same_model "format: csv, train: $file, categorical: [colour, code], missing: mean" "$file"
	done
	assert_equal "$(sed -n 2p result | grep -oE '[0-9]+' | sort | xargs)" '01 1'
}

@test "Parquet and Arrow columns have the values that pyarrow reads" {
	run -0 ./dstrain init "$data/types.parquet"
	assert_line --partial "leaving out the column 'user.raw', because it has the type binary"
	assert_line --partial "leaving out the column 'tokens', because its lists have 0 to 2 elements"
	grep -E '^  categorical: \[word, zip\]' types.yaml
	./dstrain run types.yaml --quiet --run-dir run --set train.steps=1
	./dstrain predict run "$data/types.feather" --keep --json >kept
	./dstrain predict run "$data/types.parquet" --keep --json | diff - kept
	"$DSTRAIN_PYTHON" - "$data/types.parquet" <<-'END'
		import datetime, decimal, json, sys, numpy, pyarrow.parquet
		rows = pyarrow.parquet.read_table(sys.argv[1]).to_pylist()
		kept = [json.loads(line, parse_float=str, parse_int=str) for line in open("kept")]
		real = lambda text: float(text) if text else None
		assert len(kept) == len(rows)
		for got, row in zip(kept, rows):
		    assert real(got["f64"]) == row["f64"] and numpy.float32(got["f32"]) == row["f32"]
		    assert int(got["big"]) == row["big"] and decimal.Decimal(got["money"]) == row["money"]
		    assert (got["word"], got["zip"]) == (row["word"], row["zip"]), got
		    assert datetime.datetime.fromisoformat(got["when"] + "+00:00") == row["when"]
		    assert [real(got["emb.0"]), real(got["emb.1"])] == (row["emb"] or [None, None])
		    assert int(got["user.age"]) == row["user"]["age"]
	END
}

@test "run-end-encoded columns and dictionaries of string views are decoded" {
	"$DSTRAIN_PYTHON" - <<-'END'
		import pyarrow as pa, pyarrow.feather
		views = pa.array(["a", "b"], pa.string_view())
		pyarrow.feather.write_feather(pa.table({
		    "runs": pa.RunEndEncodedArray.from_arrays([3, 40], views),
		    "views": pa.DictionaryArray.from_arrays([1, 0] * 20, views),
		    "label": [0, 1] * 20}), "encoded.arrow", chunksize=7)
	END
	recipe "format: csv, train: encoded.arrow, label: label, categorical: [runs, views]"
	./dstrain run recipe.yaml --quiet --run-dir run --set train.steps=1 --set train.batch=4
	assert_equal "$(./dstrain predict run encoded.arrow --keep | sed -n 3,6p | cut -d , -f 1,2 | xargs)" \
		"a,a a,b b,a b,b"
}

@test "init reads Hive partitions, Hugging Face's splits and pandas' index" {
	run -0 ./dstrain init "$data/hive"
	assert_line --partial 'classification, 2 classes, 72 training samples, 2 features'
	assert_line --partial 'label column: label'
	run -0 ./dstrain init "$data/hub"
	assert_line --partial '70 training samples'
	grep -F 'test-00000-of-00001.parquet' hub.yaml
	run -0 ./dstrain init "$data/indexed.parquet"
	assert_line --partial "leaving out the column '__index_level_0__'"
	assert_line --partial '2 features'
}

@test "init follows the declared types, and reports the columns that it cannot follow" {
	for kind in parquet feather; do
		run -0 ./dstrain init "$data/declared.$kind" -o -
		assert_line --regexp '^  categorical: \[version, store\]'
		assert_line --partial '10 features'
		assert_line --partial "column 'price' is stored as strings, but is read as numbers"
	done
	recipe "format: csv, train: $data/declared.parquet, label: label"
	run -0 ./dstrain check recipe.yaml
	assert_output --partial "column 'store' is stored as categories, but is read as numbers"
	run -0 ./dstrain init "$data/parts"
	assert_line --regexp "^  split +left out .*name of the split"
	run -0 ./dstrain init "$data/lines.parquet"
	assert_line --partial 'language model'
	run -1 ./dstrain init "$data/img.parquet"
	assert_line --partial "leaving out the column 'image.bytes'"
}

@test "a column of timestamps is not taken for text" {
	"$DSTRAIN_PYTHON" -c 'import pyarrow as pa, pyarrow.parquet as pq
pq.write_table(pa.table({"when": pa.array(range(50), pa.timestamp("s"))}), "times.parquet")'
	run -1 ./dstrain init times.parquet
	assert_output --partial "has only one column"
}

@test "a column of strings trains the same language model as JSON Lines" {
	for kind in jsonl parquet; do
		./dstrain init "$data/texts.$kind" -o "$kind.yaml"
		./dstrain run "$kind.yaml" --quiet --run-dir "$kind" --set train.steps=1 --set data.context=8 --set data.stride=64
	done
	assert_same_training jsonl parquet
}

@test "a run on Parquet resumes without the cache, and notices a changed file" {
	export XDG_CACHE_HOME=$PWD/cache
	cp "$data/numbers.parquet" t.parquet
	recipe 'format: csv, train: t.parquet, test_share: 0.2'
	train --quiet --hosts local:2 --run-dir whole --set train.epochs=3
	DSTRAIN_PYTHON=/absent train --quiet --hosts local:2
	grep -F "$PWD/t.parquet" run/recipe.yaml
	rm -r cache
	./dstrain resume run --quiet --set train.epochs=3
	assert_equal "$(weights run)" "$(weights whole)"
	run -0 ./dstrain eval run --data "$data/numbers-parquet" --json
	assert_output --regexp '"samples": ?120[,}]'
	cp "$data/numbers.feather" t.parquet
	run -1 ./dstrain resume run --set train.epochs=4
	assert_output --partial "'$PWD/t.parquet' (data.train) has changed"
}

@test "sweeps and the queue read a folder of Parquet files" {
	recipe "format: csv, train: $data/numbers-parquet, test_share: 0.2"
	train --quiet
	./dstrain sweep recipe.yaml --set train.batch=16,32 --run-dir sweep --quiet
	queue add recipe.yaml --set name=queued --quiet
	wait_for 60 are "done"
	assert_equal "$(weights runs/queued)" "$(weights run)"
	assert_equal "$(for run in sweep/*/checkpoints; do weights "${run%/*}"; done | grep -c "$(weights run)")" 1
}

@test "errors name the Parquet file, its row, and the missing package" {
	recipe "format: csv, train: $data/bad.parquet"
	run -2 ./dstrain check recipe.yaml
	assert_output --partial "$data/bad.parquet:77: "
	head -c 2000 "$data/numbers.parquet" >cut.parquet
	for module in pyarrow json os typing __future__; do echo 'open("imported", "w")' >"$module.py"; done
	run -1 ./dstrain init cut.parquet
	assert_output --regexp "cannot read 'cut.parquet' with pyarrow: .*magic bytes not found"
	[ ! -e imported ]
	printf '#!/bin/sh\nexec /usr/bin/python3 -S "$@"\n' >bare && chmod +x bare
	run -1 env DSTRAIN_PYTHON=./bare ./dstrain init cut.parquet
	assert_output --partial "needs the Python package pyarrow; install it with \`./bare -m pip install pyarrow\`"
	run -1 env DSTRAIN_PYTHON=absent ./dstrain init cut.parquet
	assert_output --partial "but 'absent' was not found"
}
