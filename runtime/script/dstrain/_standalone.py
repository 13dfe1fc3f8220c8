"""Single-process training, for a script that was started without dstrain."""

from __future__ import annotations

import collections
import math
import mmap
import os
import random
import struct
import threading
from typing import Any

from ._connection import (
    BLOCKS,
    END,
    EVALUATE,
    FETCH,
    INITIAL,
    MEMORY,
    MODE,
    ORDER,
    ORDERED,
    READY,
    REPLICATED,
    SCORE,
    STEP,
    SUMMED,
    SUMS,
    UPDATED,
    WEIGHT,
    Note,
    notify,
)


class Standalone:
    """Replaces the connection to the worker and replies to messages locally."""

    def __init__(self) -> None:
        self.lock = threading.RLock()
        self.notes: collections.deque[Note] = collections.deque()
        self.batch = int(os.environ.get("DSTRAIN_BATCH", 64))
        self.epochs = int(os.environ.get("DSTRAIN_EPOCHS", 1))
        self.step, self.seen, self.losses = 0, 0, 0.0
        self.order: list[int] = []  # the sample order of epoch `shuffled`
        self.shuffled = -1

    def receive(self) -> Note:
        return self.notes.popleft()

    def join(self, about: dict[str, Any]) -> tuple[mmap.mmap, Note]:
        self.samples, self.test = about["samples"], about["test"]
        self.ordered = about.get("ordered", False)
        if about.get("batches"):  # see take_data in runtime/script/script.c
            self.samples = about["batches"] * self.batch
        self.epoch = self.samples // self.batch or 1  # steps per epoch
        self.steps = int(os.environ.get("DSTRAIN_STEPS", self.epochs * self.epoch))
        notify(f"not started by `dstrain run`; training in one process for {self.steps} steps with "
               f"batch size {self.batch} (set DSTRAIN_BATCH, DSTRAIN_EPOCHS or DSTRAIN_STEPS)")
        block = max(sum(math.prod(shape) for _, _, shape in about["tensors"]), 1)
        self.order_offset = 4 * BLOCKS * block  # offset of the sample indices
        self.memory = mmap.mmap(-1, self.order_offset + 4 * (self.batch + 1))
        self.notes.append(Note(MODE, REPLICATED | SUMS, self.epoch if self.samples else self.steps,
                               self.batch))
        return self.memory, Note(MEMORY, block, y=self.steps)

    def send(self, note: Note) -> None:
        if note.type == ORDER:
            epoch, at = note.a // self.epoch, note.a % self.epoch * self.batch
            if epoch != self.shuffled:
                self.order, self.shuffled = list(range(self.samples)), epoch
                if not self.ordered:
                    random.Random(epoch).shuffle(self.order)
            taken = self.order[at : at + self.batch]
            struct.pack_into(f"{1 + len(taken)}I", self.memory, self.order_offset,
                             len(taken), *taken)
            self.notes.append(Note(ORDERED, note.a, 1))
        elif note.type == READY and note.a == 0:
            self.notes.append(Note(SUMMED, text=struct.pack("<Q", len(note.text)) + note.text))
        elif note.type == UPDATED:
            self.losses, self.seen, self.step = self.losses + note.x, self.seen + 1, self.step + 1
            if self.step % self.epoch == 0 or self.step == self.steps:
                notify(f"step {self.step}: loss {self.losses / self.seen:.4g}")
                self.losses, self.seen = 0.0, 0
                if self.test:
                    self.notes += [Note(FETCH), Note(EVALUATE, WEIGHT, self.test, y=1)]
            self._advance()
        elif note.type == SCORE:
            accuracy = 100 * note.a / self.test
            notify(f"test loss {note.x / self.test:.4g}, accuracy {accuracy:.2f} %")
        elif note.type == INITIAL:
            self._advance()

    def _advance(self) -> None:
        more = self.step < self.steps
        self.notes.append(Note(STEP, self.step, self.batch, 1.0) if more else Note(END))
