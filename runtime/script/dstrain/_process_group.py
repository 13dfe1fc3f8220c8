"""A torch.distributed backend: dstrain.init_process_group."""

from __future__ import annotations

import atexit
import functools
import os
import queue
import sys
import threading
from collections.abc import Callable
from typing import Any

from . import _connection
from ._connection import BLOCKS, COLLECT, FAILED, INITIAL, LEAVE, Link, Note, notify, report

CAPACITY = 1 << 22  # maximum number of floats per transfer
ALONE_STEPS = 1000  # more steps than any local SGD period
ADD, BROADCAST, GATHER, BARRIER = range(4)  # collectives, as in runtime/script/group.c
UNSUPPORTED = ("all_to_all", "all_to_all_single", "irecv", "isend", "monitored_barrier", "recv",
           "reduce_scatter", "reduce_scatter_tensor", "scatter", "scatter_object_list", "send")


class Collectives:
    """Runs the collectives of a process group in call order, on a background thread."""

    def __init__(self, link: Link) -> None:
        import torch

        self._torch, self._link = torch, link
        self.rank, self.world = (int(os.environ[f"DSTRAIN_{n}"]) for n in ("RANK", "WORLD"))
        memory, note = link.join({
            "group": True, "tensors": [("group", False, [CAPACITY])],
            "software": f"Python {sys.version.split()[0]}, PyTorch {torch.__version__}",
        })
        floats = torch.frombuffer(memory, dtype=torch.float32)
        self._floats = floats[:CAPACITY]
        self._bytes = self._floats.view(torch.uint8)
        self._gathered = floats[note.a : BLOCKS * note.a].view(torch.uint8)
        link.send(Note(INITIAL))
        link.receive()  # waits for all ranks
        self.used = False  # a collective other than a barrier has run
        self.alone = 0  # optimizer steps before the first such collective
        self._calls: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _run(self) -> None:
        for call in iter(self._calls.get, None):
            call()

    def call(self, work: Callable[[], Any]) -> Any:
        """Queues a collective. Returns a future for the result of `work`."""
        future = self._torch.futures.Future()

        def run() -> None:
            try:
                with self._torch.no_grad():
                    future.set_result(work())
            except BaseException as error:
                report(error)  # ends this process, because PyTorch would ignore the error

        self._calls.put(run)
        return future

    def _collect(self, kind: int, size: int, root: int = 0) -> None:
        self.used |= kind != BARRIER
        self._link.send(Note(COLLECT, kind, size, float(root)))
        self._link.receive()

    def name_of(self, operation: Any) -> str:
        """Returns the name of the tensor method that performs a ReduceOp."""
        all_ops = self._torch.distributed.ReduceOp
        names = {all_ops.SUM: "sum", all_ops.AVG: "mean", all_ops.MAX: "amax", all_ops.MIN: "amin",
                 all_ops.PRODUCT: "prod"}
        for known, name in names.items():
            if operation == known:
                return name
        raise RuntimeError("dstrain's process group does not support bitwise reductions")

    def reduce(self, tensor: Any, name: str) -> None:
        if tensor.dtype != self._torch.float32 or name not in ("sum", "mean"):
            tensor.copy_(getattr(self._torch.stack(self.gather(tensor)), name)(0))
            return
        flat = tensor.contiguous().view(-1)
        for at in range(0, flat.numel(), CAPACITY):
            piece = flat[at : at + CAPACITY]
            self._floats[: piece.numel()].copy_(piece)
            self._collect(ADD, piece.numel())
            piece.copy_(self._floats[: piece.numel()])
        if not tensor.is_contiguous():
            tensor.copy_(flat.view(tensor.shape))
        if name == "mean":
            tensor /= self.world

    def broadcast(self, tensor: Any, root: int) -> None:
        flat = tensor.contiguous().view(-1).view(self._torch.uint8)
        for at in range(0, flat.numel(), CAPACITY * 4):
            piece = flat[at : at + CAPACITY * 4]
            self._bytes[: piece.numel()].copy_(piece)
            self._collect(BROADCAST, piece.numel(), root)
            piece.copy_(self._bytes[: piece.numel()])
        if not tensor.is_contiguous():
            tensor.copy_(flat.view(tensor.dtype).view(tensor.shape))

    def gather(self, tensor: Any) -> list[Any]:
        flat = tensor.contiguous().view(-1).view(self._torch.uint8)
        room = min(CAPACITY * 4, self._gathered.numel() // self.world)
        parts: list[list[Any]] = [[] for _ in range(self.world)]
        for at in range(0, flat.numel(), room):
            piece = flat[at : at + room]
            size = piece.numel()
            self._bytes[:size].copy_(piece)
            self._collect(GATHER, size)
            for rank, part in enumerate(parts):
                part.append(self._gathered[rank * size : (rank + 1) * size].clone())
        return [self._torch.cat(part).view(tensor.dtype).view(tensor.shape).to(tensor.device)
                for part in parts]

    def barrier(self) -> None:
        self._collect(BARRIER, 0)

    def leave(self) -> None:
        """Leaves the group after the queued collectives have finished."""
        self.call(self._send_end)
        self._calls.put(None)
        self._thread.join()  # interpreter shutdown would abort a thread inside PyTorch

    def _send_end(self) -> None:
        apart = self.alone and not self.used
        note = Note(FAILED, text=self.unsynchronized().encode()) if apart else Note(LEAVE)
        self._link.send(note)

    def note_update(self) -> None:
        """Counts an optimizer step, and fails if the ranks appear never to synchronise."""
        self.alone = 0 if self.used or self.world == 1 else self.alone + 1
        if self.alone > ALONE_STEPS:
            self.alone = 0  # report it only once
            raise RuntimeError(self.unsynchronized())

    def unsynchronized(self) -> str:
        return (f"the {self.world} ranks trained independently and never exchanged gradients or "
                "weights; wrap the model in DistributedDataParallel, or give Lightning's Trainer "
                f"strategy='ddp', devices=1, num_nodes={self.world}")


def announce(collectives: Collectives) -> None:
    """Sets torchrun's environment variables, which Accelerate, Transformers and Lightning read.
    Each rank appears as a separate host, because it sees only one GPU."""
    import torch

    rank, world = str(collectives.rank), str(collectives.world)
    os.environ.update(RANK=rank, WORLD_SIZE=world, GROUP_RANK=rank, GROUP_WORLD_SIZE=world,
                      LOCAL_RANK="0", LOCAL_WORLD_SIZE="1")
    os.environ.setdefault("MASTER_ADDR", "dstrain.invalid")  # required, but never connected to
    if not torch.cuda.is_available():  # otherwise Accelerate ignores the other ranks
        os.environ.setdefault("ACCELERATE_USE_CPU", "true")


def watch_updates(collectives: Collectives) -> None:
    from torch.optim import optimizer

    if hasattr(optimizer, "register_optimizer_step_pre_hook"):
        optimizer.register_optimizer_step_pre_hook(lambda *_: collectives.note_update())
        return
    base: Any = optimizer.Optimizer
    zero_grad = base.zero_grad

    def noted(self: Any, *args: Any, **options: Any) -> None:  # before PyTorch 2.0
        if self.state:  # it has updated weights
            collectives.note_update()
        zero_grad(self, *args, **options)

    base.zero_grad = noted


def cover_calls(world: int) -> None:
    """Replaces the torch.distributed functions that never reach a Python process group."""
    import torch.distributed as dist

    new_group = dist.new_group

    def ours(ranks: Any = None, timeout: Any = None, backend: Any = None, **options: Any) -> Any:
        """Ignores `backend`: another backend would hang, unable to reach the other ranks."""
        if timeout:
            options["timeout"] = timeout
        return new_group(ranks, **options)

    def all_gather_into_tensor(output: Any, tensor: Any, group: Any = None,
                               async_op: bool = False) -> Any:
        parts = list(output.view(world, *tensor.shape).unbind())
        return dist.all_gather(parts, tensor, group, async_op)

    def reduce(tensor: Any, dst: Any = None, op: Any = dist.ReduceOp.SUM, group: Any = None,
               async_op: bool = False, **_: Any) -> Any:
        return dist.all_reduce(tensor, op, group, async_op)

    def gather(tensor: Any, gather_list: Any = None, dst: Any = None, group: Any = None,
               async_op: bool = False, **_: Any) -> Any:
        parts = gather_list or [tensor.clone() for _ in range(world)]
        return dist.all_gather(parts, tensor, group, async_op)

    def gather_object(obj: Any, object_gather_list: Any = None, dst: Any = None,
                      group: Any = None, **_: Any) -> None:
        dist.all_gather_object(object_gather_list or [None] * world, obj, group)

    def unsupported(name: str, *_: Any, **__: Any) -> None:
        raise RuntimeError(f"dstrain's process group does not support {name}; run the script with "
                           "`dstrain run --launch` to use PyTorch's own backends")

    dist.new_group, dist.all_gather_into_tensor = ours, all_gather_into_tensor
    dist.reduce, dist.gather, dist.gather_object = reduce, gather, gather_object
    for name in UNSUPPORTED:
        setattr(dist, name, functools.partial(unsupported, name))


def define_group(collectives: Collectives) -> Any:
    """Returns the ProcessGroup subclass, which cannot be defined before PyTorch is imported."""
    import torch
    import torch.distributed as dist

    # The wait() of this work object needs neither the calling thread nor the GIL.
    work_of = torch._C._distributed_c10d._create_work_from_future

    class Group(dist.ProcessGroup):
        def getBackendName(self) -> str:
            return "dstrain"

        def allreduce(self, tensors: list[Any], options: Any = None) -> Any:
            name = collectives.name_of(options.reduceOp if options else dist.ReduceOp.SUM)

            def work() -> list[Any]:
                for tensor in tensors:
                    collectives.reduce(tensor, name)
                return tensors

            return work_of(collectives.call(work))

        def broadcast(self, tensors: list[Any], options: Any) -> Any:
            def work() -> list[Any]:
                for tensor in tensors:
                    collectives.broadcast(tensor, options.rootRank)
                return tensors

            return work_of(collectives.call(work))

        def allgather(self, outputs: list[list[Any]], inputs: list[Any],
                      options: Any = None) -> Any:
            def work() -> list[list[Any]]:
                for out, tensor in zip(outputs, inputs):
                    for one, part in zip(out, collectives.gather(tensor)):
                        one.copy_(part)
                return outputs

            return work_of(collectives.call(work))

        def barrier(self, *_: Any, **__: Any) -> Any:
            def work() -> list[Any]:
                collectives.barrier()
                return []

            return work_of(collectives.call(work))

    return Group


def init_process_group() -> None:
    """Replaces torch.distributed.init_process_group, so that collectives use dstrain's connections.
    Use it with DistributedDataParallel and the libraries that build on it."""
    import torch.distributed as dist

    if _connection.current is None:
        notify("not started by `dstrain run`; training in one process")
        dist.init_process_group("gloo", store=dist.HashStore(), rank=0, world_size=1)
        return
    collectives = Collectives(_connection.current)
    group_class = define_group(collectives)

    def create(store: Any, rank: int, size: int, timeout: Any) -> Any:
        if size != collectives.world:
            raise RuntimeError("dstrain's process group does not support subgroups")
        return group_class(rank, size)

    store = dist.HashStore()
    try:
        dist.Backend.register_backend("dstrain", create, devices=["cpu", "cuda"])
    except TypeError:  # before PyTorch 2.0, which also waits until the store has all ranks
        dist.Backend.register_backend("dstrain", create)
        for group in range(64):
            store.add(f"store_based_barrier_key:{group}", collectives.world - 1)
    dist.init_process_group("dstrain", store=store, rank=collectives.rank,
                            world_size=collectives.world)
    atexit.register(collectives.leave)
    cover_calls(collectives.world)
    announce(collectives)
    watch_updates(collectives)
