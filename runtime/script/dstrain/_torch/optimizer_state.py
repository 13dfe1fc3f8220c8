"""Makes the ranks' optimizer states equal, before --auto sums their gradients again."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any


def is_adaptive(optimizer: Any) -> bool:
    """Returns True for optimizers that normalise gradients, such as Adam, Adagrad and Muon."""
    return any(group.keys() & {"betas", "eps", "ns_steps"} for group in optimizer.param_groups)


def momentum_of(optimizer: Any) -> dict[str, Any] | None:
    """Returns the momentum settings of torch.optim.SGD, or None for other optimizers."""
    group = optimizer.param_groups[0]
    if not {"momentum", "dampening", "nesterov"} <= group.keys():
        return None
    return {"keep": group["momentum"], "dampening": group["dampening"],
            "nesterov": group["nesterov"]}


def share_state(optimizers: Iterable[Any], gather: Callable[[Any], list[Any]],
                add_up: Callable[[Any], Any]) -> None:
    """Averages floating-point tensors. `gather` returns a value of each rank, and `add_up` the sum
    of their tensors. A parameter whose state differs in its keys starts again."""
    import torch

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
            value = getattr(value, "_local_tensor", value)  # of FSDP
            value.copy_(add_up(value.to(torch.float32, copy=True)) / len(keys))
