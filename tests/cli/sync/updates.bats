#!/usr/bin/env bats
# Compression with adaptive optimizers: compress.target.
# shellcheck disable=SC2030,SC2031 # each test is a subshell

bats_require_minimum_version 1.5.0

load ../../support/dstrain
load ../../support/lean

EXACT=(--hosts local:3 --set compress=topk --set compress.count=3 --set compress.collective=gather)

setup_file() {
	lean_torch
}

result() { # RUN KEY
	json "it['$2']" <"$1/result.json"
}

use_adam() {
	sed -i 's/{name: sgd[^}]*}/{name: adamw, lr: 0.01}/' recipe.yaml
	echo 'transport: inproc' >>recipe.yaml
}

use_pytorch() {
	python=${PYTHON:-/usr/bin/python3}
	cp "$REPO/tests/fixtures/scripts/updates.py" .
}

@test "a transformer with AdamW trains with topk nearly as well as without" {
	python3 - >words.txt <<-'END'
		import random
		draw = random.Random(1).random
		words = ["".join(chr(97 + int(26 * draw())) for _ in range(5)) for _ in range(40)]
		print(*(words[int(40 * draw())] for _ in range(8000)))
	END
	cat >recipe.yaml <<-'END'
		hosts: local:4
		data: {format: text, train: words.txt, test_share: 0.05, context: 16, stride: 7}
		model: {preset: gpt, layers: 1, width: 32, heads: 2}
		train: {steps: 400, batch: 32, clip: 1, threads: 1, eval_ranks: no,
		        optimizer: {name: adamw, lr: 0.005}, schedule: {name: constant, warmup: 20}}
		transport: inproc
		checkpoint: {every: 0}
	END
	train --quiet --run-dir none
	run -0 train --quiet --run-dir auto --set compress=topk
	refute_output --regexp 'compress.target|each of the 4 ranks'
	run -0 train --quiet --run-dir gradients --set compress=topk --set compress.target=gradients
	assert_output --partial "set compress.target=updates"
	run -0 ./dstrain check recipe.yaml --hosts local:8 --set compress=topk
	assert_output --partial "each of the 8 ranks"
	assert_true "$(result auto test_loss) < $(result none test_loss) + 0.15"
	assert_true "$(result gradients test_loss) > $(result none test_loss) + 0.3"
	assert_true "$(result auto payload_sent) < 1.25 * $(result gradients payload_sent)"
}

@test "a run with compressed updates resumes exactly, and also with fewer ranks" {
	use_adam
	train --quiet --hosts local:5 --set compress=cat --set train.steps=60 --run-dir whole
	cp -r whole run
	rm -r run/checkpoints/step-60
	run -0 ./dstrain resume run
	assert_output --partial "resuming from step 40"
	assert_same_training whole run
	./dstrain resume run --quiet --hosts local:3 --set train.steps=120
	assert_true "$(result run loss) < $(result whole loss) + 0.02"
}

# Prints the digest of each rank's copy of the shared weights.
shared_weights() { # CHECKPOINT
	python3 - "$1"/rank-*.safetensors <<-'END'
		import hashlib, json, sys
		for path in sys.argv[1:]:
		    data = open(path, "rb").read()
		    start = 8 + int.from_bytes(data[:8], "little")
		    begin, end = json.loads(data[8:start])["sync.shared"]["data_offsets"]
		    print(hashlib.sha256(data[start + begin : start + end]).hexdigest())
	END
}

# shellcheck disable=SC2154 # set by dstrain.bash
@test "the ranks of an elastic run agree on the shared weights after losing a worker" {
	sed -i 's/{name: sgd[^}]*}/adamw/' recipe.yaml
	begin 20 --hosts local:3 --ranks 3..3 "${endless[@]}" --set checkpoint.every=0 \
		--set fault.compute=5ms --set compress=topk
	kill -9 "$(worker_of 1)"
	wait_for 60 has_views run 2
	wait_for 60 has_steps run $(($(grep -c '"step"' run/metrics.jsonl) + 5))
	./dstrain stop run
	wait "$orchestrator" || true
	assert_equal "$(shared_weights "$(newest run)" | uniq -c | awk '{ print $1 }')" 3
}

@test "a run that predates compress.target still compresses gradients when it resumes" {
	use_adam
	train --quiet --set compress=topk --set compress.target=gradients --set train.steps=40 --run-dir whole
	cp -r whole run
	rm -r run/checkpoints/step-40
	grep -q '^ *target: gradients$' run/recipe.yaml
	sed -i '/^ *target: gradients$/d' run/recipe.yaml
	run -0 ./dstrain resume run
	assert_output --partial "resuming from step 20"
	assert_same_training whole run
}

@test "auto compresses gradients on non-IID data" {
	local flags=(--quiet --set compress=sign --set data.shard=by_label)

	use_adam
	train "${flags[@]}"
	train "${flags[@]}" --set compress.target=gradients --run-dir gradients
	assert_same_training gradients run
	run -0 ./dstrain check recipe.yaml "${flags[@]:1}" --set compress.target=updates
	assert_output --partial "on non-IID data; set compress.target=gradients"
}

@test "threshold compresses updates with its own default, and gradients with a given tau" {
	local flags=(--quiet --set compress=threshold --set compress.tau=0.005)

	use_adam
	train --quiet --set compress=threshold
	train "${flags[@]}" --set compress.target=updates --run-dir updates
	assert_same_training updates run
	train "${flags[@]}" --run-dir given
	train "${flags[@]}" --set compress.target=gradients --run-dir gradients
	assert_same_training gradients given
}

@test "check names a remedy for settings that do not suit an adaptive optimizer" {
	use_adam
	run -0 ./dstrain check recipe.yaml --set sync=diloco --set compress=topk
	assert_output --partial "set compress.scheme=qsgd"
	run -0 ./dstrain check recipe.yaml --set compress=signum
	assert_output --partial "set compress.scheme=sign and compress.vote=no"
	run -0 ./dstrain check recipe.yaml --set sync=fedprox
	assert_output --partial "set sync.mu=0.001"
	run -0 ./dstrain check recipe.yaml --set sync=kardam
	assert_output --partial "set sync.strategy=robust"
	run -0 ./dstrain check recipe.yaml --set sync=asp
	assert_output --partial "set sync.strategy=ssp"
	run -0 ./dstrain check recipe.yaml --set sync=scaffold
	assert_output --partial "set sync.strategy=fedavg"
	run -2 ./dstrain check recipe.yaml --set compress=signum --set compress.target=updates
	assert_output --partial "compress.target: updates cannot be compressed with majority voting"
}

@test "an attached script with AdamW follows the update rule, also after it resumes" {
	use_pytorch
	cat >recipe.yaml <<-END
		model: {script: updates.py, arguments: [attach], python: $python}
		train: {steps: 12, batch: 12}
		checkpoint: {every: 5}
	END
	FAIL=8 run -1 train --quiet "${EXACT[@]}"
	run -0 ./dstrain resume run
	assert_output --partial "resuming from step 5"
	assert_equal "$(tail -qn 1 run/logs/rank-*.log | sort -u)" passed
}

@test "an unchanged script with AdamW follows the update rule" {
	use_pytorch
	./dstrain run --quiet --run-dir run "${EXACT[@]}" -- "$python" updates.py ddp
	assert_equal "$(grep -lx passed run/logs/rank-*.log | wc -l)" 3
}
