#!/usr/bin/env bats
# Faults that a recipe wants: ranks that straggle, and gradients that are wrong.
# shellcheck disable=SC2031,SC2154 # each test is a subshell

load ../../support/dstrain

few=(--set train.steps=10 --set transport=inproc)

seconds() { # RUN: that it took
	python3 -c 'import json, sys
print(json.loads(open(sys.argv[1]).readlines()[-1])["elapsed_s"])' "$1/metrics.jsonl"
}

accuracy() { # RUN: of the last evaluation, in per cent; 0 if there was none
	python3 -c 'import json, sys
lines = [json.loads(line) for line in open(sys.argv[1])]
print(int(100 * ([line["accuracy"] for line in lines if line["kind"] == "eval"] or [0])[-1]))' "$1/metrics.jsonl"
}

@test "a straggler is reported, and does not change the result" {
	train --run-dir plain "${few[@]}"
	run train --run-dir slow "${few[@]}" --set fault.compute=20ms --set fault.straggle.permanent=1 \
		--set fault.straggle.factor=3
	assert_success
	assert_output --partial "fault injection is enabled: all steps of rank 1 take 3 times as long; each step takes at least 0.02 s to compute"
	assert_same_training plain slow
	run -0 python3 -c 'import sys; print(float(sys.argv[1]) >= 0.6)' "$(seconds slow)"
	assert_output True
}

@test "a stop does not wait for a sleeping rank" {
	local status=0

	./dstrain run recipe.yaml --run-dir run --set transport=inproc --set fault.compute=1h \
		>out 2>said 3>&- &
	orchestrator=$!
	wait_for 60 grep -q "2 ranks, " said
	kill -INT "$orchestrator"
	wait "$orchestrator" || status=$?
	assert_equal "$status" 130
}

@test "a wrong gradient harms a strategy that is not robust" {
	train --run-dir plain "${few[@]}"
	for kind in sign_flip noise scale constant; do
		run train --run-dir "$kind" "${few[@]}" --set fault.rank=1 --set "fault.kind=$kind"
		assert_output --partial "gradients of rank 1 are corrupted ($kind)"
		if [ "$status" -eq 0 ]; then
			refute diff <(losses plain) <(losses "$kind")
		else
			assert_output --partial "loss became NaN or infinite at step"
		fi
	done
	run train --run-dir nan "${few[@]}" --set fault.rank=1 --set fault.kind=nan
	assert_failure 1
	assert_output --partial "NaN or infinite at step"
}

shares() { # RUN: of the latest checkpoint
	python3 -c 'import json, struct, sys
data = open(sys.argv[1], "rb").read()
length = struct.unpack("<Q", data[:8])[0]
begin, end = json.loads(data[8:8 + length])["shares"]["data_offsets"]
print(*(int(x) for x in struct.unpack("<%df" % ((end - begin) // 4), data[8 + length:][begin:end])))' \
		"$(find "$1/checkpoints" -name rank-0.safetensors | sort -V | tail -n 1)"
}

@test "a slow rank gets a smaller share of the batch, and the result is unchanged" {
	local with=(--hosts local:4 --set transport=inproc --set train.steps=16 --set checkpoint.every=10)
	local slow=(--set train.share=measured --set fault.compute=20ms
		--set fault.straggle.permanent=2 --set fault.straggle.factor=4)

	train --run-dir equal "${with[@]}"
	train --run-dir run "${with[@]}" "${slow[@]}"
	run -0 shares run
	python3 -c 'import sys
shares = [int(x) for x in sys.argv[1].split()]
assert len(shares) == 4 and sum(shares) == 64 and 2 * shares[2] < min(shares[:2] + shares[3:]), shares' \
		"$output"
	# The mean weight of all ranks after every step: the same as a sum of gradients.
	train --run-dir weights "${with[@]}" "${slow[@]}" --set sync=ds_sync --set sync.radix=4
	python3 - <<-'END'
		import json
		runs = ("equal", "run", "weights")
		one, *others = [[json.loads(line) for line in open(run + "/metrics.jsonl")] for run in runs]
		for other in others:
		    for a, b in zip(one, other, strict=True):
		        assert abs(a["loss"] - b["loss"]) < 1e-4 * a["loss"], (a, b)
	END
	cp -r run whole
	rm -r run/checkpoints/step-16
	./dstrain resume run --set fault.straggle.permanent=0
	assert_equal "$(shares run)" "$(shares whole)"
	assert_same_training whole run
}

# Two of seven ranks are wrong, in every way, and each rule bears a way or more.
@test "robust aggregation trains where a sum does not" {
	local with=(--hosts local:7 --set transport=inproc --set train.steps=60 --set train.batch=448
		--set "fault.rank=[1, 5]")
	local kind rule

	while read -r kind rule; do
		run train --run-dir "$kind-$rule" "${with[@]}" --set "fault.kind=$kind" --json --quiet \
			--set sync.strategy=robust --set sync.tolerate=2 --set "sync.rule=$rule"
		assert_success
		run -0 accuracy "$kind-$rule"
		assert [ "$output" -ge 70 ]
	done <<-'END'
		sign_flip trimmed_mean
		noise median
		scale multi_krum
		constant majority
		nan trimmed_mean
		nan krum
	END
	run -0 train --run-dir bsp "${with[@]}" --set fault.kind=sign_flip
	run -0 accuracy bsp
	assert [ "$output" -lt 50 ]
}

@test "without options robust aggregation bears a liar, and says where it cannot" {
	train --hosts local:5 --set transport=inproc --set train.steps=60 --set train.batch=320 \
		--set fault.rank=2 --set fault.kind=sign_flip --set sync=robust
	run -0 accuracy run
	assert [ "$output" -ge 70 ]
	run train --run-dir pair --hosts local:2 --set train.steps=1 --set sync=robust
	assert_success
	assert_output --partial "sync.strategy=robust: too few ranks (2) to detect Byzantine gradients; sync.rule=trimmed_mean needs at least 3"
	run train --run-dir sorted --hosts local:4 --set train.steps=1 --set sync=robust --set data.shard=by_label
	assert_success
	assert_output --partial "honest ranks with rare classes are treated as Byzantine; set sync.tolerate=0"
}

@test "a rule says how many ranks it needs" {
	run train --hosts local:4 --set sync=robust --set sync.tolerate=2
	assert_failure 1
	assert_output --partial "sync.tolerate: aggregation rule 'trimmed_mean' needs 5 ranks to tolerate 2 Byzantine (faulty) ranks, but the run has only 4"
	run train --run-dir other --set sync=robust --set compress=int8
	assert_failure 2
	assert_output --partial "compress.scheme: sync.strategy 'robust' does not support compression"
}

@test "a rank that computes for longer than transport.timeout is waited for, and named" {
	run train --set train.steps=1 --set transport.timeout=1s --set fault.compute=1s \
		--set fault.straggle.permanent=1 --set fault.straggle.factor=6
	assert_success
	assert_output --regexp 'waiting for rank 1 \(local\), which has been in step 1 for [0-9]+ s'
}
