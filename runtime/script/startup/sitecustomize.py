"""Prepares a program's Python processes, which import this module at startup through PYTHONPATH.

The modules that it loads must work with Python 3.8, and import nothing slow, such as typing.
"""

from __future__ import annotations

import os
import sys


def find_work_copy() -> str | None:
    """Returns the copy of the program's directory that contains the current one, if any."""
    try:
        path = os.getcwd()
    except OSError:
        return None
    while path != "/" and not os.path.exists(os.path.join(path, ".dstrain-owned-work")):
        path = os.path.dirname(path)
    return None if path == "/" else path


def restart_with_copy() -> None:
    """Restarts the interpreter with `run_main`, because it reads a script without `open`."""
    with open("/proc/self/cmdline", "rb") as file:
        words = file.read().split(b"\0")[:-1]
    count = len(words) - len(sys.argv)
    os.execv(sys.executable, [*words[:count], os.fsencode(__file__), *words[count:]])


def run_main() -> None:
    """Runs the script that is the first argument, as Python would."""
    del sys.argv[0]
    path = os.path.abspath(sys.argv[0])
    if not getattr(sys.flags, "safe_path", False):
        sys.path[0] = os.path.dirname(os.path.realpath(path))
    script = sys.modules["__main__"] = type(sys)("__main__")
    script.__file__ = path
    with open(path, "rb") as file:
        code = compile(file.read(), path, "exec", dont_inherit=True)
    exec(code, vars(script))


def install() -> None:
    """Loads this run's copy of the package, even if another version is installed."""
    sys.path.insert(0, os.path.dirname(os.path.dirname(__file__)))
    __import__("dstrain")
    del sys.path[0]
    if "DSTRAIN_SNAPSHOT" in os.environ:
        from dstrain import _listing, _snapshot

        _listing.install(os.path.dirname(os.environ["DSTRAIN_SNAPSHOT"]) + "/order",
                         os.environ["DSTRAIN_SNAPSHOT_OF"], is_copy=False)
        if _snapshot.install().is_changed(getattr(sys, "argv", [""])[0]):
            restart_with_copy()
    elif copy := find_work_copy():
        from dstrain import _listing, _work_copy

        _listing.install(copy + "/.dstrain-order", copy, is_copy=True)
        _work_copy.install(copy)
    if "DSTRAIN_WORKER" in os.environ:
        from dstrain import _imports

        _imports.watch()
    signal = __import__("_signal")  # importing signal would slow down every start
    if signal.getsignal(signal.SIGINT) == signal.SIG_IGN:  # a shell has started it with `&`
        signal.signal(signal.SIGINT, signal.default_int_handler)


def start() -> None:
    """Installs the hooks, then imports the sitecustomize module that this one hides."""
    module = sys.modules.pop(__name__)
    sys.path[:] = [entry for entry in sys.path
                   if os.path.abspath(entry) != os.path.dirname(__file__)]
    if "dstrain._patch" not in sys.modules:  # a run within a run has two of these modules
        install()
    try:
        __import__(__name__)
    except ModuleNotFoundError as error:
        if error.name != __name__:
            raise
    finally:
        sys.modules.setdefault(__name__, module)


if __name__ == "__main__":
    run_main()
else:
    start()
