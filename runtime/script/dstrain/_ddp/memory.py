"""Keeps copies of a large model out of the host's memory while nothing uses them."""

from __future__ import annotations

import contextlib
import mmap
import os
import tempfile
from collections.abc import Iterable, Sequence

import torch
from torch import Tensor

LARGE = 1 << 22  # elements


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
