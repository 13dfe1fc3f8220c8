"""Passes the gradients and weights of a DistributedDataParallel module to a sync strategy."""

from __future__ import annotations

import contextlib
import enum
import os
import weakref
from collections.abc import Callable, Iterable, Sequence
from typing import Any, ClassVar, cast

from .._connection import BLOCKS, GRADIENT, OTHER, WEIGHT, Link, warn
from .._messages import (
    CHANGED,
    DIFFERS,
    KEEPS_GRADIENT,
    KEEPS_WEIGHTS,
    SHARES_STATE,
    TYPES,
    DdpDetached,
    DdpFallBack,
    DdpFellBack,
    DdpMemory,
    DdpRange,
    DdpReady,
    DdpStep,
    DdpUpdated,
    Fetched,
    Message,
)
from .._torch import loss_scale
from .._torch.tensors import digests, first_difference, pin
from .._torch.weights import clean
from .slices import Slices

JOINS = "the script uses DistributedDataParallel.join for uneven inputs"
FINAL_STEPS, STOPPING, STATUS_FLOATS = 0, 1, 16  # struct ddp_status in runtime/script/ddp.h
REPLIES: dict[int, Any] = {**TYPES, DdpStep.number: DdpStep}


class Mode(enum.IntFlag):
    """What the strategy needs from this rank, as in runtime/script/ddp_run.c."""

    EXCHANGES = 1  # the worker takes part in every step
    GRADIENTS = 2  # the strategy may combine or modify gradients
    REPLICATED = 4  # all ranks have the same weights
    LEAVES_MOMENTUM = 8  # the compression scheme applies the momentum
    HOST_SUMS = 16  # the host is one replica; see _ddp/slices.py
    ASYNCHRONOUS = 32
    SERVED = 64  # each step fetches the weights from a parameter server
    ADAPTS = 128  # --auto
    COMPRESSES = 256


def real(tensor: Any) -> Any:
    """Returns a real view, of this rank's shard if the tensor has several."""
    import torch

    tensor = getattr(tensor, "_local_tensor", tensor)
    return torch.view_as_real(tensor) if tensor.is_complex() else tensor


class Tensors:
    """The tensors of a module that ranks exchange: running statistics, then trained parameters."""

    _trained: ClassVar[weakref.WeakKeyDictionary[Any, set[str]]] = weakref.WeakKeyDictionary()

    def __init__(self, ddp: Any) -> None:
        self.module = ddp.module
        self.weights = self.weights_of(ddp)
        self.ids = {id(weight) for _, weight in self.weights}
        self.device = self.weights[0][1].device
        self.ranks: Sequence[int] | None = None  # that have these tensors; None: all
        self.changed: Callable[[], None] = lambda: None  # call it after replacing their values
        # Other buffers may be large constants, or change their shape, as caches do.
        self.statistics = [name for name, _ in self.module.named_buffers()
                           if name.rpartition(".")[2] in ("running_mean", "running_var")
                           and name not in ddp.parameters_to_ignore]

    @property
    def on_gpu(self) -> bool:
        return bool(self.device.type == "cuda")

    @classmethod
    def weights_of(cls, ddp: Any) -> list[tuple[str, Any]]:
        """DDP keeps to the parameters that were trainable at first, so call this then."""
        named = dict(ddp.module.named_parameters())
        if ddp not in cls._trained:
            cls._trained[ddp] = {name for name, weight in named.items()
                                 if weight.requires_grad and name not in ddp.parameters_to_ignore}
        return [item for item in named.items() if item[0] in cls._trained[ddp]]

    @classmethod
    def wrappers(cls) -> list[Any]:
        return list(cls._trained)

    def other_buffers(self) -> set[str]:
        """Returns the names of the saved floating-point buffers that are not exchanged."""
        saved = self.module.state_dict().keys() - set(self.statistics)
        return {name for name, buffer in self.module.named_buffers()
                if name in saved and buffer.is_floating_point() and not buffer.is_sparse}

    def digest_buffers(self, names: Iterable[str]) -> dict[str, Any]:
        return digests(item for item in self.module.named_buffers() if item[0] in names)

    def named(self) -> list[tuple[str, Any]]:
        """Looks buffers up by name, because modules may replace them."""
        return [(name, self.module.get_buffer(name)) for name in self.statistics] + self.weights

    def shapes(self) -> list[Any]:
        return [real(tensor).shape for _, tensor in self.named()]

    def data(self) -> list[tuple[int, Any]]:
        return [(i, real(tensor.data)) for i, (_, tensor) in enumerate(self.named())]

    def describe(self, slices: Slices | None = None) -> dict[str, Any]:
        """Lists all tensors, or this rank's parts of them."""
        import torch

        named = [(clean(name), real(tensor.data)) for name, tensor in self.named()]
        shapes = ({i: named[i][1][rows].shape for i, rows in slices.rows.items()} if slices
                  else dict(enumerate(self.shapes())))
        return {"tensors": [(named[i][0], i < len(self.statistics), list(shape))
                            for i, shape in shapes.items()],
                "offloads": os.environ.get("DSTRAIN_OFFLOAD", "1" if self.on_gpu else "") == "1",
                "device": torch.cuda.get_device_name(self.device) if self.on_gpu else ""}

    def owned_by(self, optimizer: Any) -> set[int]:
        return self.ids & {id(p) for group in optimizer.param_groups for p in group["params"]}

    def optimizers(self, candidates: Iterable[Any]) -> list[Any]:
        """Returns those that update this module, the one with the most tensors first."""
        return sorted(filter(self.owned_by, candidates), key=lambda o: -len(self.owned_by(o)))

    def obstacles(self, ddp: Any, optimizers: list[Any]) -> dict[str, str]:
        """Explains what rules out any strategy, those that exchange gradients, or weights."""
        import torch

        names = {type(optimizer).__name__ for optimizer in optimizers}
        logged = ddp._get_ddp_logging_data()
        checks = [
            ("any", logged.get("comm_hook") or getattr(ddp, "_comm_hooks", None),
             "the script registers its own DDP communication hook"),
            ("any", ddp.process_group.size() != torch.distributed.get_world_size(),
             "the script's DistributedDataParallel module uses only some of the ranks"),
            ("any", ddp._join_config.enable, JOINS),
            ("any", any(type(w.data) is not torch.Tensor for _, w in self.weights),
             "the model has sharded or quantised trainable parameters"),
            ("any", any(w.device != self.device for _, w in self.weights),
             "the model of one rank spans several devices"),
            *[("any", getattr(ddp, option, None),
               f"the script enables DistributedDataParallel's {option.strip('_')}")
              for option in ("_delay_all_reduce_params", "_use_python_reducer", "mixed_precision",
                             "skip_all_reduce_unused_params")],
            ("gradients", any(getattr(layer, "sparse", None) is True
                              for layer in self.module.modules()),
             "the model has sparse gradients"),
            ("weights", "ZeroRedundancyOptimizer" in names,
             "ZeroRedundancyOptimizer needs the same gradients on all ranks"),
        ]
        return {kind: text for kind, found, text in reversed(checks) if found}


class Exchange:
    """DDP's communication hook, and the copies of weights around an optimizer step."""

    def __init__(self, link: Link, memory: Any, layout: DdpMemory, tensors: Tensors,
                 slices: Slices) -> None:
        import torch

        mode = Mode(layout.flags)
        self._torch, self._link, self._mode, self._slices = torch, link, mode, slices
        self._tensors: Tensors | None = tensors
        self._weights = [weakref.ref(weight) for _, weight in tensors.weights]
        statistics = len(tensors.statistics)
        self._first = len(slices.own(tensors.data()[:statistics]))  # the slice's first parameter
        self._index = {id(w): i for i, (_, w) in enumerate(tensors.weights, statistics)}
        block, self._spacing = layout.block_floats, layout.sample_spacing
        floats = torch.frombuffer(memory, dtype=torch.float32)
        own = [part.shape for _, part in slices.own(tensors.data())]
        sizes = [shape.numel() for shape in own]

        def split(start: int, shapes: list[Any]) -> list[Any]:
            counts = [shape.numel() for shape in shapes]
            parts = floats[start:][: sum(counts)].split(counts)
            return [part.view(shape) for part, shape in zip(parts, shapes)]

        self.views = {which: split(which * block, own) for which in (WEIGHT, GRADIENT)}
        shapes, self.ranks = [] if mode & Mode.REPLICATED else tensors.shapes(), tensors.ranks
        self.means = ([floats.new_zeros(shape) for shape in shapes] if self.ranks
                      else split(BLOCKS * block + STATUS_FLOATS, shapes))
        self._status = memoryview(memory)[4 * BLOCKS * block :][: 4 * STATUS_FLOATS].cast("Q")
        skipped, total = sum(sizes[: self._first]), sum(sizes)
        self._samples = {which: floats[which * block :][
            skipped + (total - skipped - 1) % self._spacing : total : self._spacing]
            for which in self.views}  # the places that runtime/train/sketcher.c reads
        self._sampled = 0  # in this backward pass
        self._stream = torch.cuda.Stream(tensors.device) if tensors.on_gpu else None
        if self._stream and mode & Mode.EXCHANGES:
            used = (WEIGHT, GRADIENT) if mode & (Mode.GRADIENTS | Mode.COMPRESSES) else (WEIGHT,)
            for which in used[bool(mode & Mode.REPLICATED) :]:
                pin(floats[which * block :][:block], tensors.device)
        self._device, self._other = tensors.device, floats[OTHER * block :][:block]
        self._codes: Any = None  # set while the device quantises gradients or weights
        self.open = False  # a backward pass has been exchanged, and its step has not ended
        self._step = DdpStep()  # the worker's latest
        self.detached: DdpDetached | None = None  # since a rank was lost; all steps are local
        self._updated: set[int] = set()  # parameters whose optimizer has stepped
        self._buckets: list[tuple[Any, Any, list[tuple[int, Any]]]] = []
        self._arrived: set[int] = set()
        self._final = len(sizes)  # gradients from this index on have been copied
        self._copying: list[tuple[Any, int]] = []  # CUDA events, with the index that they complete
        self._finalizer: Any = None
        self._buffers: dict[str, Any] | None = None
        if not mode & Mode.REPLICATED:
            self._buffers = tensors.digest_buffers(tensors.other_buffers())
            slices.copy_first([tensor for _, tensor in tensors.data()])
            self._copy_out()

    def fits(self, tensors: Tensors) -> bool:
        return [id(weight()) for weight in self._weights] == [id(w) for _, w in tensors.weights]

    def adopt(self, ddp: Any, tensors: Tensors, on_free: Callable[[], None]) -> None:
        """Takes the weights from a module that `fits`, until the script frees it."""

        def release() -> None:
            if not self.open:
                on_free()
                self._tensors = None

        self.detach()
        self._tensors = tensors
        self._finalizer = weakref.finalize(ddp, release)
        self._finalizer.atexit = False

    def detach(self) -> None:
        if self._finalizer:
            self._finalizer.detach()

    def weights(self) -> list[Any]:
        return [weight for reference in self._weights if (weight := reference()) is not None]

    def is_updated_by(self, optimizer: Any) -> bool:
        ids = set(map(id, self.weights()))
        return any(id(p) in ids for group in optimizer.param_groups for p in group["params"])

    def is_stopping(self) -> bool:
        return bool(self._status[STOPPING])

    def must_hurry(self) -> bool:
        return self._status[STOPPING] > 1

    def publish_mean(self, steps: int) -> None:
        self._status[FINAL_STEPS] = 0 if self.ranks else steps  # a shard is no model

    def sums(self) -> bool:
        """Returns whether all ranks apply the same update in this step."""
        return not self._step.flags & DIFFERS

    def check_buffers(self) -> None:
        if not self._tensors or not self._buffers:
            return
        name = first_difference(self._buffers,
                                self._tensors.digest_buffers(self._buffers["tensors"]))
        if name:
            self._buffers = None
            warn(f"buffer '{name}' changes during training, but this sync strategy averages "
                 "only parameters and the running statistics of normalisation layers; each rank "
                 "keeps its own value")

    def _receive(self) -> Message:
        message = self._link.receive(REPLIES)
        if isinstance(message, DdpDetached):
            self.detached, self._codes = message, None
            self._mode &= ~Mode.EXCHANGES
            self._step = DdpStep(flags=KEEPS_GRADIENT | self._step.flags & DIFFERS)
        return message

    # Gradients.

    def reduce(self, bucket: Any) -> Any:
        torch, buffer = self._torch, bucket.buffer()
        future = torch.futures.Future(devices=[buffer.device] if buffer.is_cuda else None)
        stream, keeps = self._stream, self._step.flags & KEEPS_GRADIENT
        gradients = [] if keeps else self._gradients(bucket)
        self._buckets.append((future, buffer, gradients))
        if stream:
            stream.wait_stream(torch.cuda.current_stream(stream.device))
        with torch.no_grad(), torch.cuda.stream(stream) if stream else contextlib.nullcontext():
            self._slices.average(buffer)
            if self._mode & Mode.EXCHANGES and keeps:
                self._sample(buffer, bucket.is_last())
            elif self._mode & Mode.EXCHANGES:
                self._send_bucket(self._slices.own(gradients), bucket.is_last())
        if bucket.is_last():
            with torch.no_grad():
                self._finish_pass()
        return future

    def _sample(self, buffer: Any, last: bool) -> None:
        """Fills the gradient's samples, in an order that all ranks share.
        A copy from a GPU would stall the backward pass."""
        if not buffer.is_cuda and not buffer.is_sparse:
            room = self._samples[GRADIENT][self._sampled :]
            part = real(buffer.detach()).view(-1)[:: self._spacing][: len(room)]
            room[: len(part)] = part
            self._sampled = 0 if last else self._sampled + len(part)
        elif last:
            self._sampled = 0
        if last and buffer.is_cuda:
            self._samples[GRADIENT].zero_()  # an earlier strategy may have left its gradient there

    def _finish_pass(self) -> None:
        views = self.views[GRADIENT]
        if self._stream:
            self._torch.cuda.current_stream(self._stream.device).wait_stream(self._stream)
        if self._mode & Mode.EXCHANGES and self._step.flags & KEEPS_GRADIENT:
            self._link.send(DdpReady())
        elif self._mode & Mode.EXCHANGES:
            scale = getattr(self._receive(), "scale", 1.0)
        for future, buffer, gradients in self._buckets:
            if self.detached:
                gradients.clear()
            if self._codes and gradients:
                self._codes.receive(self._slices.own(gradients), scale)
            for i, gradient in [] if self._codes else self._slices.own(gradients):
                gradient.copy_(views[i], non_blocking=True)
            self._slices.share(gradients)
            future.set_result(buffer)
        self._buckets, self._arrived, self._final = [], set(), len(views)
        self.open = True
        self._updated.clear()

    def _gradients(self, bucket: Any) -> list[tuple[int, Any]]:
        """A bucket stores each gradient in its parameter's memory format."""
        found, offset, buffer = [], 0, bucket.buffer()
        for weight in bucket.parameters():
            like = real(weight)
            strides = self._torch.empty_like(like, device="meta").stride()
            view = buffer.as_strided(like.shape, strides, buffer.storage_offset() + offset)
            found.append((self._index[id(weight)], view))
            offset += like.numel()
        return found

    def _send_bucket(self, parts: list[tuple[int, Any]], last: bool) -> None:
        torch, stream, views = self._torch, self._stream, self.views[GRADIENT]
        if self._codes:
            self._codes.send(parts, self._step.fraction)
        for i, gradient in [] if self._codes else parts:
            if stream or gradient.dtype != torch.float32:
                views[i].copy_(gradient.float() * self._step.fraction, non_blocking=True)
            else:
                torch.mul(gradient, self._step.fraction, out=views[i])
        self._arrived.update(i for i, _ in parts)
        while self._final - 1 in self._arrived:
            self._final -= 1
        if last:
            for view in views[: self._first]:
                view.zero_()
        self._copying.append((stream and stream.record_event(),
                              0 if last else max(self._final, 1)))
        self._send_ready(last)

    def _offload(self) -> None:
        from .codes import Codes

        self._codes = None  # unpins its memory
        if self._step.text:
            self._codes = Codes(self._other, self._step, self.views[GRADIENT], self._device)
            if self._stream:
                pin(self._codes.memory, self._device, self._codes)

    def _send_ready(self, wait: bool) -> None:
        while self._copying:
            event, index = self._copying[0]
            if event and not wait and not event.query():
                return
            if event:
                event.synchronize()
            del self._copying[0]
            self._link.send(DdpReady(tensor=index, loss_scale=loss_scale.current_scale()))

    # Weights.

    def optimizers(self, candidates: Iterable[Any]) -> list[Any]:
        return self._tensors.optimizers(candidates) if self._tensors else []

    def is_last_update(self, optimizer: Any, known: Iterable[Any]) -> bool:
        """Records an update. Returns True once all optimizers of the module have stepped."""
        if not self.open or not self._tensors:
            return False
        self._updated |= self._tensors.owned_by(optimizer)
        return bool(self._updated) and (
            self._updated == self._tensors.ids
            or all(self._tensors.owned_by(other) <= self._updated for other in known))

    def _synchronize(self) -> None:
        if self._stream:
            self._torch.cuda.current_stream(self._stream.device).synchronize()

    def _copy_out(self) -> None:
        """If the weights stay on the device, copies only running statistics and samples."""
        assert self._tensors
        parts = self._slices.own(self._tensors.data())
        if self._step.flags & KEEPS_WEIGHTS:
            from .codes import sample

            sample(parts[self._first :], self._spacing, self._samples[WEIGHT])
            del parts[self._first :]
        for i, part in parts:
            self.views[WEIGHT][i].copy_(part, non_blocking=True)
        self._synchronize()

    def _serve(self, request: DdpRange, alone: bool) -> None:
        from .codes import ADD, ENCODE, add, spans_of

        assert self._tensors
        spans, operand = spans_of(request, self.views[WEIGHT]), self.views[GRADIENT]
        parts = [item for item in self._slices.own(self._tensors.data()) if item[0] in spans]
        if request.action == ENCODE:
            self._codes.send(parts, request.factor, spans)
        elif request.action != ADD:
            for i, part in parts:
                self.views[WEIGHT][i].view(-1)[spans[i]].copy_(
                    part.reshape(-1)[spans[i]], non_blocking=True)
        elif not alone:
            for i, part in parts:
                add(part, operand[i], spans[i])
            self._copy_out()
        self._synchronize()
        self._link.send(Fetched())

    def begin_step(self, alone: bool = False) -> None:
        """With `alone`, leaves the weights as they are, and the host's other ranks too."""
        last = self._step
        if self._mode & Mode.EXCHANGES:
            while isinstance(message := self._receive(), DdpRange):
                self._serve(message, alone)
            self._step = message if isinstance(message, DdpStep) else self._step
            if self._step.text != last.text:
                self._offload()
        own = self._step.flags & KEEPS_WEIGHTS  # the ranks of a host may differ in this
        self._step.flags = 0 if alone else self._slices.tell(self._step.flags - own)[0] | own
        if self._step.flags & CHANGED:
            assert self._tensors
            tensors = self._tensors.data()
            for i, part in [] if last.flags & KEEPS_WEIGHTS else self._slices.own(tensors):
                part.copy_(self.views[WEIGHT][i], non_blocking=True)
            self._slices.share(tensors)
            self._synchronize()

    def end_step(self, updated: DdpUpdated, last: bool) -> bool:
        """Returns True if the ranks must now average their optimizer states. Before the `last`
        step ends, the script may have destroyed its process groups."""
        self.open = False
        if self._mode & Mode.EXCHANGES and self._step.flags & KEEPS_GRADIENT:
            self._receive()  # Summed: the worker no longer reads the old weights
        if self._step.sends_weights:
            self._copy_out()
        self._link.send(updated)
        self.begin_step(alone=last and bool(self._mode & Mode.HOST_SUMS))
        return bool(self._step.flags & SHARES_STATE)

    def fall_back(self, reason: str) -> Sequence[int]:
        """Ends the strategy. Returns the members of DdpFellBack."""
        reply = DdpFellBack(differ=False, quantises=False)
        if self._mode & Mode.EXCHANGES:
            self._link.send(DdpFallBack(reason.encode()))
            reply = cast(DdpFellBack, self._receive())
        if self.detached:
            raise RuntimeError(f"cannot continue without the lost ranks, because {reason}")
        return self._slices.tell(reply.differ, reply.quantises)
