"""Follows the loss scale of torch.amp.GradScaler, so that the worker can handle overflows."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

import torch
from torch import Tensor
from torch.optim import Optimizer

from .._patch import intercept
from . import private
from .tensors import capturing

T = TypeVar("T")


class Watcher:
    """Wraps the methods of the GradScaler class, and so sees scalers that already exist."""

    def __init__(self) -> None:
        self.on_step: Callable[[Optimizer], None] | None = None
        self.scale: Tensor | float | None = None  # on the host
        self.copied: torch.cuda.Event | None = None  # follows the last copy to `scale`
        scaler = getattr(torch.amp, "GradScaler", None) or torch.cuda.amp.GradScaler  # before 2.3
        intercept((scaler, "scale"), self._scaled)
        intercept((scaler, "step"), self._stepped)

    def _scaled(self, call: Callable[..., T], scaler: torch.GradScaler, *args: Any,
                **options: Any) -> T:
        result = call(scaler, *args, **options)
        if not scaler.is_enabled() or capturing():
            return result
        if not private.usable("loss_scale"):
            self.scale = scaler.get_scale()  # waits for the GPU
        elif (scale := scaler._scale) is not None:
            self.scale = scale.to("cpu", non_blocking=scale.is_cuda, copy=True)
            if scale.is_cuda:
                self.copied = torch.cuda.current_stream(scale.device).record_event()
        return result

    def _stepped(self, call: Callable[..., T], scaler: torch.GradScaler, optimizer: Optimizer,
                 *args: Any, **options: Any) -> T:
        result = call(scaler, optimizer, *args, **options)
        if self.on_step:
            self.on_step(optimizer)
        return result


_watcher: Watcher | None = None


def watch(on_step: Callable[[Optimizer], None] | None = None) -> None:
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
