"""Checks that optimizers continue from averaged weights, and not from their own copy of them."""

from __future__ import annotations

import collections
import copy
import enum
import inspect
import threading

import torch
from torch import Tensor
from torch.optim import Optimizer

from .._group.usage import usage

MARK = "_dstrain_trial"  # an attribute of the copies, whose updates are not the script's
SHAPE = 64, 16, 1, 1, 1  # a weight has as many of these dimensions as its original
STEPS = 12  # after the weights have been replaced
PLAIN = type(None), int, float, str, enum.Enum, torch.dtype, torch.device


class Communicates(Exception):
    """Ends a trial before its collective reaches other ranks."""


def _is_plain(value: object) -> bool:
    if isinstance(value, dict):
        value = list(value.items())
    if isinstance(value, (list, tuple, set)):
        return all(map(_is_plain, value))
    if inspect.isfunction(value):
        return not value.__closure__ and value.__module__ != "__main__"
    return isinstance(value, PLAIN)


def _miniature(optimizer: Optimizer) -> Optimizer:
    """Returns a new optimizer with one small weight per group. It lacks all attributes through
    which it could reach the script's objects."""
    twin = object.__new__(type(optimizer))
    vars(twin).update({name: {} if name.endswith("_hooks") else copy.deepcopy(value)
                       for name, value in vars(optimizer).items()
                       if name.endswith("_hooks") or _is_plain(value)})
    vars(twin).update({MARK: True, "state": collections.defaultdict(dict), "param_groups": []})
    counters = {key: value for key, value in twin.defaults.items() if type(value) in (int, float)}
    for group in optimizer.param_groups:
        settings = copy.deepcopy({key: value for key, value in group.items() if _is_plain(value)})
        weights = [torch.randn(SHAPE[: like.dim() or 1], dtype=like.dtype, device=like.device,
                               requires_grad=True) for like in group["params"][:1]]
        twin.param_groups.append({**settings, **counters, "lr": 1e-3, "params": weights})
    return twin


def _try(twin: Optimizer) -> bool | None:
    weights = [weight for group in twin.param_groups for weight in group["params"]]

    def update(steps: int) -> list[Tensor]:
        for _ in range(steps):
            for weight in weights:
                weight.grad = torch.randn_like(weight)
            twin.step()
        return [weight.data.clone() for weight in weights]

    def is_near(value: object, target: Tensor) -> bool:
        return (isinstance(value, Tensor) and value.numel() == target.numel()
                and bool(value.to(target).flatten().dist(target.flatten()) < target.norm() / 4))

    old = update(2)
    has_copy = any(is_near(value, weight.data)
                   for weight in weights for value in twin.state[weight].values())
    for weight in weights:
        weight.data.neg_()
    if not all(is_near(-now, before) for now, before in zip(update(STEPS), old)):
        return False
    return None if has_copy else True  # it may return to the copy later


def keeps_average(optimizer: Optimizer, device: torch.device) -> bool | None:
    """Returns None if that is unknown. Changes neither the optimizer nor PyTorch's generators."""
    kind = type(optimizer)
    if kind.__module__.startswith("torch.optim.") and kind is not torch.optim.LBFGS:
        return True
    thread = threading.get_ident()

    def refuse(*_: object) -> None:
        if threading.get_ident() == thread:
            raise Communicates

    listener, usage.listener = usage.listener, refuse
    try:
        outer = inspect.getclosurevars(inspect.unwrap(kind.step))
        if kind.__module__ == "__main__" and not all(
                inspect.ismodule(value) or inspect.isclass(value) or inspect.isroutine(value)
                for value in (*outer.globals.values(), *outer.nonlocals.values())):
            return None  # its updates might change the script's variables
        with torch.random.fork_rng([device] if device.type == "cuda" else []):
            return _try(_miniature(optimizer))
    except Communicates:
        return False
    except Exception:  # it needs more than the copy has
        return None
    finally:
        usage.listener = listener
