#!/usr/bin/env bats
# JSON Lines from Python and pandas, as tables and as text; token files without a header.

load ../../support/dstrain
load ../../support/recipes

# Writes one table as t.csv and t.jsonl. The JSON has nested fields, an array and absent fields.
tables() {
	python3 - <<-'END'
		import csv, json, random
		random.seed(1)
		with open("t.csv", "w") as table, open("t.jsonl", "w") as lines:
		    rows = csv.writer(table)
		    rows.writerow(["size", "home.town", "paid", "v.0", "v.1", "label"])
		    for i in range(90):
		        size, v = random.gauss(0, 1e-3), [random.random(), random.random()]
		        town, paid = random.choice(["Köln", 'a "b"/c', "🙂"]), random.random() < 0.5
		        record = {"size": size, "home": {"town": town}, "paid": paid, "v": v,
		                  "tags": ["x"] * (i % 3), "label": 4100000000000000001 + (v[0] > 0.5)}
		        if i % 9 == 3: record["size"], size = float("nan"), ""
		        if i % 9 == 6: size = ""; del record["size"]
		        rows.writerow([size, town, paid, *v, record["label"]])
		        print(json.dumps(record, sort_keys=i % 2), file=lines)
	END
}

documents() {
	python3 - >docs.jsonl <<-'END'
		import json
		for i in range(60):
		    print(json.dumps({"id": i, "text": f"to be or not to be, that is question number {i}",
		                      "meta": {"set": "plays"}}))
	END
}

@test "a table in JSON Lines trains the same model as in CSV, and predict reads either" {
	tables
	./dstrain init t.csv -o csv.yaml --quiet
	run ./dstrain init t.jsonl -o jsonl.yaml
	assert_success
	assert_output --partial "the field 'tags' is left out"
	grep -q 'format: jsonl' jsonl.yaml
	for format in csv jsonl; do
		./dstrain run $format.yaml --run-dir $format --set train.epochs=2 --quiet
	done
	./dstrain predict csv t.csv >expected
	assert_equal "$(grep -c '^410000000000000000[12],' expected)" 90
	./dstrain predict csv t.jsonl | diff - expected
	./dstrain predict jsonl t.csv | diff - expected
	sed -n '7,$p' t.jsonl | ./dstrain predict jsonl - | diff - <(sed 2,7d expected)
	sed -n 7p t.jsonl | ./dstrain predict csv - | diff - <(sed -n '1p; 8p' expected)
	diff <(./dstrain eval csv --data t.jsonl --json | grep loss) \
		<(./dstrain eval jsonl --data t.csv --json | grep loss)

	sed '4s/}$//' t.jsonl >bad.jsonl
	run ./dstrain predict csv bad.jsonl
	assert_failure
	assert_output --partial "bad.jsonl:4: invalid JSON"
}

@test "JSON Lines from pandas have the values that pandas reads" {
	python=$(cd "$REPO" && realpath -s "$(tests/readers)") || skip "no pandas from PyPI"
	tables
	"$python" - <<-'END'
		import pandas
		table = pandas.read_csv("t.csv")
		table.to_json("p.jsonl.gz", orient="records", lines=True)
		pandas.read_json("p.jsonl.gz", lines=True, precise_float=True).to_csv("p.csv", index=False)
		table.to_json("columns.json")
		table.to_json("records.json", orient="records")
		table.to_json("indented.json", orient="records", indent=2)
	END
	./dstrain init p.jsonl.gz --quiet
	./dstrain run p.yaml --set train.epochs=1 --quiet
	./dstrain predict p p.csv >expected
	./dstrain predict p p.jsonl.gz | diff - expected
	for file in columns records indented; do
		run ./dstrain init $file.json
		assert_failure
		assert_output --regexp "'$file.json' is .*JSON.*; convert it .*(jq -c|lines=True)"
	done
}

@test "init chooses a language model only for records that have text and no label" {
	documents
	run -0 ./dstrain init docs.jsonl
	assert_output --partial "the language model reads text and ignores id, meta.set"
	grep -q 'fields: \[text\]' docs.yaml
	grep -q 'vocabulary 26,' docs.yaml

	sed -i /fields:/d docs.yaml
	run ./dstrain check docs.yaml
	assert_failure
	assert_output --partial "docs.jsonl' is JSON Lines; set data.fields"

	sed -E 's/"id": ([0-9]?)([0-9]),/"stars": \2,/' docs.jsonl >reviews.jsonl
	./dstrain init reviews.jsonl --quiet
	grep -q 'format: jsonl' reviews.yaml

	echo '{"messages": [{"role": "user", "content": "Hello"}]}' >chat.jsonl
	run ./dstrain init chat.jsonl
	assert_failure
	assert_output --partial "has chat conversations in the field 'messages'"
}

@test "a tokenizer's end-of-text token separates documents" {
	recipe_files
	sed -i s/50256/257/ gpt2/tokenizer.json
	documents
	printf 'to be or not to be, that is question number %d<|endoftext|>' {0..59} >docs.txt
	cat >text.yaml <<-'EOF'
	data: {format: text, train: docs.jsonl, fields: text, context: 8, tokenizer: gpt2/tokenizer.json}
	model: {preset: gpt, layers: 1, width: 8, heads: 1}
	train: {batch: 4, steps: 2}
	EOF
	./dstrain run text.yaml --run-dir run --quiet
	./dstrain eval run --data docs.txt --json | grep -E 'loss|samples' >expected
	./dstrain eval run --data docs.jsonl --json | grep -E 'loss|samples' | diff - expected
}

@test "a run that read JSON Lines as plain text before data.plain existed resumes" {
	documents
	cat >text.yaml <<-'EOF'
	data: {format: text, train: docs.jsonl, plain: yes, context: 8}
	model: {preset: gpt, layers: 1, width: 8, heads: 1}
	train: {batch: 4, steps: 2}
	EOF
	./dstrain run text.yaml --run-dir run --quiet
	sed -i '/^  plain:/d; /^  fields:/d' run/recipe.yaml
	./dstrain resume run --set train.steps=3 --quiet
}

@test "init recognises token files without a header, and says what it assumes" {
	for case in "H 65 uint16" "H 50257 uint16" "I 70000 uint32"; do
		read -r code size layout <<<"$case"
		python3 - "$code" "$size" <<-'END'
			import array, sys
			code, size = sys.argv[1], int(sys.argv[2])
			for name, count in ("train.bin", 7000), ("val.bin", 300):
			    open(name, "wb").write(array.array(code, (size - 1 - i % 65 for i in range(count))))
		END
		run ./dstrain init train.bin -o -
		assert_success
		assert_output --partial "'train.bin' has no header; assuming $layout token IDs"
		assert_output --partial "test: val.bin"
		assert_output --partial "vocabulary $size,"
	done
}
