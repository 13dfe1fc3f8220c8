"""The host's memory: activations stay in it, and unused copies of a large model do not."""

from __future__ import annotations

import contextlib
import ctypes
import mmap
import os
import tempfile
from collections.abc import Iterable, Sequence

import torch
from torch import Tensor

LARGE = 1 << 22  # elements
M_TRIM_THRESHOLD, M_MMAP_THRESHOLD = -1, -3


def keep_heap() -> None:
    """glibc would return the activations' pages after each step. The page faults then fall on the
    forward pass of the rank with the most rows, which appears slower than it is."""
    is_tuned = any(name.startswith(("MALLOC_", "GLIBC_TUNABLES")) for name in os.environ)
    if not is_tuned and (mallopt := getattr(ctypes.CDLL(None), "mallopt", None)):
        mallopt(M_MMAP_THRESHOLD, 32 << 20)  # where the default ends up
        mallopt(M_TRIM_THRESHOLD, 512 << 20)


def split(floats: Tensor, shapes: Sequence[torch.Size]) -> list[Tensor]:
    counts = [shape.numel() for shape in shapes]
    return [part.view(shape) for part, shape in zip(floats[: sum(counts)].split(counts), shapes)]


def spooled(shapes: Sequence[torch.Size], dtype: torch.dtype = torch.float32) -> list[Tensor]:
    """Returns zeros. If they are large, they map an unnamed file in dstrain's cache, so that the
    kernel can evict them."""
    count = sum(shape.numel() for shape in shapes)
    if count >= LARGE:
        cache = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
        with contextlib.suppress(OSError), tempfile.TemporaryFile(dir=f"{cache}/dstrain") as file:
            size = count * torch.empty(0, dtype=dtype, device="cpu").element_size()
            os.posix_fallocate(file.fileno(), 0, size)  # or a full disk would raise SIGBUS
            return split(torch.frombuffer(mmap.mmap(file.fileno(), 0), dtype=dtype), shapes)
    return split(torch.zeros(count, dtype=dtype, device="cpu"), shapes)


def spool(tensors: Iterable[tuple[int, Tensor]]) -> dict[int, Tensor]:
    """Returns copies, by index."""
    found = dict(tensors)
    for dtype in {tensor.dtype for tensor in found.values()}:
        indices = [i for i, tensor in found.items() if tensor.dtype == dtype]
        for i, copy in zip(indices, spooled([found[i].shape for i in indices], dtype)):
            found[i] = copy.copy_(found[i])
    return found
