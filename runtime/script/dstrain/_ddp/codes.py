"""Quantises gradients or changes of weights on the device that holds them, so that only codes leave
it. runtime/exchange/offload.h is the other end."""

from __future__ import annotations

import itertools
import os
import struct
from collections.abc import Iterator

import torch
from torch import Tensor

from .._messages import DdpRange, DdpStep
from .slices import Indexed

GRID = 512  # CODER_GRID
CHUNK = 1 << 22  # elements that are coded at a time, which limits temporary memory
NORM = 4  # bytes
FETCH, ENCODE, ADD = range(3)  # enum offload_action
LAYOUT = struct.Struct("<6Q")  # offload.layout

Packed = list[tuple[int, Tensor, Tensor]]  # indices, tensors, and their parts of a vector


def spans_of(request: DdpRange, views: list[Tensor]) -> dict[int, slice]:
    """Returns the elements of each tensor that lie in the range, if there are any."""
    spans = {}
    start = request.offset
    for i, view in enumerate(views):
        span = slice(max(start, 0), min(start + request.count, view.numel()))
        if span.start < span.stop:
            spans[i] = span
        start -= view.numel()
    return spans


def add(tensor: Tensor, operand: Tensor, span: slice, sign: int = 1) -> None:
    """Adds elements of a host's tensor, of which the device holds one chunk at a time."""
    dense = tensor.contiguous()
    for own, other in zip(*(t.view(-1)[span].split(CHUNK) for t in (dense, operand))):
        own.add_(other.to(own.device, non_blocking=True), alpha=sign)
    if dense is not tensor:
        tensor.copy_(dense)


def sample(tensors: Indexed, spacing: int, samples: Tensor) -> None:
    """Copies evenly spaced elements, which end with the last one."""
    found = []
    at = (sum(tensor.numel() for _, tensor in tensors) - 1) % spacing
    for _, tensor in tensors:
        if at < tensor.numel():
            found.append(tensor.reshape(-1)[at::spacing].to(torch.float32, copy=True))
        at = (at - tensor.numel()) % spacing
    if found:
        samples.copy_(torch.cat(found))


class Levels:
    """The format of runtime/compress/core/levels.h. Each block is a row of bytes: its norm, then
    codes of `width` bits with the sign in the top bit. No operation waits for the device."""

    def __init__(self, width: int, block: int, device: torch.device) -> None:
        self.width = width
        self.block = block
        self.row = NORM + block * width // 8
        self._most = (1 << width - 1) - 1
        # All ranks must decode the same values, and a GPU divides by a constant inexactly.
        sizes = torch.arange(self._most + 1, dtype=torch.float32, device="cpu") / self._most
        self._table = torch.cat([sizes, -sizes]).to(device)
        # Packing closes the gaps between the 8 codes of a word: in pairs, fours, then all eight.
        self._merges = [(lane, bits, sum((1 << bits) - 1 << at for at in range(0, 64, 2 * lane)))
                        for lane in (8, 16, 32) if (bits := lane * width // 8) < lane]

    def encode(self, values: Tensor, generator: torch.Generator, nearest: bool = False) -> Tensor:
        """Rounds at random, without bias. An overflow shows in the norm of its block. `nearest`
        scales each block to minimise its error, as in runtime/exchange/exchange_difference.c."""
        blocks = values.view(-1, self.block)
        sizes = blocks.abs()
        norms = sizes.amax(1, keepdim=True)
        levels = torch.empty_like(sizes).uniform_(generator=generator)
        levels.add_(sizes.div_(norms), alpha=self._most).nan_to_num_().clamp_(max=self._most)
        if nearest:
            both = sizes.nan_to_num_().mul_(levels.floor_()).sum(1, keepdim=True)
            norms *= self._most * both / levels.square().sum(1, keepdim=True).clamp_(min=1)
        codes = levels.to(torch.uint8).add_(blocks < 0, alpha=self._most + 1)
        words = codes.view(torch.int64)
        for lane, bits, mask in self._merges:
            words = words & mask | (words >> lane & mask) << bits
        packed = words.view(torch.uint8).view(len(blocks), -1, 8)[:, :, : self.width]
        return torch.cat([norms.view(torch.uint8), packed.flatten(1)], 1)

    def decode(self, rows: Tensor) -> Tensor:
        norms = rows[:, :NORM].clone(memory_format=torch.contiguous_format).view(torch.float32)
        packed = rows[:, NORM:].reshape(-1, self.width)
        words = torch.nn.functional.pad(packed, (0, 8 - self.width)).view(torch.int64)
        for lane, bits, mask in reversed(self._merges):
            words = words & mask | (words >> bits & mask) << lane
        values = self._table.index_select(0, words.view(torch.uint8).view(-1).int())
        return values.view(len(rows), -1).mul_(norms).view(-1)


class Codes:
    """The shared memory of a `struct offload`, from `step` on. `views` hold the operands."""

    def __init__(self, memory: Tensor, step: DdpStep, views: list[Tensor],
                 device: torch.device) -> None:
        width, block, term_width, term_block, terms, _ = LAYOUT.unpack(step.text)
        seed = step.index << 16 | int(os.environ["RANK"])  # the ranks' errors must be independent
        self._generator = torch.Generator(device).manual_seed(seed)
        self._device = device
        self._views = views
        self._own = Levels(width, block, self._device)
        self._term = Levels(term_width, term_block, self._device)
        self._starts = [0, *itertools.accumulate(v.numel() + -v.numel() % GRID for v in views)]
        own = self._starts[-1] // block * self._own.row
        size = own + terms * self._starts[-1] // term_block * self._term.row
        self.memory = memory.view(torch.uint8)[:size]
        self._sent = self.memory[:own].view(-1, self._own.row)
        self._terms = self.memory[own:].view(terms, self._starts[-1] // term_block, self._term.row)

    def _runs(self, tensors: Indexed) -> Iterator[tuple[int, Tensor, Packed]]:
        """Groups consecutive tensors. Yields a group's start, a padded vector of zeros for it, and
        each tensor with its index and its part of that vector."""
        starts = self._starts
        runs: list[Indexed] = []
        for i, tensor in sorted(tensors, key=lambda item: item[0]):
            if not runs or runs[-1][-1][0] != i - 1 or (
                    starts[i + 1] - starts[runs[-1][0][0]] > CHUNK):
                runs.append([])
            runs[-1].append((i, tensor))
        for run in runs:
            start, end = starts[run[0][0]], starts[run[-1][0] + 1]
            flat = torch.zeros(end - start, dtype=torch.float32, device=self._device)
            yield start, flat, [(i, t, flat[starts[i] - start :][: t.numel()].view(t.shape))
                                for i, t in run]

    def send(self, tensors: Indexed, factor: float, spans: dict[int, slice] | None = None) -> None:
        """With `spans`, encodes only those elements, as differences from the operands."""
        for start, flat, run in self._runs(tensors):
            for i, tensor, part in run:
                part.copy_(tensor)
                if spans:
                    add(part, self._views[i], spans[i], -1)
            if spans:
                first = spans[run[0][0]].start
                last = run[-1][0]
                end = self._starts[last] - start + spans[last].stop
                start += first
                flat = flat[first : end + -end % GRID]
            for at in range(0, len(flat), CHUNK):
                values = flat[at : at + CHUNK].mul_(factor)
                rows = self._own.encode(values, self._generator, nearest=bool(spans))
                self._sent[(start + at) // self._own.block :][: len(rows)].copy_(
                    rows, non_blocking=True)

    def receive(self, gradients: Indexed, factor: float) -> None:
        """Adds the terms in the same order as a worker, which gives the same bits."""
        block = self._term.block
        for start, flat, run in self._runs(gradients):
            for at, term in itertools.product(range(0, len(flat), CHUNK), self._terms):
                total = flat[at : at + CHUNK]
                rows = term[(start + at) // block :][: len(total) // block]
                total += self._term.decode(rows.to(self._device, non_blocking=True))
            flat *= factor
            for _, tensor, part in run:
                tensor.copy_(part)
