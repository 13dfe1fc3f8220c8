"""Follows the files that NumPy maps into memory, because writes to them cause no inotify event."""

from __future__ import annotations

import collections
import contextlib
import posix  # os has the hooks
import weakref
from collections.abc import Callable
from typing import Any

from .._patch import intercept, when_imported
from . import hooks
from .versions import digest_of

WATCHED = 8  # the latest writable mappings; a data set may have thousands that it never writes


class Mapping:
    def __init__(self, path: str, memory: object) -> None:
        self.path = path
        self.memory = weakref.ref(memory)
        self.state = self.examine()

    def examine(self) -> tuple[int, int, str]:
        """The kernel updates the time only at the first write to a clean page."""
        status = posix.stat(self.path)
        return status.st_ino, status.st_mtime_ns, digest_of(self.path, is_exact=False)


_mappings: collections.deque[Mapping] = collections.deque(maxlen=WATCHED)
_inodes: weakref.WeakKeyDictionary[object, tuple[str, int]] = weakref.WeakKeyDictionary()  # of all


def touch_changed() -> None:
    for mapping in list(_mappings):
        with contextlib.suppress(OSError, ValueError):
            if mapping.memory() is None:
                _mappings.remove(mapping)
            state = mapping.examine()
            if state != mapping.state and state[0] == mapping.state[0]:
                hooks.edits[mapping.path] = True
                posix.utime(mapping.path)
                mapping.state = mapping.examine()


def warn_if_stale() -> None:
    for path, inode in list(_inodes.values()):
        with contextlib.suppress(OSError):
            if path in hooks.conflicts or posix.lstat(path).st_ino != inode:
                hooks.warn_once(path, f"this rank's memory map of '{path}' does not show what "
                                "other hosts have written to that file")


def _map(call: Callable[..., Any], /, *args: Any, **options: Any) -> object:
    array = call(*args, **options)
    path = str(array.filename)
    if path.startswith(hooks.roots[0]):
        with contextlib.suppress(OSError):
            _inodes[array.base] = path, posix.lstat(path).st_ino
            if "+" in array.mode:
                _mappings.append(Mapping(path, array.base))
    return array


def install() -> None:
    when_imported("numpy", lambda numpy: intercept((numpy.memmap, "__new__"), _map))
