#!/usr/bin/env bats
# dstrain.init_process_group: what Accelerate, Transformers and Lightning need to find the other ranks.
# bats file_tags=long

load ../support/dstrain
load ../support/lean
eval "dstrain_$(declare -f setup)"

setup_file() {
	lean_torch
}

setup() {
	dstrain_setup
	export XDG_CACHE_HOME=$BATS_FILE_TMPDIR/cache
}

@test "frameworks see all ranks, and none trains alone unnoticed" {
	cat >train.py <<-'END'
		import os
		import torch
		import torch.distributed as dist
		import dstrain

		dstrain.init_process_group()
		weight = torch.nn.Parameter(torch.ones(2))
		optimizer = torch.optim.SGD([weight], lr=1)
		try:
		    for _ in range(1002):
		        optimizer.zero_grad()
		        weight.sum().backward()
		        optimizer.step()
		except RuntimeError as error:
		    print(error)
		names = "RANK", "WORLD_SIZE", "LOCAL_RANK", "LOCAL_WORLD_SIZE", "ACCELERATE_USE_CPU"
		print(*(os.environ.get(name) for name in names))
		everyone = torch.empty(2, 1, dtype=torch.int64)
		dist.all_gather_into_tensor(everyone, torch.tensor([dist.get_rank()]), dist.new_group(backend="gloo"))
		optimizer.zero_grad()
		print(everyone.tolist())
		total, parts = torch.tensor([1.0 + dist.get_rank()]), [torch.empty(1), torch.empty(1)]
		dist.gather(total, parts if dist.get_rank() == 0 else None)
		dist.reduce(total, 0)
		names = [None, None]
		dist.gather_object(str(dist.get_rank()), names if dist.get_rank() == 0 else None)
		if dist.get_rank() == 0:
		    print(total.item(), [part.item() for part in parts], names)
		try:
		    dist.scatter(total, None)
		except RuntimeError as error:
		    print(error)
	END
	printf 'hosts: local:2\nmodel: {script: train.py, python: /usr/bin/python3}\n' >recipe.yaml
	./dstrain run recipe.yaml --quiet --run-dir run
	for rank in 0 1; do
		run cat "run/logs/rank-$rank.log"
		assert_line --index 0 --partial "the 2 ranks trained independently"
		assert_line --index 1 "$rank 2 0 1 true"
		assert_line --index 2 "[[0], [1]]"
		assert_line --partial "dstrain's process group does not support scatter; run the script with"
	done
	grep -qxF "3.0 [1.0, 2.0] ['0', '1']" run/logs/rank-0.log
	sed -i '/1002/s/1002/3/; /^names/,$d' train.py
	run ./dstrain run recipe.yaml --quiet --run-dir short
	assert_failure
	assert_output --partial "the 2 ranks trained independently"
	printf 'import torch.distributed as dist\ndist.init_process_group("gloo")\n' >train.py
	run ./dstrain run recipe.yaml --quiet --run-dir unchanged
	assert_failure
	assert_output --partial "call dstrain.init_process_group() instead of PyTorch's"
}

@test "a launched program is told to use processors where there is no GPU, unless the user chose" {
	local check='import os, sys; assert os.environ["ACCELERATE_USE_CPU"] == sys.argv[1]'
	[[ -e /dev/nvidiactl || -e /dev/kfd || -e /dev/dri/renderD128 ]] ||
		./dstrain run --launch --quiet --run-dir run -- python3 -c "$check" true
	ACCELERATE_USE_CPU=no ./dstrain run --launch --quiet --run-dir own -- python3 -c "$check" no
}

@test "a launched program that runs for long is not said to get ready" {
	run ./dstrain run --launch --run-dir run -- sleep 36
	assert_success
	refute_output --partial "has been initialising"
}
