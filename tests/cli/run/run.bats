#!/usr/bin/env bats
# dstrain run: what a training leaves behind, what it says where, and what must be the same.
# bats file_tags=long,quick

load ../../support/dstrain

images=/usr/share/datasets/fashion-mnist

@test "a run leaves recipe, hosts, metrics, logs and pruned checkpoints" {
	run train
	assert_success
	run -0 ls -A run
	assert_output $'checkpoints\nhosts.yaml\nlock\nlogs\nmetrics.jsonl\nranks.jsonl\nrecipe.yaml\nresult.json'
	run -0 ls -A run/checkpoints
	assert_output $'step-60\nstep-64'
	run -0 ls -A run/checkpoints/step-64
	assert_output $'.dstrain-owned-checkpoint\nmanifest.json\nmodel.safetensors\noptimizer.safetensors'
	run -0 ls run/logs
	assert_output $'orchestrator.log\nrank-0.log\nrank-1.log'
	run ./dstrain check run/recipe.yaml
	assert_success
	run ./dstrain hosts show --hosts run/hosts.yaml
	assert_success
}

@test "the manifest records a checkpoint's contents and its position in the data" {
	train
	python3 - run <<-'END'
		import hashlib, json, os, sys
		at = sys.argv[1] + "/checkpoints/step-64/"
		manifest = json.load(open(at + "manifest.json"))
		assert (manifest["step"], manifest["world"], manifest["seed"]) == (64, 2, 42)
		assert (manifest["epochs_done"], manifest["steps_into_epoch"]) == (2, 0)
		recipe = open(sys.argv[1] + "/recipe.yaml", "rb").read()
		assert manifest["recipe_sha256"] == hashlib.sha256(recipe).hexdigest()
		assert [f["name"] for f in manifest["files"]] == ["model.safetensors", "optimizer.safetensors"]
		for file in manifest["files"]:
		    content = open(at + file["name"], "rb").read()
		    assert file["bytes"] == len(content)
		    assert file["sha256"] == hashlib.sha256(content).hexdigest()
	END
}

@test "the recorded recipe and hosts train the same" {
	train --set train.steps=20
	./dstrain run run/recipe.yaml --hosts run/hosts.yaml --run-dir again
	assert_same_training run again
}

@test "metrics.jsonl has exactly the documented keys" {
	train
	python3 - run/metrics.jsonl <<-'END'
		import json, math, sys
		step = ("kind step epoch loss lr gradient_norm samples_per_s epoch_loss epoch_targets step_s "
		        "data_s compute_s comm_s exposed_comm_s bytes_sent payload_sent header_sent control_sent "
		        "payload_fp32 compression_ratio elapsed_s").split()
		judged = ("train_loss split samples loss accuracy majority_class majority_accuracy beats_baseline "
		          "precision recall f1").split()
		lines = [json.loads(line) for line in open(sys.argv[1])]
		steps = [l for l in lines if l["kind"] == "step"]
		evals = [l for l in lines if l["kind"] == "eval"]
		assert all(list(l) == step for l in steps), steps[0]
		assert all(list(l) == step[:3] + judged + step[14:] for l in evals), evals[0]
		assert [l["step"] for l in steps] == list(range(1, 65))
		assert [(l["step"], l["epoch"]) for l in evals] == [(32, 1), (64, 2)]
		assert [l["epoch"] for l in steps] == [1] * 32 + [2] * 32
		assert steps[-1]["loss"] < steps[0]["loss"] / 2
		for l in steps:
		    assert all(math.isfinite(v) and v >= 0 for k, v in l.items() if k != "kind"), l
		    assert l["bytes_sent"] == l["payload_sent"] + l["header_sent"] + l["control_sent"]
		    assert l["payload_sent"] > 0
		times = [l["elapsed_s"] for l in lines]
		assert times == sorted(times)
	END
}

@test "the table goes to stdout, everything else to stderr" {
	train >out 2>said
	run -0 cat out
	assert_line --index 0 --regexp '^epoch +step +train loss +test loss +accuracy +seconds$'
	assert_line --regexp '^model +[0-9]+ parameters, 2 ranks on 1 host$'
	assert_line --regexp '^model file +run/checkpoints/step-64/model.safetensors$'
	refute_output --partial dstrain:
	run -0 cat said
	assert_line "dstrain: run directory run"
	refute_output --partial 'test loss' # the table has it
	refute_output --partial $'\r'
	run -0 cat run/logs/orchestrator.log
	assert_line --regexp '^dstrain: epoch 2/2: loss .*, test loss .*, accuracy .* %, .* samples/s$'
}

@test "--json prints one object and nothing else on stdout" {
	train --json >out 2>said
	python3 - out <<-'END'
		import json, sys
		text = open(sys.argv[1]).read()
		r = json.loads(text)
		assert text.endswith("}\n")
		assert r["result"] == "done" and r["exit_status"] == 0 and r["run_dir"] == "run"
		assert r["world"] == 2 and r["step"] == r["steps"] == r["checkpoint_step"] == 64
		assert r["accuracy"] > 0.5 and r["loss"] < 1
	END
}

@test "--json tells of a failure too" {
	train --json --set train.optimizer.lr=1e6 --set train.steps=200 >out 2>said || status=$?
	assert_equal "$status" 1
	python3 -c 'import json, sys
r = json.load(open("out")); assert r["result"] == "failed" and r["exit_status"] == 1 and r["error"]'
}

@test "--quiet says nothing" {
	run train --quiet
	assert_success
	assert_output ""
}

# Seconds of it, so that the live line is drawn many times.
long_training() {
	echo "./dstrain run recipe.yaml --run-dir run --set train.epochs=40 --set fault.compute=3ms"
}

@test "on a terminal finished epochs stay above a live line of whole fields, which is gone before the summary" {
	script -qec "stty cols 60; $(long_training)" typescript >/dev/null
	python3 - typescript <<-'END'
		import re, sys
		text = open(sys.argv[1], newline="").read()
		pieces = re.findall(r"\r\x1b\[K([^\r\n]*)", text)
		live = [p for p in pieces if p.startswith("[")]
		assert live, text[:500]
		assert all(len(p) < 60 for p in live), max(live, key=len)
		for line in live:
		    assert re.fullmatch(r"\[#*-*\] epoch \d+/40  step \d+/1280  loss [\d.e-]+(  left [\d.m]+s)?", line), line
		    assert line.count("#") == int(re.search(r"step (\d+)", line)[1]) // 128, line
		screen = [line.split("\r\x1b[K")[-1] for line in text.split("\r\n")]
		epochs = [re.fullmatch(r" *(\d+) +\d+ +\S+ +\S+ +\S+ % +\S+", line) for line in screen]
		assert [int(found[1]) for found in epochs if found] == list(range(1, 41)), screen
		assert sum("train loss" in line or "epoch 1/" in line for line in screen) == 1, screen
		assert not any("left" in line for line in screen), screen
	END
}

@test "80 columns show the time left and the speed, and a dumb terminal plain lines" {
	script -qec "stty cols 80; $(long_training)" typescript >/dev/null
	grep -aqE 'epoch [0-9]+/40  step [0-9]+/1280  loss [0-9.]+  left [0-9.a-z]+  [0-9]+ samples/s' typescript
	script -qec "TERM=dumb ./dstrain run recipe.yaml --run-dir dumb" typescript >/dev/null
	! grep -q $'\e' typescript || fail "escape sequences"
	grep -qE '^ +2 +64 ' typescript
}

@test "a run without test data shows the training loss of each epoch" {
	run -0 train --set data.test_samples=0
	assert_line --regexp '^dstrain: epoch 1/2: loss [0-9.]+, [0-9]+ samples/s$'
	assert_line --regexp '^dstrain: epoch 2/2: loss [0-9.]+, [0-9]+ samples/s$'
}

# ranks.bats makes the same comparison on synthetic data.
# bats test_tags=extended
@test "any number of ranks loses the same over 200 steps" {
	[ -e $images/train-images-idx3-ubyte.gz ] || skip "no such data: dataset-fashion-mnist"
	sed '/^transport/d' "$REPO/recipes/fashion-mnist-mlp.yaml" >recipe.yaml
	for world in 1 2 4 8; do
		train --quiet --hosts local:$world --run-dir $world --set train.steps=200 \
			--set train.batch=64 --set train.eval_every=0 --set transport.name=inproc
	done
	python3 - <<-'END'
		import json
		def losses(world):
		    lines = map(json.loads, open(f"{world}/metrics.jsonl"))
		    return [l["loss"] for l in lines if l["kind"] == "step"]
		one = losses(1)
		assert len(one) == 200 and one[-1] < one[0] / 2
		for world in 2, 4, 8:
		    worst = max(abs(a - b) for a, b in zip(one, losses(world)))
		    print(world, worst)
		    assert len(losses(world)) == 200 and worst < 1e-4, (world, worst)
	END
}

@test "the same seed gives the same losses and model, bit for bit; another does not" {
	train --hosts local:3 --run-dir a --set train.steps=50
	train --hosts local:3 --run-dir b --set train.steps=50
	train --hosts local:3 --run-dir c --set train.steps=50 --set seed=43
	assert_same_training a b
	run diff <(losses a) <(losses c)
	assert_failure
}

@test "every transport gives the same losses and model, bit for bit" {
	for transport in $(registry transport); do
		train --hosts local:3 --run-dir "$transport" --set train.steps=40 \
			--set transport.name="$transport"
	done
	for transport in $(registry transport); do
		assert_same_training "$transport" inproc
	done
}

@test "without encryption the losses are the same" {
	train --run-dir a --set train.steps=30
	train --run-dir b --set train.steps=30 --set transport.encrypt=no
	assert_same_training a b
}

@test "every allreduce algorithm trains" {
	algorithms=$(./dstrain check recipe.yaml --set sync.allreduce=x 2>&1 |
		sed 's/.*one of //; s/,//g')
	[ "$(wc -w <<<"$algorithms")" -ge 4 ]
	for algorithm in $algorithms; do
		train --quiet --hosts local:5 --run-dir "$algorithm" --set train.steps=30 \
			--set sync.allreduce="$algorithm" --set sync.bucket=1KiB
		has_steps "$algorithm" 30
	done
}

@test "--dry-run describes the run and changes nothing" {
	run train --dry-run
	assert_success
	assert_output "local: ranks 0 to 1 on this machine"
	run -0 train --dry-run --json --hosts local:2,a@node
	assert_equal "$(python3 -c 'import json, sys
it = json.load(sys.stdin)
print(it["world"], [h["first_rank"] for h in it["hosts"]], it["hosts"][1]["user"], it["files"][0]["path"])' <<<"$output")" \
		"3 [0, 2] a $PWD/dstrain"
	[ ! -e run ]
	[ ! -e runs ]
}

@test "--dry-run refuses an invalid model for a small text file, as check does" {
	seq 2000 >text.txt
	printf '%s\n' 'data: {format: text, train: text.txt, context: 8}' \
		'model: {preset: gpt, width: 48, heads: 5}' >gpt.yaml
	run ./dstrain run gpt.yaml --dry-run
	assert_failure 2
	assert_output --partial heads
	./dstrain run gpt.yaml --dry-run --set model.heads=4
}

@test "--set warns of the keys that it discards with a section, and suggests nested keys" {
	printf '%s\n' 'data: synthetic' 'model: mlp' 'compress: {scheme: topk, share: 0.5}' \
		'train: {optimizer: {name: adamw, lr: 0.005, weight_decay: 0.1}}' >adamw.yaml
	run -0 ./dstrain check adamw.yaml --set train.optimizer=sgd --set train.optimizer.lr=0.1
	refute_output --partial 'train=NAME'
	assert_line --partial 'discards train.optimizer.weight_decay; to change only the name, use --set train.optimizer.name=NAME'
	run -0 ./dstrain check adamw.yaml --set compress.feedback=none --set compress=cat
	assert_line --partial 'discards compress.share, compress.feedback; to keep compress.feedback, add a later --set'
	run -0 ./dstrain check adamw.yaml --set model.hidden=[7] --set model=mlp
	assert_equal "$(grep -c 'discards model.hidden;' <<<"$output")" 1
	for set in train.optimizer.name=adamw model=mlp sync=local_sgd; do
		run -0 ./dstrain check adamw.yaml --set "$set"
		refute_output --partial 'replaces the whole section'
	done
	run -0 ./dstrain check adamw.yaml --set compress.share=0.01 --set compress=topk
	refute_output --partial 'replaces the whole section' # 0.01 is the default
	run -2 ./dstrain check adamw.yaml --set train.weight_decay=0.1
	assert_output --partial "unknown key 'train.weight_decay'; did you mean 'train.optimizer.weight_decay'?"
}

@test "--set of a name drops only the recipe's options that the new choice lacks" {
	echo 'compress: {scheme: topk, share: 0.5}' >>recipe.yaml
	run -0 train --set compress.scheme=int8 --set train.steps=2
	assert_line "dstrain: warning: ignoring compress.share, which 'int8' does not have"
	run -0 ./dstrain resume run --set train.steps=4 --set compress.scheme=fp16
	grep -q 'scheme: fp16$' run/recipe.yaml
	run -0 ./dstrain check recipe.yaml --set compress.scheme=topk
	refute_output --partial ignoring
	run -2 ./dstrain check recipe.yaml --set compress.share=0.1 --set compress.scheme=int8
	assert_output --partial "unknown key 'compress.share'"
}

@test "each command warns once of discarded keys, and resume not of stored defaults" {
	printf '%s\n' 'hosts: local:2' 'data: {format: synthetic, samples: 256}' 'model: softmax' \
		'train: {steps: 2}' 'compress: {scheme: topk, feedback: none}' >topk.yaml
	echo '{nic: 1gbit, hosts: "h[1-2]"}' >links.yaml
	./dstrain run topk.yaml --quiet --run-dir stored
	sed -i '/^ *target: auto$/d' stored/recipe.yaml # as before that key existed
	for command in 'check topk.yaml' 'run topk.yaml' 'plan topk.yaml --links links.yaml --search 0' \
		'sweep topk.yaml --set seed=1,2' 'resume stored --set train.steps=4'; do
		# shellcheck disable=SC2086
		run -0 ./dstrain $command --set compress=cat --set sync=bsp
		run -0 grep 'replaces the whole section' <<<"$output"
		assert_equal "${#lines[@]}" 1
		assert_output --partial 'and discards compress.feedback; to change only the name'
	done
}

@test "a run without --run-dir finds a name of its own" {
	./dstrain run recipe.yaml --quiet --set train.steps=2
	./dstrain run recipe.yaml --quiet --set train.steps=2
	run -0 ls runs
	assert_output $'small\nsmall-2'
}

@test "a directory that is taken is refused and left alone" {
	mkdir run
	echo precious >run/thesis
	run train
	assert_failure 1
	assert_output "dstrain: error: 'run' is not empty; choose another directory"
	assert_equal "$(ls -A run)" thesis
}

@test "a loss that is not finite ends the run with the step and a checkpoint" {
	run train --set train.optimizer.lr=1e6 --set train.steps=500 --set checkpoint.every=1
	assert_failure 1
	assert_output --regexp 'rank [01] on .local.: the (loss|weights) became NaN or infinite at step [0-9]+'
	assert_output --regexp 'the checkpoint of step [0-9]+ is kept'
	run ./dstrain resume run --quiet --set train.optimizer.lr=0.001 --set train.steps=1
	assert_success
}

@test "the first layer with a non-finite value is named, and the last checkpoint can be resumed" {
	train --quiet --set train.steps=20
	run ./dstrain resume run --set train.steps=100 --set train.optimizer.lr=1e30
	assert_failure 1
	assert_output --regexp "the loss became NaN or infinite at step 2[12] \(first seen in 'fc2'\); try a lower"
	assert_output --partial 'the checkpoint of step 20 is kept'
	./dstrain resume run --quiet --set train.steps=100
}

@test "no checkpoint holds numbers that are not finite" {
	cat >recipe.yaml <<-'END'
		hosts: local:2
		data: {format: synthetic, task: regress, samples: 1000, features: 8}
		model: {preset: mlp, hidden: [4], activation: relu}
		train: {steps: 500, batch: 50, optimizer: {name: sgd, lr: 2}}
		checkpoint: {every: 1, keep: 100}
	END
	run train
	assert_failure 1
	assert_output --regexp "the (loss|weights) became NaN or infinite at step [0-9]+ \(first seen in '(fc[12]|fc[12].(weight|bias)|mean_squared_error)'"
	for model in run/checkpoints/*/model.safetensors; do
		python3 - "$model" <<-'END'
			import array, json, math, sys
			file = open(sys.argv[1], "rb").read()
			head = int.from_bytes(file[:8], "little")
			numbers = array.array("f", file[8 + head:])
			assert all(map(math.isfinite, numbers)), (sys.argv[1], numbers)
		END
	done
}

@test "fewer samples in a batch than ranks is an error of the recipe" {
	run train --hosts local:4 --set train.batch=3
	assert_failure 2
	assert_output --partial "train.batch: 3 is smaller than the number of ranks (4)"
	run ./dstrain check recipe.yaml --hosts local:4 --set train.batch=3
	assert_failure 2
	assert_output --partial "train.batch: 3 is smaller than the number of ranks (4)"
}

@test "more samples in a batch than there are is an error of the recipe" {
	run train --set train.batch=2001
	assert_failure
	assert_output --partial "train.batch: 2001 exceeds the number of training samples (2000)"
}

@test "a data file that is damaged is named" {
	[ -e $images/t10k-images-idx3-ubyte.gz ] || skip "no such data: dataset-fashion-mnist"
	gzip -dc $images/t10k-images-idx3-ubyte.gz | head -c 100000 >pictures
	gzip -dc $images/t10k-labels-idx1-ubyte.gz >labels
	cat >recipe.yaml <<-'END'
		data: {format: idx, train: {images: pictures, labels: labels}}
		model: softmax
		train: {steps: 1}
	END
	run train
	assert_failure 1
	assert_output --partial "/pictures' is truncated"
	assert_output --partial "rank 0 on 'local'"
	wait_for 8 nothing_runs
}

@test "a data file that is not there is found before anything starts" {
	cat >recipe.yaml <<-'END'
		data: {format: csv, train: nowhere.csv, label: 0}
		model: softmax
	END
	run train
	assert_failure 2
	assert_output --partial "recipe.yaml:1:"
	assert_output --partial "nowhere.csv"
	[ ! -e run ]
}

@test "hosts that cannot be read are a usage error" {
	run train --hosts nowhere.yaml
	assert_failure 2
	assert_output --partial "nowhere.yaml"
	[ ! -e run ]
}

@test "a range of ports that is too small" {
	run train --set transport.port=40123
	assert_failure 1
	assert_output --regexp "port 40123: Address already in use; the transport.port range must include a free port for each rank"
}

@test "if very many hosts fail, only the first are listed" {
	run train --hosts '127.0.0.[1-30]'
	assert_failure 1
	assert_line "dstrain: error: 30 of 30 hosts cannot be used"
	assert_equal "$(grep -c '^  127' <<<"$output")" 20
	# shellcheck disable=SC2016 # as it stands there
	assert_line '  and 10 more; see `dstrain hosts check`'
}

@test "stdout that is closed does not put the table anywhere else" {
	run bash -c './dstrain run recipe.yaml --run-dir run --set train.steps=5 >&-'
	assert_failure 1
	assert_output --partial "cannot write to standard output"
	run grep -rlE '^model +[0-9]+ parameters' run
	assert_failure
	[ ! -s run/lock ]
}

@test "a closed stdout or stderr does not stop a run" {
	run bash -c './dstrain run recipe.yaml --run-dir run 2>/dev/null | head -n 0; exit ${PIPESTATUS[0]}'
	assert_failure 1
	[ -e run/checkpoints/step-64/manifest.json ]
	run bash -c './dstrain run recipe.yaml --run-dir two 2>&1 >/dev/null | head -n 0; exit ${PIPESTATUS[0]}'
	assert_success
}

@test "without stdin, stdout or stderr it trains all the same" {
	./dstrain run recipe.yaml --run-dir a --quiet <&-
	./dstrain run recipe.yaml --run-dir b --quiet <&- >&- 2>&-
	assert_same_training a b
}

@test "check and run give the same warnings, whatever the format" {
	python3 - <<-'END'
		import struct
		def npy(path, kind, shape, values):
		    head = str({'descr': kind, 'fortran_order': False, 'shape': shape}).encode()
		    head += b' ' * ((-len(head) - 11) % 64) + b'\n'
		    code = {'<f8': 'd', '<f4': 'f', '|u1': 'B'}[kind]
		    open(path, 'wb').write(b'\x93NUMPY\1\0' + struct.pack('<H', len(head)) + head
		                           + struct.pack('<%d%s' % (len(values), code), *values))
		npy('x.npy', '<f8', (4, 2), [1, 5000, 2, 7000, 3, 5000, 1, 4000])
		npy('y.npy', '|u1', (4,), [1, 2, 1, 2])
		open('x.idx', 'wb').write(struct.pack('>HBB3I', 0, 8, 3, 4, 1, 2) + bytes(range(8)))
		open('y.idx', 'wb').write(struct.pack('>HBBI', 0, 8, 1, 4) + bytes([1, 2, 1, 2]))
		open('t.csv', 'w').write('a;b;y\n1;5000;1\n2;7000;2\n')
		open('t2.csv', 'w').write('a;b;c;y\n1;5000;1;1\n')
		open('t.svm', 'w').write('1 1:1 2:5000\n2 1:2 2:7000\n')
	END
	for data in 'format: npy, train: {x: x.npy, y: y.npy}' 'format: idx, train: {images: x.idx, labels: y.idx}' \
		'format: csv, train: t.csv, test: t2.csv, classes: 3' 'format: libsvm, train: t.svm, classes: 3'; do
		printf 'data: {%s}\nmodel: softmax\ntrain: {batch: 2, epochs: 1}\n' "$data" >w.yaml
		./dstrain check w.yaml 2>&1 | grep warning: >checked
		./dstrain run w.yaml 2>&1 | grep warning: | grep -v 'baseline\|imbalanced' >ran
		diff checked ran
		grep "no training sample has label 0; labels start at 0, so the model gets 3 classes" ran
	done
}

@test "a terminal gets messages wrapped at spaces, with whole commands" {
	script -qec "stty cols 45; ./dstrain status a-run-that-is-absent; :" /dev/null </dev/null | tr -d '\r' >screen
	assert_equal "$(cat screen)" "dstrain: error: no run or run directory named
  'a-run-that-is-absent'; see \`dstrain ps\`"
	script -qec "stty cols 39; ./dstrain status a-run-that-is-absent; :" /dev/null </dev/null | tr -d '\r' >screen
	assert_equal "$(tail -n 1 screen)" "  \`dstrain ps\`"
	run -2 ./dstrain status a-run-that-is-absent
	assert_equal "${#lines[@]}" 1
}

@test "the header calls the samples as the scores do, and resume by name keeps paths relative" {
	run -0 ./dstrain run recipe.yaml --set checkpoint.best=accuracy
	assert_output --regexp 'training and [0-9]+ validation samples'
	run -0 ./dstrain resume small --set train.epochs=3
	assert_output --partial 'dstrain eval runs/small'
	refute_output --partial "$PWD"
}
