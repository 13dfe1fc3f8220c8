#!/usr/bin/env bats
# The quality of relaxed strategies: islands, skewed shards, the step factor and its warnings.
# Slow: most tests train eight ranks on emulated racks, and one starts PyTorch.

bats_require_minimum_version 1.5.0

load ../../support/dstrain
load ../../support/lean

BEHIND="times the steps of bsp for the same loss, because"
RISEN="the training loss has risen"
ADAM=(--set train.optimizer=adamw --set train.optimizer.lr=0.003)
SKEWED=(--set data.shard=by_label)

setup() {
	dstrain_setup
	cat >recipe.yaml <<-'END'
		transport: inproc
		data: {format: synthetic, samples: 8000, test_samples: 2000, features: 64, classes: 8, noise: 4}
		model: {preset: mlp, hidden: [64]}
		train: {steps: 160, batch: 128, threads: 1, eval_every: 0, eval_ranks: no, schedule: cosine,
		        optimizer: {name: sgd, lr: 0.05, momentum: 0.9}}
		checkpoint: {every: 80}
	END
	printf '%s\n' 'nic: 40gbit' 'uplink: 200mbit' 'racks: {r1: "h[1-4]", r2: "h[5-8]"}' >racks.yaml
}

racks() { # DIRECTORY [FLAGS]
	train --emulate racks.yaml --set plan.links=racks.yaml --run-dir "$@"
}

result() { # DIRECTORY EXPRESSION
	json "$2" <"$1/result.json"
}

factor() { # DIRECTORY
	result "$1" 'it.get("step_factor")'
}

loss() { # DIRECTORY
	result "$1" 'it["test_loss"]'
}

@test "with AdamW, ds_sync keeps racks together, and ends closer to bsp than with shuffled groups" {
	racks exact -q "${ADAM[@]}" --set train.steps=60
	racks shuffled -q "${ADAM[@]}" --set train.steps=60 --set sync=ds_sync --set sync.islands=none
	run -0 racks islands "${ADAM[@]}" --set train.steps=60 --set sync=ds_sync
	assert_output --regexp 'plan: ds_sync 2 islands.*more steps than bsp'
	assert_output --regexp 'step factor +1\.[0-9]{2} times the steps of bsp'
	assert_true "$(loss islands) - $(loss exact) < ($(loss shuffled) - $(loss exact)) / 2"
	assert_true "$(factor islands) < 1.35 && $(factor shuffled) > 1.5"
	assert_equal "$(factor exact)" None
}

@test "racks of equal or unequal size meet in every second step if their averages are very sparse" {
	period() { # HOSTS_OF_THE_SECOND_RACK SCHEME [FLAGS]
		printf '%s\n' 'nic: 40gbit' 'uplink: 2mbit' "racks: {r1: 'h[1-2]', r2: '$1'}" >racks.yaml
		rm -rf run
		racks run -q --set train.steps=1 --set sync=ds_sync --set "compress=$2" "${@:3}" >&2
		json 'it["exact_after"]' <run/plan.json
	}
	assert_equal "$(period 'h[3-4]' cat)" 2
	assert_equal "$(period 'h[3-5]' topk)" 2
	assert_equal "$(period 'h[3-4]' dgc --set compress.share=0.01 --set compress.warmup=100000)" 2
	assert_true "$(period 'h[3-4]' topk --set compress.share=0.2) > 2"
	assert_true "$(period 'h[3-4]' sign) > 2"
}

@test "warnings about ds_sync with sparse averages name the compression" {
	local flags=(--hosts local:8 --set sync=ds_sync --set compress=topk)

	run -0 train "${flags[@]}"
	assert_output --partial "$BEHIND compressed averages"
	run -0 ./dstrain check recipe.yaml "${flags[@]}" "${SKEWED[@]}"
	assert_output --regexp 'compress.scheme=topk: .* can make training diverge; set compress.scheme=qsgd'
}

@test "islands resume to the same bits, and the factor covers the whole run" {
	local flags=("${ADAM[@]}" --set sync=ds_sync --set train.schedule=constant -q)

	racks whole "${flags[@]}" --set checkpoint.every=77
	racks run "${flags[@]}" --set checkpoint.every=77 --set train.steps=154
	./dstrain resume run -q --set train.steps=160
	assert_equal "$(digests run)" "$(digests whole)"
	assert_true "($(factor run) - $(factor whole))^2 < 0.02^2"
}

@test "a run that was stored without sync.islands keeps shuffling its groups" {
	racks run -q "${ADAM[@]}" --set sync=ds_sync --set sync.islands=none --set train.steps=8
	sed -i '/^  islands:/d' run/recipe.yaml
	run -0 ./dstrain resume run --set train.steps=16 --set plan.links=probe
	assert_output --partial 'plan: ds_sync 2x'
	assert grep -q 'islands: none' run/recipe.yaml
}

@test "with skewed shards and momentum, ds_sync stays close to bsp, and sync: auto uses bsp" {
	racks auto -q "${SKEWED[@]}" --set sync=auto
	assert grep -q 'strategy: bsp' auto/recipe.yaml
	run -0 racks run "${SKEWED[@]}" --set sync=ds_sync
	refute_output --partial "$RISEN"
	assert_true "$(result run 'it["accuracy"]') > $(result auto 'it["accuracy"]') - 0.03"
}

@test "momentum survives a stored plan that crosses racks once in eight steps" {
	racks exact -q "${SKEWED[@]}"
	racks iid -q --set sync=ds_sync --set train.steps=1
	assert grep -q '7 near' iid/plan.json
	racks run -q "${SKEWED[@]}" --set sync=ds_sync --set sync.islands=none --set train.steps=1
	cp iid/plan.json run/plan.json
	./dstrain resume run -q --set train.steps=160
	assert_true "$(result run 'it["accuracy"]') > $(result exact 'it["accuracy"]') - 0.1"
}

@test "a named strategy that falls behind says so once, and is not replaced" {
	run -0 train --hosts local:8 "${ADAM[@]}" --set sync=dpsgd
	assert_equal "$(grep -c "$BEHIND each rank's optimizer" <<<"$output")" 1
	assert grep -q 'strategy: dpsgd' run/recipe.yaml
	run -0 train --hosts local:8 "${ADAM[@]}" "${SKEWED[@]}" --set sync=dpsgd --run-dir skewed
	assert_true "$(factor skewed) > 1.3 * $(factor run)"
	./dstrain report run -q -o report.html
	assert grep -q 'Steps relative to bsp' report.html
}

@test "the factor grows with the error of compression, and a private scheme has none" {
	run -0 train --hosts local:4 --run-dir fine --set compress=qsgd --set compress.bits=8
	refute_output --partial "$BEHIND"
	run -0 train --hosts local:4 --run-dir coarse --set compress=randk
	assert_output --partial "$BEHIND compression distorts"
	train --hosts local:4 --run-dir private -q --set compress=dp_sign
	assert_true "$(factor fine) < 1.02"
	assert_equal "$(factor private)" None
}

@test "a strategy that changes the batch size reports no factor" {
	train --hosts local:2 --run-dir plain -q --set sync=fedchain
	train --hosts local:2 --run-dir larger -q --set sync=fedchain --set sync.accumulate=16
	assert_true "$(factor plain) >= 1"
	assert_equal "$(factor larger)" None
}

@test "a loss that rises and stays high is reported while the run trains" {
	run -0 train --hosts local:2 --set train.optimizer=adamw --set train.optimizer.lr=2 \
		--set train.schedule=constant --set train.schedule.warmup=2000 --set train.steps=400
	assert_output --regexp "$RISEN from .* lower the learning rate"
	run -0 train --hosts local:2 --run-dir good --set train.steps=400
	refute_output --partial "$RISEN"
}

@test "after resume, a rise is still compared with the fall of the loss since the first steps" {
	local easy=(--hosts local:1 -q --set data.noise=1 --set train.schedule=constant --set train.steps=400)

	train --run-dir slight "${easy[@]}"
	train --run-dir steep "${easy[@]}"
	# The loss has fallen to 0.0002. Weight decay raises it to 0.01, or to more than 1.
	run -0 ./dstrain resume slight --set train.steps=800 --set train.optimizer.weight_decay=0.01
	refute_output --partial "$RISEN"
	run -0 ./dstrain resume steep --set train.steps=800 --set train.optimizer.weight_decay=1
	assert_output --partial "$RISEN"
}

@test "an unchanged script gets islands and a step factor with AdamW" {
	lean_torch
	cat >train.py <<-'END'
		import torch, torch.distributed as dist
		dist.init_process_group("gloo")
		torch.manual_seed(dist.get_rank())
		model = torch.nn.Sequential(torch.nn.BatchNorm1d(100), torch.nn.Linear(100, 200))
		model = torch.nn.parallel.DistributedDataParallel(model)
		optimizer = torch.optim.AdamW(model.parameters())
		for step in range(40):
		    optimizer.zero_grad()
		    (model(torch.randn(8, 100)) - torch.randn(8, 200)).square().mean().backward()
		    optimizer.step()
	END
	printf '%s\n' 'nic: 40gbit' 'uplink: 200mbit' 'racks: {r1: "h[1-2]", r2: "h[3-4]"}' >racks.yaml
	run -0 ./dstrain run --emulate racks.yaml --run-dir islands --set sync=ds_sync -- /usr/bin/python3 train.py
	assert_output --regexp 'plan: ds_sync 2 islands.*step factor'
	./dstrain run --emulate racks.yaml --run-dir alone --set sync=dpsgd -q -- /usr/bin/python3 train.py
	# The gradients are almost pure noise, so the factors are near 2^0.27 and 4^0.27.
	assert_true "$(factor islands) < 1.35 && 1.4 < $(factor alone) && $(factor alone) < 1.7"
}

@test "with SGD, racks of unequal sizes become islands, because shuffled groups would cross them" {
	run -0 ./dstrain plan recipe.yaml --links racks.yaml --compute 0.1ms --set sync=ds_sync
	refute_output --partial islands
	sed -i 's/^racks.*/racks: {r1: "h[1-3]", r2: "h[4-6]", r3: "h[7-8]"}/' racks.yaml
	run -0 ./dstrain plan recipe.yaml --links racks.yaml --compute 0.1ms --set sync=ds_sync
	assert_line --regexp '^chosen: ds_sync 3 islands'
}

@test "on skewed shards, islands normalise over the batches of all ranks" {
	sed -i 's/^model:.*/model: {layers: [{layer: linear, outputs: 64}, batch_norm, relu, linear]}/' recipe.yaml
	racks exact -q "${SKEWED[@]}"
	racks pooled -q "${SKEWED[@]}" --set sync=ds_sync
	sed -i 's/batch_norm/{layer: batch_norm, sync: no}/' recipe.yaml
	racks own -q "${SKEWED[@]}" --set sync=ds_sync
	assert_true "$(loss pooled) - $(loss exact) < ($(loss own) - $(loss exact)) / 2"
}
