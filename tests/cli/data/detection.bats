#!/usr/bin/env bats
# Variants of LIBSVM, files of other splits, and formats that are recognised only to be refused.

bats_require_minimum_version 1.5.0
load ../../support/dstrain

# Prints 60 lines from an awk expression of the class c and the line number i.
rows() {
	awk "BEGIN { for (i = 1; i <= 60; i++) { c = i % 2; print $1 } }"
}

@test "init recognises the variants of LIBSVM" {
	rows 'c, "qid:" int(i / 9), "1:" c, "3:1"' >queries
	rows '(i == 1 ? "# a, b\n" : "") c, "1:" c, "3:1 # c"' >comments
	rows 'c (i > 1 ? " 3:" c : "")' >empty
	rows 'c "\t1:" c "\t3:1\r"' >tabbed
	rows '(c ? "yes" : "no"), "1:" c, "3:1"' >words
	rows 'c, (i == 60 ? "0:1 " : "") "2:" c' >zero
	for file in queries comments empty tabbed words zero; do
		run -0 ./dstrain init "$file"
		assert_output --partial "classification, 2 classes, 48 training samples, 3 features"
		grep -x '  format: libsvm' "$file.yaml"
	done
	rows 'i / 4, "1:" i' >prices
	run -0 ./dstrain init prices
	assert_output --partial "regression, 48 training samples"
	rows '(i == 1 ? "a,y,at\n" : "") i % 7 "," c ",2024-01-01 10:30"' >table
	./dstrain init table --label y
	grep -x '  format: csv' table.yaml
}

@test "index 0 in the test file makes both LIBSVM files zero-based, and is never skipped" {
	rows 'c, "1:" c, "2:1"' >a.train
	rows 'c, (i == 60 ? "0:1 " : "") "1:" c' >a.test
	./dstrain init a.train
	grep '^  first_index: 0' a.yaml
	grep '^  test: a.test' a.yaml
	rm a.yaml && mv a.test new
	./dstrain init a.train
	./dstrain run a.yaml --set train.steps=2
	run -1 ./dstrain predict a new --skip-bad
	assert_output --partial "new:60: feature index 0 is out of range"
}

@test "predict ignores LIBSVM features that the model lacks" {
	rows 'c, "1:" c, "2:1"' >known.svm
	sed 's/$/ 7:5/' known.svm >wider
	./dstrain init known.svm
	./dstrain run known.yaml --set train.steps=2
	./dstrain predict known wider >predictions 2>warnings
	./dstrain predict known known.svm | cmp - predictions
	assert_equal "$(grep -c "ignoring features above index 2" warnings)" 1
}

@test "init prefers a dev file to a test file" {
	for names in "train.tsv dev.tsv test.tsv" "Train.tsv Dev.tsv Test.tsv"; do
		read -r train dev test <<<"$names"
		rows '(i == 1 ? "a\tlabel\n" : "") i % 7 "\t" c' | tee "$train" "$dev" >"$test"
		run -0 ./dstrain init "$train"
		assert_output --partial "evaluation data: $dev"
		assert_output --partial "not using '$test'"
	done
}

@test "init, run and predict explain how to convert ARFF, spreadsheets and fenced JSON Lines" {
	rows '(i == 1 ? "a,label\n" : "") i % 7 "," c' >t.csv
	./dstrain init t.csv
	./dstrain run t.yaml --set train.steps=2
	{ printf '%% %099d\n' {1..50} && printf '@RELATION t\n@data\n' && tail -n +2 t.csv; } >arff.csv
	printf '\320\317\021\340' >xls.csv
	printf 'PK\3\4[Content_Types].xml' >xlsx.csv
	printf 'PK\3\4mimetypeapplication/vnd.oasis.opendocument.spreadsheet' >ods.csv
	printf '%s\n' '```json' '{"a": 1}' '{"a": 2}' '```' >fence.csv
	printf '# made today\n{"a": 1}\n{"a": 2}\n' >comment.csv
	for case in arff:arff.load {xls,xlsx,ods}:read_excel {fence,comment}:grep; do
		for command in "init " "run t.yaml --set data.train=" "predict t "; do
			# shellcheck disable=SC2086
			run ! ./dstrain $command${case%:*}.csv
			assert_output --regexp "${case%:*}.csv' is .*${case#*:}"
		done
	done
}

@test "the parsing rules of version 4 still read ARFF as CSV" {
	{ printf '@relation t\n@attribute a real\n@attribute y real\n@data\n' && rows 'i % 7 "," c'; } >t.arff
	printf 'data: {format: csv, train: t.arff}\nmodel: softmax\ntrain: {batch: 4}\n' >t.yaml
	./dstrain check t.yaml --set data.version=4
	run -2 ./dstrain check t.yaml
	assert_output --partial "is a Weka ARFF file"
}
