"""Finds the changes in a directory tree. With inotify, the cost is independent of its size."""

from __future__ import annotations

import contextlib
import ctypes
import os
import posix  # os has the hooks
import stat
import struct
from typing import NamedTuple

from .rules import Rules

EVENT = struct.Struct("=iIII")  # struct inotify_event, without the name
MODIFY = 0x2
ATTRIB = 0x4
WATCHED = 0x3CE  # these two, and IN_CLOSE_WRITE, IN_MOVE, IN_CREATE and IN_DELETE
OVERFLOW = 0x4000
IS_DIRECTORY = 0x40000000


class Change(NamedTuple):
    status: os.stat_result | None  # None: deleted
    existed: bool


def stamp(status: os.stat_result | None) -> int | None:
    """Identifies a version of a file. All directories have the stamp 0."""
    if not status:
        return None
    if stat.S_ISDIR(status.st_mode):
        return 0
    return hash((status.st_ino, status.st_size, status.st_mtime_ns, status.st_mode))


class Watcher:
    """Names are relative to the root. Symbolic links and skipped directories are not entered."""

    def __init__(self, root: str, rules: Rules, since: float) -> None:
        """Files that changed after the time `since` are the first changes."""
        self.root = root
        self.rules = rules
        self._since = since
        self._libc = ctypes.CDLL(None)
        self.inotify = self._libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
        self._watches: dict[int, str] = {}
        self._tree: dict[str, dict[str, int]] = {}  # the stamps of each directory's entries
        self._changes: dict[str, Change] = {}
        self._unscanned: set[str] = set()  # directories
        self.polls = False  # some changes cause no event
        self._scan("")
        self._descend()
        self._since = 0

    def status(self, name: str) -> os.stat_result | None:
        try:
            return posix.lstat(os.path.join(self.root, name))
        except OSError:
            return None

    def known(self, name: str) -> int | None:
        """Returns the stamp that a file had when it was last examined or accepted."""
        parent, base = os.path.split(name)
        return self._tree.get(parent, {}).get(base)

    def accept(self, name: str) -> None:
        """Makes a file's present state not count as a change."""
        parent, base = os.path.split(name)
        entries = self._tree.setdefault(parent, {})
        new = stamp(self.status(name))
        if new is None:
            entries.pop(base, None)
        else:
            entries[base] = new

    def _scan(self, directory: str) -> None:
        path = os.path.join(self.root, directory)
        bases = set()
        with contextlib.suppress(OSError):
            watch = self._libc.inotify_add_watch(self.inotify, os.fsencode(path), WATCHED)
            bases = set(posix.listdir(path))
            self._watches[watch] = directory
            self.polls |= watch < 0
        for base in bases.union(self._tree.setdefault(directory, {})):
            self._examine(directory, base)

    def _descend(self) -> None:
        """Needs one request to the worker for each level of the tree."""
        while self._unscanned:
            level = {name for name in self._unscanned if self.known(name) == 0}
            self._unscanned.clear()
            for directory in level - self.rules.skipped(level):
                self._scan(directory)

    def _forget(self, directory: str) -> None:
        for base in self._tree.pop(directory, ()):
            name = os.path.join(directory, base)
            self._forget(name)
            self._changes[name] = Change(None, True)

    def _is_recent(self, status: os.stat_result) -> bool:
        """Another run changes the ctime of a cached input by making a third link to it."""
        time = status.st_mtime if status.st_nlink > 2 else status.st_ctime
        return not self._since or time >= self._since

    def _examine(self, directory: str, base: str, written: bool = False) -> None:
        """`written` reveals a change within the resolution of the modification time."""
        entries = self._tree.get(directory)
        if entries is None:
            return
        name = os.path.join(directory, base)
        status = self.status(name)
        old = entries.pop(base, None)
        new = stamp(status)
        if new is not None:
            entries[base] = new
        if (old != new or (written and new)) and (not status or self._is_recent(status)):
            self._changes[name] = Change(status, old is not None)
        if new == 0:
            self._unscanned.add(name)
        else:
            self._forget(name)

    def _events(self) -> dict[tuple[str, str], int] | None:
        """Returns the events of each directory and entry, or None if some were lost."""
        events: dict[tuple[str, str], int] = {}
        lost = self.polls
        with contextlib.suppress(OSError):  # no more events
            while True:
                data = os.read(self.inotify, 1 << 16)
                at = 0
                while at < len(data):
                    watch, mask, _, length = EVENT.unpack_from(data, at)
                    at += EVENT.size + length
                    lost |= bool(mask & OVERFLOW)
                    if length and watch in self._watches and mask != ATTRIB | IS_DIRECTORY:
                        key = self._watches[watch], os.fsdecode(data[at - length : at].strip(b"\0"))
                        events[key] = events.get(key, 0) | mask
        return None if lost else events

    def changes(self) -> dict[str, Change]:
        """Returns the changes since the previous call."""
        events = self._events()
        if events is None:
            self._scan("")
        else:
            for (directory, base), mask in events.items():
                self._examine(directory, base, bool(mask & MODIFY))
        self._descend()
        changes, self._changes = self._changes, {}
        return changes
