"""Statistics of a script's own collectives."""

from __future__ import annotations

import collections
import contextlib
import copy
import os
import sys
import threading
import time
from collections.abc import Callable, Sequence
from types import FrameType
from typing import Any, TypeVar

import torch
from torch import Tensor

CONTINUES = "DSTRAIN_CONTINUES" in os.environ  # on_failure: continue
MANAGED = "/distributed/fsdp/", "/distributed/checkpoint/", "/dstrain/_ddp/sums.py"

T = TypeVar("T")


class Usage:
    def __init__(self) -> None:
        self.bytes = 0
        self.listener: Callable[[str, int], None] | None = None  # gets a method and its elements
        self.waits: dict[str, float] = collections.defaultdict(float)  # seconds by calling line
        self.busy_s = self.blocked_s = 0.0  # in all collectives; in those that stop the script
        self.waited_s = 0.0  # by the main thread, for collectives and their futures
        self._steps = 0
        self._lines: set[str] = set()  # that have called a collective in this step
        self._steps_with: collections.Counter[str] = collections.Counter()  # by line
        self.in_pass = self.in_backward = False  # from a training pass's start to its end
        self.evaluates = False  # a loader was last read for that
        self.splits = False  # a training pass has exchanged different tensors between ranks
        self.lost: set[int] = set()  # ranks without which a collective has been completed
        self.refused = ""  # the error for something that needed them
        self.infers = False  # the script has evaluated a module since the last step
        self.updating: Sequence[object] = ()  # optimizers whose step() is running
        self._skipped: tuple[str, ...] = ()  # prefixes of paths; empty unless waits are watched
        self._root = os.path.join(os.getcwd(), "")

    def note(self, method: str, tensors: Sequence[Tensor]) -> None:
        elements = 0
        for tensor in tensors:
            count = (tensor._values() if tensor.is_sparse else tensor).numel()
            self.bytes += count * tensor.element_size()
            elements += tensor.numel()
        if self.listener:
            self.listener(method, elements)

    def watch(self) -> None:
        """Starts to attribute the time of collectives to the lines that call them."""
        packages = os.path.dirname(os.path.dirname(__file__)), os.path.dirname(torch.__file__)
        self._skipped = (*(package + os.sep for package in packages),
                         contextlib.__file__, copy.__file__, threading.__file__)

    def caller(self) -> str:
        """Returns the innermost line outside PyTorch and this package, if waits are watched.
        The collectives of FSDP, DDP's buffers, distributed checkpoints and `Sums` have none."""
        frame: FrameType | None = sys._getframe() if self._skipped else None
        while frame and frame.f_code.co_filename.startswith(self._skipped):
            code = frame.f_code
            if code.co_name == "_sync_buffers" or any(part in code.co_filename for part in MANAGED):
                return ""
            frame = frame.f_back
        if not frame:
            return ""
        return f"{frame.f_code.co_filename.replace(self._root, '', 1)}:{frame.f_lineno}"

    def charge(self, line: str, seconds: float, blocks: bool) -> None:
        self.busy_s += seconds
        self.blocked_s += seconds if blocks else 0
        if line:
            self.waits[line] += seconds
            self._lines.add(line)

    def wait(self, call: Callable[..., T], /, *args: Any, **options: Any) -> T:
        """Counts a call as waiting. Nested calls count once."""
        offset = self.waited_s - time.monotonic()
        result = call(*args, **options)
        if threading.get_ident() == threading.main_thread().ident:
            self.waited_s = offset + time.monotonic()
        return result

    def end_step(self) -> None:
        self._steps += 1
        while self._lines:
            self._steps_with[self._lines.pop()] += 1

    def frequent_waits(self) -> list[tuple[float, str]]:
        """Omits rare collectives, which wait for a rank that evaluates or saves."""
        return [(seconds, line) for line, seconds in list(self.waits.items())
                if 2 * self._steps_with[line] >= self._steps]


usage = Usage()
