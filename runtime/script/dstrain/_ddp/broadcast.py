"""Omits from DistributedDataParallel's initial broadcast the tensors that all ranks already have,
such as pretrained or seeded weights."""

from __future__ import annotations

import ctypes
import functools
import hashlib
import struct
from typing import Any

from .._group.process_group import carries_between_hosts

CHUNK = 1 << 22  # elements copied from a GPU at a time


def fingerprint(tensor: Any, rank: int) -> tuple[int, ...]:
    """Returns a 128-bit hash. For a tensor whose bytes cannot be read, it differs on each rank."""
    import torch

    if (type(tensor) is not torch.Tensor or tensor.layout != torch.strided or tensor.is_meta
            or tensor.is_quantized):
        return rank, 0
    digest = hashlib.sha256()
    for chunk in tensor.reshape(-1).split(CHUNK) if tensor.numel() else ():
        chunk = chunk.resolve_conj().resolve_neg().cpu().contiguous()
        size = chunk.numel() * chunk.element_size()
        digest.update((ctypes.c_char * size).from_address(chunk.data_ptr()))
    return struct.unpack_from("<2q", digest.digest())


def differing(group: Any, tensors: list[Any]) -> list[Any]:
    """Finds the largest and the smallest hash of each tensor with a single collective."""
    import torch
    import torch.distributed as dist

    own = torch.tensor([fingerprint(tensor, group.rank()) for tensor in tensors], device="cpu")
    extremes = torch.stack([own, ~own])
    dist.all_reduce(extremes, dist.ReduceOp.MAX, group)
    unequal = (extremes[0] != ~extremes[1]).any(1).tolist()
    return [tensor for tensor, differs in zip(tensors, unequal) if differs]


def install() -> None:
    import torch.distributed.utils as utils

    original: Any = getattr(utils, "_sync_params_and_buffers", None)
    if not original:
        return

    @functools.wraps(original)
    def broadcast(process_group: Any, module_states: list[Any], *args: Any, **options: Any) -> Any:
        if module_states and carries_between_hosts(process_group):
            module_states = differing(process_group, module_states)
        return original(process_group, module_states, *args, **options)

    utils._sync_params_and_buffers = broadcast
