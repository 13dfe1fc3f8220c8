"""Keeps a host's working directory up to date with the files that other hosts write.

Every file from another host begins as a placeholder, and most are replaced during the barrier.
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
from collections.abc import Collection, Iterator
from typing import NamedTuple

from .. import _snapshot
from .._connection import notify, warn
from .._group.channel import adopt
from .._group.host import CREDENTIALS
from .._group.messages import Mail
from . import hooks, transfer
from .rules import HOLD, SKIP, Rule, Rules
from .watch import Change, Watcher, stamp

SMALL = 64 << 10  # bytes of a file that is always copied at the barrier
LARGE = 32 << 20  # bytes of a transfer that is logged
CHECKPOINTS = (b"PK\3\4", b"\x80")  # the first bytes that torch.save and pickle write
SEARCHED = 1 << 20  # larger files would delay each barrier, so are searched only when they are sent
GONE, DIRECTORY, LINK, FILE, DEFERRED = range(5)


class Entry(NamedTuple):
    """A change, as announced to the other hosts."""

    name: str
    kind: int
    size: int = 0
    time_ns: int = 0
    target: str = ""


def _open_for_writing() -> set[str]:
    paths = set()
    for link in (f"/proc/self/fd/{number}" for number in posix.listdir("/proc/self/fd")):
        with contextlib.suppress(OSError):
            if posix.lstat(link).st_mode & stat.S_IWUSR:
                paths.add(posix.readlink(link))
    return paths


def _is_inside(name: str) -> bool:
    return {"", ".", ".."}.isdisjoint(name.split("/"))


class SharedDirectory:
    """Keeps one directory up to date. Other threads fetch files for readers, and serve hosts."""

    def __init__(self, mail: Mail, watcher: Watcher, is_copy: bool) -> None:
        self._root = watcher.root
        self._watcher = watcher
        self._is_copy = is_copy
        self._port = transfer.Port(mail)
        self._search = Rules(mail.channel.open(), self._root)  # may be busy with a large file
        self._address = f"dstrain-files-{os.urandom(16).hex()}"
        self._temporary = os.path.join(self._root, "." + self._address)
        self._lock = threading.Lock()
        self._written: set[str] = set()  # by this host
        self._offered: set[str] = set()  # served like those, but other hosts may replace them
        self._contested: set[str] = set()  # written by this host and by another
        self._withheld: set[str] = set()  # secrets that have caused a warning
        self._placed: dict[str, int | None] = {}  # the stamps of what came from other hosts
        self._pending: dict[str, tuple[int, Entry]] = {}  # the owners of placeholders
        self._aside: dict[str, str] = {}  # names that are used instead of those of the user's files
        self._fresh: dict[str, Change] = {}  # this host's changes before the current barrier
        listener = socket.socket(socket.AF_UNIX)
        adopt(listener, ticks=False)
        listener.bind("\0" + self._address)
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

    def announce(self) -> list[Entry]:
        with self._lock:
            changes = self._watcher.changes()
            rules = self._classify(changes)
            self._fresh = {name: changes[name] for name in rules}
            moved = [name for name in self._fresh if hooks.is_placeholder(self._path(name))
                     and name not in self._pending]
            entries = []
            for name, change in self._fresh.items():
                if name in self._aside:
                    self._remove(name)
                self._placed.pop(name, None)
                if self._pending.pop(name, None) and moved and not change.status:
                    continue  # another program moved the placeholder; the only copy must stay
                entry = self._describe(name, change, rules[name])
                if entry and entry.kind > DIRECTORY:
                    self._written.add(name)
                else:
                    self._written.discard(name)
                if entry and not rules[name].secret:
                    entries.append(entry)
            return entries

    @contextlib.contextmanager
    def _changing(self, name: str, time_ns: int = 0) -> Iterator[str]:
        """Yields a name's path. Scripts sort checkpoints by the times of their directories, so the
        parent gets the time that it would have on a shared file system."""
        parent = os.path.dirname(self._path(name))
        latest = max(posix.stat(parent).st_mtime_ns, time_ns)
        yield self._path(name)
        with contextlib.suppress(PermissionError):
            posix.utime(parent, ns=(latest, latest))
        if name not in self._aside:
            self._watcher.accept(name)
        self._placed[name] = stamp(self._watcher.status(self._aside.get(name, name)))

    def _is_placed(self, name: str) -> bool:
        return self._placed.get(name, -1) == stamp(self._watcher.status(self._path(name)))

    def _remove(self, name: str) -> None:
        with contextlib.suppress(OSError), self._changing(name) as path:
            (posix.rmdir if stamp(self._watcher.status(path)) == 0 else posix.unlink)(path)
        self._written.discard(name)
        self._pending.pop(name, None)
        self._aside.pop(name, None)

    def _make_directory(self, name: str, time_ns: int) -> None:
        """Fails at a symbolic link, which might lead out of the working directory."""
        if name:
            self._make_directory(os.path.dirname(name), time_ns)
        if stamp(self._watcher.status(name)) != 0:
            with self._changing(name, time_ns) as path:
                posix.mkdir(path)
                posix.utime(path, ns=(time_ns, time_ns))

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
                  if entry.kind == LINK else hooks.PLACEHOLDER + self._address)
        with self._changing(name, entry.time_ns) as path:
            with contextlib.suppress(FileNotFoundError):
                posix.unlink(self._temporary)
            posix.symlink(target, self._temporary)
            posix.rename(self._temporary, path)
        self._pending.pop(name, None)
        if entry.kind != LINK:
            self._pending[name] = owner, entry

    def _is_changed(self, name: str) -> bool:
        fresh = self._fresh.get(name)
        return (bool(fresh and fresh.status)
                or stamp(self._watcher.status(name)) not in (None, self._watcher.known(name)))

    def _delete(self, name: str) -> None:
        """Only names that the watcher knows are free of symbolic links."""
        if name in self._aside or (
                self._watcher.known(name) is not None and not self._is_changed(name)
                and not (name in self._contested and name in self._written)
                and (self._is_copy or self._is_placed(name))):
            self._remove(name)

    def _permitted(self, entries: list[tuple[int, Entry]]) -> list[tuple[int, Entry]]:
        """Keeps other hosts out of skipped directories, and inside the working directory."""
        names = {name for _, e in entries for name in (e.name, e.target) if _is_inside(name)}
        names -= self._watcher.rules.skipped(names)
        return [(owner, e) for owner, e in entries if {e.name, e.target or e.name} <= names]

    def apply(self, entries: list[tuple[int, Entry]],
              defers: bool) -> tuple[dict[str, str], list[str]]:
        """Takes the changes of other hosts. Returns the aliases, and the newly outdated files."""
        entries = self._permitted(entries)
        with self._lock:
            for name in sorted((e.name for _, e in entries if e.kind == GONE), reverse=True):
                self._delete(name)
            wanted: dict[int, list[str]] = collections.defaultdict(list)
            latest = {e.name: (owner, e) for owner, e in reversed(entries) if e.kind != GONE}
            outdated = []
            in_use = _open_for_writing()
            for name, (owner, entry) in sorted(latest.items()):
                try:
                    if entry.kind == DIRECTORY:
                        self._make_directory(name, entry.time_ns)
                    elif (name in self._written or self._is_changed(name)
                          or self._path(name) in in_use):
                        self._contested.add(name)
                        if name not in self._fresh:
                            outdated.append(self._path(name))
                    else:
                        self._place(owner, entry)
                        if entry.kind == FILE or (entry.kind == DEFERRED and not defers):
                            wanted[owner].append(name)
                except OSError as error:
                    warn(f"cannot provide '{name}', which rank {owner} wrote: {error}")
            for owner, names in wanted.items():
                self._fetch(owner, names, patient=not defers)  # a reader will learn of failures
            return {os.path.join(self._root, n): self._path(n) for n in self._aside}, outdated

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
                    self._install(name, result.time_ns)
                else:
                    self._remove(name)
                    notify(f"rank {owner} deleted or renamed '{name}' before it was copied")
        except (OSError, RuntimeError) as error:
            problem = str(error)
        with contextlib.suppress(OSError):
            posix.unlink(self._temporary)
        return problem

    def _install(self, name: str, time_ns: int) -> None:
        """The list of received files tells the collector of outputs who wrote them."""
        flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND
        with open(posix.open(self._path(".dstrain-received"), flags, 0o600), "wb") as received:
            received.write(os.fsencode(f"{time_ns} {name}\n"))
        with self._changing(name) as path:
            posix.rename(self._temporary, path)
        del self._pending[name]

    def _provide(self, path: str) -> str:
        name = os.path.relpath(path, self._root)
        with self._lock:
            name = next((key for key, aside in self._aside.items() if aside == name), name)
            for _ in range(3):
                if name not in self._pending:
                    return "another program has moved it since the barrier"
                problem = self._fetch(self._pending[name][0], [name], patient=True)
                if problem != transfer.CHANGING:
                    break
            return problem

    def _serve_readers(self, listener: socket.socket) -> None:
        """Fetches files for the hooks of any process on this host."""
        while True:
            with contextlib.suppress(OSError), listener.accept()[0] as sock:
                peer = sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, CREDENTIALS.size)
                if CREDENTIALS.unpack(peer)[1] == os.geteuid():
                    sock.settimeout(None)
                    path = os.fsdecode(sock.recv(8192, socket.MSG_WAITALL))
                    sock.sendall(self._provide(path).encode(errors="replace"), socket.MSG_NOSIGNAL)

    def close(self) -> None:
        """Takes no lock, because an interrupted reader may have left a transfer running."""
        for name in {*self._pending, *self._aside}:
            if self._is_placed(name):
                self._remove(name)
        with contextlib.suppress(OSError):
            posix.unlink(self._temporary)
