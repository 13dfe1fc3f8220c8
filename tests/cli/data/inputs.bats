#!/usr/bin/env bats
# A run identifies its input files by content.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell
# bats file_tags=address

bats_require_minimum_version 1.5.0
load ../../support/dstrain

table() { # ROWS [OFFSET]: numbers, a category and a text; the offset moves the mean of a
	awk -v n="$1" -v offset="${2:-0}" 'BEGIN { srand(1); print "a,b,colour,note,label"
		for (i = 0; i < n; i++) { a = rand() - .5
			printf "%+.3f,%+.3f,%s,%s,%s\n", a + offset, 100 * rand(), (i % 3 ? "red" : "blue"),
				(i % 2 ? "hot tea" : "cold"), (a > 0 ? "yes" : "no") } }'
}

recipe() { # DATA [MODEL]
	cat >recipe.yaml <<-END
		name: small
		hosts: local:1
		data: {$1}
		model: {${2:-preset: mlp, hidden: [8]}}
		train: {steps: 10, batch: 8, threads: 1, optimizer: {name: adamw, lr: 0.01}}
	END
}

csv_recipe() {
	table 200 >t.csv
	recipe 'format: csv, train: t.csv, categorical: [colour], text: [note], test_share: 0.2'
}

text_recipe() {
	for _ in {1..40}; do echo 'the quick brown fox'; done >t.txt
	recipe 'format: text, train: t.txt, context: 8, test_share: 0.2' \
		'preset: gpt, width: 16, heads: 2, layers: 1'
}

# Changes a file in place, and keeps its size and mtime.
overwrite() { # FILE OFFSET TEXT
	touch -r "$1" mtime
	printf %s "$3" | dd of="$1" bs=1 seek="$2" conv=notrunc status=none
	touch -r mtime "$1"
}

more=(--set train.steps=20)

@test "a run records the size and SHA-256 of its data and initial weights" {
	csv_recipe
	train -q --run-dir first
	weights=$(newest first)/model.safetensors
	train -q --set "model.init_from=$weights"
	run -0 json '[f"{f[k]}" for f in it["history"][0]["files"] for k in ("key", "bytes", "sha256")]' <run/inputs.json
	assert_output "data.train $(wc -c <t.csv) $(sha256sum <t.csv | cut -c-64) model.init_from $(wc -c <"$weights") $(sha256sum <"$weights" | cut -c-64)"
	rm -r first
	./dstrain resume run -q "${more[@]}"
	assert_equal "$(json 'len(it["history"])' <run/inputs.json)" 1
}

@test "resume and eval refuse an edited file and accept a moved one" {
	csv_recipe
	train -q
	cp t.csv moved.csv
	overwrite t.csv 24 7
	for command in 'eval run' 'resume run' 'resume run --dry-run' 'resume run --set data.train=t.csv'; do
		# shellcheck disable=SC2086 # several words
		run ./dstrain $command
		assert_failure 1
		assert_output --partial "'$PWD/t.csv' (data.train) has changed"
	done
	run ./dstrain resume run "${more[@]}" --set data.train=moved.csv
	assert_success
	refute_output --partial warning
	assert_equal "$(json '[v["files"][0]["path"] for v in it["history"]]' <run/inputs.json)" "$PWD/moved.csv"
	sed -i 's/^seed: .*/seed: 99/' run/recipe.yaml
	run ./dstrain eval run
	assert_failure 1
	assert_output --partial 'the selection of held-out samples has changed'
}

@test "a deliberate resume keeps the history and reports that held-out rows may be training rows" {
	csv_recipe
	train -q --set checkpoint.best=accuracy
	cp -r run before
	mv t.csv moved.csv
	assert_equal "$(./dstrain eval run --set data.train=moved.csv --json | json 'it["split"]')" validation
	table 300 5 >t.csv
	run ./dstrain resume run "${more[@]}" --allow-changes
	assert_success
	assert_output --partial 'may have been used for training'
	assert_output --partial 'resetting the best score and the early-stopping counter'
	assert_equal "$(json '[v["from_step"] for v in it["history"]]' <run/inputs.json)" '0 10'
	assert_equal "$(json '[it["test_may_overlap_train"], it["best"]["step"] > 10]' <run/result.json)" 'True True'
	./dstrain resume run -q --set train.steps=30
	assert_equal "$(schema run)" "$(schema before)"
	run -0 --separate-stderr ./dstrain eval run --json
	[[ $stderr == *'may have been used for training'* ]]
	assert_equal "$(json 'it["test_may_overlap_train"]' <<<"$output")" True
	run -0 --separate-stderr ./dstrain compare before run
	[[ $stderr == *"run used different data from before: '$PWD/t.csv'"* ]]
	[[ $stderr == *'cannot pick a best run: the scores are not comparable' ]]
	refute_line --regexp '^\*'
	run -0 ./dstrain status run
	assert_output --partial 'may have been used for training'
	mv run '<i>'
	run -0 ./dstrain report before '<i>' --output -
	assert_line --regexp '^<p .*Warning.* &#60;i&#62;: the data changed .* may have been used for training'
	assert_line --regexp '^<p .*Warning.* &#60;i&#62; used different data from before'
}

@test "compare ranks runs on copies of a file, but not a classification against a regression" {
	table 200 | sed 's/,yes$/,1/; s/,no$/,0/' | tee copy.csv >t.csv
	recipe 'format: csv, train: t.csv, omit: [colour, note], test_share: 0.2'
	train -q
	train -q --run-dir copy --set data.train=copy.csv
	train -q --run-dir regression --set data.task=regress
	run -0 ./dstrain compare run copy
	assert_line --regexp '^\* +(run|copy) '
	refute_output --partial warning
	run -0 --separate-stderr ./dstrain compare run regression --json
	assert_equal "$(json 'it["best"]' <<<"$output")" None
	[[ $stderr == *'only one is a classifier'* ]]
}

schema() { # RUN
	python3 -c 'import json, sys
file = open(sys.argv[1], "rb")
print(json.loads(file.read(int.from_bytes(file.read(8), "little")))["__metadata__"]["schema"])' "$(newest "$1")/model.safetensors"
}

@test "a resume on swapped columns trains the same weights, and other columns or classes are refused" {
	csv_recipe
	train -q -H local:3
	cp -r run same
	./dstrain resume same -q "${more[@]}"
	for edit in '1s/b,/c,/|no column' 's/,yes$/,oui/|oui' '9s/,[a-z]*$/,maybe/|maybe'; do
		sed "${edit%|*}" t.csv >other.csv
		run ./dstrain resume run "${more[@]}" --set data.train=other.csv
		assert_failure 1
		assert_output --regexp "is incompatible with the trained model.*other.csv.*${edit#*|}"
	done
	awk -F, -v OFS=, '{ print $5, $2, $4, $3, $1 }' t.csv >other.csv
	./dstrain resume run -q "${more[@]}" --set data.train=other.csv
	assert_equal "$(digests run)" "$(digests same)"
}

@test "a language model keeps its vocabulary when its text is edited or removed" {
	text_recipe
	train -q
	./dstrain sample run --tokens 40 >before
	./dstrain export run -o before.onnx
	sed -i 's/x/!/' t.txt
	./dstrain sample run --tokens 40 | cmp before -
	run ./dstrain resume run "${more[@]}" --allow-changes
	assert_failure 1
	assert_output --partial "t.txt:1: '!' does not occur"
	rm t.txt
	./dstrain sample run --tokens 40 | cmp before -
	./dstrain export run -o after.onnx
	cmp before.onnx after.onnx
	for _ in {1..40}; do echo 'the quick brown fo!'; done >t.txt
	run -0 train --run-dir tuned --set "model.init_from=$(newest run)/model.safetensors"
	assert_output --partial 'trained on data with different vocabulary'
	characters=$(schema run)
	for _ in {1..40}; do echo 'the brown ox'; done >t.txt
	./dstrain resume run -q "${more[@]}" --allow-changes
	assert_equal "$(schema run)" "$characters"
}

# Writes train.* and test.* in each binary format; the test part has other statistics.
binary_files() {
	python3 -c 'import random, struct
def npy(path, kind, shape, data):
    head = repr({"descr": kind, "fortran_order": False, "shape": shape}).ljust(117) + "\n"
    open(path, "wb").write(b"\x93NUMPY\1\0" + struct.pack("<H", len(head)) + head.encode() + data)
random.seed(1)
for name, most in ("train", 256), ("test", 100):
    some = lambda count, most=most: bytes(random.randrange(most) for _ in range(count))
    labels = bytes(i % (3 if name == "train" else 2) for i in range(24))
    open(name + ".images", "wb").write(struct.pack(">4I", 0x803, 24, 4, 4) + some(24 * 16))
    open(name + ".labels", "wb").write(struct.pack(">2I", 0x801, 24) + labels)
    open(name + ".cifar", "wb").write(b"".join(bytes([y]) + some(3072) for y in labels))
    open(name + ".tokens", "wb").write(struct.pack("<400H", *some(400)))
    open(name + ".svm", "w").write("".join(f"{7 * y - 1} 1:{y} {most // 50}:2\n" for y in labels))
    npy(name + ".x", "<f4", (24, 3), struct.pack("<72f", *some(72)))
    npy(name + ".y", "<f4", (24,), struct.pack("<24f", *some(24)))'
}

assert_eval_needs_no_training_file() { # DATA [MODEL]
	rm -rf run
	recipe "$@"
	train -q
	local scores='[item for item in it.items() if "baseline" not in item[0] and "majority" not in item[0]]'
	before=$(./dstrain eval run --json | json "$scores")
	mkdir -p away && mv train.* away
	after=$(./dstrain eval run --json | json "$scores")
	mv away/* .
	assert_equal "$after" "$before"
}

@test "eval gives the same scores without the training files, in every format" {
	binary_files
	table 200 >train.csv
	table 50 1 >test.csv
	tr -d '\0' <train.images >train.txt
	tail -c 100 train.txt >test.txt
	gpt='preset: gpt, width: 16, heads: 2, layers: 1'
	assert_eval_needs_no_training_file 'format: csv, train: train.csv, test: test.csv, categorical: [colour], text: [note]'
	assert_eval_needs_no_training_file 'format: csv, train: train.csv, test: test.csv, omit: [3-5], label: b, task: regress, missing: mean'
	assert_eval_needs_no_training_file 'format: libsvm, train: train.svm, test: test.svm'
	assert_eval_needs_no_training_file 'format: idx, standardise: yes, train: {images: train.images, labels: train.labels}, test: {images: test.images, labels: test.labels}'
	assert_eval_needs_no_training_file 'format: npy, standardise: yes, task: regress, train: {x: train.x, y: train.y}, test: {x: test.x, y: test.y}'
	assert_eval_needs_no_training_file 'format: cifar10, standardise: yes, train: train.cifar, test: test.cifar'
	assert_eval_needs_no_training_file 'format: text, unit: byte, context: 8, train: train.txt, test: test.txt' "$gpt"
	assert_eval_needs_no_training_file 'format: tokens, layout: uint16, context: 8, train: train.tokens, test: test.tokens' "$gpt"
}

@test "eval --data uses the model's normalisation after the training file has changed" {
	csv_recipe
	table 50 1 >new.csv
	train -q
	before=$(./dstrain eval run --data new.csv --json | json 'it["loss"]')
	run -0 ./dstrain eval run --data t.csv
	assert_output --partial "the model was trained on the contents of the test file '$PWD/t.csv'"
	table 200 5 >t.csv
	assert_equal "$(./dstrain eval run --data new.csv --json | json 'it["loss"]')" "$before"
}

@test "an edit of a mapped file ends the run, but appending to the file does not" {
	binary_files
	recipe 'format: tokens, layout: uint16, context: 8, vocabulary: 256, train: train.tokens' \
		'preset: gpt, width: 16, heads: 2, layers: 1'
	begin 1 "${endless[@]}"
	printf 'a\0' >>train.tokens
	wait_for 60 has_steps run $(($(steps_of run) + 50))
	overwrite train.tokens 0 z
	status=0
	wait "$orchestrator" || status=$?
	assert_equal "$status" 1
	grep -F "'$PWD/train.tokens' has changed since the run started" said
}

@test "workers that start after a resize refuse an edited file" {
	csv_recipe
	detached run --ranks 1..2 -H local:1
	overwrite t.csv 24 7
	./dstrain resize run -H local:2 || true
	wait_for 60 grep -qF "'$PWD/t.csv' has changed since the run started" run/logs/orchestrator.log
	./dstrain stop run || true
}

@test "a continued sweep refuses changed data and ranks the runs only with --allow-changes" {
	csv_recipe
	./dstrain sweep recipe.yaml -q --set seed=1,2
	table 300 >t.csv
	run ./dstrain sweep recipe.yaml -q --set seed=1,2,3
	assert_failure 2
	assert_output --partial "'$PWD/t.csv' (data.train) has changed since the start of run 'seed=1'"
	[ ! -e runs/small-sweep/seed=3 ]
	run ./dstrain sweep recipe.yaml --set seed=1,2,3 --allow-changes
	assert_success
	assert_output --partial 'seed=3 used different data from seed=1'
	assert_line --regexp '^\* +seed='
}

@test "a sweep stops when its data are edited between two runs" {
	csv_recipe
	./dstrain sweep recipe.yaml "${endless[@]}" --set seed=1,2 >out 2>said 3>&- &
	sweep=$!
	wait_for 60 has_steps runs/small-sweep/seed=1 1
	table 300 >t.csv
	./dstrain stop runs/small-sweep/seed=1
	status=0
	wait $sweep || status=$?
	assert_equal "$status" 1
	grep -F "'$PWD/t.csv' (data.train) has changed since the start of the sweep" said
	[ ! -e runs/small-sweep/seed=2 ]
}

@test "a run without a record resumes, and another sample count is still refused" {
	csv_recipe
	train -q
	rm run/inputs.json
	cp -r run grown
	run ./dstrain resume run "${more[@]}"
	assert_success
	assert_output --partial 'cannot be detected'
	run -0 ./dstrain resume run --set train.steps=30
	refute_output --partial 'cannot be detected'
	table 300 >t.csv
	for command in eval resume; do
		run ./dstrain "$command" grown
		assert_failure 1
		assert_output --partial "'$PWD/t.csv' (data.train) now has 240 training samples instead of 160"
	done
	run ./dstrain resume grown "${more[@]}" --allow-changes
	assert_success
	assert_output --partial 'may have been used for training'
}

@test "resume with another sync strategy starts from the checkpoint's averaged weights" {
	train -q --set train.steps=10 --set sync=fedavg
	cp -r run common
	python3 -c 'import json, sys
manifest = json.load(open(sys.argv[1]))
manifest["files"] = [f for f in manifest["files"] if not f["name"].startswith("rank-")]
json.dump(manifest, open(sys.argv[1], "w"))' "$(newest common)/manifest.json"
	./dstrain resume common -q "${more[@]}" --set sync=diloco
	./dstrain resume run -q "${more[@]}" --set sync=diloco
	assert_equal "$(digests run)" "$(digests common)"
	./dstrain resume run -q --set train.steps=30 --set sync=auto
}

@test "a model file that has scaling parameters is evaluated with them, as its run is" {
	csv_recipe
	train -q
	cp "$(newest run)/model.safetensors" .
	loss=$(./dstrain eval run --json | json 'it["loss"]')
	run -0 --separate-stderr ./dstrain eval model.safetensors --recipe recipe.yaml --json
	assert_equal "$(json 'it["loss"]' <<<"$output")" "$loss"
	[[ $stderr != *unscaled* ]]
}
