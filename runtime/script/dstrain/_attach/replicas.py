"""Checks that a PyTorch script trains the model that it attached, identically on all ranks."""

from __future__ import annotations

import gc
import math
from collections.abc import Sequence
from typing import Any

import torch
from torch import Tensor
from torch.nn import Module
from torch.optim import Optimizer
from torch.optim.lr_scheduler import ReduceLROnPlateau

from .._torch.tensors import Digests, digests, first_difference
from .._torch.weights import Weights
from .kept import Stateful, warn_once

Summary = tuple[list[float], Digests, Digests]  # see Audit.summarise

UNATTACHED = ("the script trains a parameter {} that is not attached, so ranks do not share it; "
              "pass lists of all modules and optimizers to dstrain.attach")


class Audit:
    """The model and its optimizers, as they were when the script attached them."""

    def __init__(self, model: Module, optimizers: Sequence[Optimizer], weights: Weights) -> None:
        self._model = model
        self._optimizers = optimizers
        self._weights = weights
        self._known = {id(parameter): parameter for parameter in model.parameters()}
        self._frozen = [(n, p) for n, p in model.named_parameters() if not p.requires_grad]
        self._kind = self._kind_now()
        self._count = self._count_now()
        self._strangers: dict[int, tuple[Tensor, Digests]] = {}  # parameters outside the model
        self._sought_scheduler = False
        for group in self._groups():
            for parameter in group["params"]:
                if parameter.requires_grad and id(parameter) not in self._known:
                    raise ValueError("the optimizer has a parameter of shape "
                                     f"{tuple(parameter.shape)} that does not belong to the model; "
                                     "pass a list of all modules to dstrain.attach")

    def _groups(self) -> list[dict[str, Any]]:
        return [group for optimizer in self._optimizers for group in optimizer.param_groups]

    def _kind_now(self) -> list[tuple[torch.dtype, torch.device]]:
        return [(part.tensor.dtype, part.tensor.device) for part in self._weights.parameters[:1]]

    def _count_now(self) -> int:
        return sum(len(group["params"]) for group in self._groups())

    def check_same(self) -> None:
        """Raises an error if the model or an optimizer has changed. This check is fast."""
        if self._kind != self._kind_now():
            raise RuntimeError("the model was moved or converted after dstrain.attach was called; "
                               "move or convert it first")
        if self._count != self._count_now():
            raise RuntimeError("the optimizer's parameters changed after dstrain.attach was "
                               "called; add all parameters first")
        for name, parameter in self._frozen:
            if parameter.requires_grad:
                raise RuntimeError(f"parameter '{name}' was unfrozen after dstrain.attach was "
                                   "called; set requires_grad first")

    def check_parameters(self) -> None:
        """Raises an error if the model has a parameter that was not attached."""
        for name, parameter in self._model.named_parameters():
            if parameter.requires_grad and id(parameter) not in self._known:
                raise RuntimeError(f"parameter '{name}' was added or replaced after dstrain.attach "
                                   "was called; assign to its .data instead, or create it first")

    def find_strangers(self, losses: Tensor | Sequence[Tensor]) -> None:
        """Records the parameters outside the model on which a loss depends."""
        if isinstance(losses, Tensor):
            losses = [losses]
        if not isinstance(losses, (list, tuple)):
            return
        nodes = [getattr(loss, "grad_fn", None) for loss in losses]
        seen = set()
        while nodes:
            node = nodes.pop()
            if node is None or node in seen:
                continue
            seen.add(node)
            nodes += [child for child, _ in node.next_functions]
            leaf = getattr(node, "variable", None)
            if (isinstance(leaf, torch.nn.Parameter) and id(leaf) not in self._known
                    and id(leaf) not in self._strangers):
                self._strangers[id(leaf)] = leaf, digests([("", leaf)])

    def _trained_strangers(self) -> list[tuple[str, Tensor]]:
        return [(f"of shape {tuple(parameter.shape)}", parameter)
                for parameter, before in self._strangers.values()
                if digests([("", parameter)]) != before]

    def check_strangers(self) -> None:
        """Warns about a parameter outside the model that the script changes."""
        if trained := self._trained_strangers():
            warn_once(UNATTACHED.format(trained[0][0]))
            self._strangers = {}

    def check_scheduler(self, keep: Sequence[Stateful]) -> None:
        """Warns about an optimizer whose scheduler is missing from `keep`."""
        marks = "_wrapped_by_lr_sched", "_with_counter"  # the second before PyTorch 2.4
        scheduled = [optimizer for optimizer in self._optimizers
                     if any(hasattr(optimizer.step, mark) for mark in marks)]
        if not self._sought_scheduler:  # this class leaves no mark, and the search is slow
            self._sought_scheduler = True
            scheduled += [thing.optimizer for thing in gc.get_referrers(ReduceLROnPlateau)
                          if type(thing) is ReduceLROnPlateau
                          and thing.optimizer in self._optimizers]
        kept = [thing for thing in keep if hasattr(thing, "get_last_lr")
                or (hasattr(thing, "optimizer") and thing not in self._optimizers)]
        if len(kept) < len(set(map(id, scheduled))):
            warn_once("the learning-rate scheduler is not checkpointed and will restart on resume; "
                      "create it before dstrain.attach and pass keep=[scheduler]")

    def check_average(self, keep: Sequence[Stateful]) -> None:
        """Warns about an AveragedModel that is missing from `keep`. The search is slow."""
        kind = torch.optim.swa_utils.AveragedModel
        saved = {id(module) for thing in (self._model, *keep)
                 if isinstance(thing, Module) for module in thing.modules()}
        if any(type(thing) is kind and id(thing) not in saved for thing in gc.get_referrers(kind)):
            warn_once("an AveragedModel is not checkpointed and will restart on resume; create it "
                      "before dstrain.attach and pass keep=[average]")

    def summarise(self) -> Summary:
        """Returns the learning rates and digests of the weights and of other trained ones."""
        return ([float(group["lr"]) for group in self._groups() if group.get("lr") is not None],
                digests((part.name, part.tensor) for part in self._weights.parameters),
                digests(self._trained_strangers()))


def disagreement(summaries: list[Summary], step: int) -> str | None:
    """Describes the first difference between the ranks' results of Audit.summarise."""
    (rates, weights, strangers), *others = summaries
    for rank, (their_rates, their_weights, their_strangers) in enumerate(others, 1):
        name = first_difference(strangers, their_strangers)
        if name:  # a copy of the model, such as a target network, does not differ
            return UNATTACHED.format(name)
        name = first_difference(weights, their_weights)
        found = [f"'{name}' differs between ranks 0 and {rank}"] if name else []
        found += [f"the learning rate is {ours:.6g} on rank 0 but {theirs:.6g} on rank {rank}"
                  for ours, theirs in zip(rates, their_rates)
                  if not math.isclose(ours, theirs, rel_tol=1e-5)][:1]
        if found:
            return (f"the ranks have diverged by step {step}: {', and '.join(found)}; all ranks "
                    "must make the same updates, so base decisions on run.mean(loss) or "
                    "run.test_loss")
    return None
