#!/usr/bin/env bats
# Data files as a user names them: what is read, and what is said of what cannot be.
# shellcheck disable=SC2154 # orchestrator comes from `begin`

load ../../support/dstrain

# Pictures of CIFAR's layout: COUNT records of the label 1 and zeros.
pictures() { # COUNT
	local i

	for ((i = 0; i < $1; i++)); do
		printf '\1'
		head -c 3072 /dev/zero
	done
}

# The start of a run of one step says how many samples there are.
assert_samples() { # TRAINING TEST
	run ./dstrain run recipe.yaml --hosts local:2 --run-dir run --set train.steps=1
	assert_success
	assert_output --partial "$1 training and $2 test samples"
	rm -rf run
}

data() { # what is below "data", MODEL
	printf 'data: {%s}\nmodel: %s\ntrain: {batch: 8}\n' "$1" "$2" >recipe.yaml
}

@test "files may be one or a list, packed or not" {
	pictures 20 >one
	pictures 11 | gzip >two
	data 'format: cifar10, train: [one, two], test: two' softmax
	assert_samples 31 11
	data 'format: cifar10, train: one' softmax
	assert_samples 20 0
	run ./dstrain check recipe.yaml --set 'data.train=[one, two]' --print
	assert_success
	assert_output --partial "train: [$PWD/one, $PWD/two]"
}

@test "every file of a list must be there" {
	pictures 1 >one
	data 'format: cifar10, train: [one, none]' softmax
	run ./dstrain check recipe.yaml
	assert_failure 2
	assert_line "recipe.yaml:1:32: data.train: cannot open 'none': No such file or directory"
	data 'format: idx, train: {images: ., labels: one}' softmax
	run -2 ./dstrain check recipe.yaml
	assert_output --partial "data.train.images: '.' is a directory; name a file inside it"
}

@test "a broken file ends the run before it starts, with the record" {
	pictures 9 >one
	printf '\13' | dd of=one bs=1 seek=3073 conv=notrunc status=none
	data 'format: cifar10, train: one' softmax
	run ./dstrain run recipe.yaml --run-dir run
	assert_failure
	assert_output --partial "'$PWD/one': record 2: label 11 is out of range 0..9"
	printf -- '-1 1:1\n+1 3:x\n' >rows
	data 'format: libsvm, train: rows' logistic
	run ./dstrain run recipe.yaml --run-dir run
	assert_failure
	assert_output --partial "$PWD/rows:2: 'x' is not a finite number"
}

@test "rows of libsvm train linear models, and mean the same as columns" {
	awk 'BEGIN { srand(3); for (i = 0; i < 400; i++) { a = rand(); b = rand()
		print a "," b "," (a > b) >"rows.csv"
		print (a > b ? "+1" : "-1"), "1:" a, "2:" b >"rows.svm" } }'
	for format in csv libsvm; do
		data "format: $format, train: rows.${format/libsvm/svm}" logistic
		train --quiet --run-dir "$format" --set train.epochs=2 --set version=1
	done
	run -0 python3 -c 'import json
csv, svm = ([json.loads(line)["loss"] for line in open(name + "/metrics.jsonl")] for name in ("csv", "libsvm"))
print(len(csv) == len(svm) == 100 and all(abs(a - b) < 1e-5 for a, b in zip(csv, svm)))'
	assert_output True
}

@test "a run reports how it interpreted a table, and the meaning of its inputs and outputs" {
	printf ',town,area,sold\n0,A,20,no\n1,B,90,yes\n2,A,30,no\n3,B,80,yes\n' >rows.csv
	printf '\357\273\277SOLD;Area;town\r\nyes;85;B\r\nno;25;A\r\n' >test.csv
	data 'format: csv, train: rows.csv, test: test.csv, categorical: town, standardise: yes' logistic
	run ./dstrain run recipe.yaml --run-dir run --set train.batch=4 --set train.epochs=60
	assert_success
	assert_line "dstrain: warning: 'rows.csv': ignoring unnamed column 1, which looks like a pandas or R index; to use it as a feature, give it a name"
	assert_line "dstrain: warning: 'test.csv': detected semicolon as the delimiter; set data.delimiter to confirm or override"
	assert_output --partial "100.00 %"
	run -0 python3 -c 'import json, struct, sys
file = open(sys.argv[1], "rb")
header = json.loads(file.read(*struct.unpack("<Q", file.read(8))))
schema = json.loads(header["__metadata__"]["schema"])
print(schema["label"]["classes"], [i["column"] for i in schema["inputs"]], schema["inputs"][0]["shift"])' \
		run/checkpoints/step-60/model.safetensors
	assert_output "['no', 'yes'] ['area', 'town', 'town'] 55.0"
}

# A line through the values, which lie around 1000: always predicting their mean gives R2 0.
@test "regression targets of any scale are learned, and the loss is reported in their unit" {
	awk 'BEGIN { srand(5); print "a,b,price"
		for (i = 0; i < 400; i++) { a = rand(); b = 100 * rand(); print a "," b "," 1000 + 30 * a - b } }' >rows.csv
	data 'format: csv, train: rows.csv, test: rows.csv, task: regress, standardise: yes' '{preset: mlp, hidden: [8]}'
	./dstrain run recipe.yaml --run-dir run --set train.epochs=20 --json >result.json
	run -0 python3 -c 'import json
evals = json.load(open("result.json"))["evaluations"]
print(evals[-1]["r2"] > 0.98, 800 < evals[-1]["test_loss"] / (1 - evals[-1]["r2"]) < 1100)'
	assert_output "True True"
	run ./dstrain eval run
	assert_success
	assert_output --partial "R2"
}

@test "the last partial batch of an epoch is trained, on any number of ranks" {
	for world in 1 2 5 8 16; do # 3 steps each, the last one of 3 samples
		train --quiet --hosts local:$world --run-dir $world --set data.samples=131 \
			--set train.epochs=3 --set transport=inproc
	done
	train --quiet --hosts local:5 --run-dir measured --set data.samples=131 --set train.epochs=3 \
		--set transport=inproc --set train.share=measured
	run -0 python3 -c 'import json, sys
def losses(run):
    return [json.loads(line)["loss"] for line in open(run + "/metrics.jsonl")]
one = losses("1")
print(len(one), max(abs(a - b) for run in sys.argv[1:] for a, b in zip(one, losses(run), strict=True)) < 1e-5)' 2 5 8 16 measured
	assert_output "12 True"
	train --quiet --run-dir whole --set data.samples=131 --set train.epochs=3 --set data.drop_last=yes
	has_steps whole 6
}

@test "every way to train bears ranks that have none of the last batch" {
	for options in sync=bsp sync=local_sgd sync=robust sync=adpsgd sync=ssp compress=topk \
		data.shard=by_label data.shard=dirichlet; do
		train --quiet --hosts local:8 --run-dir "$options" --set data.samples=131 \
			--set transport=inproc --set train.optimizer.lr=0.01 --set "$options"
	done
}

@test "a resumed run sees the images that it would have seen" {
	cat >recipe.yaml <<-'END'
		data: {format: synthetic, samples: 500, test_samples: 0, shape: [3, 8, 8], prefetch: yes, augment: {crop: 1, flip: yes}}
		model: {preset: mlp, hidden: [16]}
		train: {batch: 32, optimizer: {lr: 0.1, momentum: 0.9}}
	END
	train --quiet --run-dir run --set train.steps=25
	./dstrain resume run --quiet --set train.steps=50
	train --quiet --run-dir whole --set train.steps=50
	assert_same_training whole run
	train --quiet --run-dir plain --set train.steps=50 --set data.augment.crop=0 --set data.augment.flip=no
	refute cmp -s plain/checkpoints/step-50/model.safetensors whole/checkpoints/step-50/model.safetensors
	train --quiet --run-dir late --set train.steps=50 --set data.prefetch=no
	assert cmp -s late/checkpoints/step-50/model.safetensors whole/checkpoints/step-50/model.safetensors
}

@test "rows have no left and right" {
	data 'format: synthetic, augment: {flip: yes}' softmax
	run ./dstrain check recipe.yaml
	assert_failure 2
	assert_output "recipe.yaml:1:43: data.augment needs images, but the samples have 1 dimension"
	run ./dstrain run recipe.yaml --run-dir run --set data.augment.crop=1
	assert_failure 2
	assert_output "--set: data.augment needs images, but the samples have 1 dimension"
	assert [ ! -e run ]
}

# Prints the path of data that also serve comparisons with other programs.
shared() { # FILE
	[ -e "$REPO/../shared/data/$1" ] || skip "no such data: ../shared/data/$1"
	realpath "$REPO/../shared/data/$1"
}

@test "CIFAR-10's files" {
	shared cifar10
	dir=$(shared cifar10)
	data "format: cifar10, train: [$dir/jpeg_data_batch_1.bin, $dir/jpeg_data_batch_2.bin], test: $dir/jpeg_test_batch.bin" softmax
	assert_samples 20000 10000
}

@test "a9a, whose test part has a column less" {
	shared a9a
	dir=$(shared a9a)
	data "format: libsvm, train: $dir/a9a, test: $dir/a9a.t" logistic
	assert_samples 32561 16281
	run -0 ./dstrain check recipe.yaml --set "data.train=$dir/a9a.t" --set "data.test=$dir/a9a"
	assert_output --partial "ignoring features above index 122, which the model lacks, in 1 of 32561 samples (such as line 19610)"
}

@test "a text, most of which is to train on" {
	shared tinyshakespeare
	data "format: text, train: $(shared tinyshakespeare)/input.txt, test_share: 0.002, context: 64" gpt
	assert_samples 17393 34
}

arrays() { # FILE: the bytes after the safetensors header
	tail -c +$((9 + $(od -An -tu8 -N8 "$1"))) "$1"
}

@test "a text and the tokens that stand for it train the same" {
	seq 1 2000 | tr -d '\n' >digits
	# the ten digits are numbered as they are
	fold -w 1 digits | awk '{ printf "\\%o\\0", $1 }' | xargs -0 printf >tokens
	data 'format: text, train: digits, context: 16' '{preset: gpt, layers: 1, width: 16, heads: 2}'
	train --quiet --run-dir text --set train.steps=5
	data 'format: tokens, layout: uint16, train: [tokens], context: 16' '{preset: gpt, layers: 1, width: 16, heads: 2}'
	train --quiet --run-dir numbers --set train.steps=5
	diff <(losses text) <(losses numbers)
	# The headers differ: only the text has characters in its schema.
	cmp <(arrays text/checkpoints/step-5/model.safetensors) <(arrays numbers/checkpoints/step-5/model.safetensors)
}

# The model of 32 steps, which are whole periods.
averaged() { # STRATEGY SHARD
	rm -rf run
	train --quiet --hosts local:3 --set sync="$1" --set train.steps=32 --set data.shard"$2"
	sha256sum <"$(newest run)/model.safetensors"
}

@test "fedavg with all ranks as clients is local_sgd" {
	assert_equal "$(averaged fedavg =iid)" "$(averaged local_sgd =iid)"
	assert_equal "$(averaged fedavg .dirichlet=0.3)" "$(averaged fedavg .dirichlet=0.3)"
}

# Workers that have mapped the data of one of them.
sharers() {
	local pid

	for pid in $(workers); do
		grep -q 'memfd:dstrain-data' "/proc/$pid/maps" && echo "$pid"
	done
	true
}

@test "the ranks of a host share the data that one of them parsed" {
	awk 'BEGIN { srand(7); for (i = 0; i < 200; i++) printf "%.3f,%.3f,%d\n", rand() + i % 2, rand(), i % 2 }' >table.csv
	awk -F , '{ print $3, "1:" $1, "2:" $2 }' table.csv >table.svm
	head -c 9000 /usr/share/common-licenses/GPL-3 >text
	for format in csv:table.csv libsvm:table.svm text:text; do
		data "format: ${format%:*}, train: ${format#*:}" softmax
		[ "${format%:*}" != text ] ||
			data 'format: text, train: text, context: 8' '{preset: gpt, layers: 1, width: 8, heads: 2}'
		train --quiet --run-dir one --hosts local:3 --set transport=inproc --set train.steps=9
		train --quiet --run-dir all --hosts local:3 --set train.steps=9
		assert_same_training one all
		begin 1 --hosts local:3 --set train.steps=1000000 --set fault.compute=3ms
		assert_equal "$(sharers | wc -l)" 3
		kill "$orchestrator"
		wait "$orchestrator" || true
		wait_for 8 nothing_runs
		rm -rf one all run
	done
}

@test "where ranks cannot share memory, each parses for itself" {
	data 'format: synthetic, samples: 20000, features: 16' softmax
	train --quiet --run-dir shared --hosts local:3 --set train.steps=9
	(ulimit -f 900 && train --quiet --run-dir apart --hosts local:3 --set train.steps=9)
	assert_same_training shared apart
	grep -q 'each rank loads its own copy: .* the file size limit' apart/logs/rank-0.log
}

@test "an unreadable table is reported once, for any number of ranks" {
	printf '1,2,0\n1,x,1\n' >table.csv
	data 'format: csv, train: table.csv, header: no' softmax
	run ./dstrain run recipe.yaml --run-dir run --hosts local:4
	assert_failure 1
	assert_equal "$(grep -c "table.csv:2: column 2" <<<"$output")" 1
	refute_output --partial 'has exited'
}

@test "columns that differ by a factor of a thousand earn one line, which helps" {
	awk 'BEGIN { srand(7); for (i = 0; i < 200; i++) printf "%.3f,%.1f,%d\n", rand() + i % 2, 2000 * rand(), i % 2 }' >table.csv
	printf 'data: {format: csv, train: table.csv, standardise: no}\nmodel: softmax\ntrain: {epochs: 1, batch: 50}\n' >r.yaml
	run ./dstrain run r.yaml --hosts local:3 --run-dir plain
	assert_success
	assert_equal "$(grep -c 'feature scales differ by a factor of .*; set data.standardise: yes' <<<"$output")" 1
	run -0 ./dstrain check r.yaml
	assert_output --partial 'feature scales differ by a factor of'
	run ./dstrain run r.yaml --run-dir standardised --set data.standardise=yes
	assert_success
	refute_output --partial 'scales differ'
}

@test "a share of several files is held out, the same for all ranks, after a resume, and for eval" {
	awk 'BEGIN { srand(7); for (i = 0; i < 200; i++) { a = rand(); b = rand(); k = (a > b)
		if (i < 100) print (i ? "" : "n,a,b,k\n") i "," a "," b "," k >"part-1.csv"
		else print (i > 100 ? "" : "k,b,a,n\n") k "," b "," a "," i >"part-2.csv" } }'
	data 'format: csv, train: part-*.csv, test_share: 0.2' softmax
	run ./dstrain run recipe.yaml --run-dir run --hosts local:3 --set train.epochs=2
	assert_success
	assert_output --partial '160 training and 40 test samples'
	assert_output --partial "column 'n' looks like a row number"
	run ./dstrain resume run --set train.epochs=3
	assert_success
	run -0 python3 -c 'import json, subprocess
said = json.loads(subprocess.check_output(["./dstrain", "eval", "run", "--json"]))
print(said["samples"], abs(said["loss"] - json.load(open("run/result.json"))["test_loss"]) < 1e-6)'
	assert_output '40 True'
	run ./dstrain eval run --set seed=7
	assert_failure 2
	assert_output --partial 'data.test_share and seed cannot be changed'
	run -2 ./dstrain check recipe.yaml --set data.test=part-1.csv
	assert_output --partial "'$PWD/part-1.csv' is also listed in data.train"
}

@test "parts of a batch by speed suit every strategy" {
	for strategy in $(batch_strategies); do
		[[ $strategy != @(coded_reduce|ist) ]] || continue # these divide the batch themselves
		train --quiet --hosts local:3 --run-dir "$strategy" --set train.share=measured \
			--set sync="$strategy" || fail "$strategy"
		tail -n 1 "$strategy/metrics.jsonl" | python3 -c 'import json, sys
end = json.loads(sys.stdin.read())
assert end["loss"] and end["accuracy"] > 0.5, end' || fail "$strategy"
	done
}
