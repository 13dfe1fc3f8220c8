#!/usr/bin/env bats
# A newcomer's first command: a recipe from a data file, which trains without an edit.
# bats file_tags=address

load ../../support/dstrain

# Houses with the habits of real tables: a number of each row, words, gaps, and a date that tells
# nothing.
houses() {
	awk 'BEGIN {
		srand(1)
		print "id,town,area,rooms,sold,price"
		for (i = 1; i <= 80; i++) {
			area = 40 + int(rand() * 100)
			printf "%d,%s,%d,%s,2024-%02d-%02d,%d\n", i, i % 3 ? "Ulm" : "Jena", area,
				i % 9 ? int(area / 25) : "?", i % 12 + 1, i % 28 + 1, 3000 * area + 500 * (i % 3)
		}
	}'
}

# A small file of a data format, and others that belong to it. Prints its name.
sample() { # FORMAT
	python3 - "$1" <<-'END'
		import random, struct, sys
		random.seed(1)
		def idx(name, *dims):
		    count = 1
		    for dim in dims: count *= dim
		    body = bytes(i % 3 for i in range(count))
		    open(name, "wb").write(bytes([0, 0, 8, len(dims)]) + b"".join(struct.pack(">I", d) for d in dims) + body)
		def npy(name, code, *dims):
		    head = repr({"descr": "<f4" if code == "f" else "|u1", "fortran_order": False, "shape": dims})
		    head += " " * (117 - len(head)) + "\n"
		    count = dims[0] * (dims[1] if len(dims) > 1 else 1)
		    body = struct.pack(f"<{count}{code}", *(i % 3 for i in range(count)))
		    open(name, "wb").write(b"\x93NUMPY\1\0" + struct.pack("<H", len(head)) + head.encode() + body)
		def cifar(name, labels):
		    open(name, "wb").write((bytes(labels) + bytes(range(256)) * 12) * 30)
		def lines(name, line):
		    open(name, "w").write("".join(line(i) + "\n" for i in range(60)))
		def made_idx(): idx("train-images-idx3-ubyte", 30, 28, 28), idx("train-labels-idx1-ubyte", 30)
		def made_npy(): npy("x.npy", "f", 30, 4), npy("y.npy", "B", 30)
		def made_tokens():
		    head = struct.pack("<256i", 20240520, 1, 4000, *[0] * 253)
		    open("tokens.bin", "wb").write(head + struct.pack("<4000H", *(i % 50 for i in range(4000))))
		samples = {
		    "idx": (made_idx, "train-images-idx3-ubyte"),
		    "npy": (made_npy, "x.npy"),
		    "cifar10": (lambda: cifar("data_batch_1.bin", [3]), "data_batch_1.bin"),
		    "cifar100": (lambda: cifar("train.bin", [3, 70]), "train.bin"),
		    "tokens": (made_tokens, "tokens.bin"),
		    "libsvm": (lambda: lines("rows.svm", lambda i: f"{i % 2} 1:{i % 2} 3:0.5"), "rows.svm"),
		    "csv": (lambda: lines("rows.csv", lambda i: f"{random.random()},{i % 2},{'ab'[i % 2]}"), "rows.csv"),
		    "jsonl": (lambda: lines("rows.jsonl", lambda i: f'{{"x": {random.random()}, "y": {i % 2}}}'), "rows.jsonl"),
		    "text": (lambda: lines("words.txt", lambda i: "to be, or not" * (i % 3) + " to be"), "words.txt"),
		}
		make, name = samples[sys.argv[1]]
		make()
		print(name)
	END
}

@test "every data format is detected, and its recipe trains" {
	local format file

	for format in $(./dstrain list data --json | python3 -c 'import json, sys
print(*(entry["name"] for entry in json.load(sys.stdin)["data"]))'); do
		[[ $format != synthetic && $format != images ]] || continue # see images.bats
		[[ $format != chat ]] || continue # needs a model; see pretrained.bats
		file=$(sample "$format") || fail "init has no sample of $format"
		run ./dstrain init "$file" -o "$format.yaml"
		assert_success
		run -0 grep -A 1 '^data:' "$format.yaml"
		assert_line "  format: $format"
		run ./dstrain run "$format.yaml" --run-dir "$format" --set train.steps=1
		assert_success
	done
}

@test "the run is named after the recipe file, unless that name is generic" {
	houses >houses.csv
	run -0 ./dstrain init houses.csv -o 'by town.yaml'
	assert_line "then: dstrain predict by-town NEW_DATA.csv"
	grep -qx 'name: by-town' 'by town.yaml'
	run -0 ./dstrain init houses.csv -o config.yaml
	assert_line "then: dstrain predict houses NEW_DATA.csv"
	run -0 ./dstrain init houses.csv -o other.yaml --set name=mine
	assert_line "then: dstrain predict mine NEW_DATA.csv"
	run -0 ./dstrain init houses.csv -o -
	assert_line "name: houses"
}

@test "names are aligned and shortened by their width in a terminal" {
	houses | sed '1s/town/一二三四五六七八九十百/; 1s/area/กิกิกิกิกิกิกิกิกิกิกิกิ/' >houses.csv
	run -0 ./dstrain init houses.csv
	assert_line --partial "  一二三四五六七八九十...  category"
	assert_line --partial "  กิกิกิกิกิกิกิกิกิกิกิกิ             number"
}

@test "a table's columns: label, words, gaps, and those that tell nothing" {
	houses >'my houses.csv'
	run ./dstrain init 'my houses.csv'
	assert_success
	assert_line "wrote my-houses.yaml: regression, 64 training samples, 4 features"
	assert_line --partial "label column: price (guessed from its name)"
	assert_line "next: dstrain run my-houses.yaml"
	run -0 sed 's/ *#.*//' my-houses.yaml
	assert_line '  train: "my houses.csv"'
	assert_line "  label: price"
	assert_line "  task: regress"
	assert_line "  categorical: [town]"
	assert_line "  omit: [id, sold]"
	assert_line "  missing: mean"
	run ./dstrain run my-houses.yaml --hosts local:2
	assert_success
	assert_equal "$(python3 -c 'import json
last = [r for r in map(json.loads, open("runs/my-houses/metrics.jsonl")) if r["kind"] == "eval"][-1]
print(last["r2"] > 0.8)')" True
}

@test "a table's patients, dates and percentages" {
	awk 'BEGIN {
		print "taken,Patient ID,lungs,ill"
		for (i = 0; i < 90; i++)
			printf "%02d/%02d/2024,p%d,%d.5%%,%s\n", i % 28 + 1, i % 12 + 1, i % 9, i * 7 % 90, i % 2 ? "yes" : "no"
	}' >visits.csv
	run ./dstrain init visits.csv -o -
	assert_success
	assert_line --partial "column 'taken' contains dates"
	assert_line --partial '  group: "Patient ID"'
	assert_line --regexp '  omit: \[taken\] .*ignored: dates'
	refute_output --partial categorical
	./dstrain init visits.csv
	./dstrain run visits.yaml --quiet --set train.epochs=1
	./dstrain predict visits visits.csv
	sed 's/\(.*\),\([0-9]*\)\..*%/\1,0.\2/' visits.csv >saved.csv
	run ./dstrain predict visits saved.csv
	assert_failure 1
	assert_output --partial "saved.csv:2: column 'lungs': '0.0' has no percent sign"
}

@test "the label: first where the others predict it, by name, or as the user says" {
	awk 'BEGIN { srand(2); for (i = 0; i < 90; i++)
		printf "%d,%.2f,%.3f\n", i % 3 + 1, i % 3 + rand(), rand() }' >wine.data
	label() { ./dstrain init "$@" --json --force | python3 -c 'import json, sys; print(json.load(sys.stdin)["label"])'; }
	assert_equal "$(label wine.data)" 1
	assert_equal "$(label wine.data --label 3)" 3
	(echo class,a,b && cat wine.data) >named.csv
	assert_equal "$(label named.csv)" class
	run ./dstrain init named.csv --force --label clas
	assert_failure 1
	assert_output --partial "'named.csv' has no column 'clas'; did you mean 'class'?"
}

@test "one wrong cell is named and costs no column, and a test file without labels is left out" {
	houses | sed '5s/,Ulm,[0-9]*/,Ulm,about 90/' >train.csv
	cut -d , -f 1-5 train.csv >test.csv
	run ./dstrain init train.csv -o -
	assert_success
	assert_output --partial "treating 'about 90' in column 'area' as a missing value"
	assert_output --partial "not using the test file"
	assert_output --partial "test.csv' has no column 'price'"
	assert_output --partial "test_share: 0.2"
}

@test "a validation file next to the training file is preferred to a test file" {
	houses | tee train.csv >val.csv
	run -0 ./dstrain init train.csv -o -
	assert_line --partial "  test: val.csv"
	cp val.csv test.csv
	run -0 ./dstrain init train.csv -o -
	assert_line --partial "  test: val.csv"
	assert_line --partial "not using 'test.csv'"
}

@test "a recipe without test samples selects no best checkpoint, and trains" {
	printf 'a,b,y\n1,2,x\n3,5,z\n' >two.csv
	./dstrain init two.csv
	./dstrain run two.yaml --quiet
	houses >houses.csv
	run -0 ./dstrain init houses.csv --set data.test_share=0 -o -
	refute_output --partial "best:"
	run -0 ./dstrain init houses.csv -o -
	assert_output --partial "best:"
}

@test "no recipe is replaced unasked; without a file it is for the only data, or made-up samples" {
	run ./dstrain init
	assert_success
	assert_line "next: dstrain run first.yaml"
	houses >houses.csv
	echo mine >houses.yaml
	run ./dstrain init
	assert_failure 1
	assert_output --partial "'houses.yaml' already exists; use --force to overwrite it"
	assert_equal "$(cat houses.yaml)" mine
	./dstrain init --force
	./dstrain check houses.yaml
	cp houses.csv more.csv
	run ./dstrain init
	assert_failure 1
	assert_output --partial "this directory has several data files"
}

@test "init takes the label file of an array from --label, and detects a regression target" {
	sample npy
	mv x.npy measurements.npy
	run ./dstrain init measurements.npy
	assert_failure 1
	assert_output --partial "no label file found for 'measurements.npy'; specify one with --label FILE (data.train.y"
	run ./dstrain init measurements.npy --label y
	assert_failure 1
	assert_output --partial "label file 'y' does not exist"
	run ./dstrain init measurements.npy --label y.npy
	assert_success
	assert_line "wrote measurements.yaml: classification, 3 classes, 24 training samples, 4 features"
	python3 - <<-'END'
		import struct
		head = open("y.npy", "rb").read(128).replace(b"|u1", b"<f4")
		open("prices.npy", "wb").write(head + struct.pack("<30f", *range(100, 130)))
	END
	run ./dstrain init measurements.npy --label prices.npy --force
	assert_success
	assert_line "wrote measurements.yaml: regression, 24 training samples, 4 features"
}

@test "init names an unsupported format and how to convert it" {
	refused() { # FILE TEXT
		run ./dstrain init "$1"
		assert_failure 1
		assert_output --partial "'$1' $2"
	}
	houses >houses.csv
	mkdir images
	refused images "has no data files"
	tar -czf houses.tar.gz houses.csv
	refused houses.tar.gz "is a tar archive; extract it"
	python3 -c 'import bz2, lzma, zipfile
open("houses.xz", "wb").write(lzma.compress(b"a,b"))
open("houses.bz2", "wb").write(bz2.compress(b"a,b"))
with zipfile.ZipFile("arrays.npz", "w") as archive: archive.writestr("x.npy", "")'
	refused houses.xz "is xz-compressed; decompress it"
	refused houses.bz2 "is bzip2-compressed; decompress it"
	refused arrays.npz "(array 'x') is not a .npy file"
	printf 'PAR1\25\0' | gzip >houses.parquet.gz
	refused houses.parquet.gz "is a Parquet file; read it with format csv or text, from an uncompressed file"
}

@test "--set applies before the file is read, and is written into the recipe" {
	awk 'BEGIN { print "km;price"; for (i = 1; i <= 40; i++) print (i % 2 ? 900 + i : "1." 100 + i) ";" i * 7 % 41 }' >cars.csv
	run ./dstrain init cars.csv
	assert_failure 1
	assert_output --partial "data.decimal"
	./dstrain init cars.csv --set data.decimal=comma --set "model.hidden=[8,8]" --set train.optimizer.lr=0.1
	run -0 cat cars.yaml
	assert_line --regexp '^  decimal: comma +# from --set'
	assert_line --regexp '^  hidden: \[8, 8\] +# from --set'
	assert_line --regexp '^    lr: 0.1 '
	assert_line "    name: adamw"
	assert_line --regexp '^  label: price +# column to predict'
	./dstrain check cars.yaml
	run ./dstrain init cars.csv --force --set data.decimal=comma --set train.epoch=3
	assert_failure 1
	assert_output --partial "unknown key 'train.epoch'; did you mean 'train.epochs'?"
}

@test "only prose and code become a language model" {
	refused() { # TEXT
		run ./dstrain init input -o -
		assert_failure 1
		assert_output --partial "'input' $1"
	}
	repeat() { for i in $(seq 100 220); do echo "${1//@/$i}"; done >input; }
	printf '[\n  {\n    "a": 1\n  }\n]\n' >input
	refused "is JSON; convert it to JSON Lines"
	printf '\n<!doctype html>\n<title>Please sign in to continue</title>\n' >input
	refused "is an HTML page"
	repeat "__label__good a fine film"
	printf '__label__bad no\n%.0s' $(seq 40) >>input
	refused "is in fastText's format"
	repeat "Oct  4 09:30:12 node sshd: connection closed by the peer"
	refused "is a log file"
	python3 -c 'import random; random.seed(1); open("input", "wb").write(random.randbytes(5000))'
	refused "is in an unknown binary format"
	repeat "2024-10-04 09:30:12,@ INFO the step has finished"
	refused "is a log file"
	repeat @,1,yes
	sed -i '1i @relation weather\n@attribute play {yes,no}\n@data' input
	refused "is a Weka ARFF file"
	repeat ACGTTGCAACGTTGCAACGTTGCAACGT
	refused "does not look like a table, prose or code"
	run -0 ./dstrain init input --set data.format=text
	assert_line --partial "character-level language model, vocabulary 5"
	cp "$BATS_TEST_FILENAME" input
	run -0 ./dstrain init input --force
	assert_line --partial "language model"
}

# Prints a table from a header and an awk expression of i and the random numbers a and b.
table() { # HEADER ROW [ROWS]
	awk "BEGIN { srand(3); print \"$1\"
		for (i = 1; i <= ${3:-200}; i++) { a = int(rand() * 900) / 10; b = int(rand() * 60); print $2 } }"
}

# Prints the recipe without comments.
recipe() { sed 's/ *#.*//' "$1"; }

@test "a shared currency or unit makes a number, and mixed units are reported" {
	table weight,load,sold,price 'a " kg," b + 10 (i % 3 ? " kg," : " lb,") i % 28 + 1 " Oct 2024,\"$" b + 1 ",234.50\""' >parcels.csv
	run -0 ./dstrain init parcels.csv
	assert_line "wrote parcels.yaml: regression, 160 training samples, 1 feature"
	assert_line --regexp "^  load +left out +0  [0-9]+ lb \(mixed units\)$"
	assert_line "  sold    left out        0  2 Oct 2024 (dates)"
	./dstrain run parcels.yaml --quiet --set train.epochs=1
	./dstrain predict parcels parcels.csv
	printf 'weight\n12 lb\n' >pounds.csv
	run ./dstrain predict parcels pounds.csv
	assert_failure 1
	assert_output --partial "column 'weight': '12 lb' is not in 'kg'"
	table x,rooms,price 'a "," i % 4 "," b (i % 2 ? " USD" : " EUR")' >flats.csv
	run ./dstrain init flats.csv
	assert_failure 1
	assert_output --partial "the label, column 'price', has mixed units"
	table x,price 'b "," (i % 2 ? 900 + b : "1." 100 + i)' >points.csv
	run ./dstrain init points.csv
	assert_failure 1
	assert_output --partial "column 'price': cannot tell whether '1.102' uses '.'"
}

@test "amounts with several points or slashes are numbers, not dates" {
	table rooms,price 'b "," i % 9 + 1 "." i + 100 ".417 EUR"' >houses.csv
	run -0 ./dstrain init houses.csv
	assert_line "wrote houses.yaml: regression, 160 training samples, 1 feature"
	run ./dstrain run houses.yaml --set data.decimal=point
	assert_failure
	assert_output --partial "as a number with a decimal point; check data.decimal"
	table speed,drag 'b + 100 ".5 m/s," a' >wind.csv
	run -0 ./dstrain init wind.csv
	assert_line "wrote wind.yaml: regression, 160 training samples, 1 feature"
}

@test "markers of missing values go into na_values, and sentinels get a warning" {
	table age,doors,level,y '(i == 9 ? "unknown" : b + 18) "," (i % 3 ? i % 2 * 2 + 2 : "more") "," (i % 20 ? a : -200) "," (i == 5 ? "***" : a / 2)' >survey.csv
	run -0 ./dstrain init survey.csv
	assert_line --partial "treating 'unknown' in column 'age' as a missing value (line 10)"
	assert_line --partial "treating '***' in column 'y' as a missing value"
	assert_line --regexp "-200 in column 'level' .*\(10 times\).* --set data.na_values=-200$"
	assert_line --partial "regression, 159 training samples, 5 features"
	run -0 ./dstrain init survey.csv --force --set data.na_values=-200
	refute_output --partial "lies apart"
	run -0 recipe survey.yaml
	assert_line '  na_values: ["-200", unknown, "***"]'
	assert_line "  categorical: [doors]"
	assert_line "  missing: mean"
}

@test "durations are not called dates" {
	table lap,x,y 'sprintf("%d:%02d,", i, i % 60) a "," b' >laps.csv
	run -0 ./dstrain init laps.csv
	assert_line "  lap     left out        0  1:01 (times or durations)"
	refute_output --partial "(dates)"
}

@test "a warning about the sample names the file" {
	table x,y 'a "," (i % 2 ? "NA" : i % 3 ? "EU" : "SA")' >regions.csv
	run -0 ./dstrain init regions.csv
	assert_line --partial "regions.csv': label 'NA' in column 'y' is treated as a class"
}

@test "postcodes are categories, and a database's NULL is not a class" {
	table zip,weight,y '"0" 1000 + i % 5 "," (i % 9 ? a " kg" : -9999) "," (i % 50 ? i % 2 : "\\N")' >dump.csv
	run -0 ./dstrain init dump.csv
	assert_line "wrote dump.yaml: classification, 2 classes, 157 training samples, 6 features"
	assert_line --partial "treating '-9999' in column 'weight' as a missing value"
}

@test "rare odd cells and a frequent phrase among numbers are missing values in run, eval and predict" {
	table reviews,size,y '(i == 150 ? "2.0M" : i == 7 ? "3k" : a * 10) "," (i % 7 ? b : "depends") "," (a > 45 ? "yes" : "no")' >apps.csv
	run -0 ./dstrain init apps.csv
	assert_line --partial "treating '2.0M' in column 'reviews' as a missing value (line 151)"
	assert_line --partial "treating 'depends' in column 'size' as a missing value (28 times)"
	assert_line "wrote apps.yaml: classification, 2 classes, 160 training samples, 2 features"
	./dstrain run apps.yaml --quiet --set train.epochs=1
	sed 's/2.0M//; s/3k//; s/depends//' apps.csv >gaps.csv
	assert_equal "$(./dstrain predict apps apps.csv --probabilities)" "$(./dstrain predict apps gaps.csv --probabilities)"
	assert_equal "$(./dstrain eval apps --data apps.csv | grep -o "loss.*")" "$(./dstrain eval apps --data gaps.csv | grep -o "loss.*")"
	table size,y '(i % 7 ? b : "model " i % 5) "," a' 1000 >models.csv
	run -0 ./dstrain init models.csv
	assert_line --partial "words among the numbers make categories of column 'size'"
}

@test "an odd cell does not become a marker if it would match a class or a number" {
	table installs,share,x,label '(i == 9 ? "free" : a) "," (i == 5 ? "50%" : b) "," b "," (i % 2 ? "free" : "paid")' >shifted.csv
	run -0 ./dstrain init shifted.csv
	assert_line "wrote shifted.yaml: classification, 2 classes, 160 training samples, 1 feature"
	run -1 grep na_values shifted.yaml
}

@test "the second header row of a survey is skipped in run and predict" {
	table 'cook,travel,drink\nResponse,Response,Response' '(i % 2 ? "yes," : "no,") (i % 3 ? "bus," : "car,") (a > 40 ? "tea" : "milk")' 100 >survey.csv
	run -0 ./dstrain init survey.csv
	assert_line "wrote survey.yaml: classification, 2 classes, 80 training samples, 4 features"
	assert_line --partial "warning: 'survey.csv': skipped 1 line"
	run -0 ./dstrain run survey.yaml --set train.epochs=1
	assert_line --partial "warning: 'survey.csv': skipped 1 line"
	head -n 3 survey.csv >new.csv
	assert_equal "$(./dstrain predict survey new.csv)" "$(sed 2d new.csv | ./dstrain predict survey)"
	run -0 ./dstrain init survey.csv --force --set data.version=4
	assert_line --partial "classification, 3 classes"
	table 'Q1,Q2,Q3\nYour age,Do you cook?,Your drink' 'b "," (i % 3 ? "no," : "yes,") (a > 40 ? "tea" : "milk")' 100 >questions.csv
	run -0 ./dstrain init questions.csv
	assert_line "wrote questions.yaml: classification, 2 classes, 80 training samples, 3 features"
}

@test "addresses and codes are IDs, and serial numbers are dates only by their name" {
	table ip,code,order_date,salary,y '"10.0." b "." i "," 10000 + i "-67890-12345," 45000 + i * 3 "," 45000 + b "," a' >orders.csv
	run -0 ./dstrain init orders.csv
	assert_line --regexp '^  ip +left out .*\(unique ID\)$'
	assert_line --regexp '^  code +left out .*\(unique ID\)$'
	assert_line --regexp '^  order_date +left out +0  45003 \(dates\)$'
	assert_line --regexp '^  salary +number '
}

@test "the label is guessed from names and values, and other candidates are listed" {
	table Year,Selling_Price,Present_Price,Owner '2000 + b "," a "," a + b "," i % 3' >cars.csv
	run -0 ./dstrain init cars.csv
	assert_line --partial "label column: Selling_Price (guessed from its name)"
	assert_line "other candidates: Owner, Present_Price"
	run -0 ./dstrain init cars.csv --force --label Owner
	refute_output --partial candidates
	table age,default,job 'a "," (b > 40) ",job" i % 4' >credit.csv
	run -0 ./dstrain init credit.csv --json
	assert_output --regexp '"label": "default".*"candidates": \[[[:space:]]*"job"'
	table age,default,subscribed 'a "," (b > 40) "," i % 2' >bank.csv
	run -0 ./dstrain init bank.csv
	assert_line --partial "label column: subscribed (last column)"
	assert_line "other candidates: default"
	table x,ok,note 'a "," i % 2 "," (i % 6 ? "" : i % 4 ? "*" : "**")' >notes.csv
	run -0 ./dstrain init notes.csv
	assert_line --partial "label column: ok (last usable column)"
}

@test "a table without a header may start with its label, and does not warn in every run" {
	table 1,0.5,0.25 'i % 2 "," a "," b / 7' >first.csv
	run -0 ./dstrain init first.csv
	assert_line --partial "label column: 1 (first column"
	assert_line "other candidates: 3"
	run -0 ./dstrain check first.yaml
	refute_output --partial "no header found"
	cp first.csv train.csv
	(echo "Test data" && cat first.csv) >test.csv
	run -0 ./dstrain init train.csv
	assert_line --partial "evaluation data: test.csv"
}

@test "the first of a series of one-hot columns is not the label" {
	table f0,f1,f2,rich '(i % 3 == 0) "," (i % 3 == 1) "," (i % 3 == 2) "," i % 2' >series.csv
	run -0 ./dstrain init series.csv
	assert_line --partial "label column: rich (last column"
}

@test "a table with many inputs for its rows is evaluated after every epoch" {
	awk 'BEGIN { print "shop,x,label"; for (i = 0; i < 2000; i++) print "s" i % 201 "," i % 13 "," i % 2 }' >shops.csv
	run -0 ./dstrain init shops.csv --output -
	assert_line --regexp '^  eval_every: 1 '
	run -0 ./dstrain init shops.csv --output - --set data.omit=shop
	assert_line --regexp '^  eval_every: [2-9] '
}

@test "a column that restates the label is named, and a merely useful one is not" {
	table age,hint,reason,label 'a "," (i % 3 && i % 10) "," (i % 3 ? "kept,no" : "left,yes")' >leak.csv
	run -0 ./dstrain init leak.csv
	assert_line --partial "the label is determined by column 'reason'; if"
	table area,cents,price 'a + b "," a * 100 "," a' >prices.csv
	run -0 ./dstrain init prices.csv
	assert_line --partial "the label is determined by column 'cents'; if"
}

@test "the model of a drafted recipe ignores constant columns" {
	table x,form,year,label 'a ",the first form,2024," i % 2' >forms.csv
	./dstrain init forms.csv
	./dstrain run forms.yaml --quiet --set train.epochs=1
	./dstrain predict forms --probabilities <<<$'x,form,year\n1,the first form,2024' >old
	./dstrain predict forms --probabilities <<<$'x,form,year\n1,another,2025' | cmp - old
}

@test "a second spelling of a class is reported with its line and its replacement" {
	table x,label 'a "," (i % 30 == 0 ? "Yes" : i % 2 ? "yes" : "no")' >case.csv
	run -0 ./dstrain init case.csv
	assert_line --partial "replace every 'Yes' with 'yes', starting at line 31 of 'case.csv'"
}

@test "a class with a single row gets a warning" {
	table x,label 'a "," (i == 30 ? "dgo" : i == 40 ? "" : i == 50 ? " cat " : i % 2 ? "cat" : "dog")' >pets.csv
	run -0 ./dstrain init pets.csv
	assert_line --partial "warning: 'pets.csv': only one row has the class 'dgo'; check column 'label' for typos"
	table x,label 'a "," (i == 30 ? "1.0" : i == 40 ? "NA" : i % 2)' >numbers.csv
	table x,price 'b "," a' >prices.csv
	for file in numbers.csv prices.csv; do
		run -0 ./dstrain init "$file"
		refute_output --partial "only one row"
	done
}

@test "single quotes are not advised when they are already set" {
	table label,text 'i % 2 "," (i == 30 ? "\047\047\047tis\047\047\047,late" : "fine")' >t.csv
	printf '%s\n' 'data: {format: csv, train: t.csv, label: label, text: [text], quote: single}' 'model: softmax' >t.yaml
	run -2 ./dstrain check t.yaml
	assert_output --partial "found 3 fields, expected 2"
	refute_output --partial data.quote
}

@test "single quotes are detected, and apostrophes are not quotes" {
	table 'label;text' '(i % 2 ? "a;" : "b;") (i == 30 ? "\047late; it\047\047s awful\047" : "it\047s parcel " i)' >quoted.csv
	run -0 ./dstrain init quoted.csv
	assert_line --partial "160 training samples"
	grep -q '^  quote: single' quoted.yaml
	run -2 ./dstrain check quoted.yaml --set data.quote=yes
	assert_output --partial "found 3 fields, expected 2; if fields are in single quotes, set data.quote: single"
	./dstrain run quoted.yaml --quiet --set train.epochs=1
	run -0 ./dstrain predict quoted quoted.csv --keep
	assert_line --partial "b,\"late; it's awful\","
	table label,text 'i % 2 "," (i % 9 ? "\"late, " i "\"" : "\047tis fine\047")' >double.csv
	./dstrain init double.csv
	run -1 grep quote: double.yaml
}

@test "the table of columns is bounded, fits 80 columns and masks control characters" {
	awk 'BEGIN { for (i = 0; i <= 40; i++) {
		for (c = 0; c < 100; c++)
			printf "%s,", i ? "\033[2Ja-long-value-of-this-column-" (c % 2 ? i : (i + c) % 3) : "a_rather_long_name_of_column_" c
		print i ? i % 2 : "label" } }' >wide.csv
	./dstrain init wide.csv 2>/dev/null | grep '^  ' >columns
	run -1 grep -E $'.{81}|\033' columns
	assert_equal "$(grep -c '^  a_rather' columns)" 20
	grep -q '^  label  *label  *0  1$' columns
	assert_equal "$(tail -n 1 columns)" "  and 80 more: 40 used, 40 left out"
}

@test "a terminal gets the description in lines that fit, and a pipe in whole lines" {
	table a,the_last_column_of_this_table 'i % 7 "," i % 2' >a-table-with-a-long-name.csv
	run -0 script -qec "stty cols 80; ./dstrain init a-table-with-a-long-name.csv" /dev/null
	refute_line --regexp $'[^\r]{81}'
	assert_line --regexp '^  a +number +0 '
	run -0 ./dstrain init a-table-with-a-long-name.csv --force
	assert_line --regexp '^label column: .* --label COLUMN$'
}

@test "a few texts train for 100 steps before they stop early" {
	awk 'BEGIN { print "text,label"; for (i = 0; i < 100; i++)
		print "day" i % 7 " shop" i % 9 " box" i % 11 " was " (i % 2 ? "fine,a" : "awful,b") }' >few.csv
	./dstrain init few.csv
	./dstrain run few.yaml --quiet
	assert_equal "$(json 'it["step"] > 100, it["model"]["accuracy"] == 1' <runs/few/result.json)" "(True, True)"
}

@test "unseen categories get one warning, and many names as labels no advice to regress" {
	table a,b,c,y '"a" i % 2 ",b" i % 3 ",c" i % 5 "," a' >seen.csv
	./dstrain init seen.csv
	./dstrain run seen.yaml --quiet --set train.epochs=1
	printf 'a,b,c,y\nx,y,z,1\na0,b0,c0,2\n' >new.csv
	for command in "predict seen" "eval seen --data"; do
		# shellcheck disable=SC2086
		run -0 ./dstrain $command new.csv
		assert_equal "$(grep -c unseen <<<"$output")" 1
		assert_line --partial "such as 'x', and 2 more columns have some"
	done
	table x,country 'a ",land" i % 150' >countries.csv
	run -0 ./dstrain init countries.csv --label country
	assert_line --regexp "150 distinct labels .* check data.label$"
}

@test "columns that are left out are listed with a masked example, also in JSON and in errors" {
	table day,code,x,y 'sprintf("2024-%02d-%02d,\033[2J%d,", i % 12 + 1, i % 28 + 1, i) a "," b' >days.csv
	run -0 bash -c './dstrain init days.csv --json 2>/dev/null | python3 -c "
import json, sys
for column in json.load(sys.stdin)[\"omitted\"]: print(*column.values(), sep=\"|\")"'
	assert_output "day|1|dates|2024-02-02
code|2|nearly all values unique|?[2J1"
	cut -d , -f 1,4 days.csv >series.csv
	run ./dstrain init series.csv
	assert_failure 1
	assert_output --partial "no usable feature columns for the label, column 'y'; left out: column 'day' (dates, e.g. '2024-02-02')"
	./dstrain init days.csv --force --set data.categorical=day --set data.omit=x --set data.label=4
	run -0 recipe days.yaml
	assert_line "  categorical: [day]"
	assert_line "  omit: [code, x]"
	assert_line "  label: y"
}

@test "hashtags and Chinese are text, and a column called label may have many integer classes" {
	table post,review,label '"#tag wow " i "!," (b % 2 ? "这个产品很好" : "这个产品很差") i "," b' 900 >train.csv
	head -n 20 train.csv | sed '2s/,[0-9]*$/,77/' >test.csv
	run -0 ./dstrain init train.csv --set data.ngrams=0 --set data.min_frequency=1
	assert_line --partial "classification, 60 classes"
	assert_line --partial "evaluation data: test.csv"
	run -0 recipe train.yaml
	assert_line "  text: [post, review]"
	# The words are the 900 numbers, "tag", "wow" and 7 characters.
	run -0 head -n 1 train.yaml
	assert_output --partial " 909 features"
}

@test "large files are sampled, and the recipe tolerates values that the sample lacked" {
	local file

	export XDG_CACHE_HOME=$PWD/cache
	python3 - <<-'END'
		pad = "p" * 200
		rows = [f"{i},{i * 7 % 101},{pad},{i % 2}\n" for i in range(100000)]
		open("large.csv", "w").write("n,x,pad,y\n" + "".join(rows))
		open("large.txt", "w").write("to be or not to be, " * 500000)
		open("large.svm", "w").write("".join(f"{y} 1:0.5 2:0.{'1' * 180}\n" * 50000 for y in "01"))
	END
	for file in csv:80000 svm:80000 txt:562500; do
		run -0 ./dstrain init "large.${file%:*}" -o "${file%:*}.yaml"
		assert_line --partial "read a sample of the data"
		[[ $output =~ about\ ([0-9]+)\ training ]]
		((BASH_REMATCH[1] * 10 > ${file#*:} * 9 && BASH_REMATCH[1] * 10 < ${file#*:} * 11))
	done
	assert_equal "$(find . -path './cache/*' -type f -size +100k)" ""
	run -0 recipe csv.yaml
	assert_line "  omit: [n]"
	printf '100000,,p,1\n100001,refused,p,0\n' >>large.csv
	run ./dstrain check csv.yaml
	assert_failure
	assert_output --regexp "large.csv:100003: column 'x': 'refused' .*data.na_values"
}

@test "--set takes ranges of columns, and refuses unknown columns and formats" {
	houses >houses.csv
	run -0 ./dstrain init houses.csv --set data.categorical=3-4 --output -
	assert_line --regexp '^  categorical: \[town, area, rooms[],]'
	run -1 ./dstrain init houses.csv --set data.categorical=40-41
	assert_output --partial "--set data.categorical: "
	run -1 ./dstrain init houses.csv --set data.format=synthetic
	assert_output --partial "--set data.format: 'synthetic' is not a format of files"
	[ ! -e houses.yaml ]
}

@test "among words, none is a category and not a missing value" {
	table 'size,grade' 'i * 7 % 50 "," (i % 3 ? (i % 3 == 1 ? "none" : "mild") : "severe")' >grades.csv
	sed -i '1s/$/,y/; 2,$s/,none$/&,0/; 2,$s/[de]$/&,1/' grades.csv
	run -0 ./dstrain init grades.csv
	assert_line --regexp '^  grade +category +0 '
}
