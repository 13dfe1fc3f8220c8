"""Passes the paths that a program uses through a chain of resolvers. No other module hooks paths.

The functions of `posix` and `_io` have no hooks. Like _patch.py, this module is loaded at startup.
"""

from __future__ import annotations

import os
import posix
import sys

from ._patch import Hook, intercept, replace_aliases, when_imported

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any, Literal

    Access = Literal[
        "open",  # becomes one of the next four, depending on the mode
        "read", "update", "append", "overwrite",
        "load", "save",  # a checkpoint, which a library may open in native code
        "move", "replace",  # the source and the destination of a renaming
        "replaced",  # the destination again, after a success
        "name",  # needs only the entry in the directory
        "inspect", "list", "scan", "mkdir"]
    Argument = tuple[int, str, Access]  # a path's position, keyword and use

FUNCTIONS: dict[str, dict[str, list[Argument]]] = {
    "builtins": {"open": [(0, "file", "open")]},
    "io": {"open_code": [(0, "path", "read")]},
    "os": {
        "open": [(0, "path", "open")],
        "mkdir": [(0, "path", "mkdir")],
        "listdir": [(0, "path", "list")],
        "scandir": [(0, "path", "scan")],
        **{name: [(0, "path", "inspect")] for name in ("access", "chmod", "lstat", "stat")},
        **{name: [(0, "path", "name")] for name in (
            "chdir", "listxattr", "readlink", "remove", "rmdir", "unlink", "utime")},
        **{name: [(0, "src", "move"), (1, "dst", "replace")] for name in ("rename", "replace")},
    },
    "safetensors": {"safe_open": [(0, "filename", "load")],
                    "serialize_file": [(1, "filename", "save")]},
    "sqlite3": {"connect": [(0, "database", "update")]},
    "torch": {"load": [(0, "f", "load")], "save": [(1, "f", "save")]},
    "torch.jit": {"load": [(0, "f", "load")], "save": [(1, "f", "save")]},
}
ORDER = "inputs", "snapshot", "writers", "sharing", "folders", "outside"


class Resolver:
    name: str  # in ORDER
    needs: tuple[Access, ...] | None = None  # limits the rows of FUNCTIONS that must have hooks

    def resolve(self, path: str, access: Access) -> str:
        """Prepares an access, and returns the path to use."""
        raise NotImplementedError


class Contents(str):
    """A resolved path that provides only a file's contents, so the open file keeps its name."""


resolvers: list[Resolver] = []
_hooked: set[tuple[str, str]] = set()


def _opening(mode: str | int) -> Access:
    """Classifies the mode of open, or the flags of os.open."""
    if isinstance(mode, int):
        if mode & os.O_TRUNC:
            return "overwrite"
        return "append" if mode & os.O_WRONLY else "update" if mode & os.O_RDWR else "read"
    if "r" in mode:
        return "update" if "+" in mode else "read"
    return "overwrite" if "w" in mode else "append"


def _resolve(path: str, access: Access) -> str:
    for resolver in resolvers:
        path = resolver.resolve(path, access)
    return path


def _handler(position: int, key: str, use: Access) -> Callable[..., object]:
    """Returns a handler that resolves one argument."""
    directory_key = {"src": "src_dir_fd", "dst": "dst_dir_fd"}.get(key, "dir_fd")

    def handle(call: Callable[..., object], /, *args: Any, **options: Any) -> object:
        given = args[position] if position < len(args) else options.get(key)
        is_stream = key == "f" and hasattr(given, "read")
        if (not isinstance(given, (str, bytes, os.PathLike)) or is_stream
                or options.get(directory_key) is not None):
            return call(*args, **options)
        access = use
        if use == "open":
            mode = args[1] if len(args) > 1 else options.get("flags", options.get("mode", "r"))
            access = _opening(mode)
        path = os.fsdecode(given)
        actual = _resolve(path, access)
        if key == "file" and isinstance(actual, Contents):
            if len(args) < 8 and not options.get("opener"):  # the program's own would call os.open
                options["opener"] = lambda _, flags: posix.open(actual, flags)
        elif actual != path:
            argument = os.fsencode(actual) if isinstance(given, bytes) else actual
            if position < len(args):
                args = (*args[:position], argument, *args[position + 1 :])
            else:
                options[key] = argument
        result = call(*args, **options)
        if access == "replace":
            _resolve(actual, "replaced")
        return result

    return handle


def _hook(module: str, needs: tuple[Access, ...] | None) -> list[Hook]:
    hooks = []
    for name, arguments in FUNCTIONS[module].items():
        is_needed = not needs or any(use in needs for _, _, use in arguments)
        if is_needed and (module, name) not in _hooked and hasattr(sys.modules[module], name):
            _hooked.add((module, name))
            hooks += [intercept(f"{module}.{name}", _handler(*argument), aliases=False)
                      for argument in reversed(arguments)]
    return hooks


def add(resolver: Resolver) -> None:
    """Adds a resolver to the chain, and hooks the functions that it needs."""
    resolvers[:] = sorted([*resolvers, resolver], key=lambda entry: ORDER.index(entry.name))
    hooks = []
    for module in FUNCTIONS:
        if module in sys.modules:
            hooks += _hook(module, resolver.needs)
        else:
            when_imported(module, lambda new: replace_aliases(_hook(new.__name__, resolver.needs)))
    replace_aliases(hooks)
