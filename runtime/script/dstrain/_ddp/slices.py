"""Makes the ranks of a host one replica. They average their gradients by NCCL in every step, and
each passes one slice of the model to its worker; see runtime/worker/rank_slices.h."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from .._connection import SIGNAL_S
from .._group import process_group

GRAIN = 8  # a tensor stays whole if so many of its size fit in a slice


def cut(shapes: Sequence[Any], count: int) -> tuple[list[dict[int, Any]], list[int]]:
    """Returns each slice's rows by tensor, and its size. Slices have parts of all layers, so that
    all workers begin early in the backward pass."""
    slices: list[dict[int, Any]] = [{} for _ in range(count)]
    sizes, total = [0] * count, sum(shape.numel() for shape in shapes)
    for i, shape in enumerate(shapes):
        rows = shape[0] if shape else 0
        order = sorted(range(count), key=sizes.__getitem__)
        if rows < count or shape.numel() * GRAIN * count <= total:
            slices[order[0]][i] = ...
            sizes[order[0]] += shape.numel()
            continue
        for k, which in enumerate(reversed(order)):
            start, end = k * rows // count, (k + 1) * rows // count
            slices[which][i] = slice(start, end)
            sizes[which] += (end - start) * shape.numel() // rows
    return slices, sizes


class Slices:
    """Without a device, this rank is a replica by itself, and its slice is the whole model."""

    def __init__(self, shapes: Sequence[Any], device: Any = None) -> None:
        from .._group.island import LEAST, Island

        mail = process_group.mail()
        ranks = range(len(mail.hosts)) if device else [mail.rank]
        self._island, self._device = Island(ranks, mail.rank, mail.hosts), device
        self._island.devices = (device.type,) if device else ()
        for count in range(self._island.fewest, 0, -1):
            self._slices, sizes = cut(shapes, count)
            if min(sizes) >= LEAST:
                break
        self.count, index = len(self._slices), self._island.index
        self.rows = self._slices[index] if index < self.count else {}  # of this rank, by tensor
        self._places = {i: place for place, i in enumerate(self.rows)}
        self.ranks = len(self._island.here)  # of this replica

    def own(self, tensors: Iterable[tuple[int, Any]]) -> list[tuple[int, Any]]:
        """Takes tensors with their indices in the model. Returns this rank's parts of them, with
        their indices in its slice."""
        return [(self._places[i], tensor[self.rows[i]]) for i, tensor in tensors if i in self.rows]

    def _on_host(self, action: Callable[[Any], Any]) -> None:
        """The script may have replaced its process group, which destroys all NCCL groups."""
        if self.ranks == 1:
            return
        self._island.local = process_group.host_group(self._device)
        try:
            if not self._island.local:
                raise RuntimeError("the script no longer has a process group with the nccl backend")
            action(self._island)
        except RuntimeError:
            time.sleep(SIGNAL_S)  # in a stop, the script must get its KeyboardInterrupt first
            raise

    def average(self, buffer: Any) -> None:
        self._on_host(lambda host: host.local.allreduce([buffer.div_(self.ranks)]).wait())

    def share(self, tensors: Sequence[tuple[int, Any]]) -> None:
        """Completes tensors of which each rank has its own parts."""
        self._on_host(lambda host: host.share(
            None, [[t[rows[i]] for i, t in tensors if i in rows] for rows in self._slices]))

    def copy_first(self, tensors: Sequence[Any]) -> None:
        """Gives all ranks of the host the values of its first."""
        self._on_host(lambda host: host.share(None, [tensors]))

    def tell(self, *numbers: int) -> Sequence[int]:
        """Returns the first rank's numbers, if the host has ranks that carry no slice."""
        import torch

        if self.ranks == self.count:
            return numbers
        tensor = torch.tensor(numbers, dtype=torch.int64, device=self._device)
        self.copy_first([tensor])
        told: list[int] = tensor.tolist()
        return told
