"""Allocates DDP's buckets in memory that the worker maps, so that it sums them without copies.

A bucket is shared from its creation and never moves, so pointers to it stay valid. The memory lasts
until its last tensor is freed. It is a memfd, which needs no space in /dev/shm.
"""

from __future__ import annotations

import contextlib
import weakref
from collections.abc import Callable, Sequence
from typing import Any

import torch
from torch import Tensor
from torch._C._distributed_c10d import Reducer
from torch.utils._python_dispatch import TorchDispatchMode

from .._patch import intercept, untraced
from .arenas import Arena, live_arenas, new_arena
from .channel import Channel, aligned, is_plain, size_of

ARENAS = 16  # each takes three descriptors and a thread; further models are copied


class Allocator(TorchDispatchMode):
    """Places the float32 vectors that PyTorch allocates in a new arena of `size` bytes."""

    def __init__(self, parent: Channel, size: int) -> None:
        super().__init__()  # type: ignore[no-untyped-call]
        self._parent = parent
        self._size = size
        self._used = 0
        self._arena: Arena | None = None

    def __torch_dispatch__(self, function: Callable[..., Tensor], types: Sequence[type],
                           args: Any = (), kwargs: Any = None) -> Tensor:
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
        offset = self._used
        self._used = self._used + aligned(size_of(result))
        return torch.frombuffer(self._arena, dtype=result.dtype, count=len(result), offset=offset)


def install(parent: Channel, is_remote: Callable[[object], bool]) -> None:
    """Wraps the two methods that allocate buckets, for the groups that `is_remote` accepts."""
    sizes: weakref.WeakKeyDictionary[Reducer, int] = weakref.WeakKeyDictionary()  # until rebuilt

    def allocator(size: int) -> Allocator | contextlib.nullcontext[None]:
        return Allocator(parent, size) if size else contextlib.nullcontext()

    def create(call: Callable[..., None], reducer: Reducer, *args: Any, **options: Any) -> None:
        weights = args[0] if any(map(is_remote, args)) else ()
        size = sum(aligned(size_of(weight)) for weight in weights
                   if weight.is_cpu and weight.dtype == torch.float32)
        with allocator(size):
            call(reducer, *args, **options)
        sizes[reducer] = size

    def rebuild(call: Callable[..., bool], reducer: Reducer) -> bool:
        with allocator(sizes.get(reducer, 0)):
            rebuilt = call(reducer)
        if rebuilt:
            sizes.pop(reducer, None)
        return rebuilt

    intercept((Reducer, "__init__"), untraced(create))
    intercept((Reducer, "_rebuild_buckets"), untraced(rebuild))
