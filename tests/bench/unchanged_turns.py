"""Runs of unchanged_steps.py that train in short turns, because the machine's speed drifts."""

from __future__ import annotations

import collections
import contextlib
import json
import socket
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from unchanged_runs import Run, new_folder

RANKS = 2


class Contender:
    """A launcher, and the measurements of all its runs."""

    def __init__(self, launch: Callable[[str, list[str]], Run]) -> None:
        self.launch = launch
        self.step_ms: dict[str, list[float]] = collections.defaultdict(list)  # of each turn
        self.parameters: dict[str, int] = {}
        self.startup_s: list[float] = []

    @contextlib.contextmanager
    def running(self, model: str):
        """Starts a run, and waits for its first steps of the model."""
        with new_folder() as folder, ThreadPoolExecutor() as pool, contextlib.ExitStack() as stack:
            listener = stack.enter_context(socket.socket(socket.AF_UNIX))
            listener.bind(f"{folder}/turns")
            listener.listen()
            listener.settimeout(1)
            self.run = pool.submit(self.launch, "unchanged_steps.py", [f"unix:{folder}/turns"])
            self.ranks = []
            while len(self.ranks) < RANKS:
                if self.run.done():
                    self._fail()
                with contextlib.suppress(socket.timeout), listener.accept()[0] as rank:
                    self.ranks.append(stack.enter_context(rank.makefile("rw")))
            first = self._request(model)[0]["time"]
            yield
        self.startup_s.append(first - self.run.result().start)

    def take_turn(self, model: str) -> None:
        replies = self._request(model)
        self.step_ms[model].append(1e3 * sum(reply["step_s"] for reply in replies) / RANKS)
        self.parameters[model] = replies[0]["parameters"]

    def _request(self, model: str) -> list[dict]:
        for rank in self.ranks:
            print(model, file=rank, flush=True)
        return [json.loads(rank.readline() or self._fail()) for rank in self.ranks]

    def _fail(self) -> None:
        sys.exit(f"{self.run.result().output}unchanged: the run ended early")
