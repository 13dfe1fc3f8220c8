"""Quantises gradients and decodes their sum on the device that holds them, so that only codes are
copied. runtime/exchange/offload.h is the other end."""

from __future__ import annotations

import itertools
import os
import struct
from collections.abc import Iterator
from typing import Any

import torch

from ._messages import DdpStep

GRID = 512  # CODER_GRID
CHUNK = 1 << 22  # elements that are coded at a time, which limits temporary memory
NORM = 4  # bytes

Gradients = list[tuple[int, Any]]  # with their indices among the announced tensors


class Levels:
    """The format of runtime/compress/core/levels.h. Each block is a row of bytes: its norm, then
    codes of `width` bits with the sign in the top bit. No operation waits for the device."""

    def __init__(self, width: int, block: int, device: Any) -> None:
        self.width, self.block, self.row = width, block, NORM + block * width // 8
        self._most = (1 << width - 1) - 1
        # All ranks must decode the same values, and a GPU divides by a constant inexactly.
        sizes = torch.arange(self._most + 1, dtype=torch.float32, device="cpu") / self._most
        self._table = torch.cat([sizes, -sizes]).to(device)
        # Packing closes the gaps between the 8 codes of a word: in pairs, fours, then all eight.
        self._merges = [(lane, bits, sum((1 << bits) - 1 << at for at in range(0, 64, 2 * lane)))
                        for lane in (8, 16, 32) if (bits := lane * width // 8) < lane]

    def encode(self, values: Any, generator: Any) -> Any:
        """Rounds at random, without bias. An overflow shows in the norm of its block."""
        blocks = values.view(-1, self.block)
        sizes = blocks.abs()
        norms = sizes.amax(1, keepdim=True)
        levels = torch.empty_like(sizes).uniform_(generator=generator)
        levels.add_(sizes.div_(norms), alpha=self._most).nan_to_num_().clamp_(max=self._most)
        codes = levels.to(torch.uint8).add_(blocks < 0, alpha=self._most + 1)
        words = codes.view(torch.int64)
        for lane, bits, mask in self._merges:
            words = words & mask | (words >> lane & mask) << bits
        packed = words.view(torch.uint8).view(len(blocks), -1, 8)[:, :, : self.width]
        return torch.cat([norms.view(torch.uint8), packed.flatten(1)], 1)

    def decode(self, rows: Any) -> Any:
        norms = rows[:, :NORM].clone(memory_format=torch.contiguous_format).view(torch.float32)
        packed = rows[:, NORM:].reshape(-1, self.width)
        words = torch.nn.functional.pad(packed, (0, 8 - self.width)).view(torch.int64)
        for lane, bits, mask in reversed(self._merges):
            words = words & mask | (words >> bits & mask) << lane
        values = self._table.index_select(0, words.view(torch.uint8).view(-1).int())
        return values.view(len(rows), -1).mul_(norms).view(-1)


class Codes:
    """The shared memory of a `struct offload`, for tensors like `views`, from `step` on."""

    def __init__(self, memory: Any, step: DdpStep, views: list[Any], device: Any) -> None:
        width, block, term_width, term_block, terms = struct.unpack("<5Q", step.text)
        seed = step.index << 16 | int(os.environ["RANK"])  # the ranks' errors must be independent
        self._generator, self._device = torch.Generator(device).manual_seed(seed), device
        self._own = Levels(width, block, self._device)
        self._term = Levels(term_width, term_block, self._device)
        self._starts = [0, *itertools.accumulate(v.numel() + -v.numel() % GRID for v in views)]
        own = self._starts[-1] // block * self._own.row
        size = own + terms * self._starts[-1] // term_block * self._term.row
        self.memory = memory.view(torch.uint8)[:size]
        self._sent = self.memory[:own].view(-1, self._own.row)
        self._terms = self.memory[own:].view(terms, -1, self._term.row)

    def _runs(self, gradients: Gradients) -> Iterator[tuple[int, Any, list[tuple[Any, Any]]]]:
        """Groups consecutive tensors. Yields a group's start, a padded vector of zeros for it, and
        each tensor with its place in that vector."""
        starts, runs = self._starts, list[Gradients]()
        for i, tensor in sorted(gradients, key=lambda item: item[0]):
            if not runs or runs[-1][-1][0] != i - 1 or (
                    starts[i + 1] - starts[runs[-1][0][0]] > CHUNK):
                runs.append([])
            runs[-1].append((i, tensor))
        for run in runs:
            start, end = starts[run[0][0]], starts[run[-1][0] + 1]
            flat = torch.zeros(end - start, dtype=torch.float32, device=self._device)
            yield start, flat, [(t, flat[starts[i] - start :][: t.numel()].view(t.shape))
                                for i, t in run]

    def send(self, gradients: Gradients, factor: float) -> None:
        for start, flat, pairs in self._runs(gradients):
            for tensor, place in pairs:
                place.copy_(tensor)
            for at in range(0, len(flat), CHUNK):
                rows = self._own.encode(flat[at : at + CHUNK].mul_(factor), self._generator)
                self._sent[(start + at) // self._own.block :][: len(rows)].copy_(
                    rows, non_blocking=True)

    def receive(self, gradients: Gradients, factor: float) -> None:
        """Adds the terms in the same order as a worker, which gives the same bits."""
        block = self._term.block
        for start, flat, pairs in self._runs(gradients):
            for at, term in itertools.product(range(0, len(flat), CHUNK), self._terms):
                total = flat[at : at + CHUNK]
                rows = term[(start + at) // block :][: len(total) // block]
                total += self._term.decode(rows.to(self._device, non_blocking=True))
            flat *= factor
            for tensor, place in pairs:
                tensor.copy_(place)
