#!/usr/bin/env bats
# The state that all ranks of a strategy share survives a change of ranks.
# shellcheck disable=SC2154 # set by dstrain.bash

load ../../support/dstrain

# Prints the checksum of an array of the strategy, which must not be all zeros.
array() { # FILE NAME
	python3 - "$@" <<-'END'
		import hashlib, json, struct, sys
		data = open(sys.argv[1], "rb").read()
		start = 8 + struct.unpack("<Q", data[:8])[0]
		begin, end = json.loads(data[8:start])["sync." + sys.argv[2]]["data_offsets"]
		assert any(data[start + begin:start + end])
		print(hashlib.sha256(data[start + begin:start + end]).hexdigest())
	END
}

# Step 9 ends no round, so it leaves the array unchanged.
survives() { # NAME FLAGS...
	local before

	rm -rf run
	train --quiet --set train.steps=8 --set sync.period=4 "${@:2}"
	before=$(array run/checkpoints/step-8/rank-0.safetensors "$1")
	run -0 ./dstrain resume run --hosts local:3 --set train.steps=9
	assert_equal "$(array run/checkpoints/step-9/rank-2.safetensors "$1")" "$before"
}

@test "resume on other ranks keeps the shared state" {
	survives velocity --set sync.strategy=diloco
	survives velocity --set sync.strategy=diloco --set sync.fragments=2 --set sync.delay=1
	survives generator --set sync.strategy=fedgen
	survives first --set sync.strategy=fedchain --set sync.switch=1
	refute_output --partial warning
	run -0 ./dstrain resume run --hosts local:2 --set train.steps=10 --set sync=diloco
	assert_output --partial "the checkpoint has no state for this sync strategy"
}

@test "the outer momentum survives a change of layout and of replicas" {
	cat >recipe.yaml <<-END
		hosts: local:4
		data: {format: text, train: $REPO/LICENSE, context: 8, test_share: 0.05}
		model: {preset: gpt, layers: 2, width: 16, heads: 2}
		train: {batch: 12, threads: 1, eval_every: 0}
		sync: {strategy: diloco, period: 16, fragments: 2}
		parallel: {tensor: 2}
	END
	train --quiet --set train.steps=16
	before=$(array run/checkpoints/step-16/rank-0.safetensors velocity)
	./dstrain resume run -q --hosts local:4 --set train.steps=17 --set parallel.tensor=1 --set parallel.stages=2
	./dstrain resume run -q --hosts local:3 --set train.steps=18 --set parallel.stages=1 --set 'parallel.blocks=[]'
	assert_equal "$(array run/checkpoints/step-18/rank-2.safetensors velocity)" "$before"
}

@test "the outer momentum survives a resize, a lost worker, and a stop while the run waits" {
	train --quiet --set train.steps=8 --set sync.strategy=diloco --set sync.period=4
	before=$(array run/checkpoints/step-8/rank-0.safetensors velocity)
	./dstrain resume run --hosts local:2 --ranks 2..3 "${endless[@]}" --set checkpoint.every=0 \
		--set sync.period=1000000 2>said 3>&- &
	orchestrator=$!
	wait_for 60 has_steps run 10
	./dstrain resize run --hosts local:3 --ranks 3..3
	wait_for 60 has_views run 2
	kill -9 "$(worker_of 0)"
	wait_for 60 has_views run 3
	kill_until_waiting 1
	./dstrain stop run
	wait "$orchestrator" || true
	assert_equal "$(array "$(newest run)/shared.safetensors" velocity)" "$before"
	./dstrain resume run -q --hosts local:2 --set train.steps=$(($(member run checkpoint_step) + 1))
	assert_equal "$(array "$(newest run)/rank-1.safetensors" velocity)" "$before"
}
