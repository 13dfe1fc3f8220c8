"""Training of a PyTorch model: dstrain.attach."""

from __future__ import annotations

import contextlib
import functools
import itertools
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, BinaryIO, SupportsFloat

import torch
from torch import Tensor
from torch.nn import Module
from torch.optim import LBFGS, SGD, Adagrad, Optimizer, SparseAdam
from torch.utils.data import DataLoader, Dataset

from .._connection import Link, notify
from .._messages import Initial, Ready, Save, Summed
from .._patch import intercept
from .._torch import loss_scale, private
from .._torch.optimizer_state import is_adaptive, momentum_of, share_state
from .._torch.weights import Weights
from .gradients import Gradients
from .kept import State, warn_once
from .passes import ForwardHook, Passes
from .replicas import Audit, disagreement
from .run import FOR_MEET, FOR_START, NOTHING, Keep, Run, T
from .samples import Samples, Test
from .standalone import Standalone
from .state import Saved, separate_generators

AUDITED = 3  # steps in which the autograd graph is searched for parameters that are not attached
IDLE_BATCHES = 1000  # consecutive batches without a gradient that count as an endless loop


class Script(Run):
    """A run over PyTorch models and their optimizers.

    In a loop over batches(), a step ends when the script asks for the next batch. In any other
    loop, it ends with the update, or with the forward pass that follows a backward pass.
    """

    def __init__(self, link: Link | Standalone,
                 models: Module | Sequence[Module] | Mapping[str, Module],
                 optimizer: Optimizer | Sequence[Optimizer],
                 data: Dataset[Any] | DataLoader[Any] | None,
                 test: tuple[Any, Callable[[Any], Any]] | None, keep: Keep) -> None:
        private.require("attach")
        model, self._roots = combine(models)
        self._optimizers = list(optimizer) if isinstance(optimizer, Sequence) else [optimizer]
        self._data = None if data is None else Samples(data)
        self._test = Test(model, Samples(test[0]), test[1]) if test else None
        self._most = self._test.samples.most if self._test else 0
        self._accuracy = self._test is not None and self._test.has_accuracy
        self._weights = Weights(model)
        self._saved = Saved(model, self._optimizers, keep, self._weights)
        self._audit = Audit(model, self._optimizers, self._weights)
        if any(isinstance(module, torch.nn.SyncBatchNorm) for module in model.modules()):
            notify("SyncBatchNorm uses only each rank's own batch under dstrain; only its running "
                   "statistics are synchronised")
        super().__init__(link, self._describe())
        worker = self._worker
        if worker.layout.leaves_momentum:
            self._saved.yield_momentum(self._optimizers[0])
        self._weights.place(worker.memory, worker.layout.block_floats, not worker.replicates)
        self._gradients = Gradients(worker, self._weights)
        self._passes = Passes(self._gradients, self._begin_pass)
        link.send(Initial())
        self._loops = self._issued = self._completed = 0  # _issued: batches not yet in a step
        self._sampled = False  # the script has used sampler()
        self._selected = False  # the script has used samples(), directly or not
        self._in_closure = False  # an optimizer is calling its closure
        self._passed = self._applied = False  # this step has had a backward pass, or its update
        self._hook()
        if self.rank:
            separate_generators(self.rank)
        self._await_step()

    def _describe(self) -> dict[str, object]:
        gpus = [part.tensor.device for part in self._weights.parameters if part.tensor.is_cuda]
        return {
            "tensors": self._weights.describe(),
            "samples": len(self._data.keys) if self._data else 0,
            "batches": self._data.batches if self._data else 0,
            "ordered": self._data is not None and self._data.sampler is not None,
            "test": len(self._test.samples.keys) if self._test else 0,
            "accuracy": self._accuracy,
            "software": f"Python {sys.version.split()[0]}, PyTorch {torch.__version__}",
            "device": torch.cuda.get_device_name(gpus[0]) if gpus else "",
            "lr": rate_of(self._optimizers[0]) if self._optimizers else 0.0,
            "momentum": momentum_of(self._optimizers[0]) if len(self._optimizers) == 1 else None,
            "adaptive": any(map(is_adaptive, self._optimizers)),
        }

    def _hook(self) -> None:
        for part in self._weights.parameters:
            part.takes_sparse = any(takes_sparse(one, part.tensor) for one in self._optimizers)
            part.watch(functools.partial(self._passes.arrived, part))
        intercept("torch.autograd.backward", self._backward, aliases=False)
        for optimizer in self._optimizers:
            intercept((optimizer, "step"), self._update)
        hook = ForwardHook(self._before_forward)
        self._handles = [root.register_forward_pre_hook(hook) for root in self._roots]
        loss_scale.watch()

    # Backward passes.

    def _backward(self, backward: Callable[..., None], tensors: Tensor | Sequence[Tensor],
                  *args: Any, **options: Any) -> None:
        if self._completed < AUDITED and self.world > 1:
            self._audit.find_strangers(tensors)
        if not self._passes.run(functools.partial(backward, tensors, *args, **options)):
            return
        if self._gradients.sending:
            self._end_exchange()
        elif self.ended and not self._looped:
            self._exit_loop()

    def _begin_pass(self) -> None:
        self._pass_boundary()  # the forward hook misses a pass through a submodule
        self._await_step()
        if self.ended:
            return
        self._audit.check_same()
        if self._passes.depth and not self._passes.paused:
            self._begin_exchange()
        else:
            self._passes.unsent = True
        self._passed = self._passes.unapplied = True

    def _begin_exchange(self) -> None:
        repeats = self._summed is not NOTHING
        if repeats and not self._worker.replicates:  # each rank keeps its own gradients
            self._passes.unsent = False
            return
        if self._worker.compresses and self._worker.replicates and not self._finished:
            self._check_compression(repeats)
        self._gradients.begin(self._weight, self._keeps)

    def _check_compression(self, repeats: bool) -> None:
        """Error feedback assumes that each exchange sends a new gradient for the whole model."""
        if repeats and len(self._optimizers) > 1:
            raise RuntimeError("gradient compression needs one exchange per step if there are "
                               "several optimizers; use compress=none, or a sync strategy that "
                               "averages weights")
        advice = "run all backward passes except the last of each update within run.no_sync()"
        if repeats and self._worker.layout.leaves_momentum:
            raise RuntimeError("this compression scheme applies momentum in every backward pass; "
                               + advice)
        passes = self._passes
        carries = passes.has_updates and passes.unapplied and not passes.unsent  # across steps
        if repeats or (carries and not loss_scale.current_scale()):
            warn_once(f"accumulated gradients are compressed and sent repeatedly; {advice}")

    def _end_exchange(self) -> None:
        self._passes.unsent = False
        self._gradients.finish(self._part)
        self._summed = self._await(Summed)
        self._gradients.receive(self._summed)

    def _exchange(self) -> None:
        """Exchanges the gradients that the parameters hold now."""
        self._passed = True
        self._begin_exchange()
        if self._gradients.sending:
            self._end_exchange()

    def _empty_pass(self) -> None:
        self._weight = 0.0
        self._exchange()

    @contextlib.contextmanager
    def no_sync(self, enabled: bool = True) -> Iterator[None]:
        """Accumulates gradients locally. The next backward pass outside it sends their sum."""
        paused = self._passes.paused
        self._passes.paused = paused or enabled
        try:
            yield
        finally:
            self._passes.paused = paused

    # Updates.

    def _update(self, step: Callable[..., T], optimizer: Optimizer, /, *args: Any,
                **options: Any) -> T:
        closure = args[0] if args else options.get("closure")
        if callable(closure):
            self._pass_boundary()
            options.pop("closure", None)
            args = (functools.partial(self._run_closure, optimizer, closure), *args[1:])
        else:
            self._before_update(optimizer)
        result = step(optimizer, *args, **options)
        if callable(closure):
            self._in_closure = False
        self._after_update(optimizer)
        return result

    def _run_closure(self, optimizer: Optimizer,
                     closure: Callable[[], SupportsFloat]) -> SupportsFloat:
        self._in_closure = True
        loss = closure()
        self._before_update(optimizer)
        if isinstance(optimizer, LBFGS) and self._worker.sums and not self.ended:
            return torch.tensor(self.mean(loss, self._weight))  # it decides by the loss
        return loss

    def _before_update(self, optimizer: Optimizer) -> None:
        """Exchanges gradients that no backward pass has sent, as after torch.autograd.grad."""
        if self._applied:
            self._pass_boundary()
        if self.ended:
            if not self._looped and has_gradients(optimizer):
                self._exit_loop()
            return
        in_step = self._issued > 0 or not self._follows_batches()
        assigned = (self._summed is NOTHING and not self._passes.unapplied
                    and has_gradients(optimizer))
        if self._passes.unsent or (in_step and assigned):
            self._await_step()
            if not self.ended:
                self._exchange()

    def _after_update(self, optimizer: Optimizer) -> None:
        self._passes.has_updates = True
        self._passes.unapplied = False
        if self.ended or not self._passed:
            return
        if optimizer is self._optimizers[0]:
            self._lr = rate_of(optimizer)
        if optimizer is not self._optimizers[-1]:
            return
        self._applied = True
        if self._step + 1 < self.steps:
            self.step = self._step + 1
        if self._follows_batches():
            return
        if len(self._saved.kept.things) == len(self._optimizers):
            self._close_step()
        elif not self._summed.continues:  # a checkpoint may follow
            # The step stays open for schedulers and averages, until the next forward pass. By
            # then the script has drawn another batch, which a resumed run must draw again.
            self._saved.hold()

    # Steps.

    def _follows_batches(self) -> bool:
        return self._loops > 0 or (self._looped and self._epoch_end > 0)

    def _before_forward(self) -> None:
        if self._passes.depth:  # activation checkpointing repeats a forward pass
            return
        if self._loops:
            self._audit.check_same()
        if torch.is_grad_enabled() and any(root.training for root in self._roots):
            self._pass_boundary()

    def _pass_boundary(self) -> None:
        """Ends the step if the pass that is beginning belongs to the next one."""
        if self._in_closure:
            return
        if self._follows_batches():
            ends = self._issued > 1  # the script has fetched batches in advance
        elif len(self._optimizers) > 1:
            ends = self._applied
        else:
            ends = self._summed is not NOTHING or self._sampled
        if ends:
            self._close_step()

    def _close_step(self) -> None:
        if self.ended or not self._passed:
            return
        if self._follows_batches() and not self._issued:  # a pass between epochs uses no batch
            self._passed = self._applied = False
            self.step = self._step
            return
        if self._optimizers and not self._applied:
            self._lr = rate_of(self._optimizers[0])
        if self._summed is NOTHING and self._worker.sums:  # all passes were within no_sync
            self._worker.link.send(Ready(skipped=True))
            self._summed = self._await(Summed)
        elif self._summed is NOTHING:
            self._exchange()
        if self._summed.sends_weights:
            self._fetch()
        self._passed = self._applied = False
        self._issued = max(self._issued - 1, 0)
        self._completed += 1
        if self._completed == 1 and self._data and not self._selected:
            warn_once("the script does not take its batches from dstrain, so all ranks may train "
                      "on the same samples and a resumed run repeats them; loop over run.batches() "
                      "instead of the loader, or do not pass the data to dstrain.attach")
        if self._completed == AUDITED and not self._finished:
            self._check()
            if self.rank == 0 and isinstance(self._worker.link, Link):
                self._audit.check_average(self._saved.kept.things)
        self._gradients.await_delivery()
        self._updated()

    def _begin_step(self, changed: bool) -> None:
        self._saved.earlier = {}
        if changed and not self._worker.replicates:
            self._weights.adopt()
        if self.ended:
            for handle in self._handles:
                handle.remove()
        elif self._data and self._data.batched:
            batch, own = self._divide(self._step)
            self.count = len(own)
            if self._worker.sums or not own:
                self._weight = len(own) / len(batch)

    def _share_state(self) -> None:
        gather = functools.partial(self._gather, FOR_START)
        share_state(self._optimizers, gather,
                    lambda tensor: sum(gather(tensor.cpu()), torch.zeros((), device="cpu")))

    def _check(self) -> None:
        if not self._worker.replicates:  # otherwise _meet checks them
            self._audit.check_strangers()
        if self.rank == 0 and isinstance(self._worker.link, Link) and private.usable("schedulers"):
            self._audit.check_scheduler(self._saved.kept.things)

    def _meet(self, completed: int) -> int:
        """Also checks that the ranks agree."""
        if not self._finished:
            self._audit.check_parameters()
            self._check()
        if not self._worker.replicates or self.world == 1:
            return super()._meet(completed)
        parts = self._gather(FOR_MEET, (self._finished, self._audit.summarise()))
        finished = min((steps for steps, _ in parts if steps), default=0)
        problem = disagreement([summary for _, summary in parts], finished or completed)
        if problem and not finished:
            raise RuntimeError(problem)
        if problem:  # possibly by design, in the code after the loop
            warn_once(f"{problem} (the model file has the weights of rank 0)")
        return finished

    # Samples.

    def _divide(self, step: int) -> tuple[list[int], list[int]]:
        assert self._data
        return self._data.divide(step // self.steps_per_epoch, self._worker.positions(step),
                                 self._worker.mode.batch)

    def _batch_size(self) -> int:
        batched = self._data and self._data.batched
        return len(self._divide(self._step)[0]) if batched else self._worker.mode.batch

    def samples(self, step: int | None = None) -> list[int]:
        self._selected = True
        step = self.step if step is None else step
        if not self._data:
            return self._worker.positions(step)
        if not self._data.batched:
            epoch = step // self.steps_per_epoch
            return list(self._data.select(epoch, self._worker.positions(step)))
        batch, own = self._divide(step)
        return list(own or batch[:1])  # a rank without samples computes a gradient of weight 0

    def sampler(self) -> Iterator[list[int]]:
        self._sampled = True
        return super().sampler()

    def batches(self, **options: Any) -> Iterator[Any]:
        """Yields this rank's batch for each step until training ends. Takes DataLoader options."""
        if self._data is None:
            raise RuntimeError("batches() needs a dataset; pass one to dstrain.attach")
        self._data.options.update(options)
        end = self._last_step()
        self._issued = 0
        steps = (self.samples(step) for step in itertools.count(self._step))
        batches = self._data.load(steps, torch.initial_seed() + self._step)
        idle = 0
        self._loops += 1
        try:
            while not self.ended and self._step < end:
                self._issued += 1
                yield next(batches)
                idle = 0 if self._passed else idle + 1
                if idle == IDLE_BATCHES:
                    raise RuntimeError(f"the script took {idle} batches without computing a "
                                       "gradient for the attached model; call backward() or "
                                       "optimizer.step() for each batch")
                self._close_step()
        finally:
            self._loops -= 1

    # Evaluation and checkpoints.

    def _take(self, block: int) -> None:
        self._weights.take(block)

    def _fetch(self) -> None:
        self._weights.fetch()

    def _score(self, test: bool, samples: Sequence[int]) -> tuple[float, int]:
        if not self._test:
            raise RuntimeError("this sync strategy needs to evaluate the loss; call "
                               "dstrain.attach with test=(dataset, score)")
        source = self._test if test else self._data
        if source is None:
            raise RuntimeError("this sync strategy needs a dataset; pass one to dstrain.attach")
        return self._test.score(source.batch(samples))

    def _start(self) -> None:
        self._weights.adopt()
        self._saved.apply_statistics()
        if self.world == 1:
            return
        gather = functools.partial(self._gather, FOR_START)
        test = self._test.samples if self._test else None
        checksums = tuple(data.checksum() for data in (self._data, test) if data)
        if len(set(gather(checksums))) > 1:
            raise RuntimeError("the loader's sampler yields different samples on different ranks; "
                               "create the same loader on every rank, with a fixed seed, because "
                               "dstrain divides its samples among the ranks")
        self._saved.untrained.share(gather, self.rank)

    def _save(self, request: Save, state: State, out: BinaryIO) -> None:
        if request.common:
            state.update(self._saved.common())
        if request.own:
            state.update(self._saved.own(self._worker.replicates))
        if request.own and self._passes.unapplied and self._optimizers:  # within an accumulation
            state["gradients"] = {part.name: part.tensor.grad for part in self._weights.parameters}
            state["unsent"] = self._passes.unsent
        torch.save(state, out)

    def _restore(self, file: BinaryIO) -> State:
        # This script wrote the checkpoint, which may contain arbitrary objects from `keep`.
        state: State = torch.load(file, map_location="cpu", weights_only=False)
        self._saved.restore(state, self.rank)
        if "keep" in state and self._worker.layout.leaves_momentum:
            self._saved.yield_momentum(self._optimizers[0])
        if "gradients" in state:
            self._passes.unapplied = True
            self._passes.unsent = state["unsent"]
            for part in self._weights.parameters:
                gradient = state["gradients"].get(part.name)
                part.tensor.grad = None if gradient is None else gradient.to(part.tensor.device)
        return state


def combine(model: Module | Sequence[Module] | Mapping[str, Module]) -> tuple[Module, list[Module]]:
    """Returns one module that contains all of a script's modules, and a list of these."""
    if isinstance(model, Mapping):
        model = torch.nn.ModuleDict(model)
    elif isinstance(model, Sequence):
        model = torch.nn.ModuleList(model)
    if not isinstance(model, Module):
        raise TypeError(f"model must be a torch.nn.Module, or a list or dictionary of them, not "
                        f"{type(model).__name__}")
    several = type(model) in (torch.nn.ModuleDict, torch.nn.ModuleList)
    return model, list(model.children()) if several else [model]


def rate_of(optimizer: Optimizer) -> float:
    return float(optimizer.param_groups[0].get("lr") or 0)


def has_gradients(optimizer: Optimizer) -> bool:
    return any(p.grad is not None for group in optimizer.param_groups for p in group["params"])


def takes_sparse(optimizer: Optimizer, parameter: Tensor) -> bool:
    """Returns True if the optimizer updates this parameter and accepts sparse gradients."""
    inner = getattr(optimizer, "optimizer", optimizer)  # Accelerate's wrapper
    return isinstance(inner, (SparseAdam, SGD, Adagrad)) and any(
        not group.get("weight_decay") and any(p is parameter for p in group["params"])
        for group in optimizer.param_groups)
