"""Puts the average of the ranks' weights in place while a script evaluates or saves its model.

Each rank gets its own weights back before it trains on, so evaluations do not change the training.
"""

from __future__ import annotations

import contextlib
import os
import threading
import time
import weakref
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

import torch
from torch import Tensor
from torch.nn import Module

from .._connection import WEIGHT, Warnings
from .._group import process_group
from .._group.usage import usage
from .._patch import intercept, untraced, when_imported
from .._torch.tensors import digests, real
from .average import Averages, is_finite
from .exchange import Exchange
from .fsdp import reshard
from .loads import Loads
from .memory import split, spool
from .replica import Tensors
from .status import Mode

HABIT = 3  # successive steps after which a use of the weights counts as a part of every step
SAMPLED, SAMPLE = 32, 16  # tensors, and elements of each, that reveal edits by the script
REWRITTEN = 0.15  # share of the sample above which an edit is more than clipping
MERGES = "merge_and_unload", "merge_adapter"  # methods of peft that read the weights directly

T = TypeVar("T")


def precede(owner: object, name: str, action: Callable[[T], None], infers: bool = False) -> None:
    """Makes a method first call `action` with its instance; if `infers`, only while gradients are
    disabled. torch.compile can trace through the latter kind without a break."""
    hidden = untraced(action)
    is_compiling: Callable[[], bool] = bool  # PyTorch 1.13 compiles nothing
    for module in torch._utils, getattr(torch, "compiler", None):
        is_compiling = getattr(module, "is_compiling", is_compiling)

    def handler(call: Callable[..., object], /, *args: Any, **options: Any) -> object:
        if not infers or not (torch.is_grad_enabled() or is_compiling()):
            hidden(args[0] if args else None)
        return call(*args, **options)

    intercept((owner, name), handler)


class View:
    """Holds only weak references to the model, so that the script can free it."""

    def __init__(self, exchange: Exchange, tensors: Tensors, in_step: Callable[[], bool]) -> None:
        self._exchange = exchange
        self._in_step = in_step
        self.on_gpu = tensors.on_gpu
        self._root = weakref.ref(tensors.module)
        self._weights = [weakref.ref(weight) for _, weight in tensors.weights]
        self._statistics = [(weakref.ref(tensors.module.get_submodule(layer)), name)
                            for layer, _, name in (n.rpartition(".") for n in tensors.statistics)]
        self._modules = weakref.WeakSet(
            layer for layer in tensors.module.modules()
            if any(id(weight) in tensors.ids for weight in layer.parameters()))
        self._trainer = os.getpid(), threading.get_ident()
        self._settled: Tensor | None = None  # on a GPU, the running statistics after the last step
        self._own: dict[int, Tensor] | None = None  # while the average is in place
        self._shown: dict[str, list[float]] = {}  # digests of the average
        self._has_loaded = False  # the script has replaced it, and the strategy does not know yet
        mail = process_group.mail()
        self._loads = Loads(mail, exchange.ranks or range(len(mail.hosts)),
                            exchange.status.is_stopping)
        self._sample: Tensor | None = None  # taken after a step, until the next one begins
        self._edits: Tensor | int = 0  # for each sampled tensor, the steps that an edit followed
        self._rewrites: Tensor | int = 0  # large edits while the ranks' weights differed
        self._runs: dict[str, range] = {}  # by kind of use, the last successive updates
        self._warn = Warnings()
        self._frozen: dict[int, Tensor] | None = None  # copies of a model that may have been freed
        self._closed = False
        self.updates = 0  # of the optimizers
        self.needs_equal = False  # the script relies on equal weights between evaluations too
        self.waited_s = 0.0  # for averages since the last step
        self.line = ""  # of the script, that asked for the last average
        self.averages = Averages(exchange, tensors, self._read)
        self._install(tensors)

    def _install(self, tensors: Tensors) -> None:
        ids = tensors.ids

        def saved(_: object) -> None:
            if self.updates in self._runs.get("copies", ()):
                self.show()

        def listed(layer: Module) -> None:
            if layer in self._modules:
                self._use("copies")

        def copied(weight: Tensor) -> None:
            if id(weight) in ids:
                self._use("copies")

        precede(Module, "__call__", self.before_inference, infers=True)
        precede(Module, "named_parameters", self._before_reading, infers=True)
        precede(Module, "state_dict", listed)
        precede(torch.nn.Parameter, "__reduce_ex__", copied)
        precede(torch.nn.Parameter, "__deepcopy__", copied)
        precede(torch, "save", saved)
        when_imported("safetensors.torch", lambda module: precede(module, "save_file", saved))
        precede(Module, "load_state_dict", self._show_within)
        precede(Module, "eval", self._before_eval)
        precede(torch.optim.swa_utils.AveragedModel, "update_parameters",
                lambda _: self._use("copies"))
        for kind in {type(layer) for layer in self._modules}:
            for name in MERGES:
                if hasattr(kind, name):
                    precede(kind, name, self._show_within)

    # Uses of the weights.

    def before_inference(self, layer: Module) -> None:
        if self._own is None and not self._in_step() and any(
                part in self._modules for part in (layer, *layer.children())):
            self._use("runs")

    def _before_reading(self, layer: Module) -> None:
        """Too common to justify an average, but moving averages are updated in this way."""
        if (self._sample is not None and self._own is None and layer is self._root()
                and not self._in_step()):
            self._is_habit("reads")

    def _before_eval(self, layer: Module) -> None:
        """Models may keep some of their layers in evaluation mode while they train."""
        root = self._root()
        if any(part is root for part in layer.modules()):
            self._count("evaluates")
            self.show()

    def _show_within(self, layer: Module) -> None:
        if any(part in self._modules for part in layer.modules()):
            self.show()

    def _count(self, kind: str) -> int:
        """Returns the number of successive updates after which the script did this."""
        step = self.updates
        run = self._runs.get(kind, range(0))
        if step > 0 and step not in run:
            first = run.start if run and run.stop == step else step
            run = self._runs[kind] = range(first, step + 1)
        self.needs_equal |= len(run) >= min(HABIT, step) > 1  # --auto first decides at step 3
        return len(run)

    def _is_habit(self, kind: str) -> bool:
        """A use in every step, as for a moving average, is no evaluation."""
        habit = self._count(kind) >= HABIT
        if habit and not self._exchange.mode & Mode.ADAPTS and kind not in self._warn.given:
            self._warn(kind, f"the script {kind} its model in every step, at {usage.caller()}, "
                       "where each rank sees its own weights; they are averaged only after "
                       "eval() and for torch.save()")
        return habit

    def _use(self, kind: str) -> None:
        if self._own is None and not self._closed and not self._is_habit(kind):
            self.show()

    # Replacing the weights.

    def _tensors(self, count: int | None = None) -> Iterator[tuple[int, Tensor]]:
        """Yields the index and the data of each tensor that the script still has."""
        buffers = [getattr(layer(), name, None) for layer, name in self._statistics]
        for i, tensor in enumerate([*buffers, *(weight() for weight in self._weights)][:count]):
            if tensor is not None and real(tensor.data).shape == self.averages.shapes[i]:
                yield i, real(tensor.data)

    def _take_sample(self) -> Tensor | None:
        weights = [weight() for weight in self._weights[:: -(1 + len(self._weights) // SAMPLED)]]
        parts = [real(weight.data) for weight in weights if weight is not None]
        rows = [part.as_strided((SAMPLE,), (part.numel() // SAMPLE,))
                for part in parts if part.numel()]
        return torch.stack(rows).nan_to_num_() if rows else None

    def _edited(self) -> Tensor | None:
        """Returns the changed share of each sampled tensor, without waiting for a GPU."""
        before = self._sample
        if before is None or self._own is not None:
            return None
        now = self._take_sample()
        if now is None or now.shape != before.shape:
            return None
        return (before.to(now) != now).float().mean(1)

    def _is_replaced(self) -> bool:
        """Changes after every step, such as clipping, belong to the training."""
        edited = self._edited()
        if edited is None:
            return False
        is_rare = torch.as_tensor(self._edits).cpu() < HABIT - 1
        return bool((edited.cpu() * is_rare).any()) and self._sample is not None

    def _settle(self) -> None:
        """Copies the running statistics for _read, because forward passes are not fenced."""
        if not self.on_gpu:
            return
        parts = [tensor.flatten() for _, tensor in self._tensors(len(self._statistics))
                 if tensor.is_cuda]
        with self._exchange.fence.writing():
            is_whole = 0 < len(parts) == len(self._statistics)
            self._settled = torch.cat(parts) if is_whole else None

    def _digests(self) -> dict[str, list[float]]:
        is_all = not self._exchange.sums()
        return digests((str(i), tensor) for i, tensor in self._tensors()
                       if is_all or i in (self._own or ()))["tensors"]

    def _changed(self) -> None:
        if self._exchange.ranks and (root := self._root()) is not None:
            reshard(root)

    def show(self, anywhere: bool = False) -> None:
        """Does nothing outside the thread that trains, unless `anywhere` is set."""
        if (self._own is not None or self._closed
                or not (anywhere or self._trainer == (os.getpid(), threading.get_ident()))):
            return
        if not self.averages.steps:
            self._own = {}
            self._shown = self._digests()
            return
        if self._is_replaced():
            self.needs_equal = True
            if not self._exchange.keeps_equal():
                self._warn("replaced", "the script has changed its weights before "
                           f"{usage.caller()}, so they stay as they are on each rank; to start "
                           "from the average of all ranks, call eval() first")
            return
        began = time.monotonic()
        self._settle()
        with self.averages.current() as known:
            # In a stop, this rank may have trained on since it took part in the average.
            differing = set(self.averages.differing)
            stops = self._exchange.status.is_stopping()
            tensors = [(i, tensor) for i, tensor in self._tensors(len(self.averages.means))
                       if known and (stops or i in differing)]
            self._own = spool(tensors)
            with self._exchange.fence.writing():
                for i, tensor in tensors:
                    tensor.copy_(self.averages.means[i])
        self._changed()
        self._shown = self._digests()
        self.waited_s += time.monotonic() - began
        self.line = usage.caller()
        if not known:
            why = self.averages.problem or "the run is stopping, and that takes too long"
            self._warn("failed", f"the script gets this rank's own weights at {self.line}, because "
                       f"the ranks could not average them: {why}")

    def restore(self) -> None:
        """Keeps what the script has written meanwhile. If that includes weights, it trains on from
        the whole model that it has seen."""
        if self._own is None:
            return
        written = {int(i) for i, now in self._digests().items() if now != self._shown.get(i)}
        own, self._own = self._own, None
        if max(written, default=-1) >= len(self._statistics):
            self._has_loaded = True
            return
        for i, tensor in self._tensors():
            if i in own and i not in written:
                with self._exchange.fence.writing():
                    tensor.copy_(own[i])
        if own:
            self._changed()

    # The course of training.

    def begin_step(self) -> None:
        edited = self._edited()
        with self._exchange.fence.writing(is_queued=False):
            self._sample = None  # _read no longer uses _edits
        if edited is not None:
            self._edits = self._edits + (edited > 0)
            if not self._exchange.sums():
                self._rewrites = self._rewrites + (edited.mean() > REWRITTEN)
        self._frozen = None
        self.restore()

    def follow_load(self) -> None:
        """Before a step's first pass, restarts the strategy if the script has loaded weights."""
        exchange = self._exchange
        if self._loads.step == self.averages.steps:
            return
        is_due = self._has_loaded and not exchange.sums()
        self._has_loaded = False
        if self._loads.agree(self.averages.steps, is_due and not exchange.mode & Mode.ASYNCHRONOUS):
            exchange.reset()
        elif is_due and not exchange.status.is_stopping():
            self._warn("loaded", "the weights that the script loaded after step "
                       f"{self.averages.steps} count as an update of this rank; to continue from "
                       "them, load them on all ranks and use a synchronous strategy")

    @contextlib.contextmanager
    def keeping_load(self) -> Iterator[None]:
        """Protects weights that were loaded within a step from the exchange that ends it."""
        loaded = spool(self._tensors()) if self._has_loaded else {}
        yield
        if loaded and not self._exchange.sums():
            with self._exchange.fence.writing():
                for i, tensor in self._tensors():
                    tensor.copy_(loaded[i])

    def check_edits(self) -> None:
        """Waits for a GPU. An edit may come from a second copy, as in a Lookahead wrapper."""
        self.needs_equal |= bool(torch.as_tensor(self._edits).any())
        if self._rewrites:
            self._warn("replaced", "the script has changed its weights between steps while they "
                       "differed between the ranks, which can undo their averages; call eval() "
                       "before a single change, or use sync=bsp")

    def end_step(self) -> None:
        with self._exchange.fence.writing():
            self._sample = self._take_sample()
            self._settle()
        self.averages.end_step()

    def freeze(self) -> None:
        """Keeps this rank's weights for later averages, because the script may free them."""
        self._frozen = spool(self._tensors())

    def _read(self, copies: list[Tensor]) -> bool:
        """Runs on another thread. On a CPU, it may see parts of two steps."""

        def fill(tensors: dict[int, Tensor]) -> bool:
            for i in tensors.keys() & range(len(copies)):
                copies[i].copy_(tensors[i])
            return len(tensors) == len(self.averages.shapes)

        kept = self._frozen
        if self._exchange.mode & Mode.ASYNCHRONOUS:  # the worker keeps averaging its copy
            kept = dict(enumerate(self._exchange.views[WEIGHT]))
        if kept is not None:
            return fill(kept)
        with self._exchange.fence.reading():
            tensors = dict(self._tensors())
            if self._settled is not None:
                shapes = [copy.shape for copy in copies[: len(self._statistics)]]
                tensors.update(enumerate(split(self._settled, shapes)))
            tensors.update(self._own or {})  # an earlier average must not count again
            return fill(tensors) and not self._is_replaced()

    def _hand_over(self) -> None:
        """Gives the final average to the worker."""
        status, shapes = self._exchange.status, self.averages.shapes
        tensors = dict(self._frozen or self._tensors())
        tensors.update(enumerate(self.averages.means))
        status.nonfinite = next((i + 1 for i in sorted(tensors) if not is_finite(tensors[i])), 0)
        if os.environ["RANK"] == "0" and len(tensors) == len(shapes):
            for weight in self._exchange.weights():
                weight.grad = None  # frees as much memory as the copy takes
            for i, part in enumerate(split(self._exchange.final, shapes)):
                part.copy_(tensors[i])
            status.has_mean = True
        status.final_steps = max(self.averages.averaged)

    def leave(self) -> None:
        averages = self.averages
        self.check_edits()
        self._settle()
        if not averages.leave():
            return
        if not self._exchange.ranks:  # a shard is no model
            with self._exchange.fence.reading():
                self._hand_over()
        differ = max(averages.differing, default=-1) >= len(self._statistics)
        is_first = os.environ["RANK"] == "0"  # the others may leave before it saves
        if is_first and differ and not averages.used and not self._exchange.status.is_stopping():
            self._warn("unused", "the script never called eval(), state_dict() or torch.save() "
                       "on its model, so any weights that it wrote are those of one rank; the "
                       "run's model.safetensors holds the average")

    def close(self) -> None:
        """For ranks whose weights stay equal from now on."""
        self._closed = True
        self.averages.close()
