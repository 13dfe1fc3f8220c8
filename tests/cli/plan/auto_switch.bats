#!/usr/bin/env bats
# The ranks' part of --auto: switching strategies, schemes and batch shares between steps.
# shellcheck disable=SC2030,SC2031 # each test is a subshell
# bats file_tags=long

load ../../support/dstrain
load ../../support/auto
load ../../support/cgroup
load ../../support/lean

QSGD=compress=qsgd,compress.block=256
ISLANDS='"plan": {"kind": "hierarchical", "schedule": [[[0, 2], [1]]]}'
STREAM=sync=local_sgd,sync.period=4,sync.fragments=2,sync.delay=2,$QSGD

setup_file() {
	lean_torch
	printf 'hosts: 3\nnic: 10gbit\n' >"$BATS_FILE_TMPDIR/fast.yaml"
}

replay() { # DIR [FLAGS]
	train --run-dir "$1" --emulate "$BATS_FILE_TMPDIR/fast.yaml" --auto --set plan.replay=replay.json "${@:2}"
}

assert_loss_near() { # DIR DIR TOLERANCE
	local a b

	a=$(json 'it["test_loss"]' <"$1/result.json") b=$(json 'it["test_loss"]' <"$2/result.json")
	awk "BEGIN { exit !(($a - $b) ^ 2 <= ($3) ^ 2) }" || fail "the test losses are $a and $b"
}

every_level() { # [SHARES]
	decide "0 123 quantised sync=bsp,$QSGD" \
		"3 123 overlap sync=ds_sync,sync.variant=overlap,$QSGD {${1:-}}" \
		"14 123 stream $STREAM {${1:-}}" \
		"25 123 sparse sync=sparseloco,sync.period=4,sync.delay=1,compress=topk,compress.share=0.3" \
		"33 123 stream $STREAM,sync.islands=planned {$ISLANDS}" \
		"45 123 quantised sync=bsp,sync.allreduce=hierarchical,$QSGD {$ISLANDS}" \
		'48 123 quantised sync=bsp,compress=powersgd,compress.bits=3,compress.rank=4' \
		'52 123 exact sync=bsp,compress=none'
}

@test "changing the batch shares leaves the result of bsp unchanged, apart from rounding" {
	decide '0 123 exact sync=bsp,compress=none' '7 123 exact sync=bsp,compress=none {"shares": [32, 3, 29]}' \
		'40 123 exact sync=bsp,compress=none {"shares": [10, 30, 24]}' '50 123 exact sync=bsp,compress=none'
	replay run
	train --run-dir plain -H local:1
	assert_loss_near run plain 1e-5
	decide '0 123 exact sync=bsp,compress=none {"shares": [60, 2, 2]}'
	run replay large
	assert_failure
	assert_output --partial 'rank 0 cannot take 60 samples'
}

@test "with few samples per rank, batch normalisation is synchronised as under bsp" {
	sed -i 's/^model:.*/model: {layers: [{layer: linear, outputs: 16}, batch_norm, relu, linear]}/' recipe.yaml
	local flags=(--emulate "$BATS_FILE_TMPDIR/fast.yaml" --set train.batch=6 --set train.steps=20)

	decide '0 123 exact sync=bsp,compress=none'
	sed -i 's/"batch": 64/"batch": 6/' replay.json
	train "${flags[@]}" --auto --set plan.replay=replay.json
	train "${flags[@]}" --run-dir plain
	assert_equal "$(digests run)" "$(digests plain)"
	printf 'hosts: 3\nnic: 1mbit\n' >slow.yaml
	run ./dstrain plan recipe.yaml --auto --links slow.yaml --compute 1ms --set train.batch=6
	assert_success
	refute_output --regexp 'streaming|ds_sync'
}

@test "a run through every level trains, resumes exactly from each, and ends with equal ranks" {
	every_level '"shares": [30, 10, 24]'
	replay run --set checkpoint.every=7 --set checkpoint.keep=99
	train --run-dir plain
	assert_loss_near run plain 0.05
	assert_equal "$(decisions run/plan.json)" "$(decisions replay.json)"
	assert [ ! -e "$(newest run)/rank-1.safetensors" ]
	for step in 49 35 28 21 14 7; do
		rm -rf resumed
		cp -r run resumed
		for later in $(seq $((step + 1)) 64); do rm -rf "resumed/checkpoints/step-$later"; done
		./dstrain resume resumed --quiet
		assert_equal "$(digests resumed)" "$(digests run)"
	done
}

@test "ranks that were given wrong links measure them again, and compress" {
	printf 'hosts: 3\nnic: 1mbit\n' >slow.yaml
	run train --emulate slow.yaml --links "$BATS_FILE_TMPDIR/fast.yaml" --auto --set data.shard=by_label \
		--set 'model.hidden=[512]' --set train.steps=24 --set checkpoint.every=0
	assert_success
	assert_line --regexp 'auto: step 0: bsp \('
	assert_line --regexp 'auto: step [0-9]+: bsp, 4 bits'
}

@test "a setting that exceeds the memory of a cgroup is excluded, with a warning" {
	printf 'hosts: 3\nnic: 200mbit\ndelay: 150ms\n' >distant.yaml
	limit_memory 280M
	(echo $BASHPID >"${group:?}/cgroup.procs" && begin 5 --emulate distant.yaml --auto --set plan.drop_hosts=no \
		--set 'model.hidden=[1500, 1500]' --set train.steps=100000 --set train.batch=6 --set checkpoint.every=0)
	./dstrain stop run
	wait_for 60 rmdir "$group"
	run -0 cat said
	assert_line --regexp "warning: .*--auto cannot use '.*', which needs 3[0-9.]+ MiB more host memory per rank"
	jq -e 'all(.decisions[]; .level == "exact" or .level == "quantised")' run/plan.json
}

@test "an attached script switches through every level, and resumes exactly" {
	cp "$REPO"/tests/fixtures/scripts/*.py .
	cat >recipe.yaml <<-END
		hosts: local:3
		model: {script: tiny.py, python: ${PYTHON:-/usr/bin/python3}}
		train: {steps: 60, batch: 64}
		checkpoint: {every: 20}
	END
	every_level
	replay run
	train --run-dir plain
	assert_loss_near run plain 0.05
	cp -r run resumed
	rm -r resumed/checkpoints/step-60
	./dstrain resume resumed --quiet
	assert_equal "$(cmp {run,resumed}/checkpoints/step-60/model.safetensors)" ""
}

@test "a command switches through every level, and exact sums give the loss of bsp" {
	local command=(-- "${PYTHON:-/usr/bin/python3}" unchanged.py --steps 56)
	local network=(--emulate "$BATS_FILE_TMPDIR/fast.yaml")

	cp "$REPO"/tests/fixtures/scripts/unchanged*.py .
	losses_agree() { # DIR DIR FIRST LAST TOLERANCE
		python3 - "$@" <<-'END'
			import json, sys
			a, b = ([r["loss"] for r in map(json.loads, open(d + "/metrics.jsonl")) if r["kind"] == "step"] for d in sys.argv[1:3])
			first, last, tolerance = int(sys.argv[3]), int(sys.argv[4]), float(sys.argv[5])
			assert len(a) == len(b) == 56, (len(a), len(b))
			assert all(abs(x - y) <= tolerance for x, y in zip(a[first:last], b[first:last])), (a, b)
		END
	}
	./dstrain run --quiet --run-dir plain "${network[@]}" "${command[@]}"
	every_level
	python3 -c 'import json; it = json.load(open("replay.json")); del it["batch"]
it["decisions"][0].update(level="exact", settings="sync=bsp compress=none"); json.dump(it, open("replay.json", "w"))'
	./dstrain run --quiet --run-dir run "${network[@]}" --auto --set plan.replay=replay.json "${command[@]}"
	assert_equal "$(decisions run/plan.json)" "$(decisions replay.json)"
	losses_agree run plain 0 4 1e-5
	losses_agree run plain 50 56 0.1
}

@test "scripts that return to summed gradients have equal weights again" {
	cat >train.py <<-'END'
		import sys, torch, torch.distributed as dist
		model = torch.nn.Linear(8, 8)
		optimizer = torch.optim.AdamW(model.parameters(), 0.01)
		if sys.argv[1:]:
		    dist.init_process_group("gloo")
		    wrapped, rank = torch.nn.parallel.DistributedDataParallel(model), dist.get_rank()
		else:
		    import dstrain
		    wrapped, rank = model, dstrain.attach(model, optimizer).rank
		for step in range(30):
		    optimizer.zero_grad()
		    (wrapped(torch.randn(4, 8)) - rank).square().mean().backward()
		    optimizer.step()
		    if step == 28:
		        sys.stdout.write(f"weights {model.weight.double().sum().item()}\n")  # the ranks share a log
	END
	decide '0 123 exact sync=bsp,compress=none' "3 123 stream $STREAM" '15 123 exact sync=bsp,compress=none'
	printf '%s\n' 'model: {script: train.py, python: /usr/bin/python3}' 'train: {steps: 30, batch: 64}' >recipe.yaml
	replay attached -q
	python3 -c 'import json; it = json.load(open("replay.json")); del it["batch"]; json.dump(it, open("replay.json", "w"))'
	./dstrain run -q --run-dir command --emulate "$BATS_FILE_TMPDIR/fast.yaml" --auto --set plan.replay=replay.json \
		-- /usr/bin/python3 train.py ddp
	for directory in attached command; do
		assert_equal "$(grep -ho 'weights [-0-9].*' $directory/logs/* | uniq -c | awk '{ print $1 }')" 3
	done
}
