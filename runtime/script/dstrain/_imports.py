"""Waits for an unchanged script (model.command) to import PyTorch or a launcher."""

from __future__ import annotations

import io
import os
import sys

from . import _cause
from ._patch import intercept, when_found, when_imported

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from importlib.abc import Loader
    from types import CodeType, ModuleType

LAUNCHERS = "torch.distributed.run", "accelerate.commands.launch", "composer.cli.launcher"


def _mark_import(call: Callable[[Loader, ModuleType], None], loader: Loader,
                 module: ModuleType) -> None:
    """Holds a file whose name shows runtime/worker/python_stack.c which module is being imported.

    The stack is not available yet, because the process starts no thread before PyTorch is loaded.
    """
    try:
        mark: io.IOBase = io.FileIO(os.memfd_create(f"dstrain-import {module.__name__}"))
    except (AttributeError, OSError):  # training works without it
        mark = io.BytesIO()
    with mark:
        call(loader, module)


def _launcher_code(call: Callable[[Loader, str], CodeType], loader: Loader, name: str) -> CodeType:
    """`python -m` would run the launcher without importing it."""
    if name in LAUNCHERS and name not in sys.modules:
        return compile(f"from {name} import main; main()", "<launcher>", "exec")
    return call(loader, name)


def _adapt(module: ModuleType) -> None:
    __import__("torch")  # first, because that import comes back here
    from . import _entry, _launchers

    if module.__name__ in LAUNCHERS:
        _launchers.adapt(module)
    else:
        _entry.install()


def watch() -> None:
    _cause.install()
    for name in "torch", *LAUNCHERS:
        when_found(name, lambda spec: intercept((spec.loader, "exec_module"), _mark_import))
        when_imported(name, _adapt)
    for name in LAUNCHERS:
        when_found(name, lambda spec: intercept((spec.loader, "get_code"), _launcher_code))
