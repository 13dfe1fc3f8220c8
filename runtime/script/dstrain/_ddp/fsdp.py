"""Treats this rank's shards of an FSDP2 model as its replica.

With a replicate dimension, FSDP reduces gradients within each replica, and then sums each shard
over the replicas. The strategy replaces that sum, and sees a shard as a slice of the model; see
runtime/worker/rank_slices.h.
"""

from __future__ import annotations

import inspect
import sys
import time
import weakref
from collections.abc import Callable, Iterable, Iterator, Sequence
from types import ModuleType
from typing import TYPE_CHECKING, Any, cast

import torch
import torch.distributed as dist
from torch import Tensor
from torch.nn import Module
from torch.optim import Optimizer

from .._connection import warn
from .._group import process_group
from .._group.backend import Group
from .._group.usage import usage
from .._group.work import Job, Lane, work_of
from .._patch import intercept, patch, when_imported
from .._torch import private
from .._torch.tensors import real
from .replica import Replica

if TYPE_CHECKING:  # slow to import, and absent from PyTorch 1.13
    from torch.distributed.checkpoint.default_planner import DefaultSavePlanner
    from torch.distributed.fsdp import FSDPModule
    from torch.distributed.fsdp._fully_shard._fsdp_state import FSDPState
    from torch.distributed.tensor import DTensor

PACKAGE = "torch.distributed.fsdp._fully_shard"
MESH = 'init_device_mesh(device, ({}, {}), mesh_dim_names=("replicate", "shard"))'
TIMED_STEPS = 3  # after the first
SLOW_SHARE, SLOW_BYTES_PER_S = 0.25, 125e6  # of the time in collectives, and their rate


def suggested_mesh() -> str:
    hosts = process_group.mail().hosts
    count = len(set(hosts))
    if any(hosts.count(host) * count != len(hosts) for host in hosts):
        return f"give all hosts the same slots, and pass {MESH.format('HOSTS', 'SLOTS')}"
    return f"pass {MESH.format(*((count, len(hosts) // count) if count > 1 else ('R', 'S')))}"


def layout_problem(weights: list[DTensor]) -> str:
    """Returns what distinguishes the layout from replicas of consecutive ranks, or ""."""
    mesh = weights[0].device_mesh
    world = len(process_group.mail().hosts)
    if any(weight.device_mesh != mesh for weight in weights):
        return "the script's FSDP model has parameters on different device meshes"
    kinds = {tuple(p.is_replicate() for p in weight.placements) for weight in weights}
    if kinds == {(False,)} or (kinds == {(True, False)} and mesh.size(0) == 1):
        return ("FSDP shards the model over all ranks, without a replicate dimension "
                f"({suggested_mesh()} to fully_shard)")
    if kinds != {(True, False)}:
        return "the script combines FSDP with tensor, expert or context parallelism"
    if mesh.size() != world:
        return "the script's FSDP model uses only some of the ranks, as in a pipeline"
    if mesh.mesh.flatten().tolist() != list(range(world)):
        return "the ranks of each FSDP replica are not consecutive"
    return ""


def reshard(root: Module) -> None:
    """Discards the whole weights that FSDP keeps after an evaluation."""
    for layer in root.modules():
        if hasattr(layer, "_get_fsdp_state"):
            cast("FSDPModule", layer).reshard()


class Sharded(Replica):
    is_sharded = True

    def __init__(self, root: Module) -> None:
        reshard(root)
        super().__init__(root, {name for name, weight in root.named_parameters()
                                if not hasattr(weight, "device_mesh")})
        weights = [cast("DTensor", weight) for _, weight in self.weights()]
        self.shards = weakref.WeakValueDictionary({id(weight): weight for weight in weights})
        self._problem = layout_problem(weights)
        self._mesh = weights[0].device_mesh
        if not self._problem:
            self.group = cast(Group, self._mesh.get_group(0))
        self.defers_sums = False  # dstrain, and not FSDP, sums over the replicas
        self.is_due = False  # such a sum is outstanding
        self._timed = 0.0, 0.0, 0

    def obstacles(self, optimizers: Iterable[Optimizer]) -> dict[str, str]:
        return {"any": self._problem} if self._problem else {}

    def data_ranks(self) -> Sequence[int]:
        """Any further dimension of the mesh may be for tensor parallelism."""
        if self._mesh.ndim == 1:
            return getattr(self._mesh.get_group(0), "ranks", ())
        return super().data_ranks()

    def gradients(self) -> list[Tensor]:
        return [real(torch.zeros_like(weight) if weight.grad is None else weight.grad).detach()
                for weight in self.shards.values()]

    def advise(self, steps: int) -> None:
        """Reports the cost of sharding over hosts, once a few steps have been timed."""
        mail = process_group.mail()
        now = time.monotonic(), usage.busy_s, usage.bytes
        if steps == 1:
            self._timed = now
        if steps != 1 + TIMED_STEPS or mail.rank or (self._problem and self._mesh.ndim > 1):
            return
        ranks = cast(Group, self._mesh.get_group(self._mesh.ndim - 1)).ranks
        hosts = len({mail.hosts[rank] for rank in ranks})
        total_s, busy_s, sent = (after - before for before, after in zip(self._timed, now))
        if hosts > 1 and busy_s > SLOW_SHARE * total_s and sent < SLOW_BYTES_PER_S * busy_s:
            warn(f"FSDP shards the model over {hosts} hosts, so every step gathers its weights and "
                 f"scatters its gradients over the network, which takes {busy_s / TIMED_STEPS:.2g} "
                 f"s of {total_s / TIMED_STEPS:.2g} s; if a host's ranks can hold the model "
                 f"together, {suggested_mesh()} to fully_shard, and use --auto")


class Fsdp:
    """Calls `before_forward` with each model and its arguments before a training pass."""

    def __init__(self, before_forward: Callable[[Sharded, object], None]) -> None:
        self._before_forward = before_forward
        self.modules: weakref.WeakSet[Module] = weakref.WeakSet()  # passed to fully_shard
        self.models: weakref.WeakKeyDictionary[Module, Sharded] = weakref.WeakKeyDictionary()

    def install(self, package: ModuleType) -> None:
        if not hasattr(package, "fully_shard") or private.problem("fsdp"):
            return
        state = sys.modules[f"{PACKAGE}._fsdp_state"].FSDPState
        groups = sys.modules[f"{PACKAGE}._fsdp_param_group"]
        self._signature = inspect.signature(groups.foreach_reduce)
        patch(state, "init", self._init)
        patch(state, "_root_pre_forward", self._forward)
        patch(groups, "foreach_reduce", self._reduce)

    def _init(self, _: FSDPState, modules: Iterable[Module], *__: object,
              **___: object) -> Iterator[None]:
        yield
        self.modules.update(modules)

    def _forward(self, state: FSDPState, module: Module, *arguments: object) -> Iterator[None]:
        state._lazy_init()
        if (state._is_root and state._state_ctx.iter_forward_root is None
                and torch.is_grad_enabled()):
            if module not in self.models and any(
                    w.requires_grad and hasattr(w, "device_mesh") for w in module.parameters()):
                self.models[module] = Sharded(module)
            if module in self.models:
                self._before_forward(self.models[module], arguments)
        yield

    def _reduce(self, *args: Any, **options: Any) -> Iterator[None]:
        """FSDP must see the sum of identical replicas, because it divides by their number."""
        given = self._signature.bind(*args, **options).arguments
        model = next((model for model in self.models.values() if model.defers_sums
                      and id(given["fsdp_params"][0].sharded_param) in model.shards), None)
        if not model:
            yield
            return

        def defer(_: object, group: Group, tensors: list[Tensor],
                  opts: torch._C._distributed_c10d.AllreduceOptions) -> dist.Work:
            if opts.reduceOp == dist.ReduceOp.SUM:
                tensors[0].mul_(group.size())
            model.is_due = True
            job = Job(lambda: None, [])
            Lane().submit(job, inline=True)
            return work_of(job)

        hook = intercept((given["all_reduce_group"], "allreduce"), defer)
        try:
            yield
        finally:
            hook.remove()


def save_first_replica(applies: Callable[[], bool]) -> None:
    """A distributed checkpoint normally takes each tensor from any replica. The moments of an
    optimizer must come from the same one, and a lost host cannot write anything."""

    def plan(planner: DefaultSavePlanner, /, *_: object, **__: object) -> Iterator[None]:
        if applies():
            private.require("checkpoint")
            planner.dedup_save_to_lowest_rank = True
        yield

    when_imported("torch.distributed.checkpoint",
                  lambda package: patch(package.DefaultSavePlanner, "create_global_plan", plan))
