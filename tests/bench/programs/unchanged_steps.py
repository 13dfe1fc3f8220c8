"""An ordinary DistributedDataParallel script for tests/bench/unchanged. It does not import dstrain.

It trains each model named in its arguments on random data. Rank 0 prints a line of JSON for each,
with the time at which its first step ended and the mean duration of its steps after a warm-up.
"""

from __future__ import annotations

import json
import sys
import time

import torch
import torch.distributed as dist
from torch import nn
from torch.nn.parallel import DistributedDataParallel

WARMUP = 3  # DDP rebuilds its buckets in the second step
Workload = tuple[nn.Module, type[torch.optim.Optimizer], tuple[int, ...], int]  # input shape, steps


def tiny() -> Workload:
    return nn.Linear(784, 10), torch.optim.SGD, (128, 784), 400


def transformer() -> Workload:
    layers = [nn.TransformerEncoderLayer(512, 8, 2048, 0, batch_first=True) for _ in range(3)]
    return nn.Sequential(*layers), torch.optim.AdamW, (2, 64, 512), 6


def wide() -> Workload:
    return nn.Sequential(*(nn.Linear(1024, 1024) for _ in range(8))), torch.optim.SGD, (1, 1024), 12


def train(name: str) -> None:
    module, optimizer_class, shape, steps = MODELS[name]()
    model, inputs = DistributedDataParallel(module), torch.randn(shape)
    optimizer = optimizer_class(model.parameters(), lr=1e-4)
    for step in range(WARMUP + steps):
        if step == 1:
            first = time.time()
        if step == WARMUP:
            start = time.perf_counter()
        optimizer.zero_grad()
        (model(inputs) - 1).square().mean().backward()
        optimizer.step()
    step_s = (time.perf_counter() - start) / steps
    count = sum(parameter.numel() for parameter in model.parameters())
    if dist.get_rank() == 0:
        print("result", json.dumps({"time": first, "parameters": count, "step_s": step_s}))


MODELS = {"tiny": tiny, "transformer": transformer, "wide": wide}
torch.set_num_threads(1)
dist.init_process_group("gloo")
torch.manual_seed(dist.get_rank())
for argument in sys.argv[1:]:
    train(argument)
dist.destroy_process_group()
