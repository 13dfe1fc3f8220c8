"""An ordinary DistributedDataParallel script for tests/bench/unchanged. It does not import dstrain.

It connects to the socket in its argument. For each model that the benchmark names there, it takes a
turn of steps on random data, and replies with a line of JSON.
"""

from __future__ import annotations

import itertools
import json
import socket
import sys
import time
from collections.abc import Iterator

import torch
import torch.distributed as dist
from torch import nn
from torch.nn.parallel import DistributedDataParallel

WARMUP = 3  # DDP rebuilds its buckets in the second step
Workload = tuple[nn.Module, type[torch.optim.Optimizer], tuple[int, ...], int]  # input shape, steps


def tiny() -> Workload:
    return nn.Linear(784, 10), torch.optim.SGD, (128, 784), 60


def transformer() -> Workload:
    layers = [nn.TransformerEncoderLayer(512, 8, 2048, 0, batch_first=True) for _ in range(3)]
    return nn.Sequential(*layers), torch.optim.AdamW, (2, 64, 512), 1


def wide() -> Workload:
    return nn.Sequential(*(nn.Linear(1024, 1024) for _ in range(8))), torch.optim.SGD, (1, 1024), 3


def train(name: str) -> Iterator[dict[str, float]]:
    """Yields the time at which the first step ended, and the mean duration of a turn's steps."""
    module, optimizer_class, shape, steps = MODELS[name]()
    model, inputs = DistributedDataParallel(module), torch.randn(shape)
    optimizer = optimizer_class(model.parameters(), lr=1e-4)
    count = sum(parameter.numel() for parameter in model.parameters())

    def take(steps: int) -> None:
        for _ in range(steps):
            optimizer.zero_grad()
            (model(inputs) - 1).square().mean().backward()
            optimizer.step()

    take(1)
    first = time.time()
    take(WARMUP - 1)
    while True:
        take(1)  # TCP restarts slowly after a pause
        start = time.perf_counter()
        take(steps)
        yield {"time": first, "parameters": count, "step_s": (time.perf_counter() - start) / steps}


MODELS = {"tiny": tiny, "transformer": transformer, "wide": wide}
torch.set_num_threads(1)
dist.init_process_group("gloo")
torch.manual_seed(dist.get_rank())
with socket.socket(socket.AF_UNIX) as benchmark:
    benchmark.connect(sys.argv[1].removeprefix("unix:"))
    for line, turns in itertools.groupby(benchmark.makefile()):
        for _, result in zip(turns, train(line.strip())):
            benchmark.sendall(f"{json.dumps(result)}\n".encode())
dist.destroy_process_group()
