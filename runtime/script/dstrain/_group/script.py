"""dstrain.init_process_group, for a model.script that uses torch.distributed."""

from __future__ import annotations

import atexit
import os
import socket
import sys
from collections.abc import Iterator
from typing import Any

import torch
import torch.distributed as dist
from torch._C._distributed_c10d import HashStore
from torch.optim import Optimizer
from torch.optim import optimizer as optimizers

from .. import _connection
from .._connection import Link, notify
from .._messages import Failed, Initial, Leave, Memory
from .._patch import patch
from . import process_group
from .usage import usage
from .variables import set_variables

ALONE_STEPS = 1000  # more steps than any local SGD period
METRICS = 16  # up to this many elements per step are taken to be metrics


class Updates:
    """Detects ranks that update their weights without exchanging gradients or weights.

    Ranks count as synchronised once they send a message, or exchange a tenth as many elements as
    they have parameters between two updates, or exchange more than a few metrics in most steps.
    """

    def __init__(self, world: int) -> None:
        self._world = world
        self._synchronised = world == 1
        self._steps = self._busy_steps = self._elements = self._parameters = 0

    def note_collective(self, method: str, elements: int) -> None:
        self._synchronised |= method in ("send", "recv", "recv_anysource")
        if self._steps or method != "broadcast":  # ignores the initial weights
            self._elements += elements

    def _end_step(self) -> None:
        enough = min(self._parameters, max(self._parameters // 10, METRICS + 1))
        self._synchronised |= self._elements >= enough > 0
        if self._elements > METRICS:
            self._busy_steps += 1
        self._elements = 0

    def note_update(self, optimizer: Optimizer) -> None:
        if self._synchronised:
            return
        self._parameters = sum(p.numel() for group in optimizer.param_groups
                               for p in group["params"] if p.grad is not None) or self._parameters
        self._end_step()
        self._steps += 1
        if self._steps == ALONE_STEPS + 1 and (problem := self.problem()):
            raise RuntimeError(problem)

    def problem(self) -> str:
        self._end_step()
        if self._synchronised or not self._steps or self._busy_steps > max(self._steps // 2, 1):
            return ""
        return (f"the {self._world} ranks trained independently and never exchanged gradients or "
                "weights; wrap the model in DistributedDataParallel, or give Lightning's Trainer "
                f"strategy='ddp', devices=1, num_nodes={self._world}")

    def watch(self) -> None:
        def zero_grad(optimizer: Optimizer, *args: Any, **options: Any) -> Iterator[None]:
            if optimizer.state:  # it has updated weights
                self.note_update(optimizer)
            yield

        usage.listener = self.note_collective
        if hasattr(optimizers, "register_optimizer_step_pre_hook"):  # since PyTorch 2.0
            optimizers.register_optimizer_step_pre_hook(lambda which, *_: self.note_update(which))
        else:
            patch(Optimizer, "zero_grad", zero_grad)


def _leave(link: Link, updates: Updates, pid: int) -> None:
    if pid == os.getpid():
        process_group.close()
        problem = updates.problem()
        link.send(Failed(problem.encode()) if problem else Leave())


def _join(link: Link) -> None:
    link.join({"group": True, "tensors": [("group", False, [1])],
               "software": f"Python {sys.version.split()[0]}, PyTorch {torch.__version__}"}, Memory)
    link.send(Initial())
    process_group.connect(socket.socket(fileno=link.receive_descriptor()))  # waits for all ranks
    set_variables()
    if not torch.cuda.is_available():  # otherwise Accelerate ignores the other ranks
        os.environ.setdefault("ACCELERATE_USE_CPU", "true")
    updates = Updates(int(os.environ["WORLD_SIZE"]))
    updates.watch()
    atexit.register(_leave, link, updates, os.getpid())


def init_process_group(backend: str | None = None, **options: Any) -> None:
    if "DSTRAIN_WORKER" in os.environ:  # model.command has already redirected PyTorch
        process_group.init(backend or "gloo", **options)
        return
    if _connection.current is None:
        notify("not started by `dstrain run`; training in one process")
        dist.init_process_group("gloo", store=HashStore(), rank=0, world_size=1)
        return
    if not usage.listener:  # a script may destroy its group and create another
        _join(_connection.current)
    process_group.init(backend or "gloo", **options)
