"""Statistics of a script's own collectives."""

from __future__ import annotations

import collections
import contextlib
import copy
import os
import sys
import threading
from collections.abc import Callable, Sequence
from types import FrameType
from typing import Any


class Usage:
    def __init__(self) -> None:
        self.bytes = self.calls = 0
        self.listener: Callable[[str, int], None] | None = None  # gets a method and its elements
        self.waits: dict[str, float] = collections.defaultdict(float)  # seconds by calling line
        self._skipped: tuple[str, ...] = ()  # prefixes of paths; empty unless waits are watched

    def note(self, method: str, tensors: Sequence[Any]) -> None:
        elements = 0
        for tensor in tensors:
            count = (tensor._values() if tensor.is_sparse else tensor).numel()
            self.bytes += count * tensor.element_size()
            elements += tensor.numel()
        self.calls += 1
        if self.listener:
            self.listener(method, elements)

    def watch(self) -> None:
        import torch

        self._skipped = (*(os.path.dirname(file) + os.sep for file in (__file__, torch.__file__)),
                         contextlib.__file__, copy.__file__, threading.__file__)

    def caller(self) -> str:
        """Returns the innermost line outside PyTorch and this package, if waits are watched."""
        frame: FrameType | None = sys._getframe() if self._skipped else None
        while frame and frame.f_code.co_filename.startswith(self._skipped):
            frame = frame.f_back
        return f"{frame.f_code.co_filename}:{frame.f_lineno}" if frame else ""

    def charge(self, line: str, seconds: float) -> None:
        if line:
            self.waits[line] += seconds


usage = Usage()
