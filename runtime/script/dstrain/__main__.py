"""The launcher that workers run: python dstrain/__main__.py SCRIPT [ARGUMENT...]."""

from __future__ import annotations

import importlib
import os
import sys
import types
from collections.abc import Iterable


def run_command() -> None:
    """Handles `python -m dstrain`."""
    try:
        command = importlib.import_module("dstrain_command")
    except ModuleNotFoundError:
        sys.exit("dstrain: error: only the Python module is installed; for the command, run "
                 "`pip install --force-reinstall` with the wheel that `make wheel` builds, or with "
                 "'git+URL#subdirectory=runtime/wheel'")
    command.main()


def main() -> None:
    """Runs the script named by the first argument, as Python would."""
    # Import this copy of the package, even if another version is installed.
    if not getattr(sys.flags, "safe_path", False):
        del sys.path[0]
    sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
    from dstrain import _connection, _snapshot, _stack
    from dstrain._connection import Link, report
    from dstrain._fork_server import ForkServer, die_with_parent
    from dstrain._group.variables import set_variables, uses_group
    from dstrain._messages import Failed

    die_with_parent()
    _connection.current = Link(int(os.environ.pop("DSTRAIN_SOCKET")))
    if "DSTRAIN_SNAPSHOT" in os.environ:
        _snapshot.install()  # a wrapper may have reset PYTHONPATH
    del sys.argv[0]
    path = os.path.abspath(sys.argv[0])
    sys.path.append(sys.path[0])  # the directory that contains this package
    sys.path[0] = os.path.dirname(path)
    script = types.ModuleType("__main__")
    script.__file__ = path
    sys.modules["__main__"] = script
    try:
        with open(path, "rb") as file:
            text = file.read()
        codes: Iterable[types.CodeType] = [compile(text, path, "exec", dont_inherit=True)]
        distributed = uses_group(path)
        forks = os.environ.pop("DSTRAIN_FORKS", "")
        if forks:
            codes = ForkServer(text, path, forks == "once").codes()
        else:
            _stack.install()
        try:
            for code in codes:
                if distributed:  # scripts often read RANK before they create the group
                    set_variables()
                exec(code, script.__dict__)  # inline, because report() omits exactly one frame
        except SystemExit as end:
            if end.code not in (None, 0):
                raise
        _connection.current.on_exit()
    except SystemExit as end:
        if isinstance(end.code, str):
            _connection.current.send(Failed(f"the script exited: {end.code}"[:900].encode()))
        raise
    except BaseException as error:
        report(error)
        raise SystemExit(1) from None


if __name__ == "__main__":
    if __package__:
        run_command()
    main()
