"""An ordinary DDP script for tests/bench/unattended: unattended_train.py STEPS SAVE_EVERY"""

import os
import sys

import torch
import torch.distributed as dist
from torch import nn

steps, save_every = map(int, sys.argv[1:])
dist.init_process_group("gloo")
torch.manual_seed(0)
teacher = torch.randn(784, 10)
model = nn.Sequential(nn.Linear(784, 256), nn.ReLU(), nn.Linear(256, 10))
ddp = nn.parallel.DistributedDataParallel(model)
optimizer = torch.optim.SGD(ddp.parameters(), lr=0.01, momentum=0.9)
torch.manual_seed(1 + dist.get_rank())

for step in range(1, steps + 1):
    inputs = torch.randn(32, 784)
    optimizer.zero_grad()
    nn.functional.cross_entropy(ddp(inputs), (inputs @ teacher).argmax(1)).backward()
    optimizer.step()
    if step % save_every == 0 and dist.get_rank() == 0:
        state = {"step": step, "model": model.state_dict(), "optimizer": optimizer.state_dict()}
        torch.save(state, "checkpoint.new")
        os.replace("checkpoint.new", "checkpoint.pt")

if dist.get_rank() == 0:
    torch.save(model.state_dict(), "model.pt")
dist.destroy_process_group()
