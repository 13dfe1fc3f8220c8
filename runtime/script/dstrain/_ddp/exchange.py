"""Passes the gradients and weights of a replica to a sync strategy."""

from __future__ import annotations

import contextlib
import ctypes
import math
import mmap
import socket
import time
import weakref
from collections.abc import Callable, Sequence
from typing import NamedTuple, cast

import torch
from torch import Tensor
from torch._C._distributed_c10d import GradBucket
from torch.futures import Future
from torch.optim import Optimizer

from .._connection import BLOCKS, GRADIENT, OTHER, WEIGHT, Link, Stopped, notify
from .._group.island import batches, pack
from .._messages import (
    CHANGED,
    DIFFERS,
    FREES_WEIGHTS,
    KEEPS_GRADIENT,
    KEEPS_WEIGHTS,
    SHARES_STATE,
    SUMS_ITSELF,
    TYPES,
    DdpFallBack,
    DdpFellBack,
    DdpMemory,
    DdpRange,
    DdpReady,
    DdpRebuild,
    DdpReset,
    DdpStep,
    DdpSuspended,
    DdpUpdated,
    Fetch,
    Fetched,
    Message,
)
from .._torch import loss_scale
from .._torch.tensors import pin, real
from .codes import ADD, ENCODE, LAYOUT, Codes, add, sample, spans_of
from .factors import Factors
from .fence import Fence
from .memory import LARGE, split
from .replica import Replica, Tensors
from .slices import Indexed, Slices
from .status import Mode, Status
from .steps import Steps

REPLIES: dict[int, type[Message]] = {**TYPES, DdpStep.number: DdpStep}


class Bucket(NamedTuple):
    gradients: Indexed
    done: Callable[[], None]  # called once they hold the strategy's result


class BackwardPass:
    """The gradients on their way to the worker."""

    def __init__(self, tensors: int) -> None:
        self.buckets: list[Bucket] = []
        self.arrived: set[int] = set()
        self.final = tensors  # gradients from this index on have been copied
        self.copying: list[tuple[torch.cuda.Event | None, int]] = []  # with the index completed
        self.sampled = 0
        self.sums: list[Future[Tensor]] = []  # that bypass the worker


class Exchange:
    """DDP's communication hook, and the copies of weights around an optimizer step."""

    def __init__(self, link: Link, shared: tuple[mmap.mmap, DdpMemory], tensors: Tensors,
                 slices: Slices, steps: Steps) -> None:
        self._link = link
        self._slices = slices
        self.steps = steps
        self.tensors: Tensors | None = tensors  # None once the script has freed them
        self.ranks = tensors.ranks
        self._weights = [weakref.ref(weight) for _, weight in tensors.weights]
        statistics = len(tensors.statistics)
        self._first = len(slices.own(tensors.data()[:statistics]))  # the slice's first parameter
        # The worker learns of this parameter only at the end of a pass.
        self._last = next((i for i, w in slices.own(tensors.data()[statistics:]) if w.numel()), 0)
        self._index = {id(w): i for i, (_, w) in enumerate(tensors.weights, statistics)}
        self._device = tensors.device
        self._stream = torch.cuda.Stream(tensors.device) if tensors.on_gpu else None
        self._taken: torch.cuda.Event | None = None  # follows the device's copies of a sum
        self.fence = Fence(tensors.device)
        self._map(*shared, tensors)
        self._codes: Codes | Factors | None = None  # set while the device encodes
        self._step = DdpStep()  # the worker's latest
        self._awaits_weights = False
        self._overflowed = False  # this step's gradient is NaN
        self.suspended = False  # a rank is lost, so steps are local until `rebuild`
        self._pass = BackwardPass(len(slices.rows))
        self.detach: Callable[[], object] = lambda: None  # stops following the replica's lifetime
        if not self.mode & Mode.REPLICATED:
            slices.copy_first([tensor for _, tensor in tensors.data()])
            self._copy_out()

    def _map(self, memory: mmap.mmap, layout: DdpMemory, tensors: Tensors) -> None:
        self._memory = memory
        self.mode = Mode(layout.flags)
        floats = torch.frombuffer(memory, dtype=torch.float32)
        blocks = floats[: BLOCKS * layout.block_floats].view(BLOCKS, layout.block_floats)
        own = [part.shape for _, part in self._slices.own(tensors.data())]
        self.views = {which: split(blocks[which], own) for which in (WEIGHT, GRADIENT)}
        self._blocks = blocks
        self._pinned: dict[int, Tensor] = {}  # a block is unpinned with its entry
        self.status = Status.of(memory, layout)
        self.final = floats[blocks.numel() + ctypes.sizeof(Status) // 4 :].view(tensors.dtype)
        # runtime/train/sketcher.c reads evenly spaced parameters, which end with the last.
        spacing = self._spacing = layout.sample_spacing
        start = sum(shape.numel() for shape in own[: self._first])
        end = sum(shape.numel() for shape in own)
        self._samples = list(blocks[:, start + (end - start - 1) % spacing : end : spacing])

    def _keep(self, block: int, is_used: bool) -> None:
        """Pins a block that steps copy as a whole, or else frees its pages."""
        floats = self._blocks[block]
        if is_used and self._stream and block not in self._pinned:
            pin(floats, self._device, self._pinned.setdefault(block, floats.detach()))
        elif not is_used and len(floats) >= LARGE:
            self._synchronize()
            self._pinned.pop(block, None)
            with contextlib.suppress(OSError):  # some sandboxes lack it
                self._memory.madvise(mmap.MADV_REMOVE, 4 * block * len(floats), 4 * len(floats))

    def fits(self, tensors: Tensors) -> bool:
        return [id(weight()) for weight in self._weights] == [id(w) for _, w in tensors.weights]

    def attach(self, replica: Replica, tensors: Tensors, on_free: Callable[[], None]) -> None:
        """Takes the weights from a replica that `fits`, until the script frees it."""

        def release() -> None:
            if not self.steps.is_open:
                on_free()
                self.tensors = None

        self.detach()
        self.tensors = tensors
        finalizer = weakref.finalize(replica, release)
        finalizer.atexit = False
        self.detach = finalizer.detach

    def weights(self) -> list[Tensor]:
        return [weight for reference in self._weights if (weight := reference()) is not None]

    def is_updated_by(self, optimizer: Optimizer) -> bool:
        ids = set(map(id, self.weights()))
        return any(id(p) in ids for group in optimizer.param_groups for p in group["params"])

    def sums(self) -> bool:
        """Returns whether all ranks apply the same update in this step."""
        return not self._step.flags & DIFFERS

    def keeps_equal(self) -> bool:
        """Like `sums`, but False while a lost rank makes the steps local."""
        return self.sums() and not self.suspended

    def is_bypassed(self) -> bool:
        """Returns whether the process group must sum this step's gradients, in their own type."""
        return bool(self._step.flags & SUMS_ITSELF)

    def _receive(self) -> Message | None:
        """In a stop, a local step ends even without its exchange, so that the script can save."""
        self._awaits_weights = bool(self._step.flags & KEEPS_GRADIENT) and not self.sums()
        message = None
        try:
            message = self._link.receive(REPLIES)
        except Stopped:
            if not self._awaits_weights:
                raise
            notify("other ranks have stopped, so any further steps of this rank are local")
        finally:
            self._awaits_weights = False
        if message is None or isinstance(message, DdpSuspended):
            self.suspended = message is not None
            self._codes = None
            self.mode &= ~Mode.EXCHANGES
            self._step = DdpStep(flags=KEEPS_GRADIENT | self._step.flags & DIFFERS)
        return message

    def rebuild(self, lost: list[bool]) -> None:
        """Starts the strategy again on the remaining ranks, which must be equal."""
        self.suspended = False
        self.mode |= Mode.EXCHANGES
        self._codes = None
        self._step = DdpStep()
        if not self.mode & Mode.REPLICATED:
            self._copy_out()
        self._hand_over(DdpRebuild(bytes(lost)))
        self.begin_step()

    def release(self) -> bool:
        """Ends the strategy if a local step is waiting for it. Call it from another thread."""
        waits = self._awaits_weights
        if waits:
            self._link.socket.shutdown(socket.SHUT_RD)
        return waits

    # Gradients.

    def _discards(self) -> bool:
        return self.suspended and bool(self.mode & Mode.DISTRUSTS)

    def _side_stream(self) -> contextlib.AbstractContextManager[object]:
        if not self._stream:
            return contextlib.nullcontext()
        self._stream.wait_stream(torch.cuda.current_stream(self._device))
        return torch.cuda.stream(self._stream)

    def reduce(self, bucket: GradBucket) -> Future[Tensor]:
        buffer = bucket.buffer()
        future: Future[Tensor] = Future(devices=[buffer.device] if buffer.is_cuda else None)
        keeps = self._step.flags & KEEPS_GRADIENT
        gradients = [] if keeps and not self._discards() else self._gradients(bucket)
        self._pass.buckets.append(Bucket(gradients, lambda: future.set_result(buffer)))
        with torch.no_grad():
            with self._side_stream():
                self._slices.average(buffer)
                if self.mode & Mode.EXCHANGES and not keeps:
                    self._send(self._slices.own(gradients), bucket.is_last())
                elif self.mode & Mode.EXCHANGES and not self._stream and not buffer.is_sparse:
                    self._sample(buffer)
            if bucket.is_last():
                self.finish_pass()
        return future

    def follow(self, future: Future[Tensor], last: bool) -> None:
        """Replaces `reduce` if the worker is bypassed."""
        self._pass.sums.append(future)
        if last:
            began = time.monotonic()
            torch.futures.wait_all(self._pass.sums)
            self.finish_pass(time.monotonic() - began)

    def reduce_shards(self, gradients: list[Tensor]) -> None:
        """Exchanges all gradients where they are, because sharded models are short of memory."""
        index = {id(gradient): i for i, gradient in enumerate(gradients)}
        groups = list(batches(reversed(gradients)))
        with self._side_stream():
            for group in groups:
                parts = [(index[id(gradient)], gradient) for gradient in group]
                if not self._step.flags & KEEPS_GRADIENT or self._discards():
                    self._pass.buckets.append(Bucket(parts, lambda: None))
                if not self._step.flags & KEEPS_GRADIENT:
                    self._send(parts, group is groups[-1])
                elif self.mode & Mode.EXCHANGES and not self._stream:
                    self._sample(pack(group))
        self.finish_pass()

    def _sample(self, buffer: Tensor) -> None:
        """Fills the gradient's samples, in an order that all ranks share. GPUs give none, because
        the copy would stall the backward pass."""
        free = self._samples[GRADIENT][self._pass.sampled :]
        part = real(buffer.detach()).view(-1)[:: self._spacing][: len(free)]
        free[: len(part)] = part
        self._pass.sampled += len(part)

    def _gradients(self, bucket: GradBucket) -> Indexed:
        """A bucket stores each gradient in its parameter's memory format."""
        found = []
        buffer = bucket.buffer()
        offset = buffer.storage_offset()
        for weight in bucket.parameters():
            like = real(weight)
            strides = torch.empty_like(like, device="meta").stride()
            found.append((self._index[id(weight)], buffer.as_strided(like.shape, strides, offset)))
            offset += like.numel()
        return found

    def _send(self, parts: Indexed, last: bool) -> None:
        views = self.views[GRADIENT]
        current = self._pass
        if self._codes:
            self._codes.send(parts, self._step.fraction)
        else:
            for i, gradient in parts:
                if self._stream or gradient.dtype != torch.float32:
                    views[i].copy_(gradient.float() * self._step.fraction, non_blocking=True)
                else:
                    torch.mul(gradient, self._step.fraction, out=views[i])
        current.arrived.update(i for i, _ in parts)
        while current.final - 1 in current.arrived:
            current.final -= 1
        if last:
            for view in views[: self._first]:
                view.zero_()
        current.copying.append((self._stream.record_event() if self._stream else None,
                                0 if last else max(current.final, self._last + 1)))
        self._send_ready(last)

    def _send_ready(self, wait: bool) -> None:
        while self._pass.copying:
            event, index = self._pass.copying[0]
            if event and not wait and not event.query():
                return
            if event:
                event.synchronize()
            del self._pass.copying[0]
            self._link.send(DdpReady(tensor=index, loss_scale=loss_scale.current_scale()))

    def finish_pass(self, waited_s: float = 0.0) -> None:
        scale = 1.0
        if self._stream:
            torch.cuda.current_stream(self._device).wait_stream(self._stream)
        if self.mode & Mode.EXCHANGES and self._step.flags & KEEPS_GRADIENT:
            if self._stream:
                self._samples[GRADIENT].zero_()  # an earlier strategy may have left its gradient
            self._link.send(DdpReady(waited_us=int(1e6 * waited_s)))
        elif self.mode & Mode.EXCHANGES:
            scale = self._await_sum()
        self._overflowed = math.isnan(scale)
        for gradients, done in self._pass.buckets:
            if gradients and not self.suspended:
                self._take_gradients(gradients, scale)
            elif self._discards():
                for _, gradient in gradients:
                    gradient.zero_()
            done()
        if self._stream and self.mode & Mode.EXCHANGES and not self._step.flags & KEEPS_GRADIENT:
            self._taken = torch.cuda.current_stream(self._device).record_event()
        if isinstance(self._codes, Factors):
            self._sample_gradients(GRADIENT)
        self._pass = BackwardPass(len(self._slices.rows))
        self.steps.open()

    def _await_sum(self) -> float:
        """Returns the factor for the decoded sum."""
        message = self._receive()
        if isinstance(self._codes, Factors):
            self._codes.project()
            self._synchronize()
            self._link.send(Fetched())
            self._sample_gradients(WEIGHT).mul_(self._codes.weight)
            message = self._receive()
        return getattr(message, "scale", 1.0)

    def _sample_gradients(self, block: int) -> Tensor:
        """With factors, the sketcher finds this rank's own gradient in place of the weights."""
        parts = self._slices.own([item for items, _ in self._pass.buckets for item in items])
        samples = self._blocks[block][: len(self._samples[block])]
        sample(sorted(parts, key=lambda part: part[0]), self._spacing, samples)
        return samples

    def _take_gradients(self, gradients: Indexed, scale: float) -> None:
        parts = self._slices.own(gradients)
        if self._codes:
            self._codes.receive(parts, scale)
        else:
            for i, part in parts:
                part.copy_(self.views[GRADIENT][i], non_blocking=True)
        self._slices.share(gradients)

    # Weights.

    def _synchronize(self) -> None:
        if self._stream:
            torch.cuda.current_stream(self._device).synchronize()

    def _hand_over(self, message: Message) -> None:
        """Sends a message after which a new strategy may overwrite the last sum."""
        if self._taken:
            self._taken.synchronize()
            self._taken = None
        self._link.send(message)

    def _copy_out(self) -> None:
        """If the weights stay on the device, copies only running statistics and samples."""
        assert self.tensors
        parts = self._slices.own(self.tensors.data())
        if self._step.flags & KEEPS_WEIGHTS:
            sample(parts[self._first :], self._spacing, self._samples[WEIGHT])
            del parts[self._first :]
        for i, part in parts:
            self.views[WEIGHT][i].copy_(part, non_blocking=True)
        self._synchronize()

    def _serve(self, request: DdpRange, alone: bool) -> None:
        assert self.tensors
        spans = spans_of(request, self.views[WEIGHT])
        parts = [item for item in self._slices.own(self.tensors.data()) if item[0] in spans]
        if request.action == ENCODE:
            assert isinstance(self._codes, Codes)
            self._codes.send(parts, request.factor, spans)
        elif request.action != ADD:
            for i, part in parts:
                self.views[WEIGHT][i].view(-1)[spans[i]].copy_(
                    part.reshape(-1)[spans[i]], non_blocking=True)
        elif not alone:
            with self.fence.writing():
                for i, part in parts:
                    add(part, self.views[GRADIENT][i], spans[i])
            self._copy_out()
        self._synchronize()

    def _offload(self) -> None:
        self._codes = None  # unpins its memory
        memory = self._blocks[OTHER]
        if self._step.text and (rank := LAYOUT.unpack(self._step.text)[-1]):
            self._codes = Factors(memory, rank, self.views[GRADIENT], self._device)
        else:
            self._keep(OTHER, False)
            if self._step.text:
                self._codes = Codes(memory, self._step, self.views[GRADIENT], self._device)
        if self._codes and self._stream:
            pin(self._codes.memory, self._device, self._codes)

    def begin_step(self, alone: bool = False) -> None:
        """With `alone`, leaves the weights as they are, and the host's other ranks too."""
        last = self._step
        if self.mode & Mode.EXCHANGES:
            while isinstance(message := self._receive(), (DdpRange, Fetch)):
                if isinstance(message, DdpRange):
                    self._serve(message, alone)
                else:
                    last.flags &= ~KEEPS_WEIGHTS
                    self._copy_out()
                self._link.send(Fetched())
            if isinstance(message, DdpStep):
                self._step = message
            if self._step.text != last.text:
                self._offload()
        own = self._step.flags & (KEEPS_WEIGHTS | FREES_WEIGHTS)  # a host's ranks may differ
        self._step.flags = 0 if alone else self._slices.broadcast(self._step.flags - own)[0] | own
        if (flags := self._step.flags) & CHANGED:
            self._take_weights(last)
        is_new = flags & CHANGED or (flags, self._step.text) != (last.flags, last.text)
        if is_new and self.mode & Mode.EXCHANGES and not alone:
            self._keep(WEIGHT, not flags & FREES_WEIGHTS)
            sends_floats = not (flags & KEEPS_GRADIENT or self._codes)
            self._keep(GRADIENT, sends_floats or own == KEEPS_WEIGHTS)  # or whole operands

    def _take_weights(self, last: DdpStep) -> None:
        assert self.tensors
        tensors = self.tensors.data()
        with self.fence.writing():
            if not last.flags & KEEPS_WEIGHTS:
                for i, part in self._slices.own(tensors):
                    part.copy_(self.views[WEIGHT][i], non_blocking=True)
            self._slices.share(tensors)
        self._synchronize()

    def end_step(self, updated: DdpUpdated, last: bool) -> bool:
        """Returns True if the ranks must now average their optimizer states. Before the `last`
        step ends, the script may have destroyed its process groups."""
        if self.mode & Mode.EXCHANGES and self._step.flags & KEEPS_GRADIENT:
            self._receive()  # Summed: the worker no longer reads the old weights
        if self._step.sends_weights:
            self._copy_out()
        if self._overflowed and self.tensors:  # the script may not have skipped the update
            self.status.nonfinite = next((self._index[id(w)] + 1 for _, w in self.tensors.weights
                                          if real(w.data).isnan().any()), 0)
        self._hand_over(updated)
        self.begin_step(alone=last and bool(self.mode & Mode.HOST_SUMS))
        return bool(self._step.flags & SHARES_STATE)

    def reset(self) -> None:
        """Restarts the strategy from the current weights. All ranks call it before a step."""
        if self.mode & Mode.EXCHANGES:
            self._hand_over(DdpReset())
        self.begin_step()

    def fall_back(self, reason: str) -> Sequence[int]:
        """Ends the strategy. Returns the members of DdpFellBack."""
        reply = DdpFellBack(differ=False, quantises=False)
        if self.mode & Mode.EXCHANGES:
            self._hand_over(DdpFallBack(reason.encode()))
            reply = cast(DdpFellBack, self._receive())
        if self.suspended:
            raise RuntimeError(f"cannot continue without the lost ranks, because {reason}")
        return self._slices.broadcast(reply.differ, reply.quantises)
