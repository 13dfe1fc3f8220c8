"""The state of a script that checkpoints hold in addition to its weights."""

from __future__ import annotations

import random
import sys
from collections.abc import Sequence

import torch
from torch import Tensor
from torch.nn import Module
from torch.optim import Optimizer

from .._torch.optimizer_state import Gather
from .._torch.tensors import differences, digests
from .._torch.weights import Weights
from .kept import Kept, State, Stateful

SMALL = 1 << 16  # untrained tensors of up to this many elements are always saved


class Untrained:
    """The frozen parameters and the buffers that the worker does not know."""

    def __init__(self, model: Module, known: Sequence[Tensor]) -> None:
        ids = {id(tensor) for tensor in known}
        persistent = model.state_dict().keys()
        self._model = model
        self._names = {name for name, tensor in self._all() if id(tensor) not in ids
                       and type(tensor.data) is Tensor and tensor.layout == torch.strided
                       and not tensor.is_meta and not tensor.is_quantized}
        self._buffers = {name for name, buffer in model.named_buffers() if name in self._names
                         and (not buffer.is_floating_point() or name in persistent)}
        self._initial = digests(self._tensors().items())
        self._received: set[str] = set()  # names whose values did not come from this script

    def _all(self) -> list[tuple[str, Tensor]]:
        return [*self._model.named_parameters(), *self._model.named_buffers()]

    def _tensors(self) -> dict[str, Tensor]:
        return {name: tensor.data for name, tensor in self._all() if name in self._names}

    def share(self, gather: Gather, rank: int) -> None:
        """Copies rank 0's tensors to the ranks on which they differ."""
        tensors = self._tensors()
        first, *others = gather(digests(tensors.items()) if self._received else self._initial)
        names = {name for other in others for name in differences(first, other)}
        for name in sorted(names & first["tensors"].keys()):
            value = gather(None if rank else tensors[name].to("cpu", copy=True))[0]
            if value is not None and name in tensors and tensors[name].shape == value.shape:
                tensors[name].copy_(value)
                self._received.add(name)

    def save(self) -> State:
        """Returns the tensors that a new start might not reproduce, and digests of the others."""
        tensors = self._tensors()
        frozen = {name: tensors[name] for name, _ in self._model.named_parameters()
                  if name in tensors}
        now = digests(frozen.items())
        saved = {name: compact(tensor) for name, tensor in frozen.items()
                 if tensor.numel() <= SMALL or name in self._received
                 or now["tensors"][name] != self._initial["tensors"][name]}
        return {"buffers": {name: tensors[name] for name in self._buffers if name in tensors},
                "frozen": saved, "digests": now}

    def restore(self, state: State, checks: bool) -> None:
        tensors = self._tensors()
        saved = {**state.get("buffers", {}), **state.get("frozen", {})}
        for name in saved.keys() & tensors.keys():
            if tensors[name].shape != saved[name].shape:
                raise RuntimeError(f"'{name}' has shape {tuple(tensors[name].shape)}, but "
                                   f"{tuple(saved[name].shape)} in the checkpoint; restore the "
                                   "model's definition, or start a new run")
            tensors[name].copy_(saved[name])
            self._received.add(name)
        if not checks or "digests" not in state:
            return
        for name in differences(state["digests"], self._initial):
            if name not in saved and name in tensors and name in state["digests"]["tensors"]:
                raise RuntimeError(f"frozen parameter '{name}' differs from the one that the "
                                   "checkpoint was trained with; load the same weights, or call "
                                   "torch.manual_seed before creating the model")


class Saved:
    """Saves and restores the state that all ranks have in common, and each rank's own."""

    def __init__(self, model: Module, optimizers: Sequence[Optimizer], keep: Sequence[Stateful],
                 weights: Weights) -> None:
        self.kept = Kept([*optimizers, *keep])
        self.untrained = Untrained(model, [part.tensor for part in weights.parts])
        self.earlier: State = {}  # see hold
        self._weights = weights
        self._momenta: list[float] = []  # see yield_momentum
        self._statistics: tuple[Tensor, Tensor] | None = None  # restored, but not yet applied

    def yield_momentum(self, optimizer: Optimizer) -> None:
        """Disables the first optimizer's momentum, because the compression scheme applies it."""
        self._momenta = [group["momentum"] for group in optimizer.param_groups]
        for group in optimizer.param_groups:
            group["momentum"] = 0

    def hold(self) -> None:
        """Takes the state of the loaders and generators now, for a checkpoint of this step."""
        loaders = {i: thing.state_dict() for i, thing in enumerate(self.kept.things)
                   if hasattr(thing, "__iter__") and not hasattr(thing, "parameters")}
        self.earlier = {"loaders": loaders, "own": save_generators(self._weights.on_gpu)}

    def common(self) -> State:
        state = self.kept.save(self.earlier.get("loaders")) | self.untrained.save()
        for i, momentum in enumerate(self._momenta):  # the run may resume with another scheme
            state["keep"][0]["param_groups"][i]["momentum"] = momentum
        return state

    def own(self, replicated: bool) -> State:
        weights = self._weights
        state = dict(self.earlier.get("own") or save_generators(weights.on_gpu))
        if weights.buffers and replicated:
            current = weights.flat_buffers()
            if not torch.equal(current, weights.base):
                state["statistics"] = weights.base, current
        return state

    def restore(self, state: State, rank: int) -> None:
        self.kept.restore(state)
        self.untrained.restore(state, checks=rank == 0)
        restore_generators(state, self._weights.on_gpu)
        self._statistics = state.get("statistics")

    def apply_statistics(self) -> None:
        """Gives the buffers this rank's own values, once the model has the restored weights."""
        if self._statistics:
            base, current = self._statistics
            self._weights.base.copy_(base)
            self._weights.set_buffers(current, self._weights.buffers)
        self._statistics = None


def compact(tensor: Tensor) -> Tensor:
    """Copies a small tensor, in case it is a view of a large storage."""
    return tensor.clone() if tensor.numel() <= SMALL else tensor


def separate_generators(rank: int) -> None:
    """Reseeds all generators, so that dropout and augmentation differ between ranks."""
    torch.manual_seed(torch.initial_seed() + rank)
    random.seed(random.getrandbits(64) + rank)
    numpy = sys.modules.get("numpy")
    if numpy:
        numpy.random.seed([numpy.random.randint(1 << 31), rank])


def save_generators(cuda: bool) -> State:
    state: State = {"random": [random.getstate(), torch.get_rng_state()]}
    if cuda:
        state["random"].append(torch.cuda.get_rng_state())
    numpy = sys.modules.get("numpy")
    if numpy:  # as a list, so that torch.load(weights_only=True) can read the file
        kind, keys, *rest = numpy.random.get_state()
        state["numpy"] = (kind, keys.tolist(), *rest)
    return state


def restore_generators(state: State, cuda: bool) -> None:
    if "random" in state:
        random.setstate(state["random"][0])
        torch.set_rng_state(state["random"][1])
        if cuda and len(state["random"]) > 2:
            torch.cuda.set_rng_state(state["random"][2])
    if "numpy" in state and "numpy" in sys.modules:
        sys.modules["numpy"].random.set_state(state["numpy"])
