"""The algorithms of the collectives. The worker sums float32 tensors and broadcasts; the other
collectives consist of direct exchanges between the members, and of reductions by PyTorch."""

from __future__ import annotations

import contextlib
import functools
import json
import struct
from collections.abc import Callable, Iterator, Sequence
from typing import Any, TypeVar

import torch
from torch import Tensor

from .arenas import shared
from .channel import (
    BARRIER,
    BROADCAST,
    EXCHANGE,
    SUM,
    TRANSFER,
    Buffer,
    Channel,
    aligned,
    assign,
    is_plain,
    size_of,
)

SMALL = 32 << 10  # up to this many bytes per rank, one exchange of whole tensors is faster than two
VALUE = struct.Struct("<Q504s")  # the length of a JSON value, and its first bytes
INVARIANTS = "check_sparse_tensor_invariants"  # versions that have it warn unless told
REDUCTIONS: dict[str, Callable[..., Tensor]] = {
    "SUM": torch.add, "PRODUCT": torch.mul, "MIN": torch.minimum, "MAX": torch.maximum,
    "BAND": torch.bitwise_and, "BOR": torch.bitwise_or, "BXOR": torch.bitwise_xor}

Value = TypeVar("Value")
Parts = Sequence[Sequence[Tensor]]  # the tensors for, or from, each member
Places = list[tuple[Buffer, int]]  # a buffer and an offset for each member


@contextlib.contextmanager
def flattened(tensor: Tensor) -> Iterator[Tensor]:
    """Yields the tensor as a vector, and copies changes back if that is not a view."""
    flat = tensor.detach().contiguous().as_strided([tensor.numel()], [1])  # even for one element
    yield flat
    if not tensor.is_contiguous():
        assign(tensor, flat.view(tensor.shape))


def fold(output: Tensor, parts: Sequence[Tensor], operation: str) -> None:
    """Reduces tensors from left to right. Only the first may share memory with the output."""
    total = parts[0]
    if total.is_floating_point() and total.element_size() == 1:  # float8 has no arithmetic
        total, *parts = (part.float() for part in parts)
    elif len(parts) > 1 and is_plain(output) and not output.is_inference():
        result = output.data.view(total.shape)
        for part in parts[1:]:
            total = REDUCTIONS[operation](total, part, out=result)
        return
    else:
        parts = parts[1:]
    assign(output, functools.reduce(REDUCTIONS[operation], parts, total).reshape(output.shape))


def _offsets(start: int, part: Sequence[Tensor]) -> Iterator[tuple[int, Tensor]]:
    for tensor in part:
        yield start, tensor
        start += aligned(size_of(tensor))


def length_of(part: Sequence[Tensor]) -> int:
    """Returns the length of a message with these tensors."""
    return sum(aligned(size_of(tensor)) for tensor in part[:-1]) + size_of(part[-1]) if part else 0


def lay_out(parts: Parts, end: int = 0) -> tuple[list[tuple[int, int]], int]:
    """Returns the offset and length of each part in a buffer, and the end of the last. A part that
    is listed several times has only one place."""
    spans: dict[int, tuple[int, int]] = {}
    for part in parts:
        if id(part) not in spans:
            spans[id(part)] = end, length_of(part)
            end += aligned(spans[id(part)][1])
    return [spans[id(part)] for part in parts], end


class Collective:
    """One collective among `ranks`, which may take several requests to the worker."""

    piece = 32 << 20  # larger tensors are reduced and broadcast in pieces, to bound the buffer
    worker_sums = True

    def __init__(self, channel: Channel, ranks: Sequence[int], rank: int, number: int,
                 tick: Callable[[], None]) -> None:
        self._channel = channel
        self.ranks = ranks
        self._number = number
        self._tick = tick
        self.index = ranks.index(rank)
        self.count = len(ranks)
        self.direct_bytes = 0  # sent without the worker
        self.missed: set[int] | None = None  # if set, collects lost ranks instead of failing
        self.notes: list[str] = []  # how the result makes up for lost ranks

    def among(self, ranks: Sequence[int]) -> Collective:
        return Collective(self._channel, ranks, self.ranks[self.index], self._number, self._tick)

    def _request(self, kind: int, channel: Channel | None = None, **fields: Any) -> None:
        (channel or self._channel).request(kind, struct.pack(f"<{self.count}I", *self.ranks),
                                           number=self._number, tick=self._tick, **fields)

    @staticmethod
    def _put(buffer: Buffer, inputs: Parts, spans: list[tuple[int, int]]) -> None:
        for (start, _), part in dict(zip(spans, inputs)).items():
            for offset, tensor in _offsets(start, part):
                buffer.put(offset, tensor)

    def _move(self, outputs: Parts, inputs: Parts) -> Places:
        """Sends the inputs, and returns where the data for the outputs is until the next call."""
        index = self.index
        sent, end = lay_out(inputs)
        remote = [[] if i == index else list(part) for i, part in enumerate(outputs)]
        received, end = lay_out(remote, end)
        received[index] = sent[index]
        buffer = self._channel.reserve(end)
        self._put(buffer, inputs, sent)
        # Each rank starts with its successor, so that no rank is the target of all at once.
        others = [(index + step) % self.count for step in range(1, self.count)]
        transfers = [TRANSFER.pack(0, self.ranks[i], *received[i])
                     for i in reversed(others) if outputs[i]]
        transfers += [TRANSFER.pack(1, self.ranks[i], *sent[i]) for i in others if inputs[i]]
        missed = self._channel.request(EXCHANGE, b"".join(transfers), number=self._number,
                                       total=self.missed is not None, tick=self._tick)
        if self.missed is not None:
            self.missed.update(rank for rank, in struct.iter_unpack("<I", missed))
        return [(buffer, offset) for offset, _ in received]

    def exchange(self, outputs: Parts, inputs: Parts) -> None:
        """Sends inputs[i] to member i, and receives outputs[i] from it."""
        for (buffer, start), part in zip(self._move(outputs, inputs), outputs):
            for offset, tensor in _offsets(start, part):
                buffer.get(offset, tensor)

    @contextlib.contextmanager
    def gathering(self, outputs: Parts) -> Iterator[None]:
        """Encloses the exchanges that give this rank a part of each member."""
        yield

    def gather_bytes(self, own: bytes, lengths: Sequence[int]) -> list[bytearray]:
        buffers = [bytearray(length) for length in lengths]
        self.exchange([[torch.frombuffer(buffer, dtype=torch.uint8)] for buffer in buffers],
                      [[torch.frombuffer(bytearray(own), dtype=torch.uint8)]] * self.count)
        return buffers

    def gather_values(self, value: Value) -> list[Value | None]:
        """Returns each member's JSON value, or None for a lost one. Short values take a single
        exchange."""
        text = json.dumps(value).encode()
        heads = self.gather_bytes(VALUE.pack(len(text), text), [VALUE.size] * self.count)
        lengths, texts = zip(*map(VALUE.unpack, heads))
        whole = (self.gather_bytes(text, [max(length, 1) for length in lengths])
                 if max(lengths) > len(texts[0]) else texts)
        return [json.loads(part[:length]) if part[0] else None
                for part, length in zip(whole, lengths)]

    def reduce_scatter(self, output: Tensor, inputs: Parts, operation: str) -> None:
        """Each member gets the reduction of the inputs for it, which are one tensor each."""
        own = inputs[self.index]
        places = self._move([own] * self.count, inputs)
        fold(output, [buffer.view(offset, own[0]) for buffer, offset in places], operation)

    def _sum_copies(self, pieces: Sequence[Tensor]) -> None:
        """While the worker sums a piece in one half of the buffer, the other half is exchanged."""
        half = size_of(pieces[0])
        buffer = self._channel.reserve(sum(map(size_of, pieces[:2])))

        def stage(i: int) -> None:
            if i > 0:
                buffer.get((i - 1) % 2 * half, pieces[i - 1])
            if i + 1 < len(pieces):
                buffer.put((i + 1) % 2 * half, pieces[i + 1])

        stage(-1)
        for i, piece in enumerate(pieces):
            self._request(SUM, size=size_of(piece), total=i % 2 * half,
                          meanwhile=functools.partial(stage, i))
        stage(len(pieces))

    def _sum(self, pieces: Sequence[Tensor]) -> None:
        """Has the worker sum consecutive pieces of a tensor, in place if it maps them."""
        with shared(pieces[0]) as (channel, offset):
            if not channel:
                self._sum_copies(pieces)
                return
            for i, piece in enumerate(pieces):
                self._request(SUM, channel, size=size_of(piece), total=offset + i * self.piece)

    def reduce_by(self, reduce: Callable[[Collective, Tensor], None], tensor: Tensor,
                  operation: str) -> None:
        """Runs another algorithm for an allreduce, which consists of exchanges."""
        reduce(self, tensor)

    def allreduce(self, tensor: Tensor, operation: str) -> None:
        size = size_of(tensor)
        if self.count == 1:
            return
        by_worker = self.worker_sums and tensor.dtype == torch.float32 and operation == "SUM"
        if size > self.piece:
            with flattened(tensor) as flat:
                pieces = flat.split(self.piece // tensor.element_size())
                if by_worker:
                    self._sum(pieces)
                else:
                    for piece in pieces:
                        self.allreduce(piece, operation)
        elif by_worker and size:
            self._sum([tensor])
        elif size <= SMALL or self.count == 2:  # two ranks send the same bytes either way
            self.reduce_scatter(tensor, [[tensor]] * self.count, operation)
        else:
            with flattened(tensor) as flat:
                slices = [[part] for part in flat.tensor_split(self.count)]
                self.reduce_scatter(slices[self.index][0], slices, operation)
                self.exchange(slices, [slices[self.index]] * self.count)

    def allreduce_sparse(self, tensor: Tensor) -> Tensor:
        """Returns the coalesced sum. Like gloo, gathers the entries of all members."""
        own = tensor.detach().coalesce()
        counts = torch.zeros(self.count, dtype=torch.int64, device="cpu")
        self.exchange([[count] for count in counts],
                      [[counts.new_tensor(own._nnz())]] * self.count)
        indices = own.indices()
        values = own.values()
        parts = [[indices.new_empty(len(indices), n), values.new_empty(n, *values.shape[1:])]
                 for n in counts.tolist()]
        self.exchange(parts, [[indices, values]] * self.count)
        checks: Any = {"check_invariants": False} if hasattr(torch.sparse, INVARIANTS) else {}
        return torch.sparse_coo_tensor(torch.cat([part[0] for part in parts], 1),
                                       torch.cat([part[1] for part in parts]), own.shape,
                                       device=own.device, **checks).coalesce()

    def _broadcast(self, tensor: Tensor, root: int, total: int) -> None:
        buffer = self._channel.reserve(size_of(tensor))
        if self.index == root:
            buffer.put(0, tensor)
        self._request(BROADCAST, size=size_of(tensor), peer=root, total=total)
        if self.index != root:
            buffer.get(0, tensor)

    def broadcast(self, tensor: Tensor, root: int) -> None:
        size = size_of(tensor)
        if size < self.piece:
            self._broadcast(tensor, root, size)
            return
        step = self.piece // tensor.element_size()
        with flattened(tensor) as flat:
            for start in range(0, len(flat) + 1, step):  # a short last piece reveals a mismatch
                self._broadcast(flat[start : start + step], root, size)

    def barrier(self) -> None:
        self._request(BARRIER)
