"""The worker of an attached script: its settings, its shared memory and its order of samples."""

from __future__ import annotations

from collections.abc import Mapping

from .. import _messages as messages
from .._connection import ASYNC, BLOCKS, COMPRESSES, REPLICATED, SUMS, Link
from .standalone import Standalone


class Worker:
    def __init__(self, link: Link | Standalone, about: Mapping[str, object]) -> None:
        """Joins the run with a description of the model."""
        self.link = link
        self.memory, self.layout = link.join(dict(about), messages.Memory)
        self.mode = link.expect(messages.Mode)
        self.replicates = bool(self.mode.flags & REPLICATED)
        self.sums = bool(self.mode.flags & SUMS)
        self.compresses = bool(self.mode.flags & COMPRESSES)
        self.is_asynchronous = bool(self.mode.flags & ASYNC)
        self._positions: dict[int, list[int]] = {}  # by step

    def positions(self, step: int) -> list[int]:
        """Returns the positions of this rank's samples in a step."""
        with self.link.lock:
            if step not in self._positions:
                self.link.send(messages.Order(first_step=step))
                self._read_order(self.link.expect(messages.Ordered))
            return self._positions[step]

    def _read_order(self, ordered: messages.Ordered) -> None:
        words = memoryview(self.memory)[4 * BLOCKS * self.layout.block_floats :].cast("I")
        self._positions.clear()
        for step in range(ordered.first_step, ordered.first_step + ordered.steps):
            end = 1 + words[0]
            self._positions[step] = words[1:end].tolist()
            words = words[end:]
