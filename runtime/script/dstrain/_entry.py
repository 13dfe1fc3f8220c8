"""Connects an unchanged script to its worker. runtime/script/door.h is the other end.

_imports.py calls install() in every Python process of the command that imports PyTorch. Only the
process that trains connects.
"""

from __future__ import annotations

import atexit
import contextlib
import os
import socket
import sys
import time
from collections.abc import Callable
from multiprocessing.process import BaseProcess
from types import TracebackType

import torch

from . import _cause, _connection, _launchers, _spawn, _stack
from ._connection import Link, describe
from ._messages import HEAD, Failed
from ._patch import intercept
from ._torch import private

REQUIRED = "compile", "ddp", "group"  # features without which no script can train
EXIT_S = 3.0  # from the end of a rank's process group until its command has exited


class Entry:
    def __init__(self) -> None:
        self.pid = 0  # of the process that has connected
        self.group: socket.socket | None = None
        self.on_leave: Callable[[Link], None] = lambda _: None
        self.has_left = False

    def connect(self) -> Link | None:
        """Returns the link to the worker, or None if another process of the command has it."""
        if self.pid:
            return _connection.current if self.pid == os.getpid() else None
        sock = socket.socket(socket.AF_UNIX)
        sock.settimeout(None)  # overrides the script's default timeout
        try:
            sock.connect("\0" + os.environ["DSTRAIN_WORKER"])
            descriptors = socket.recv_fds(sock, HEAD.size, 1)[1]
        except OSError:
            descriptors = []
        if not descriptors:
            sock.close()
            return None
        os.set_inheritable(descriptors[0], False)
        self.pid = os.getpid()
        self.group = socket.socket(fileno=descriptors[0])
        _connection.current = Link(sock.detach())
        self.group.settimeout(None)
        intercept((sys, "excepthook"), self.failed, aliases=False)
        atexit.register(self.leave)
        _stack.install()  # this may be a fork of the process that imported PyTorch
        _stack.prefer()
        _cause.record("")  # the command has survived any earlier error
        _launchers.check_rank()
        return _connection.current

    def connect_to_train(self) -> Link | None:
        """Connects first, so that the worker receives the error about a missing name."""
        link = self.connect()
        if link:
            private.require(*REQUIRED)
            private.usable("broadcast")  # warns only in the process that trains
        return link

    def refuse(self, /, *_: object, **__: object) -> None:
        self.connect()
        private.require(*REQUIRED)

    def open_group(self) -> socket.socket:
        if not self.connect() or not self.group:
            raise RuntimeError(
                "only one process per rank can use torch.distributed under `dstrain run`, and "
                "another one already has; give each distributed script its own `dstrain run`, and "
                "start its ranks with torchrun or with one call of torch.multiprocessing.spawn "
                "(with Lightning, use the strategy 'ddp')")
        return self.group

    def failed(self, call: Callable[..., None], kind: type[BaseException], error: BaseException,
               trace: TracebackType | None) -> None:
        call(kind, error, trace)
        self.report(error)

    def report(self, error: BaseException) -> None:
        link = self.connect()
        if link and not isinstance(error, KeyboardInterrupt):  # a stopped run saves its average
            self.has_left = True
            if "has closed the process group or exited" in str(error):  # C++ drops its type
                time.sleep(EXIT_S)  # lets that rank report the cause first
            link.send(Failed(describe(error, error.__traceback__)))

    def leave(self) -> None:
        if not self.has_left:
            _cause.report_fatal(self.report)
        link = self.connect()
        if link and not self.has_left:
            self.has_left = True
            with contextlib.suppress(KeyboardInterrupt):
                self.on_leave(link)

    def run_process(self, call: Callable[[BaseProcess], None], process: BaseProcess) -> None:
        """A fork runs no exit handlers, and a parent expects all ranks to have finished."""
        from ._group import process_group

        try:
            _spawn.run_in_child(call, process)
        finally:
            if self.pid == os.getpid():
                self.leave()
        if self.pid == os.getpid():
            process_group.await_others()


def _install_hooks(entry: Entry) -> None:
    """Importing these modules already needs the required features."""
    from ._ddp import broadcast
    from ._ddp.training import Training
    from ._group import process_group

    training = Training(entry.connect_to_train)
    entry.on_leave = training.leave
    process_group.redirect(entry.open_group)
    training.install()
    broadcast.install()
    intercept((BaseProcess, "run"), entry.run_process)
    intercept("torch.multiprocessing.spawn.start_processes", _spawn.start_processes)


def install() -> None:
    if not torch.distributed.is_available():
        return
    _stack.install()
    entry = Entry()
    if any(map(private.problem, REQUIRED)):
        intercept("torch.distributed.init_process_group", entry.refuse)
        intercept((torch.optim.Optimizer, "__init__"), entry.refuse)
    else:
        _install_hooks(entry)
