"""The `dstrain` command of the wheel, which starts the executable in this package."""

import os
import signal
import sys


def main() -> None:
    """Replaces this process with dstrain, leaving no trace of Python for the user's programs."""
    with open("/proc/self/environ", "rb") as file:  # Python may have added LC_CTYPE to os.environ
        entries = file.read().split(b"\0")
    variables = dict(entry.split(b"=", 1) for entry in entries if entry.find(b"=") > 0)
    variables[b"DSTRAIN_WHEEL_PYTHON"] = os.fsencode(sys.executable)
    # uvx puts its private environment first in PATH, without activating it. `python` in the user's
    # command must still be the user's.
    first, _, others = variables.get(b"PATH", b"").partition(b":")
    is_first = first == os.fsencode(os.path.dirname(sys.executable))
    is_active = os.path.realpath(os.getenv("VIRTUAL_ENV", "/")) == os.path.realpath(sys.prefix)
    if b"UV" in variables and is_first and not is_active and sys.prefix != sys.base_prefix:
        variables[b"PATH"] = others + b":" + first
    for number in signal.SIGPIPE, signal.SIGXFSZ:  # Python ignores these
        signal.signal(number, signal.SIG_DFL)
    program = os.path.join(os.path.dirname(__file__), "bin", "dstrain")
    os.execve(program, [program, *sys.argv[1:]], variables)
