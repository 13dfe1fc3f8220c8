"""Passes the script's state to and from the worker without holding a second copy of it."""

from __future__ import annotations

import contextlib
import io
import os
from collections.abc import Iterator
from typing import Any, BinaryIO

from .._connection import Link
from .._messages import State
from .standalone import Standalone

PIECE = 1 << 20  # the most bytes in one message


class Pieces(io.RawIOBase):
    """A file whose contents go to the worker."""

    def __init__(self, link: Link | Standalone) -> None:
        self._link = link

    def writable(self) -> bool:
        return True

    def write(self, data: Any) -> int:
        piece = bytes(memoryview(data)[:PIECE])
        self._link.send(State(more=True, text=piece))
        return len(piece)


@contextlib.contextmanager
def writer(link: Link | Standalone) -> Iterator[BinaryIO]:
    """Replies to Save with everything that is written to the file."""
    with io.BufferedWriter(Pieces(link)) as file:
        yield file
    link.send(State(more=False))


def reader(link: Link | Standalone) -> BinaryIO:
    """Opens the file that follows Restore."""
    assert isinstance(link, Link)
    descriptor = link.receive_descriptor()
    os.lseek(descriptor, 0, os.SEEK_SET)
    return os.fdopen(descriptor, "rb")
