"""Records why a process of the command has failed, even one that is not connected to the worker.

runtime/worker/launch.c reads the record only if the command fails, as a wrapper may ignore errors.
Every Python process of a command imports this module at startup, so it imports nothing slow.
"""

from __future__ import annotations

import atexit
import os
import posix  # os has the hooks
import sys

from ._patch import intercept, when_imported

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from types import TracebackType

OF_CHILD = "CalledProcessError", "ProcessExitedException", "ProcessRaisedException"


def record(text: str, replaces: bool = True) -> None:
    path = os.environ.get("DSTRAIN_CAUSE", "")
    try:
        # In a container, the path could lead to another process's file.
        if "memfd:dstrain-cause" in posix.readlink(path) and (
                replaces or not posix.stat(path).st_size):
            with open(posix.open(path, os.O_WRONLY | os.O_TRUNC), "wb") as file:
                file.write(" ".join(text.split())[:800].encode(errors="replace"))
    except OSError:
        pass  # the log still has the cause


def record_exception(error: BaseException) -> None:
    from ._connection import summarise

    record(summarise(error, error.__traceback__), replaces=type(error).__name__ not in OF_CHILD)


def _uncaught(call: Callable[..., None], kind: type[BaseException], error: BaseException,
              trace: TracebackType | None) -> None:
    call(kind, error, trace)
    record_exception(error)


def report_fatal(report: Callable[[BaseException], None]) -> None:
    """Finds an uncaught exception at exit, since the script may have replaced sys.excepthook."""
    trace = getattr(sys, "last_traceback", None)
    if trace and not trace.tb_frame.f_back and sys.last_value:  # pytest stores caught ones too
        report(sys.last_value)


def _exit(call: Callable[[object], None], status: object = None) -> None:
    if isinstance(status, str):
        record(f"this error: {status}")
    call(status)


def _usage_error(call: Callable[..., None], parser: object, message: str) -> None:
    record(f"a usage error: {message}")
    call(parser, message)


def install() -> None:
    atexit.register(report_fatal, record_exception)
    intercept((sys, "excepthook"), _uncaught, aliases=False)
    intercept((sys, "exit"), _exit, aliases=False)
    when_imported("argparse", lambda module: intercept((module.ArgumentParser, "error"),
                                                       _usage_error))
