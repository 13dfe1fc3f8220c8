"""Training of a PyTorch model: dstrain.attach."""

from __future__ import annotations

import functools
import random
import sys
import types
from collections.abc import Iterator, Sequence
from typing import Any, BinaryIO

from . import _scaler
from ._connection import BLOCKS, GRADIENT, INITIAL, READY, SUMMED, WEIGHT, Link, Note, notify
from ._run import Keep, Run
from ._standalone import Standalone

BUCKET = 1 << 18  # gradient floats to accumulate before notifying the worker


class Part:
    """A parameter or buffer of a PyTorch model, with its view into each shared block."""

    def __init__(self, tensor: Any, at: list[Any], buffer: bool) -> None:
        import torch

        self.tensor, self.at = tensor, at
        # Weights of other types or on other devices are copied.
        self.shared = not buffer and tensor.device.type == "cpu" and tensor.dtype == torch.float32

    def take(self, block: int) -> None:
        if self.shared:
            self.tensor.data = self.at[block]
        else:
            self.tensor.data.copy_(self.at[block], non_blocking=True)


class Script(Run):
    """A run over a PyTorch model and its optimizer."""

    def __init__(self, link: Link | Standalone, model: Any, optimizer: Any, data: Any, test: Any,
                 keep: Keep) -> None:
        import torch

        self._torch, self._model, self._optimizer = torch, model, optimizer
        self._data: Any = None if data is None else Samples(data)
        self._test, self._score_of = (Samples(test[0]), test[1]) if test else (None, test)
        self._most = self._test.most if self._test else 0
        self._keep, self._warned = [optimizer, *keep], False
        # Running statistics are averaged like weights. Frozen parameters are not sent, nor are
        # buffers with infinities, such as attention masks, which averaging would turn into NaN.
        floats = [(n, b) for n, b in model.named_buffers() if b.is_floating_point()]
        statistics = [(n, b) for n, b in floats if b.isfinite().all()]
        self._masks = {n for n, b in floats if not b.isfinite().all() and n in model.state_dict()}
        weights = [(n, p) for n, p in model.named_parameters() if p.requires_grad]
        self._frozen = [(n, p) for n, p in model.named_parameters() if not p.requires_grad]
        check_model(optimizer, weights)
        self._accuracy = isinstance(self._tried(), tuple)
        if any(isinstance(module, torch.nn.SyncBatchNorm) for module in model.modules()):
            notify("SyncBatchNorm uses only each rank's own batch under dstrain; only its running "
                   "statistics are synchronised")
        named = statistics + weights
        super().__init__(link, {
            "tensors": [(clean(n), i < len(statistics), list(t.shape))
                        for i, (n, t) in enumerate(named)],
            "samples": len(self._data.dataset) if self._data else 0,
            "test": len(self._test.dataset) if self._test else 0,
            "accuracy": self._accuracy,
            "software": f"Python {sys.version.split()[0]}, PyTorch {torch.__version__}",
            "device": gpu_name(weights),
            "lr": float(optimizer.param_groups[0]["lr"]),
            "momentum": momentum_of(optimizer),
        })
        self._yield_momentum()
        self._place(named, len(statistics))
        self._link.send(Note(INITIAL))
        self._hook()
        _scaler.watch()
        if self.rank:  # otherwise dropout would be identical on all ranks
            torch.manual_seed(torch.initial_seed() + self.rank)
        self._begin_step(self._next())

    def _yield_momentum(self) -> None:
        """Disables the optimizer's momentum if the compression scheme applies momentum itself."""
        self._momenta = [group.get("momentum") for group in self._optimizer.param_groups]
        if self._leaves:
            for group in self._optimizer.param_groups:
                group["momentum"] = 0

    def _place(self, named: list[tuple[str, Any]], statistics: int) -> None:
        torch = self._torch
        floats = torch.frombuffer(self._memory, dtype=torch.float32)
        self._parts: list[Part] = []
        offset = 0
        for i, (_, tensor) in enumerate(named):
            end = offset + tensor.numel()
            at = [floats[b * self._block + offset : b * self._block + end].view(tensor.shape)
                  for b in range(BLOCKS)]
            at[WEIGHT].copy_(tensor.detach())
            self._parts.append(Part(tensor, at, i < statistics))
            offset = end
        self._offsets = [0]
        for part in self._parts:
            self._offsets.append(self._offsets[-1] + part.tensor.numel())
        self._statistics, self._weights = self._parts[:statistics], self._parts[statistics:]
        self._running = [floats[b * self._block :][: self._offsets[statistics]]
                         for b in (WEIGHT, GRADIENT)]
        self._copied = [part for part in self._weights if not part.shared]
        self._side = None
        if any(part.tensor.is_cuda for part in self._copied):
            self._side = torch.cuda.Stream()  # copies gradients during the backward pass
            torch.cuda.cudart().cudaHostRegister(floats.data_ptr(), len(self._memory), 0)
        self._take(WEIGHT)

    def _hook(self) -> None:
        torch, optimizer = self._torch, self._optimizer
        self._depth, self._open, self._due = 0, False, False
        self._expect()
        self._leaving: list[tuple[Any, int]] = []  # pending copies from the GPU
        self._nodes = []
        for i, part in enumerate(self._weights, len(self._statistics)):
            hook = functools.partial(self._arrived, i)
            if hasattr(part.tensor, "register_post_accumulate_grad_hook"):
                part.tensor.register_post_accumulate_grad_hook(hook)
            else:  # before PyTorch 2.1
                node = part.tensor.expand_as(part.tensor).grad_fn.next_functions[0][0]
                node.register_hook(hook)
                self._nodes.append(node)
        inner, step = torch.autograd.backward, optimizer.step

        def backward(*args: Any, **options: Any) -> None:
            self._depth += 1  # activation checkpointing calls backward recursively
            try:
                inner(*args, **options)
            finally:
                self._depth -= 1
            if self._depth == 0 and self._open:
                self._finish()

        def stepped(_: Any, *args: Any, **options: Any) -> Any:
            result = step(*args, **options)
            self._stepped()
            return result

        torch.autograd.backward = backward
        stepped.__dict__.update(getattr(step, "__dict__", {}))
        optimizer.step = types.MethodType(stepped, optimizer)
        self._kind, self._count = kind_of(self._weights), count_parameters(optimizer)
        self._model.register_forward_pre_hook(self._entered)

    # The backward pass: gradients are sent in buckets, from the last parameter to the first.

    def _expect(self) -> None:
        self._there = [False] * len(self._parts)
        self._final = len(self._parts)  # the first part whose gradient has been sent
        self._waiting = 0  # gradient floats that are computed but not sent

    def _arrived(self, i: int, *_: Any) -> None:
        if self._due:  # only a submodule ran, so _entered has not ended the last step
            self._stepped()
        if self.ended:
            return
        self._open = self._there[i] = True
        self._waiting += self._offsets[i + 1] - self._offsets[i]
        if self._waiting >= BUCKET:
            self._leave()

    def _leave(self) -> None:
        """Sends the completed gradients at the end of the model, if they fill a bucket."""
        first = self._final
        while first > len(self._statistics) and self._there[first - 1]:
            first -= 1
        floats = self._offsets[self._final] - self._offsets[first]
        if floats < BUCKET:
            return
        with self._torch.no_grad():
            for part in self._parts[first : self._final]:
                self._copy(part)
        self._final = first
        self._waiting -= floats
        if self._offsets[first] > 0:  # _finish sends the last bucket
            self._send_ready(self._offsets[first])

    def _copy(self, part: Part) -> None:
        torch, gradient, at = self._torch, part.tensor.grad, part.at[GRADIENT]
        if gradient is None:
            at.zero_()
            return
        if gradient.is_sparse:
            gradient = gradient.to_dense()
        if part.shared:
            torch.mul(gradient, self._part, out=at)
        elif self._side is None:
            at.copy_(gradient).mul_(self._part)
        else:
            self._side.wait_stream(torch.cuda.current_stream())
            with torch.cuda.stream(self._side):
                at.copy_(gradient.float() * self._part, non_blocking=True)
            gradient.record_stream(self._side)

    def _send_ready(self, offset: int) -> None:
        if self._side is None:
            self._link.send(Note(READY, offset, x=_scaler.current_scale()))
            return
        event = self._torch.cuda.Event()
        event.record(self._side)
        self._leaving.append((event, offset))
        while self._leaving and (offset == 0 or self._leaving[0][0].query()):
            event, ready = self._leaving.pop(0)
            event.synchronize()
            self._link.send(Note(READY, ready, x=_scaler.current_scale()))

    def _finish(self) -> None:
        """Sends the remaining gradients and waits for the sum over all ranks."""
        self._open = False
        unused = [part for part in self._weights if part.tensor.grad is None]
        with self._torch.no_grad():
            for part in self._parts[len(self._statistics) : self._final]:
                self._copy(part)
            if self._statistics:  # their gradient is the change by this step
                old, change = self._running
                self._torch.cat([part.tensor.reshape(-1).to("cpu", self._torch.float32)
                                 for part in self._statistics], out=change)
                self._torch.sub(old, change, out=change).mul_(self._part)
        self._expect()
        self._send_ready(0)
        self._summed = self._serve(SUMMED)
        for part in self._weights:
            if part.shared:
                part.tensor.grad = part.at[GRADIENT]
            elif part.tensor.grad is not None:
                part.tensor.grad.copy_(part.at[GRADIENT], non_blocking=True)
            else:
                part.tensor.grad = part.at[GRADIENT].to(part.tensor)
        for part in unused:  # optimizers must skip parameters that no rank used
            if not part.at[GRADIENT].any():
                part.tensor.grad = None
        self._due = True

    # The update.

    def _fetch(self) -> None:
        with self._torch.no_grad():
            for part in self._copied:
                part.at[WEIGHT].copy_(part.tensor, non_blocking=True)
        if self._side is not None:
            self._torch.cuda.current_stream().synchronize()

    def _stepped(self) -> None:
        if self.ended or not self._due:
            return
        self._due = False
        if self._summed.a:
            self._fetch()
        if self._statistics:
            with self._torch.no_grad():
                self._running[WEIGHT].sub_(self._running[GRADIENT])
        self._begin_step(self._updated(float(self._optimizer.param_groups[0]["lr"])))

    def _begin_step(self, note: Note) -> None:
        with self._torch.no_grad():
            for part in self._copied if note.y else []:
                part.take(WEIGHT)
            for part in self._statistics:
                part.take(WEIGHT)

    def _entered(self, *_: Any) -> None:
        """Runs before each forward pass."""
        self._check_same()
        # After a backward pass without an update: accumulation, or a loss scaler saw infinity.
        if self._due and self._model.training and self._torch.is_grad_enabled():
            self._stepped()

    def _check_same(self) -> None:
        """Raises an error if the model or optimizer has changed since dstrain.attach."""
        if self._kind != kind_of(self._weights):
            raise RuntimeError("the model was moved or converted after dstrain.attach was called; "
                               "move or convert it first")
        if self._count != count_parameters(self._optimizer):
            raise RuntimeError("the optimizer's parameters changed after dstrain.attach was "
                               "called; add all parameters first")
        for name, parameter in self._frozen:
            if parameter.requires_grad:
                raise RuntimeError(f"parameter '{name}' was unfrozen after dstrain.attach was "
                                   "called; set requires_grad first")

    # Evaluation and checkpoints.

    def _take(self, block: int) -> None:
        with self._torch.no_grad():
            for part in self._parts:
                part.take(block)

    def _tried(self) -> Any:
        """Scores one test sample, so that a faulty score function fails before training."""
        return self._test and self._evaluated(self._test.batch([0]))

    def _evaluated(self, batch: Any) -> Any:
        modes = [(module, module.training) for module in self._model.modules()]
        self._model.eval()
        with self._torch.no_grad():
            result = self._score_of(batch)
        for module, training in modes:
            module.training = training
        return result

    def _score(self, test: bool, samples: Sequence[int]) -> tuple[float, int]:
        if not self._test:
            raise RuntimeError("this sync strategy needs to evaluate the loss; call "
                               "dstrain.attach with test=(dataset, score)")
        data = self._test if test else self._data
        result = self._evaluated(data.batch(samples))
        return (float(result[0]), int(result[1])) if self._accuracy else (float(result), 0)

    def _check_scheduler(self) -> None:
        """Warns if a scheduler has wrapped the optimizer's step but is missing from `keep`."""
        marks = "_wrapped_by_lr_sched", "_with_counter"  # the second before PyTorch 2.4
        if self._warned or not any(hasattr(self._optimizer.step, mark) for mark in marks):
            return
        self._warned = True
        if not any(hasattr(thing, "get_last_lr") for thing in self._keep):
            notify("the learning-rate scheduler is not checkpointed and will restart on resume; "
                   "create it before dstrain.attach and pass keep=[scheduler]")

    def _state(self, common: bool, own: bool, out: BinaryIO) -> None:
        torch = self._torch
        state: dict[str, Any] = {}
        if common:
            self._check_scheduler()
            state["keep"] = [thing.state_dict() for thing in self._keep]
            if self._leaves:  # the run may resume with another scheme
                for group, momentum in zip(state["keep"][0]["param_groups"], self._momenta):
                    group["momentum"] = momentum
            state["buffers"] = {n: b for n, b in self._model.named_buffers()
                                if not b.is_floating_point() or n in self._masks}
        if own:
            state["random"] = [random.getstate(), torch.get_rng_state()]
            if self._side is not None:
                state["random"].append(torch.cuda.get_rng_state())
        torch.save(state, out)

    def _restore(self, file: BinaryIO) -> None:
        torch = self._torch
        # This script wrote the checkpoint, which may contain arbitrary objects from `keep`.
        state = torch.load(file, map_location="cpu", weights_only=False)
        for thing, saved in zip(self._keep, state.get("keep", [])):
            thing.load_state_dict(saved)
        if "keep" in state:
            self._yield_momentum()
        for name, buffer in self._model.named_buffers():
            if name in state.get("buffers", {}):
                buffer.copy_(state["buffers"][name])
        if "random" in state:
            random.setstate(state["random"][0])
            torch.set_rng_state(state["random"][1])
            if self._side is not None and len(state["random"]) > 2:
                torch.cuda.set_rng_state(state["random"][2])

    def batches(self, **options: Any) -> Iterator[Any]:
        """Yields this rank's batch for each step until training ends. Takes DataLoader options."""
        data = self._data
        if data is None:
            raise RuntimeError("batches() needs a dataset; pass one to dstrain.attach")
        data.options.update(options)
        options = dict(data.options)
        self._iterates = True
        batches: Iterator[Any]
        if options:
            if options.get("num_workers") and "multiprocessing_context" not in options:
                options["multiprocessing_context"] = "fork"  # other methods would rerun the script
            seeds = self._torch.Generator().manual_seed(self._torch.initial_seed() + self.step)
            options.setdefault("generator", seeds)
            batches = iter(self._torch.utils.data.DataLoader(
                data.dataset, batch_sampler=self.sampler(), **options))
        else:
            batches = (data.batch(samples) for samples in self.sampler())
        while not self.ended:
            yield next(batches)
            if self._due:  # see _entered
                self._stepped()


def check_model(optimizer: Any, weights: list[tuple[str, Any]]) -> None:
    known = {id(parameter) for _, parameter in weights}
    for group in optimizer.param_groups:
        for parameter in group["params"]:
            if parameter.requires_grad and id(parameter) not in known:
                raise ValueError(f"the optimizer has a parameter of shape {tuple(parameter.shape)} "
                                 "that does not belong to the model")


def kind_of(weights: list[Part]) -> Any:
    return weights and (weights[0].tensor.dtype, weights[0].tensor.device)


def count_parameters(optimizer: Any) -> int:
    return sum(len(group["params"]) for group in optimizer.param_groups)


def momentum_of(optimizer: Any) -> dict[str, Any] | None:
    """Returns the momentum settings of torch.optim.SGD, or None for other optimizers."""
    group = optimizer.param_groups[0]
    if not {"momentum", "dampening", "nesterov"} <= group.keys():
        return None
    return {"keep": group["momentum"], "dampening": group["dampening"],
            "nesterov": group["nesterov"]}


def clean(name: str) -> str:
    """Removes the prefix that torch.compile adds to parameter names."""
    return name.replace("_orig_mod.", "")


def gpu_name(weights: list[tuple[str, Any]]) -> str:
    import torch

    cuda = weights and weights[0][1].is_cuda
    return str(torch.cuda.get_device_name(weights[0][1].device)) if cuda else ""


class Samples:
    """A dataset, with the options of the DataLoader that it came from."""

    def __init__(self, data: Any) -> None:
        from torch.utils.data import DataLoader, IterableDataset, TensorDataset, default_collate

        self.options: dict[str, Any] = {}
        self.most = 0  # the loader's batch size, or 0
        self.collate = default_collate
        if isinstance(data, DataLoader):
            names = ["pin_memory"]
            if data.num_workers:
                names += ["num_workers", "prefetch_factor", "worker_init_fn"]
            if data.batch_sampler and data.collate_fn is not default_collate:
                names += ["collate_fn"]
            self.options = {name: getattr(data, name) for name in names if getattr(data, name)}
            self.most = data.batch_size or 0
            data = data.dataset
        if isinstance(data, IterableDataset) or not hasattr(data, "__getitem__"):
            raise TypeError("data must be a map-style dataset; for an iterable dataset, omit data, "
                            "shard it by run.rank and run.world, and set train.steps in the recipe")
        self.dataset = data
        self.whole = isinstance(data, TensorDataset)

    def batch(self, samples: Sequence[int]) -> Any:
        import torch

        collate = self.options.get("collate_fn")
        if self.whole and not collate:
            return self.dataset[torch.tensor(samples)]  # one index tensor for all its tensors
        if hasattr(self.dataset, "__getitems__"):
            parts = self.dataset.__getitems__(list(samples))
        else:
            parts = [self.dataset[i] for i in samples]
        return (collate or self.collate)(parts)
