"""Follows the training steps of an unchanged script. runtime/script/ddp.h is the other end."""

from __future__ import annotations

import contextlib
import functools
import json
import math
import os
import sys
import time
import weakref
from collections.abc import Callable, Iterator
from typing import Any

from . import _process_group, _scaler
from ._connection import Link, warn
from ._ddp_exchange import Exchange, Mode, Tensors, refuse
from ._group_script import Updates
from ._group_usage import usage
from ._messages import DdpLeave, DdpMemory, DdpUpdated, Initial
from ._optimizer_state import share_state
from ._pytorch import is_adaptive, momentum_of
from ._tensors import digests, first_difference, untraced

FIRST_CHECK = 10  # step of the first comparison between ranks
CHECK_EVERY = 200  # minimum steps between later ones
WAIT_SHARE = 0.1  # of the training time, above which a collective of the script is reported


def share_states(optimizers: list[Any]) -> None:
    """These collectives do not count as the script's own."""
    import torch.distributed as dist

    def gather(value: Any) -> list[Any]:
        values = [None] * dist.get_world_size()
        dist.all_gather_object(values, value)
        return values

    def add_up(tensor: Any) -> Any:
        dist.all_reduce(tensor)
        return tensor

    waits = usage.waits.copy()
    share_state(optimizers, gather, add_up)
    usage.waits = waits


def patch(owner: Any, name: str, around: Callable[..., Iterator[None]]) -> None:
    """Makes a function run at the `yield` of a generator that receives the same positional
    arguments. torch.compile still compiles the function, but not the generator."""
    original, manager = getattr(owner, name), contextlib.contextmanager(around)

    @untraced
    def enter(*args: Any) -> Any:
        context = manager(*args)
        context.__enter__()
        return context

    @untraced
    def leave(context: Any, error: BaseException | None) -> None:
        context.__exit__(error and type(error), error, error and error.__traceback__)

    def patched(*args: Any, **options: Any) -> Any:
        context = enter(*args)
        try:
            result = original(*args, **options)
        except BaseException as error:
            leave(context, error)
            raise
        leave(context, None)
        return result

    setattr(owner, name, functools.wraps(original)(untraced(patched, recursive=False)))


class Meter:
    """Measures a step: the sum of the losses passed to backward(), and the wait after them."""

    def __init__(self) -> None:
        self.start = time.monotonic()
        self.loss: Any = None
        self.late: tuple[Any, Any] | None = None  # a loss on its way from the GPU, and its event
        self.computed = self.waited = 0.0

    def before_backward(self, loss: Any) -> Any:
        import torch

        if type(loss) is not torch.Tensor or loss.numel() != 1 or not loss.requires_grad:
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
        loss = loss / (_scaler.current_scale() or 1.0)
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
        self.start, self.waited = time.monotonic(), 0.0
        return DdpUpdated(duration_us=int(1e6 * (self.start - start)), mean_loss=self._take_loss(),
                          lr=lr, waited_s=waited)


class Training:
    """Wraps DistributedDataParallel, optimizers and backward(), and reports each step."""

    def __init__(self, connect: Callable[[], Link | None]) -> None:
        self.connect = connect
        self.link: Link | None = None  # set once the worker knows the model
        self.mode = Mode(0)
        self.exchange: Exchange | None = None
        self.wrappers: weakref.WeakSet[Any] = weakref.WeakSet()  # DDP modules that have trained
        self.optimizers: weakref.WeakSet[Any] = weakref.WeakSet()
        self.optimizer_classes: set[type] = set()
        self.stepped: set[int] = set()  # optimizers that have stepped once in the last step
        self.updating: list[Any] = []  # optimizers whose step() is running, outermost first
        self.momenta: list[tuple[dict[str, Any], Any]] = []  # disabled during an update
        self.without_ddp: Updates | None = None  # detects ranks that never synchronise
        self.meter = Meter()
        self.passes = 0  # running calls of backward()
        self.steps, self.next_check, self.lr = 0, FIRST_CHECK, math.nan
        self.began = time.monotonic()

    def install(self) -> None:
        import torch

        patch(torch.nn.parallel.DistributedDataParallel, "forward", self._forward)
        patch(torch.optim.Optimizer, "__init__", self._optimizer_init)
        patch(torch.autograd, "backward", self._backward)
        _scaler.watch(self._scaler_stepped)

    # The wrappers.

    def _forward(self, ddp: Any, *_: Any) -> Iterator[None]:
        import torch

        if torch.is_grad_enabled():
            self._before_forward(ddp)
        yield

    def _optimizer_init(self, optimizer: Any, *_: Any) -> Iterator[None]:
        yield
        self.optimizers.add(optimizer)
        if type(optimizer) not in self.optimizer_classes:
            self.optimizer_classes.add(type(optimizer))
            patch(type(optimizer), "step", self._step)

    def _step(self, optimizer: Any, *_: Any) -> Iterator[None]:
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

    def _backward(self, loss: Any = None, gradient: Any = None, *_: Any) -> Iterator[None]:
        hook = None if self.passes or gradient is not None else self.meter.before_backward(loss)
        self.passes += 1  # activation checkpointing calls backward recursively
        try:
            yield
        finally:
            self.passes -= 1
            if not self.passes:
                self.meter.after_backward(hook)

    # Joining the run.

    def _before_forward(self, ddp: Any) -> None:
        """Joins at the first training pass, when the script has loaded its own checkpoint."""
        if self.exchange and self.exchange.open and not self.passes:
            self._end_step()  # the script is accumulating, or has skipped the update
        if self.exchange and ddp._join_config.enable:
            raise refuse("the script uses DistributedDataParallel.join for uneven inputs")
        if ddp in self.wrappers or not self.connect():
            return
        self.wrappers.add(ddp)
        if self.exchange:
            self.exchange.adopt(ddp, Tensors(ddp))
        elif not self.link:
            self._adopt(ddp, Tensors(ddp))

    def _adopt(self, ddp: Any, tensors: Tensors) -> None:
        optimizers = tensors.optimizers(self.optimizers)
        host = _process_group.host_group() if tensors.on_gpu else None
        # NCCL sums uncompressed gradients if all ranks are on one host.
        compressible = host is None or host.size() < ddp.process_group.size()
        memory, layout = self._announce(optimizers, {
            "adaptive": compressible and any(map(is_adaptive, optimizers)),
            **tensors.describe(), "obstacles": tensors.obstacles(ddp, optimizers),
            "nccl": host is not None, "follows": host is not None and host.rank() > 0})
        assert self.link
        if self.mode & (Mode.EXCHANGES | Mode.HOST_SUMS):
            self.exchange = Exchange(self.link, memory, layout, self.mode, tensors, host)
            self.exchange.adopt(ddp, tensors)
            self._disable_momentum()
        self.link.send(Initial())
        if self.exchange:
            self.exchange.begin_step()
        if not self.mode & Mode.REPLICATED:
            _process_group.watch_waits()

    def _announce(self, optimizers: list[Any], about: dict[str, Any]) -> tuple[Any, DdpMemory]:
        import torch

        self.link = self.connect()
        assert self.link
        if optimizers:
            self._read_lr(optimizers[0])
            about.update(momentum=momentum_of(optimizers[0]), lr=self.lr if self.lr >= 0 else 0)
        about["software"] = f"Python {sys.version.split()[0]}, PyTorch {torch.__version__}"
        memory, layout = self.link.join(about, DdpMemory)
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
            "any": "the script updates weights without DistributedDataParallel (with FSDP, for "
                   "example)"}})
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
        if not self.connect():
            return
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

    def _end_step(self) -> None:
        assert self.link
        updated = self.meter.take(self.lr)
        if self.exchange:
            if self.exchange.end_step(updated):
                share_states(self.exchange.optimizers(self.optimizers))
        else:
            self.link.send(updated)
        self.steps += 1
        if self.steps == self.next_check:
            self.next_check += max(CHECK_EVERY, self.steps // 8)
            if self.mode & Mode.REPLICATED:
                self._compare_weights()
            elif self.exchange:
                self._check_local_steps()

    # Checks that the strategy is doing what the user expects.

    def _compare_weights(self) -> None:
        """The first rank to reach this step stores its digests, so that no rank has to wait."""
        import torch.distributed as dist

        if not dist.is_initialized() or dist.get_world_size() == 1:
            return
        named = [item for ddp in self.wrappers for item in Tensors.weights_of(ddp)
                 if ddp.process_group.size() == dist.get_world_size()]
        if len(self.wrappers) != 1 or not named:
            return
        own = digests(named)
        first = _process_group.store().compare_set(f"digests/{self.steps}", "", json.dumps(own))
        name = first_difference(own, json.loads(first))
        if name:
            self.next_check = 0
            warn(f"the ranks have different values of '{name}' after step {self.steps}, although "
                 "they apply the same gradients; check that all ranks use the same learning rate "
                 "and skip the same updates")

    def _check_local_steps(self) -> None:
        assert self.exchange
        self.exchange.check_buffers()
        seconds, line = _process_group.longest_wait()
        if self.steps > FIRST_CHECK and seconds > WAIT_SHARE * (time.monotonic() - self.began):
            self.began = -math.inf  # report it once
            remedy = ("with the Transformers Trainer, set average_tokens_across_devices=False"
                      if "accelerate" in line and "transformers.trainer" in sys.modules
                      else "call it less often")
            warn(f"the script's own collective at {line} takes more than "
                 f"{WAIT_SHARE * 100:.0f} % of the training time, because it makes the ranks wait "
                 f"for each other whatever the sync strategy; {remedy}")

    def leave(self, link: Link) -> None:
        if self.without_ddp and self.steps > 1 and (problem := self.without_ddp.problem()):
            warn(problem)
        if self.exchange and self.exchange.open:
            self._end_step()
        saves = bool(self.exchange) and not self.mode & Mode.REPLICATED
        if self.exchange and saves:
            self._check_local_steps()
            self.exchange.release()
        link.send(DdpLeave(has_weights=saves))
