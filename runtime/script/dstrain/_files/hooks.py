"""Hooks in the functions that take a path, which give a script the files of other hosts.

A placeholder is a dangling symbolic link, so that it appears in listings and no program can mistake
it for the file. Its target names the socket of the process that can fetch the file.
"""

from __future__ import annotations

import contextlib
import functools
import importlib
import json
import os
import pathlib
import posix
import re
import socket
import sys
from collections.abc import Callable
from types import ModuleType
from typing import Any

from .._connection import warn

PLACEHOLDER = "/proc/dstrain-remote/"  # followed by the name of an abstract socket
VARIABLE = "DSTRAIN_DIRECTORIES"  # passes `roots` to child processes

roots: list[str] = []  # the working directory of this host, then those of the others
aliases: dict[str, str] = {}  # paths of received files whose names the user's files have
outdated: set[str] = set()  # own files, of which another host has written a later version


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
    if outdated and os.path.abspath(path) in outdated:
        outdated.discard(os.path.abspath(path))
        warn(f"reading this host's own version of '{path}', although another host wrote that file "
             "later; a file that several hosts write is not shared")
    return _inspect(path)


def _replace(path: str) -> str:
    if aliases:
        aliases.pop(os.path.abspath(path), None)
    return path


def _overwrite(path: str) -> str:
    with contextlib.suppress(OSError):
        posix.unlink(_follow(path))
    return _replace(path)


def _opening(mode: Any) -> Callable[[str], str]:
    """Chooses among the above by the mode of open, or the flags of os.open."""
    if isinstance(mode, int):
        mode = "w" if mode & os.O_TRUNC else "a" if mode & os.O_WRONLY else "r"
    return _overwrite if "w" in mode else _read if "r" in mode else _inspect


@functools.cache
def _warn_outside() -> None:
    warn("the script saves files outside its working directory; ranks on other hosts can read them "
         "only on a shared file system, so use a relative path")


def _save(path: str) -> str:
    if _is_outside(path):
        _warn_outside()
    return _overwrite(path)


def _list(path: str) -> str:
    """The entries of os.scandir have no hooks. The standard library needs only their names."""
    caller = sys._getframe(2).f_globals.get("__name__", "").partition(".")[0]
    if caller not in ("glob", "os", "pathlib", "shutil"):
        with contextlib.suppress(OSError), posix.scandir(path) as entries:
            for link in [entry.path for entry in entries if entry.is_symlink()]:
                _fetch(link)
    return path


def _move(path: str) -> str:
    """A placeholder works only under its own name."""
    for parent, _directories, names in () if link_target(path) else os.walk(path):
        for name in names:
            _fetch(os.path.join(parent, name))
    return _inspect(path)


Access = tuple[int, str, Any]  # a path's position, name and preparation (None: by the mode)
FUNCTIONS: dict[str, list[Access]] = {
    "builtins.open": [(0, "file", None)],
    "os.open": [(0, "path", None)],
    "os.scandir": [(0, "path", _list)],
    **{f"os.{name}": [(0, "path", _inspect)] for name in ("stat", "lstat", "access", "chmod")},
    **{f"os.{name}": [(0, "path", _name)] for name in ("listdir", "mkdir", "remove", "unlink")},
    **{f"os.{name}": [(0, "src", _move), (1, "dst", _replace)] for name in ("rename", "replace")},
    "safetensors.safe_open": [(0, "filename", _read)],
    "safetensors.serialize_file": [(1, "filename", _save)],
    "torch.jit.load": [(0, "f", _read)],
    "torch.load": [(0, "f", _read)],
    "torch.save": [(1, "f", _save)],
}


class Hook:
    """A wrapper of a function that can be pickled, and does not bind as a method."""

    def __init__(self, module: str, name: str, accesses: list[Access]) -> None:
        self.function = getattr(importlib.import_module(module), name)
        functools.update_wrapper(self, self.function, updated=())
        self.__module__, self._name, self._accesses = module, name, accesses

    def __reduce__(self) -> str:
        return self._name

    def __call__(self, /, *given: Any, **options: Any) -> Any:
        args = list(given)
        mode = args[1] if len(args) > 1 else options.get("flags", options.get("mode", "r"))
        relative = any(key.endswith("dir_fd") and options[key] is not None for key in options)
        for position, key, prepare in () if relative else self._accesses:
            argument = args[position] if position < len(args) else options.get(key)
            if not isinstance(argument, (str, bytes, os.PathLike)) or hasattr(argument, "read"):
                continue
            path = os.fsdecode(argument)
            actual = (prepare or _opening(mode))(_translate(path))
            if actual != path and position < len(args):
                args[position] = actual
            elif actual != path:
                options[key] = actual
        return self.function(*args, **options)


def _explain(error: BaseException) -> None:
    """Gives the reason why a file of another host may be missing."""
    for word in set(re.findall(r"[^\s'\"`:,]+", str(error))):
        if _follow(word):
            warn(f"'{word}' is still on the host that wrote it, because the script did not open it "
                 "through Python; call os.stat() on the file first")
        elif (isinstance(error, FileNotFoundError) and word.startswith(("/", "../"))
              and _is_outside(_translate(word))):
            warn(f"'{word}' is outside the working directory, so hosts do not share it; if another "
                 "rank wrote it, use a relative path or a shared file system")


def install(directories: list[str]) -> None:
    """Also replaces the functions wherever a module has imported them."""
    roots[:] = directories
    os.environ[VARIABLE] = json.dumps(directories)
    if isinstance(os.stat, Hook):
        return
    hooks = {}
    for name, accesses in FUNCTIONS.items():
        module, _, attribute = name.rpartition(".")
        with contextlib.suppress(ImportError, AttributeError):
            hook = Hook(module, attribute, accesses)
            hooks[id(hook.function)] = hook
            for known in os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks:
                if hook.function in known:
                    known.add(hook)
    for name, loaded in list(sys.modules.items()):
        if issubclass(type(loaded), ModuleType) and name not in ("posix", "_io"):
            names = object.__getattribute__(loaded, "__dict__")  # leaves a lazy module unloaded
            names.update({key: hooks[id(old)] for key, old in list(names.items())
                          if id(old) in hooks})
    accessor = getattr(pathlib, "_NormalAccessor", object)  # before Python 3.11
    for key, old in list(vars(accessor).items()):
        if id(old) in hooks:
            setattr(accessor, key, hooks[id(old)])
    previous = sys.excepthook

    def failed(kind: type[BaseException], error: BaseException, trace: Any) -> None:
        _explain(error)
        previous(kind, error, trace)

    sys.excepthook = failed


def inherit() -> None:
    """Installs the hooks in a new child process of a script that has them."""
    if VARIABLE in os.environ:
        install(json.loads(os.environ[VARIABLE]))
