"""Orders the updates of the weights on a GPU with their reads by a background thread.

The reader needs its own stream, because the script's stream may hold a collective that waits for
the very rank that has asked for the weights.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator

import torch

STALLED_S = 10.0  # after which an update is assumed to be waiting in such a collective too


class Fence:
    """Does nothing on a CPU."""

    def __init__(self, device: torch.device) -> None:
        self._device = device
        self._stream = torch.cuda.Stream(device) if device.type == "cuda" else None
        self._lock = threading.RLock()
        self._written: torch.cuda.Event | None = None

    @contextlib.contextmanager
    def writing(self, is_queued: bool = True) -> Iterator[None]:
        """`is_queued` is False if the block changes nothing on the GPU."""
        if not self._stream:
            yield
            return
        with self._lock:
            try:
                yield
            finally:
                if is_queued:
                    self._written = torch.cuda.current_stream(self._device).record_event()

    @contextlib.contextmanager
    def reading(self) -> Iterator[None]:
        """All reads must end in blocking copies."""
        with contextlib.ExitStack() as stack:
            if self._stream:
                if self._lock.acquire(timeout=STALLED_S):
                    stack.callback(self._lock.release)
                # Leaving a stream selects the previous device, and would create a context on it.
                stack.enter_context(torch.cuda.device(self._device))
                stack.enter_context(torch.cuda.stream(self._stream))
            if self._written:
                self._written.synchronize()
            yield
