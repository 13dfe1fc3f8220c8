"""Follows the loss scale of torch.amp.GradScaler, so that the worker can handle overflows."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any

from .tensors import capturing


class Watcher:
    """Wraps the methods of the GradScaler class, and so sees scalers that already exist."""

    def __init__(self) -> None:
        import torch

        self._torch = torch
        self.on_step: Callable[[Any], None] | None = None
        self.scale: Any = None  # a tensor on the host
        self.copied: Any = None  # a CUDA event that follows the last copy to `scale`
        amp: Any = torch.amp if hasattr(torch.amp, "GradScaler") else torch.cuda.amp  # before 2.3
        scale, step = amp.GradScaler.scale, amp.GradScaler.step

        @functools.wraps(scale)
        def scaled(scaler: Any, *args: Any, **options: Any) -> Any:
            result = scale(scaler, *args, **options)
            if getattr(scaler, "_scale", None) is not None and not capturing():
                self._record(scaler._scale)  # get_scale() would wait for the GPU
            return result

        @functools.wraps(step)
        def stepped(scaler: Any, optimizer: Any, *args: Any, **options: Any) -> Any:
            result = step(scaler, optimizer, *args, **options)
            if self.on_step:
                self.on_step(optimizer)
            return result

        amp.GradScaler.scale, amp.GradScaler.step = scaled, stepped

    def _record(self, scale: Any) -> None:
        cuda = self._torch.cuda
        if not scale.is_cuda:
            self.scale, self.copied = scale.to("cpu", copy=True), None
            return
        self.scale, self.copied = scale.to("cpu", non_blocking=True), cuda.Event()
        self.copied.record(cuda.current_stream(scale.device))


_watcher: Watcher | None = None


def watch(on_step: Callable[[Any], None] | None = None) -> None:
    """Starts following all scalers. Calls on_step(optimizer) after every GradScaler.step, whether
    or not it skipped the update. A later call only replaces `on_step`."""
    global _watcher
    _watcher = _watcher or Watcher()
    _watcher.on_step = on_step


def forget() -> None:
    """Ends a step. The next one may train another model without a scaler."""
    if _watcher:
        _watcher.scale = None


def current_scale() -> float:
    """Returns the factor by which a scaler last multiplied a loss, or 0 if none has.

    The GPU copies the factor before it starts the backward pass, so this does not block once any
    gradient of that pass has reached the host."""
    if _watcher is None or _watcher.scale is None:
        return 0.0
    if _watcher.copied is not None:
        _watcher.copied.synchronize()
    return float(_watcher.scale)
