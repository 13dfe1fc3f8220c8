"""Describes optimizers, and makes the ranks' optimizer states equal."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Protocol, TypeVar

import torch
from torch import Tensor
from torch.optim import Optimizer

T = TypeVar("T")
Keys = list[list[str]]  # of the state of each parameter


class Gather(Protocol):
    def __call__(self, value: T, /) -> list[T]: ...


def is_adaptive(optimizer: Optimizer) -> bool:
    """Returns True for optimizers that normalise gradients, such as Adam, Adagrad and Muon."""
    return any(group.keys() & {"betas", "eps", "ns_steps"} for group in optimizer.param_groups)


def momentum_of(optimizer: Optimizer) -> dict[str, float] | None:
    """Returns the momentum settings of torch.optim.SGD, or None for other optimizers."""
    group = optimizer.param_groups[0]
    if not {"momentum", "dampening", "nesterov"} <= group.keys():
        return None
    return {"keep": group["momentum"], "dampening": group["dampening"],
            "nesterov": group["nesterov"]}


def share_state(optimizers: Iterable[Optimizer],
                gather: Callable[[Keys], Sequence[Keys | None]],
                add_up: Callable[[Tensor], Tensor]) -> None:
    """Averages floating-point tensors. `gather` returns a value of each rank, and `add_up` the sum
    of their tensors. A parameter whose state differs in its keys starts again."""
    weights = [(optimizer.state, weight) for optimizer in optimizers
               for group in optimizer.param_groups for weight in group["params"]]
    keys = gather([sorted(key for key, value in state.get(weight, {}).items()
                          if torch.is_tensor(value) and value.is_floating_point())
                   for state, weight in weights])
    for (state, weight), own, *others in zip(weights, *(part for part in keys if part is not None)):
        if any(other != own for other in others):
            state.pop(weight, None)
            continue
        for key in own:
            value = state[weight][key].data
            if hasattr(value, "to_local"):  # a shard of FSDP
                value = value.to_local()
            value.copy_(add_up(value.to(torch.float32, copy=True)) / len(keys))
