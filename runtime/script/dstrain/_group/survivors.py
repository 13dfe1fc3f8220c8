"""Collectives that are repeated among the remaining members if a rank is lost. dstrain-group(7)
describes their results.

Only the orchestrator declares a rank lost. A member that has missed its data still sends everything
that it owes, so nobody waits for it. All members then tell the first which ranks they have missed,
and learn from it whether to repeat the collective.
"""

from __future__ import annotations

import contextlib
import copy
import enum
import sys
import traceback
from collections.abc import Callable, Iterator, Sequence
from typing import NoReturn

import torch
from torch import Tensor

from .channel import assign
from .collectives import Collective, Parts, flattened
from .messages import name_ranks
from .usage import usage


class Gap(enum.Enum):
    """The treatment of a lost rank's part in a reduction or a gather."""

    FATAL = enum.auto()
    MEAN = enum.auto()  # of the remaining parts, for a statistic of the training batch
    ZERO = enum.auto()  # for a total of the work done
    INTERNAL = enum.auto()  # the caller expects scaled sums, and copies of the first part


# These methods of the Transformers Trainer gather single values only to add them up.
TRAINER = {"_get_num_items_in_batch": Gap.MEAN, "get_batch_samples": Gap.MEAN,
           "_maybe_log_save_evaluate": Gap.MEAN,
           "_track_num_input_tokens": Gap.ZERO, "store_flos": Gap.ZERO}
REDUCERS = "/distributed/fsdp/", "/dstrain/_ddp/broadcast.py", "/dstrain/_ddp/sums.py"


def gap_of(call: str, results: Sequence[Tensor], inputs: Sequence[Tensor]) -> Gap:
    """Classifies a call on a script's group. A lost rank has no training batch, so gradients and
    statistics of batches need nothing from it. Any other part may be weights or test results."""
    gathers = "gather" in call
    if usage.in_backward and not gathers:
        return Gap.INTERNAL
    is_single = sum(tensor.numel() for tensor in inputs or results) == 1
    for frame, _ in traceback.walk_stack(sys._getframe()):
        file = frame.f_code.co_filename
        if "/distributed/checkpoint/" in file or (
                not gathers and any(part in file for part in REDUCERS)):
            return Gap.INTERNAL
        if gathers and is_single and file.endswith("/transformers/trainer.py"):
            return TRAINER.get(frame.f_code.co_name, Gap.FATAL)
    trains = usage.in_pass or not (usage.infers or usage.evaluates or usage.updating)
    return Gap.MEAN if is_single and trains and not gathers else Gap.FATAL


class Direct(Collective):
    """Consists of exchanges alone, and collects the ranks whose transfers have failed."""

    worker_sums = False


class Survivors(Collective):
    """`agreed` has, for each list of members, those that all of them know to be lost."""

    def __init__(self, plain: Collective, hosts: Sequence[int],
                 agreed: dict[tuple[int, ...], set[int]], gap: Gap) -> None:
        vars(self).update(vars(plain))
        self._hosts = hosts
        self._agreed = agreed
        self._group = self.ranks
        self._gathers = False
        self._gap = gap

    @property
    def _lost(self) -> set[int]:
        return self._agreed.setdefault(tuple(self.ranks), set())

    def among(self, ranks: Sequence[int]) -> Collective:
        plain = super().among(ranks)
        if len({self._hosts[rank] for rank in ranks}) == 1:
            return plain
        subset = copy.copy(self)
        subset.ranks = ranks
        subset.index = plain.index
        subset.count = plain.count
        return subset

    def _refuse(self) -> NoReturn:
        lost = name_ranks(sorted(self._lost))
        usage.refused = f"a collective could not be completed without the lost {lost}"
        raise RuntimeError(f"it cannot be completed without the lost {lost}")

    def _agree(self, direct: Collective, alive: list[int], missed: set[int]) -> set[int]:
        def flags() -> list[Tensor]:
            return [torch.tensor([rank in missed for rank in alive], device="cpu")]

        def listed(part: list[Tensor]) -> set[int]:
            return {rank for rank, flag in zip(alive, part[0].tolist()) if flag}

        nothing: list[list[Tensor]] = [[] for _ in alive]
        if direct.index > 0:
            result = flags()
            direct.exchange([result, *nothing[1:]], [flags(), *nothing[1:]])
            if alive[0] in missed:
                self._lost.add(alive[0])
                self._refuse()
            return listed(result)
        reports = [[], *(flags() for _ in alive[1:])]
        direct.exchange(reports, nothing)
        missed.update(*[listed(part) for rank, part in zip(alive, reports)
                        if part and rank not in missed])
        result = flags()
        direct.exchange(nothing, [[], *[result] * (len(alive) - 1)])
        return listed(result)

    def _repeat(self, attempt: Callable[[Collective, list[int]], None]) -> None:
        """`attempt` gets the indices of the members that remain."""
        while True:
            members = [i for i, rank in enumerate(self.ranks) if rank not in self._lost]
            alive = [self.ranks[i] for i in members]
            rank = self.ranks[self.index]
            direct = Direct(self._channel, alive, rank, self._number, self._tick)
            direct.missed = set()
            attempt(direct, members)
            lost = self._agree(direct, alive, direct.missed) if len(alive) > 1 else set()
            if not lost:
                return
            self._lost.update(lost)
            hosts = {self._hosts[other] for other in lost}
            usage.lost |= {other for other, host in enumerate(self._hosts) if host in hosts}

    def reduce_by(self, reduce: Callable[[Collective, Tensor], None], tensor: Tensor,
                  operation: str) -> None:
        original = tensor.detach().clone()
        repeats = False

        def attempt(direct: Collective, _: list[int]) -> None:
            nonlocal repeats
            if repeats:
                assign(tensor, original)
            repeats = True
            reduce(direct, tensor)

        self._repeat(attempt)
        if not self._lost:
            return
        if self._gap is Gap.FATAL or operation in ("PRODUCT", "BXOR"):
            self._refuse()
        hosts = {self._hosts[rank] for rank in self._lost}  # a member may carry its whole host
        factor = len(self._group) / sum(self._hosts[rank] not in hosts for rank in self._group)
        if operation != "SUM" or tensor.dtype == torch.bool:
            self.notes.append("covers only the remaining ranks")
            return
        exact = tensor.is_floating_point() or tensor.is_complex()
        assign(tensor, tensor.detach() * factor if exact else (tensor.double() * factor).round())
        self.notes.append(f"is an estimate: the remaining ranks' values are scaled by {factor:.3g}")

    def allreduce(self, tensor: Tensor, operation: str) -> None:
        self.reduce_by(lambda direct, part: direct.allreduce(part, operation), tensor, operation)

    def reduce_scatter(self, output: Tensor, inputs: Parts, operation: str) -> None:
        self._repeat(lambda direct, members: direct.reduce_scatter(
            output, [inputs[i] for i in members], operation))
        if self._lost:
            self._refuse()

    def exchange(self, outputs: Parts, inputs: Parts) -> None:
        self._repeat(lambda direct, members: direct.exchange(
            [outputs[i] for i in members], [inputs[i] for i in members]))
        if not self._gathers and any(
                part for rank, part in zip(self.ranks, outputs) if rank in self._lost):
            self._refuse()

    def broadcast(self, tensor: Tensor, root: int) -> None:
        with flattened(tensor) as flat:
            for piece in flat.split(self.piece // tensor.element_size()):
                part = [piece]
                sends = self.index == root
                self.exchange([part if i == root and not sends else [] for i in range(self.count)],
                              [part if sends and i != root else [] for i in range(self.count)])

    def barrier(self) -> None:
        self._repeat(lambda *_: None)

    @contextlib.contextmanager
    def gathering(self, outputs: Parts) -> Iterator[None]:
        self._gathers = True
        yield
        self._gathers = False
        gaps = [part for rank, part in zip(self.ranks, outputs) if rank in self._lost]
        kept = [part for rank, part in zip(self.ranks, outputs) if rank not in self._lost]
        for part in gaps:
            for tensor, *sources in zip(part, *kept):
                if self._gap is Gap.FATAL or tensor.shape != sources[0].shape:
                    self._refuse()
                assign(tensor, self._substitute(sources))

    def _substitute(self, sources: list[Tensor]) -> Tensor:
        if self._gap is Gap.MEAN:
            mean = torch.stack(sources).double().mean(0)
            return mean if sources[0].is_floating_point() else mean.round()
        return torch.zeros_like(sources[0]) if self._gap is Gap.ZERO else sources[0]

    def gather_bytes(self, own: bytes, lengths: Sequence[int]) -> list[bytearray]:
        self._gathers = True
        buffers = super().gather_bytes(own, lengths)
        self._gathers = False
        return [bytearray(len(buffer)) if rank in self._lost else buffer
                for rank, buffer in zip(self.ranks, buffers)]
