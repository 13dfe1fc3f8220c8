"""The operations of dstrain's torch.distributed.ProcessGroup."""

from __future__ import annotations

import contextlib
import functools
import os
import time
from collections.abc import Callable, Sequence
from datetime import timedelta
from typing import Any, Protocol, Union

import torch
import torch.distributed as dist
from torch import Tensor

from .._patch import untraced
from .._torch import private
from .._torch.tensors import capturing
from .base import BaseGroup, Options, require
from .channel import assign, size_of
from .collectives import REDUCTIONS, Collective, flattened, fold
from .island import batches, pack, unpack
from .usage import usage
from .work import Job, Lane, profiled, work_of

OPERATIONS = {name: getattr(dist.ReduceOp, name) for name in (*REDUCTIONS, "AVG", "PREMUL_SUM")}
BARRIER_TAG = -1  # of monitored_barrier; the tags of scripts are not negative

Tensors = Union[Tensor, Sequence["Tensors"]]


def listed(tensors: Tensors) -> list[Tensor]:
    """Returns the tensors in an argument, which is a tensor or a nested list."""
    if isinstance(tensors, (list, tuple)):
        return [tensor for part in tensors for tensor in listed(part)]
    return [tensors] if isinstance(tensors, torch.Tensor) else []


class Rooted(Options, Protocol):
    rootRank: int


class Reduction:
    """A ReduceOp, as one of REDUCTIONS with optional steps before and after it."""

    def __init__(self, options: Options | dist.ReduceOp | None, tensors: Sequence[Tensor]) -> None:
        operation: Any = getattr(options, "reduceOp", options)
        self.name = next(name for name, known in OPERATIONS.items()
                         if operation is None or operation == known)
        self.basic = self.name if self.name in REDUCTIONS else "SUM"
        self._factor = operation.__getstate__()[1] if self.name == "PREMUL_SUM" else None
        if self.name[0] == "B":
            require(not any(t.is_floating_point() or t.is_complex() for t in tensors),
                    f"Cannot use ReduceOp.{self.name} with non-integral dtype")

    def prepare(self, tensor: Tensor) -> Tensor:
        return tensor if self._factor is None else (tensor.detach() * self._factor).to(tensor.dtype)

    def finish(self, tensor: Tensor, count: int) -> None:
        if self.name == "AVG":
            exact = tensor.is_floating_point() or tensor.is_complex()
            with torch.inference_mode(tensor.is_inference()):
                tensor.data.div_(count, rounding_mode=None if exact else "trunc")


def operation(method: Callable[..., Job]) -> Callable[..., dist.Work]:
    """Makes a method return a Work, counts its tensors, and leaves them to NCCL if it applies."""
    name = method.__name__

    def wrapper(group: Group, *args: Any, **options: Any) -> dist.Work:
        tensors = listed(args[:2])
        usage.note(name, tensors)
        if usage.in_pass and not group.is_private and name not in ("allreduce", "broadcast"):
            usage.splits |= any(tensor.dim() > 2 for tensor in tensors) or "gather" not in name
        on_gpu = bool(tensors) and tensors[0].is_cuda
        if on_gpu:
            group.gpu = tensors[0].device
        if group.files and name != "barrier":
            group.files.publish()
        if on_gpu and group.nccl:
            if group.files:
                group.files.is_eager = True
                group.files.receive()
            known = next(n for n in (name, *ALIASES.get(name, ())) if hasattr(group.nccl, n))
            work: dist.Work = getattr(group.nccl, known)(*args, **options)
            return work
        require(not (on_gpu and capturing()),
                f"cannot capture {name} in a CUDA graph, because it does not use NCCL alone; use "
                "the nccl backend and, between hosts, --set transport=nccl")
        require(name == "allreduce" or all(t.layout == torch.strided for t in tensors),
                f"{name} does not support sparse tensors; use to_dense()")
        start = functools.partial(method, group, *args, **options)
        if private.usable("profiler") and torch._C._autograd._profiler_enabled():
            title, inputs = EVENTS[name]
            backend = "nccl" if on_gpu else "gloo"
            job = profiled(start, f"{backend}:{title}", listed(args[inputs : inputs + 1]))
        else:
            job = start()
        if group.batch is not None:
            group.batch.append(job)
        return work_of(job)

    return functools.update_wrapper(untraced(wrapper), method)


# The profiler's name for each method, and the position of its input. Trace viewers recognise
# communication by the names that PyTorch's own backends use.
EVENTS = {
    "all_gather_single": ("all_gather", 1), "all_gather_single_coalesced": ("all_gather", 1),
    "allgather": ("all_gather", 1), "allgather_coalesced": ("all_gather", 1),
    "allreduce": ("all_reduce", 0), "allreduce_coalesced": ("all_reduce", 0),
    "alltoall": ("all_to_all", 1), "all_to_all_single": ("all_to_all", 1),
    "barrier": ("barrier", 0), "broadcast": ("broadcast", 0), "reduce": ("reduce", 0),
    "gather": ("gather", 1), "gather_single": ("gather", 1), "scatter": ("scatter", 1),
    "reduce_scatter": ("reduce_scatter", 1), "reduce_scatter_single": ("reduce_scatter", 1),
    "reduce_scatter_single_coalesced": ("reduce_scatter", 1),
    "send": ("send", 0), "recv": ("recv", 0), "recv_anysource": ("recvAnySource", 0),
}

# Other names of methods, in different versions of PyTorch.
ALIASES = {
    "all_gather_single": ("_allgather_base",),
    "all_gather_single_coalesced": ("allgather_into_tensor_coalesced",),
    "all_to_all_single": ("alltoall_base",),
    "gather_single": ("gather_into_tensor",),
    "recv_anysource": ("recvAnysource",),
    "reduce_scatter_single": ("_reduce_scatter_base",),
    "reduce_scatter_single_coalesced": ("reduce_scatter_tensor_coalesced",),
}


class Group(BaseGroup):
    def _member(self, options: Rooted | int) -> int:
        member = options if isinstance(options, int) else options.rootRank
        require(0 <= member < self._count, f"invalid rank {member} in a group of {self._count}")
        return member

    def _per_member(self, name: str, tensors: Sequence[Tensor], like: Tensor) -> list[list[Tensor]]:
        """Checks a list of one tensor per member. This rank's must have the size of `like`."""
        require(len(tensors) == self._count,
                f"{name}: expected {self._count} tensors, one per rank, but got {len(tensors)}")
        own = tensors[self._index]
        require(all(tensor.dtype == like.dtype for tensor in tensors),
                f"{name}: invalid tensor type; all tensors must be {like.dtype}")
        require(own.numel() == like.numel(), f"{name}: invalid tensor size; expected "
                f"{tuple(like.shape)} at index {self._index}, but got {tuple(own.shape)}")
        return [[tensor] for tensor in tensors]

    def _check_whole(self, name: str, whole: Tensor, part: Tensor) -> None:
        require(whole.dtype == part.dtype and whole.numel() == self._count * part.numel(),
                f"{name}: invalid tensor size or type; expected {self._count} x {part.numel()} "
                f"elements of {part.dtype}, but got {whole.numel()} of {whole.dtype}")

    def _only(self, member: int, tensor: Tensor) -> list[list[Tensor]]:
        return [[tensor] if i == member else [] for i in range(self._count)]

    def _reduce(self, collective: Collective, tensor: Tensor, reduction: Reduction) -> None:
        """Reduces a dense tensor in place."""
        if reduction.name == "PREMUL_SUM":
            assign(tensor, reduction.prepare(tensor))
        self.island.allreduce(collective, tensor, reduction.basic)
        reduction.finish(tensor, self._count)

    @operation
    def allreduce(self, tensors: Tensors, opts: Options | None = None, *,
                  op: dist.ReduceOp | None = None) -> Job:
        tensors = listed(tensors)
        require(tensors, "all_reduce requires a non-empty tensor list")
        first = tensors[0]
        reduction = Reduction(op if opts is None else opts, tensors)
        require(all(t.shape == first.shape and t.dtype == first.dtype for t in tensors[1:]),
                "all_reduce: invalid tensor size or type; all tensors must be alike")
        require(not first.is_sparse or reduction.name == "SUM",
                "unsupported reduction operation: sparse tensors support only ReduceOp.SUM")

        def dense(collective: Collective) -> None:
            if len(tensors) > 1:
                fold(first, [tensor.detach() for tensor in tensors], reduction.basic)
            self._reduce(collective, first, reduction)
            for tensor in tensors[1:]:
                assign(tensor, first)

        def sparse(collective: Collective) -> None:
            with torch.no_grad():
                total = collective.allreduce_sparse(sum(tensors[1:], first))
                for tensor in tensors:
                    tensor.copy_(total)

        call = f"all_reduce({reduction.name} of {first.numel()} {first.dtype})"
        return self.submit(call, sparse if first.is_sparse else dense, opts, tensors)

    @operation
    def allreduce_coalesced(self, tensors: list[Tensor], opts: Options | None = None) -> Job:
        reduction = Reduction(opts, tensors)

        def action(collective: Collective) -> None:
            for batch in batches(tensors):
                flat = pack(batch)
                self._reduce(collective, flat, reduction)
                unpack(flat, batch)

        call = f"all_reduce_coalesced({reduction.name} of {sum(map(size_of, tensors))} bytes)"
        return self.submit(call, action, opts, tensors)

    @operation
    def reduce(self, tensors: Tensors, opts: Rooted | int, op: dist.ReduceOp | None = None) -> Job:
        (tensor,) = listed(tensors)
        root = self._member(opts)
        reduction = Reduction(op if isinstance(opts, int) else opts, [tensor])

        def action(collective: Collective) -> None:
            self._reduce(collective, tensor if root == self._index else tensor.detach().clone(),
                         reduction)

        call = f"reduce({reduction.name} of {tensor.numel()} {tensor.dtype} to member {root})"
        return self.submit(call, action, opts, [tensor])

    @operation
    def broadcast(self, tensors: Tensors, opts: Rooted | int | None = None, *,
                  root: int = 0) -> Job:
        tensors = listed(tensors)
        root = self._member(root if opts is None else opts)
        index = getattr(opts, "rootTensor", 0)
        require(0 <= index < len(tensors), f"broadcast: invalid root tensor {index}")
        first = tensors[index]

        def action(collective: Collective) -> None:
            self.island.broadcast(collective, first, root)
            for tensor in tensors:
                if tensor is not first:
                    assign(tensor, first)

        return self.submit(f"broadcast(from member {root})", action, opts, tensors)

    def _exchange(self, call: str, outputs: list[list[Tensor]], inputs: list[list[Tensor]],
                  options: Options | int | None) -> Job:
        return self.submit(call, lambda collective: collective.exchange(outputs, inputs), options,
                            listed(outputs), listed(inputs))

    def _allgather(self, outputs: list[list[Tensor]], inputs: list[Tensor],
                   options: Options | None) -> Job:
        return self.submit("all_gather",
                            lambda collective: self.island.allgather(collective, outputs, inputs),
                            options, listed(outputs), inputs)

    @operation
    def allgather(self, outputs: Tensors, inputs: Tensors, opts: Options | None = None) -> Job:
        (tensor,) = listed(inputs)
        parts = self._per_member("all_gather", listed(outputs), tensor)
        return self._allgather(parts, [tensor], opts)

    @operation
    def allgather_coalesced(self, outputs: list[list[Tensor]], inputs: list[Tensor],
                            opts: Options | None = None) -> Job:
        require(len(outputs) == self._count and all(len(part) == len(inputs) for part in outputs),
                f"all_gather_coalesced: expected {self._count} lists of {len(inputs)} tensors")
        for i, tensor in enumerate(inputs):
            self._per_member("all_gather_coalesced", [part[i] for part in outputs], tensor)
        return self._allgather(outputs, inputs, opts)

    def _gather_into(self, outputs: list[Tensor], inputs: list[Tensor],
                     options: Options | None) -> Job:
        for whole, part in zip(outputs, inputs):
            self._check_whole("all_gather", whole, part)

        def action(collective: Collective) -> None:
            with contextlib.ExitStack() as stack:
                slices = [stack.enter_context(flattened(whole)).tensor_split(self._count)
                          for whole in outputs]
                by_member = [[parts[i] for parts in slices] for i in range(self._count)]
                self.island.allgather(collective, by_member, inputs)

        return self.submit("all_gather", action, options, outputs, inputs)

    @operation
    def all_gather_single(self, output: Tensor, tensor: Tensor, opts: Options | None = None) -> Job:
        return self._gather_into([output], [tensor], opts)

    @operation
    def all_gather_single_coalesced(self, outputs: list[Tensor], inputs: list[Tensor],
                                    opts: Options | None = None) -> Job:
        return self._gather_into(outputs, inputs, opts)

    @operation
    def gather(self, outputs: Tensors, inputs: Tensors, opts: Rooted | int) -> Job:
        (tensor,) = listed(inputs)
        root = self._member(opts)
        parts = (self._per_member("gather", listed(outputs), tensor) if root == self._index
                 else [[]] * self._count)

        def action(collective: Collective) -> None:
            with collective.gathering(parts):
                collective.exchange(parts, self._only(root, tensor))

        return self.submit(f"gather(to member {root})", action, opts, listed(parts), [tensor])

    @operation
    def gather_single(self, output: Tensor, tensor: Tensor, opts: Rooted | int) -> Job:
        root = self._member(opts)
        call = f"gather(to member {root})"
        inputs = self._only(root, tensor)
        if root != self._index:
            return self._exchange(call, [[]] * self._count, inputs, opts)
        self._check_whole("gather", output, tensor)

        def action(collective: Collective) -> None:
            with flattened(output) as flat:
                parts = [[part] for part in flat.tensor_split(self._count)]
                with collective.gathering(parts):
                    collective.exchange(parts, inputs)

        return self.submit(call, action, opts, [output], [tensor])

    @operation
    def scatter(self, outputs: Tensors, inputs: Tensors, opts: Rooted | int) -> Job:
        (tensor,) = listed(outputs)
        root = self._member(opts)
        parts = (self._per_member("scatter", listed(inputs), tensor) if root == self._index
                 else [[]] * self._count)
        return self._exchange(f"scatter(from member {root})", self._only(root, tensor), parts, opts)

    def _reduce_scatter(self, outputs: list[Tensor], inputs: Sequence[Tensor | list[Tensor]],
                        options: Options | None) -> Job:
        """Each input is a list of one tensor per member, or one tensor to divide."""
        reduction = Reduction(options, outputs)
        for output, given in zip(outputs, inputs):
            if isinstance(given, list):
                self._per_member("reduce_scatter", given, output)
            else:
                self._check_whole("reduce_scatter", given, output)

        def action(collective: Collective) -> None:
            for output, given in zip(outputs, inputs):
                parts = (given if isinstance(given, list)
                         else given.detach().reshape(-1).tensor_split(self._count))
                self.island.reduce_scatter(collective, output, list(map(reduction.prepare, parts)),
                                           reduction.basic)
                reduction.finish(output, self._count)

        call = f"reduce_scatter({reduction.name} of {outputs[0].dtype})"
        return self.submit(call, action, options, outputs, listed(inputs))

    @operation
    def reduce_scatter(self, outputs: Tensors, inputs: Tensors, opts: Options | None = None) -> Job:
        if isinstance(outputs, Tensor):
            return self._reduce_scatter([outputs], [listed(inputs)], opts)
        return self._reduce_scatter(listed(outputs), [listed(part) for part in inputs], opts)

    @operation
    def reduce_scatter_single(self, output: Tensor, tensor: Tensor,
                              opts: Options | None = None) -> Job:
        return self._reduce_scatter([output], [tensor], opts)

    @operation
    def reduce_scatter_single_coalesced(self, outputs: list[Tensor], inputs: list[Tensor],
                                        opts: Options | None = None) -> Job:
        return self._reduce_scatter(outputs, inputs, opts)

    @operation
    def alltoall(self, outputs: list[Tensor], inputs: list[Tensor],
                 opts: Options | None = None) -> Job:
        require(len(inputs) == self._count,
                f"all_to_all: expected {self._count} tensors, one per rank, but got {len(inputs)}")
        parts = self._per_member("all_to_all", outputs, inputs[self._index])
        return self._exchange("all_to_all", parts, [[tensor] for tensor in inputs], opts)

    def _split(self, tensor: Tensor, sizes: Sequence[int]) -> list[Tensor]:
        rows = len(tensor)
        require(sizes or rows % self._count == 0,
                "Tensor's dim 0 does not divide equally across group size")
        sizes = list(sizes) or [rows // self._count] * self._count
        require(len(sizes) == self._count, "Number of tensor splits not equal to group size")
        require(sum(sizes) == rows, "Split sizes doesn't match total dim 0 size")
        return list(tensor.detach().split(sizes))

    @operation
    def all_to_all_single(self, output: Tensor, tensor: Tensor, output_sizes: Sequence[int],
                          input_sizes: Sequence[int], opts: Options | None = None) -> Job:
        inputs = [[part] for part in self._split(tensor, input_sizes)]
        outputs = self._per_member("all_to_all", self._split(output, output_sizes),
                                   inputs[self._index][0])
        return self.submit("all_to_all", lambda collective: collective.exchange(outputs, inputs),
                            opts, [output], [tensor])

    @operation
    def barrier(self, opts: Options | None = None) -> Job:
        if "cuda" in self.island.devices and torch.cuda.is_initialized():
            # Like NCCL, ignores the current device, on which this rank may have no context.
            guess = int(os.environ.get("LOCAL_RANK", "0")) % torch.cuda.device_count()
            for device in getattr(opts, "device_ids", None) or [self.gpu or guess]:
                torch.cuda.synchronize(device)
        return self.submit("barrier", self._barrier, opts)

    def _barrier(self, collective: Collective) -> None:
        if self.files and self._count == len(self._mail.hosts):
            self.files.barrier(collective.gather_values)
            return
        if self.files:
            self.files.publish()
        collective.barrier()

    def _peer(self, member: int, tag: int) -> int:
        require(tag >= 0, "Tag must be nonnegative")
        require(member != self._index, "a rank cannot send to itself or receive from itself")
        return self._member(member)

    @operation
    def send(self, tensors: list[Tensor], member: int, tag: int = 0) -> Job:
        return self._messages.send(tensors[0], self._peer(member, tag), tag)

    @operation
    def recv(self, tensors: list[Tensor], member: int, tag: int = 0) -> Job:
        return self._messages.receive(tensors[0], self._peer(member, tag), tag, self._timeout,
                                      self._receive_files)

    @operation
    def recv_anysource(self, tensors: list[Tensor], tag: int = 0) -> Job:
        return self._messages.receive(tensors[0], None, tag, self._timeout, self._receive_files)

    @untraced
    def monitored_barrier(self, timeout: timedelta | float | None = None,
                          wait_all_ranks: bool = False) -> None:
        self._monitor(timeout, wait_all_ranks)
        if self.files:
            self.submit("barrier", self._barrier, None).wait()

    def _monitor(self, timeout: timedelta | float | None, wait_all_ranks: bool) -> None:
        """Uses gloo's protocol and error messages, which programs look for."""
        given = self._timeout if timeout is None else timeout
        seconds = given.total_seconds() if isinstance(given, timedelta) else given
        token = torch.empty(0, device="cpu")
        late = []
        passed = torch.zeros(1, dtype=torch.bool, device="cpu")
        if self._index:
            self._messages.send(token, 0, BARRIER_TAG)
            try:
                self._messages.receive(passed, 0, BARRIER_TAG, self._timeout).wait()
                require(passed, "a rank did not reach the barrier in time")
            except RuntimeError as error:
                raise RuntimeError(f"Rank {self._index} successfully reached monitoredBarrier, but "
                                   "received errors while waiting for send/recv from rank 0. "
                                   f"Please check rank 0 logs for faulty rank: {error}") from None
            return
        require(seconds > 0, "Rank 0 timed out in monitoredBarrier after 0 ms")
        deadline = time.monotonic() + seconds
        for member in range(1, self._count):
            try:
                left = timedelta(seconds=max(deadline - time.monotonic(), 0.001))
                self._messages.receive(token, member, BARRIER_TAG, seconds).wait(left)
            except RuntimeError:
                late.append(str(member))
                if not wait_all_ranks:
                    break
        passed.fill_(not late)
        for job in [self._messages.send(passed, i, BARRIER_TAG) for i in range(1, self._count)]:
            with contextlib.suppress(RuntimeError) if late else contextlib.nullcontext():
                job.wait()
        require(not late, f"[Rank 0]: Rank{'s' if wait_all_ranks else ''} {', '.join(late)} failed "
                f"to pass monitoredBarrier in {seconds * 1000:.0f} ms")

    @untraced
    def _start_coalescing(self, device: torch.device | None = None) -> None:
        """PyTorch 1.13 passes no device, and keeps the operations' own Work objects."""
        if self.nccl and (device is None or device.type == "cuda"):
            self.nccl._start_coalescing(*([device] if device else []))
        elif device:
            self.batch = []

    @untraced
    def _end_coalescing(self, argument: Any) -> Any:
        jobs = self.batch
        self.batch = None
        if jobs is None:
            return self.nccl._end_coalescing(argument) if self.nccl else None

        def wait_all() -> None:
            for job in jobs or ():
                job.wait()

        whole = Job(wait_all, ())
        Lane().submit(whole)
        return work_of(whole)


for _name, _aliases in ALIASES.items():
    for _alias in _aliases:
        setattr(Group, _alias, getattr(Group, _name))
