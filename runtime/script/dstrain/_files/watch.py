"""Finds the changes in a directory tree. With inotify, the cost is independent of its size."""

from __future__ import annotations

import contextlib
import ctypes
import os
import posix  # os has the hooks of _files_hooks
import stat
import struct
from typing import NamedTuple

EVENT = struct.Struct("=iIII")  # struct inotify_event, without the name
MODIFY, ATTRIB, CLOSE_WRITE, MOVE, CREATE, DELETE = 0x2, 0x4, 0x8, 0xC0, 0x100, 0x200
OVERFLOW, IS_DIRECTORY = 0x4000, 0x40000000
SKIPPED = ("__pycache__", ".git")
SKIPPED_WITH = ({"pyvenv.cfg"}, {"conda-meta"}, {"recipe.yaml", "hosts.yaml", "lock"})  # entries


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


def is_shareable(name: str) -> bool:
    return not any(part in ("", ".", "..", *SKIPPED) or part.startswith(".dstrain-")
                   for part in name.split("/"))


class Watcher:
    """Names are relative to the root. Symbolic links are not followed."""

    def __init__(self, root: str, since: float) -> None:
        """Files that changed after the time `since` are the first changes."""
        self._root, self._since = root, since
        self._libc = ctypes.CDLL(None)
        self._inotify = self._libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
        self._watches: dict[int, str] = {}
        self._tree: dict[str, dict[str, int]] = {}  # the stamps of each directory's entries
        self._changes: dict[str, Change] = {}
        self.polls = False  # some changes cause no event
        self._scan("")
        self._since = 0

    def status(self, name: str) -> os.stat_result | None:
        try:
            return posix.lstat(os.path.join(self._root, name))
        except OSError:
            return None

    def known(self, name: str) -> int | None:
        """Returns the stamp that a file had when it was last examined or accepted."""
        parent, base = os.path.split(name)
        return self._tree.get(parent, {}).get(base)

    def accept(self, name: str) -> None:
        """Makes a file's present state not count as a change."""
        parent, base = os.path.split(name)
        entries, new = self._tree.setdefault(parent, {}), stamp(self.status(name))
        if new is None:
            entries.pop(base, None)
        else:
            entries[base] = new

    def _scan(self, directory: str) -> None:
        path, bases = os.path.join(self._root, directory), set()
        with contextlib.suppress(OSError):
            watch = self._libc.inotify_add_watch(self._inotify, os.fsencode(path), MODIFY | ATTRIB
                                                 | CLOSE_WRITE | MOVE | CREATE | DELETE)
            bases = set(posix.listdir(path))
            self._watches[watch] = directory
            self.polls |= watch < 0
        if directory and any(entries <= bases for entries in SKIPPED_WITH):
            self._tree.pop(directory, None)
            return
        for base in bases.union(self._tree.setdefault(directory, {})):
            self._examine(directory, base)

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
        entries, name = self._tree.get(directory), os.path.join(directory, base)
        if entries is None or not is_shareable(base):
            return
        status = self.status(name)
        old, new = entries.pop(base, None), stamp(status)
        if new is not None:
            entries[base] = new
        if (old != new or (written and new)) and (not status or self._is_recent(status)):
            self._changes[name] = Change(status, old is not None)
        if new == 0:
            self._scan(name)
        else:
            self._forget(name)

    def _events(self) -> dict[tuple[str, str], int] | None:
        """Returns the events of each directory and entry, or None if some were lost."""
        events: dict[tuple[str, str], int] = {}
        lost = self.polls
        with contextlib.suppress(OSError):  # no more events
            while True:
                data, at = os.read(self._inotify, 1 << 16), 0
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
        for (directory, base), mask in (events or {}).items():
            self._examine(directory, base, bool(mask & MODIFY))
        changes, self._changes = self._changes, {}
        return changes
