"""The algorithms of the collectives. The worker sums float32 tensors and broadcasts; the other
collectives consist of direct exchanges between the members, and of reductions by PyTorch."""

from __future__ import annotations

import contextlib
import struct
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import torch

from ._group_channel import BARRIER, BROADCAST, EXCHANGE, SUM, TRANSFER, Channel, assign, size_of

PIECE = 32 << 20  # larger tensors are reduced and broadcast in pieces, to bound the buffer
SMALL = 32 << 10  # up to this many bytes per rank, one exchange of whole tensors is faster than two
ALIGNMENT = 64
REDUCTIONS = {"SUM": torch.add, "PRODUCT": torch.mul, "MIN": torch.minimum, "MAX": torch.maximum,
              "BAND": torch.bitwise_and, "BOR": torch.bitwise_or, "BXOR": torch.bitwise_xor}

Parts = Sequence[Sequence[Any]]  # the tensors for, or from, each member


@contextlib.contextmanager
def flattened(tensor: Any) -> Iterator[Any]:
    """Yields the tensor as a vector, and copies changes back if that is not a view."""
    flat = tensor.detach().contiguous().view(-1)
    yield flat
    if not tensor.is_contiguous():
        assign(tensor, flat.view(tensor.shape))


def fold(parts: Sequence[Any], operation: str) -> Any:
    """Reduces tensors from left to right. Overwrites and returns the first one."""
    total = parts[0]
    if total.is_floating_point() and total.element_size() == 1:  # float8 has no arithmetic
        return fold([part.float() for part in parts], operation).to(total.dtype)
    for part in parts[1:]:
        REDUCTIONS[operation](total, part, out=total)
    return total


class Collective:
    """One collective among `ranks`, which may take several requests to the worker."""

    def __init__(self, channel: Channel, ranks: Sequence[int], rank: int, number: int,
                 tick: Callable[[], None]) -> None:
        self._channel, self._ranks, self._number, self._tick = channel, ranks, number, tick
        self._index, self._count = ranks.index(rank), len(ranks)

    def among(self, ranks: Sequence[int]) -> Collective:
        return Collective(self._channel, ranks, self._ranks[self._index], self._number, self._tick)

    def _request(self, kind: int, size: int = 0, root: int = 0, total: int = 0) -> None:
        self._channel.request(kind, struct.pack(f"<{self._count}I", *self._ranks), peer=root,
                              number=self._number, size=size, total=total, tick=self._tick)

    def _move(self, outputs: Parts, inputs: Parts) -> list[list[int]]:
        """Sends the inputs, and returns where in the buffer the data for each output is."""
        end = 0

        def allocate(tensor: Any) -> int:
            nonlocal end
            start, end = end, end + -(-size_of(tensor) // ALIGNMENT) * ALIGNMENT
            return start

        distinct = {id(tensor): tensor for part in inputs for tensor in part}
        sources = {key: allocate(tensor) for key, tensor in distinct.items()}
        offsets = [[allocate(tensor) for tensor in part] if i != self._index
                   else [sources[id(tensor)] for tensor in inputs[i]]
                   for i, part in enumerate(outputs)]
        self._channel.reserve(end)
        for key, tensor in distinct.items():
            self._channel.put(sources[key], tensor)
        # Each rank starts with its successor, so that no rank is the target of all at once.
        others = [(self._index + step) % self._count for step in range(1, self._count)]
        transfers = [TRANSFER.pack(0, self._ranks[i], offset, size_of(tensor))
                     for i in reversed(others) for offset, tensor in zip(offsets[i], outputs[i])]
        transfers += [TRANSFER.pack(1, self._ranks[i], sources[id(tensor)], size_of(tensor))
                      for i in others for tensor in inputs[i]]
        self._channel.request(EXCHANGE, b"".join(transfers), number=self._number, tick=self._tick)
        return offsets

    def exchange(self, outputs: Parts, inputs: Parts) -> None:
        """Sends inputs[i] to member i, and receives outputs[i] from it."""
        for offsets, part in zip(self._move(outputs, inputs), outputs):
            for offset, tensor in zip(offsets, part):
                self._channel.get(offset, tensor)

    def reduce_scatter(self, inputs: Sequence[Any], operation: str) -> Any:
        """Returns the reduction of this member's inputs, which is valid until the next request."""
        own = inputs[self._index]
        offsets = self._move([[own]] * self._count, [[tensor] for tensor in inputs])
        return fold([self._channel.view(offset, own) for offset, in offsets], operation)

    def allreduce(self, tensor: Any, operation: str) -> None:
        size = size_of(tensor)
        if self._count == 1:
            return
        if size > PIECE:
            with flattened(tensor) as flat:
                for piece in flat.split(PIECE // tensor.element_size()):
                    self.allreduce(piece, operation)
        elif size and tensor.dtype == torch.float32 and operation == "SUM":
            self._channel.reserve(size)
            self._channel.put(0, tensor)
            self._request(SUM, size)
            self._channel.get(0, tensor)
        elif size <= SMALL or self._count == 2:  # two ranks send the same bytes either way
            assign(tensor, self.reduce_scatter([tensor] * self._count, operation))
        else:
            with flattened(tensor) as flat:
                slices = flat.tensor_split(self._count)
                own = self.reduce_scatter(slices, operation).clone()
                self.exchange([[part] for part in slices], [[own]] * self._count)

    def allreduce_sparse(self, tensor: Any) -> Any:
        """Returns the coalesced sum. Like gloo, gathers the entries of all members."""
        own = tensor.detach().coalesce()
        counts = torch.zeros(self._count, dtype=torch.int64, device="cpu")
        self.exchange([[count] for count in counts],
                      [[counts.new_tensor(own._nnz())]] * self._count)
        indices, values = own.indices(), own.values()
        parts = [[indices.new_empty(len(indices), count), values.new_empty(count, *values.shape[1:])]
                 for count in counts.tolist()]
        self.exchange(parts, [[indices, values]] * self._count)
        return torch.sparse_coo_tensor(torch.cat([part[0] for part in parts], 1),
                                       torch.cat([part[1] for part in parts]), own.shape,
                                       device=own.device).coalesce()

    def broadcast(self, tensor: Any, root: int, total: int = 0) -> None:
        size = size_of(tensor)
        if size > PIECE:
            with flattened(tensor) as flat:
                for piece in flat.split(PIECE // tensor.element_size()):
                    self.broadcast(piece, root, size)
        elif self._count > 1:
            self._channel.reserve(size)
            if self._index == root:
                self._channel.put(0, tensor)
            self._request(BROADCAST, size, root, total or size)
            if self._index != root:
                self._channel.get(0, tensor)

    def barrier(self) -> None:
        self._request(BARRIER)
