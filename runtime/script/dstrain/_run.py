"""The training protocol that PyTorch scripts and array scripts share."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from typing import Any, BinaryIO

from . import _checkpoint
from ._connection import (
    BLOCKS,
    END,
    EVALUATE,
    FETCH,
    FETCHED,
    LOSS,
    NOTHING,
    ORDER,
    RESTORE,
    SAVE,
    SCORE,
    STEP,
    UPDATED,
    WEIGHT,
    Link,
    Note,
    notify,
)
from ._standalone import Standalone

Keep = Sequence[Any]  # objects with state_dict and load_state_dict


class Run:
    """One rank of a training run: its position, its progress and its samples."""

    rank: int  # from 0
    world: int  # number of ranks
    step: int  # from 0
    steps: int  # total number of steps
    count: int  # this rank's batch size in the current step
    _most = 0  # evaluation batch size; 0 selects the default

    def __init__(self, link: Link | Standalone, about: dict[str, Any]) -> None:
        self.rank = int(os.environ.get("DSTRAIN_RANK", 0))
        self.world = int(os.environ.get("DSTRAIN_WORLD", 1))
        self.step, self.count, self.ended = 0, 0, False
        self._link, self._part, self._iterates = link, 1.0, False
        self._known: list[list[int]] = []  # sample indices per step, starting at step _first
        self._first = 0
        self._loss: Any = None
        self._right: Any = 0
        self._summed = NOTHING  # the last SUMMED message
        self._memory, note = link.join(about)
        self._block, self._leaves, self.steps = note.a, bool(note.x), int(note.y)

    # Implemented by subclasses.

    def _take(self, block: int) -> None:
        """Switches the model to the weights in a block."""
        raise NotImplementedError

    def _fetch(self) -> None:
        """Writes the weights to their block."""
        raise NotImplementedError

    def _score(self, test: bool, samples: Sequence[int]) -> tuple[float, int]:
        raise NotImplementedError

    def _state(self, common: bool, own: bool, out: BinaryIO) -> None:
        raise NotImplementedError

    def _restore(self, file: BinaryIO) -> None:
        raise NotImplementedError

    # Messages from the worker.

    def _serve(self, wanted: int) -> Note:
        """Handles the worker's requests until a message of type `wanted` or END arrives."""
        with self._link.lock:
            while True:
                note = self._link.receive()
                if note.type == STEP:
                    self.step, self.count, self._part = note.a, note.b, note.x
                elif note.type in (EVALUATE, LOSS):
                    self._evaluate(note)
                elif note.type == FETCH:
                    self._fetch()
                    self._link.send(Note(FETCHED))
                elif note.type == SAVE:
                    with _checkpoint.writer(self._link) as file:
                        self._state(bool(note.a), bool(note.b), file)
                elif note.type == RESTORE:
                    with _checkpoint.reader(self._link) as file:
                        self._restore(file)
                self.ended = note.type == END
                if note.type == wanted or self.ended:
                    return note

    def _evaluate(self, note: Note) -> None:
        loss, right, many = 0.0, 0, self._most or max(self.count, 64)
        if note.type == LOSS:
            samples: Sequence[int] = self.samples(note.b)
        else:
            samples = range(int(note.x), int(note.x) + note.b)
        self._take(note.a)
        for at in range(0, len(samples), many):
            part = self._score(note.type == EVALUATE, samples[at : at + many])
            loss, right = loss + part[0], right + part[1]
        self._take(WEIGHT)
        if note.type == LOSS:
            loss /= max(len(samples), 1)
        self._link.send(Note(SCORE, right, 0, loss))

    def _next(self) -> Note:
        """Waits for the next step, unless the worker has already announced it."""
        if self._summed.y:
            self.step, self.count, self._part = self.step + 1, self._summed.b, self._summed.x
            self._summed = NOTHING
            return NOTHING
        note = self._serve(STEP)
        if self.ended and not self._iterates:
            notify("training is complete; exiting from the script's training loop")
            raise SystemExit(0)
        return note

    def _updated(self, lr: float, norm: float = float("nan")) -> Note:
        logged, loss = self._loss is not None, float("nan")
        if logged:
            loss = float(self._loss)
        self._link.send(Note(UPDATED, int(self._right), logged, loss, lr, norm))
        self._loss, self._right = None, 0
        return self._next()

    # Public methods.

    def samples(self, step: int | None = None) -> list[int]:
        """Returns this rank's sample indices for a step, by default the current step."""
        step = self.step if step is None else step
        with self._link.lock:
            if not self._first <= step < self._first + len(self._known):
                self._link.send(Note(ORDER, step))
                self._take_order(self._link.receive())
            return self._known[step - self._first]

    def _take_order(self, note: Note) -> None:
        order = memoryview(self._memory)[4 * BLOCKS * self._block :].cast("I")
        self._first, self._known, at = note.a, [], 0
        for _ in range(note.b):
            end = at + 1 + order[at]
            self._known.append(order[at + 1 : end].tolist())
            at = end

    def sampler(self) -> Iterator[list[int]]:
        """Yields the sample indices of each step. Use it as a DataLoader's `batch_sampler`."""
        step = self.step
        while not self.ended:
            yield self.samples(step)
            step += 1

    def log(self, loss: Any, right: Any = 0) -> None:
        """Records this step's mean loss and, optionally, its number of correct predictions."""
        self._loss, self._right = loss.detach() if hasattr(loss, "detach") else loss, right
