"""A script's part in on_failure: continue. lib/orchestrator/drop.h is the other end."""

from __future__ import annotations

import os
import signal
import threading
from collections.abc import Iterable, Iterator

import torch
from torch import Tensor
from torch.optim import Optimizer

from .. import _paths
from .._connection import inform, warn
from .._files.writers import Writers
from .._group import process_group
from .._group.usage import usage
from .._patch import patch
from .exchange import Exchange
from .meeting import Meeting
from .replica import Replica
from .status import Mode
from .sums import share_states
from .view import precede


def saves_on_signal() -> bool:
    """Lightning always handles SIGTERM, but saves only if the script has asked for that."""
    handler = signal.getsignal(signal.SIGTERM)
    return callable(handler) and "lightning" not in type(handler).__module__


def progress_of(state: dict[str, Tensor | float]) -> float:
    """Tells the optimizer states of different steps apart. SGD does not count its steps."""
    if "step" in state:
        return float(state["step"])
    return next((float(value.abs().max()) for value in state.values()
                 if isinstance(value, Tensor) and not hasattr(value, "device_mesh")), 0.0)


def find_obstacle(replicas: Iterable[Replica], optimizers: list[Optimizer]) -> str:
    """Returns why the loss of a rank would lose a part of the training state, or ""."""
    mail = process_group.mail()
    replicated: set[int] = set()
    for replica in replicas:
        hosts = {mail.hosts[rank] for rank in getattr(replica.group, "ranks", ())}
        if replica.joins():
            return "the script uses DistributedDataParallel.join"
        if hosts == set(mail.hosts):
            replicated |= {id(weight) for _, weight in replica.weights()}
    if any(kind.__name__ == "ZeroRedundancyOptimizer" for optimizer in optimizers
           for kind in type(optimizer).__mro__):
        return "each rank has its own shard of the optimizer state"
    if not all(id(weight) in replicated or weight.grad is None for optimizer in optimizers
               for group in optimizer.param_groups for weight in group["params"]):
        return "the script trains weights of which not every host has a copy"
    return ""


class Recovery:
    def __init__(self) -> None:
        self._must_restore = os.environ["DSTRAIN_CONTINUES"] == "restore"
        self._is_first = os.environ.get("RANK") == "0"
        self._trainer = 0  # the thread, from the first training pass on
        self._loaded_weights = False
        self._loaded_states = 0  # of optimizers, beyond those that were read from them
        self._read_state = self._saved = False  # of an optimizer; and then torch.save, in this step
        self._meeting: Meeting | None = None
        self._checked: tuple[int, ...] = ()
        self._sent: dict[str, bool] = {}

    def install(self) -> None:
        patch(torch, "save", self._save)
        patch(torch.nn.Module, "load_state_dict", self._load_weights)
        patch(Optimizer, "load_state_dict", self._load_state)
        patch(Optimizer, "state_dict", self._state_dict)
        precede(torch.nn.Module, "__call__", self._infer, infers=True)
        precede(torch.nn.Module, "eval", self._infer)
        usage.watch()

    def _infer(self, _: object) -> None:
        usage.infers |= not usage.in_pass

    def _load_weights(self, *_: object, **__: object) -> Iterator[None]:
        yield
        self._loaded_weights = True

    def _load_state(self, *_: object, **__: object) -> Iterator[None]:
        yield
        self._loaded_states += 1

    def _state_dict(self, *_: object, **__: object) -> Iterator[None]:
        yield
        self._loaded_states -= 1  # Accelerate reads and loads the state to move it
        self._read_state |= threading.get_ident() == self._trainer

    def _save(self, *_: object, **__: object) -> Iterator[None]:
        yield
        self._saved |= self._read_state and threading.get_ident() == self._trainer

    def begin(self, optimizers: Iterable[Optimizer]) -> None:
        """Refuses to train on after a restart unless all ranks have loaded the same checkpoint.
        DDP has given everyone the weights of rank 0, which may be on a fresh host."""
        self._trainer = threading.get_ident()
        self._meeting = Meeting(process_group.mail(), process_group.store())
        _paths.add(Writers(process_group.mail()))
        if os.environ.get("TORCHELASTIC_RESTART_COUNT", "0") == "0":
            return
        own = next((progress_of(state) for optimizer in optimizers
                    for state in optimizer.state.values() if state), None)
        has_checkpoint = own is not None or self._loaded_states > 0
        states = process_group.gather_values(
            "comparing checkpoints", ((has_checkpoint, own), self._loaded_weights))
        assert states[0]  # no run continues without rank 0
        progress, has_weights = states[0]
        other = next((rank for rank, state in enumerate(states)
                      if state and (state[0] != progress or (state[1] and not has_weights))), 0)
        if other:
            raise RuntimeError(
                f"ranks 0 and {other} have not loaded the same checkpoint after the restart; the "
                "script must write it in its working directory, within outputs_limit")
        if self._must_restore and not has_checkpoint:
            raise RuntimeError(
                "the script was restarted at its checkpoint, but has not loaded it into its "
                "optimizer; training from the start would overwrite it, so add the script's option "
                "for resuming, as in `dstrain resume RUN -- OPTION`")

    def _inform(self, key: str, value: bool) -> None:
        if self._sent.get(key) != value:
            self._sent[key] = value
            inform(**{key: value})

    def check(self, replicas: list[Replica], optimizers: list[Optimizer], obstacle: str) -> None:
        """Call it before an update, while the weights have their gradients."""
        counts = len(replicas), len(optimizers)
        if counts == self._checked:
            return
        self._checked = counts
        obstacle = obstacle or find_obstacle(replicas, optimizers)
        self._inform("survives", not obstacle)
        if obstacle and self._is_first:
            warn(f"the loss of a host will restart the script, because {obstacle}")

    def end_step(self, batches: list[tuple[int, ...]]) -> None:
        """A checkpoint is reported after the next step, by which all ranks have written theirs."""
        skipped = sum(sizes[rank] for sizes in batches for rank in usage.lost.copy())
        if self._is_first and (skipped or self._saved):
            inform(skipped=skipped, checkpointed=self._saved)
        if self._is_first:
            self._inform("saves_on_signal", saves_on_signal())
        self._read_state = self._saved = False
        usage.infers = False

    def regroup(self, exchange: Exchange, optimizers: Iterable[Optimizer]) -> None:
        """Ends a step. Soon after a loss, makes the ranks equal and restarts their strategy."""
        assert self._meeting
        if exchange.suspended:
            usage.lost |= process_group.mail().lost
        if not self._meeting.is_due(exchange.suspended) or exchange.status.is_stopping():
            return
        assert exchange.tensors
        may_sum = exchange.mode & (Mode.REPLICATED | Mode.ADAPTS)
        shared = list(filter(exchange.is_updated_by, optimizers)) if may_sum else []
        share_states(exchange.ranks, shared, tensors=[data for _, data in exchange.tensors.data()],
                     copies=bool(exchange.mode & Mode.DISTRUSTS))
        hosts = process_group.mail().hosts
        replies = process_group.gather_values("counting the remaining ranks", True)
        lost = {host for host, reply in zip(hosts, replies) if not reply}
        exchange.rebuild([host in lost for host in hosts])
