"""Runs unchanged.py on CPUs through the code for GPUs, with mock CUDA streams. Ranks 0 and 1 form a
host, whose NCCL group is an ordinary subgroup."""
import contextlib
import os
import runpy
import sys
import types

import torch
import torch.distributed as dist

from dstrain import _ddp_exchange, _process_group


class Stream:
    """Its events complete only when they are awaited."""

    def __init__(self, device=None):
        self.device = device

    def wait_stream(self, other):
        pass

    def synchronize(self):
        pass

    def record_event(self):
        return types.SimpleNamespace(query=lambda: False, synchronize=lambda: None)


def host_group():
    group = dist.new_group([0, 1])
    return group if dist.get_rank() < 2 else None


torch.cuda.Stream = torch.cuda.current_stream = Stream
torch.cuda.stream = lambda stream: contextlib.nullcontext()
torch.cuda.get_device_name = lambda device=None: "mock GPU"
_ddp_exchange.pin = lambda tensor: True
_ddp_exchange.Tensors.on_gpu = True
_process_group.host_group = host_group
sys.argv[0] = os.path.join(os.path.dirname(__file__), "unchanged.py")
runpy.run_path(sys.argv[0], run_name="__main__")
