"""Reports the Python stack on request. runtime/worker/python_stack.c is the other end.

The worker finds this process among its descendants, even behind a wrapper, by the name of a memory
file. It writes to a pipe, and a thread dumps the stacks into that file. The thread holds the GIL,
so the dump is safe while the script runs. If native code keeps the GIL, the worker sends SIGURG
instead, which no process dies of.
"""

from __future__ import annotations

import _thread
import contextlib
import faulthandler
import fcntl
import os
import signal

_installed_in = 0


def _serve(requests: int, dump: int) -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())  # they are the script's
    with contextlib.suppress(OSError):
        while os.read(requests, 64):
            faulthandler.dump_traceback(dump, all_threads=True)
            os.write(dump, b"\0")


def prefer() -> None:
    """Marks the process that trains, as the stack of its launcher would explain nothing."""
    with contextlib.suppress(AttributeError, OSError):
        os.memfd_create(f"dstrain-trains {os.getpid()}")


def install() -> None:
    """Lets the worker request this process's stack. Starts a thread; further calls do nothing."""
    global _installed_in
    if _installed_in == os.getpid():
        return
    _installed_in = os.getpid()
    rank = os.environ.get("DSTRAIN_RANK") or os.environ.get("RANK", "0")
    number = signal.SIGURG if signal.getsignal(signal.SIGURG) == signal.SIG_DFL else 0
    with contextlib.suppress(AttributeError, OSError, RuntimeError):  # training works without it
        requests, writer = os.pipe()
        dump = os.memfd_create(f"dstrain-stack {os.getpid()} {rank} {writer} {int(number)}")
        fcntl.fcntl(dump, fcntl.F_SETFL, os.O_APPEND)  # the worker empties the file
        if number:
            faulthandler.register(number, dump, all_threads=True)
        _thread.start_new_thread(_serve, (requests, dump))
