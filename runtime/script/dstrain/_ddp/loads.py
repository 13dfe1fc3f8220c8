"""Finds out whether all ranks have loaded weights before a step. Other steps send nothing."""

from __future__ import annotations

import collections
import threading
from collections.abc import Callable, Sequence

from .._group.messages import Mail
from .._group.work import pool

POLL_S = 0.25


class Loads:
    def __init__(self, mail: Mail, ranks: Sequence[int], gives_up: Callable[[], bool]) -> None:
        self._mail = mail
        self._peers = set(ranks) - {mail.rank}
        self._gives_up = gives_up
        self._changed = threading.Condition()  # guards the members below
        self.step = -1  # the last that this rank has begun
        self._votes: dict[int, dict[int, bool]] = collections.defaultdict(dict)  # by step and rank
        mail.listeners["loaded"] = self._take

    def _take(self, sender: int, step: int, has_loaded: bool) -> None:
        with self._changed:
            if step <= self.step and step not in self._votes:
                pool.start(lambda: self._mail.announce(self._peers, "loaded", step, False))
            self._votes[step][sender] = has_loaded
            self._changed.notify_all()

    def agree(self, step: int, has_loaded: bool) -> bool:
        """Call it once at the start of each step. Waits for the others only after a load."""
        with self._changed:
            self.step = step
            if not has_loaded and step not in self._votes:
                return False
            votes = self._votes[step]
            self._mail.announce(self._peers, "loaded", step, has_loaded)
            while has_loaded and all(votes.values()) and (
                    missing := self._peers - votes.keys() - self._mail.lost):
                if self._gives_up() or missing & set(self._mail.exits) - self._mail.lost:
                    return False
                self._changed.wait(POLL_S)
            return has_loaded and all(votes.values())
