"""Summarises what a module's result can depend on, apart from its weights and arguments."""

from __future__ import annotations

import dis
import functools
import gc
import logging
from types import CodeType, FunctionType, ModuleType

from torch import Tensor, nn

from .rows import PLAIN

DEPTH = 4  # of references from a layer
LONG = 1024  # items; of a longer container, only the length counts
OF_MODULE = {"forward", *vars(nn.Module())} - {"training", "_buffers"}
OPAQUE = nn.Module, ModuleType, logging.Logger


def has_hooks(module: nn.Module) -> bool:
    """The module's own hooks surround the divided call, and so see the whole batch."""
    return (any(layer._forward_hooks or layer._forward_pre_hooks or layer._backward_hooks
                for layer in module.modules() if layer is not module)
            or any(weight._backward_hooks for weight in module.parameters()))


@functools.cache
def _global_names(code: CodeType) -> list[str]:
    inner = [name for part in code.co_consts if isinstance(part, CodeType)
             for name in _global_names(part)]
    return inner + [step.argval for step in dis.get_instructions(code)
                    if step.opname == "LOAD_GLOBAL"]


def _references(value: object) -> list[object]:
    """Follows only the script's own code, because libraries keep caches in their variables."""
    if isinstance(value, (dict, list, tuple)):
        parts = value.values() if isinstance(value, dict) else value
        return list(parts) if len(value) <= LONG else [len(value)]
    if isinstance(value, type):
        return [part for base in value.__mro__ if base not in nn.Module.__mro__
                for name, part in vars(base).items()
                if not name.startswith("__") and isinstance(part, (FunctionType, *PLAIN))]
    if isinstance(value, FunctionType):
        if "-packages/" in value.__code__.co_filename or hasattr(value, "dstrain_chain"):
            return []
        cells = gc.get_referents(*value.__closure__ or ())  # skips the empty ones
        return [*cells, *map(value.__globals__.get, _global_names(value.__code__))]
    return [] if isinstance(value, OPAQUE) else list(getattr(value, "__dict__", {}).values())


def state_of(module: nn.Module) -> list[object]:
    """A trial holds while this stays equal. Updates change the versions of parameters, and DDP's
    broadcasts those of buffers."""
    state: list[object] = [has_hooks(module)]
    state += [buffer.item() for buffer in module.buffers() if buffer.numel() == 1]
    seen = set(map(id, (*module.parameters(), *module.buffers())))
    values: list[object] = [type(layer) for layer in module.modules()]
    values += [value for layer in module.modules() for name, value in vars(layer).items()
               if name not in OF_MODULE]
    for _ in range(DEPTH):
        following = []
        for value in values:
            if not isinstance(value, (dict, list, tuple)):
                state.append(value if isinstance(value, PLAIN) else id(value))
            if isinstance(value, PLAIN) or id(value) in seen:
                continue
            seen.add(id(value))
            if isinstance(value, Tensor):
                state.append(value.is_inference() or value._version)
            else:
                following += _references(value)
        values = following
    return state
