"""Chooses the step after which the ranks meet, once a rank is lost or a buffer has changed.

Ranks learn of that in different steps, and some may be waiting in a collective of the script.
Each therefore names its current step from a background thread, and all meet after the latest.
"""

from __future__ import annotations

import collections
import threading

from torch._C._distributed_c10d import Store

from .._group.messages import Mail
from .._group.work import pool

POLL_S = 0.05


class Meeting:
    def __init__(self, mail: Mail, store: Store, name: str = "meeting") -> None:
        self._name = name
        self._mail = mail
        self._store = store
        self._changed = threading.Condition()  # guards the members below
        self._step = 0  # that the next call of is_due ends
        self._number = 0  # of past meetings
        self._steps: dict[int, dict[int, int]] = collections.defaultdict(dict)  # by meeting, rank
        mail.listeners[name] = self._take

    def _alive(self) -> set[int]:
        return set(range(len(self._mail.hosts))) - self._mail.lost

    def _take(self, sender: int, number: int, step: int) -> None:
        with self._changed:
            steps = self._steps[number]
            if self._mail.rank not in steps:
                own = steps[self._mail.rank] = self._step
                pool.start(lambda: self._mail.announce(self._alive(), self._name, number, own))
            steps.setdefault(sender, step)
            self._changed.notify_all()

    def _agree(self, step: int) -> int:
        """Only some ranks may have received the step of a rank that is lost by now."""
        return int(self._store.compare_set(f"{self._name}/{self._number}", "", str(step)))

    def is_due(self, is_needed: bool) -> bool:
        """Ends a step. Returns True on all ranks after the same step, if any needs a meeting."""
        with self._changed:
            if is_needed:
                self._take(self._mail.rank, self._number, self._step)
            steps = self._steps[self._number]
            while steps and self._alive() - steps.keys() - self._mail.exits.copy().keys():
                self._changed.wait(POLL_S)
            is_due = (bool(steps) and self._step == self._agree(max(steps.values()))
                      and self._alive().isdisjoint(self._mail.exits.copy()))
            self._step += 1
            if is_due:
                self._number += 1
            return is_due
