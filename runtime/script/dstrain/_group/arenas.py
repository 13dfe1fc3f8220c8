"""Memory that the worker maps, and in which it sums tensors in place."""

from __future__ import annotations

import contextlib
import ctypes
import mmap
import os
import threading
import weakref
from collections.abc import Iterator

from torch import Tensor

from .channel import Channel, is_plain, size_of

MAP_FIXED = 0x10
_mmap = ctypes.CDLL(None).mmap


class Arena(mmap.mmap):
    """The buckets of one model. Their tensors own it, and the worker unmaps it with the channel."""

    channel: Channel
    lock: threading.Lock  # held during a request, and forever after one has failed
    descriptor: int
    address: int


_arenas: list[weakref.ref[Arena]] = []


def new_arena(parent: Channel, size: int) -> Arena:
    channel = parent.open(ticks=True)
    descriptor = channel.allocate(size)
    os.set_inheritable(descriptor, False)
    weakref.finalize(channel, os.close, descriptor).atexit = False
    arena = Arena(descriptor, 0)
    arena.channel = channel
    arena.lock = threading.Lock()
    arena.descriptor = descriptor
    arena.address = ctypes.addressof(ctypes.c_char.from_buffer(arena))
    _arenas[:] = [*(ref for ref in _arenas if ref() is not None), weakref.ref(arena)]
    return arena


def live_arenas() -> list[Arena]:
    return [arena for arena in [ref() for ref in _arenas[:]] if arena is not None]


def _make_private() -> None:
    """Keeps a forked child's writes from the parent's gradients."""
    for arena in live_arenas():
        _mmap(ctypes.c_void_p(arena.address), ctypes.c_size_t(len(arena)),
              mmap.PROT_READ | mmap.PROT_WRITE, mmap.MAP_PRIVATE | MAP_FIXED, arena.descriptor,
              ctypes.c_long(0))


os.register_at_fork(after_in_child=_make_private)


@contextlib.contextmanager
def shared(tensor: Tensor) -> Iterator[tuple[Channel | None, int]]:
    """Yields an idle channel whose memory contains the tensor, or None, and the tensor's offset."""
    for arena in live_arenas():
        if not is_plain(tensor):
            break
        offset = tensor.data_ptr() - arena.address
        if 0 <= offset <= len(arena) - size_of(tensor) and arena.lock.acquire(blocking=False):
            yield arena.channel, offset
            arena.lock.release()
            return
    yield None, 0
