#!/usr/bin/env bats
# dstrain's torch.distributed process group. PYTHON selects an interpreter with another PyTorch.
# Slow: each test starts PyTorch on several ranks.
# bats file_tags=long

load ../../support/dstrain
load ../../support/lean

setup_file() {
	lean_torch
}

setup() {
	dstrain_setup
	python=${PYTHON:-/usr/bin/python3}
}

group() { # FLAGS: runs train.py
	printf 'model: {script: train.py, python: %s}\n' "$python" >recipe.yaml
	./dstrain run recipe.yaml --quiet "$@"
}

@test "every collective, message and failure behaves alike on one host and between hosts" {
	printf 'nic: 10gbit\nhosts: 2\noverrides: {h1: {slots: 2}}\n' >net.yaml
	cp "$REPO/tests/fixtures/scripts/group_checks.py" train.py
	group --run-dir host --hosts local:3
	group --run-dir hosts --emulate net.yaml
	for dir in host hosts; do
		assert_equal "$(cat "$dir"/logs/rank-*.log | grep -o exit_early | wc -l)" 3
	done
}

@test "DistributedDataParallel and other libraries compute the same bits as with gloo" {
	cp "$REPO/tests/fixtures/scripts/group_calls.py" train.py
	group --run-dir ours --hosts local:2
	group --run-dir workers --hosts local:2 --set transport.shared_memory=no
	./dstrain run --launch --quiet --run-dir gloo --hosts local:2 -- "$python" train.py
	for rank in 0 1; do
		assert_equal "$(grep -c ^result "ours/logs/rank-$rank.log")" 12
		assert_equal "$(grep ^result "ours/logs/rank-$rank.log")" "$(grep ^result "gloo/logs/rank-$rank.log")"
		assert_equal "$(grep ^result "workers/logs/rank-$rank.log")" "$(grep ^result "gloo/logs/rank-$rank.log")"
	done
}

@test "DDP's buckets are summed in place between hosts, and are freed with their last tensor" {
	cp "$REPO/tests/fixtures/scripts/group_buckets.py" train.py
	group --run-dir run --hosts local:2 --set transport.shared_memory=no
	assert_equal "$(cat run/logs/rank-*.log | grep -c '^passed')" 2
}

@test "bytes_sent counts a bfloat16 allreduce as two bytes per element, sent twice" {
	cat >train.py <<-'END'
		import torch
		import dstrain

		dstrain.init_process_group()
		torch.distributed.all_reduce(torch.ones(3_000_000, dtype=torch.bfloat16))
	END
	group --run-dir run --hosts local:3
	sent=$(grep -oP '"bytes_sent": \K[0-9]+' run/result.json)
	assert [ "$sent" -ge 24000000 ] # each of three ranks sends 2 * 2/3 of 6 MB
	assert [ "$sent" -lt 25000000 ]
}

@test "frameworks see all ranks, and none trains alone unnoticed" {
	cat >setup_ranks.py <<-'END'
		import os
		from dstrain import init_process_group

		def join():
		    names = "RANK", "WORLD_SIZE", "LOCAL_RANK", "LOCAL_WORLD_SIZE"
		    early = [os.environ.get(name) for name in names]
		    init_process_group()
		    print(*early, os.environ["ACCELERATE_USE_CPU"], os.environ["TORCHELASTIC_RUN_ID"])
	END
	cat >train.py <<-'END'
		import torch
		import torch.distributed as dist
		import setup_ranks

		setup_ranks.join()
		weight = torch.nn.Parameter(torch.ones(100))
		optimizer = torch.optim.SGD([weight], lr=1, momentum=0.5)
		dist.broadcast(weight, 0)
		for step in range(3):
		    optimizer.zero_grad()
		    weight.sum().backward()
		    optimizer.step()
		    dist.all_reduce(torch.ones(2))  # metrics
	END
	run group --run-dir run --hosts local:2
	assert_failure
	assert_output --partial "the 2 ranks trained independently"
	for rank in 0 1; do
		run -0 cat "run/logs/rank-$rank.log"
		assert_line "$rank 2 0 1 true dstrain"
	done
	printf 'import torch.distributed as dist\ndist.init_process_group("gloo")\n' >train.py
	run group --run-dir unchanged --hosts local:2
	assert_failure
	assert_output --partial "call dstrain.init_process_group() instead of PyTorch's"
}

@test "a script that does not create a process group does not get torchrun's variables" {
	printf '%s\n' 'import os, sys, dstrain  # not dstrain.init_process_group()' \
		'sys.exit(str(os.environ.get("WORLD_SIZE")))' >train.py
	run group --run-dir run --hosts local:1
	assert_failure
	assert_output --partial "the script exited: None"
}

@test "without a GPU, a launched program is told to use the CPU, unless the user has chosen" {
	local check='import os, sys; assert os.environ["ACCELERATE_USE_CPU"] == sys.argv[1]'
	[[ -e /dev/nvidiactl || -e /dev/kfd || -e /dev/dri/renderD128 ]] ||
		./dstrain run --launch --quiet --run-dir run -- python3 -c "$check" true
	ACCELERATE_USE_CPU=no ./dstrain run --launch --quiet --run-dir own -- python3 -c "$check" no
}

@test "a long-running launched program is not reported as initialising" {
	run ./dstrain run --launch --run-dir run -- sleep 36
	assert_success
	refute_output --partial "has been initialising"
}
