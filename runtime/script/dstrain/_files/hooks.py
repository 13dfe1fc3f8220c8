"""The resolver that gives a script the files of other hosts.

A placeholder is a dangling symbolic link, so that it appears in listings and no program can mistake
it for the file. Its target names the socket of the process that can fetch the file.
"""

from __future__ import annotations

import contextlib
import json
import os
import posix
import re
import socket
import sys
import time
from collections.abc import Callable
from types import TracebackType

from .. import _patch, _paths
from .._connection import Warnings, warn

PLACEHOLDER = "/proc/dstrain-remote/"  # followed by the name of an abstract socket
VARIABLE = "DSTRAIN_DIRECTORIES"  # passes `roots` to child processes
POLL_S = 0.1  # least time between two accesses that count as polling
POLLS = 3  # such repetitions mean that the script waits; one is enough for a missing file

roots: list[str] = []  # the working directory of this host, then those of the others
aliases: dict[str, str] = {}  # paths of received files whose names the user's files have
# Files of which hosts have different versions. True: this host's is incomplete or outdated.
conflicts: dict[str, bool] = {}
edits: dict[str, bool] = {}  # whether this process last edited a file, or replaced all of it
lookups: dict[str, tuple[float, int]] = {}  # times and repetitions since the last collective
on_poll: Callable[[], None] | None = None
warn_once = Warnings()


def link_target(path: str) -> str:
    try:
        return posix.readlink(path)
    except (OSError, ValueError):
        return ""


def is_placeholder(path: str) -> bool:
    return link_target(path).startswith(PLACEHOLDER)


def _follow(path: str) -> str:
    """Returns the placeholder that a path leads to, or ""."""
    for _ in range(8):
        target = link_target(path)
        if not target or target.startswith(PLACEHOLDER):
            return target and path
        path = os.path.join(os.path.dirname(path), target)
    return ""


def _fetch(path: str) -> None:
    """Raises no OSError, which os.path.exists would take for a missing file."""
    path = _follow(path)
    if not path:
        return
    parent, base = os.path.split(path)
    with socket.socket(socket.AF_UNIX) as sock:
        sock.settimeout(None)
        try:
            sock.connect("\0" + link_target(path)[len(PLACEHOLDER) :])
            sock.sendall(os.fsencode(os.path.join(os.path.realpath(parent), base)))
            sock.shutdown(socket.SHUT_WR)
            problem = sock.recv(4096, socket.MSG_WAITALL).decode(errors="replace")
        except OSError:
            problem = "the script that could copy it has exited; delete the link of that name"
    if problem and is_placeholder(path):
        raise RuntimeError(f"cannot read '{path}', which another host wrote: {problem}")


def _is_inside(path: str, root: str) -> bool:
    return os.path.join(path, "").startswith(os.path.join(root, ""))


def _translate(path: str) -> str:
    """Ranks send each other absolute paths, but their working directories may differ."""
    if not path.startswith("/") or _is_inside(path, roots[0]):
        return path
    for root in roots[1:]:
        if _is_inside(path, root):
            own = roots[0] + path[len(root) :]
            if posix.access(own, os.F_OK, follow_symlinks=False) or not posix.access(root, os.F_OK):
                return own
    return path


def _is_outside(path: str) -> bool:
    return not _is_inside(os.path.realpath(path), roots[0])


# Each of the following prepares one kind of access, and returns the path to use.


def _name(path: str) -> str:
    return aliases.get(os.path.abspath(path), path) if aliases else path


def _inspect(path: str) -> str:
    path = _name(path)
    _fetch(path)
    return path


def _read(path: str) -> str:
    if conflicts and (whole := os.path.abspath(path)) in conflicts:
        problem = "may differ from what other hosts wrote under that name"
        if conflicts.get(whole) or edits.get(whole):
            problem = "lacks the changes of other hosts"
        kind = f"{os.path.dirname(whole)}/*{os.path.splitext(whole)[1]} {problem}"
        warn_once(kind, f"reading this host's version of '{path}', which {problem}; let one rank "
                  "write it, or give each rank its own file")
    return _inspect(path)


def _replace(path: str) -> str:
    if aliases:
        aliases.pop(os.path.abspath(path), None)
    return path


def _overwrite(path: str) -> str:
    with contextlib.suppress(OSError):
        posix.unlink(_follow(path))
    return _replace(path)


def _list(path: str) -> str:
    """The entries of os.scandir have no hooks. The standard library needs only their names."""
    frame = sys._getframe()
    while frame.f_back and frame.f_code.co_filename in (__file__, _paths.__file__, _patch.__file__):
        frame = frame.f_back
    caller = frame.f_globals.get("__name__", "").partition(".")[0]
    if caller not in ("glob", "os", "pathlib", "shutil"):
        with contextlib.suppress(OSError), posix.scandir(path) as entries:
            for link in [entry.path for entry in entries if entry.is_symlink()]:
                _fetch(link)
    return path


def _move(path: str) -> str:
    """A placeholder works only under its own name."""
    if not link_target(path):
        for parent, _directories, names in os.walk(path):
            for name in names:
                _fetch(os.path.join(parent, name))
    return _inspect(path)


PREPARATIONS: dict[_paths.Access, Callable[[str], str]] = {
    "read": _read, "update": _read, "load": _read, "append": _inspect, "inspect": _inspect,
    "overwrite": _overwrite, "save": _overwrite, "move": _move, "replace": _replace,
    "replaced": _replace, "name": _name, "mkdir": _name, "list": _name, "scan": _list,
}


def _note_write(path: str, is_edit: bool) -> None:
    if _is_inside(path, roots[0]):
        edits[path] = is_edit
        if not is_edit:
            conflicts.pop(path, None)


def _note_lookup(path: str, access: _paths.Access) -> None:
    now = time.monotonic()
    if len(lookups) > 1000:  # a data set
        lookups.clear()
    last, count = lookups.setdefault(path, (now, 1))
    if on_poll and now - last >= POLL_S and _is_inside(os.path.abspath(path), roots[0]):
        lookups[path] = now, count + 1
        is_parent = access == "inspect" and posix.access(path + "/", os.F_OK)
        if (count >= POLLS and not is_parent) or not posix.access(path, os.F_OK):
            on_poll()


class Sharing(_paths.Resolver):
    name = "sharing"

    def resolve(self, path: str, access: _paths.Access) -> str:
        path = _translate(path)
        actual = PREPARATIONS[access](path)
        with contextlib.suppress(OSError):  # no working directory
            if access in ("append", "update", "overwrite", "save", "replaced"):
                _note_write(os.path.abspath(path), access in ("append", "update"))
            elif access != "mkdir":
                _note_lookup(path, access)
        return actual


def _explain(call: Callable[..., None], kind: type[BaseException], error: BaseException,
             trace: TracebackType | None) -> None:
    """Gives the reason why a file of another host may be missing."""
    for word in set(re.findall(r"[^\s'\"`:,]+", str(error))):
        if _follow(word):
            warn(f"'{word}' is still on the host that wrote it, because the script did not open it "
                 "through Python; call os.stat() on the file first")
        elif (isinstance(error, FileNotFoundError) and word.startswith(("/", "../"))
              and _is_outside(_translate(word))):
            warn(f"'{word}' is outside the working directory, so hosts do not share it; if another "
                 "rank wrote it, use a relative path or a shared file system")
    call(kind, error, trace)


def install(directories: list[str]) -> None:
    is_installed = bool(roots)
    roots[:] = directories
    os.environ[VARIABLE] = json.dumps(directories)
    if not is_installed:
        _paths.add(Sharing())
        _patch.intercept((sys, "excepthook"), _explain, aliases=False)


def inherit() -> None:
    """Installs the hooks in a new child process of a script that has them."""
    if VARIABLE in os.environ:
        install(json.loads(os.environ[VARIABLE]))
