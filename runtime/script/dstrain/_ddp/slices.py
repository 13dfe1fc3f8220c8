"""Makes the ranks of a host one replica. They average their gradients by NCCL in every step, and
each passes one slice of the model to its worker; see runtime/worker/rank_slices.h."""

from __future__ import annotations

from collections.abc import Sequence

import torch
from torch import Tensor
from torch.distributed import ProcessGroup

from .._group import process_group
from .._group.island import LEAST, Island

GRAIN = 8  # a tensor stays whole if so many of its size fit in a slice

Indexed = list[tuple[int, Tensor]]  # tensors with their indices in the model, or in a slice
Rows = dict[int, tuple[slice, ...]]  # a part of each tensor; () selects all of it


def cut(shapes: Sequence[torch.Size], count: int) -> tuple[list[Rows], list[int]]:
    """Returns each slice's rows by tensor, and its size. Slices have parts of all layers, so that
    all workers begin early in the backward pass."""
    slices: list[Rows] = [{} for _ in range(count)]
    sizes = [0] * count
    total = sum(shape.numel() for shape in shapes)
    for i, shape in enumerate(shapes):
        rows = shape[0] if shape else 0
        order = sorted(range(count), key=sizes.__getitem__)
        if rows < count or shape.numel() * GRAIN * count <= total:
            slices[order[0]][i] = ()
            sizes[order[0]] += shape.numel()
            continue
        for k, which in enumerate(reversed(order)):
            start, end = k * rows // count, (k + 1) * rows // count
            slices[which][i] = (slice(start, end),)
            sizes[which] += (end - start) * shape.numel() // rows
    return slices, sizes


class Slices:
    """Without a device, this rank is a replica by itself, and its slice is the whole model."""

    def __init__(self, shapes: Sequence[torch.Size], device: torch.device | None = None) -> None:
        mail = process_group.mail()
        ranks = range(len(mail.hosts)) if device else [mail.rank]
        self._device = device
        self._island = Island(ranks, mail.rank, mail.hosts)
        self._island.devices = (device.type,) if device else ()
        for count in range(self._island.fewest, 0, -1):
            self._slices, sizes = cut(shapes, count)
            if min(sizes) >= LEAST:
                break
        self.count = len(self._slices)
        index = self._island.index
        self.rows = self._slices[index] if index < self.count else {}  # of this rank, by tensor
        self._indices = {i: position for position, i in enumerate(self.rows)}
        self.ranks = len(self._island.here)  # of this replica

    def own(self, tensors: Indexed) -> Indexed:
        """Takes tensors with their indices in the model. Returns this rank's parts of them, with
        their indices in its slice."""
        return [(self._indices[i], tensor[self.rows[i]]) for i, tensor in tensors if i in self.rows]

    def _connect(self) -> ProcessGroup:
        """The script may have replaced its process group, which destroys all NCCL groups."""
        group = self._island.local = process_group.host_group(self._device)
        if not group:
            raise RuntimeError("the script no longer has a process group with the nccl backend")
        return group

    def average(self, buffer: Tensor) -> None:
        if self.ranks > 1:
            self._connect().allreduce([buffer.div_(self.ranks)]).wait()

    def share(self, tensors: Indexed) -> None:
        """Completes tensors of which each rank has its own parts."""
        if self.ranks > 1:
            self._connect()
            self._island.share(
                None, [[t[rows[i]] for i, t in tensors if i in rows] for rows in self._slices])

    def copy_first(self, tensors: Sequence[Tensor]) -> None:
        """Gives all ranks of the host the values of its first."""
        if self.ranks > 1:
            self._connect()
            self._island.share(None, [tensors])

    def broadcast(self, *numbers: int) -> Sequence[int]:
        """Returns the first rank's numbers, if the host has ranks that carry no slice."""
        if self.ranks == self.count:
            return numbers
        tensor = torch.tensor(numbers, dtype=torch.int64, device=self._device)
        self.copy_first([tensor])
        return tensor.tolist()
