"""Puts the average of the ranks' weights in place while a script evaluates or saves its model.

Each rank gets its own weights back before it trains on, so evaluations do not change the training.
"""

from __future__ import annotations

import contextlib
import functools
import importlib
import os
import threading
import time
import weakref
from collections.abc import Callable, Iterator
from typing import Any

from .._connection import WEIGHT, warn
from .._group.usage import usage
from .._torch.tensors import digests, untraced
from .average import Averages
from .exchange import Exchange, Mode, Tensors, real

HABIT = 3  # successive steps after which a use of the weights counts as a part of every step
SAMPLED, SAMPLE = 32, 16  # tensors, and elements of each, that reveal edits by the script
MERGES = "merge_and_unload", "merge_adapter"  # methods of peft that read the weights directly


def precede(owner: Any, name: str, action: Callable[[Any], None], infers: bool = False) -> None:
    """Makes a function first call `action` with its first argument; if `infers`, only while
    gradients are disabled. torch.compile can trace through the latter kind without a break."""
    import torch

    original = getattr(owner, name)
    hidden = untraced(lambda first: action(first))  # PyTorch cannot mark a bound method
    is_compiling: Callable[[], bool] = bool  # PyTorch 1.13 compiles nothing
    for module in torch._utils, getattr(torch, "compiler", None):
        is_compiling = getattr(module, "is_compiling", is_compiling)

    def patched(*args: Any, **options: Any) -> Any:
        if not infers or not (torch.is_grad_enabled() or is_compiling()):
            hidden(args[0] if args else None)
        return original(*args, **options)

    if hasattr(torch, "compile"):  # all layers would share one limit on recompilations
        importlib.import_module("torch._dynamo.eval_frame").skip_code(patched.__code__)
    setattr(owner, name, functools.wraps(original)(patched))


class View:
    """Holds only weak references to the model, so that the script can free it."""

    def __init__(self, exchange: Exchange, tensors: Tensors, mode: Mode,
                 in_step: Callable[[], bool]) -> None:
        import torch

        self._torch, self._exchange, self._mode, self._in_step = torch, exchange, mode, in_step
        self._root, self._changed = weakref.ref(tensors.module), tensors.changed
        self._weights = [weakref.ref(weight) for _, weight in tensors.weights]
        self._statistics = [(weakref.ref(tensors.module.get_submodule(layer)), name)
                            for layer, _, name in (n.rpartition(".") for n in tensors.statistics)]
        self._modules = weakref.WeakSet(
            layer for layer in tensors.module.modules()
            if any(id(weight) in tensors.ids for weight in layer.parameters()))
        self._trainer = os.getpid(), threading.get_ident()
        self._stream = torch.cuda.Stream(tensors.device) if tensors.on_gpu else None
        self._stepped: Any = None  # a CUDA event that follows the last step
        self._own: dict[int, Any] | None = None  # while the average is in place
        self._shown: dict[str, Any] = {}  # digests of the average
        self._sample: Any = None  # taken after a step, and dropped when the next one begins
        self._edits: Any = 0  # for each sampled tensor, the steps after which it was edited
        self._runs: dict[str, range] = {}  # by kind of use, the last successive updates
        self._warned: set[str] = set()
        self._frozen: dict[int, Any] | None = None  # copies of a model that may have been freed
        self._closed = False
        self.updates = 0  # of the optimizers
        self.needs_equal = False  # the script relies on equal weights between evaluations too
        self.waited_s, self.line = 0.0, ""  # for averages since the last step, and where
        self._averages = Averages(exchange, mode, self._read)
        self._install(tensors)

    def _install(self, tensors: Tensors) -> None:
        torch, module, ids = self._torch, self._torch.nn.Module, tensors.ids

        def saved(_: Any) -> None:
            if self.updates in self._runs.get("copies", ()):
                self.show()

        def copied(weight: Any) -> None:
            if id(weight) in ids:
                self._use("copies")

        precede(module, "__call__", self.before_inference, infers=True)
        precede(module, "named_parameters", self._before_reading, infers=True)
        precede(module, "state_dict", lambda m: self._use("copies") if m in self._modules else None)
        precede(torch.nn.Parameter, "__reduce_ex__", copied)
        precede(torch.nn.Parameter, "__deepcopy__", copied)
        precede(torch, "save", saved)
        precede(module, "load_state_dict", self._show_within)
        precede(module, "eval", self._before_eval)
        precede(torch.optim.swa_utils.AveragedModel, "update_parameters",
                lambda _: self._use("copies"))
        for kind in {type(layer) for layer in self._modules}:
            for name in MERGES:
                if hasattr(kind, name):
                    precede(kind, name, self._show_within)

    # Uses of the weights.

    def before_inference(self, layer: Any) -> None:
        if self._own is None and not self._in_step() and any(
                part in self._modules for part in (layer, *layer.children())):
            self._use("runs")

    def _before_reading(self, layer: Any) -> None:
        """Too common to justify an average, but moving averages are updated in this way."""
        if (self._sample is not None and self._own is None and layer is self._root()
                and not self._in_step()):
            self._is_habit("reads")

    def _before_eval(self, layer: Any) -> None:
        """Models may keep some of their layers in evaluation mode while they train."""
        root = self._root()
        if any(part is root for part in layer.modules()):
            self._count("evaluates")
            self.show()

    def _show_within(self, layer: Any) -> None:
        if any(part in self._modules for part in layer.modules()):
            self.show()

    def _count(self, kind: str) -> int:
        """Returns the number of successive updates after which the script did this."""
        step, run = self.updates, self._runs.get(kind, range(0))
        if step > 0 and step not in run:
            first = run.start if run and run.stop == step else step
            run = self._runs[kind] = range(first, step + 1)
        self.needs_equal |= len(run) >= min(HABIT, step) > 1  # --auto first decides at step 3
        return len(run)

    def _is_habit(self, kind: str) -> bool:
        """A use in every step, as for a moving average, is no evaluation."""
        habit = self._count(kind) >= HABIT
        if habit and not self._mode & Mode.ADAPTS and kind not in self._warned:
            self._warn(kind, f"the script {kind} its model in every step, at {usage.caller()}, "
                       "where each rank sees its own weights; they are averaged only after "
                       "eval() and for torch.save()")
        return habit

    def _use(self, kind: str) -> None:
        if self._own is None and not self._closed and not self._is_habit(kind):
            self.show()

    def _warn(self, topic: str, text: str) -> None:
        if topic not in self._warned:
            self._warned.add(topic)
            warn(text)

    # Replacing the weights.

    def _tensors(self) -> Iterator[tuple[int, Any]]:
        """Yields the index and the data of each tensor that the script still has."""
        buffers = [getattr(layer(), name, None) for layer, name in self._statistics]
        for i, tensor in enumerate([*buffers, *(weight() for weight in self._weights)]):
            if tensor is not None and real(tensor.data).shape == self._exchange.means[i].shape:
                yield i, real(tensor.data)

    def _take_sample(self) -> Any:
        weights = [weight() for weight in self._weights[:: -(1 + len(self._weights) // SAMPLED)]]
        parts = [real(weight.data) for weight in weights if weight is not None]
        rows = [part.as_strided((SAMPLE,), (part.numel() // SAMPLE,))
                for part in parts if part.numel()]
        return self._torch.stack(rows).nan_to_num_() if rows else None

    def _edited(self) -> Any:
        """Returns a flag for each sampled tensor, or False, without waiting for a GPU."""
        before = self._sample
        now = None if before is None or self._own is not None else self._take_sample()
        return now is not None and before.shape == now.shape and (before.to(now) != now).any(1)

    def _is_replaced(self) -> bool:
        """Changes after every step, such as clipping, belong to the training."""
        edited, edits = (self._torch.as_tensor(x).cpu() for x in (self._edited(), self._edits))
        return bool((edited & (edits < HABIT - 1)).any()) and self._sample is not None

    def show(self, anywhere: bool = False) -> None:
        """Does nothing outside the thread that trains, unless `anywhere` is set."""
        if (self._own is not None or self._closed or not self._averages.steps
                or not (anywhere or self._trainer == (os.getpid(), threading.get_ident()))):
            return
        if self._is_replaced():
            self.needs_equal = True
            self._warn("replaced", f"the script has changed its weights before {usage.caller()}, "
                       "so they stay as they are on each rank; to start from the average of all "
                       "ranks, call eval() first")
            return
        began = time.monotonic()
        with self._averages.current() as known:
            # In a stop, this rank may have trained on since it took part in the average.
            differing, stops = set(self._averages.differing), self._exchange.is_stopping()
            tensors = [(i, tensor) for i, tensor in self._tensors()
                       if known and (stops or i in differing)]
            self._own = {i: tensor.to("cpu", copy=True) for i, tensor in tensors}
            for i, tensor in tensors:
                tensor.copy_(self._exchange.means[i])
        self._changed()
        self._shown = digests((str(i), tensor) for i, tensor in tensors)["tensors"]
        self.waited_s, self.line = self.waited_s + time.monotonic() - began, usage.caller()
        if not known:
            why = self._averages.problem or "the run is stopping, and that takes too long"
            self._warn("failed", f"the script gets this rank's own weights at {self.line}, because "
                       f"the ranks could not average them: {why}")

    def restore(self) -> None:
        """Keeps what the script has written to a tensor meanwhile."""
        own, self._own = self._own, None
        for i, tensor in self._tensors() if own else ():
            if own and i in own and digests([("", tensor)])["tensors"][""] == self._shown[str(i)]:
                tensor.copy_(own[i])
        if own:
            self._changed()

    def keep_average(self) -> None:
        """Lets this rank train on from the average."""
        self.show()
        self._own, self._sample = None, self._take_sample()

    # The course of training.

    def begin_step(self) -> None:
        if self._sample is not None:
            self._edits, self._sample = self._edits + self._edited(), None
        self._frozen = None
        self.restore()

    def end_step(self) -> None:
        self._sample = self._take_sample()
        if self._stream:
            self._stepped = self._torch.cuda.current_stream(self._stream.device).record_event()
        self._averages.end_step()

    def freeze(self) -> None:
        """Keeps this rank's weights for later averages, because the script may free them."""
        self._frozen = {i: tensor.to("cpu", copy=True) for i, tensor in self._tensors()}

    def _read(self, copies: list[Any]) -> bool:
        """Runs on another thread, and may see parts of two steps if this rank is training on."""
        kept = self._frozen
        if self._mode & Mode.ASYNCHRONOUS:  # the worker keeps averaging its copy
            kept = dict(enumerate(self._exchange.views[WEIGHT]))
        if kept is not None:
            for i, tensor in kept.items():
                copies[i].copy_(tensor)
            return len(kept) == len(copies)
        # The script's stream may hold a collective that waits for the rank that asked.
        with contextlib.ExitStack() as stack:
            if self._stream:  # leaving a stream selects the previous device, and initialises it
                stack.enter_context(self._torch.cuda.device(self._stream.device))
                stack.enter_context(self._torch.cuda.stream(self._stream))
            if self._stepped:
                self._stepped.synchronize()
            copied = [copies[i].copy_(tensor) for i, tensor in self._tensors()]
            counts = len(copied) == len(copies) and not self._is_replaced()
        return counts  # noqa: RET504, as mypy assumes that an ExitStack may suppress errors

    def leave(self) -> None:
        """Gives the final average to the worker."""
        averages = self._averages
        if not averages.leave():
            return
        self._exchange.publish_mean(max(averages.averaged))
        differ = max(averages.differing, default=-1) >= len(self._statistics)
        if differ and not averages.used and not self._exchange.is_stopping():
            self._warn("unused", "the script never called eval(), state_dict() or torch.save() "
                       "on its model, so any weights that it wrote are those of one rank; the "
                       "run's model.safetensors holds the average")

    def close(self) -> None:
        """For ranks whose weights stay equal from now on."""
        self._closed = True
        self._averages.close()
