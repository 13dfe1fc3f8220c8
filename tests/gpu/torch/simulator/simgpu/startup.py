"""Shortens PyTorch's start and exit, which take most of a test's time."""

import atexit
import contextlib
import gc
import os
import sys
from collections.abc import Iterator


@contextlib.contextmanager
def importing() -> Iterator[None]:
    """Hides the objects that an import creates from the garbage collector."""
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()


def shorten() -> None:
    os.environ.setdefault("OMP_NUM_THREADS", "1")  # idle threads spin
    sys.modules["triton"] = None  # its kernels could not run
    gc.set_threshold(50_000)
    atexit.register(gc.freeze)
