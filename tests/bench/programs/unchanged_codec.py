"""A DDP script for `tests/bench/unchanged --powersgd`, whose gradients cost almost nothing.

usage: unchanged_codec.py PID METHOD...

A method is plain, none (no exchange) or hook:RANK. For each, rank 0 prints the median CPU
time per step and rank of all descendants of PID, which include the launcher and its workers.
"""

from __future__ import annotations

import ctypes
import json
import statistics
import sys
import time

import psutil
import torch
import torch.distributed as dist
from torch import nn
from torch.distributed.algorithms.ddp_comm_hooks import debugging_hooks, powerSGD_hook
from torch.nn.parallel import DistributedDataParallel

WARMUP, STEPS = 4, 15
M_TRIM_THRESHOLD, M_MMAP_MAX = -1, -4


class Block(nn.Module):
    """The parameters of a block of GPT-2. Their gradients are new slices of noise in each step."""

    def __init__(self) -> None:
        super().__init__()
        self.layer = nn.TransformerEncoderLayer(768, 12, 3072)

    def forward(self, noise: torch.Tensor) -> torch.Tensor:
        return sum(p.flatten() @ noise[: p.numel()] for p in self.parameters())


def cpu_seconds(pids: list[int]) -> float:
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)  # see clock_getcpuclockid(3)


def train(method: str) -> None:
    model = DistributedDataParallel(Block(), bucket_cap_mb=1024)  # the hook needs one with gloo
    kind, _, rank = method.partition(":")
    if kind == "none":
        model.register_comm_hook(None, debugging_hooks.noop_hook)
    if rank:
        state = powerSGD_hook.PowerSGDState(None, int(rank), start_powerSGD_iter=2)
        model.register_comm_hook(state, powerSGD_hook.powerSGD_hook)
    optimizer = torch.optim.SGD(model.parameters(), lr=1e-4)
    noise = torch.randn(3_000_000)
    pids = [child.pid for child in psutil.Process(int(sys.argv[1])).children(recursive=True)]
    times = []
    for step in range(WARMUP + STEPS):
        before = cpu_seconds(pids)
        optimizer.zero_grad()
        model(noise[10_000 * step :]).backward()
        optimizer.step()
        times.append((cpu_seconds(pids) - before) / dist.get_world_size())
    dist.barrier()  # a process has no clock after its exit
    if dist.get_rank() == 0:
        result = {"time": time.time(), "method": method, "cpu_s": statistics.median(times[WARMUP:])}
        print("result", json.dumps(result), flush=True)


# Otherwise, the hook would spend much of its time on page faults in its temporary tensors.
ctypes.CDLL(None).mallopt(M_MMAP_MAX, 0)
ctypes.CDLL(None).mallopt(M_TRIM_THRESHOLD, 1 << 30)
torch.set_num_threads(1)
dist.init_process_group("gloo")
torch.manual_seed(dist.get_rank())
for argument in sys.argv[2:]:
    train(argument)
dist.destroy_process_group()
