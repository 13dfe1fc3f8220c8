"""Notices between the ranks' scripts: envelopes of point-to-point messages, and the progress of
collectives, from which a waiting rank learns why it is waiting."""

from __future__ import annotations

import collections
import contextlib
import itertools
import json
import struct
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from typing import Any, NamedTuple

from torch import Tensor

from .channel import COLLECT, COUNT, EXCHANGE, LAYOUT, POST, TRANSFER, Channel, size_of
from .work import Job, Lane

HEAD = struct.Struct("<II")  # the sender and length of a notice
SLOW_S = 1.0  # a rank that has waited this long looks for a cause
SILENT_S = 30.0  # time for the last data of a rank that exited without closing its groups


class Envelope(NamedTuple):
    sender: int
    number: int  # identifies the transfer
    size: int


class Progress(NamedTuple):
    calls: dict[int, str]  # the rank's latest collectives, by sequence number
    closed: bool


class Receive(NamedTuple):
    sender: int | None
    deliver: Callable[[Envelope], None]


class Mail:
    """The connection to the worker, and the notices that have arrived through it.

    A key identifies a group, and is the same on all its members.
    """

    def __init__(self, channel: Channel) -> None:
        self.channel = channel
        layout = channel.request(LAYOUT)
        numbers: tuple[int, ...] = struct.unpack(f"<{len(layout) // 4}I", layout)
        self.rank = numbers[0]
        self.hosts = numbers[1::2]  # for each rank, the first rank on its host
        self.shares = numbers[2::2]  # for each rank, whether it may share memory with this one
        self._uncounted_bytes = 0
        self._uncounted_s = 0.0
        self.progress: dict[tuple[int, int], Progress] = {}  # by key and rank
        self.exits: dict[int, float] = {}  # when each rank's script was found to have exited
        self.lost: set[int] = set()  # ranks without which the run continues
        self.exiting = False  # this script has failed, and waits for nothing
        # By kind of notice. Each gets the sender and the fields, and must not block.
        self.listeners: dict[str, Callable[..., None]] = {}
        self._lock = threading.Lock()
        self._envelopes: dict[tuple[int, int], list[Envelope]] = collections.defaultdict(list)
        self._receives: dict[tuple[int, int], list[Receive]] = collections.defaultdict(list)
        threading.Thread(target=self._listen, args=(channel.open(),), name="dstrain-mail",
                         daemon=True).start()

    def post(self, peer: int, *notice: object) -> None:
        self.channel.request(POST, json.dumps(notice).encode(), peer=peer)

    def announce(self, ranks: Iterable[int], *notice: object) -> None:
        """Posts to the others among these ranks, as far as they still exist."""
        for peer in set(ranks) - {self.rank}:
            with contextlib.suppress(OSError, RuntimeError):
                self.post(peer, *notice)

    def count(self, size: int, seconds: float, flush: bool = False) -> None:
        """Adds collectives that bypass the worker to its statistics."""
        with self._lock:
            size += self._uncounted_bytes
            seconds += self._uncounted_s
            flush = flush or size >= 1024 or seconds >= 0.01
            self._uncounted_bytes = 0 if flush else size
            self._uncounted_s = 0.0 if flush else seconds
        if flush:
            self.channel.notify(COUNT, size, int(seconds * 1e9))

    def _listen(self, channel: Channel) -> None:
        while True:
            try:
                data = channel.request(COLLECT)
                at = 0
            except (OSError, RuntimeError):  # the worker has ended the service
                return
            while at < len(data):
                sender, length = HEAD.unpack_from(data, at)
                at += HEAD.size + length
                self._take(sender, *(json.loads(data[at - length : at]) if length else ["exit"]))

    def _take(self, sender: int, kind: str, key: int = 0, *fields: Any) -> None:
        if kind in ("exit", "lost"):
            if kind == "lost":
                self.lost.add(sender)
            self.exits[sender] = time.monotonic()
        elif kind == "progress":
            self.progress[key, sender] = Progress(dict(fields[0]), fields[1])
        elif kind in self.listeners:
            self.listeners[kind](sender, key, *fields)
        else:
            with self._lock:
                self._envelopes[key, fields[0]].append(Envelope(sender, *fields[1:]))
                self._match((key, fields[0]))

    def _match(self, box: tuple[int, int]) -> None:
        """At most one pair can match, because every addition is followed by this call."""
        envelopes = self._envelopes[box]
        receives = self._receives[box]
        for receive, envelope in itertools.product(receives, envelopes):
            if receive.sender in (None, envelope.sender):
                receives.remove(receive)
                envelopes.remove(envelope)
                receive.deliver(envelope)
                break
        if not envelopes and not receives:
            del self._envelopes[box], self._receives[box]

    def expect(self, key: int, tag: int, receive: Receive) -> None:
        with self._lock:
            self._receives[key, tag].append(receive)
            self._match((key, tag))

    def cancel(self, key: int, tag: int, receive: Receive) -> bool:
        """Returns False if a message has already matched."""
        with self._lock:
            pending = receive in self._receives.get((key, tag), ())
            if pending:
                self._receives[key, tag].remove(receive)
            return pending


def name_ranks(ranks: Iterable[int]) -> str:
    names = [str(rank) for rank in ranks]
    return f"rank{'s' if len(names) > 1 else ''} {', '.join(names)}"


class Sequencer:
    """Numbers a group's collectives, and finds out why one does not finish.

    Ranks report their progress only when they have waited for a while, or when they close the
    group, so that the checks cost nothing otherwise.
    """

    def __init__(self, mail: Mail, key: int, ranks: Sequence[int]) -> None:
        self._mail = mail
        self._key = key
        self._peers = [rank for rank in ranks if rank != mail.rank]
        self._calls: collections.deque[tuple[int, str]] = collections.deque(maxlen=16)
        self._start = self._timeout = 0.0
        self._reported = False
        self.count = 0
        self.problem = ""  # ends the current collective

    def begin(self, call: str, timeout: float) -> None:
        self.count += 1
        self._calls.append((self.count, call))
        self._start = time.monotonic()
        self._timeout = timeout
        self._reported = False

    def report(self, closed: bool = False) -> None:
        self._reported = True
        for peer in self._peers:
            self._mail.post(peer, "progress", self._key, list(self._calls), closed)

    def tick(self) -> None:
        """Raises an exception if the current collective cannot finish."""
        now = time.monotonic()
        absent = []
        if self.problem or self._mail.exiting:
            raise RuntimeError(self.problem or "the script is exiting")
        self._mail.count(0, 0, flush=True)  # shows the worker that this rank is waiting
        if now - self._start < min(SLOW_S, self._timeout):
            return
        if not self._reported:
            self.report()
        for peer in (rank for rank in self._peers if rank not in self._mail.lost):
            calls, closed = self._mail.progress.get((self._key, peer), Progress({}, False))
            theirs = calls.get(self.count, self._calls[-1][1])
            if theirs != self._calls[-1][1]:
                raise RuntimeError(f"rank {peer} called {theirs} instead; all ranks must call the "
                                   "same collectives in the same order, with tensors of the same "
                                   "size and type")
            if max(calls, default=0) < self.count:
                absent.append(peer)
                if closed or now - max(self._mail.exits.get(peer, now), self._start) > SILENT_S:
                    raise RuntimeError(f"rank {peer} has closed the process group or exited "
                                       "without calling it")
        if now - self._start >= self._timeout:
            waiting = f"; {name_ranks(absent)} may not have called it" if absent else ""
            raise RuntimeError(f"the timeout of {self._timeout:g} s has passed{waiting}")


class Messages:
    """A group's send and recv. A send completes without waiting for the matching receive."""

    def __init__(self, mail: Mail, key: int, ranks: Sequence[int]) -> None:
        self._mail = mail
        self._key = key
        self._ranks = list(ranks)
        self._sends = Lane()
        self._receives = Lane()
        self._channels: dict[bool, Channel] = {}
        self._numbers = itertools.count(key + (1 << 39))  # apart from the group's collectives

    def transfer(self, sends: bool, peer: int, number: int, tensor: Tensor) -> None:
        """Needs no timeout: the other worker takes part without its script."""
        if sends not in self._channels:
            self._channels[sends] = self._mail.channel.open()
        channel = self._channels[sends]
        buffer = channel.reserve(size_of(tensor))
        if sends:
            buffer.put(0, tensor)
        channel.request(EXCHANGE, TRANSFER.pack(sends, peer, 0, size_of(tensor)), number=number)
        if not sends:
            buffer.get(0, tensor)

    def send(self, tensor: Tensor, member: int, tag: int) -> Job:
        peer = self._ranks[member]
        number = next(self._numbers)

        def action() -> None:
            self.transfer(True, peer, number, tensor)
            self._mail.post(peer, "envelope", self._key, tag, number, size_of(tensor))

        job = Job(action, [tensor])
        self._sends.submit(job)
        return job

    def receive(self, tensor: Tensor, member: int | None, tag: int, timeout: float,
                on_arrival: Callable[[], None] = lambda: None) -> Job:
        """As with gloo, the timeout applies to wait(), and the message may be shorter."""
        sender = None if member is None else self._ranks[member]
        senders = [r for r in self._ranks if r != self._mail.rank and sender in (None, r)]
        matched: list[Envelope] = []

        def action() -> None:
            on_arrival()
            peer, number, size = matched[0]
            if size == size_of(tensor):
                self.transfer(False, peer, number, tensor)
                return
            count, rest = divmod(size, tensor.element_size())
            if size > size_of(tensor) or rest or not tensor.is_contiguous():
                raise RuntimeError(f"recv failed: rank {peer} sent {size} bytes, but the tensor "
                                   f"has {size_of(tensor)}")
            self.transfer(False, peer, number, tensor.detach().view(-1)[:count])

        def deliver(envelope: Envelope) -> None:
            matched.append(envelope)
            job.source = self._ranks.index(envelope.sender)
            job.tick = None
            self._receives.submit(job)

        def tick(waited: float, limit: float | None) -> None:
            if waited >= (limit or timeout):
                why = f"sent nothing within the timeout of {limit or timeout:g} s"
            elif waited >= SLOW_S and all(rank in self._mail.exits for rank in senders):
                why = "closed the connection without sending"
            else:
                return
            if self._mail.cancel(self._key, tag, receive):
                job.tick = None
                job.fail(RuntimeError(f"recv failed: {name_ranks(senders)} {why}"))

        job = Job(action, [tensor])
        receive = Receive(sender, deliver)
        job.tick = tick
        self._mail.expect(self._key, tag, receive)
        return job

    def close(self) -> None:
        self._channels.clear()
