"""Detects the steps of a script from its passes and updates. It does no I/O."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator


class Steps:
    """Optimizers and parameters are given as numbers."""

    def __init__(self) -> None:
        self.count = 0  # of completed steps
        self.forwards = 0  # running calls of forward() with gradients enabled
        self.backwards = 0  # of backward(), which activation checkpointing calls recursively
        self.forwarded = False  # a training pass awaits its backward()
        self.is_open = False  # a backward pass has been exchanged, and its step has not ended
        self._retained = False  # further backward passes may follow in this step
        self._stepped: set[int] = set()  # optimizers that have stepped once in the last step
        self._updated: set[int] = set()  # parameters that have been updated in the open step

    @contextlib.contextmanager
    def forward(self) -> Iterator[None]:
        self.forwards += 1
        try:
            yield
        finally:
            self.forwards -= 1

    @contextlib.contextmanager
    def backward(self, retains_graph: bool) -> Iterator[bool]:
        """Yields whether this is the script's own call for the loss of a training pass."""
        trains = (self.forwarded or self._retained) and not self.backwards
        if not self.backwards:
            self._retained = trains and retains_graph
        self.forwarded = False
        self.backwards += 1
        try:
            yield trains
        finally:
            self.backwards -= 1

    def open(self) -> None:
        """Records that the strategy has the gradients of a backward pass."""
        self.is_open = True
        self._updated.clear()

    def update_open(self, optimizer: int, owned: set[int], others: Iterable[set[int]]) -> bool:
        """Records an update under a strategy, given the exchanged parameters of this optimizer and
        of the others. Returns True if it is the last update of the step."""
        if not self.is_open:
            return False
        self._stepped = {optimizer}
        self._updated |= owned
        return bool(self._updated) and all(other <= self._updated for other in others)

    def update(self, optimizer: int) -> bool:
        """Records an update without a strategy. Returns True if it counts as a step, and False
        for a further optimizer of the last step."""
        if self.count and optimizer not in self._stepped:
            self._stepped.add(optimizer)
            return False
        self._stepped = {optimizer}
        return True

    def close(self) -> None:
        """Precedes the report of a step, which may wait for other ranks or be interrupted."""
        self.is_open = self._retained = False
