"""Connects an unchanged script to its worker. runtime/script/door.h is the other end.

sitecustomize calls install() in every Python process of the command that imports PyTorch. Only the
process that trains connects.
"""

from __future__ import annotations

import atexit
import contextlib
import os
import socket
import sys
from types import TracebackType

from . import _connection, _launchers, _stack
from ._connection import Link, describe
from ._ddp import broadcast
from ._ddp.training import Training
from ._group import process_group
from ._messages import HEAD, Failed


class Entry:
    def __init__(self) -> None:
        self.pid = 0  # of the process that has connected
        self.group: socket.socket | None = None
        self.training = Training(self.connect)

    def connect(self) -> Link | None:
        """Returns the link to the worker, or None if another process of the command has it."""
        if self.pid:
            return _connection.current if self.pid == os.getpid() else None
        door = socket.socket(socket.AF_UNIX)
        door.settimeout(None)  # overrides the script's default timeout
        try:
            door.connect("\0" + os.environ["DSTRAIN_WORKER"])
            descriptors = socket.recv_fds(door, HEAD.size, 1)[1]
        except OSError:
            descriptors = []
        if not descriptors:
            door.close()
            return None
        os.set_inheritable(descriptors[0], False)
        self.pid, self.group = os.getpid(), socket.socket(fileno=descriptors[0])
        _connection.current = Link(door.detach())
        self.group.settimeout(None)
        self.excepthook, sys.excepthook = sys.excepthook, self.failed
        atexit.register(self.leave)
        _stack.install()  # this may be a fork of the process that imported PyTorch
        _launchers.check_rank()
        return _connection.current

    def open_group(self) -> socket.socket:
        if not self.connect() or not self.group:
            raise RuntimeError(
                "only one process per rank can use torch.distributed under `dstrain run`, and "
                "another one already has; give each distributed script its own `dstrain run`, "
                "let dstrain create the processes (with Lightning, use the strategy 'ddp' instead "
                "of 'ddp_spawn'), or run the command with --launch")
        return self.group

    def failed(self, kind: type[BaseException], error: BaseException,
               trace: TracebackType | None) -> None:
        self.excepthook(kind, error, trace)
        link = self.connect()
        if link and not issubclass(kind, KeyboardInterrupt):  # a stopped run saves its average
            atexit.unregister(self.leave)
            link.send(Failed(describe(error, trace)))

    def leave(self) -> None:
        link = self.connect()
        if link:
            with contextlib.suppress(KeyboardInterrupt):
                self.training.leave(link)


entry: Entry | None = None


def install() -> None:
    global entry
    import torch

    if torch.distributed.is_available():
        _stack.install()
        entry = Entry()
        process_group.redirect(entry.open_group)
        entry.training.install()
        broadcast.install()
