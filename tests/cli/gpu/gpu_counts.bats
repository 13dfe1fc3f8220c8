#!/usr/bin/env bats
# The work in a steady-state step of a small GPT, as tests/bench/gpu counts it.

load ../../support/dstrain

@test "a GPT step copies only its batch and scalars, uses tensor cores, and captures no graph" {
	DSTRAIN=$PWD/dstrain "$REPO/tests/bench/gpu" --json --only recompute --vocabulary 5003 --set model.layers=2 \
		--set model.width=512 --set model.heads=8 --set data.context=256 --set train.batch=12 >counts
	python3 - <<-'END'
		import json

		tokens, width = 12 * 256, 512
		matrices = 2 * 12 * width**2 + 5003 * width
		steps = [json.loads(line) for line in open("counts")]
		assert len(steps) == 2
		for step in steps:
		    print(step)
		    assert 8 * tokens <= step["uploaded"] <= 8 * tokens + 1024  # inputs and targets
		    assert step["downloaded"] <= 1024  # the loss, and the norm of each group of tensors
		    assert step["aligned"] >= 0.95
		    assert step["captures"] == 0 and step["graphs"] > 0
		    # Check the counters themselves: 6 FLOPs per weight and token, or 8 with recomputation.
		    assert 6 <= step["flops"] / (matrices * tokens) < 9
		    # Adam reads 4 floats per weight and writes 3.
		    assert 27 < step["traffic"]["gpu_adam"] / matrices < 32
	END
}
