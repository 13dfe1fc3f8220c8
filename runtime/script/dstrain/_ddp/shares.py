"""Gives each rank a part of the global batch that suits its speed. See dstrain-pytorch(7).

At a review, the ranks exchange their measurements and all reach the same decision.
"""

from __future__ import annotations

import collections
import contextlib
import math
import os
import statistics
import sys
import time
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import torch

from .._connection import inform, warn
from .._group import process_group
from .._group.usage import usage
from .._torch import private
from .._torch.tensors import capturing
from .lender import GAIN, Lender, Phase, clock
from .memory import keep_heap
from .replica import DdpReplica
from .rows import Division, Peers, divide, slowest
from .samples import rows_of
from .trial import LOCAL_GRADIENTS

FIRST_REVIEW = 3  # as for --auto, which must know the result before it relaxes anything
WINDOW = 8  # most steps that are timed before a review
LONGEST = 32  # steps between reviews
LONGEST_EQUAL = 512  # the same, under --auto with equal batches
SECOND_TRIAL = 200  # the step; each later trial follows after twice as many
RECENT = 3  # steps that give a rank's current speed
AUTO_GAIN = 1.1  # required by --auto of the first, and of leaving out a host
AUTO_GAIN_S = 0.01  # likewise
SLOW = 1.5  # a host may be worth leaving out if it takes this many times as long as the others
BOTH_PASSES = 3  # their time, in forward passes
GPU_MEMORY = 0.9  # the part that a larger batch may fill


class Report(NamedTuple):
    problem: str  # why the batches must stay equal
    calls: int  # of forward() and backward() so far
    rows: int  # of the rank's own batch
    limit: float
    forward_s: float  # that this batch takes; a median, like the next two
    step_s: float
    wait_s: float


def passes_time(reports: Sequence[Report]) -> float:
    return BOTH_PASSES * max(report.forward_s for report in reports)


def step_time(reports: Sequence[Report]) -> float:
    return max(report.step_s for report in reports)


def is_worthwhile(before_s: float, after_s: float) -> bool:
    return before_s > max(AUTO_GAIN * after_s, after_s + AUTO_GAIN_S)


def time_without(reports: Sequence[Report], ranks: list[int]) -> float:
    """Estimates a step of the other ranks with the same global batch, from one of equal batches."""
    others = [report for rank, report in enumerate(reports) if rank not in ranks]
    if passes_time(reports) < SLOW * passes_time(others):
        return float("inf")
    busy_s = max(report.step_s - report.wait_s for report in others)
    return busy_s * len(reports) / len(others) + min(report.wait_s for report in reports)


def _is_compiled() -> bool:
    counters = getattr(sys.modules.get("torch._dynamo.utils"), "counters", {})
    return bool(counters.get("frames") or counters.get("stats"))


def explain(reason: str, is_wanted: bool) -> None:
    """Warns only if the user has asked for shares. `is_wanted`: --auto would have used them."""
    text = f"all ranks take equal batches, because {reason}"
    if not os.getenv("DSTRAIN_SHARES", "auto").startswith("auto"):
        warn(text)
    elif is_wanted:
        inform(message=text)


class Shares:
    """Follows one model. Create it before dstrain registers its own communication hook."""

    def __init__(self, replica: DdpReplica, peers: Peers) -> None:
        self._rule, most, *given = os.environ["DSTRAIN_SHARES"].split()
        self._most = float(most)
        self._given = tuple(map(float, given))
        self._replica = replica
        self._peers = peers
        peers.device = replica.device
        self._lender = Lender(peers)
        self._obstacle = private.problem("shares") or replica.obstacles([]).get("any", "")
        self._steps = self._calls = self._rows = 0
        self._due = 1 if given else FIRST_REVIEW
        self._trial_due = SECOND_TRIAL
        self._ended = self._has_explained = self._is_unsummed = self._was_slower = False
        self._is_in_step = False  # otherwise, the step is that of another model
        self._shown: tuple[int, ...] = ()
        self._largest = 1.0  # this rank's batch, as a multiple of its own
        self._equal: list[Report] = []  # of the latest review with equal batches
        self._better_without = 0  # successive reviews that have found a host not worth its time
        self._recent: collections.deque[float] = collections.deque(maxlen=RECENT)
        self._times: list[tuple[float, float, float]] = []  # as in Report
        self._began = time.monotonic()
        self._waited = self._forward_s = 0.0

    @property
    def needs_sums(self) -> bool:
        return self._lender.phase is Phase.DIVIDE or bool(self._given and self._lender.division)

    def _is_timed(self) -> bool:
        """Timing a pass on a GPU interrupts its queue of kernels."""
        is_free = bool(self._lender.division) and self._peers.device.type == "cpu"
        return (not self._ended and self._rule != "given" and self._steps > 0
                and (is_free or self._due - self._steps <= WINDOW)
                and self._lender.phase in (Phase.EQUAL, Phase.DIVIDE))

    @contextlib.contextmanager
    def forward(self, arguments: object, sums: bool) -> Iterator[None]:
        """Encloses a training pass. `sums`: the ranks have the same weights."""
        lender = self._lender
        if capturing():
            self._obstacle = "the script captures its step in a CUDA graph"
        if lender.division and (self._obstacle or self._replica.joins() or not sums):
            lender.stop(self._obstacle)
        self._calls += 1
        self._is_in_step = True
        self._is_unsummed = not self._replica.ddp.require_backward_grad_sync
        self._rows = max(self._rows, rows_of(arguments))
        is_timed = self._is_timed() and not self._obstacle
        lender.seconds = 0.0 if is_timed else None
        began = clock(self._peers.device) if is_timed else 0.0
        with lender.forward():
            yield
        if is_timed:
            self._forward_s += lender.seconds or clock(self._peers.device) - began

    def backward(self, loss: object) -> contextlib.AbstractContextManager[None]:
        self._calls += 1
        return self._lender.backward(loss)

    def end_step(self, waited_s: float, lr: float, obstacle: str, sums: bool) -> None:
        """`waited_s` is the total so far. All ranks must pass the same `obstacle`."""
        lender = self._lender
        if self._ended or (self._steps and not self._is_in_step):
            return
        self._is_in_step = False
        if self._is_timed():
            self._times.append((self._forward_s, time.monotonic() - self._began,
                                waited_s - self._waited))
            self._recent.append(self._rows / (self._forward_s or math.inf))
            lender.speed = statistics.median(self._recent)
        self._steps += 1
        lender.lr = f"{lr:.6g}"
        blocked_s = usage.blocked_s
        if obstacle := obstacle or self._obstacle:
            lender.stop(obstacle)
            self._ended = True
        if self._is_unsummed:
            lender.problem = LOCAL_GRADIENTS
        lender.end_step()
        if self._steps == self._due:
            was_slower = self._was_slower
            if sums and not self._ended and lender.phase in (Phase.EQUAL, Phase.DIVIDE):
                self._review()
            is_idle = lender.refusal or (self._rule == "auto" and not lender.division)
            interval = min(self._steps + 1, LONGEST_EQUAL if is_idle else LONGEST)
            self._due += WINDOW if self._was_slower and not was_slower else interval
            self._times.clear()
        self._announce()
        self._began = time.monotonic()
        self._waited = waited_s + usage.blocked_s - blocked_s
        self._forward_s = 0.0

    # Reviews.

    def _limit(self) -> float:
        """Assumes that all memory in use grows with the batch, which overestimates it."""
        device = self._peers.device
        if device.type != "cuda" or not torch.cuda.max_memory_allocated(device):
            return self._most
        total = torch.cuda.get_device_properties(device).total_memory
        growth = GPU_MEMORY * total / torch.cuda.max_memory_allocated(device)
        return float(min(self._most, self._largest * max(growth, 1)))

    def _review(self) -> None:
        lender = self._lender
        problem = "the script uses torch.compile" if _is_compiled() else lender.problem
        if not self._rows:
            problem = "the script passes no tensors to its model in training mode"
        times = map(statistics.median, zip(*self._times or [(0.0, 0.0, 0.0)]))
        replies = self._peers.gather(
            Report(problem, self._calls, self._rows or 1, self._limit(), *times))
        reports = [Report(*reply) for reply in replies if reply]
        if len(reports) < len(replies):
            lender.stop("a rank is lost")
            self._ended = True
            return
        problem = max(report.problem for report in reports)
        if len({report.calls for report in reports}) > 1:
            problem = "the ranks run different numbers of passes"
        division = lender.division
        if self._steps == 1:
            division = Division(self._given, (self._most,) * len(reports))
        elif min(report.forward_s for report in reports) > 0:
            self._equal = self._equal if division else reports
            self._advise(reports)
            division = self._choose(reports)
        if lender.refusal or not division:
            return
        if problem:
            lender.stop(problem)
            return
        if not lender.division or not lender.passes or self._steps >= self._trial_due:
            if self._peers.device.type == "cpu":
                keep_heap()
            lender.verify(self._replica.module)
            self._trial_due = max(SECOND_TRIAL, 2 * self._steps)
        lender.division = division
        lender.passes = 0

    def _choose(self, reports: list[Report]) -> Division | None:
        current = self._lender.division
        if current and self._steps <= WINDOW:
            return current
        if current and self._equal and step_time(reports) > step_time(self._equal):
            # All steps may have become slower, so time equal batches again before giving up.
            self._lender.stop("unequal ones were not faster" if self._was_slower else "")
            self._was_slower = True
            return None
        self._was_slower = self._was_slower and not current
        best = Division(tuple(r.rows / r.forward_s for r in reports),
                        tuple(r.limit for r in reports))
        if current:
            return current._replace(limits=best.limits)
        before_s = passes_time(reports)
        after_s = BOTH_PASSES * slowest(divide(tuple(r.rows for r in reports), best), best.speeds)
        if before_s < GAIN * after_s:
            return None
        if self._rule != "auto":
            return best
        # Shares rule out the levels that hide the exchange, so they must save more than it takes.
        saved_s = before_s - after_s
        gains = is_worthwhile(step_time(reports), step_time(reports) - saved_s)
        return best if gains and saved_s > min(report.wait_s for report in reports) else None

    def _advise(self, reports: list[Report]) -> None:
        """Reports the slowest host if two full windows agree that the run is faster without it."""
        hosts = process_group.mail().hosts
        if self._steps <= WINDOW or not self._equal or len(set(hosts)) == 1:
            return
        rank = max(range(len(reports)), key=lambda i: self._equal[i].forward_s)
        then_s = time_without(self._equal, [i for i, h in enumerate(hosts) if h == hosts[rank]])
        is_better = is_worthwhile(step_time(reports), then_s)
        self._better_without = self._better_without + 1 if is_better else 0
        if self._better_without == 2 and self._peers.rank == 0:
            inform(slow_rank=rank, gain=step_time(reports) / then_s)

    def _announce(self) -> None:
        lender, rank = self._lender, self._peers.rank
        if lender.refusal and not self._has_explained and rank == 0:
            self._has_explained = True
            explain(lender.refusal, is_wanted=bool(self._shown) or not self._ended)
        if lender.phase is not Phase.DIVIDE and (lender.division or not self._shown):
            return
        equal = (max(self._rows, *lender.equal),) * len(lender.equal)
        sizes = divide(equal, lender.division)
        self._largest = max(self._largest, sizes[rank] / equal[rank])
        if self._times and lender.division:  # the sizes may vary between reviews
            return
        if sizes != self._shown and rank == 0:
            inform(shares=sizes)
            if (self._rule == "given" and not self._shown
                    and max(self._given) > self._most * statistics.fmean(self._given)):
                warn(f"no rank takes more than {self._most:g} times the script's batch; to follow "
                     "the hosts' shares, raise train.max_share")
        self._shown = sizes
