"""Single-process training, for a script that was started without dstrain."""

from __future__ import annotations

import collections
import math
import mmap
import os
import random
import struct
import threading
from typing import Any, cast

from .. import _messages as messages
from .._connection import BLOCKS, REPLICATED, SUMS, WEIGHT, Link, for_attach, notify


class Standalone:
    """Replaces the connection to the worker and replies to messages locally."""

    def __init__(self) -> None:
        self.lock = threading.RLock()
        self.replies: collections.deque[messages.Message] = collections.deque()
        self.batch = int(os.environ.get("DSTRAIN_BATCH", 64))
        self.epochs = int(os.environ.get("DSTRAIN_EPOCHS", 1))
        self.step = 0
        self.losses: list[float] = []  # of the current epoch
        self.order: list[int] = []  # the sample order of epoch `shuffled`
        self.shuffled = -1

    def receive(self) -> messages.Message:
        return self.replies.popleft()

    def expect(self, kind: type[messages.M]) -> messages.M:
        return cast("messages.M", self.receive())

    def join(self, about: dict[str, Any],
             kind: type[messages.Memory]) -> tuple[mmap.mmap, messages.Memory]:
        self.samples = about["samples"]
        self.test = about["test"]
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
        self.replies.append(messages.Mode(
            flags=REPLICATED | SUMS, steps_per_epoch=self.epoch if self.samples else self.steps,
            batch=self.batch))
        return self.memory, kind(block_floats=block, steps=self.steps)

    def send(self, message: messages.Message) -> None:
        if isinstance(message, messages.Order):
            step = message.first_step
            epoch, index = divmod(step, self.epoch)
            if epoch != self.shuffled:
                self.order = list(range(self.samples))
                self.shuffled = epoch
                if not self.ordered:
                    random.Random(epoch).shuffle(self.order)
            taken = self.order[index * self.batch : (index + 1) * self.batch]
            struct.pack_into(f"{1 + len(taken)}I", self.memory, self.order_offset,
                             len(taken), *taken)
            self.replies.append(messages.Ordered(first_step=step, steps=1))
        elif isinstance(message, messages.Ready) and message.offset == 0:
            gathered = struct.pack("<Q", len(message.text)) + message.text
            self.replies.append(messages.Summed(text=gathered))
        elif isinstance(message, messages.Updated):
            self.losses.append(message.mean_loss)
            self.step += 1
            if self.step % self.epoch == 0 or self.step == self.steps:
                notify(f"step {self.step}: loss {sum(self.losses) / len(self.losses):.4g}")
                self.losses.clear()
                if self.test:
                    self.replies += [messages.Fetch(),
                                     messages.Evaluate(WEIGHT, self.test, is_slice=True)]
            self._advance()
        elif isinstance(message, messages.Score):
            accuracy = 100 * message.correct / self.test
            notify(f"test loss {message.loss / self.test:.4g}, accuracy {accuracy:.2f} %")
        elif isinstance(message, messages.Initial):
            self._advance()

    def _advance(self) -> None:
        step = messages.Step(index=self.step, samples=self.batch, fraction=1.0)
        self.replies.append(step if self.step < self.steps else messages.End())


def find_worker() -> Link | Standalone:
    return for_attach() or Standalone()
