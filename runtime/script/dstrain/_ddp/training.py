"""Follows the training steps of an unchanged script. runtime/script/ddp.h is the other end."""

from __future__ import annotations

import json
import math
import os
import sys
import time
import weakref
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from .._connection import Link, warn
from .._group import process_group
from .._group.script import Updates
from .._group.usage import CONTINUES, usage
from .._messages import Attach, DdpDetached, DdpMemory, DdpUpdated, Failed, Initial, Leave
from .._patch import patch
from .._torch import loss_scale
from .._torch.optimizer_state import is_adaptive, momentum_of, share_state
from .._torch.tensors import capturing, digests, first_difference, untraced
from .exchange import JOINS, Exchange, Mode, Tensors, real
from .fsdp import Fsdp, Sharded, Shards
from .loaders import Loaders
from .recovery import Recovery
from .shares import Shares
from .slices import Slices
from .sums import Sums
from .view import View

FIRST_CHECK = 10  # step of the first comparison between ranks
CHECK_EVERY = 200  # minimum steps between later ones
WAIT_SHARE = 0.1  # of the training time, above which a collective of the script is reported
VIEW_SHARE = 0.25  # likewise, for the averages that evaluating and saving need


def share_states(ranks: Sequence[int] | None, optimizers: list[Any], weights: Sequence[Any] = (),
                 tensors: Sequence[Any] = ()) -> None:
    """Also averages the gradients of `weights`, and `tensors`. The script's groups may be busy, or
    destroyed."""

    def share(collective: Any) -> None:
        def add_up(tensor: Any) -> Any:
            group.island.allreduce(collective, tensor, "SUM")
            return tensor

        counts = collective.gather_values([len(optimizers), len(weights)])
        for tensor in tensors:
            tensor.copy_(add_up(tensor.float().clone()) / len(counts))
        if all(count in (counts[0], None) for count in counts):  # or some rank has freed them
            share_state(optimizers, collective.gather_values, add_up)
            dense = [flags for flags in collective.gather_values(
                [w.grad is not None and not w.grad.is_sparse for w in weights]) if flags]
            for grad in (real(w.grad) for w, *present in zip(weights, *dense) if all(present)):
                scale = loss_scale.current_scale() or 1
                grad.copy_(add_up(grad.float() / scale) * (scale / len(counts)))

    group = process_group.private_group(ranks)
    group.island.devices = process_group.nccl_devices()
    group.island.local = None if ranks else process_group.host_group(None)
    group.submit("averaging the optimizer states", share, None, inline=True).wait()
    group.shutdown()


class Meter:
    """Measures a step: the sum of the losses passed to backward(), and the wait after them."""

    def __init__(self) -> None:
        self.start = time.monotonic()
        self.loss: Any = None
        self.late: tuple[Any, Any] | None = None  # a loss on its way from the GPU, and its event
        self.computed = self.waited = self.all_waited = 0.0

    def before_backward(self, loss: Any) -> Any:
        import torch

        if (type(loss) is not torch.Tensor or loss.numel() != 1 or not loss.requires_grad
                or capturing()):
            return None
        value = loss.detach().float().sum()
        self.loss = value if self.loss is None else self.loss + value.to(self.loss.device)
        # Callbacks run in order at the end of the pass, so this one precedes DDP's wait.
        engine = torch.autograd.Variable._execution_engine
        return loss.register_hook(lambda _: engine.queue_callback(self._mark))

    def _mark(self) -> None:
        self.computed = time.monotonic()

    def after_backward(self, hook: Any) -> None:
        if hook:
            hook.remove()
        if self.computed:
            self.waited += time.monotonic() - self.computed
        self.computed = 0.0

    def _take_loss(self) -> float:
        """A GPU's loss is reported one step late, so that the script never waits for it."""
        import torch

        loss, self.loss = self.loss, None
        if loss is None:
            return math.nan
        loss = loss / (loss_scale.current_scale() or 1.0)
        if not loss.is_cuda:
            return float(loss)
        late, self.late = self.late, (loss.to("cpu", non_blocking=True), torch.cuda.Event())
        self.late[1].record(torch.cuda.current_stream(loss.device))
        if not late:
            return math.nan
        late[1].synchronize()
        return float(late[0])

    def take(self, lr: float) -> DdpUpdated:
        start, waited = self.start, self.waited
        self.start, self.waited, self.all_waited = time.monotonic(), 0.0, self.all_waited + waited
        return DdpUpdated(needs_equal=False, duration_us=int(1e6 * (self.start - start)),
                          mean_loss=self._take_loss(), lr=lr, waited_s=waited)


class Training:
    """Wraps DistributedDataParallel, optimizers and backward(), and reports each step."""

    def __init__(self, connect: Callable[[], Link | None]) -> None:
        self.connect = connect
        self.link: Link | None = None  # set once the worker knows the model
        self.mode = Mode(0)
        self.exchange: Exchange | None = None
        self.view: View | None = None  # with an exchange that lets the ranks' weights differ
        self.averaged_s = 0.0  # time that the script has waited for it
        self.sums: Sums | None = None  # replaces both if --auto cannot follow the script
        self.silenced: weakref.WeakSet[Any] = weakref.WeakSet()  # no longer broadcast buffers
        self.wrappers: weakref.WeakSet[Any] = weakref.WeakSet()  # DDP modules that have trained
        # In the order of their creation, which all ranks share.
        self.optimizers: weakref.WeakKeyDictionary[Any, None] = weakref.WeakKeyDictionary()
        self.optimizer_classes: set[type] = set()
        self.stepped: set[int] = set()  # optimizers that have stepped once in the last step
        self.updating: list[Any] = []  # optimizers whose step() is running, outermost first
        self.momenta: list[tuple[dict[str, Any], Any]] = []  # disabled during an update
        self.without_ddp: Updates | None = None  # detects ranks that never synchronise
        self.fsdp = Fsdp(self._forward_sharded)
        self.loaders = Loaders(lambda: [*self.fsdp.modules, *(
            ddp.module for ddp in Tensors.wrappers() if ddp.module is not None)])
        self.shares = Shares(self.loaders) if "DSTRAIN_SHARES" in os.environ else None
        self.recovery = Recovery() if CONTINUES else None
        self.rejoins: tuple[int, int, int] | None = None  # after a loss; see _train_detached
        self.meter = Meter()
        self.forwards = self.passes = 0  # running calls of forward() in training, and backward()
        self.forwarded = False  # a training pass awaits its backward()
        self.retained = False  # and further ones may follow in this step
        self.steps, self.next_check, self.lr = 0, FIRST_CHECK, math.nan
        self.began = time.monotonic()

    def install(self) -> None:
        import torch

        patch(torch.nn.parallel.DistributedDataParallel, "__init__", self._wrap)
        patch(torch.nn.parallel.DistributedDataParallel, "forward", self._forward)
        patch(torch.optim.Optimizer, "__init__", self._optimizer_init)
        patch(torch.autograd, "backward", self._backward)
        loss_scale.watch(self._scaler_stepped)
        if self.shares or self.recovery:
            self.loaders.install()
        if self.recovery:
            self.recovery.install()

    # The wrappers.

    def _wrap(self, ddp: Any, /, *_: Any, **__: Any) -> Iterator[None]:
        if self.view:
            self.view.show()  # DDP broadcasts the weights of rank 0
        yield
        Tensors.weights_of(ddp)

    def _forward(self, ddp: Any, /, *args: Any, **options: Any) -> Iterator[None]:
        import torch

        trains = torch.is_grad_enabled()
        if trains:
            self._before_forward(ddp, (args, options))
        elif self.view:
            self.view.before_inference(ddp)
        self.forwards += trains
        try:
            yield
        finally:
            self.forwards -= trains

    def _forward_sharded(self, model: Sharded, arguments: Any) -> None:
        if not self.passes:  # otherwise, activation checkpointing repeats the pass
            self._before_forward(model, arguments)

    def _optimizer_init(self, optimizer: Any, /, *_: Any, **__: Any) -> Iterator[None]:
        yield
        self.optimizers[optimizer] = None
        if type(optimizer) not in self.optimizer_classes:
            self.optimizer_classes.add(type(optimizer))
            patch(type(optimizer), "step", self._step)

    def _refuse_capture(self) -> None:
        """Even --auto cannot fall back here, because that needs copies from the GPU."""
        if self.exchange and capturing():
            raise RuntimeError("cannot use this sync strategy or compression, because the script "
                               "captures its step in a CUDA graph; run it without --auto, with "
                               "sync=bsp and compress=none")

    def _step(self, optimizer: Any, /, *_: Any, **__: Any) -> Iterator[None]:
        self._refuse_capture()
        self.fsdp.reduce()  # if the script has finished the reduction itself
        if self.recovery and self.link:
            self.recovery.check(Tensors.wrappers(), list(self.optimizers), self._host_obstacle())
        if self.view and self.exchange and self.exchange.open:
            self.view.begin_step()
        self.updating.append(optimizer)
        self._disable_momentum()
        try:
            yield
        finally:
            self.updating.pop()
            while self.momenta and not self.updating:
                group, momentum = self.momenta.pop()
                group["momentum"] = momentum
        if not self.updating:  # otherwise an enclosing optimizer may still change the weights
            self._updated(optimizer)

    def _backward(self, loss: Any = None, gradient: Any = None, retains: Any = None, /, *_: Any,
                  **__: Any) -> Iterator[None]:
        weighs = (self.forwarded or self.retained) and not self.passes and not self._joins()
        self.retained = bool(weighs and retains) or (self.retained and self.passes > 0)
        weights = self.shares.before_backward(loss) if self.shares and weighs else []
        hook = None if self.passes or gradient is not None else self.meter.before_backward(loss)
        if self.view and self.forwarded:
            self.view.restore()
        self.forwarded, usage.in_backward = False, True
        self.passes += 1  # activation checkpointing calls backward recursively
        try:
            yield
            if self.passes == 1:
                self.fsdp.reduce()
        finally:
            self.passes -= 1
            if not self.passes:
                usage.in_pass = usage.in_backward = False
                self.meter.after_backward(hook)
            for handle in weights:
                handle.remove()

    # Joining the run.

    def _before_forward(self, ddp: Any, arguments: Any) -> None:
        """Joins at the first training pass, when the script has loaded its own checkpoint."""
        self._refuse_capture()
        if self.exchange and self.exchange.open and not self.passes:
            self._end_step()  # the script is accumulating, or has skipped the update
        if self.exchange and ddp._join_config.enable:
            self._fall_back(JOINS)
        if ddp not in self.wrappers and self.connect():
            self._add_wrapper(ddp)
        self.forwarded = usage.in_pass = ddp.module.training
        if (self.shares or self.recovery) and self.forwarded and not self.passes:
            self.loaders.begin_pass(arguments)
        if self.shares:
            self.shares.before_forward(next(ddp.module.parameters()).device)
        if self.view and self.forwarded:
            self.view.begin_step()

    def _add_wrapper(self, ddp: Any) -> None:
        # If a rank has evaluated alone, DDP pairs its broadcast of buffers with this pass's. That
        # must happen before the ranks wait for each other, and before broadcasts are disabled.
        if ddp._check_sync_bufs_pre_fwd() and not ddp._join_config.enable:
            ddp._sync_buffers()
            ddp.require_forward_param_sync = False
        self.wrappers.add(ddp)
        tensors = Shards(ddp) if isinstance(ddp, Sharded) else Tensors(ddp)
        if self.exchange and not self.exchange.fits(tensors):
            kind = "FSDP" if isinstance(ddp, Sharded) else "DistributedDataParallel"
            self._fall_back(f"the script trains more than one {kind} model")
        if not self.link:
            if self.recovery:
                self.recovery.begin(self.optimizers)
            self._adopt(ddp, tensors)
            return
        if not self.exchange:
            self.link.send(Attach(json.dumps(self._count()).encode()))
        if self.exchange or (self.sums and self.sums.quantises
                             and "any" not in tensors.obstacles(ddp, [])):
            self._take_over(ddp, tensors)

    def _count(self) -> dict[str, int]:
        weights = {weight for ddp in self.wrappers for _, weight in Tensors.weights_of(ddp)}
        return {"models": len(self.wrappers),
                "parameters": sum(w.numel() * (1 + w.is_complex()) for w in weights)}

    def _take_over(self, ddp: Any, tensors: Tensors) -> None:
        group = ddp.process_group
        ddp.register_comm_hook(None, untraced(lambda _, bucket: self._reduce(group, bucket)))
        getattr(ddp, "_comm_hooks", []).clear()  # or the script could not pickle the module
        if self.exchange:
            self.exchange.adopt(ddp, tensors, lambda: self.view.freeze() if self.view else None)
            if not self.mode & Mode.REPLICATED and ddp.broadcast_buffers:
                ddp.broadcast_buffers = False  # it would make the ranks meet in every step
                self.silenced.add(ddp)

    def _reduce(self, group: Any, bucket: Any) -> Any:
        if group.problem:  # in older versions, DDP ignores the failure of its own broadcasts
            raise RuntimeError(f"cannot exchange gradients: {group.problem}")
        if self.exchange and self.exchange.open:
            self._fall_back("the script runs several backward passes after one forward pass")
        if self.exchange:
            return self.exchange.reduce(bucket)
        assert self.sums
        return self.sums.reduce(group, bucket.buffer())

    def _fall_back(self, reason: str) -> None:
        """Makes the ranks equal and keeps them so, as DDP does. All call it at the same point."""
        assert self.link and self.exchange
        if not self.mode & Mode.ADAPTS:
            raise RuntimeError(f"cannot use this sync strategy or compression, because {reason}; "
                               "run it with --auto, or with sync=bsp and compress=none")
        if self.exchange.open:
            self._end_step()
        differ, quantises = self.exchange.fall_back(reason)
        if self.view and differ:
            self.view.show(anywhere=True)
            self._share_states(self.exchange.weights())
        self._use_sums(bool(quantises))

    def _share_states(self, weights: Sequence[Any] = (), tensors: Sequence[Any] = ()) -> None:
        assert self.exchange
        optimizers = list(filter(self.exchange.is_updated_by, self.optimizers))
        share_states(self.exchange.ranks, optimizers, weights, tensors)

    def _use_sums(self, quantises: bool) -> None:
        assert self.exchange
        if self.view:
            self.view.close()
        for ddp in self.silenced:  # a rank that has just evaluated would skip the next broadcast
            ddp.broadcast_buffers, ddp.require_forward_param_sync = True, False
        self.exchange.detach()
        self.exchange = self.view = None
        self.mode, self.sums = Mode.REPLICATED, Sums(quantises)

    def _adopt(self, ddp: Any, tensors: Tensors) -> None:
        optimizers = tensors.optimizers(self.optimizers)
        obstacles = tensors.obstacles(ddp, optimizers)
        nccl = (tensors.device.type in process_group.nccl_devices() and {*obstacles} <= {"weights"}
                and not isinstance(ddp, Sharded))
        slices = Slices(tensors.shapes(), tensors.device if nccl else None)
        # NCCL sums uncompressed gradients if all ranks are on one host.
        compressible = slices.ranks == 1 or slices.ranks < len(process_group.mail().hosts)
        memory, layout = self._announce(optimizers, {
            "adaptive": compressible and any(map(is_adaptive, optimizers)),
            **tensors.describe(), "obstacles": obstacles,
            **({"slices": slices.count, "slice": tensors.describe(slices)} if nccl else {})})
        assert self.link
        if self.mode & (Mode.EXCHANGES | Mode.HOST_SUMS):
            slices = slices if self.mode & Mode.HOST_SUMS else Slices(tensors.shapes())
            self.exchange = Exchange(self.link, memory, layout, tensors, slices)
            self._take_over(ddp, tensors)
            self._disable_momentum()
            if not self.mode & Mode.REPLICATED:
                self.view = View(self.exchange, tensors, self.mode, lambda: bool(
                    self.forwards or self.passes or self.updating
                    or (self.forwarded and self.fsdp.models)))
        self.link.send(Initial())
        if self.exchange:
            self.exchange.begin_step()
        if not self.mode & Mode.REPLICATED:
            process_group.watch_waits()

    def _announce(self, optimizers: list[Any], about: dict[str, Any]) -> tuple[Any, DdpMemory]:
        import torch

        self.link = self.connect()
        assert self.link
        if optimizers:
            self._read_lr(optimizers[0])
            about.update(momentum=momentum_of(optimizers[0]), lr=self.lr if self.lr >= 0 else 0)
        about["software"] = f"Python {sys.version.split()[0]}, PyTorch {torch.__version__}"
        memory, layout = self.link.join({**about, **self._count()}, DdpMemory)
        self.mode = Mode(layout.flags)
        self.began = self.meter.start = time.monotonic()
        return memory, layout

    def _announce_without_ddp(self, optimizer: Any) -> None:
        import torch.distributed as dist

        world = int(os.environ["WORLD_SIZE"])
        if world > 1 and not dist.is_initialized():
            raise RuntimeError(
                f"the {world} ranks would train independently, because the script has not called "
                "init_process_group; wrap the model in DistributedDataParallel, give Lightning's "
                "Trainer strategy='ddp', or use dstrain.attach")
        self.without_ddp = Updates(world)
        usage.listener = self.without_ddp.note_collective
        self._announce([optimizer], {"tensors": [], "obstacles": {
            "any": "the script updates weights without DistributedDataParallel or FSDP2 (with "
                   "FSDP1 or its own sums, for example)"}})
        assert self.link
        self.link.send(Initial())

    # Steps.

    def _disable_momentum(self) -> None:
        """Leaves momentum to the compression scheme, without changing the script's checkpoints."""
        if not self.exchange or not self.mode & Mode.LEAVES_MOMENTUM:
            return
        for optimizer in self.exchange.optimizers(self.updating):
            for group in optimizer.param_groups:
                if group.get("momentum"):
                    self.momenta.append((group, group["momentum"]))
                    group["momentum"] = 0

    def _scaler_stepped(self, optimizer: Any) -> None:
        """A scaler may skip the update on one rank alone, which must still end its step."""
        if self.exchange and self.exchange.open and not self.updating:
            self._updated(optimizer)

    def _read_lr(self, optimizer: Any) -> None:
        lr = optimizer.param_groups[0].get("lr") if optimizer.param_groups else None
        if lr is not None and not getattr(lr, "is_cuda", False):  # reading it would wait
            self.lr = float(lr)

    def _updated(self, optimizer: Any) -> None:
        if capturing() or not self.connect():
            return
        if not self.link and not any(group.get("lr", 1) for group in optimizer.param_groups) and (
                self.fsdp.modules or Tensors.wrappers()):
            return  # a distributed checkpoint creates the optimizer's state in this way
        if not self.link:
            self._announce_without_ddp(optimizer)
        if self.without_ddp:
            self.without_ddp.note_update(optimizer)
        if self.exchange:
            if not self.exchange.is_last_update(optimizer, self.optimizers):
                return
        elif id(optimizer) not in self.stepped and self.steps:
            self.stepped.add(id(optimizer))  # a further optimizer of the last step
            return
        self.stepped = {id(optimizer)}
        self._read_lr(optimizer)
        self._end_step()
        loss_scale.forget()
        if self.view:
            self.view.updates += 1

    def _end_step(self, last: bool = False) -> None:
        assert self.link
        updated = self.meter.take(self.lr)
        if not last:
            self._follow_batches()
        if self.view:
            self.view.begin_step()  # if the script has skipped the update
            updated.needs_equal, updated.waited_s = self.view.needs_equal, self.view.waited_s
            self.averaged_s, self.view.waited_s = self.averaged_s + self.view.waited_s, 0.0
        updated.needs_equal |= bool(self.shares and self.shares.needs_sums)
        if not self.exchange:
            self.link.send(updated)
        elif self.exchange.end_step(updated, last):
            self._share_states()
        if self.view:
            self.view.end_step()
        self.steps += 1
        if self.exchange and self.exchange.detached and not last:
            self._train_detached(self.exchange.detached)
        for model in self.fsdp.models.values():
            model.advise(self.steps)
        if self.steps == self.next_check:
            self.next_check += max(CHECK_EVERY, self.steps // 8)
            if self.mode & Mode.REPLICATED:
                self._compare_weights()
            elif self.exchange:
                self._check_local_steps()
                self._check_averages()

    # Unequal batches, and lost ranks.

    def _joins(self) -> bool:
        return any(ddp._join_config.enable for ddp in self.wrappers)

    def _follow_batches(self) -> None:
        assert self.link
        if self.shares:
            obstacle = (JOINS if self._joins()
                        else "the script uses neither DistributedDataParallel nor FSDP2"
                        if not self.wrappers
                        else "the ranks exchange compressed updates; set compress.target=gradients"
                        if not self.mode & (Mode.REPLICATED | Mode.ADAPTS) else "")
            self.shares.end_step(self.meter.all_waited + usage.blocked_s + self.link.waited_s,
                                 obstacle, not self.exchange or self.exchange.sums())
        if self.recovery:
            self.recovery.end_step(self.loaders.taken)
        self.loaders.taken.clear()
        self.retained = False

    def _host_obstacle(self) -> str:
        """A host's ranks would learn of the loss at different points of their NCCL calls."""
        if self.exchange and self.mode & Mode.HOST_SUMS and not self.exchange.ranks:
            return ("each host's GPUs act as one replica; use bsp without compression, or "
                    "another strategy with sync.by_host=no")
        return ""

    def _train_detached(self, advice: DdpDetached) -> None:
        """The strategy has ended with a lost rank. Ranks learn that in different steps, so none
        may wait for the others yet, and the first to learn it decides for all. They either average
        their weights periodically, or become equal two steps later and sum their gradients."""
        assert self.exchange
        usage.lost |= process_group.mail().lost
        self.mode &= ~Mode.LEAVES_MOMENTUM
        if not self.rejoins:
            period, step, quantises = self.rejoins = json.loads(process_group.store().compare_set(
                f"detached/{self.exchange.ranks}", "",
                json.dumps([advice.period, self.steps + 2, advice.quantises])))
            if not period and step < self.steps:
                raise RuntimeError("the remaining ranks are too far apart to continue")
            if self.loaders.rank == 0 and (period or quantises):
                warn("the strategy cannot run without a rank; until the script restarts, the "
                     + (f"ranks average their weights every {period} steps" if period
                        else "ranks sum 8-bit gradients"))
        period, step, quantises = self.rejoins
        if period and self.view and self.steps % period == 0:
            self.view.keep_average()
        elif not period and self.steps == step:
            self._share_states(tensors=[real(weight.data) for weight in self.exchange.weights()])
            self._use_sums(bool(quantises))

    # Checks that the strategy is doing what the user expects.

    def _compare_weights(self) -> None:
        """The first rank to reach this step stores its digests, so that no rank has to wait."""
        import torch.distributed as dist

        if not dist.is_initialized() or dist.get_world_size() == 1:
            return
        named = [item for ddp in self.wrappers for item in Tensors.weights_of(ddp)
                 if not isinstance(ddp, Sharded)
                 and ddp.process_group.size() == dist.get_world_size()]
        if len(self.wrappers) != 1 or not named:
            return
        own = digests(named)
        first = process_group.store().compare_set(f"digests/{self.steps}", "", json.dumps(own))
        name = first_difference(own, json.loads(first))
        if name:
            self.next_check = 0
            warn(f"the ranks have different values of '{name}' after step {self.steps}, although "
                 "they apply the same gradients; check that all ranks use the same learning rate "
                 "and skip the same updates")

    def _check_local_steps(self) -> None:
        assert self.exchange
        self.exchange.check_buffers()
        seconds, line = process_group.longest_wait()
        if self.steps > FIRST_CHECK and seconds > WAIT_SHARE * (time.monotonic() - self.began):
            self.began = -math.inf  # report it once
            remedy = ("with the Transformers Trainer, set average_tokens_across_devices=False"
                      if "accelerate" in line and "transformers.trainer" in sys.modules
                      else "Lightning calls it in every step, so no rank can run ahead of rank 0"
                      if "loops/training_epoch_loop.py" in line else "call it less often")
            warn(f"the script's own collective at {line} takes more than "
                 f"{WAIT_SHARE * 100:.0f} % of the training time, because it makes the ranks wait "
                 f"for each other whatever the sync strategy; {remedy}")

    def _check_averages(self) -> None:
        view = self.view
        if view and self.steps > FIRST_CHECK and (
                self.averaged_s > VIEW_SHARE * (time.monotonic() - self.began)):
            self.averaged_s = -math.inf  # report it once
            warn(f"averaging the weights for {view.line} takes more than {VIEW_SHARE * 100:.0f} % "
                 "of the training time; evaluate and save less often")

    def leave(self, link: Link) -> None:
        """The average comes first: if the run is stopping, the step may never end."""
        if self.without_ddp and self.steps > 1 and (problem := self.without_ddp.problem()):
            warn(problem)
        if self.exchange and self.view:
            self.view.leave()
            self._check_local_steps()
        if self.exchange and self.exchange.open and not self.exchange.is_stopping():
            self._end_step(last=True)
        problem = self.recovery.judge_end() if self.recovery else ""
        link.send(Failed(problem.encode()) if problem else Leave())
