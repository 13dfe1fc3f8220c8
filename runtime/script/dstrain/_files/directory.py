"""Keeps a host's working directory up to date with the files that other hosts write.

Every file from another host begins as a placeholder, and most are replaced at once.
A file that changes all the time is muted: it stays a placeholder, so it needs no further
announcement until a host has read it.
"""

from __future__ import annotations

import collections
import contextlib
import os
import posix  # os has the hooks
import socket
import stat
import sys
import threading
import time
from collections.abc import Collection, Iterator
from typing import NamedTuple

from .. import _snapshot
from .._connection import notify, warn
from .._group.channel import adopt
from .._group.host import CREDENTIALS
from .._group.messages import Mail
from . import hooks, transfer
from .rules import HOLD, SKIP, Rule, Rules
from .versions import DEFERRED, DIRECTORY, FILE, GONE, LINK, LOG, Entry, differ, digest_of
from .watch import Change, Watcher, stamp

SMALL = 64 << 10  # bytes of a file that is copied at once
LARGE = 32 << 20  # bytes of a transfer that is logged
CHECKPOINTS = (b"PK\3\4", b"\x80")  # the first bytes that torch.save and pickle write
SEARCHED = 1 << 20  # larger files would delay collectives, so are searched only when they are sent
STREAK = 3  # a file is muted when it has changed in this many rounds,
STREAK_S = 10.0  # each within this time of the previous


class Streak(NamedTuple):
    length: int
    round: int
    time: float
    existed: bool  # before that round


def _open_for_writing() -> set[str]:
    paths = set()
    for folder in (f"/proc/{pid}/fd/" for pid in posix.listdir("/proc") if pid.isdigit()):
        with contextlib.suppress(OSError):
            for number in posix.listdir(folder):
                with contextlib.suppress(OSError):
                    if posix.lstat(folder + number).st_mode & stat.S_IWUSR:
                        paths.add(posix.readlink(folder + number))
    return paths


def _is_inside(name: str) -> bool:
    return {"", ".", ".."}.isdisjoint(name.split("/"))


class SharedDirectory:
    """Keeps one directory up to date. Other threads fetch files for readers, and serve hosts."""

    def __init__(self, mail: Mail, watcher: Watcher, is_copy: bool) -> None:
        self._root = watcher.root
        self._rank = mail.rank
        self._watcher = watcher
        self._is_copy = is_copy
        self._port = transfer.Port(mail)
        self._search = Rules(mail.channel.open(), self._root)  # may be busy with a large file
        self.address = f"dstrain-files-{os.urandom(16).hex()}"
        self._temporary = os.path.join(self._root, "." + self.address)
        self._lock = threading.Lock()
        self._written: set[str] = set()  # by this host
        self._offered: set[str] = set()  # served like those, but other hosts may replace them
        # By name and owner, the versions that no other supersedes.
        self._versions: dict[str, dict[int, Entry]] = collections.defaultdict(dict)
        self._conflicts: dict[str, bool] = {}  # see hooks.conflicts
        self._serial = 0
        self.round = 0  # number of the leader's collectives
        self._streaks: dict[str, Streak] = {}
        self._muted: set[str] = set()
        self._postponed: dict[str, Change] = {}  # changes of muted files, for the next barrier
        self.signals: list[int] = []  # descriptors for the host's other ranks; see Files
        self._withheld: set[str] = set()  # secrets that have caused a warning
        self._placed: dict[str, int | None] = {}  # the stamps of what came from other hosts
        self._pending: dict[str, tuple[int, Entry]] = {}  # the owners of placeholders
        self._aside: dict[str, str] = {}  # names that are used instead of those of the user's files
        listener = socket.socket(socket.AF_UNIX)
        adopt(listener, ticks=False)
        listener.bind("\0" + self.address)
        listener.listen(socket.SOMAXCONN)
        threading.Thread(target=self._serve_readers, args=(listener,), name="dstrain-fetch",
                         daemon=True).start()
        threading.Thread(target=transfer.serve, args=(transfer.Port(mail), self._send),
                         name="dstrain-serve", daemon=True).start()

    def _path(self, name: str) -> str:
        return os.path.join(self._root, self._aside.get(name, name))

    def _send(self, stream: transfer.Stream, name: str, patient: bool) -> transfer.Result:
        def refusal() -> str:
            rule = self._search.classify([name], sys.maxsize)[name]
            if rule.secret:
                return f"it is secret ({rule.secret})"
            return "its directory is no longer shared" if rule.action == SKIP else ""

        if name not in self._written and name not in self._offered:
            return None
        self._muted.discard(name)
        self._postponed.pop(name, None)
        return transfer.send(stream, self._path(name), self._watcher.known(name), patient, refusal)

    def _classify(self, names: Collection[str]) -> dict[str, Rule]:
        """Warns of secrets, and omits the other skipped names."""
        rules = self._watcher.rules.classify(names, SEARCHED, requested=self._is_copy)
        for name, rule in rules.items():
            if rule.secret and name not in self._withheld:
                self._withheld.add(name)
                warn(f"not sharing '{name}' with other hosts, because it is secret "
                     f"({rule.secret}); if other ranks need it, broadcast its contents")
        return {name: rule for name, rule in rules.items() if rule.action != SKIP or rule.secret}

    def _defers(self, name: str, size: int, rewritten: bool, is_held: bool) -> bool:
        """Checkpoints and logs are rarely read, and only through functions that have hooks. The
        user's settings leave this machine only if the script reads them."""
        start = b""
        with contextlib.suppress(OSError), open(posix.open(self._path(name), 0), "rb") as file:
            start = file.read(16)
        if not self._is_copy and (is_held or rewritten or start.startswith(b"-----BEGIN")):
            return True
        return size > SMALL and (rewritten or name.endswith(".safetensors")
                                 or start.startswith(CHECKPOINTS))

    def _describe(self, name: str, change: Change, rule: Rule) -> Entry | None:
        status = change.status
        if _snapshot.current and _snapshot.current.find(self._path(name)):
            return None  # the user has edited the code
        if not status:
            return Entry(name, GONE)
        if stat.S_ISDIR(status.st_mode):
            return Entry(name, DIRECTORY, 0, status.st_mtime_ns)
        if stat.S_ISREG(status.st_mode):
            defers = self._defers(name, status.st_size, change.existed, rule.action == HOLD)
            return Entry(name, DEFERRED if defers else FILE, status.st_size, status.st_mtime_ns)
        parent = os.path.dirname(self._path(name))
        target = hooks.link_target(self._path(name))
        target = target and os.path.relpath(os.path.join(parent, target), self._root)
        return Entry(name, LINK, 0, status.st_mtime_ns, target) if _is_inside(target) else None

    def offer(self, names: list[str]) -> list[Entry]:
        """Only names that the watcher knows are inside the directory."""
        rules = self._classify([name for name in names if self._watcher.known(name)])
        self._offered = set(rules)
        entries = (self._describe(name, Change(self._watcher.status(name), existed=True), rule)
                   for name, rule in rules.items() if not rule.secret)
        return [entry for entry in entries if entry]

    def _count(self, name: str, change: Change) -> Streak:
        now = time.monotonic()
        last = self._streaks.get(name, Streak(0, -1, now, existed=False))
        if last.round != self.round:
            length = last.length + 1 if now - last.time < STREAK_S else 1
            self._streaks[name] = Streak(length, self.round, now, change.existed)
        return self._streaks[name]

    def _record(self, entry: Entry, mutes: bool) -> Entry:
        """Completes the entry of a change by this host."""
        name = entry.name
        path = self._path(name)
        versions = self._versions[name]
        is_edit = hooks.edits.pop(path, None)
        has_grown = any(other.size < entry.size for other in versions.values())
        own = versions.pop(self._rank, entry)
        bases = dict(own.bases)
        if entry.kind == GONE or is_edit is False or path not in self._conflicts:
            for owner, other in versions.items():
                bases.update({**other.bases, str(owner): other.serial})
            versions.clear()
            self._conflicts.pop(path, None)
        entry = entry._replace(serial=self._serial, bases=bases,
                               extends=has_grown and bool(is_edit),
                               is_edit=own.is_edit if is_edit is None else is_edit)
        if entry.kind > LINK and mutes:
            self._muted.add(name)
            entry = entry._replace(kind=DEFERRED)
        elif entry.kind > LINK:
            is_exact = bool(bases) or entry.is_edit
            entry = entry._replace(digest=digest_of(path, is_exact and not LOG.search(name)))
        if entry.kind > DIRECTORY:
            versions[self._rank] = entry
        return entry

    def _unmuted_changes(self, at_barrier: bool) -> dict[str, Change]:
        changes = self._watcher.changes()
        if at_barrier:
            return {**self._postponed, **changes}
        for name in self._muted.intersection(changes):
            if stamp(changes[name].status):
                self._postponed[name] = changes.pop(name)
        return changes

    def announce(self, at_barrier: bool = True) -> list[Entry]:
        with self._lock:
            changes = self._unmuted_changes(at_barrier)
            rules = self._classify(changes)
            self._serial += 1
            moved = [name for name in rules if hooks.is_placeholder(self._path(name))
                     and name not in self._pending]
            entries = []
            for name, rule in rules.items():
                change = changes[name]
                self._muted.discard(name)
                self._postponed.pop(name, None)
                if name in self._aside:
                    self._remove(name)
                self._placed.pop(name, None)
                if self._pending.pop(name, None) and moved and not change.status:
                    continue  # another program moved the placeholder; the only copy must stay
                streak = self._count(name, change)
                entry = self._describe(name, Change(change.status, streak.existed), rule)
                if entry and entry.kind > DIRECTORY:
                    self._written.add(name)
                else:
                    self._written.discard(name)
                if entry and not rule.secret:
                    entries.append(self._record(entry, streak.length >= STREAK and not at_barrier))
                if name in self._muted:
                    self._postponed[name] = change
            return entries

    @contextlib.contextmanager
    def _changing(self, name: str, time_ns: int = 0) -> Iterator[str]:
        """Yields a name's path. Scripts sort checkpoints by the times of their directories, so the
        parent gets the time that it would have on a shared file system."""
        parent = os.path.dirname(self._path(name))
        latest = max(posix.stat(parent).st_mtime_ns, time_ns)
        yield self._path(name)
        transfer.set_time(parent, latest)
        if name not in self._aside:
            self._watcher.accept(name)
        self._placed[name] = stamp(self._watcher.status(self._aside.get(name, name)))

    def _is_placed(self, name: str) -> bool:
        return self._placed.get(name, -1) == stamp(self._watcher.status(self._path(name)))

    def _remove(self, name: str) -> None:
        with contextlib.suppress(OSError), self._changing(name) as path:
            (posix.rmdir if stamp(self._watcher.status(path)) == 0 else posix.unlink)(path)
        self._disown(name)
        self._aside.pop(name, None)

    def _disown(self, name: str) -> None:
        self._written.discard(name)
        self._muted.discard(name)
        for table in self._pending, self._postponed, self._streaks:
            table.pop(name, None)

    def _make_directory(self, name: str, time_ns: int) -> None:
        """Fails at a symbolic link, which might lead out of the working directory."""
        if name:
            self._make_directory(os.path.dirname(name), time_ns)
        if stamp(self._watcher.status(name)) != 0:
            with self._changing(name, time_ns) as path:
                posix.mkdir(path)
                transfer.set_time(path, time_ns)

    def _place(self, owner: int, entry: Entry) -> None:
        name = entry.name
        parent, base = os.path.split(name)
        self._make_directory(parent, entry.time_ns)
        if (not self._is_copy and self._watcher.status(name) and name not in self._aside
                and not self._is_placed(name) and not hooks.is_placeholder(self._path(name))):
            self._aside[name] = os.path.join(parent, ".dstrain-shared-" + base)
            warn(f"not replacing your file '{name}' with the one that rank {owner} wrote; the "
                 f"script reads '{self._aside[name]}' instead")
        target = (os.path.relpath(self._path(entry.target), self._path(parent))
                  if entry.kind == LINK else hooks.PLACEHOLDER + self.address)
        with self._changing(name, entry.time_ns) as path:
            with contextlib.suppress(FileNotFoundError):
                posix.unlink(self._temporary)
            posix.symlink(target, self._temporary)
            if entry.kind == LINK:
                transfer.set_time(self._temporary, entry.time_ns)
                self._list_received(name)
            posix.rename(self._temporary, path)
        self._disown(name)
        if entry.kind != LINK:
            self._pending[name] = owner, entry

    def _is_changed(self, name: str) -> bool:
        """Returns whether a file has a change that this host has not yet examined."""
        return stamp(self._watcher.status(name)) not in (None, self._watcher.known(name))

    def _delete(self, name: str) -> None:
        """Only names that the watcher knows are free of symbolic links."""
        if name in self._aside or (self._watcher.known(name) is not None
                                   and (self._is_copy or self._is_placed(name))):
            self._remove(name)

    def _permitted(self, entries: list[tuple[int, Entry]]) -> list[tuple[int, Entry]]:
        """Keeps other hosts out of skipped directories, and inside the working directory."""
        names = {name for _, e in entries for name in (e.name, e.target) if _is_inside(name)}
        names -= self._watcher.rules.skipped(names)
        return [(owner, e) for owner, e in entries if {e.name, e.target or e.name} <= names]

    def _merge(self, owner: int, entry: Entry) -> None:
        versions = self._versions[entry.name]
        for rank, other in list(versions.items()):
            if rank == self._rank and entry.supersedes(rank, other):
                self._muted.discard(entry.name)
                if not self._is_changed(entry.name):
                    del versions[rank]
            elif rank == owner or entry.supersedes(rank, other):
                del versions[rank]
        if entry.kind > DIRECTORY:
            versions[owner] = entry

    def _settle(self, name: str, in_use: set[str]) -> tuple[int, Entry] | None:
        """Records whether a file has a conflict. Returns the version to place, if any."""
        path = os.path.join(self._root, name)
        versions = self._versions[name]
        owner = min(versions)
        entry = versions[owner]
        is_edit = any(version.is_edit for version in versions.values())
        if differ(versions.values()):
            self._conflicts[path] = is_edit
        if self._rank in versions:
            return None
        is_changed = self._is_changed(name)
        if is_changed or name in self._written or path in in_use:
            is_exact = bool(entry.bases) or entry.is_edit
            if entry.digest and entry.digest == digest_of(path, is_exact):
                return None
            if is_changed or path in in_use or (is_edit and not self._is_copy):
                self._conflicts[path] = is_edit or not is_changed
                return None
        return owner, entry

    def view(self) -> tuple[dict[str, str], dict[str, bool]]:
        """Returns hooks.aliases and hooks.conflicts."""
        with self._lock:
            aliases = {os.path.join(self._root, name): self._path(name) for name in self._aside}
            return aliases, dict(self._conflicts)

    def apply(self, entries: list[tuple[int, Entry]], defers: bool, is_last: bool = False) -> None:
        """Takes the changes of other hosts, in order. With `is_last`, only deletes."""
        entries = self._permitted(entries)
        with self._lock:
            for owner, entry in entries:
                self._merge(owner, entry)
                self._conflicts.pop(os.path.join(self._root, entry.name), None)
            latest = sorted({entry.name: (owner, entry) for owner, entry in entries}.items())
            for name in sorted({e.name for _, e in entries if e.kind == GONE}, reverse=True):
                if self._rank not in self._versions[name] and not self._is_changed(name):
                    self._delete(name)
            if is_last:
                return
            wanted: dict[int, list[str]] = collections.defaultdict(list)
            replaces = any(e.kind > DIRECTORY and posix.access(self._path(name), os.F_OK)
                           and self._rank not in self._versions[name] for name, (_, e) in latest)
            in_use = _open_for_writing() if replaces else set()
            for name, (owner, entry) in latest:
                try:
                    if entry.kind == DIRECTORY:
                        self._make_directory(name, entry.time_ns)
                    elif self._versions[name] and (chosen := self._settle(name, in_use)):
                        source, version = chosen
                        self._place(source, version)
                        if version.kind == FILE or (version.kind == DEFERRED and not defers):
                            wanted[source].append(name)
                except OSError as error:
                    warn(f"cannot provide '{name}', which rank {owner} wrote: {error}")
            for owner, names in wanted.items():
                self._fetch(owner, names, patient=not defers)  # a reader will learn of failures

    def _fetch(self, owner: int, names: list[str], patient: bool) -> str:
        """Replaces placeholders. Returns the reason for a failure, or ""."""
        size = sum(self._pending[name][1].size for name in names)
        problem = ""
        if size >= LARGE:
            what = f"'{names[0]}'" if len(names) == 1 else f"{len(names)} files"
            notify(f"copying {what} ({size >> 20} MiB) from rank {owner}")
        try:
            results = transfer.fetch(self._port, owner, names, self._temporary, patient)
            for name, result in zip(names, results):
                if isinstance(result, str):
                    problem = result
                elif not self._is_placed(name):  # the script has overwritten it meanwhile
                    del self._pending[name]
                elif result:
                    self._install(name)
                else:
                    self._remove(name)
                    if patient:
                        notify(f"rank {owner} deleted or renamed '{name}' before it was copied")
        except (OSError, RuntimeError) as error:
            problem = str(error)
        with contextlib.suppress(OSError):
            posix.unlink(self._temporary)
        return problem

    def _list_received(self, name: str) -> None:
        """The list of received files tells the collector of outputs who wrote them."""
        time_ns = posix.lstat(self._temporary).st_mtime_ns
        flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND
        with open(posix.open(self._path(".dstrain-received"), flags, 0o600), "wb") as received:
            received.write(os.fsencode(f"{time_ns} {name}\n"))

    def _install(self, name: str) -> None:
        self._list_received(name)
        with self._changing(name) as path:
            posix.rename(self._temporary, path)
        del self._pending[name]

    def _provide(self, path: str) -> str:
        name = os.path.relpath(path, self._root)
        with self._lock:
            name = next((key for key, aside in self._aside.items() if aside == name), name)
            for _ in range(3):
                if name not in self._pending:
                    return "another program has moved it"
                problem = self._fetch(self._pending[name][0], [name], patient=True)
                if problem != transfer.CHANGING:
                    break
            return problem

    def _serve_readers(self, listener: socket.socket) -> None:
        """Fetches files for the hooks of any process on this host. An empty path requests the
        signals."""
        while True:
            with contextlib.suppress(OSError), listener.accept()[0] as sock:
                peer = sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, CREDENTIALS.size)
                if CREDENTIALS.unpack(peer)[1] == os.geteuid():
                    sock.settimeout(None)
                    path = os.fsdecode(sock.recv(8192, socket.MSG_WAITALL))
                    if not path:
                        socket.send_fds(sock, [b"."], self.signals)
                        continue
                    sock.sendall(self._provide(path).encode(errors="replace"), socket.MSG_NOSIGNAL)

    def close(self) -> None:
        """Takes no lock, because an interrupted reader may have left a transfer running."""
        for name in {*self._pending, *self._aside}:
            if self._is_placed(name):
                self._remove(name)
        with contextlib.suppress(OSError):
            posix.unlink(self._temporary)
