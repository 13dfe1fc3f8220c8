"""Makes torch.multiprocessing.spawn start only this rank's process.

Every rank runs the parent. The child is a real process, as on one machine, so it inherits no seeds
or other state. Its call of init_process_group verifies that it was given the right index.
"""

from __future__ import annotations

import ctypes
import functools
import multiprocessing
import os
import sys
from collections.abc import Callable, Sequence
from typing import Any

import torch
from torch.multiprocessing.spawn import ProcessContext

from . import _cause, _connection
from ._launchers import rendezvous
from ._patch import intercept


def own_index(count: int) -> int | None:
    """A script starts either all ranks of the run, or those of its host."""
    own = rendezvous()
    for prefix in "", "LOCAL_":
        if count == int(own[f"{prefix}WORLD_SIZE"]):
            return int(own[f"{prefix}RANK"])
    return None


def check_rank(count: int, call: Callable[..., object], url: str, rank: int = -1,
               world_size: int = -1, **options: Any) -> object:
    own = rendezvous()
    given = (str(rank) if rank >= 0 else os.environ.get("RANK"),
             str(world_size) if world_size >= 0 else os.environ.get("WORLD_SIZE"))
    if own_index(count) is not None and given == (own["RANK"], own["WORLD_SIZE"]):
        return call(url, rank, world_size, **options)
    remedy = f"give the host {count} slots, as with --hosts local:{count}"
    if own["GROUP_WORLD_SIZE"] != "1":
        remedy = ("if the script has options for several nodes, pass it $NODE_RANK and "
                  "$GROUP_WORLD_SIZE through `sh -c`")
    raise RuntimeError(
        f"the script calls spawn with nprocs={count} and starts rank {given[0]} of {given[1]}, but "
        f"this is rank {own['RANK']} of {own['WORLD_SIZE']}; set nprocs and world_size to "
        f"int(os.environ['WORLD_SIZE']) and select the GPU with LOCAL_RANK, or {remedy}")


def run_in_child(call: Callable[..., object], /, *args: Any) -> None:
    """Reports exceptions, which multiprocessing does not pass to sys.excepthook."""
    inherited = _connection.current
    try:
        call(*args)
    except Exception as error:
        _cause.record_exception(error)
        if _connection.current is inherited:
            raise
        sys.excepthook(type(error), error, error.__traceback__)
        sys.exit(1)


def _child(position: int, indices: Sequence[int], count: int, is_rank: ctypes.c_bool,
           function: Callable[..., object], *args: Any) -> None:
    intercept("torch.distributed.distributed_c10d.rendezvous",
              functools.partial(check_rank, count), aliases=False)
    is_rank.value = True  # os._exit would skip the update below
    try:
        run_in_child(function, indices[position], *args)
    finally:
        is_rank.value = bool(_connection.current)


def _is_shared(value: object) -> bool:
    if isinstance(value, torch.Tensor):
        return not value.is_cuda and not value.is_sparse and value.is_shared()
    return type(value).__module__.startswith("multiprocessing.")


def start_processes(call: Callable[..., ProcessContext], fn: Callable[..., object],
                    args: Sequence[object] = (), nprocs: int = 1, join: bool = True,
                    *more: Any, **options: Any) -> ProcessContext | None:
    if _connection.current or multiprocessing.parent_process():  # a rank starts its own workers
        return call(fn, args, nprocs, join, *more, **options)
    index = own_index(nprocs)
    is_rank = multiprocessing.RawValue(ctypes.c_bool)

    def start(indices: Sequence[int], waits: bool) -> ProcessContext:
        return call(_child, (indices, nprocs, is_rank, fn, *args), len(indices), waits, *more,
                    **options)

    def finish(wait: Callable[..., bool], /, *given: Any, **limits: Any) -> bool:
        if not wait(*given, **limits):
            return False
        hook.remove()
        if not is_rank.value:  # the processes do other work, and the parent needs all of it
            start([other for other in range(nprocs) if other != index], True)
        elif index:
            sys.exit(0)  # the rest of the script runs once
        return True

    if index is None or nprocs == 1:
        return start(range(nprocs), join)
    if index == 0 and (shared := [type(value).__name__ for value in args if _is_shared(value)]):
        _connection.warn(f"the ranks do not share the {shared[0]} that the script passes to spawn, "
                         "so it gets only the results of process 0; use torch.distributed instead")
    context = start([index], False)
    hook = intercept((context, "join"), finish)
    while join and not context.join():
        pass
    return None if join else context
