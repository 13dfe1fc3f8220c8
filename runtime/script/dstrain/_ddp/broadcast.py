"""Omits from DistributedDataParallel's initial broadcast the tensors that all ranks already have,
such as pretrained or seeded weights."""

from __future__ import annotations

import ctypes
import hashlib
import struct
from collections.abc import Callable
from typing import Any

import torch
import torch.distributed as dist
from torch import Tensor

from .._group.process_group import carries_between_hosts
from .._patch import intercept
from .._torch import private
from .._torch.tensors import is_plain

CHUNK = 1 << 22  # elements copied from a GPU at a time


def fingerprint(tensor: Tensor, rank: int) -> tuple[int, ...]:
    """Returns a 128-bit hash. For a tensor whose bytes cannot be read, it differs on each rank."""
    if not is_plain(tensor):
        return rank, 0
    if not tensor.numel():
        return 0, 0
    digest = hashlib.sha256()
    for chunk in tensor.reshape(-1).split(CHUNK):
        chunk = chunk.resolve_conj().resolve_neg().cpu().contiguous()
        size = chunk.numel() * chunk.element_size()
        digest.update((ctypes.c_char * size).from_address(chunk.data_ptr()))
    return struct.unpack_from("<2q", digest.digest())


def differing(group: dist.ProcessGroup, tensors: list[Tensor]) -> list[Tensor]:
    """Finds the largest and the smallest hash of each tensor with a single collective."""
    own = torch.tensor([fingerprint(tensor, group.rank()) for tensor in tensors], device="cpu")
    extremes = torch.stack([own, ~own])
    dist.all_reduce(extremes, dist.ReduceOp.MAX, group)
    unequal = (extremes[0] != ~extremes[1]).any(1).tolist()
    return [tensor for tensor, differs in zip(tensors, unequal) if differs]


def _broadcast(call: Callable[..., None], /, process_group: dist.ProcessGroup,
               module_states: list[Tensor], *args: Any, **options: Any) -> None:
    if module_states and carries_between_hosts(process_group):
        module_states = differing(process_group, module_states)
    call(process_group, module_states, *args, **options)


def install() -> None:
    if not private.problem("broadcast"):
        intercept("torch.distributed.utils._sync_params_and_buffers", _broadcast, aliases=False)
