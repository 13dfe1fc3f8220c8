"""Allocates DDP's buckets in memory that the worker maps, so that it sums them without copies.

A bucket is shared from its creation and never moves, so pointers to it stay valid. The memory lasts
until its last tensor is freed. It is a memfd, which needs no space in /dev/shm.
"""

from __future__ import annotations

import contextlib
import weakref
from collections.abc import Callable
from typing import Any

import torch
from torch.utils._python_dispatch import TorchDispatchMode

from .._torch.tensors import untraced
from .arenas import Arena, live_arenas, new_arena
from .channel import Channel, aligned, is_plain, size_of

ARENAS = 16  # each takes three descriptors and a thread; further models are copied


class Allocator(TorchDispatchMode):
    """Places the float32 vectors that PyTorch allocates in a new arena of `size` bytes."""

    def __init__(self, parent: Channel, size: int) -> None:
        super().__init__()
        self._parent, self._size, self._used = parent, size, 0
        self._arena: Arena | None = None

    def __torch_dispatch__(self, function: Any, types: Any, args: Any = (),
                           kwargs: Any = None) -> Any:
        result = function(*args, **(kwargs or {}))
        if (function is not torch.ops.aten.empty.memory_format or not is_plain(result)
                or result.dtype != torch.float32 or result.dim() != 1
                or not 0 < size_of(result) <= self._size - self._used):
            return result
        if self._arena is None and len(live_arenas()) < ARENAS:
            with contextlib.suppress(OSError, RuntimeError):  # out of descriptors or addresses
                self._arena = new_arena(self._parent, self._size)
        if self._arena is None:
            return result
        offset, self._used = self._used, self._used + aligned(size_of(result))
        return torch.frombuffer(self._arena, dtype=result.dtype, count=len(result), offset=offset)


def install(parent: Channel, is_remote: Callable[[object], bool]) -> None:
    """Wraps the two methods that allocate buckets, for the groups that `is_remote` accepts."""
    native: Any = torch.distributed.Reducer
    create, rebuild = native.__init__, native._rebuild_buckets
    sizes: weakref.WeakKeyDictionary[Any, int] = weakref.WeakKeyDictionary()  # until the rebuild

    def allocator(size: int) -> Any:
        return Allocator(parent, size) if size else contextlib.nullcontext()

    def create_shared(reducer: Any, *args: Any, **options: Any) -> None:
        weights = args[0] if any(map(is_remote, args)) else ()
        size = sum(aligned(size_of(weight)) for weight in weights
                   if weight.is_cpu and weight.dtype == torch.float32)
        with allocator(size):
            create(reducer, *args, **options)
        sizes[reducer] = size

    def rebuild_shared(reducer: Any) -> Any:
        with allocator(sizes.get(reducer, 0)):
            rebuilt = rebuild(reducer)
        if rebuilt:
            sizes.pop(reducer, None)
        return rebuilt

    native.__init__, native._rebuild_buckets = untraced(create_shared), untraced(rebuild_shared)
