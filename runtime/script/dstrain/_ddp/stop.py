"""Defers the signal of a stop until the ranks have completed the same step.

A rank that left in the middle of a step would keep its neighbours waiting in NCCL, where Python
runs no signal handler. Each rank therefore proposes a step, and all train until the latest of them.
They agree on background threads, because one rank may be waiting for another in a collective.
"""

from __future__ import annotations

import contextlib
import json
import math
import signal
import sys
import threading
import time
from collections.abc import Callable
from types import FrameType
from typing import NamedTuple

import torch

from .._connection import warn
from .._group import process_group
from .status import STOP_PENDING, STOP_SIGNALLED, Status

IDLE_S, POLL_S = 0.1, 0.02
LONGEST_S = 10.0  # for which a stop is deferred; see DEFER_S in runtime/worker/launch.c
SLACK_S = 1.0
STUCK_S = 3.0  # without progress, after which a wait may be ended


class Proposal(NamedTuple):
    rank: int
    host: int
    step: int  # the first after which this rank can still pause
    step_s: float


class Agreement(NamedTuple):
    step: int
    ranks: set[int]
    expected_s: float


def agree(proposals: list[Proposal], host: int) -> Agreement | None:
    """Local steps may leave hosts far apart, and then each stops by itself. Returns None if even
    that would take too long."""
    for members in proposals, [member for member in proposals if member.host == host]:
        step = max(member.step for member in members)
        expected_s = max((step - member.step + 1) * member.step_s for member in members)
        if expected_s < LONGEST_S:
            return Agreement(step, {member.rank for member in members}, expected_s)
    return None


def has_handler() -> bool:
    """Returns whether the script handles the signal itself, and so may finish its step first."""
    return (callable(signal.getsignal(signal.SIGTERM))
            or signal.getsignal(signal.SIGINT) is not signal.default_int_handler)


class Stop:
    """Calls `release` if the script may be waiting for an exchange with ranks that have stopped
    earlier. It returns True if it has ended such a wait."""

    def __init__(self, status: Status, release: Callable[[], bool]) -> None:
        self._status = status
        self._release = release
        self._are_apart = False  # the ranks get their signals in different steps
        self._mail = process_group.mail()
        self._store = process_group.store()
        self._host = self._mail.hosts[self._mail.rank]
        self._uses_nccl = bool(process_group.nccl_devices())
        self._trainer = threading.get_ident()
        self._lock = threading.Lock()  # guards the next two members
        self._begun = 0  # steps that the script had completed when it last began one
        self._target = math.inf  # the script pauses once it has completed so many
        self._begun_at = time.monotonic()
        self._durations = (0.0, 0.0)  # of the last two steps, as one may include an evaluation
        self._paused = 0  # the step after which the script last paused
        status.defers_stop = True
        threading.Thread(target=self._follow, name="dstrain-stop", daemon=True).start()

    def begin_step(self, completed: int, device: torch.device) -> None:
        """Waits for the signal, if the ranks stop here."""
        if completed == self._begun:
            return
        now = time.monotonic()
        self._durations = (self._durations[1], now - self._begun_at)
        self._begun_at = now
        while True:
            with self._lock:
                if completed < self._target or self._status.stop != STOP_PENDING:
                    self._begun = completed
                    return
            if device.type == "cuda":
                torch.cuda.current_stream(device).synchronize()
            self._paused = completed
            time.sleep(POLL_S)

    def leave(self) -> None:
        self._status.defers_stop = False
        if self._status.stop:
            with contextlib.suppress(OSError, RuntimeError):  # rank 0 may have ended
                self._publish("left", self._mail.rank)

    # The background thread.

    def _publish(self, key: str, value: object) -> None:
        self._store.append(f"stop/{key}", json.dumps(value) + "\n")

    def _lines(self, key: str) -> list[bytes]:
        return self._store.compare_set(f"stop/{key}", "", "").splitlines()

    def _left(self) -> set[int]:
        ranks = set(self._mail.exits)
        with contextlib.suppress(OSError, RuntimeError):
            ranks.update(map(int, self._lines("left")))
        return ranks - self._mail.lost

    def _await(self, condition: Callable[[], bool], ranks: set[int], deadline: float) -> None:
        while True:
            is_late = (time.monotonic() > deadline or self._status.is_stopping()
                       or ranks & self._left())
            if condition():
                return
            if is_late:
                raise TimeoutError
            time.sleep(POLL_S)

    def _meet(self) -> None:
        """Returns once the ranks have paused at the agreed step."""
        deadline = time.monotonic() + LONGEST_S
        alive = set(range(len(self._mail.hosts))) - self._mail.lost
        with self._lock:
            step = self._target = self._begun + 1
        self._publish("steps", Proposal(self._mail.rank, self._host, step, min(self._durations)))
        self._await(lambda: len(self._lines("steps")) >= len(alive), alive, deadline)
        proposals = [Proposal(*json.loads(line)) for line in self._lines("steps")]
        self._are_apart = any(proposal.step != step for proposal in proposals)
        agreed = agree(proposals, self._host)
        if not agreed:
            raise TimeoutError
        self._target = agreed.step
        if not self._uses_nccl:  # an interrupted step does no harm to the other ranks
            deadline = min(deadline, time.monotonic() + SLACK_S + 3 * agreed.expected_s)
        self._await(lambda: self._paused >= agreed.step, agreed.ranks, deadline)
        self._publish("paused", self._mail.rank)
        self._await(lambda: agreed.ranks <= set(map(int, self._lines("paused"))), agreed.ranks,
                    deadline)
        self._are_apart &= agreed.ranks != alive

    def _instruction(self) -> tuple[FrameType | None, int]:
        frame = sys._current_frames().get(self._trainer)
        return frame, frame.f_lasti if frame else 0

    def _end_waits(self, may_abort: bool) -> None:
        """A script that merely waits in NCCL may still be saving with the other ranks, so it must
        also have missed its KeyboardInterrupt, or lost a neighbour."""
        first = last = self._instruction()
        while self._status.stop < STOP_SIGNALLED:
            time.sleep(POLL_S)
        while True:
            is_alone = any(self._mail.hosts[rank] == self._host for rank in self._left())
            time.sleep(STUCK_S)
            if self._mail.rank in self._left():
                return
            now = self._instruction()
            missed = now == first and not has_handler()
            if now == last and self._are_apart and self._release():
                continue
            if now == last and may_abort and (missed or is_alone):
                break
            last = now
        warn("aborting NCCL, because the ranks did not stop after the same step; weights that the "
             "script saves from now on may include an incomplete update")
        process_group.abort_communicators()

    def _follow(self) -> None:
        signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())  # they are the script's
        while not self._status.stop:
            time.sleep(IDLE_S)
        has_met = False
        with contextlib.suppress(OSError, RuntimeError):  # a timeout, or rank 0 has ended
            self._meet()
            has_met = True
        self._status.defers_stop = False
        self._end_waits(may_abort=self._uses_nccl and not has_met)
