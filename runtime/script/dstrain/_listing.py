"""Lists the project and its inputs in the order that they had on the starting machine.

lib/provision/listing_order.h describes the record. Other entries follow, sorted by name. Like
_patch.py, this module is loaded at startup.
"""

from __future__ import annotations

import os
import posix
from io import FileIO  # has no hook

from ._patch import intercept, replace_aliases

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from typing import Any


class Entries:
    """Replaces the iterator of os.scandir."""

    def __init__(self, entries: Iterable[os.DirEntry[str]]) -> None:
        self._entries = iter(entries)

    def __iter__(self) -> Entries:
        return self

    def __next__(self) -> os.DirEntry[str]:
        return next(self._entries)

    def close(self, *_: object) -> None:
        self._entries = iter(())

    __enter__ = __iter__
    __exit__ = close


class Order:
    def __init__(self, record: str, root: str, is_copy: bool) -> None:
        self._root = os.path.join(os.path.realpath(root), "")
        fields = record.split("\0")
        paths = fields[::3]
        if is_copy:
            paths = [(self._root + name).rstrip("/") for name in fields[1::3]]
        self._entries = dict(zip(paths, fields[2::3]))

    def _key(self, path: str | int | None) -> Callable[[str], tuple[int, str]] | None:
        """Returns the sort key for a directory's names, or None if it keeps its order."""
        descriptor = os.dup(path) if isinstance(path, int) else posix.open(path or ".", os.O_RDONLY)
        try:
            real = posix.readlink(f"/proc/self/fd/{descriptor}")  # realpath would call hooks
        finally:
            os.close(descriptor)
        if real not in self._entries and not real.startswith(self._root):
            return None
        positions = {name: i for i, name in enumerate(self._entries.get(real, "").split("/"))}
        return lambda name: (positions.get(os.fsdecode(name), len(positions)), name)

    def listdir(self, call: Callable[..., list[str]], path: Any = None) -> list[str]:
        names = call(path)
        key = self._key(path)
        return sorted(names, key=key) if key else names

    def scandir(self, call: Callable[..., Iterator[os.DirEntry[str]]], path: Any = None) -> object:
        entries = call(path)
        key = self._key(path)
        return Entries(sorted(entries, key=lambda entry: key(entry.name))) if key else entries


def install(path: str, root: str, is_copy: bool) -> None:
    """Must precede the resolvers, so that it gets their paths. Does nothing without a record."""
    try:
        with FileIO(path) as file:
            record = os.fsdecode(file.read())
    except FileNotFoundError:
        return
    if record:
        order = Order(record, root, is_copy)
        replace_aliases([intercept("os.listdir", order.listdir, aliases=False),
                         intercept("os.scandir", order.scandir, aliases=False)])
