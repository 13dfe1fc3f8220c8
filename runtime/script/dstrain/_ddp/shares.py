"""Gives each rank a part of the global batch that suits its speed. See dstrain-pytorch(7).

At a review, the ranks exchange their measurements and all reach the same decision. It applies from
the first batch that no rank has begun to load.
"""

from __future__ import annotations

import os
import statistics
import time
from typing import NamedTuple

import torch
from torch.utils.hooks import RemovableHandle

from .._connection import inform, warn
from .._group.process_group import gather_values
from .._group.usage import usage
from .._torch import private
from .loaders import Batch, Division, Loaders, divide
from .shares_loss import Node, UnknownLoss, Weights, compares_samples, find_terms

FIRST_REVIEW = 3  # as for --auto, which must know the result before it relaxes anything
WINDOW = 8  # most steps that are timed before a review
LONGEST = 32  # steps between reviews
GAIN = 1.05  # required of a new division
GPU_MEMORY = 0.9  # the part that a larger batch may fill


class Report(NamedTuple):
    problem: str  # why the batches must stay equal
    digest: int  # see Epoch
    issued: int
    limit: float
    on_gpu: bool
    busy: float  # median seconds per sample, without waits; 0: not timed
    forward: float  # the same for the forward pass


def slowest(sizes: tuple[int, ...], times: list[float]) -> float:
    return max(size * seconds for size, seconds in zip(sizes, times))


class Shares:
    def __init__(self, loaders: Loaders) -> None:
        self._rule, most, *given = os.environ["DSTRAIN_SHARES"].split()
        self._loaders = loaders
        self._most = float(most)
        self._weights = Weights(loaders.rank)
        if given and not private.problem("loss_terms"):
            loaders.division = Division(tuple(map(float, given)), (self._most,) * loaders.world)
        self._weighs = bool(given)  # some batch may be unequal
        self._steps = 0
        self._due = 1 if self._rule == "given" else FIRST_REVIEW
        self._urgent = False  # there is a problem, or an epoch lacks the current division
        self._ended = False
        self._problem = self._risk = ""  # of the latest backward pass
        self._warned: set[str] = set()
        self._shown: tuple[int, ...] = ()
        self._largest = 1.0  # this rank's batch, as a multiple of the equal one
        self._times: list[tuple[float, float]] = []  # as in Report
        self._began = time.monotonic()
        self._waited = self._forward_s = self._forward_began = 0.0
        self._gpu: torch.device | None = None  # the model's, which need not be the current one

    @property
    def needs_sums(self) -> bool:
        return self._loaders.division is not None

    def _is_timed(self) -> bool:
        return not self._ended and self._steps > 0 and 0 < self._due - self._steps <= WINDOW

    def _clock(self) -> float:
        if self._gpu:
            torch.cuda.synchronize(self._gpu)
        return time.monotonic() - usage.blocked_s

    def before_forward(self, device: torch.device) -> None:
        self._gpu = device if device.type == "cuda" else None
        if self._is_timed():
            self._forward_began = self._clock()

    def before_backward(self, loss: object) -> list[RemovableHandle]:
        """Takes the first argument of backward(). Returns the hooks that weight this loss."""
        if self._is_timed():
            self._forward_s += self._clock() - self._forward_began
        elif not self._weighs:
            return []
        batch = self._loaders.batch
        size = batch.sizes[self._loaders.rank] if batch else 0
        self._problem = self._loaders.problem
        try:
            terms = find_terms(loss, size)
        except UnknownLoss as unknown:
            terms = {}
            self._problem = self._problem or str(unknown)
        if batch and any(compares_samples(node, size) for node in terms):
            self._risk = "its loss may compare the samples of a batch"
        return self._weigh(loss, terms, batch) if self._weighs else []

    def _weigh(self, loss: object, terms: dict[Node, float],
               batch: Batch | None) -> list[RemovableHandle]:
        loaders = self._loaders
        uneven = batch if batch and batch.sizes != batch.equal else None
        is_outdated = loaders.epoch and loaders.epoch.divisions[-1][1] != loaders.division
        replies = gather_values("weighting the loss", (
            bool(self._problem or is_outdated),
            self._weights.describe(terms, uneven) if uneven else [], len(terms),
            batch.sizes[loaders.rank] - batch.equal[loaders.rank] if batch else 0))
        urgent, _, counts, surplus = zip(*filter(None, replies))
        if len(set(counts)) > 1:
            self._problem = self._problem or "the ranks' losses have different numbers of terms"
        if sum(surplus) and all(replies):
            self._problem = self._problem or "the ranks have lost track of each other's batches"
        if any(urgent) or self._problem or (loaders.division and not all(replies)):
            self._urgent = True
        if not uneven:
            return []
        self._largest = max(self._largest, uneven.sizes[loaders.rank] / uneven.equal[loaders.rank])
        return list(self._weights.apply(loss, terms, uneven, [r and r[1] for r in replies]))

    def end_step(self, waited_s: float, obstacle: str, sums: bool) -> None:
        """`waited_s` is the total so far. `sums`: the ranks have applied the same update."""
        now = time.monotonic()
        samples = sum(sizes[self._loaders.rank] for sizes in self._loaders.taken)
        if self._is_timed() and samples:
            waited = waited_s - self._waited
            self._times.append(((now - self._began - waited) / samples, self._forward_s / samples))
        self._began = now
        self._waited = waited_s
        self._forward_s = 0.0
        self._steps += 1
        if self._ended:
            return
        if obstacle and not self._weighs:
            self._end(obstacle)
        elif self._urgent or (self._steps == self._due and (sums or self._weighs)):
            with self._loaders.lock:
                self._review(obstacle)
        if self._steps == self._due and self._rule != "given":
            self._due += min(self._steps + 1, LONGEST)
            self._times.clear()

    # Reviews.

    def _warn(self, text: str) -> None:
        if self._loaders.rank == 0 and text not in self._warned:
            self._warned.add(text)
            warn(text)

    def _end(self, problem: str) -> None:
        self._warn(f"all ranks take equal batches, because {problem}")
        self._ended = True

    def _limit(self) -> float:
        """Assumes that all memory in use grows with the batch, which overestimates it."""
        if not self._gpu or not torch.cuda.max_memory_allocated(self._gpu):
            return self._most
        total = torch.cuda.get_device_properties(self._gpu).total_memory
        growth = GPU_MEMORY * total / torch.cuda.max_memory_allocated(self._gpu)
        return float(min(self._most, self._largest * max(growth, 1)))

    def _report(self, obstacle: str) -> Report:
        loaders = self._loaders
        batch = loaders.batch
        epoch = loaders.epoch
        problem = loaders.problem or self._problem
        if batch and batch.sizes[loaders.rank] in usage.gathered - {1} and not self._weighs:
            problem = problem or "the script gathers tensors that have the size of its batch"
        busy, forward = zip(*self._times) if self._times else ((0.0,), (0.0,))
        return Report(obstacle or problem, epoch.digest if epoch else 0,
                      epoch.issued if epoch else 0, self._limit(), self._gpu is not None,
                      statistics.median(busy), statistics.median(forward))

    def _review(self, obstacle: str) -> None:
        loaders = self._loaders
        replies = [reply and Report(*reply)
                   for reply in gather_values("dividing the batch", self._report(obstacle))]
        reports = [report for report in replies if report]
        problem = next((report.problem for report in reports if report.problem), "")
        agree = len({report.digest for report in reports}) == 1
        if not agree and not self._shown:
            problem = problem or "the ranks' samplers have different orders; give them one seed"
        division = loaders.division
        self._urgent = False
        if problem:
            self._end(problem)
            division = None
        elif len(reports) < len(replies):
            division = None  # the estimates of a lost rank's values assume equal batches
        elif not agree or not loaders.batch:
            return
        elif self._steps == self._due and self._rule != "given":
            division = self._choose(reports, loaders.batch)
        loaders.division = division
        self._weighs |= division is not None
        if loaders.epoch and loaders.epoch.divisions[-1][1] != division:
            loaders.epoch.divisions.append((max(report.issued for report in reports), division))
        if (division or self._shown) and loaders.batch:
            self._announce(division, loaders.batch)

    def _choose(self, reports: list[Report], batch: Batch) -> Division | None:
        """A GPU's waits cannot be told from its work, so only its forward passes count."""
        current = self._loaders.division
        times = [r.forward if any(r.on_gpu for r in reports) else r.busy for r in reports]
        if min(times) <= 0:
            return current
        best = Division(tuple(1 / seconds for seconds in times), tuple(r.limit for r in reports))
        before = divide(batch.equal, current, self._loaders.normalises())
        after = divide(batch.equal, best, self._loaders.normalises())
        return current if slowest(before, times) < GAIN * slowest(after, times) else best

    def _announce(self, division: Division | None, batch: Batch) -> None:
        normalises = self._loaders.normalises()
        sizes = divide(batch.equal, division, normalises)
        if sizes != self._shown and self._loaders.rank == 0:
            inform(shares=sizes)
        self._shown = sizes
        if not division:
            return
        if normalises:
            self._warn("batch normalisation depends on each rank's batch, so unequal shares do "
                       "not give the same weights as equal ones")
        if self._risk:
            self._warn(f"unequal shares may change what the script learns, because {self._risk}")
        if self._rule == "given" and (max(division.speeds)
                                      > self._most * statistics.fmean(division.speeds)):
            self._warn(f"no rank takes more than {self._most:g} times the script's batch; to "
                       "follow the hosts' shares, raise train.max_share")
