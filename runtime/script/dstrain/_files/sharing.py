"""Shares the files in the working directory between hosts. See dstrain-group(7).

Each directory has a leader, the first of the ranks that use it. Before a rank starts a collective,
its leader announces the directory's changes, if there are any, and waits until all ranks have the
announcement. The collective itself therefore carries nothing. A leader applies announcements only
when one of its ranks finishes a collective or polls, because until then its host may be writing
the same files, as in a download.
"""

from __future__ import annotations

import collections
import contextlib
import itertools
import os
import posix  # os has the hooks
import queue
import select
import socket
import sys
import threading
import time
from collections.abc import Callable, Sequence
from typing import Any, Protocol, TypeVar

from .._group.channel import TICK_S
from .._group.messages import Mail, Receive
from .._patch import intercept
from . import hooks, mappings, transfer
from .directory import SharedDirectory
from .rules import Rules
from .versions import Entry
from .watch import Watcher

SCAN_SHARE = 0.02  # of the time that scans without inotify may take outside barriers,
SCAN_S = 1.0  # after this allowance

T = TypeVar("T")


class Gather(Protocol):
    def __call__(self, value: T, /) -> list[T | None]:
        """Returns each rank's JSON value, or None for a lost rank."""


def _gather_all(gather: Gather, value: T) -> list[T]:
    """A lost rank counts as sharing the first rank's directory."""
    values = gather(value)
    first = next(entry for entry in values if entry is not None)
    return [first if entry is None else entry for entry in values]


def _start_time() -> float:
    if "DSTRAIN_STARTED" in os.environ:
        return float(os.environ["DSTRAIN_STARTED"])
    with open("/proc/self/stat", "rb") as file:  # a model.script has no wrapper
        ticks = int(file.read().rpartition(b")")[2].split()[19])
    return time.time() - time.clock_gettime(time.CLOCK_BOOTTIME) + ticks / os.sysconf("SC_CLK_TCK")


def _signals_of(address: str) -> list[int]:
    """Returns no descriptors if the leader is on another host, or in another container."""
    with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as sock:
        sock.connect("\0" + address)
        sock.shutdown(socket.SHUT_WR)
        return socket.recv_fds(sock, 1, 2)[1]
    return []


def _is_readable(descriptors: Sequence[int]) -> bool:
    poll = select.poll()
    for descriptor in descriptors:
        poll.register(descriptor, select.POLLIN)
    return bool(poll.poll(0))


class Files:
    """A rank's part in the sharing. `active` is the same on all ranks."""

    def __init__(self, mail: Mail) -> None:
        self._mail = mail
        self._root = os.path.realpath(os.environ.get("DSTRAIN_DIRECTORY", "."))
        self._is_copy = os.path.exists(os.path.join(self._root, ".dstrain-owned-work"))
        self._leaders: list[int] = []  # for each rank
        self._shared: SharedDirectory | None = None
        self._watcher: Watcher | None = None
        self._defers = True
        self._announced = False
        self._has_failed = False
        self._is_behind = False  # an announcement has arrived since this rank last received
        self.is_eager = False  # NCCL carries collectives, whose end is not observable
        self._inbox: collections.deque[tuple[int, Entry]] = collections.deque()
        self._publishing = threading.Lock()
        self._receiving = threading.Lock()
        self._signals: list[int] = []  # one is readable while a change may be unannounced
        self._busy = os.pipe()  # the second signal, after inotify
        self._next_scan = self._next_poll = 0.0
        self._numbers = itertools.count()
        self._replies: dict[int, queue.SimpleQueue[tuple[int, Any]]] = {}
        # Each kind of request has a thread, so that none waits for a request behind it.
        self._requests: dict[str, queue.SimpleQueue[tuple[int, int]]] = {}
        mail.listeners.update(files=self._on_request, files_reply=self._on_reply)
        self.active = len(set(mail.hosts)) > 1

    def _probe(self, gather: Gather, tokens: list[str]) -> list[int]:
        """Finds the ranks that see each other's files, as on NFS."""
        paths = [os.path.join(self._root, f".dstrain-probe-{token}") for token in tokens]
        with contextlib.suppress(OSError):
            open(paths[self._mail.rank], "x").close()
        try:
            gather(None)
            first = next(rank for rank, path in enumerate(paths)
                         if os.path.exists(path) or rank == self._mail.hosts[self._mail.rank])
            return _gather_all(gather, first)
        finally:
            with contextlib.suppress(OSError):
                os.unlink(paths[self._mail.rank])

    def _find_leaders(self, gather: Gather) -> None:
        rank = self._mail.rank
        status = os.stat(self._root)
        boot = ""
        with contextlib.suppress(OSError), open("/proc/sys/kernel/random/boot_id") as file:
            boot = file.read()
        identities, roots, tokens, switches = zip(*_gather_all(gather, [
            f"{boot} {socket.gethostname()} {status.st_dev} {status.st_ino}", self._root,
            os.urandom(8).hex(), os.environ.get("DSTRAIN_SHARE_FILES", "")]))
        if len(set(identities)) > 1 and "0" not in switches:
            for first in self._probe(gather, list(tokens)):
                self._leaders.append(self._leaders[first] if first < len(self._leaders) else first)
        self.active = len(set(self._leaders)) > 1
        if self.active and self._leaders[rank] == rank:
            # Other hosts that use this directory cause no events, and cannot reach the leader.
            self._defers = all(host == rank for host, leader in zip(self._mail.hosts, self._leaders)
                               if leader == rank)
            rules = Rules(self._mail.channel.open(), self._root)
            self._watcher = Watcher(self._root, rules, _start_time())
            self._watcher.polls |= not self._defers
            self._shared = SharedDirectory(self._mail, self._watcher, self._is_copy)
            if not self._watcher.polls:
                self._shared.signals = [self._watcher.inotify, self._busy[0]]
        if self.active:
            hooks.install([self._root, *sorted(set(roots) - {self._root}, reverse=True)])

    def start(self, gather: Gather) -> None:
        """Acts as a barrier. Also announces the checkpoints that a restart gave to one host."""
        if self.active:
            self._find_leaders(gather)
        if not self.active:
            return
        names = []
        with contextlib.suppress(OSError), open(f"{self._root}/.dstrain-offered", "rb") as file:
            names = [os.fsdecode(line) for line in file.read().splitlines()]
        actions = {"publish": self._publish, "receive": self._receive, "poll": self._poll}
        for kind, action in actions.items():
            self._requests[kind] = queue.SimpleQueue()
            threading.Thread(target=self._serve, args=(kind, action), name=f"dstrain-{kind}",
                             daemon=True).start()
        offers = gather((self._shared.address, self._shared.offer(names)) if self._shared else None)
        for owner, offer in enumerate(offers):
            if offer and owner == self._leaders[self._mail.rank]:
                self._signals = _signals_of(offer[0])
            elif offer and self._shared:
                self._inbox.extend((owner, entry) for entry in map(Entry._make, offer[1])
                                   if not posix.access(f"{self._root}/{entry.name}", os.F_OK))
            if offer and offer[1]:
                self._announced = self._is_behind = True
        self.barrier(gather)
        hooks.on_poll = self._on_poll
        mappings.install()
        intercept((sys, "exit"), self._on_exit, aliases=False)

    def _ask(self, kind: str, peers: set[int], entries: Sequence[Entry] = ()) -> Any:
        """Sends a request to other ranks. Waits for those that live, and returns a reply."""
        number = next(self._numbers)
        replies = self._replies[number] = queue.SimpleQueue()
        waiting = set()
        reply = None
        for peer in peers - {self._mail.rank}:
            with contextlib.suppress(OSError, RuntimeError):  # a collective will report the loss
                self._mail.post(peer, "files", number, kind, entries)
                waiting.add(peer)
        while waiting.difference(self._mail.exits) and not self._mail.exiting:
            try:
                peer, reply = replies.get(timeout=TICK_S)
                waiting.remove(peer)
            except queue.Empty:
                self._mail.count(0, 0, flush=True)  # shows the worker that this rank is waiting
        del self._replies[number]
        return reply

    def _on_reply(self, sender: int, number: int, reply: object) -> None:
        if replies := self._replies.get(number):
            replies.put((sender, reply))

    def _on_request(self, sender: int, number: int, kind: str, entries: list[list[Any]]) -> None:
        if kind == "changes":
            self._inbox.extend((sender, Entry._make(entry)) for entry in entries)
            self._announced = self._is_behind = True
            if not self.is_eager:
                self._mail.announce([sender], "files_reply", number, None)
                return
            kind = "receive"
        self._requests[kind].put((sender, number))

    def _serve(self, kind: str, action: Callable[[], object]) -> None:
        while True:
            sender, number = self._requests[kind].get()
            with contextlib.suppress(OSError, RuntimeError):  # the worker has ended the service
                reply = None
                try:
                    reply = action()
                finally:
                    self._mail.announce([sender], "files_reply", number, reply)

    def _publish(self, at_barrier: bool = False) -> None:
        assert self._shared and self._watcher
        with self._publishing:
            start = time.monotonic()
            if self._watcher.polls and not at_barrier and start < self._next_scan:
                return
            if not _is_readable(self._busy[:1]):
                os.write(self._busy[1], b".")
            entries = self._shared.announce(at_barrier)
            self._next_scan = (max(self._next_scan, start - SCAN_S / SCAN_SHARE)
                               + (time.monotonic() - start) / SCAN_SHARE)
            if entries:
                self._announced = self._is_behind = True
                self._ask("changes", set(self._leaders), entries)
                # Only now would a leader's neighbours find the changes when they ask for them.
                self._ask("changes", set(range(len(self._leaders))).difference(self._leaders))
            if not self._watcher.polls:
                os.read(self._busy[0], 1)

    def publish(self) -> None:
        """Precedes a collective. Takes one system call if nothing has changed."""
        hooks.lookups.clear()
        mappings.touch_changed()
        if not self._signals or _is_readable(self._signals):
            if self._shared:
                self._publish()
            else:
                self._ask("publish", {self._leaders[self._mail.rank]})
        if self._shared:
            self._shared.round += 1

    def _receive(self) -> tuple[dict[str, str], dict[str, bool]]:
        with self._receiving:
            self._is_behind = False
            if self._shared:
                entries = [self._inbox.popleft() for _ in range(len(self._inbox))]
                self._shared.apply(entries, self._defers)
                hooks.aliases, hooks.conflicts = self._shared.view()
            elif view := self._ask("receive", {self._leaders[self._mail.rank]}):
                hooks.aliases, hooks.conflicts = view
            mappings.warn_if_stale()
            return hooks.aliases, hooks.conflicts

    def receive(self) -> None:
        """Follows a collective."""
        if self._is_behind or self._receiving.locked():
            self._receive()

    def _on_poll(self) -> None:
        """Must not block: the script may only be reading its data again."""
        is_script = not threading.current_thread().name.startswith("dstrain-")
        if is_script and time.monotonic() >= self._next_poll and self._requests["poll"].empty():
            self._next_poll = time.monotonic() + 2 * hooks.POLL_S
            self._requests["poll"].put((self._mail.rank, 0))

    def _poll(self) -> None:
        if self._shared:
            self._publish()  # or its own changes would seem to follow those that it receives
        self._ask("publish", set(self._leaders))
        self.receive()

    def barrier(self, gather: Gather) -> None:
        """Returns when all ranks have called it, and can read the files that they wrote before."""
        hooks.lookups.clear()
        mappings.touch_changed()
        if len(set(self._leaders)) < len(self._leaders):
            gather(None)  # a leader's neighbours must have finished writing
        if self._shared:
            self._publish(at_barrier=True)
            self._shared.round += 1
        if any(gather(self._is_behind)):
            self.receive()
            gather(None)  # no file changes while it is copied

    def _on_exit(self, call: Callable[[object], None], status: object = None) -> None:
        self._has_failed = bool(status)
        call(status)

    def close(self) -> None:
        """A leader waits until no rank can need it, unless its script has failed."""
        if not self.active or not self._leaders:
            return
        mail = self._mail
        mail.exiting |= self._has_failed
        done = {mail.rank}
        self.active = False
        hooks.on_poll = None
        with contextlib.suppress(OSError, RuntimeError):  # the worker has ended the service
            if not mail.exiting:
                self.publish()
            for leader in set(self._leaders) - done:
                mail.post(leader, "envelope", transfer.KEY, transfer.DONE, 0, 0)
            for peer in set(range(len(mail.hosts))) - done:
                mail.expect(transfer.KEY, transfer.DONE,
                            Receive(peer, lambda envelope: done.add(envelope.sender)))
            while self._shared and self._announced and not mail.exiting:
                if len({*done, *mail.exits}) == len(mail.hosts):
                    self._receiving.acquire()  # for good, so that no placeholder appears later
                    self._shared.apply(list(self._inbox), self._defers, is_last=True)
                    break
                time.sleep(0.02)
        if self._shared:
            self._shared.close()
