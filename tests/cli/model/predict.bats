#!/usr/bin/env bats
# dstrain predict: answers for new samples, without the training data.
# shellcheck disable=SC2154 # run sets stderr
# bats file_tags=address

bats_require_minimum_version 1.5.0

load ../../support/dstrain

# A run of a recipe in one line, whose training data are gone.
model() { # NAME DATA MODEL FILE...
	printf 'name: %s\ndata: {%s}\nmodel: %s\ntrain: {epochs: 20, batch: 4}\n' "$1" "$2" "$3" >"$1.yaml"
	./dstrain run "$1.yaml" --quiet
	shift 3
	mkdir -p gone
	mv "$@" gone/
}

predict() {
	run --separate-stderr ./dstrain predict "$@"
}

towns() {
	cat >towns.csv <<-'END'
		id,town,area,said,sold
		1,Zürich,70,"nice, bright",yes
		2,Bern,20,old,no
		3,Zürich,95,big and nice,yes
		4,Basel,25,old,no
		5,Bern,30,"old
		and small",no
		6,Basel,80,bright,yes
	END
}

towns_model() {
	towns
	model towns "format: csv, train: towns.csv, omit: id, categorical: town, text: said, standardise: yes, missing: mean" \
		"${1:-softmax}" towns.csv
}

@test "a table's columns are found by name, in any order, delimiter and encoding" {
	towns_model
	predict towns gone/towns.csv
	assert_success
	assert_line --index 0 prediction,probability
	assert_equal "$(cut -d , -f 1 <<<"$output" | tail -n +2 | xargs)" "yes no yes no no yes"
	[[ $stderr == *"dstrain eval towns --data gone/towns.csv"* ]]
	answers=$output
	python3 - <<-'END'
	import csv
	rows = [row[3::-1] for row in csv.reader(open("gone/towns.csv", encoding="utf-8"))]
	for row in rows[1:]:
	    row[1] += ",0"
	with open("new.csv", "w", encoding="utf-16", newline="") as file:
	    csv.writer(file, delimiter=";").writerows(rows)
	END
	predict towns new.csv
	assert_success
	assert_output "$answers"
	gzip new.csv
	predict towns new.csv.gz
	assert_success
	assert_output "$answers"
	predict towns --json --keep --probabilities <<<$'area\ttown\n70\tBern'
	assert_failure 1
	[[ $stderr == *"'standard input' has no column 'said', which the model needs"* ]]
	predict towns --json --keep --probabilities <<<$'area\tTown\tsaid\n\tZürich\t"so ""nice"""'
	assert_success
	python3 -c 'import json, sys
line = json.loads(sys.argv[1])
assert list(line) == ["area", "Town", "said", "prediction", "probability", "probabilities"], line
assert line["said"] == "so \"nice\"" and line["prediction"] == "yes", line
assert abs(sum(line["probabilities"].values()) - 1) < 1e-5 and line["probabilities"]["yes"] == line["probability"]' \
		"$output"
}

@test "rows of a pipe that stays open are answered" {
	towns_model logistic
	mkfifo to from
	./dstrain predict towns <to >from 3>&- &
	exec 7>to 8<from
	printf 'said,town,area\n"nice\nbig",Zürich,90\n' >&7
	read -r -t 60 line <&8
	assert_equal "$line" prediction,probability
	read -r -t 60 line <&8
	[[ $line == yes,* ]]
	echo old,Bern,20 >&7
	read -r -t 60 line <&8
	[[ $line == no,* ]]
	exec 7>&- 8<&-
	wait $!
}

@test "lines of text are samples of a model of texts, whatever they have within" {
	printf 'review,sold\ngood film,yes\nbad film,no\n"good, short",yes\nbad; long,no\n' >t.csv
	model texts "format: csv, train: t.csv, text: review" softmax t.csv
	predict texts <<<$'a good, good film\nbad: it is "long"'
	assert_success
	assert_equal "$(cut -d , -f 1 <<<"$output" | xargs)" "prediction yes no"
	predict texts gone/t.csv
	assert_success
	assert_equal "${#lines[@]}" 5
	predict texts <<<$'text\na good film'
	assert_failure 1
	[[ $stderr == *"has no column 'review'"*"use --set data.header=no"* ]]
	predict texts <<<$'text\ngood\nunheard'
	assert_success
	assert_equal "${#lines[@]}" 4
	assert_equal "$(grep -c "line 1 is read as data; .* such as 'review'" <<<"$stderr")" 1
	assert_equal "$(grep -c "the text of 2 rows has no word that the model knows" <<<"$stderr")" 1
	predict texts --set data.header=no <<<good
	assert_success
	[[ $stderr != *warning* ]]
	predict texts <<<$'review\ngood'
	assert_success
	[[ $stderr != *warning* ]]
	model grams "format: csv, train: gone/t.csv, text: review, ngrams: 2" softmax texts.yaml
	predict grams <<<$'review\n太差 了\ngoo'
	assert_success
	[[ $stderr == *"the text of 1 row has no n-gram that the model knows"* ]]
}

@test "the extension of the output file is honoured or refused, and swapped operands get a hint" {
	towns_model
	predict towns gone/towns.csv --json
	assert_success
	./dstrain predict towns gone/towns.csv -o out.json
	assert_output "$(<out.json)"
	for name in out.parquet out.TSV out.csv.gz; do
		run -2 ./dstrain predict towns gone/towns.csv -o $name
		assert_output --partial "cannot write .${name##*.} files; use .csv"
		[ ! -e $name ]
	done
	run -2 ./dstrain predict gone/towns.csv towns
	assert_line --partial "did you mean \`dstrain predict towns gone/towns.csv\`?"
	run -2 ./dstrain predict gone/towns.csv absent
	refute_output --partial "did you mean"
	run -2 ./dstrain run towns
	assert_output "dstrain: error: 'towns' is not a recipe; did you mean 'towns.yaml'?"
}

@test "records that span the chunks of a large input stay intact" {
	towns_model
	python3 - <<-'END' >large.csv
	print("said,town,area")
	said = "nice, big\n and \"\"old\"\"\n" + 10 * "as such towns are\n"
	for i in range(30000):
	    print(f'"{said}",Bern,{i % 2 * 90}')
	END
	assert [ "$(stat -c %s large.csv)" -gt 6000000 ]
	predict towns large.csv
	assert_success
	assert_equal "$(sort <<<"$output" | uniq -c | awk '{ print $1 }' | xargs)" "15000 1 15000"
	predict towns < <(cat large.csv; echo 'old,Bern,x')
	assert_failure 1
	[[ $stderr == *"standard input:390002: column 'area': 'x' "* ]]
}

@test "an invalid record is refused with its place, or has an empty answer" {
	towns_model
	printf 'town,area,said\nBern,20,old\nBern,20,"old\n"\nBern,x,old\nOslo,90,nice\n' >new.csv
	predict towns new.csv
	assert_failure 1
	assert_equal "${#lines[@]}" 3
	[[ $stderr == *"new.csv:5: column 'area': 'x' is not a finite number"* ]]
	predict towns new.csv --skip-bad --keep
	assert_success
	assert_line Bern,x,old,,
	assert_line --regexp '^Oslo,90,nice,yes,'
	[[ $stderr == *"new.csv:6: column 'town' has unseen categories, such as 'Oslo'"* ]]
}

@test "an error says how many rows were written, and leaves no partial file" {
	towns_model
	printf 'town,area,said\nBern,20,"5"" old"\nBern,20,"old\nbig"\nBern,x,old\n' >new.csv
	for flag in --quiet --raw --json; do
		run -1 ./dstrain predict towns new.csv --keep "$flag"
		assert_line --partial "; the output is incomplete (2 rows written)"
	done
	run -1 ./dstrain predict towns new.csv -o out.csv
	assert_line --partial "; 'out.csv' was not written"
	assert_equal "$(find . -name 'out.csv*')" ""
}

@test "a regression answers in the label's unit, with decimal commas and without names" {
	printf '1,5;10;1.500,5\n2,5;20;2.500,5\n3,5;30;3.500,5\n4,5;40;4.500,5\n' >t.csv
	model price "format: csv, train: t.csv, task: regress, standardise: yes, header: no" "{preset: mlp, hidden: []}" t.csv
	predict price <<<$'2,5;20'
	assert_success
	assert [ "$(awk 'NR == 2 { print ($1 > 2300 && $1 < 2700) }' <<<"$output")" = 1 ]
	predict price --probabilities <<<$'2,5;20'
	assert_failure 1
	[[ $stderr == *"the model does not output probabilities: it is a regression model"* ]]
}

@test "images, arrays and sparse samples, named or from a pipe, as eval reads them" {
	/usr/bin/python3 - <<-'END'
	import numpy as np, struct
	y = np.arange(40, dtype="u1") % 2
	x = np.tile((60 + 120 * y)[:, None, None], (1, 4, 4)).astype("u1") + np.arange(16, dtype="u1").reshape(4, 4)
	open("x.idx", "wb").write(struct.pack(">IIII", 0x803, 40, 4, 4) + x.tobytes())
	open("y.idx", "wb").write(struct.pack(">II", 0x801, 40) + y.tobytes())
	np.save("x.npy", x.reshape(40, 16) / 255)
	np.save("y.npy", y)
	with open("t.svm", "w") as labelled, open("new.svm", "w") as bare:
	    for row, label in zip(x.reshape(40, 16), y):
	        pairs = " ".join(f"{i + 1}:{value / 255}" for i, value in enumerate(row)) + "\n"
	        labelled.write(f"{'+1' if label else -1} {pairs}")
	        bare.write(pairs)
	END
	model idx "format: idx, train: {images: x.idx, labels: y.idx}, standardise: yes" softmax y.idx
	model npy "format: npy, train: {x: x.npy, y: y.npy}" logistic y.npy
	model svm "format: libsvm, train: t.svm" svm t.svm
	for what in "idx x.idx 0 1" "npy x.npy 0 1" "svm new.svm -1 1"; do
		read -r name file first second <<<"$what"
		predict "$name" "$file"
		assert_success
		assert_equal "$(cut -d , -f 1 <<<"$output" | sort | uniq -c | xargs)" "20 $first 20 $second 1 prediction"
		answers=$output
		run -0 --separate-stderr ./dstrain predict "$name" < <(cat "$file")
		assert_output "$answers"
	done
	predict idx x.npy
	assert_failure 1
	[[ $stderr == *"'x.npy' is not an IDX file"* ]]
}

@test "the example of the manual gives the same" {
	towns_model "{preset: mlp, hidden: [8]}"
	sed -n '/^import csv/,/^\.Ed/p' "$REPO/man/dstrain-model.5" | sed '$d; s/\\e/\\/g' >example.py
	assert [ "$(wc -l <example.py)" -le 20 ]
	run /usr/bin/python3 example.py runs/towns/checkpoints/*/model.safetensors gone/towns.csv
	assert_success
	python3 -c 'import sys
ours, theirs = ([line.replace(",", " ").split() for line in text.splitlines()] for text in sys.argv[1:])
assert len(ours) == len(theirs) + 1 == 7
for (name, p), (other, q) in zip(ours[1:], theirs):
    assert name == other and abs(float(p) - float(q)) < 2e-6, (name, p, other, q)' \
		"$(./dstrain predict towns gone/towns.csv)" "$output"
}

@test "a model without a schema needs its training data; one of text has no predictions" {
	towns
	model towns "format: csv, train: towns.csv, omit: id, categorical: town, text: said, standardise: yes" softmax recipe.yaml
	predict towns towns.csv
	assert_success
	answers=$output
	python3 - runs/towns/checkpoints/*/model.safetensors <<-'END'
	import json, sys
	data = open(sys.argv[1], "rb").read()
	end = 8 + int.from_bytes(data[:8], "little")
	header = json.loads(data[8:end])
	del header["__metadata__"]
	text = json.dumps(header).encode()
	open("bare.safetensors", "wb").write(len(text).to_bytes(8, "little") + text + data[end:])
	END
	predict bare.safetensors towns.csv --recipe towns.yaml
	assert_success
	assert_output "$answers"
	mv towns.csv new.csv
	predict bare.safetensors new.csv --recipe towns.yaml
	assert_failure 1
	[[ $stderr == *"does not describe its input format"*"towns.csv'"* ]]
	seq 200 >text
	model text "format: text, train: text, context: 8" "{preset: gpt, layers: 1, heads: 1, width: 8}" text
	predict text new.csv
	assert_failure 1
	[[ $stderr == *"to generate text"* ]]
}

@test "a missing label does not turn a number and its label into one decimal" {
	seq 20 | awk 'BEGIN { print "x,y" } { print $1 "," 2 * $1 }' >line.csv
	model line "format: csv, train: line.csv, task: regress" mlp line.csv
	printf '3\n4\n5\n' >alone.csv
	printf '3,6\n4,NA\n5,10\n' >labelled.csv
	./dstrain predict line alone.csv >expected
	predict line labelled.csv
	assert_success
	assert_output "$(cat expected)"
}

@test "an empty line of a single column, and a row of empty cells, keep their place" {
	printf 'review,sold\ngood film,yes\nbad film,no\ngood,yes\nbad,no\n' >t.csv
	model texts "format: csv, train: t.csv, text: review" softmax t.csv
	printf 'review\n""\ngood\n""\nbad\n""\n' | ./dstrain predict texts >expected
	assert_equal "$(wc -l <expected)" 6
	for rows in 'review\n\ngood\n\nbad\n\n' 'review\r\n\r\ngood\r\n \r\nbad\r\n\r\n' \
		'review,\n,\ngood,\n,\nbad,\n,\n' 'id,review\n,\n2,good\n,\n\n4,bad\n,\n'; do
		printf %b "$rows" >new.csv
		predict texts new.csv
		assert_success
		assert_output "$(<expected)"
		[[ $stderr == *"found 3 rows without values (first on line 2)"* ]]
	done
}

@test "a missing number takes the training mean, or leaves its row empty if the model has none" {
	printf 'x,z,y\n1,1,a\n2,5,b\n3,1,a\n6,5,b\n' | tee t.csv >u.csv
	model scaled "format: csv, train: t.csv" softmax t.csv
	model plain "format: csv, train: u.csv, standardise: no" softmax u.csv
	printf 'x,z\n1,1\n2,\nNA,5\n6,5\n' >new.csv
	predict scaled new.csv
	assert_success
	assert_output "$(./dstrain predict scaled <<<$'x,z\n1,1\n2,3\n3,5\n6,5')"
	[[ $stderr == *"new.csv:3: column 'z' has a missing value (2 in the file); using the mean"* ]]
	assert_equal "$(./dstrain predict scaled <<<$'x,z\nNA,NA\n1,1' | wc -l)" 3
	predict plain new.csv --keep
	assert_success
	assert_line --index 2 2,,,
	assert_line --index 4 --regexp '^6,5,[ab],'
	[[ $stderr == *"new.csv:3: a number is missing, and the model file has no column means"* ]]
}

@test "a category matches in any letter case, also for a model of an earlier data version" {
	towns
	model towns "format: csv, train: towns.csv, omit: [id, said], categorical: town, version: 5" softmax towns.csv
	predict towns <<<$'town,area\nZÜRICH,50\nbern,50'
	assert_success
	assert_output "$(./dstrain predict towns <<<$'town,area\nZürich,50\nBern,50')"
	[[ $stderr != *warning* ]]
}
