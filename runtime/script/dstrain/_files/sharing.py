"""Shares the files in the working directory between hosts at barriers. See dstrain-group(7).

Each directory has a keeper, the first of the ranks that use it. The keepers exchange their changes.
"""

from __future__ import annotations

import contextlib
import os
import posix  # os has the hooks
import socket
import time
from collections.abc import Callable
from typing import Any

from .._group.messages import Mail, Receive
from . import hooks, transfer
from .directory import Entry, Keeper
from .watch import Watcher, is_shareable

Gather = Callable[[Any], list[Any]]  # returns each rank's JSON value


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
        self._keepers: list[int] = []  # for each rank, from the first barrier on
        self._keeper: Keeper | None = None
        self._watcher: Watcher | None = None
        self._defers = True
        self._announced = False
        self.active = len(set(mail.hosts)) > 1
        if self.active and self._is_copy and mail.hosts[mail.rank] == mail.rank:
            self._watcher = Watcher(self._root, _start_time())  # early, to see deletions

    def _probe(self, gather: Gather, tokens: list[str]) -> list[int]:
        """Finds the ranks that see each other's files, as on NFS."""
        paths = [os.path.join(self._root, f".dstrain-probe-{token}") for token in tokens]
        with contextlib.suppress(OSError):
            open(paths[self._mail.rank], "x").close()
        try:
            gather(None)
            return gather(next(rank for rank, path in enumerate(paths) if os.path.exists(path)
                               or rank == self._mail.hosts[self._mail.rank]))
        finally:
            with contextlib.suppress(OSError):
                os.unlink(paths[self._mail.rank])

    def _start(self, gather: Gather) -> None:
        def filled(value: Any) -> list[Any]:  # a lost rank counts as sharing the first's directory
            values = gather(value)
            return [values[0] if entry is None else entry for entry in values]

        rank, status = self._mail.rank, os.stat(self._root)
        boot = ""
        with contextlib.suppress(OSError), open("/proc/sys/kernel/random/boot_id") as file:
            boot = file.read()
        identities, roots, tokens, switches = zip(*filled([
            f"{boot} {socket.gethostname()} {status.st_dev} {status.st_ino}", self._root,
            os.urandom(8).hex(), os.environ.get("DSTRAIN_SHARE_FILES")]))
        if len(set(identities)) > 1 and "0" not in switches:
            for first in self._probe(filled, list(tokens)):
                self._keepers.append(self._keepers[first] if first < len(self._keepers) else first)
        self.active = len(set(self._keepers)) > 1
        if self.active and self._keepers[rank] == rank:
            # Other hosts that use this directory cause no events, and cannot reach the keeper.
            self._defers = all(host == rank for host, keeper in zip(self._mail.hosts, self._keepers)
                               if keeper == rank)
            watcher = self._watcher or Watcher(self._root, _start_time())
            watcher.polls |= not self._defers
            self._keeper = Keeper(self._mail, self._root, self._is_copy, watcher)
        if self.active:
            hooks.install([self._root, *sorted(set(roots) - {self._root}, reverse=True)])

    def offer(self, gather: Gather) -> None:
        """Announces the older checkpoints that a restart has given to only one host."""
        names = []
        with contextlib.suppress(OSError), open(f"{self._root}/.dstrain-offered", "rb") as file:
            names = [os.fsdecode(line) for line in file.read().splitlines()]
        if self.active and any(gather(bool(names))):
            self._start(gather)
            self._share(gather, self._keeper.offer(names) if self._keeper else [], replaces=False)

    def barrier(self, gather: Gather) -> None:
        """Returns when all ranks have called it, and can read the files that they wrote before."""
        if not self._keepers:
            self._start(gather)
        elif len(set(self._keepers)) < len(self._keepers):
            gather(None)  # a keeper's neighbours must have finished writing
        self._share(gather, self._keeper.announce() if self._keeper else [], replaces=True)

    def _share(self, gather: Gather, own: list[Entry], replaces: bool) -> None:
        listings = gather(own) if self.active else []
        if not any(listings):
            return
        self._announced = True
        entries = [(owner, entry) for owner, listing in enumerate(listings)
                   for entry in map(Entry._make, listing or ()) if owner != self._mail.rank
                   and is_shareable(entry.name) and is_shareable(entry.target or entry.name)
                   and (replaces or not posix.access(f"{self._root}/{entry.name}", os.F_OK))]
        notes = gather(self._keeper and self._keeper.apply(entries, self._defers))
        hooks.aliases, outdated = notes[self._keepers[self._mail.rank]]
        hooks.outdated.update(outdated)

    def close(self) -> None:
        """A keeper waits until no rank can need it, unless its script has failed."""
        if not self._announced:
            return
        mail, done = self._mail, {self._mail.rank}
        self._announced = False
        with contextlib.suppress(OSError, RuntimeError):  # the worker has ended the service
            for keeper in set(self._keepers) - done:
                mail.post(keeper, "envelope", transfer.KEY, transfer.DONE, 0, 0)
            for peer in set(range(len(mail.hosts))) - done:
                mail.expect(transfer.KEY, transfer.DONE,
                            Receive(peer, lambda envelope: done.add(envelope.sender)))
            while self._keeper and not mail.exiting and len({*done, *mail.exits}) < len(mail.hosts):
                time.sleep(0.02)
        if self._keeper:
            self._keeper.close()
