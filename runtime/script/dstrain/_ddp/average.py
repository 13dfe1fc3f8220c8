"""Averages the ranks' weights when any rank asks for it, whatever the others are doing.

The other ranks answer from a background thread, because they may be training, waiting for an
exchange, or inside one of the script's collectives. Each answers once it has completed the step
after which the request was made, so an average lacks no earlier step. All ranks that ask after the
same step get the same average.
"""

from __future__ import annotations

import contextlib
import itertools
import math
import threading
import time
from collections.abc import Callable, Iterator

import torch
from torch import Tensor

from .._group import process_group
from .._group.work import pool
from .broadcast import fingerprint
from .exchange import Exchange
from .memory import spooled
from .replica import Tensors
from .status import STOP_URGENT, Mode
from .stop import has_handler
from .sums import Sums

END = 1 << 62  # a step that follows all others
SMALL = 4096  # elements of a tensor that is always averaged exactly
# Elements are averaged in BATCHES, within these sizes. A batch needs about five temporary copies.
BATCHES, SHORTEST, LONGEST = 64, 1 << 20, 1 << 23
# A quantised pass errs by about 1.5 % of the distance that it covers. Another follows if that is
# more than a tenth of a rank's remaining distance from the average.
FARTHEST, PASSES = 6, 3
POLL_S = 0.25
SILENT_S = 10.0  # after which a rank that may never reach the requested step answers anyway
LAST_STEPS = 2  # that a script typically takes after its signal handler has set a flag
STOP_S = 2.0  # longest wait once the grace period of a stop is running out


def is_finite(tensor: Tensor) -> bool:
    """Needs no temporary of the tensor's size, unlike isfinite."""
    return not tensor.numel() or math.isfinite(float(tensor.max()) - float(tensor.min()))


class Averages:
    """Computes averages in `means`: of all tensors, or only of the running statistics while the
    ranks apply the same updates. `read` copies this rank's weights into tensors like those, and
    returns False if they should not count."""

    def __init__(self, exchange: Exchange, tensors: Tensors,
                 read: Callable[[list[Tensor]], bool]) -> None:
        self.shapes = tensors.shapes()
        self._statistics = len(tensors.statistics)
        self.means: list[Tensor] = []
        self._equal = True  # the ranks apply the same updates
        self._origin: tuple[int, list[Tensor]] = -1, []  # the last step of that, and its weights
        self._exchange = exchange
        self._mode = exchange.mode
        self._read = read
        self._sums = {quantises: Sums(quantises) for quantises in (False, True)}
        self._stop_by = math.inf
        self._group = process_group.private_group(exchange.ranks)
        self._mail = process_group.mail()
        self._index = self._group.ranks.index(self._mail.rank)
        self._changed = threading.Condition()  # guards the members below
        self.steps = 0
        self.differing: list[int] = []  # tensors that the ranks did not all have alike
        self.averaged: list[int] = []  # each rank's steps in the average; empty while it is invalid
        self.used = False  # the script has asked for an average on some rank
        self.problem = ""
        self._stepped = time.monotonic()
        self._step: int | None = None  # after which the ranks asked for it
        self._wanted: int | None = None
        self._asked: dict[int, int] = {}  # the earliest step that others want, by round
        self._rounds = 0
        self._running = self._closed = False
        self._final = False  # a rank has left, so there will be no later average
        self._mail.listeners.update(average=self._take_request, left=self._take_departure)

    def _take_request(self, _: int, number: int, step: int) -> None:
        with self._changed:
            self._asked[number] = min(step, self._asked.get(number, END))
            self._wake()

    def _take_departure(self, *_: int) -> None:
        with self._changed:
            self._final = True
            self._changed.notify_all()

    def _wake(self) -> None:
        self._changed.notify_all()
        if not self._running and not self._closed and not self._mail.exiting:
            self._running = True
            pool.start(self._serve)

    def note_setting(self) -> None:
        """Keeps the last common weights, from which the next quantised average starts."""
        if (self._equal and not self._exchange.sums() and self._mode & Mode.COMPRESSES
                and not self._mode & Mode.ASYNCHRONOUS and not self._exchange.suspended):
            copies = spooled(self.shapes)
            if self._read(copies):
                self._origin = self.steps, copies
        self._equal = self._exchange.keeps_equal()

    def end_step(self) -> None:
        self.note_setting()
        with self._changed:
            self.steps += 1
            self._stepped = time.monotonic()
            self._changed.notify_all()

    def _has(self, step: int) -> bool:
        return bool(self.averaged) and (self._step == step or self._final)

    def _gives_up(self) -> bool:
        if self._exchange.status.stop == STOP_URGENT:
            self._stop_by = min(self._stop_by, time.monotonic() + STOP_S)
        return time.monotonic() > self._stop_by

    @contextlib.contextmanager
    def current(self, step: int | None = None) -> Iterator[bool]:
        """Waits for the average after this rank's latest step, and keeps it valid. Yields False if
        there is none."""
        with self._changed:
            self.used |= step is None
            step = self.steps if step is None else step
            try:
                while not self._has(step) and not self._closed and not self._gives_up():
                    if self._wanted is None:
                        self._wanted = step
                        self._wake()
                    self._changed.wait(POLL_S)
            finally:
                self._wanted = None
            yield self._has(step)

    def leave(self) -> bool:
        """Takes part in the last average, which other ranks may still need. Returns True if
        there is one."""
        last = self.steps
        if self._mode & Mode.ASYNCHRONOUS:
            process_group.close_groups()  # or a rank could wait in one until this one has left
            last = END
        with self.current(last) as known:
            self._final |= known
            self._mail.exiting |= not known  # ends a round that is under way
        if known:
            self._mail.announce(self._group.ranks, "left")
        self.close()
        return known

    def close(self) -> None:
        with self._changed:
            self._closed = True
            self._changed.notify_all()
        self._group.shutdown()

    # The background thread.

    def _serve(self) -> None:
        try:
            while (step := self._await_round()) is not None:
                self._take_part(step)
        except (OSError, RuntimeError) as error:
            with self._changed:
                self.problem = str(error)
                self._closed = True
                self._changed.notify_all()

    def _may_finish(self, steps: int) -> bool:
        """Returns whether the script may still take so many steps, although the run is stopping."""
        return has_handler() and steps <= LAST_STEPS and self._exchange.status.stop != STOP_URGENT

    def _await_round(self) -> int | None:
        """Returns the step that this rank wants or else END, or None if nobody wants any."""
        steps, since = self.steps, time.monotonic()
        with self._changed:
            while not self._closed and not self._mail.exiting:
                if self._wanted is not None and not self._has(self._wanted):
                    return self._wanted
                if self._rounds not in self._asked:
                    break
                # A step stays open if the script skips its update.
                stops = self._exchange.status.is_stopping()
                if self.steps != steps or not (self._mode & Mode.ASYNCHRONOUS or stops
                                               or self._exchange.steps.is_open):
                    steps, since = self.steps, time.monotonic()
                missing = self._asked[self._rounds] - self.steps
                if (missing <= 0 or (stops and not self._may_finish(missing))
                        or time.monotonic() > since + SILENT_S):
                    return END
                self._changed.wait(POLL_S)
            self._running = False
            return None

    def _gather(self, *numbers: int) -> list[list[int]]:
        """Returns each number of all ranks."""
        own = torch.tensor(numbers, dtype=torch.int64, device="cpu")
        table = own.new_empty(len(self._group.ranks), len(own))
        self._group.allgather([list(table)], [own]).wait()
        return table.t().tolist()

    def _take_part(self, wanted: int) -> None:
        """A round serves the earliest request. Ranks that want a later step ask again."""
        if wanted != END:
            for peer in set(self._group.ranks) - {self._mail.rank}:
                self._mail.post(peer, "average", self._rounds, wanted)
        since, origin = self._origin
        wants, steps, used, equal, origins = self._gather(wanted, self.steps, self.used,
                                                          self._equal, since)
        if steps != self.averaged:
            with self._changed:
                self.averaged = []
            shapes = self.shapes[: self._statistics] if all(equal) else self.shapes
            if origin and set(origins) == {since}:
                self.means = origin
                self._origin = -1, []
            if len(self.means) != len(shapes):
                self.means = spooled(shapes)
            self._average(spooled(shapes))
        with self._changed:
            self._asked.pop(self._rounds, None)
            self._rounds += 1
            self.averaged = steps
            self.used |= any(used)
            self._step = min(wants) if min(wants) in (END, steps[self._index]) else None
            self._changed.notify_all()

    def _alike(self, own: list[Tensor]) -> set[int]:
        """Returns the tensors that all ranks have alike. The first elements rule out most."""
        alike = list(range(len(own)))
        for end in SMALL, None:
            if alike:
                columns = self._gather(*(fingerprint(own[i].view(-1)[:end], 0)[0] for i in alike))
                alike = [i for i, column in zip(alike, columns) if len(set(column)) == 1]
        return set(alike)

    def _average(self, own: list[Tensor]) -> None:
        idle_us = int(1e6 * (time.monotonic() - self._stepped))
        all_idle_us, all_count = self._gather(idle_us, self._read(own))
        members = [i for i, counted in enumerate(all_count) if counted or not any(all_count)]
        if self._mode & Mode.SERVED:  # the last rank to fetch the weights has all updates
            members = [min(members, key=all_idle_us.__getitem__)]
        alike = self._alike(own)
        self.differing = [i for i in range(len(own)) if i not in alike]
        size = min(max(sum(map(torch.numel, own)) // BATCHES, SHORTEST), LONGEST)
        batches: dict[tuple[bool, int], list[tuple[Tensor, Tensor]]] = {}
        start = 0
        for i, (mean, tensor) in enumerate(zip(self.means, own)):
            if i in alike:
                mean.copy_(tensor)
                continue
            quantises = bool(self._mode & Mode.COMPRESSES) and mean.numel() > SMALL
            if not quantises or not is_finite(mean):
                mean.zero_()
            for pair in zip(mean.view(-1).split(size // 4), tensor.view(-1).split(size // 4)):
                is_small = mean.numel() <= SMALL
                batches.setdefault((quantises, 0 if is_small else start // size), []).append(pair)
                start += len(pair[0])
        for _attempt in range(PASSES):
            again = [self._approach(pairs, members, self._sums[quantises])
                     for (quantises, _), pairs in batches.items()]
            if not any(quantises for quantises, _ in batches):
                break
            batches = dict(itertools.compress(batches.items(), map(any, self._gather(*again))))

    def _approach(self, pairs: list[tuple[Tensor, Tensor]], members: list[int], sums: Sums) -> bool:
        """Moves vectors that all ranks share, such as the previous average, by the mean of their
        differences from the weights of `members`. Returns True if another pass is needed."""
        counts = [len(mean) for mean, _ in pairs]
        total = pairs[0][0].new_empty(sum(counts))

        def subtract() -> float:
            for (mean, tensor), part in zip(pairs, total.split(counts)):
                torch.sub(tensor, mean, out=part)
            return float((total if self._index in members else total.zero_()).norm())

        distance = subtract()
        sums.start(self._group, total).wait()
        for (mean, _), part in zip(pairs, total.div_(len(members)).split(counts)):
            mean += part
        return sums.quantises and distance > FARTHEST * subtract()
