#!/usr/bin/env bats
# Data that stays on its hosts (data.where: hosts). Over SSH: tests/cluster/federated_hosts.bats
# shellcheck disable=SC2154 # set by dstrain.bash

load ../../support/queue

setup_file() {
	mkdir "$BATS_FILE_TMPDIR/sites"
	cd "$BATS_FILE_TMPDIR/sites" && /usr/bin/python3 "$REPO/tests/fixtures/sites.py"
}

sites() {
	cp -r "$BATS_FILE_TMPDIR/sites/." .
	cat >hosts.yaml <<-'END'
		hosts:
		  a: {local: yes, data_dir: a, slots: 2}
		  b: {local: yes, data_dir: b}
		  c: {local: yes, data_dir: c}
	END
	recipe 'format: csv, train: "tr*.csv", test: test.csv, label: sick, categorical: [city], omit: [id, note, price], missing: mean'
}

recipe() { # DATA KEYS
	cat >recipe.yaml <<-END
		hosts: hosts.yaml
		data: {where: hosts, $1}
		model: {preset: mlp, hidden: [8]}
		train: {epochs: 3, batch: 40, optimizer: {name: sgd, lr: 0.1}}
		sync: {strategy: fedavg}
	END
}

# Trains on the union of the sites' rows, into `pooled`.
train_pooled() { # [FLAGS]
	(cd all && ../dstrain run ../recipe.yaml -q --run-dir ../pooled --hosts local:1 --set data.where=here "$@")
}

# The models have the same schema, and the runs the same baselines, up to rounding.
assert_same_encoding() {
	python3 - "$(newest run)" "$(newest pooled)" <<-'END'
		import json, math, struct, sys
		def facts(checkpoint):
		    data = open(checkpoint + "/model.safetensors", "rb").read()
		    header = json.loads(data[8:8 + struct.unpack("<Q", data[:8])[0]])["__metadata__"]
		    schema, = (json.loads(text) for text in header.values() if '"label"' in text[:12])
		    model = json.load(open(checkpoint + "/../../result.json"))["model"]
		    return [schema] + [model.get(key) for key in ("samples", "majority_accuracy", "baseline_rmse")]
		def compare(a, b):
		    if isinstance(a, dict):
		        assert list(a) == list(b), (a, b)
		        a, b = list(a.values()), list(b.values())
		    if isinstance(a, list):
		        assert len(a) == len(b), (a, b)
		        for pair in zip(a, b):
		            compare(*pair)
		    else:
		        assert a == b or math.isclose(a, b, rel_tol=1e-6), (a, b)
		compare(facts(sys.argv[1]), facts(sys.argv[2]))
	END
	rm -r run pooled
}

refused() { # MESSAGE [FLAGS]
	local message=$1

	shift
	run train "$@"
	assert_failure
	assert_output --partial "$message"
	refute_output --partial MARKER
	assert [ ! -e run ]
}

@test "other units, codes and capitalisation are reported, and outliers are not disclosed" {
	sites
	run -0 train
	refute_output --regexp "check that|different values|extreme"
	rm -r run
	awk -F , -v OFS=, 'NR == 9 { $2 = 19470312 } NR == 12 { $2 = -51234 } 1' a/train.csv >edited && mv edited a/train.csv
	sed -i 's/,york,/,York,/' b/train.csv
	awk -F , -v OFS=, 'NR > 1 { $3 /= 1000; $5 = toupper(substr($5, 1, 1)) } 1' c/train.csv >edited && mv edited c/train.csv
	run -0 train --set train.clip=1
	assert_output --regexp "host 'a': column 'age' has a few extreme values"
	assert_output --regexp "host 'b': column 'city' has 'York' and host 'a' has 'york'"
	assert_output --regexp "host 'c': column 'city' has no value in common with host 'a'"
	assert_output --regexp "host 'c': column 'income' has mean 1e.03 .* 1e.06"
	python3 - <<-'END'
		import json
		age, = (c for c in json.load(open("run/census.json"))["schema"]["inputs"] if c["column"] == "age")
		assert 40 < age["shift"] < 50 and 8 < age["scale"] < 13, age
	END
}

@test "the hosts agree on the encoding of the pooled table" {
	sites
	train -q
	train_pooled
	assert_same_encoding
	regress=(--set data.task=regress --set data.label=price --set 'data.omit=[id,note,sick]')
	train -q "${regress[@]}"
	train_pooled "${regress[@]}"
	assert_same_encoding
}

@test "the hosts agree on the encoding of the pooled arrays" {
	sites
	recipe 'format: npy, standardise: yes, task: regress, train: {x: train-x.npy, y: train-price.npy}, test: {x: test-x.npy, y: test-price.npy}'
	train -q
	train_pooled
	assert_same_encoding
	recipe 'format: npy, standardise: yes, train: {x: train-images.npy, y: train-y.npy}, test: {x: test-images.npy, y: test-y.npy}'
	train -q
	train_pooled
	assert_same_encoding
}

# Seven ranks of 60 rows each take all their rows in every step.
@test "hosts are weighted by their samples, so full batches give the steps of the pooled table" {
	sites
	full=(--set train.steps=5 --set train.class_weights=balanced)
	train_pooled "${full[@]}" --set train.batch=420 --set sync=bsp
	sed -i 's/slots: 2/slots: 4/; s/data_dir: b/&, slots: 2/' hosts.yaml
	train -q "${full[@]}" --set train.batch=420 --set sync=bsp
	loss=$(json 'it["model"]["loss"]' <pooled/result.json)
	assert_equal "$(json "abs(it['model']['loss'] - $loss) < 1e-5" <run/result.json)" True
	# One rank per host: batches of 60 cover 240, 120 and 60 rows in four steps of tiny size.
	sed -i 's/, slots: .//' hosts.yaml
	tiny=(--set train.optimizer.lr=0.001 --set train.steps=4)
	rm -r pooled
	train_pooled "${tiny[@]}" --set train.batch=420 --set sync=bsp
	loss=$(json 'it["model"]["loss"]' <pooled/result.json)
	for strategy in bsp fedavg local_sgd; do
		train -q --run-dir $strategy "${tiny[@]}" --set train.batch=180 --set sync=$strategy
		assert_equal "$(json "abs(it['model']['loss'] - $loss) < 1e-5" <$strategy/result.json)" True
	done
}

@test "each host scores its own test data, and the model is usable without the hosts' files" {
	sites
	run train
	assert_success
	assert_line --regexp '^b +120 +31 +0\.[0-9]+ +[0-9.]+ %$'
	mv b/test.csv mine.csv
	rm -r a b c
	./dstrain check recipe.yaml
	./dstrain eval run --data mine.csv --json >own.json
	own=$(json '"%s, %s" % (it["loss"], it["accuracy"])' <own.json)
	assert_equal "$(json "[abs(it['model']['per_host'][1][key] - own) < 1e-6 for key, own in zip(('loss', 'accuracy'), ($own))]" <run/result.json | xargs)" "True True"
	assert_equal "$(json '[host["samples"] for host in it["model"]["per_host"]] + [it["model"]["samples"]]' <run/result.json | xargs)" "50 31 20 101"
	./dstrain predict run mine.csv >predictions
	./dstrain export run -o model.onnx
	./dstrain report run -o report.html
	grep -q '"per_host":\[{"host":"a"' report.html
	run ./dstrain eval run
	assert_failure
	assert_output --partial "pass --data FILE"
}

@test "hosts agree on the text or signed labels of archives, and withhold a rare label" {
	sites
	/usr/bin/python3 - <<-'END'
		import numpy as np
		for site in "a", "b", "c", "all":
		    arrays = {}
		    for split in "train", "test":
		        x, y = (np.load(f"{site}/{split}-{name}.npy") for name in "xy")
		        y[-60 if split == "train" else -20:] |= site in ("c", "all")  # c has one class
		        rare = np.where(np.arange(len(y)) < 4, "MARKER", "ill")
		        for name, array in dict(x=x.astype("f8", "F"), y=np.array(["well", "ill"])[y], sign=2 * y - 1, rare=rare).items():
		            arrays[f"{name}_{split}"] = array
		    np.savez_compressed(f"{site}/all.npz", **arrays)
	END
	for labels in y sign; do
		recipe "format: npy, standardise: yes, train: {x: all.npz, y_array: ${labels}_train}, test: {x_array: x_test, y_array: ${labels}_test}"
		train -q
		train_pooled
		assert_same_encoding
	done
	refused "all.npz': sample 1: its label is not an agreed class" --set data.train.y_array=rare_train
	printf '{"directory": "a", "recipe": "%s"}\n' "data: {where: hosts, format: npy, train: {x: all.npz, y_array: rare_train}}\nmodel: mlp" |
		./dstrain agent census >reply
	grep -q '"labels":\["ill"\]' reply
}

@test "rare categories, extremes and exceptions of a constant column are not disclosed" {
	sites
	echo 'MARKER,77.7777,1003333.3,987654,MARKERTOWN,MARKER,1,yes' | tee -a a/train.csv >>a/test.csv
	train --verbose --json >out 2>said
	grep -q "host 'a': column 'city': withholding the rare values of 1 row " said
	./dstrain report run -o report.html
	printf '{"directory": "a", "recipe": %s}\n' "$(python3 -c 'import json; print(json.dumps(open("run/recipe.yaml").read()))')" |
		./dstrain agent census >reply
	grep -q '"name":"bonus".*"mean":0.0,"squares":0.0' reply
	run grep -rlE 'MARKER|[^0-9.](77\.7777|1003333\.3|987654)[^0-9]' run out said reply report.html
	assert_failure 1
}

@test "an invalid row is reported by host, file and line only" {
	sites
	cp b/train.csv good.csv
	for row in 'yes,1,x,york,0,MARKER,40,x' 'MARKER,MARKER' 'yes,1,x,york,0,1,40,"MARKER' 'MARKER,1,x,york,0,1,40,x' 'yes,1,x,york,0,1e99MARKER,40,x'; do
		{ cat good.csv && echo "$row"; } >b/train.csv
		refused "host 'b': $PWD/b/train.csv:122: "
	done
	cp good.csv b/train.csv
	echo 'x,40,1,0,york,x,1,MARKER' >>c/test.csv
	refused "host 'c': $PWD/c/test.csv:22: its label is not an agreed class"
}

@test "a row is never disclosed as a header" {
	sites
	sed -i 1d a/train.csv
	refused "host 'a': '$PWD/a/train.csv' has no column 'sick'" --set data.header=yes
	sed -i 1d b/train.csv c/train.csv
	cp a/train.csv b
	refused "set data.label to the name of the label column" --set data.header=yes --set data.label=8 \
		--set 'data.categorical=[5]' --set 'data.omit=[1,6,7]'
}

@test "missing files, mismatched columns and hosts with few rows are refused before training" {
	sites
	refused "column 'id' has too few rows with the same value" --set 'data.categorical=[city,id]' --set 'data.omit=[note,price]'
	sed -i 1s/income/wage/ b/train.csv
	refused "host 'b' has no column 'income', unlike host 'a'"
	sed -i 1s/wage/income/ b/train.csv
	sed -i '11,$d' c/test.csv
	refused "host 'c': it has fewer than 10 test rows"
	sed -i '11,$d' c/train.csv
	refused "host 'c': it has fewer than 10 training rows"
	rm b/test.csv
	refused "host 'b': data.test: cannot"
}

@test "a pattern that also matches the test file causes a warning" {
	sites
	run train --set 'data.train=*.csv' --set train.steps=1
	assert_success
	assert_output --partial "hosts 'a', 'b', 'c': the training data includes the test file 'test.csv'"
}

@test "a warning that applies to several hosts is printed once" {
	sites
	sed -i 's/,york,/,York,/' {b,c}/train.csv
	sed -i '2s/,\(york\|bath\|hull\),/,leeds,/' {a,b,c}/test.csv
	run -0 train --set train.steps=1
	assert_line --partial "hosts 'b', 'c': column 'city' has 'York' and host 'a' has 'york'"
	assert_line --partial "hosts 'a', 'b', 'c': 1 warning about the data"
	assert_equal "$(grep -c 'York\|about the data' <<<"$output")" 2
}

@test "check refuses settings that would move data off the hosts" {
	sites
	run ./dstrain check recipe.yaml --emulate "$REPO/recipes/networks/thin-uplink.yaml"
	assert_failure 2
	assert_output --partial "simulate the sites with data.where: here and data.shard"
	run ./dstrain plan recipe.yaml --links "$REPO/recipes/networks/thin-uplink.yaml"
	assert_failure 2
	assert_output --partial "omit the recipe and pass --bytes"
}

@test "a strategy that does not suit the model is refused before training" {
	sites
	for model in mlp lenet5; do
		sed -i "s/^model:.*/model: $model/" recipe.yaml
		run ./dstrain check recipe.yaml --set sync=gadmm
		assert_failure 2
		assert_output --partial "the solver 'gadmm' needs a convex model"
	done
	refused "needs a convex model" --set sync=gadmm
	refute_output --partial "training and"
	./dstrain check recipe.yaml --set sync=gadmm --set model=logistic
	# Only the census determines the loss.
	refused "'fedgen' needs a classifier" --set sync=fedgen --set model=mlp --set data.task=regress \
		--set data.label=price --set 'data.omit=[id,note,sick]'
	assert_failure 2
}

@test "a sweep trains each run on all hosts, and notices changed data" {
	sites
	sweep=(./dstrain sweep recipe.yaml --run-dir sweep --set train.steps=4)
	DSTRAIN_SLOTS=$PWD/slots timeout 120 "${sweep[@]}" --set train.optimizer.lr=0.1,0.2 --parallel 3>&- 2>said
	assert_equal "$(queue --json | json '[job["state"] for job in it["jobs"]]' | xargs)" "done done"
	for result in sweep/*/result.json; do
		assert_equal "$(json '[it["world"], it["model"]["samples"]]' <"$result" | xargs)" "4 101"
	done
	run grep "different data" said
	assert_failure 1
	run queue add recipe.yaml --ranks 1..4
	assert_failure 2
	assert_output --partial "leave out hosts and their data"
	wait_for 30 nothing_runs
	sed -i 2d c/test.csv
	run "${sweep[@]}" --set train.optimizer.lr=0.1,0.3
	assert_success
	assert_output --partial "'c:$PWD/c/test.csv' (data.test) has changed"
	mv sweep/lr=0.3 later
	run -0 ./dstrain compare sweep/lr=0.1 later
	assert_output --partial "the scores are not comparable"
}

@test "--auto and GPUs train on the hosts' data" {
	sites
	train -q --set sync=bsp
	loss=$(json 'it["model"]["loss"]' <run/result.json)
	train -q --run-dir auto --auto --set plan.max_level=exact
	GPU_NUMBER=4 LD_LIBRARY_PATH=$("$REPO/tests/gpu/played") train -q --run-dir gpu --set sync=bsp --set train.device=cuda
	for run in auto gpu; do
		assert_equal "$(json "[abs(it['model']['loss'] - $loss) < 1e-3, len(it['model']['per_host'])]" <$run/result.json | xargs)" "True 3"
	done
}

@test "a run that diverges or crashes discloses no row" {
	sites
	echo 'MARKER,40,1e6,0,MARKERTOWN,MARKER,1,yes' | tee -a a/train.csv >>a/test.csv
	flags=(--verbose --notify '{ env; cat; } >>notified' --set 'metrics=[tensorboard,prometheus]')
	run train --run-dir diverged "${flags[@]}" --set train.optimizer.lr=1e30
	assert_failure 1
	refute_output --partial MARKER
	assert_equal "$(json 'it["diverged"]' <diverged/result.json)" True
	begin 60 "${flags[@]}" "${endless[@]}"
	kill -SEGV "$(worker_of 0)"
	wait "$orchestrator" || true
	assert_equal "$(json '[it["exit_status"] > 0, "diverged" in it]' <run/result.json | xargs)" "True False"
	assert_equal "$(grep -c ^DSTRAIN_ERROR=. notified)" 2
	./dstrain logs run >printed
	./dstrain report run diverged -o report.html
	run grep -rl MARKER run diverged out said printed notified report.html
	assert_failure 1
}

@test "resume is exact, and notices changed data" {
	sites
	train -q --run-dir whole --set train.steps=32
	train -q --set train.steps=32 --set checkpoint.every=13
	rm -r run/checkpoints/step-32
	(cd / && "$OLDPWD/dstrain" resume -q "$OLDPWD/run")
	assert_equal "$(digests run)" "$(digests whole)"
	sed -i 2d c/train.csv
	run ./dstrain resume run --set train.steps=40
	assert_failure 1
	assert_output --partial "host 'c': '$PWD/c/train.csv' has changed"
	./dstrain resume run -q --set train.steps=40 --allow-changes
	assert_equal "$(json 'it["model"]["per_host"][2]["train_samples"]' <run/result.json)" 59
}

trains_on() { # RANKS
	grep '"members"' run/metrics.jsonl | tail -n 1 | grep -q "\"ranks\":$1," &&
		tail -n 1 run/metrics.jsonl | grep -q '"kind":"step"'
}

@test "hosts leave and join an elastic run with their data" {
	sites
	sed -i '/data_dir: c/d' hosts.yaml
	begin 5 --ranks 1..4 "${endless[@]}"
	printf 'hosts: {b: {local: yes, data_dir: b}, c: {local: yes, data_dir: c}, d: {local: yes, data_dir: d}}\n' >next.yaml
	cp -r c d
	echo 'x,MARKER,1,0,york,x,1,yes' >>d/train.csv
	./dstrain resize run --hosts next.yaml
	wait_for 90 trains_on 2
	./dstrain stop run
	wait "$orchestrator" || true
	cat said
	grep -q "host 'd': $PWD/d/train.csv:62: invalid row" said
	run grep -rl MARKER run out said
	assert_failure 1
	grep -q "training without the data of host 'a'" said
	sed -i 's/, d: {[^}]*}//' next.yaml
	./dstrain resume run -q --hosts next.yaml --set train.steps=$(($(member run checkpoint_step) + 1))
	assert_equal "$(json '[host["host"] for host in it["model"]["per_host"]] + [it["model"]["samples"]]' <run/result.json | xargs)" "b c 51"
}

@test "hosts that append rows stay in the run, and use them only with --allow-changes" {
	sites
	begin 5 --ranks 1..4 "${endless[@]}"
	for site in b c; do
		sed -i '$p' $site/train.csv
	done
	kill -9 "$(worker_of 3)" # c's own worker starts afresh
	wait_for 90 has_views run 2
	wait_for 90 trains_on 4
	./dstrain stop run
	wait "$orchestrator" || true
	refute grep 'has changed' said
	last=$(member run checkpoint_step)
	run -0 ./dstrain resume run --set train.steps=$((last + 1))
	assert_output --partial "host 'c': ignoring the rows that were appended to '$PWD/c/train.csv'"
	assert_equal "$(json 'it["model"]["per_host"][2]["train_samples"]' <run/result.json)" 60
	./dstrain resume run -q --set train.steps=$((last + 2)) --allow-changes
	assert_equal "$(json 'it["model"]["per_host"][2]["train_samples"]' <run/result.json)" 61
	sed -i '2s/^/00/' c/train.csv # longer, but not appended to
	run -1 ./dstrain resume run --set train.steps=$((last + 3))
	assert_output --partial "host 'c': '$PWD/c/train.csv' has changed"
}

@test "an agent refuses an unknown service, and a census without a recipe for data on hosts" {
	run -2 ./dstrain agent poll </dev/null
	assert_output --partial "unknown service 'poll'"
	run -0 ./dstrain agent census <<<'{}'
	assert_line '{"error":"invalid request (protocol error)"}'
	run -0 ./dstrain agent census <<<'{"directory": ".", "recipe": "data: {format: synthetic}\nmodel: mlp"}'
	assert_line '{"error":"invalid request (protocol error)"}'
}
