"""Follows the training steps of an unchanged script. runtime/script/ddp.h is the other end."""

from __future__ import annotations

import contextlib
import itertools
import json
import mmap
import os
import sys
import time
import weakref
from collections.abc import Callable, Iterator, Sequence

import torch
import torch.distributed as dist
from torch import Tensor
from torch._C._distributed_c10d import GradBucket
from torch.futures import Future
from torch.nn import Module
from torch.nn.parallel import DistributedDataParallel
from torch.optim import Optimizer

from .._connection import Link, warn
from .._group import process_group
from .._group.backend import Group
from .._group.island import batches, pack, unpack
from .._group.script import Updates
from .._group.usage import CONTINUES, usage
from .._messages import Attach, DdpMemory, Failed, Initial, Leave
from .._patch import patch, when_imported
from .._torch import loss_scale, private
from .._torch.optimizer_state import is_adaptive, momentum_of
from .._torch.optimizer_trial import MARK
from .._torch.tensors import capturing, real
from .checks import Checks
from .exchange import Exchange
from .fsdp import Fsdp, Sharded, save_first_replica
from .loaders import Loaders
from .meeting import Meeting
from .meter import Meter
from .recovery import Recovery
from .replica import JOINS, DdpReplica, Replica, Tensors
from .rows import Peers
from .samples import Duplicates, rows_of
from .shares import Shares, explain
from .slices import Slices
from .status import Mode, Status
from .steps import Steps
from .stop import Stop
from .sums import Sums, share_states, states_differ
from .view import View

GPU_BUFFERS_EVERY = 16  # local steps between comparisons of the buffers on a GPU


class Training:
    """Wraps DistributedDataParallel, optimizers and backward(), and reports each step."""

    def __init__(self, connect: Callable[[], Link | None]) -> None:
        self.connect = connect
        self.link: Link | None = None  # set once the worker knows the model
        self.mode = Mode(0)
        self.exchange: Exchange | None = None
        self.view: View | None = None  # with an exchange that lets the ranks' weights differ
        self.sums = Sums(False)  # bypasses the exchange, as when --auto cannot follow the script
        self.ddp: weakref.WeakKeyDictionary[Module, DdpReplica] = weakref.WeakKeyDictionary()
        self.fsdp = Fsdp(self._forward_sharded)
        self.trained: weakref.WeakKeyDictionary[Replica, int] = weakref.WeakKeyDictionary()
        self.models = itertools.count()  # numbers them
        # Numbered in the order of their creation, which all ranks share, unlike the reuse of ids.
        self.optimizers: weakref.WeakKeyDictionary[Optimizer, int] = weakref.WeakKeyDictionary()
        self.numbers = itertools.count()
        self.optimizer_classes: set[type] = set()
        self.updating: list[Optimizer] = []  # whose step() is running, outermost first
        self.momenta: list[tuple[dict[str, float], float]] = []  # disabled during an update
        self.accumulates = False  # no update has followed the last exchange of gradients
        self.without_ddp: Updates | None = None  # detects ranks that never synchronise
        self.loaders = Loaders(lambda: [*self.fsdp.modules, *(r.module for r in self.ddp.values())])
        # Holds only the newest model's, and lets the script free that model.
        self.shares: weakref.WeakKeyDictionary[Module, Shares] = weakref.WeakKeyDictionary()
        self.duplicates = Duplicates()
        self.recovery = Recovery() if CONTINUES else None
        self.buffer_meeting: Meeting | None = None  # at which --auto resumes DDP's broadcasts
        self.buffers_step = 0  # after which they were last compared
        self.stop: Stop | None = None
        self.steps = Steps()
        self.meter = Meter()
        self.checks = Checks()

    def install(self) -> None:
        patch(DistributedDataParallel, "__init__", self._wrap)
        patch(DistributedDataParallel, "forward", self._forward)
        patch(Optimizer, "__init__", self._optimizer_init)
        patch(torch.autograd, "backward", self._backward)
        when_imported("torch.distributed.fsdp", self.fsdp.install)
        save_first_replica(lambda: bool(self.view or CONTINUES))
        loss_scale.watch(self._scaler_stepped)
        if self.recovery:
            self.loaders.install()
            self.recovery.install()
            usage.updating = self.updating

    # The wrappers.

    def _wrap(self, ddp: DistributedDataParallel, /, *_: object, **__: object) -> Iterator[None]:
        if self.view:
            self.view.show()  # DDP broadcasts the weights of rank 0
        yield
        self.ddp[ddp] = DdpReplica(ddp)

    def _forward(self, ddp: DistributedDataParallel, /, *args: object,
                 **options: object) -> Iterator[None]:
        if not torch.is_grad_enabled():
            if self.view:
                self.view.before_inference(ddp)
            yield
            return
        if ddp not in self.ddp:  # the script has copied or unpickled it
            self.ddp[ddp] = DdpReplica(ddp)
        replica = self.ddp[ddp]
        if "DSTRAIN_SHARES" in os.environ and replica not in self.trained and self.connect():
            self.shares.clear()
            self.shares[ddp] = Shares(replica, Peers(self.loaders.rank))
        self._before_forward(replica, (args, options))
        with self.steps.forward(), contextlib.ExitStack() as stack:
            if ddp in self.shares and self.steps.forwarded and not self.steps.backwards:
                stack.enter_context(self.shares[ddp].forward((args, options), self._sums()))
            yield

    def _forward_sharded(self, replica: Sharded, arguments: object) -> None:
        if not self.steps.backwards:  # otherwise, activation checkpointing repeats the pass
            self._before_forward(replica, arguments)

    def _optimizer_init(self, optimizer: Optimizer, /, *_: object, **__: object) -> Iterator[None]:
        yield
        self.optimizers[optimizer] = next(self.numbers)
        if type(optimizer) not in self.optimizer_classes:
            self.optimizer_classes.add(type(optimizer))
            patch(type(optimizer), "step", self._step)

    def _refuse_capture(self) -> None:
        """Even --auto cannot fall back here, because that needs copies from the GPU."""
        if self.exchange and capturing():
            raise RuntimeError("cannot use this sync strategy or compression, because the script "
                               "captures its step in a CUDA graph; run it without --auto, with "
                               "sync=bsp and compress=none")

    def _step(self, optimizer: Optimizer, /, *_: object, **__: object) -> Iterator[None]:
        if MARK in vars(optimizer):
            yield
            return
        self._refuse_capture()
        self._reduce_shards()  # if the script has finished the reduction itself
        if self.recovery and self.link:
            self.recovery.check([*self.ddp.values(), *self.fsdp.models.values()],
                                list(self.optimizers), self._host_obstacle())
        if self.view and self.steps.is_open:
            self.view.begin_step()
        self.updating.append(optimizer)
        self._disable_momentum()
        try:
            with self.exchange.fence.writing() if self.exchange else contextlib.nullcontext():
                yield
        finally:
            self.updating.pop()
            while self.momenta and not self.updating:
                group, momentum = self.momenta.pop()
                group["momentum"] = momentum
        if not self.updating:  # otherwise an enclosing optimizer may still change the weights
            self._updated(optimizer)

    def _backward(self, loss: object = None, gradient: object = None, retains: object = None, /,
                  *_: object, **__: object) -> Iterator[None]:
        is_outermost = not self.steps.backwards
        if self.view and self.steps.forwarded:
            self.view.restore()
        if self.accumulates and self.steps.forwarded:
            self._refuse_accumulation()
        with self.steps.backward(bool(retains)) as trains, contextlib.ExitStack() as hooks:
            if trains:
                for shares in self.shares.values():
                    hooks.enter_context(shares.backward(loss))
            if is_outermost and gradient is None:
                hooks.enter_context(self.meter.backward(loss))
            usage.in_backward = True
            try:
                yield
                if is_outermost:
                    self._reduce_shards()
            finally:
                if is_outermost:
                    usage.in_pass = usage.in_backward = False

    # Joining the run.

    def _before_forward(self, replica: Replica, arguments: object) -> None:
        """Joins at the first training pass, when the script has loaded its own checkpoint."""
        steps = self.steps
        self._refuse_capture()
        if steps.is_open and not steps.backwards:
            self._end_step()  # the script is accumulating, or has skipped the update
            self.accumulates = True
        if self.stop and not steps.backwards and not capturing():
            self.stop.begin_step(steps.count, replica.device)
        if self.exchange and replica.joins():
            self._fall_back(JOINS)
        if replica not in self.trained and self.connect():
            self._add_replica(replica)
        steps.forwarded = usage.in_pass = replica.module.training
        if self.link and steps.forwarded and not steps.backwards:
            self.duplicates.add(arguments, replica)
            self.meter.samples += rows_of(arguments)
            if self.recovery:
                self.loaders.begin_pass(arguments)
        if self.view and steps.forwarded:
            self.view.begin_step()
        if self.view and not steps.backwards:
            self.view.follow_load()
            self._follow_buffers(self.view)

    def _changed_buffers(self) -> list[str]:
        return [name for replica in self.ddp.values() for name in replica.changed_buffers()]

    def _follow_buffers(self, view: View) -> None:
        """Precedes a pass. Once a buffer has changed on any rank, all return to DDP's broadcast."""
        if not self.buffer_meeting or self.buffers_step == self.steps.count:
            return
        self.buffers_step = self.steps.count
        # Local steps do not otherwise wait for a GPU.
        compares = self._sums() or not view.on_gpu or self.steps.count % GPU_BUFFERS_EVERY == 1
        if self.buffer_meeting.is_due(compares and bool(self._changed_buffers())):
            view.needs_equal = True
            for replica in self.ddp.values():
                replica.resume_broadcasts(at_once=True)

    def _add_replica(self, replica: Replica) -> None:
        if isinstance(replica, DdpReplica):
            replica.broadcast_buffers()
        self.trained[replica] = next(self.models)
        tensors = Tensors(replica)
        if self.exchange and not self.exchange.fits(tensors):
            kind = "FSDP" if replica.is_sharded else "DistributedDataParallel"
            self._fall_back(f"the script trains more than one {kind} model")
        if not self.link:
            if self.recovery:
                self.recovery.begin(self.optimizers)
            self._join(replica, tensors)
            return
        if not self.exchange:
            self.link.send(Attach(json.dumps(self._count()).encode()))
        if self.exchange or (self.sums.quantises and "any" not in replica.obstacles([])):
            self._take_over(replica, tensors)

    def _count(self) -> dict[str, int]:
        weights = {weight for replica in self.trained for _, weight in replica.weights()}
        return {"models": len(self.trained),
                "parameters": sum(w.numel() * (2 if w.is_complex() else 1) for w in weights)}

    def _take_over(self, replica: Replica, tensors: Tensors) -> None:
        if isinstance(replica, Sharded):
            replica.defers_sums = True
        elif isinstance(replica, DdpReplica):
            replica.register(self._reduce)
            if self.exchange and not self.mode & Mode.REPLICATED:
                replica.silence()
        if self.exchange:
            self.exchange.attach(replica, tensors,
                                 lambda: self.view.freeze() if self.view else None)

    def _before_reduce(self, group: Group) -> None:
        if group.problem:  # in older versions, DDP ignores the failure of its own broadcasts
            raise RuntimeError(f"cannot exchange gradients: {group.problem}")
        if self.steps.is_open:
            self._fall_back("the script runs several backward passes after one forward pass")

    def _reduce(self, group: Group, bucket: GradBucket) -> Future[Tensor]:
        self._before_reduce(group)
        if self.exchange and not self.exchange.is_bypassed():
            return self.exchange.reduce(bucket)
        future = self.sums.reduce(group, bucket.buffer())
        if self.exchange:
            self.exchange.follow(future, bucket.is_last())
        return future

    def _reduce_shards(self) -> None:
        for replica in self.fsdp.models.values():
            if not replica.is_due or not replica.group:
                continue
            replica.is_due = False
            self._before_reduce(replica.group)
            if self.exchange and not self.exchange.is_bypassed():
                self.exchange.reduce_shards(replica.gradients())
                continue
            began = time.monotonic()
            for batch in batches(reversed(replica.gradients())):
                unpack(self.sums.reduce(replica.group, pack(batch)).wait(), batch)
            if self.exchange:
                self.exchange.finish_pass(time.monotonic() - began)

    def _fall_back(self, reason: str) -> None:
        """Makes the ranks equal and keeps them so, as DDP does. All call it at the same point."""
        assert self.link and self.exchange
        if not self.mode & Mode.ADAPTS:
            raise RuntimeError(f"cannot use this sync strategy or compression, because {reason}; "
                               "run it with --auto, or with sync=bsp and compress=none")
        if self.steps.is_open:
            self._end_step()
        differ, quantises = self.exchange.fall_back(reason)
        if self.view and differ:
            self.view.show(anywhere=True)
            self._share_states(self.exchange.weights())
        self._use_sums(bool(quantises))

    def _share_states(self, weights: Sequence[Tensor] = ()) -> None:
        assert self.exchange
        optimizers = list(filter(self.exchange.is_updated_by, self.optimizers))
        share_states(self.exchange.ranks, optimizers, weights)

    def _use_sums(self, quantises: bool) -> None:
        assert self.exchange
        if self.view:
            self.view.close()
        for replica in self.ddp.values():
            replica.resume_broadcasts()
        self.exchange.detach()
        self.exchange = self.view = None
        self.mode = Mode.REPLICATED
        self.sums = Sums(quantises)

    def _in_step(self) -> bool:
        return bool(self.steps.forwards or self.steps.backwards or self.updating
                    or (self.steps.forwarded and self.fsdp.models))

    def _join(self, replica: Replica, tensors: Tensors) -> None:
        optimizers = tensors.optimizers(self.optimizers)
        obstacles = replica.obstacles(optimizers)
        nccl = (tensors.device.type in process_group.nccl_devices() and {*obstacles} <= {"weights"}
                and not replica.is_sharded)
        slices = Slices(tensors.shapes(), tensors.device if nccl else None)
        # NCCL sums uncompressed gradients if all ranks are on one host.
        compressible = slices.ranks == 1 or slices.ranks < len(process_group.mail().hosts)
        shared = self._announce(optimizers, {
            "adaptive": compressible and any(map(is_adaptive, optimizers)),
            **tensors.describe(slices if nccl else None), "obstacles": obstacles})
        assert self.link
        if self.mode & (Mode.EXCHANGES | Mode.HOST_SUMS):
            slices = slices if self.mode & Mode.HOST_SUMS else Slices(tensors.shapes())
            self.exchange = Exchange(self.link, shared, tensors, slices, self.steps)
            self._take_over(replica, tensors)
            self._disable_momentum()
            if not self.mode & Mode.REPLICATED:
                self.view = View(self.exchange, tensors, self._in_step)
        if self.view and self.mode & Mode.ADAPTS:
            self.buffer_meeting = Meeting(process_group.mail(), process_group.store(), "buffers")
        self.link.send(Initial())
        if self.exchange:
            self.exchange.begin_step()
        if self.view:
            self.view.averages.note_setting()
        if (self.view and self.mode & Mode.ADAPTS and not replica.is_sharded
                and states_differ(optimizers, tensors.device)):
            self._share_states()
        if not self.mode & Mode.REPLICATED:
            usage.watch()

    def _announce(self, optimizers: list[Optimizer],
                  about: dict[str, object]) -> tuple[mmap.mmap, DdpMemory]:
        self.link = self.connect()
        assert self.link
        if optimizers:
            self.meter.read_lr(optimizers[0])
            lr = self.meter.lr
            about.update(momentum=momentum_of(optimizers[0]), lr=lr if lr >= 0 else 0)
        about["software"] = f"Python {sys.version.split()[0]}, PyTorch {torch.__version__}"
        memory, layout = self.link.join({**about, **self._count()}, DdpMemory)
        self.mode = Mode(layout.flags)
        self.checks.began = time.monotonic()
        self.meter.begin(self.checks.began)
        if dist.is_initialized():
            self.stop = Stop(Status.of(memory, layout),
                             lambda: bool(self.exchange and self.exchange.release()))
        return memory, layout

    def _announce_without_ddp(self, optimizer: Optimizer) -> None:
        world = int(os.environ["WORLD_SIZE"])
        if world > 1 and not dist.is_initialized():
            raise RuntimeError(
                f"the {world} ranks would train independently, because the script is not "
                "distributed; call torch.distributed.init_process_group, wrap the model in "
                "DistributedDataParallel, give the loader a DistributedSampler and save only on "
                "rank 0, or enable your framework's option (Lightning: strategy='ddp'); see the "
                "guide scripts-without-ddp.md")
        self.without_ddp = Updates(world)
        usage.listener = self.without_ddp.note_collective
        obstacle = private.problem("fsdp") or (
            "the script updates weights without DistributedDataParallel or FSDP2 (with FSDP1 or "
            "its own sums, for example)")
        self._announce([optimizer], {"tensors": [], "obstacles": {"any": obstacle}})
        assert self.link
        self.link.send(Initial())

    # Steps.

    def _disable_momentum(self) -> None:
        """Leaves momentum to the compression scheme, without changing the script's checkpoints."""
        if not self.exchange or not self.exchange.tensors or not self.mode & Mode.LEAVES_MOMENTUM:
            return
        for optimizer in self.exchange.tensors.optimizers(self.updating):
            for group in optimizer.param_groups:
                if group.get("momentum"):
                    self.momenta.append((group, group["momentum"]))
                    group["momentum"] = 0

    def _refuse_accumulation(self) -> None:
        self.accumulates = False
        if self.exchange and self.mode & Mode.LEAVES_MOMENTUM and any(
                w.grad is not None and real(w.grad).any() for w in self.exchange.weights()):
            raise RuntimeError("cannot accumulate gradients, because this compression scheme "
                               "applies momentum in every backward pass; run all passes but the "
                               "last of each update within no_sync(), or use compress=qsgd")

    def _scaler_stepped(self, optimizer: Optimizer) -> None:
        """A scaler may skip the update on one rank alone, which must still end its step."""
        if self.steps.is_open and not self.updating:
            self._updated(optimizer)

    def _updated(self, optimizer: Optimizer) -> None:
        if capturing() or not self.connect():
            return
        if not self.link and not any(group.get("lr", 1) for group in optimizer.param_groups) and (
                self.fsdp.modules or self.ddp):
            return  # a distributed checkpoint creates the optimizer's state in this way
        if not self.link:
            self._announce_without_ddp(optimizer)
        if self.without_ddp:
            self.without_ddp.note_update(optimizer)
        if not self._ends_step(optimizer):
            return
        self.meter.read_lr(optimizer)
        self._end_step()
        loss_scale.forget()
        if self.view:
            self.view.updates += 1
        if self.stop and not self.trained:  # no forward pass shows where the next step begins
            weights = (weight for group in optimizer.param_groups for weight in group["params"])
            self.stop.begin_step(self.steps.count, next(weights, torch.empty(0)).device)

    def _ends_step(self, optimizer: Optimizer) -> bool:
        number = self.optimizers.get(optimizer, id(optimizer))  # a copy has none
        if not self.exchange:
            return self.steps.update(number)
        tensors = self.exchange.tensors
        return tensors is not None and self.steps.update_open(
            number, tensors.owned_by(optimizer),
            (tensors.owned_by(other) for other in self.optimizers if other is not optimizer))

    def _end_step(self, last: bool = False) -> None:
        assert self.link
        tensors = self.exchange.tensors if self.exchange else None
        if tensors and tensors.on_gpu and self.steps.count % 64 == 1:  # the optimizer has state
            self.meter.read_memory(tensors.device)
        updated = self.meter.take()
        if not last:
            self._follow_batches()
            self.meter.report_batch(self.steps.count + 1)
        if self.view:
            self.view.begin_step()  # if the script has skipped the update
            self._verify_averages(self.view)
            updated.needs_equal = self.view.needs_equal
            updated.waited_s, self.view.waited_s = self.view.waited_s, 0.0
            self.checks.averaged_s += updated.waited_s
        updated.needs_equal |= any(shares.needs_sums for shares in self.shares.values())
        self.steps.close()
        with self.view.keeping_load() if self.view else contextlib.nullcontext():
            if not self.exchange:
                self.link.send(updated)
            elif self.exchange.end_step(updated, last):
                self._share_states()
        if self.recovery and self.exchange and not last:
            self.recovery.regroup(self.exchange, self.optimizers)
        if self.view:
            self.view.end_step()
        self.steps.count += 1
        if self.steps.count == self.checks.compares_at and not last:
            differ = self.exchange is not None and not self.exchange.keeps_equal()
            self.checks.compare_weights(self.trained, self.steps.count, differ, self.mode)
        self._check(self.steps.count)

    def _verify_averages(self, view: View) -> None:
        """Runs before --auto first decides, and then as often as comparisons."""
        assert self.exchange
        tensors = self.exchange.tensors
        if tensors and self.steps.count + 1 in (2, self.checks.compares_at):
            view.check_edits()
            view.needs_equal |= not self.checks.may_average(tensors, list(self.optimizers),
                                                            not self.exchange.sums())

    def _check(self, steps: int) -> None:
        if not self.mode & Mode.OBSTRUCTED:
            for replica in self.fsdp.models.values():
                replica.advise(steps)
        if self.checks.are_due(steps) and self.exchange and self.view:
            self._check_local_steps(self.exchange.tensors)
            self.checks.averages(self.view.line, steps)

    def _check_local_steps(self, tensors: Tensors | None) -> None:
        if tensors and not self.buffer_meeting:
            self.checks.buffers(self._changed_buffers(), tensors)
        self.checks.local_steps(self.steps.count)

    # Unequal batches, and lost ranks.

    def _sums(self) -> bool:
        return not self.exchange or self.exchange.sums()

    def _follow_batches(self) -> None:
        assert self.link
        if not self.shares and not self.steps.count and self.loaders.rank == 0:
            explain("the script does not use DistributedDataParallel", is_wanted=False)
        for shares in self.shares.values():
            obstacle = ""
            if any(replica.joins() for replica in self.trained):
                obstacle = JOINS
            elif not self.mode & (Mode.REPLICATED | Mode.ADAPTS):
                obstacle = "the ranks exchange compressed updates; set compress.target=gradients"
            shares.end_step(self.meter.all_waited_s + usage.blocked_s + self.link.waited_s,
                            self.meter.lr, obstacle, self._sums())
        if self.recovery:
            self.recovery.end_step(self.loaders.taken)
        self.loaders.taken.clear()

    def _host_obstacle(self) -> str:
        """A host's ranks would learn of the loss at different points of their NCCL calls."""
        if self.exchange and self.mode & Mode.HOST_SUMS and not self.exchange.ranks:
            return ("each host's GPUs act as one replica; use bsp without compression, or "
                    "another strategy with sync.by_host=no")
        return ""

    def leave(self, link: Link) -> None:
        """The average comes first: if the run is stopping, the step may never end."""
        if self.stop:
            self.stop.leave()
        if self.without_ddp and self.steps.count > 1 and (problem := self.without_ddp.problem()):
            warn(problem)
        if self.exchange and self.view:
            self.view.leave()
            self._check_local_steps(self.exchange.tensors)
        if self.exchange and self.steps.is_open and not self.exchange.status.is_stopping():
            self._end_step(last=True)
        problem = usage.refused  # the script has caught the exception
        link.send(Failed(problem.encode()) if problem else Leave())
