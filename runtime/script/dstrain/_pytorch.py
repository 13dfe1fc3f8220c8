"""Training of a PyTorch model: dstrain.attach."""

from __future__ import annotations

import functools
import io
import random
import sys
import types
from collections.abc import Iterator, Sequence
from typing import Any

from ._connection import BLOCKS, GRADIENT, INITIAL, READY, SUMMED, WEIGHT, Link, Note, say
from ._run import Keep, Run
from ._standalone import Alone

BUCKET = 1 << 18  # floats of a gradient before the rank is told of more


class Part:
    """A parameter or a buffer of a PyTorch model, and its places in the shared blocks."""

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
    """A PyTorch model and its optimizer."""

    def __init__(self, link: Link | Alone, model: Any, optimizer: Any, data: Any, test: Any,
                 keep: Keep) -> None:
        import torch

        self._torch, self._model, self._optimizer = torch, model, optimizer
        self._data: Any = None if data is None else Samples(data)
        self._test, self._score_of = (Samples(test[0]), test[1]) if test else (None, test)
        self._most = self._test.most if self._test else 0
        self._keep, self._told = [optimizer, *keep], False
        # Running statistics are averaged like weights. What is not trained stays here.
        statistics = [(n, b) for n, b in model.named_buffers() if b.is_floating_point()]
        weights = [(n, p) for n, p in model.named_parameters() if p.requires_grad]
        self._frozen = [(n, p) for n, p in model.named_parameters() if not p.requires_grad]
        check_model(optimizer, weights)
        self._accuracy = isinstance(self._tried(), tuple)
        if any(isinstance(module, torch.nn.SyncBatchNorm) for module in model.modules()):
            say("SyncBatchNorm normalises with the samples of its own rank here; ranks share the "
                "running statistics alone")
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
        self._link.tell(Note(INITIAL))
        self._hook()
        if self.rank:  # or dropout would be the same on all ranks
            torch.manual_seed(torch.initial_seed() + self.rank)
        self._begin_step(self._next())

    def _yield_momentum(self) -> None:
        """Error feedback of some schemes comes with the momentum, which then is the rank's."""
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
            self._side = torch.cuda.Stream()  # gradients leave beside the backward pass
            torch.cuda.cudart().cudaHostRegister(floats.data_ptr(), len(self._memory), 0)
        self._take(WEIGHT)

    def _hook(self) -> None:
        torch, optimizer = self._torch, self._optimizer
        self._depth, self._open, self._due = 0, False, False
        self._expect()
        self._leaving: list[tuple[Any, int]] = []  # copies that a GPU still makes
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
            self._depth += 1  # checkpointed layers call it within itself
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

    # The backward pass: gradients leave in pieces, from the last parameter to the first.

    def _expect(self) -> None:
        self._there = [False] * len(self._parts)
        self._final = len(self._parts)  # the first part whose gradient has left
        self._waiting = 0  # floats of gradients that are there, and have not left

    def _arrived(self, i: int, *_: Any) -> None:
        if self._due:  # the forward pass was not the whole model's, or _entered would have done it
            self._stepped()
        if self.ended:
            return
        self._open = self._there[i] = True
        self._waiting += self._offsets[i + 1] - self._offsets[i]
        if self._waiting >= BUCKET:
            self._leave()

    def _leave(self) -> None:
        """Passes on the gradients after the last one that is missing, if they fill a bucket."""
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
        if self._offsets[first] > 0:  # _finish tells of the end
            self._tell_ready(self._offsets[first])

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

    def _tell_ready(self, offset: int) -> None:
        if self._side is None:
            self._link.tell(Note(READY, offset))
            return
        event = self._torch.cuda.Event()
        event.record(self._side)
        self._leaving.append((event, offset))
        while self._leaving and (offset == 0 or self._leaving[0][0].query()):
            event, ready = self._leaving.pop(0)
            event.synchronize()
            self._link.tell(Note(READY, ready))

    def _finish(self) -> None:
        """All gradients are there: waits for those of the other ranks."""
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
        self._tell_ready(0)
        self._summed = self._serve(SUMMED)
        for part in self._weights:
            if part.shared:
                part.tensor.grad = part.at[GRADIENT]
            elif part.tensor.grad is not None:
                part.tensor.grad.copy_(part.at[GRADIENT], non_blocking=True)
            else:
                part.tensor.grad = part.at[GRADIENT].to(part.tensor)
        for part in unused:  # optimizers pass over what no rank has used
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
        """The forward pass begins."""
        self._check_same()
        # After a backward pass without an update: accumulation, or a loss scaler saw infinity.
        if self._due and self._model.training and self._torch.is_grad_enabled():
            self._stepped()

    def _check_same(self) -> None:
        """Model and optimizer have to stay as dstrain.attach got them."""
        if self._kind != kind_of(self._weights):
            raise RuntimeError("the model was moved or converted after dstrain.attach was called; "
                               "do that before")
        if self._count != count_parameters(self._optimizer):
            raise RuntimeError("the optimizer has other parameters than when dstrain.attach was "
                               "called")
        for name, parameter in self._frozen:
            if parameter.requires_grad:
                raise RuntimeError(f"parameter '{name}' is trained now, and was not when "
                                   "dstrain.attach was called")

    # Evaluation and checkpoints.

    def _take(self, block: int) -> None:
        with self._torch.no_grad():
            for part in self._parts:
                part.take(block)

    def _tried(self) -> Any:
        """The score of one test sample: mistakes in it show before training."""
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
            raise RuntimeError("this strategy compares losses: give dstrain.attach "
                               "test=(dataset, score)")
        data = self._test if test else self._data
        result = self._evaluated(data.batch(samples))
        return (float(result[0]), int(result[1])) if self._accuracy else (float(result), 0)

    def _miss_schedule(self) -> None:
        """Schedulers have wrapped the optimizer's step."""
        marks = "_wrapped_by_lr_sched", "_with_counter"  # the second before PyTorch 2.4
        if self._told or not any(hasattr(self._optimizer.step, mark) for mark in marks):
            return
        self._told = True
        if not any(hasattr(thing, "get_last_lr") for thing in self._keep):
            say("the learning-rate scheduler begins anew when the run goes on from a checkpoint; "
                "make it before dstrain.attach, and add keep=[scheduler] there")

    def _state(self, common: bool, own: bool) -> bytes:
        torch, out = self._torch, io.BytesIO()
        state: dict[str, Any] = {}
        if common:
            self._miss_schedule()
            state["keep"] = [thing.state_dict() for thing in self._keep]
            if self._leaves:  # another scheme may follow
                for group, momentum in zip(state["keep"][0]["param_groups"], self._momenta):
                    group["momentum"] = momentum
            state["buffers"] = {n: b for n, b in self._model.named_buffers()
                                if not b.is_floating_point()}
        if own:
            state["random"] = [random.getstate(), torch.get_rng_state()]
            if self._side is not None:
                state["random"].append(torch.cuda.get_rng_state())
        torch.save(state, out)
        return out.getvalue()

    def _restore(self, data: bytes) -> None:
        torch = self._torch
        # The checkpoint is of this script, whose code runs anyway: it may have any objects.
        state = torch.load(io.BytesIO(data), map_location="cpu", weights_only=False)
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
        """This rank's samples, one batch a step, until training is over. Options: DataLoader's."""
        data = self._data
        if data is None:
            raise RuntimeError("dstrain.attach got no data to make batches of")
        data.options.update(options)
        options = dict(data.options)
        self._iterates = True
        batches: Iterator[Any]
        if options:
            if options.get("num_workers") and "multiprocessing_context" not in options:
                options["multiprocessing_context"] = "fork"  # others start this script again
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
                                 "that is not the model's")


def kind_of(weights: list[Part]) -> Any:
    return weights and (weights[0].tensor.dtype, weights[0].tensor.device)


def count_parameters(optimizer: Any) -> int:
    return sum(len(group["params"]) for group in optimizer.param_groups)


def momentum_of(optimizer: Any) -> dict[str, Any] | None:
    """That of torch.optim.SGD, the only one that schemes know."""
    group = optimizer.param_groups[0]
    if not {"momentum", "dampening", "nesterov"} <= group.keys():
        return None
    return {"keep": group["momentum"], "dampening": group["dampening"],
            "nesterov": group["nesterov"]}


def clean(name: str) -> str:
    """The name without what torch.compile adds."""
    return name.replace("_orig_mod.", "")


def gpu_name(weights: list[tuple[str, Any]]) -> str:
    import torch

    cuda = weights and weights[0][1].is_cuda
    return str(torch.cuda.get_device_name(weights[0][1].device)) if cuda else ""


class Samples:
    """A dataset, or that of a loader with the loader's options."""

    def __init__(self, data: Any) -> None:
        from torch.utils.data import DataLoader, IterableDataset, TensorDataset, default_collate

        self.options: dict[str, Any] = {}
        self.most = 0  # samples of a batch; 0: any number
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
            raise TypeError("data has no numbered samples; leave it out, read it by run.rank and "
                            "run.world, and set train.steps in the recipe")
        self.dataset = data
        self.whole = isinstance(data, TensorDataset)

    def batch(self, samples: Sequence[int]) -> Any:
        import torch

        collate = self.options.get("collate_fn")
        if self.whole and not collate:
            return self.dataset[torch.tensor(samples)]  # converts them once for all its tensors
        if hasattr(self.dataset, "__getitems__"):
            parts = self.dataset.__getitems__(list(samples))
        else:
            parts = [self.dataset[i] for i in samples]
        return (collate or self.collate)(parts)
