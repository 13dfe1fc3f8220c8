"""Wraps PyTorch's functions."""

from __future__ import annotations

import contextlib
import functools
import re
from collections.abc import Callable, Iterator
from typing import Any

from ._torch.tensors import untraced

INTERRUPTED = r"(^|: )(KeyboardInterrupt|Stopped): "


def patch(owner: Any, name: str, around: Callable[..., Iterator[None]]) -> None:
    """Makes a function run at the `yield` of a generator that receives the same arguments.
    torch.compile still compiles the function, but not the generator."""
    original, manager = getattr(owner, name), contextlib.contextmanager(around)

    @untraced
    def enter(args: Any, options: Any) -> Any:
        context = manager(*args, **options)
        context.__enter__()
        return context

    @untraced
    def leave(context: Any, error: BaseException | None) -> None:
        context.__exit__(error and type(error), error, error and error.__traceback__)
        # PyTorch's C++ code converts an exception that passes through it, as from a hook.
        if isinstance(error, RuntimeError) and re.search(INTERRUPTED, str(error)):
            raise KeyboardInterrupt from None

    def patched(*args: Any, **options: Any) -> Any:
        context = enter(args, options)
        try:
            result = original(*args, **options)
        except BaseException as error:
            leave(context, error)
            raise
        leave(context, None)
        return result

    setattr(owner, name, functools.wraps(original)(untraced(patched, recursive=False)))
