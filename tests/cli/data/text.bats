#!/usr/bin/env bats
# Users' text stays text: class labels, CSV output, terminals and suggested commands.
# shellcheck disable=SC2154 # run sets stderr
# bats file_tags=address

bats_require_minimum_version 1.5.0

load ../../support/dstrain

# Writes t.csv, in which column i is 1 for class i.
table() { # LABEL...
	python3 - "$@" <<-'END'
	import csv, sys
	labels = sys.argv[1:]
	with open("t.csv", "w", newline="") as file:
	    out = csv.writer(file, quoting=csv.QUOTE_NONNUMERIC)
	    out.writerow([f"x{i}" for i in range(len(labels))] + ["label"])
	    for label in labels * 4:
	        out.writerow([int(label == other) for other in labels] + [label])
	END
	cat >recipe.yaml <<-'END'
		data: {format: csv, train: t.csv, test: t.csv}
		model: softmax
		train: {epochs: 3, batch: 8, optimizer: {name: sgd, lr: 1}}
	END
}

# Prints the first COUNT values of a column of CSV, separated by '|'.
column() { # NAME COUNT
	python3 -c 'import csv, sys
print("|".join([row[sys.argv[1]] for row in csv.DictReader(sys.stdin)][:int(sys.argv[2])]))' "$@"
}

predictions() { # COUNT [FLAG...]
	./dstrain predict run t.csv "${@:2}" 2>said | column prediction "$1"
}

on_a_terminal() {
	TERM=xterm script -qec "$1" /dev/null </dev/null | sed 's/\r$//'
}

@test "predict, eval and export return class labels as written" {
	local labels

	for labels in '7|007|010' '4100000000000000001|4100000000000000002|5' '1|2|3+' '0.0|1.0' '+1|-1'; do
		IFS='|' read -ra each <<<"$labels"
		table "${each[@]}"
		train -q --run-dir "run$labels"
		ln -sfn "run$labels" run
		assert_equal "$(predictions ${#each[@]})" "$labels"
		./dstrain predict run t.csv --json >lines
		./dstrain eval run --json >scores
		./dstrain export run -o model.onnx
		python3 - "${each[@]}" <<-'END'
		import json, sys
		labels = sys.argv[1:]
		assert [str(json.loads(line)["prediction"]) for line in open("lines")] == labels * 4
		for label in labels:
		    assert json.dumps(label) in open("scores").read()
		    assert json.dumps(label).encode() in open("model.onnx", "rb").read()
		END
		rm model.onnx
	done
}

@test "1 and 1.0 are one class, which keeps its first spelling and accepts a weight for 1" {
	table 1.0 1 2
	run train -q --set 'train.class_weights=[1=2]'
	assert_success
	assert_output --partial "has both '1.0' and '1', which are treated as the same class"
	assert_equal "$(predictions 3)" "1.0|1.0|2"
}

@test "a run of data.version 2 keeps its numeric classes when it is resumed" {
	table 7 007 010
	train -q --set data.version=2
	./dstrain resume run -q --set train.epochs=4
	assert_equal "$(predictions 3)" "7|7|10"
	table 1 2 3+
	run train --run-dir mixed --set data.version=2
	assert_failure
	assert_output --partial "label '3+' is not a number"
}

@test "CSV escapes formulas and warns once; numbers, plain labels and --raw are exact" {
	local exact='=1+1|@SUM(A1)|+cmd;x|-2+3|-ve| =A1|-1.5e3|+1|-5%|-|a=b'

	IFS='|' read -ra each <<<"$exact"
	table "${each[@]}"
	train -q
	assert_equal "$(predictions 11)" "'=1+1|'@SUM(A1)|'+cmd;x|'-2+3|'-ve|' =A1|-1.5e3|+1|-5%|-|a=b"
	assert_equal "$(grep -c 'use --raw' said)" 1
	assert_equal "$(predictions 11 --raw --keep)" "$exact"
	assert_equal "$(grep -c 'use --raw' said)" 0
}

@test "kept columns are escaped, and their names are unique in CSV and JSON" {
	table no yes
	train -q
	printf '%s\n' "x0,x1,prediction,n,n,n.1,=h,'=h,probability_no" $'1,0,a,b,c,d,"\t=e","\r@f",-1' >new.csv
	run -0 --separate-stderr ./dstrain predict run new.csv --keep --probabilities
	assert_line --index 0 "x0,x1,input_prediction,n,n.2,n.1,'=h,'=h.1,input_probability_no,prediction,probability,probability_no,probability_yes"
	assert_line --index 1 --partial $'1,0,a,b,c,d,"\'\t=e","\''
	./dstrain predict run new.csv --keep --json >line
	python3 - <<-'END'
	import json
	pairs = json.load(open("line"), object_pairs_hook=list)
	row = dict(pairs)
	assert len(row) == len(pairs) == 11
	assert (row["prediction"], row["input_prediction"], row["=h"]) == ("no", "a", "\t=e")
	END
}

@test "control characters in labels and file names reach pipes, but no terminal" {
	local label=$'\e[31mred\a\x7f\xc2\x9bgrün'

	table "$label" plain
	train -q
	assert_equal "$(predictions 1)" "$label"
	run -0 on_a_terminal "./dstrain predict run t.csv --keep --probabilities"
	assert_line --partial ',?[31mred????grün,'
	refute_output --regexp $'[\e\a\x7f]'
	run -0 on_a_terminal "./dstrain predict run t.csv --json"
	assert_line --partial '"\u001b[31mred\u0007\u007f\u009bgrün"'
	run -0 on_a_terminal "./dstrain check \"\$(printf 'a\\033c\\377\\rb')\""
	assert_output --partial "a?c??b"
	run -0 on_a_terminal "./dstrain list --color always"
	assert_line --index 0 --regexp $'^\e\\[1m[a-z]+\e\\[0m$'
}

@test "logs shows a program's final progress line on a terminal, and pipes it exactly" {
	table no yes
	train -q
	printf ' 10%%\r\033[32m100%%\033[0m \033]0;title\a\r\n' >run/logs/rank-0.log
	run -0 on_a_terminal "./dstrain logs run 0"
	assert_output --regexp '^rank 0 \([^)]*\): 100% \?]0;title\?$'
	./dstrain logs run 0 | sed 's/^[^:]*: //' | cmp - run/logs/rank-0.log
}

@test "a suggested command works when it is pasted into a shell" {
	local dir="my runs/it's"

	table no yes
	train -q --run-dir "$dir"
	cp t.csv 'a&b.csv'
	./dstrain predict "$dir" 'a&b.csv' 2>said >/dev/null
	run env PATH="$PWD:$PATH" sh -c "$(cut -d '`' -f 2 said)"
	assert_success
	assert_output --partial "100.00 %"
	run train --run-dir "$dir"
	assert_failure
	run env PATH="$PWD:$PATH" sh -c "dstrain resume ${output##*dstrain resume } --set train.epochs=4"
	assert_success
	cp t.csv ./'-new data.csv'
	run env PATH="$PWD:$PATH" sh -c "$(./dstrain init ./'-new data.csv' | sed -n 's/^next: //p')"
	assert_success
}

@test "init takes numbers with leading zeros for classes" {
	seq 0 299 | awk 'BEGIN { print "a,code" } { printf "%d,%03d\n", $1 % 7, $1 % 30 }' >codes.csv
	./dstrain init codes.csv
	grep -q 'task: classify' codes.yaml
}

@test "check --json prints booleans as booleans, and names as text" {
	table no yes
	./dstrain check recipe.yaml --json --set name=007 --set data.header=yes --set data.quote=true \
		--set data.standardise=no >out
	python3 - <<-'END'
	import json
	recipe = json.load(open("out"))["recipe"]
	assert recipe["data"]["quote"] is True and recipe["data"]["standardise"] is False
	assert (recipe["name"], recipe["data"]["header"]) == ("007", "yes")
	END
}

@test "plan honours the unit of a rate table, and refuses a host without rates" {
	printf 'Mbit/s,a,b\na,,100\nb,100,\n' >mbit.csv
	printf 'x,a,b\na,,0.1\nb,0.1,\n' >bare.csv
	run -0 --separate-stderr ./dstrain plan --links bare.csv --compute 10ms --bytes 1GiB
	[[ $stderr == *"no unit given; reading rates in Gbit/s"* ]]
	assert_equal "$(./dstrain plan --links mbit.csv --compute 10ms --bytes 1GiB)" "$output"
	printf 'Gbit/s,a,b,c\na,,1,\nb,1,,\nc,1,1,\n' >empty.csv
	run ./dstrain plan --links empty.csv --compute 10ms --bytes 1GiB
	assert_failure 2
	assert_output --partial "no bandwidth is given for any link to host 'c'"
}
