"""Training of a PyTorch model: dstrain.attach."""

from __future__ import annotations

import contextlib
import functools
import itertools
import sys
import types
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, BinaryIO

from .._connection import COMPRESSES, REPLICATED, SUMS, Link, notify
from .._messages import Initial, Ready, Summed
from .._torch import loss_scale
from .._torch.optimizer_state import is_adaptive, momentum_of, share_state
from .._torch.weights import Parameter, Weights
from .gradients import Gradients
from .kept import Kept, warn_once
from .replicas import Audit, disagreement
from .run import FOR_START, NOTHING, Keep, Run
from .samples import Samples
from .standalone import Standalone
from .state import Untrained, restore_generators, save_generators, separate_generators

AUDITED = 3  # steps in which the autograd graph is searched for parameters that are not attached
IDLE_BATCHES = 1000  # consecutive batches without a gradient that count as an endless loop


class Script(Run):
    """A run over PyTorch models and their optimizers.

    In a loop over batches(), a step ends when the script asks for the next batch. In any other
    loop, it ends with the update, or with the forward pass that follows a backward pass.
    """

    def __init__(self, link: Link | Standalone, model: Any, optimizer: Any, data: Any, test: Any,
                 keep: Keep) -> None:
        import torch

        self._torch = torch
        self._model, self._roots = combine(model)
        self._optimizers = list(optimizer) if isinstance(optimizer, Sequence) else [optimizer]
        self._keep = Kept([*self._optimizers, *keep])
        self._data: Any = None if data is None else Samples(data)
        self._test, self._score_of = (Samples(test[0]), test[1]) if test else (None, test)
        self._most = self._test.most if self._test else 0
        self._accuracy = isinstance(self._tried(), tuple)
        self._weights = Weights(self._model)
        self._audit = Audit(self._model, self._optimizers, self._weights)
        self._untrained = Untrained(self._model, [part.tensor for part in self._weights.parts])
        if any(isinstance(module, torch.nn.SyncBatchNorm) for module in self._model.modules()):
            notify("SyncBatchNorm uses only each rank's own batch under dstrain; only its running "
                   "statistics are synchronised")
        super().__init__(link, self._describe())
        self._yield_momentum()
        self._weights.place(self._memory, self._block, not self._mode & REPLICATED)
        self._gradients = Gradients(link, self._weights, self._mode, self._leaves)
        self._link.send(Initial())
        self._loops = self._issued = self._completed = 0  # _issued: batches not yet in a step
        self._sampled = False  # the script has used sampler()
        self._selected = False  # the script has used samples(), directly or not
        self._depth = self._paused = self._closures = 0  # nested backward, no_sync and step calls
        self._reached = self._sending = False  # about the current backward pass
        self._unsent = False  # the gradients include a pass that has not been exchanged
        self._updates = False  # the script updates the weights through an optimizer
        self._unapplied = False  # no optimizer has stepped since the last backward pass
        self._passed = self._applied = False  # this step has had a backward pass, or its update
        self._earlier: dict[str, Any] = {}  # state as of the update; see _after_update
        self._statistics: Any = None  # restored buffers of this rank, until _start applies them
        self._hook()
        if self.rank:
            separate_generators(self.rank)
        self._await_step()

    def _describe(self) -> dict[str, Any]:
        gpus = [part.tensor.device for part in self._weights.parameters if part.tensor.is_cuda]
        return {
            "tensors": self._weights.describe(),
            "samples": len(self._data.keys) if self._data else 0,
            "batches": self._data.batches if self._data else 0,
            "ordered": bool(self._data) and self._data.sampler is not None,
            "test": len(self._test.keys) if self._test else 0,
            "accuracy": self._accuracy,
            "software": f"Python {sys.version.split()[0]}, PyTorch {self._torch.__version__}",
            "device": str(self._torch.cuda.get_device_name(gpus[0])) if gpus else "",
            "lr": rate_of(self._optimizers[0]) if self._optimizers else 0.0,
            "momentum": momentum_of(self._optimizers[0]) if len(self._optimizers) == 1 else None,
            "adaptive": any(map(is_adaptive, self._optimizers)),
        }

    def _yield_momentum(self) -> None:
        """Disables the optimizer's momentum if the compression scheme applies momentum itself."""
        groups = self._optimizers[0].param_groups if self._leaves else []
        self._momenta = [group["momentum"] for group in groups]
        for group in groups:
            group["momentum"] = 0

    def _hook(self) -> None:
        self._nodes = []
        for part in self._weights.parameters:
            hook = functools.partial(self._arrived, part)
            part.takes_sparse = any(takes_sparse(one, part.tensor) for one in self._optimizers)
            if hasattr(part.tensor, "register_post_accumulate_grad_hook"):
                part.tensor.register_post_accumulate_grad_hook(hook)
            else:  # before PyTorch 2.1
                node = part.tensor.expand_as(part.tensor).grad_fn.next_functions[0][0]
                node.register_hook(hook)
                self._nodes.append(node)
        self._torch.autograd.backward = self._wrap_backward(self._torch.autograd.backward)
        for optimizer in self._optimizers:
            self._wrap_step(optimizer)
        self._handles = [root.register_forward_pre_hook(ForwardHook(self)) for root in self._roots]
        loss_scale.watch()

    # Backward passes.

    def _wrap_backward(self, inner: Callable[..., None]) -> Callable[..., None]:
        def backward(tensors: Any, *args: Any, **options: Any) -> None:
            if self._completed < AUDITED and self.world > 1:
                self._audit.find_strangers(tensors)
            self._depth += 1  # activation checkpointing calls backward recursively
            try:
                inner(tensors, *args, **options)
            except BaseException:
                self._reached = self._sending = False
                raise
            finally:
                self._depth -= 1
            if self._depth == 0 and self._reached:
                self._reached = False
                if self._sending:
                    self._end_exchange()
                elif self.ended and not self._looped:
                    self._exit_loop()

        return backward

    def _arrived(self, part: Parameter, *_: Any) -> None:
        # At depth 0, the script has called backward through a reference that predates attach.
        if not self._reached and (self._depth or not self._unsent):
            self._reached = self._depth > 0
            self._begin_pass()
        if self._sending:
            self._gradients.arrived(part)

    def _begin_pass(self) -> None:
        self._pass_boundary()  # the forward hook misses a pass through a submodule
        self._await_step()
        if self.ended:
            return
        self._audit.check_same()
        if self._depth and not self._paused:
            self._begin_exchange()
        else:
            self._unsent = True
        self._passed = self._unapplied = True

    def _begin_exchange(self) -> None:
        repeats = self._summed is not NOTHING
        if repeats and not self._mode & REPLICATED:  # each rank keeps its own gradients
            self._unsent = False
            return
        if self._mode & COMPRESSES and self._mode & REPLICATED and not self._finished:
            self._check_compression(repeats)
        self._gradients.begin(self._weight, self._keeps)
        self._sending = True

    def _check_compression(self, repeats: bool) -> None:
        """Error feedback assumes that each exchange sends a new gradient for the whole model."""
        if repeats and len(self._optimizers) > 1:
            raise RuntimeError("gradient compression needs one exchange per step if there are "
                               "several optimizers; use compress=none, or a sync strategy that "
                               "averages weights")
        advice = "run all backward passes except the last of each update within run.no_sync()"
        if repeats and self._leaves:
            raise RuntimeError("this compression scheme applies momentum in every backward pass; "
                               + advice)
        carries = self._updates and self._unapplied and not self._unsent  # from the last step
        if repeats or (carries and not loss_scale.current_scale()):
            warn_once(f"accumulated gradients are compressed and sent repeatedly; {advice}")

    def _end_exchange(self) -> None:
        self._sending = self._unsent = False
        self._gradients.finish(self._part)
        self._summed = self._await(Summed)
        self._gradients.receive(self._summed)

    def _exchange(self) -> None:
        """Exchanges the gradients that the parameters hold now."""
        self._passed = True
        self._begin_exchange()
        if self._sending:
            self._end_exchange()

    def _empty_pass(self) -> None:
        self._weight = 0.0
        self._exchange()

    @contextlib.contextmanager
    def no_sync(self, enabled: bool = True) -> Iterator[None]:
        """Accumulates gradients locally. The next backward pass outside it sends their sum."""
        self._paused += enabled
        try:
            yield
        finally:
            self._paused -= enabled

    # Updates.

    def _wrap_step(self, optimizer: Any) -> None:
        inner = optimizer.step

        def step(_: Any, *args: Any, **options: Any) -> Any:
            closure = args[0] if args else options.get("closure")
            if not callable(closure):
                self._before_update(optimizer)
                result = inner(*args, **options)
            else:
                self._pass_boundary()
                options.pop("closure", None)
                result = inner(functools.partial(self._run_closure, optimizer, closure), *args[1:],
                               **options)
                self._closures = 0
            self._after_update(optimizer)
            return result

        step.__dict__.update(getattr(inner, "__dict__", {}))
        optimizer.step = types.MethodType(step, optimizer)

    def _run_closure(self, optimizer: Any, closure: Callable[[], Any]) -> Any:
        self._closures += 1
        loss = closure()
        self._before_update(optimizer)
        if isinstance(optimizer, self._torch.optim.LBFGS) and self._mode & SUMS and not self.ended:
            return self._torch.tensor(self.mean(loss, self._weight))  # it decides by the loss
        return loss

    def _before_update(self, optimizer: Any) -> None:
        """Exchanges gradients that no backward pass has sent, as after torch.autograd.grad."""
        if self._applied:
            self._pass_boundary()
        if self.ended:
            if not self._looped and has_gradients(optimizer):
                self._exit_loop()
            return
        in_step = self._issued > 0 or not self._follows_batches()
        assigned = self._summed is NOTHING and not self._unapplied and has_gradients(optimizer)
        if self._unsent or (in_step and assigned):
            self._await_step()
            if not self.ended:
                self._exchange()

    def _after_update(self, optimizer: Any) -> None:
        self._updates, self._unapplied = True, False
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
        if len(self._keep.things) == len(self._optimizers):
            self._close_step()
        elif not self._summed.continues:  # a checkpoint may follow
            # The step stays open for schedulers and averages, until the next forward pass. By
            # then the script has drawn another batch, which a resumed run must draw again.
            loaders = {i: thing.state_dict() for i, thing in enumerate(self._keep.things)
                       if hasattr(thing, "__iter__") and not hasattr(thing, "parameters")}
            self._earlier = {"loaders": loaders, "own": save_generators(self._weights.on_gpu)}

    # Steps.

    def _follows_batches(self) -> bool:
        return self._loops > 0 or (self._looped and self._epoch_end > 0)

    def _before_forward(self) -> None:
        if self._depth:  # activation checkpointing repeats a forward pass
            return
        if self._loops:
            self._audit.check_same()
        if self._torch.is_grad_enabled() and any(root.training for root in self._roots):
            self._pass_boundary()

    def _pass_boundary(self) -> None:
        """Ends the step if the pass that is beginning belongs to the next one."""
        if self._closures:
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
            self._passed, self._applied, self.step = False, False, self._step
            return
        if self._optimizers and not self._applied:
            self._lr = rate_of(self._optimizers[0])
        if self._summed is NOTHING and self._mode & SUMS:  # all passes were within no_sync
            self._link.send(Ready(skipped=True))
            self._summed = self._await(Summed)
        elif self._summed is NOTHING:
            self._exchange()
        if self._summed.sends_weights:
            self._fetch()
        self._passed = self._applied = False
        self._issued, self._completed = max(self._issued - 1, 0), self._completed + 1
        if self._completed == 1 and self._data and not self._selected:
            warn_once("the script does not take its batches from dstrain, so all ranks may train "
                      "on the same samples and a resumed run repeats them; loop over run.batches() "
                      "instead of the loader, or do not pass the data to dstrain.attach")
        if self._completed == AUDITED and not self._finished:
            self._check()
            if self.rank == 0 and isinstance(self._link, Link):
                self._audit.check_average(self._keep.things)
        self._updated()

    def _begin_step(self, changed: bool) -> None:
        self._earlier = {}
        if changed and not self._mode & REPLICATED:
            self._weights.adopt()
        if self.ended:
            for handle in self._handles:
                handle.remove()
        elif self._data and self._data.batched:
            batch, own = self._divide(self._step)
            self.count = len(own)
            if self._mode & SUMS or not own:
                self._weight = len(own) / len(batch)

    def _share_state(self) -> None:
        gather = functools.partial(self._gather, FOR_START)
        share_state(self._optimizers, gather, lambda tensor: sum(gather(tensor.cpu())))

    def _check(self) -> None:
        if not self._mode & REPLICATED:  # otherwise _compare checks them
            self._audit.check_strangers()
        if self.rank == 0 and isinstance(self._link, Link):
            self._audit.check_scheduler(self._keep.things)

    def _summarise(self) -> Any:
        if not self._finished:
            self._audit.check_parameters()
            self._check()
        return self._audit.summarise() if self._mode & REPLICATED and self.world > 1 else None

    def _compare(self, summaries: list[Any], completed: int, finished: bool) -> None:
        problem = summaries[0] and disagreement(summaries, completed)
        if problem and not finished:
            raise RuntimeError(problem)
        if problem:  # possibly by design, in the code after the loop
            warn_once(f"{problem} (the model file has the weights of rank 0)")

    # Samples.

    def _divide(self, step: int) -> Any:
        return self._data.divide(step // self.steps_per_epoch, self._positions(step), self._batch)

    def _batch_size(self) -> int:
        batched = self._data and self._data.batched
        return len(self._divide(self._step)[0]) if batched else self._batch

    def samples(self, step: int | None = None) -> list[int]:
        step, self._selected = self.step if step is None else step, True
        if not self._data:
            return self._positions(step)
        if not self._data.batched:
            return list(self._data.select(step // self.steps_per_epoch, self._positions(step)))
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
        end, self._issued = self._last_step(), 0
        steps = (self.samples(step) for step in itertools.count(self._step))
        batches = self._data.load(steps, self._torch.initial_seed() + self._step)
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

    def _tried(self) -> Any:
        """Scores one test sample, so that a faulty score function fails before training."""
        return self._test and self._evaluated(self._test.batch(self._test.keys[:1]))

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
        if test:
            batch = self._test.batch([self._test.keys[i] for i in samples])
        else:
            batch = self._data.batch(samples)
        result = self._evaluated(batch)
        return (float(result[0]), int(result[1])) if self._accuracy else (float(result), 0)

    def _start(self) -> None:
        weights = self._weights
        weights.adopt()
        if self._statistics:
            weights.base.copy_(self._statistics[0])
            weights.set_buffers(self._statistics[1], weights.buffers)
        self._statistics = None
        if self.world == 1:
            return
        gather = functools.partial(self._gather, FOR_START)
        checksums = tuple(data.checksum() for data in (self._data, self._test) if data)
        if len(set(gather(checksums))) > 1:
            raise RuntimeError("the loader's sampler yields different samples on different ranks; "
                               "create the same loader on every rank, with a fixed seed, because "
                               "dstrain divides its samples among the ranks")
        self._untrained.share(gather, self.rank)

    def _state(self, common: bool, own: bool, out: BinaryIO) -> None:
        weights = self._weights
        state: dict[str, Any] = {}
        if common:
            state.update(self._keep.save(self._earlier.get("loaders")), **self._untrained.save())
            state["test"] = self.test_loss, self.test_accuracy
            if self._leaves:  # the run may resume with another scheme
                for group, momentum in zip(state["keep"][0]["param_groups"], self._momenta):
                    group["momentum"] = momentum
        if own:
            state.update(self._earlier.get("own") or save_generators(weights.on_gpu))
        if own and self._unapplied and self._optimizers:  # in the middle of an accumulation
            state["gradients"] = {part.name: part.tensor.grad for part in weights.parameters}
            state["unsent"] = self._unsent
        if own and weights.buffers and self._mode & REPLICATED:
            current = weights.flat_buffers()
            if not self._torch.equal(current, weights.base):
                state["statistics"] = weights.base, current
        self._torch.save(state, out)

    def _restore(self, file: BinaryIO) -> None:
        # This script wrote the checkpoint, which may contain arbitrary objects from `keep`.
        state = self._torch.load(file, map_location="cpu", weights_only=False)
        self._keep.restore(state)
        if "keep" in state:
            self._yield_momentum()
            self._untrained.restore(state, self.rank == 0)
            self.test_loss, self.test_accuracy = state.get("test", (None, None))
        restore_generators(state, self._weights.on_gpu)
        if "gradients" in state:
            self._unapplied, self._unsent = True, state["unsent"]
            for part in self._weights.parameters:
                gradient = state["gradients"].get(part.name)
                part.tensor.grad = None if gradient is None else gradient.to(part.tensor.device)
        self._statistics = state.get("statistics")


class ForwardHook:
    """Calls the run before each forward pass. Copies and pickles of it do nothing."""

    def __init__(self, run: Script) -> None:
        import torch

        self._call = run._before_forward
        self._compiling = getattr(getattr(torch, "compiler", None), "is_compiling", bool)

    def __call__(self, *_: Any) -> None:
        if not self._compiling():
            self._call()

    def __reduce__(self) -> Any:
        # From the standard library, so that a saved model loads without this package.
        return getattr, (contextlib.nullcontext(), "__exit__")


def combine(model: Any) -> tuple[Any, list[Any]]:
    """Returns one module that contains all of a script's modules, and a list of these."""
    import torch

    if isinstance(model, Mapping):
        model = torch.nn.ModuleDict(model)
    elif isinstance(model, Sequence):
        model = torch.nn.ModuleList(model)
    if not isinstance(model, torch.nn.Module):
        raise TypeError(f"model must be a torch.nn.Module, or a list or dictionary of them, not "
                        f"{type(model).__name__}")
    several = type(model) in (torch.nn.ModuleDict, torch.nn.ModuleList)
    return model, list(model.children()) if several else [model]


def rate_of(optimizer: Any) -> float:
    return float(optimizer.param_groups[0].get("lr") or 0)


def has_gradients(optimizer: Any) -> bool:
    return any(p.grad is not None for group in optimizer.param_groups for p in group["params"])


def takes_sparse(optimizer: Any, parameter: Any) -> bool:
    """Returns True if the optimizer updates this parameter and accepts sparse gradients."""
    from torch import optim

    inner = getattr(optimizer, "optimizer", optimizer)  # Accelerate's wrapper
    return isinstance(inner, (optim.SparseAdam, optim.SGD, optim.Adagrad)) and any(
        not group.get("weight_decay") and any(p is parameter for p in group["params"])
        for group in optimizer.param_groups)
