"""Detects the forward and backward passes through an attached model."""

from __future__ import annotations

import contextlib
from collections.abc import Callable

import torch
from torch import Tensor

from .._torch.weights import Parameter
from .gradients import Gradients


class ForwardHook:
    """Calls a function before each forward pass. Copies and pickles of it do nothing."""

    def __init__(self, call: Callable[[], None]) -> None:
        self._call = call
        self._compiling = getattr(getattr(torch, "compiler", None), "is_compiling", lambda: False)

    def __call__(self, *_: object) -> None:
        if not self._compiling():
            self._call()

    def __reduce__(self) -> tuple[object, ...]:
        # From the standard library, so that a saved model loads without this package.
        return getattr, (contextlib.nullcontext(), "__exit__")


class Passes:
    """The backward passes, and the state in which they have left the parameters' gradients."""

    def __init__(self, gradients: Gradients, on_begin: Callable[[], None]) -> None:
        self._gradients = gradients
        self._on_begin = on_begin  # called for the first gradient of each pass
        self._reached = False  # the current pass has reached the model
        self.depth = 0  # of calls to backward, which activation checkpointing nests
        self.paused = False  # within no_sync
        self.unsent = False  # the gradients include a pass that has not been exchanged
        self.unapplied = False  # no optimizer has stepped since the last pass
        self.has_updates = False  # the script updates the weights through an optimizer

    def run(self, backward: Callable[[], None]) -> bool:
        """Returns True if the call completes a pass through the model."""
        self.depth += 1
        try:
            backward()
        except BaseException:
            self._reached = self._gradients.sending = False
            raise
        finally:
            self.depth -= 1
        if self.depth or not self._reached:
            return False
        self._reached = False
        return True

    def arrived(self, part: Parameter, *_: Tensor) -> None:
        # At depth 0, the script has called backward through a reference that predates attach.
        if not self._reached and (self.depth or not self.unsent):
            self._reached = self.depth > 0
            self._on_begin()
        if self._gradients.sending:
            self._gradients.arrived(part)
