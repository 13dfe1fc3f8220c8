"""Presents a model that FSDP2 shards as a DistributedDataParallel module of this rank's shards.

With a replicate dimension, FSDP reduces gradients within each replica, and then sums each shard
over the replicas. A communication hook replaces that sum, so the strategy sees a shard as a slice
of the model; see runtime/worker/rank_slices.h.
"""

from __future__ import annotations

import inspect
import time
import weakref
from collections.abc import Callable, Iterator
from types import SimpleNamespace
from typing import Any

from .._connection import warn
from .._group import process_group
from .._group.usage import usage
from .._patch import patch
from .._torch.weights import clean
from .exchange import Tensors, real
from .slices import Slices

STATE = "torch.distributed.fsdp._fully_shard._fsdp_state"
MESH = 'init_device_mesh(device, ({}, {}), mesh_dim_names=("replicate", "shard"))'
TIMED_STEPS = 3  # after the first
SLOW_SHARE, SLOW_BYTES_PER_S = 0.25, 125e6  # of the time in collectives, and their rate


def suggested_mesh() -> str:
    hosts = process_group.mail().hosts
    count = len(set(hosts))
    if any(hosts.count(host) * count != len(hosts) for host in hosts):
        return f"give all hosts the same slots, and pass {MESH.format('HOSTS', 'SLOTS')}"
    return f"pass {MESH.format(*((count, len(hosts) // count) if count > 1 else ('R', 'S')))}"


def layout_problem(weights: list[Any]) -> str:
    """Returns what distinguishes the layout from replicas of consecutive ranks, or ""."""
    meshes = {getattr(weight, "device_mesh", None) for weight in weights}
    mesh, world = next(iter(meshes)), len(process_group.mail().hosts)
    if mesh is None or len(meshes) > 1:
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


class Sharded:
    """Has the attributes of DistributedDataParallel that Training uses."""

    broadcast_buffers = False
    _join_config = SimpleNamespace(enable=False)

    def __init__(self, root: Any) -> None:
        self._root = weakref.ref(root)
        self.reshard()
        self.parameters_to_ignore = {name for name, weight in root.named_parameters()
                                     if not hasattr(weight, "device_mesh")}
        weights = [weight for _, weight in Tensors.weights_of(self)]
        self._weights, self.ids = list(map(weakref.ref, weights)), set(map(id, weights))
        self.problem = layout_problem(weights)
        self._mesh = weights[0].device_mesh
        self.process_group = None if self.problem else self._mesh.get_group(0)
        self.hook: Callable[[None, Any], Any] | None = None
        self.is_due = False  # FSDP has left its sum to the hook
        self._timed = 0.0, 0.0, 0

    @property
    def module(self) -> Any:
        return self._root()

    def _check_sync_bufs_pre_fwd(self) -> bool:
        return False

    def register_comm_hook(self, _: None, hook: Callable[[None, Any], Any]) -> None:
        self.hook = hook

    def reshard(self) -> None:
        """Discards the whole weights that FSDP keeps after an evaluation."""
        for layer in self.module.modules() if self.module else ():
            if hasattr(layer, "_get_fsdp_state"):
                layer.reshard()

    def reduce(self) -> None:
        import torch

        from .._group.island import batches, pack, unpack

        assert self.hook
        self.is_due = False
        weights: list[Any] = [weight() for weight in reversed(self._weights)]
        grads = [real(torch.zeros_like(w) if w.grad is None else w.grad).detach() for w in weights]
        weight_of, buckets = dict(zip(map(id, grads), weights)), list(batches(grads))
        futures = [self.hook(None, Bucket(pack(part), [weight_of[id(grad)] for grad in part],
                                          part is buckets[-1])) for part in buckets]
        for part, future in zip(buckets, futures):
            unpack(future.wait(), part)

    def advise(self, steps: int) -> None:
        """Says what it costs to shard over hosts, once a few steps have been timed."""
        mail, now = process_group.mail(), (time.monotonic(), usage.busy_s, usage.bytes)
        if steps == 1:
            self._timed = now
        if steps != 1 + TIMED_STEPS or mail.rank or self._mesh.ndim > 1 + (not self.problem):
            return
        hosts = len({mail.hosts[rank] for rank in self._mesh.get_group(self._mesh.ndim - 1).ranks})
        total_s, busy_s, sent = (after - before for before, after in zip(self._timed, now))
        if hosts > 1 and busy_s > SLOW_SHARE * total_s and sent < SLOW_BYTES_PER_S * busy_s:
            warn(f"FSDP shards the model over {hosts} hosts, so every step gathers its weights and "
                 f"scatters its gradients over the network, which takes {busy_s / TIMED_STEPS:.2g} "
                 f"s of {total_s / TIMED_STEPS:.2g} s; if a host's ranks can hold the model "
                 f"together, {suggested_mesh()} to fully_shard, and use --auto")


class Bucket:
    """Like torch.distributed.GradBucket."""

    def __init__(self, buffer: Any, weights: list[Any], last: bool) -> None:
        self.buffer, self.parameters, self.is_last = lambda: buffer, lambda: weights, lambda: last


class Shards(Tensors):
    """FSDP does not synchronise buffers, so the strategy leaves them alone too."""

    def __init__(self, sharded: Sharded) -> None:
        super().__init__(sharded)
        self.statistics, self.changed = [], sharded.reshard
        self.ranks = sharded.process_group and sharded.process_group.ranks

    def other_buffers(self) -> set[str]:
        return set()

    def describe(self, slices: Slices | None = None) -> dict[str, Any]:
        own = super().describe()
        tensors = [(clean(name), False, list(weight.shape)) for name, weight in self.weights]
        whole = {**own, "tensors": tensors}
        if not self.ranks:
            return whole
        return {**whole, "sharded": True, "slice": own,
                "slices": len(process_group.mail().hosts) // len(self.ranks)}

    def obstacles(self, ddp: Any, optimizers: list[Any]) -> dict[str, str]:
        return {"any": ddp.problem} if ddp.problem else {}


class Fsdp:
    """Calls `before_forward` with each model and its arguments before a training pass."""

    def __init__(self, before_forward: Callable[[Sharded, Any], None]) -> None:
        self._before_forward = before_forward
        self.modules: weakref.WeakSet[Any] = weakref.WeakSet()  # passed to fully_shard
        self.models: weakref.WeakKeyDictionary[Any, Sharded] = weakref.WeakKeyDictionary()

    def install(self, states: Any) -> None:
        groups: Any = inspect.getmodule(states.FSDPParamGroup)
        self._signature = inspect.signature(groups.foreach_reduce)
        patch(states.FSDPState, "init", self._init)
        patch(states.FSDPState, "_root_pre_forward", self._forward)
        patch(groups, "foreach_reduce", self._reduce)

    def _init(self, _: Any, modules: Any, *__: Any, **___: Any) -> Iterator[None]:
        yield
        self.modules.update(modules)

    def _forward(self, state: Any, module: Any, *arguments: Any) -> Iterator[None]:
        import torch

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
        import torch.distributed as dist

        from .._group.work import Job, Lane, work_of

        given = self._signature.bind(*args, **options).arguments
        group, weight = given["all_reduce_group"], given["fsdp_params"][0].sharded_param
        model = next((model for model in self.models.values()
                      if model.hook and id(weight) in model.ids), None)

        def stand_in(tensors: list[Any], opts: Any) -> Any:
            assert model
            if opts.reduceOp == dist.ReduceOp.SUM:
                tensors[0].mul_(group.size())
            model.is_due, job = True, Job(lambda: None, [])
            Lane().submit(job, inline=True)
            return work_of(job)

        if model:
            vars(group)["allreduce"] = stand_in
        try:
            yield
        finally:
            if model:
                del vars(group)["allreduce"]

    def reduce(self) -> None:
        for model in self.models.values():
            if model.is_due:
                model.reduce()


def save_first_replica(planners: Any, applies: Callable[[], bool]) -> None:
    """A distributed checkpoint normally takes each tensor from any replica. The moments of an
    optimizer must come from the same one, and a lost host cannot write anything."""
    original = planners.dedup_save_plans

    def dedup(plans: Any, *args: Any, **options: Any) -> Any:
        return original(plans, True) if applies() else original(plans, *args, **options)

    if len(inspect.signature(original).parameters) > 1:
        planners.dedup_save_plans = dedup
