"""PyTorch's own NCCL groups, which carry CUDA tensors for dstrain's groups."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import timedelta
from typing import NamedTuple

import torch
import torch.distributed as dist
from torch.distributed import distributed_c10d as c10d

from .work import Job, Lane


class Communicator(NamedTuple):
    """PyTorch 1.13 can neither change a group's timeout nor abort it."""

    group: dist.ProcessGroup
    least_timeout: timedelta = timedelta(0)

    def set_timeout(self, timeout: timedelta) -> None:
        timeout = max(timeout, self.least_timeout)
        if hasattr(self.group, "set_timeout"):
            self.group.set_timeout(timeout)
        elif hasattr(c10d, "_set_pg_timeout"):
            c10d._set_pg_timeout(timeout, self.group)

    def abort(self) -> None:
        if hasattr(self.group, "abort"):
            self.group.abort()
        elif hasattr(self.group, "_get_backend"):
            backend = self.group._get_backend(torch.device("cuda"))
            if hasattr(backend, "abort"):
                backend.abort()


def abort_all(communicators: Iterable[Communicator]) -> None:
    """Aborts them concurrently, because an abort can wait for another communicator's kernels."""
    jobs = [Job(communicator.abort, ()) for communicator in communicators]
    for job in jobs:
        Lane().submit(job)
    for job in jobs:
        job.wait()
