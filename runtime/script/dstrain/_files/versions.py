"""Describes the versions of a file, and decides whether those of several hosts conflict."""

from __future__ import annotations

import contextlib
import io
import os
import posix  # os has the hooks
import re
import zlib
from collections.abc import Collection, Mapping
from typing import NamedTuple

GONE, DIRECTORY, LINK, FILE, DEFERRED = range(5)
BLOCK = 16 << 10
SAMPLES = 16  # blocks that stand for a large file
LOG = re.compile(r"(^|[^a-z])(logs?|stdout|stderr)([^a-z/][^/]*)?$|\.(out|err)$", re.IGNORECASE)


class Entry(NamedTuple):
    """A change, as announced to the other hosts."""

    name: str
    kind: int
    size: int = 0
    time_ns: int = 0
    target: str = ""
    serial: int = 0  # of its host's announcement
    bases: Mapping[str, int] = {}  # by rank, the latest serial that this version supersedes
    digest: str = ""  # empty if the file changes too often
    is_edit: bool = False  # appended or written in place, so other hosts' parts may be missing
    extends: bool = False  # the edit has lengthened an earlier version

    def supersedes(self, owner: int, other: Entry) -> bool:
        return self.bases.get(str(owner), -1) >= other.serial


def digest_of(path: str, is_exact: bool) -> str:
    """Samples a large file unless `is_exact`, so that a download is not read a second time."""
    with contextlib.suppress(OSError), io.FileIO(posix.open(path, os.O_NONBLOCK)) as file:
        size = os.fstat(file.fileno()).st_size
        checksum = 0
        for offset in range(0, size, BLOCK if is_exact else max(BLOCK, size // SAMPLES)):
            checksum = zlib.crc32(os.pread(file.fileno(), BLOCK, offset), checksum)
        return f"{size} {checksum}"
    return ""


def differ(versions: Collection[Entry]) -> bool:
    """Two hosts that append the same bytes to a common file have each lost the other's."""
    appended = sum(entry.extends for entry in versions)
    contents = {entry.target or entry.digest for entry in versions}
    return len(versions) > 1 and (len(contents) > 1 or "" in contents or appended > 1)
