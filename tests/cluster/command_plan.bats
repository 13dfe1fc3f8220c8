#!/usr/bin/env bats
# `dstrain run -- COMMAND` with a plan, on hosts over SSH.

load ../support/lab
load ../support/lean

setup_file() {
	lab_up four
}

@test "links are measured without the script, which then trains in the planned groups" {
	lean_torch_on_hosts
	cat >train.py <<-'END'
		import torch, torch.distributed as dist
		print("started")
		dist.init_process_group("gloo")
		model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(300, 200))
		optimizer = torch.optim.AdamW(model.parameters())
		for step in range(6):
		    optimizer.zero_grad()
		    model(torch.randn(8, 300)).square().mean().backward()
		    optimizer.step()
	END
	run user run --hosts hosts.yaml --run-dir run --set sync=ds_sync --set plan.probe_seconds=2s \
		-- /usr/bin/python3 train.py
	assert_success
	assert_output --regexp 'measured the links between 4 hosts.*4 processes.*60200 parameters.*plan: ds_sync'
	assert_equal "$(cat run/logs/rank-*.log | grep -cx started)" 4
	assert [ -s run/plan.json -a -s run/links.json -a -s run/checkpoints/step-6/model.safetensors ]
}
