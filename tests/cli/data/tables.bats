#!/usr/bin/env bats
# The table reader, compared with pandas on files that pandas and NumPy write.

bats_require_minimum_version 1.5.0

load ../../support/dstrain

# Prints the test loss after a short run, which depends on every value of the table.
loss() { # FILE [KEYS]
	printf 'name: m\ndata: {format: csv, train: %s, test: %s, %s}\nmodel: softmax\ntrain: {epochs: 1, batch: 4}\n' \
		"$1" "$1" "${2:-}" >m.yaml
	rm -rf runs
	./dstrain run m.yaml --quiet 2>warnings
	./dstrain eval m --json 2>/dev/null | python3 -c 'import json, sys; print(json.load(sys.stdin)["loss"])'
}

@test "run and predict read the same values as pandas from to_csv and savetxt" {
	python=$(cd "$REPO" && realpath -s "$(tests/readers)") || skip "no pandas from PyPI"
	"$python" - <<-'END'
		import csv, numpy as np, pandas as pd
		x = np.random.default_rng(1).normal(size=(40, 3)).round(4) * [1, 1000, 1e-3]
		df = pd.DataFrame(x, columns=["a", "b", "c"]).assign(y=(x[:, 0] > 0).astype(int))
		df.to_csv("index.csv")
		for name, options in {
		    "plain.csv": {}, "bare.csv": dict(header=False), "tab.csv": dict(sep="\t"),
		    "german.csv": dict(sep=";", decimal=","), "space.csv": dict(sep=" "),
		    "quoted.csv": dict(quoting=csv.QUOTE_ALL, lineterminator="\r\n"),
		    "wide.csv": dict(encoding="utf-16"), "marked.csv": dict(encoding="utf-8-sig"),
		    "packed.csv.gz": {},
		}.items():
		    df.to_csv(name, index=False, **options)
		for part in df[:20], df[20:]:
		    part.to_csv("appended.csv", index=False, mode="a")
		np.savetxt("default.txt", df.to_numpy())
		np.savetxt("header.txt", df.to_numpy(), header="a b c y", footer="the end")
		np.savetxt("comma.txt", df.to_numpy(), delimiter=",", header="Run 3\na,b,c,y")
		np.savetxt("bare.txt", df.to_numpy(), delimiter=",", header="a,b,c,y", comments="")
		read = pd.read_csv("plain.csv", float_precision="round_trip")
		assert (read.to_numpy() == np.loadtxt("header.txt")).all()
		read.to_csv("reference", index=False, float_format="%.17g")
		df.set_axis([400, 410, 420, "y"], axis=1).to_csv("spectra", index=False)
	END
	expected=$(loss reference)
	./dstrain predict m reference >expected
	for file in *.csv* *.txt; do
		./dstrain predict m "$file" 2>/dev/null | diff expected -
	done
	for file in *.csv* *.txt spectra; do
		assert_equal "$file $(loss "$file")" "$file $expected"
	done
}

@test "predict reports the rows that it skips or pads, and keeps those that start with a hash" {
	printf 'colour,size,y\n#ff0000,1,a\n#00ff00,2,b\n#ff0000,3,a\n#00ff00,4,b\n' >t.csv
	loss t.csv "categorical: colour, missing: mean"
	printf '# new rows\ncolour,size\n#ff0000,1\n# more\ncolour,size\n#00ff00\n#00ff00,2\n' >new.csv
	run --separate-stderr ./dstrain predict m - --keep <new.csv
	assert_success
	assert_equal "$(cut -d, -f1,2 <<<"$output" | xargs)" "colour,size #ff0000,1 #00ff00, #00ff00,2"
	# shellcheck disable=SC2154 # run sets stderr
	output=$(tr -s ' \n' ' ' <<<"$stderr")
	assert_output --partial "skipped 1 line of comments"
	assert_output --partial "skipped 1 comment line (line 4)"
	assert_output --partial "skipped 1 repeated header line (line 5)"
	assert_output --partial "found 1 row with too few fields (line 6)"
}

# Prints 40 rows of a table with the columns x, z and y, given the printf format of a row.
rows() { # FORMAT
	for i in {1..40}; do
		# shellcheck disable=SC2059 # the caller gives the format
		printf "$1\n" $((i * 7 % 41 + 1)) $((i % 9 + 1)) "c$((i % 2))"
	done
}

warned() { # TEXT
	output=$(tr -s ' \n' ' ' <warnings)
	assert_output --partial "$1"
}

@test "a file inherits the decimal separator only with the delimiter, and doubts are reported" {
	(echo 'x;z;y' && rows '%d,125;%d,5;%s') >de.csv
	(echo 'x,z,y' && rows '%d.125,%d.500,%s') >us.csv
	tr , ';' <us.csv >doubt.csv
	for keys in "" "delimiter: semicolon, decimal: comma"; do
		expected=$(loss de.csv "$keys")
		./dstrain predict m de.csv >expected
		./dstrain predict m us.csv 2>warnings | diff expected -
		warned "reading numbers like 1.234 with a decimal point"
		run -0 --separate-stderr ./dstrain eval m --data us.csv --json
		assert_output --partial "${expected:0:6}"
		./dstrain predict m doubt.csv 2>warnings >/dev/null
		warned "reading numbers like 1.234 as 1234"
	done
	expected=$(loss "[de.csv, de.csv]" "$keys")
	assert_equal "$(loss "[de.csv, us.csv]" "$keys")" "$expected"
	loss "[de.csv, doubt.csv]" "$keys"
	warned "doubt.csv': reading numbers like 1.234 as 1234"
}

@test "unusual headers and footers give the same samples" {
	rows '%d.5,%d,%s' >bare.csv
	expected=$(loss bare.csv)
	warned "no header found"
	./dstrain predict m bare.csv >expected
	(echo x,z,c1 && cat bare.csv) >recurs.csv
	./dstrain predict m recurs.csv | diff expected -
	(echo x,z,y && cat bare.csv && echo '(40 rows)') >count.csv
	(echo x,z,y && cat bare.csv && echo 'Source: a survey') >remark.csv
	(printf '%s\n' TOA5,station,123 x,z,y mV,degC, Avg,Avg,Smp && cat bare.csv) >logger.csv
	(echo '"x" "z" "y"' && rows '%d.5 %d "%s"' | awk '{ print "\"" NR "\"", $0 }') >r.csv
	for file in recurs.csv count.csv remark.csv r.csv logger.csv; do
		assert_equal "$file $(loss $file)" "$file $expected"
	done
	warned "the column names are those of line 2"
	(echo x,z,y && cat bare.csv && echo z,x,y && cat bare.csv) >reordered.csv
	run ./dstrain init reordered.csv
	assert_failure
	assert_output --partial "reordered.csv:42: the header is repeated"
}

@test "plain numbers and accounting zeros in a currency column are in that currency" {
	(echo x,z,y && echo 0,1,c0 && echo 0,2,c1 && rows '%d250.5,%d,%s') >plain.csv
	# shellcheck disable=SC2016 # dollars
	(echo x,z,y && echo 0,1,c0 && echo ' $-   ,2,c1' && rows '" $%d,250.50 ",%d,%s') >usd.csv
	expected=$(loss plain.csv)
	assert_equal "$(loss usd.csv)" "$expected"
	./dstrain predict m - <<<$'x,z\n5769,1' >expected
	./dstrain predict m - <<<$'x,z\n"$5,769",1' | diff expected -
	run ./dstrain predict m - <<<$'x,z\nEUR 5,1'
	assert_failure
	assert_output --partial "is not in '\$'"
}

@test "run reports sentinels, a class of the last row and a guessed encoding" {
	(printf 'x,z,cat\xe9gorie\n' && rows '%d,%d,%s' && printf '3,-9999,c1\n4,5,c') >t.csv
	loss t.csv
	warned "column 'z' has the outlier -9999; if it marks a missing value, add it to data.na_values"
	warned "class 'c' occurs only in the last row (line 43)"
	warned "reading it as Windows-1252"
	loss t.csv "na_values: -9999, missing: mean"
	run ! grep outlier warnings
}

@test "errors explain duplicate column names and the case of labels" {
	(echo x,x,y && rows '%d,%d,%s') >t.csv
	loss t.csv
	run ! ./dstrain predict m - <<<$'x,w\n1,2'
	assert_output --partial "has fewer columns named 'x'"
	tr c C <t.csv >upper.csv
	run ! ./dstrain eval m --data upper.csv
	assert_output --partial "case-sensitive"
}
