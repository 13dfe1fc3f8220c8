"""The state of a script that checkpoints hold in addition to its weights."""

from __future__ import annotations

import random
import sys
from collections.abc import Callable, Sequence
from typing import Any

from .._torch.tensors import differences, digests

SMALL = 1 << 16  # untrained tensors of up to this many elements are always saved


class Untrained:
    """The frozen parameters and the buffers that the worker does not know."""

    def __init__(self, model: Any, known: Sequence[Any]) -> None:
        import torch

        ids = {id(tensor) for tensor in known}
        persistent = model.state_dict().keys()
        self._model = model
        self._names = {name for name, tensor in self._all() if id(tensor) not in ids
                       and type(tensor.data) is torch.Tensor and tensor.layout == torch.strided
                       and not tensor.is_meta and not tensor.is_quantized}
        self._buffers = {name for name, buffer in model.named_buffers() if name in self._names
                         and (not buffer.is_floating_point() or name in persistent)}
        self._initial = digests(self._tensors().items())
        self._received: set[str] = set()  # names whose values did not come from this script

    def _all(self) -> list[tuple[str, Any]]:
        return [*self._model.named_parameters(), *self._model.named_buffers()]

    def _tensors(self) -> dict[str, Any]:
        return {name: tensor.data for name, tensor in self._all() if name in self._names}

    def share(self, gather: Callable[[Any], list[Any]], rank: int) -> None:
        """Copies rank 0's tensors to the ranks on which they differ."""
        tensors = self._tensors()
        first, *others = gather(digests(tensors.items()) if self._received else self._initial)
        names = {name for other in others for name in differences(first, other)}
        for name in sorted(names & first["tensors"].keys()):
            value = gather(None if rank else tensors[name].to("cpu", copy=True))[0]
            if name in tensors and tensors[name].shape == value.shape:
                tensors[name].copy_(value)
                self._received.add(name)

    def save(self) -> dict[str, Any]:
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

    def restore(self, state: dict[str, Any], checks: bool) -> None:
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


def compact(tensor: Any) -> Any:
    """Copies a small tensor, in case it is a view of a large storage."""
    return tensor.clone() if tensor.numel() <= SMALL else tensor


def separate_generators(rank: int) -> None:
    """Reseeds all generators, so that dropout and augmentation differ between ranks."""
    import torch

    torch.manual_seed(torch.initial_seed() + rank)
    random.seed(random.getrandbits(64) + rank)
    numpy = sys.modules.get("numpy")
    if numpy:
        numpy.random.seed([numpy.random.randint(1 << 31), rank])


def save_generators(cuda: bool) -> dict[str, Any]:
    import torch

    state: dict[str, Any] = {"random": [random.getstate(), torch.get_rng_state()]}
    if cuda:
        state["random"].append(torch.cuda.get_rng_state())
    numpy = sys.modules.get("numpy")
    if numpy:  # as a list, so that torch.load(weights_only=True) can read the file
        kind, keys, *rest = numpy.random.get_state()
        state["numpy"] = (kind, keys.tolist(), *rest)
    return state


def restore_generators(state: dict[str, Any], cuda: bool) -> None:
    import torch

    if "random" in state:
        random.setstate(state["random"][0])
        torch.set_rng_state(state["random"][1])
        if cuda and len(state["random"]) > 2:
            torch.cuda.set_rng_state(state["random"][2])
    if "numpy" in state and "numpy" in sys.modules:
        sys.modules["numpy"].random.set_state(state["numpy"])
