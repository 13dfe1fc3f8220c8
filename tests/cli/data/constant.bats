#!/usr/bin/env bats
# A column that is constant in training does not affect the model.

bats_require_minimum_version 1.5.0
load ../../support/dstrain

table() { # ROWS DAY FORM
	awk -v rows="$1" -v day="$2" -v form="$3" 'BEGIN {
		print "day,form,x,label"
		for (i = 0; i < rows; i++) print (i == 3 ? "" : day) "," form "," i % 7 "," (i % 7 > 3)
	}'
}

recipe() { # DATA KEYS
	printf 'data: {%s}\nmodel: {preset: mlp, hidden: [8]}\ntrain: {steps: 20, batch: 8}\n' "$1" >r.yaml
	echo 'hosts: {a: {local: yes, data_dir: .}, b: {local: yes, data_dir: .}}' >hosts.yaml
}

tables() {
	table 70 20260131 v1 >old.csv
	table 70 20260228 v2 >new.csv
	recipe 'format: csv, train: old.csv, label: label, categorical: form, missing: mean'
}

arrays() { # DTYPE
	/usr/bin/python3 - "$1" <<-'END'
		import sys, numpy as np
		x = np.arange(70) % 7
		np.save("y.npy", (x > 3).astype(int))
		for name, day in ("old", 31.1), ("new", 228):
		    np.save(name, np.c_[0 * x + day, x].astype(sys.argv[1]))
	END
	recipe 'format: npy, train: {x: old.npy, y: y.npy}, standardise: yes'
}

compare() { # RUN EXTENSION: status 1 if the predictions for the old and new file differ
	./dstrain predict "$1" "old.$2" --probabilities >old.out || return 2
	./dstrain predict "$1" "new.$2" --probabilities >new.out || return 2
	cmp old.out new.out
}

loss() { # RUN FILE
	./dstrain eval "$1" --data "$2" --json | grep -o '"loss": *[0-9.]*'
}

@test "new values of a constant number or category change no prediction or score" {
	tables
	for where in here hosts; do
		./dstrain run r.yaml -q -H hosts.yaml --run-dir $where --set data.where=$where
		compare $where csv
		before=$(loss $where old.csv)
		assert_equal "$(loss $where new.csv)" "$before"
	done
	./dstrain run r.yaml -q --run-dir six --set data.version=6
	run -1 compare six csv
}

@test "a column that differs only between hosts, or in its last digit, is not constant" {
	tables
	mkdir b
	table 70 20260228 v1 | tee new.csv >b/old.csv
	sed -i 's/\.}}/b}}/' hosts.yaml
	./dstrain run r.yaml -q -H hosts.yaml --run-dir sites --set data.where=hosts
	run -1 compare sites csv
	table 70 100000000000000 v1 | sed 2s/0,/1,/ >old.csv
	table 70 100000000000001 v1 >new.csv
	./dstrain run r.yaml -q --run-dir digit
	run -1 compare digit csv
}

@test "the rounding error of a constant's mean does not reach the weights" {
	tables
	for day in 0 0.1 1.23765E+18; do
		table 200000 $day v1 >old.csv
		./dstrain run r.yaml -q --run-dir "run$day"
		./dstrain predict "run$day" new.csv --probabilities >"$day.out"
		cmp 0.out "$day.out"
	done
}

@test "a constant channel of floats or bytes changes no prediction" {
	for type in float32 uint8; do
		arrays $type
		for where in here hosts; do
			./dstrain run r.yaml -q -H hosts.yaml --run-dir $type$where --set data.where=$where
			compare $type$where npy
		done
	done
}

@test "a run that predates data.zero_constant resumes with its own scaling" {
	arrays float32
	./dstrain run r.yaml -q --run-dir run --set data.zero_constant=no
	sed -i /zero_constant/d run/recipe.yaml
	./dstrain resume run -q --set train.steps=30
	run -1 compare run npy
}
