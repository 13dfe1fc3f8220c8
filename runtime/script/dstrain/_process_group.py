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
from ._connection import BLOCKS, COLLECT, FAILED, INITIAL, LEAVE, Link, Note, report, say

ROOM = 1 << 22  # floats of a process group that travel at once
ALONE_STEPS = 1000  # more than ranks take between two averages of their weights
ADD, BROADCAST, GATHER, BARRIER = range(4)  # collectives, as in runtime/script/group.c
LACKING = ("all_to_all", "all_to_all_single", "irecv", "isend", "monitored_barrier", "recv",
           "reduce_scatter", "reduce_scatter_tensor", "scatter", "scatter_object_list", "send")


class Collectives:
    """Collectives of a process group, in the order of their calls, on a thread beside training."""

    def __init__(self, link: Link) -> None:
        import torch

        self._torch, self._link = torch, link
        self.rank, self.world = (int(os.environ[f"DSTRAIN_{n}"]) for n in ("RANK", "WORLD"))
        memory, note = link.join({
            "group": True, "tensors": [("group", False, [ROOM])],
            "software": f"Python {sys.version.split()[0]}, PyTorch {torch.__version__}",
        })
        floats = torch.frombuffer(memory, dtype=torch.float32)
        self._floats = floats[:ROOM]
        self._bytes = self._floats.view(torch.uint8)
        self._gathered = floats[note.a : BLOCKS * note.a].view(torch.uint8)
        link.tell(Note(INITIAL))
        link.hear()  # all ranks are there
        self.used = False  # to pass on numbers, not only to wait
        self.alone = 0  # updates of the weights before that
        self._calls: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _run(self) -> None:
        for call in iter(self._calls.get, None):
            call()

    def call(self, work: Callable[[], Any]) -> Any:
        """Queues a collective. The result is a future of what `work` returns."""
        future = self._torch.futures.Future()

        def run() -> None:
            try:
                with self._torch.no_grad():
                    future.set_result(work())
            except BaseException as error:
                report(error)  # ends this process: PyTorch would go on as if nothing had happened

        self._calls.put(run)
        return future

    def _collect(self, kind: int, size: int, root: int = 0) -> None:
        self.used |= kind != BARRIER
        self._link.tell(Note(COLLECT, kind, size, float(root)))
        self._link.hear()

    def name_of(self, operation: Any) -> str:
        """The method of tensors that does the same."""
        all_ops = self._torch.distributed.ReduceOp
        names = {all_ops.SUM: "sum", all_ops.AVG: "mean", all_ops.MAX: "amax", all_ops.MIN: "amin",
                 all_ops.PRODUCT: "prod"}
        for known, name in names.items():
            if operation == known:
                return name
        raise RuntimeError("dstrain's process group has no bitwise reductions")

    def reduce(self, tensor: Any, name: str) -> None:
        if tensor.dtype != self._torch.float32 or name not in ("sum", "mean"):
            tensor.copy_(getattr(self._torch.stack(self.gather(tensor)), name)(0))
            return
        flat = tensor.contiguous().view(-1)
        for at in range(0, flat.numel(), ROOM):
            piece = flat[at : at + ROOM]
            self._floats[: piece.numel()].copy_(piece)
            self._collect(ADD, piece.numel())
            piece.copy_(self._floats[: piece.numel()])
        if not tensor.is_contiguous():
            tensor.copy_(flat.view(tensor.shape))
        if name == "mean":
            tensor /= self.world

    def broadcast(self, tensor: Any, root: int) -> None:
        flat = tensor.contiguous().view(-1).view(self._torch.uint8)
        for at in range(0, flat.numel(), ROOM * 4):
            piece = flat[at : at + ROOM * 4]
            self._bytes[: piece.numel()].copy_(piece)
            self._collect(BROADCAST, piece.numel(), root)
            piece.copy_(self._bytes[: piece.numel()])
        if not tensor.is_contiguous():
            tensor.copy_(flat.view(tensor.dtype).view(tensor.shape))

    def gather(self, tensor: Any) -> list[Any]:
        flat = tensor.contiguous().view(-1).view(self._torch.uint8)
        room = min(ROOM * 4, self._gathered.numel() // self.world)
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
        """Once all that was queued is done."""
        self.call(self._tell_end)
        self._calls.put(None)
        self._thread.join()  # in PyTorch's code, Python's end would abort it

    def _tell_end(self) -> None:
        apart = self.alone and not self.used
        self._link.tell(Note(FAILED, text=self.solitude().encode()) if apart else Note(LEAVE))

    def note_update(self) -> None:
        """Ranks may take steps alone before they average their weights. Without an average, they
        train apart, which nobody wants."""
        self.alone = 0 if self.used or self.world == 1 else self.alone + 1
        if self.alone > ALONE_STEPS:
            self.alone = 0  # this is the only word of it
            raise RuntimeError(self.solitude())

    def solitude(self) -> str:
        return (f"each of the {self.world} ranks trained alone, as nothing exchanged gradients or "
                "weights; wrap the model in DistributedDataParallel; Lightning's Trainer needs "
                f"strategy='ddp', devices=1, num_nodes={self.world}")


def announce(all_of: Collectives) -> None:
    """Tells Accelerate, Transformers and Lightning of the other ranks, as torchrun would, or each
    would train alone. To them a rank is the only one of its host, as it sees one GPU."""
    import torch

    rank, world = str(all_of.rank), str(all_of.world)
    os.environ.update(RANK=rank, WORLD_SIZE=world, GROUP_RANK=rank, GROUP_WORLD_SIZE=world,
                      LOCAL_RANK="0", LOCAL_WORLD_SIZE="1")
    os.environ.setdefault("MASTER_ADDR", "dstrain.invalid")  # has to be set; nobody connects to it
    if not torch.cuda.is_available():  # Accelerate ignores the other ranks, unless told so
        os.environ.setdefault("ACCELERATE_USE_CPU", "true")


def watch_updates(all_of: Collectives) -> None:
    from torch.optim import optimizer

    if hasattr(optimizer, "register_optimizer_step_pre_hook"):
        optimizer.register_optimizer_step_pre_hook(lambda *_: all_of.note_update())
        return
    base: Any = optimizer.Optimizer
    zero_grad = base.zero_grad

    def noted(self: Any, *args: Any, **options: Any) -> None:  # before PyTorch 2.0
        if self.state:  # it has updated weights
            all_of.note_update()
        zero_grad(self, *args, **options)

    base.zero_grad = noted


def cover_calls(world: int) -> None:
    """Functions of torch.distributed that do not get as far as a group written in Python."""
    import torch.distributed as dist

    new_group = dist.new_group

    def ours(ranks: Any = None, timeout: Any = None, backend: Any = None, **options: Any) -> Any:
        """Another backend would wait for ever for ranks that it cannot reach."""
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

    def lacking(name: str, *_: Any, **__: Any) -> None:
        raise RuntimeError(f"dstrain's process group has no {name}; start the script by "
                           "`dstrain run --launch`, which leaves the network to PyTorch")

    dist.new_group, dist.all_gather_into_tensor = ours, all_gather_into_tensor
    dist.reduce, dist.gather, dist.gather_object = reduce, gather, gather_object
    for name in LACKING:
        setattr(dist, name, functools.partial(lacking, name))


def define_group(all_of: Collectives) -> Any:
    """Returns the ProcessGroup subclass, which cannot be defined before PyTorch is imported."""
    import torch
    import torch.distributed as dist

    # Its wait() needs neither this thread nor Python's lock.
    work_of = torch._C._distributed_c10d._create_work_from_future

    class Group(dist.ProcessGroup):
        def getBackendName(self) -> str:
            return "dstrain"

        def allreduce(self, tensors: list[Any], options: Any = None) -> Any:
            name = all_of.name_of(options.reduceOp if options else dist.ReduceOp.SUM)

            def work() -> list[Any]:
                for tensor in tensors:
                    all_of.reduce(tensor, name)
                return tensors

            return work_of(all_of.call(work))

        def broadcast(self, tensors: list[Any], options: Any) -> Any:
            def work() -> list[Any]:
                for tensor in tensors:
                    all_of.broadcast(tensor, options.rootRank)
                return tensors

            return work_of(all_of.call(work))

        def allgather(self, outputs: list[list[Any]], inputs: list[Any],
                      options: Any = None) -> Any:
            def work() -> list[list[Any]]:
                for out, tensor in zip(outputs, inputs):
                    for one, part in zip(out, all_of.gather(tensor)):
                        one.copy_(part)
                return outputs

            return work_of(all_of.call(work))

        def barrier(self, *_: Any, **__: Any) -> Any:
            def work() -> list[Any]:
                all_of.barrier()
                return []

            return work_of(all_of.call(work))

    return Group


def init_process_group() -> None:
    """In place of torch.distributed.init_process_group: its collectives travel over dstrain's
    connections. For DistributedDataParallel and what stands on it."""
    import torch.distributed as dist

    if _connection.current is None:
        say("no run has started this script: it trains alone")
        dist.init_process_group("gloo", store=dist.HashStore(), rank=0, world_size=1)
        return
    all_of = Collectives(_connection.current)
    group_class = define_group(all_of)

    def create(store: Any, rank: int, size: int, timeout: Any) -> Any:
        if size != all_of.world:
            raise RuntimeError("dstrain's process group has no groups of some ranks")
        return group_class(rank, size)

    store = dist.HashStore()
    try:
        dist.Backend.register_backend("dstrain", create, devices=["cpu", "cuda"])
    except TypeError:  # before PyTorch 2.0, which also waits until the store has all ranks
        dist.Backend.register_backend("dstrain", create)
        for group in range(64):
            store.add(f"store_based_barrier_key:{group}", all_of.world - 1)
    dist.init_process_group("dstrain", store=store, rank=all_of.rank, world_size=all_of.world)
    atexit.register(all_of.leave)
    cover_calls(all_of.world)
    announce(all_of)
    watch_updates(all_of)
