"""Measures a step: the sum of the losses passed to backward(), and the time spent waiting."""

from __future__ import annotations

import contextlib
import math
import time
from collections.abc import Iterator

import torch
from torch import Tensor
from torch.optim import Optimizer

from .._connection import inform
from .._group.usage import usage
from .._messages import DdpUpdated
from .._patch import untraced
from .._torch import loss_scale
from .._torch.tensors import capturing


class Meter:
    def __init__(self) -> None:
        self.start = time.monotonic()  # of the step
        self.lr = math.nan
        self.samples = 0  # in all training passes
        self.all_waited_s = 0.0
        self._reported_s = 0.0  # usage.waited_s at the start of the step
        self._marked_s = 0.0  # and when the backward pass began to wait
        self._gpu_spare_mib = 0
        self._computed = 0.0  # when the backward pass began to wait
        self._loss: Tensor | None = None
        self._late: tuple[Tensor, torch.cuda.Event] | None = None  # a loss on its way from the GPU

    def begin(self, now: float) -> None:
        self.start = now
        self._reported_s = usage.waited_s

    @contextlib.contextmanager
    def backward(self, loss: object) -> Iterator[None]:
        if type(loss) is not Tensor or loss.numel() != 1 or not loss.requires_grad or capturing():
            yield
            return
        value = loss.detach().float().sum()
        self._loss = value if self._loss is None else self._loss + value.to(self._loss.device)
        self._computed = 0.0
        with loss.register_hook(lambda _: self._queue_mark()):
            yield
        if self._computed:
            seconds = time.monotonic() - self._computed
            self.all_waited_s += seconds
            usage.waited_s = self._marked_s + seconds

    @untraced
    def _queue_mark(self) -> None:
        """Callbacks run in order at the end of the pass, so this one precedes DDP's wait."""
        torch.autograd.Variable._execution_engine.queue_callback(self._mark)

    @untraced
    def _mark(self) -> None:
        self._computed = time.monotonic()
        self._marked_s = usage.waited_s

    def read_lr(self, optimizer: Optimizer) -> None:
        lr = optimizer.param_groups[0].get("lr") if optimizer.param_groups else None
        if lr is not None and not getattr(lr, "is_cuda", False):  # reading it would wait
            self.lr = float(lr)

    def read_memory(self, device: torch.device) -> None:
        """Leaves a tenth of the peak for fragmentation."""
        usable = torch.cuda.mem_get_info(device)[0] + torch.cuda.memory_reserved(device)
        self._gpu_spare_mib = max(usable - int(1.1 * torch.cuda.max_memory_allocated(device)),
                                  0) >> 20

    def _take_loss(self) -> float:
        """A GPU's loss is reported one step late, so that the script never waits for it."""
        loss, self._loss = self._loss, None
        if loss is None:
            return math.nan
        loss = loss / (loss_scale.current_scale() or 1.0)
        if not loss.is_cuda:
            return float(loss)
        late = self._late
        self._late = (loss.to("cpu", non_blocking=True),
                      torch.cuda.current_stream(loss.device).record_event())
        if not late:
            return math.nan
        value, copied = late
        copied.synchronize()
        return float(value)

    def report_batch(self, steps: int) -> None:
        """Sends the mean after 2, 4, 8... steps. A queue compares numbers of ranks with it."""
        if steps > 1 and not steps & (steps - 1):
            inform(batch=self.samples / steps or 1)

    def take(self) -> DdpUpdated:
        now = time.monotonic()
        updated = DdpUpdated(needs_equal=False, gpu_spare_mib=self._gpu_spare_mib,
                             duration_us=int(1e6 * (now - self.start)),
                             mean_loss=self._take_loss(), lr=self.lr,
                             waited_s=usage.waited_s - self._reported_s)
        self.begin(now)
        usage.end_step()
        return updated
