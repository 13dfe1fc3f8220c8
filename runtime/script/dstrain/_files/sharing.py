"""Shares the files in the working directory between hosts at barriers. See dstrain-group(7).

Each directory has a leader, the first of the ranks that use it. The leaders exchange their changes.
"""

from __future__ import annotations

import contextlib
import os
import posix  # os has the hooks
import socket
import time
from typing import Protocol, TypeVar

from .._group.messages import Mail, Receive
from . import hooks, transfer
from .directory import Entry, SharedDirectory
from .rules import Rules
from .watch import Watcher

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


class Files:
    """A rank's part in the sharing. `active` is the same on all ranks."""

    def __init__(self, mail: Mail) -> None:
        self._mail = mail
        self._root = os.path.realpath(os.environ.get("DSTRAIN_DIRECTORY", "."))
        self._is_copy = os.path.exists(os.path.join(self._root, ".dstrain-owned-work"))
        self._leaders: list[int] = []  # for each rank, from the first barrier on
        self._shared: SharedDirectory | None = None
        self._watcher: Watcher | None = None
        self._defers = True
        self._announced = False
        self.active = len(set(mail.hosts)) > 1
        if self.active and self._is_copy and mail.hosts[mail.rank] == mail.rank:
            self._watcher = self._watch()  # early, to see deletions

    def _watch(self) -> Watcher:
        return Watcher(self._root, Rules(self._mail.channel.open(), self._root), _start_time())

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

    def _start(self, gather: Gather) -> None:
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
            watcher = self._watcher or self._watch()
            watcher.polls |= not self._defers
            self._shared = SharedDirectory(self._mail, watcher, self._is_copy)
        if self.active:
            hooks.install([self._root, *sorted(set(roots) - {self._root}, reverse=True)])

    def offer(self, gather: Gather) -> None:
        """Announces the older checkpoints that a restart has given to only one host."""
        names = []
        with contextlib.suppress(OSError), open(f"{self._root}/.dstrain-offered", "rb") as file:
            names = [os.fsdecode(line) for line in file.read().splitlines()]
        if self.active and any(gather(bool(names))):
            self._start(gather)
            self._share(gather, self._shared.offer(names) if self._shared else [], replaces=False)

    def barrier(self, gather: Gather) -> None:
        """Returns when all ranks have called it, and can read the files that they wrote before."""
        if not self._leaders:
            self._start(gather)
        elif len(set(self._leaders)) < len(self._leaders):
            gather(None)  # a leader's neighbours must have finished writing
        self._share(gather, self._shared.announce() if self._shared else [], replaces=True)

    def _share(self, gather: Gather, own: list[Entry], replaces: bool) -> None:
        listings = gather(own) if self.active else []
        if not any(listings):
            return
        self._announced = True
        entries = [(owner, entry) for owner, listing in enumerate(listings)
                   for entry in map(Entry._make, listing or ()) if owner != self._mail.rank
                   and (replaces or not posix.access(f"{self._root}/{entry.name}", os.F_OK))]
        results = gather(self._shared.apply(entries, self._defers) if self._shared else None)
        if result := results[self._leaders[self._mail.rank]]:
            hooks.aliases, outdated = result
            hooks.outdated.update(outdated)

    def close(self) -> None:
        """A leader waits until no rank can need it, unless its script has failed."""
        if not self._announced:
            return
        mail = self._mail
        done = {mail.rank}
        self._announced = False
        with contextlib.suppress(OSError, RuntimeError):  # the worker has ended the service
            for leader in set(self._leaders) - done:
                mail.post(leader, "envelope", transfer.KEY, transfer.DONE, 0, 0)
            for peer in set(range(len(mail.hosts))) - done:
                mail.expect(transfer.KEY, transfer.DONE,
                            Receive(peer, lambda envelope: done.add(envelope.sender)))
            while self._shared and not mail.exiting and len({*done, *mail.exits}) < len(mail.hosts):
                time.sleep(0.02)
        if self._shared:
            self._shared.close()
