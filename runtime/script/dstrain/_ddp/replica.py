"""A rank's copy of a distributed model, and the tensors that ranks exchange."""

from __future__ import annotations

import abc
import os
import weakref
from collections.abc import Callable, Container, Iterable, Sequence
from typing import cast

import torch
from torch import Tensor
from torch._C._distributed_c10d import GradBucket
from torch.futures import Future
from torch.nn import Module
from torch.nn.parallel import DistributedDataParallel
from torch.optim import Optimizer

from .._group.backend import Group
from .._group.usage import CONTINUES
from .._patch import untraced
from .._torch import private
from .._torch.tensors import real
from .._torch.weights import clean
from .buffers import Buffers
from .slices import Indexed, Slices

JOINS = "the script uses DistributedDataParallel.join for uneven inputs"
HALVES = {torch.bfloat16: "BF16", torch.float16: "F16"}  # with their names in safetensors


class Replica(abc.ABC):
    """Holds no strong reference to the model, so that the script can free it."""

    is_sharded = False

    def __init__(self, module: Module, ignored: Container[str]) -> None:
        self._module = weakref.ref(module)
        self.ignored = ignored  # names of tensors that the ranks do not share
        # PyTorch keeps to the parameters that were trainable at first.
        self._trained = {name for name, weight in module.named_parameters()
                         if weight.requires_grad and name not in ignored}
        self.device = next(module.parameters()).device
        self.group: Group | None = None  # of the ranks that have the same tensors

    @property
    def module(self) -> Module:
        module = self._module()
        assert module is not None  # the replica is freed with it
        return module

    def weights(self) -> list[tuple[str, Tensor]]:
        return [item for item in self.module.named_parameters() if item[0] in self._trained]

    def data_ranks(self) -> Sequence[int]:
        """Returns ranks that should have different samples, including this one, or nothing."""
        return getattr(self.group, "ranks", ())

    def joins(self) -> bool:
        return False

    @abc.abstractmethod
    def obstacles(self, optimizers: Iterable[Optimizer]) -> dict[str, str]:
        """Explains what rules out "any" strategy, or those that exchange "gradients" or
        "weights"."""


class DdpReplica(Replica):
    def __init__(self, ddp: DistributedDataParallel) -> None:
        super().__init__(ddp.module, ddp.parameters_to_ignore)
        self.ddp = cast(DistributedDataParallel, weakref.proxy(ddp))
        self.group = cast(Group, ddp.process_group)
        self._is_silenced = False
        self._buffers = Buffers(ddp.module, self.ignored)  # as of the last known broadcast

    @property
    def module(self) -> Module:
        return cast(Module, self.ddp.module)  # the script may replace it with a compiled module

    def joins(self) -> bool:
        return bool(self.ddp._join_config.enable)

    def broadcast_buffers(self) -> None:
        """If a rank has evaluated alone, DDP pairs its broadcast with that of the next pass. That
        must happen before the ranks wait for each other, and before broadcasts are disabled."""
        if self.ddp._check_sync_bufs_pre_fwd() and not self.joins():
            self.ddp._sync_buffers()
            self.ddp.require_forward_param_sync = False
            self._buffers = Buffers(self.module, self.ignored)

    def register(self, reduce: Callable[[Group, GradBucket], Future[Tensor]]) -> None:
        group = cast(Group, self.ddp.process_group)
        self.ddp.register_comm_hook(None, untraced(lambda _, bucket: reduce(group, bucket)))
        getattr(self.ddp, "_comm_hooks", []).clear()  # or the script could not pickle the module

    def silence(self) -> None:
        """Stops the broadcasts of buffers, which would make the ranks meet in every step."""
        self._is_silenced = self.ddp.broadcast_buffers
        self.ddp.broadcast_buffers = False

    def changed_buffers(self) -> list[str]:
        """Returns the buffers that have changed while their broadcast was stopped."""
        return list(self._buffers.changed(self.module)) if self._is_silenced else []

    def resume_broadcasts(self, at_once: bool = False) -> None:
        """Skips the next pass unless `at_once`, as on a rank that has just evaluated."""
        if self._is_silenced:
            self._is_silenced = False
            self.ddp.broadcast_buffers = True
            self.ddp.require_forward_param_sync = at_once

    def obstacles(self, optimizers: Iterable[Optimizer]) -> dict[str, str]:
        if problem := private.problem("exchange"):
            return {"any": problem}
        ddp = self.ddp
        weights = [weight for _, weight in self.weights()]
        names = {type(optimizer).__name__ for optimizer in optimizers}
        checks = [
            ("any", ddp._get_ddp_logging_data().get("comm_hook") or getattr(ddp, "_comm_hooks", []),
             "the script registers its own DDP communication hook"),
            ("any", ddp.process_group.size() != torch.distributed.get_world_size(),
             "the script's DistributedDataParallel module uses only some of the ranks"),
            ("any", self.joins(), JOINS),
            ("any", any(type(weight.data) is not Tensor for weight in weights),
             "the model has sharded or quantised trainable parameters"),
            ("any", len({weight.device for weight in weights}) > 1,
             "the model of one rank spans several devices"),
            *[("any", getattr(ddp, option, None),
               f"the script enables DistributedDataParallel's {option.strip('_')}")
              for option in ("_delay_all_reduce_params", "_use_python_reducer", "mixed_precision",
                             "skip_all_reduce_unused_params")],
            ("gradients", any(getattr(layer, "sparse", None) is True
                              for layer in self.module.modules()),
             "the model has sparse gradients"),
            ("weights", "ZeroRedundancyOptimizer" in names,
             "ZeroRedundancyOptimizer needs the same gradients on all ranks"),
        ]
        return {kind: text for kind, found, text in reversed(checks) if found}


class Tensors:
    """The tensors that ranks exchange: running statistics, then trained parameters. FSDP does not
    synchronise buffers, so the strategy leaves those of a sharded model alone too."""

    def __init__(self, replica: Replica) -> None:
        self.module = replica.module
        self.is_sharded = replica.is_sharded
        self.weights = replica.weights()
        self.ids = {id(weight) for _, weight in self.weights}
        self.device = self.weights[0][1].device
        self.on_gpu = self.device.type == "cuda"
        self.ranks: Sequence[int] | None = None  # that have these tensors; None: all
        self.statistics: list[str] = []
        if not self.is_sharded:
            # Other buffers may be large constants, or change their shape, as caches do.
            self.statistics = [name for name, _ in self.module.named_buffers()
                               if name.rpartition(".")[2] in ("running_mean", "running_var")
                               and name not in replica.ignored]
        elif replica.group:
            self.ranks = replica.group.ranks
        dtype, *others = {tensor.dtype for _, tensor in self.named()}
        self.dtype = dtype if dtype in HALVES and not others else torch.float32  # of the model file

    def named(self) -> list[tuple[str, Tensor]]:
        """Looks buffers up by name, because modules may replace them."""
        return [(name, self.module.get_buffer(name)) for name in self.statistics] + self.weights

    def shapes(self) -> list[torch.Size]:
        return [real(tensor).shape for _, tensor in self.named()]

    def data(self) -> Indexed:
        return [(i, real(tensor.data)) for i, (_, tensor) in enumerate(self.named())]

    def _outline(self, shapes: Iterable[tuple[int, torch.Size]]) -> dict[str, object]:
        names = [clean(name) for name, _ in self.named()]
        return {"tensors": [(names[i], i < len(self.statistics), [*shape]) for i, shape in shapes],
                "offloads": os.environ.get("DSTRAIN_OFFLOAD", "1" if self.on_gpu else "") == "1",
                "device": torch.cuda.get_device_name(self.device) if self.on_gpu else ""}

    def describe(self, slices: Slices | None) -> dict[str, object]:
        """Lists all tensors for the worker, and this rank's parts if the model is divided."""
        whole = own = self._outline(enumerate(self.shapes()))
        if self.is_sharded:
            whole = self._outline(enumerate(weight.shape for _, weight in self.weights))
        if self.ranks:
            whole.update(sharded=True, slice=own,
                         slices=int(os.environ["WORLD_SIZE"]) // len(self.ranks))
        elif slices:
            shapes = [part.shape for _, part in slices.own(self.data())]
            whole.update(slice=self._outline(zip(slices.rows, shapes)), slices=slices.count)
        # After a loss, ranks would leave the process group's sums in different steps.
        halves = not CONTINUES and any(weight.dtype in HALVES for _, weight in self.weights)
        return {**whole, "halves": halves, "type": HALVES.get(self.dtype, "F32")}

    def owned_by(self, optimizer: Optimizer) -> set[int]:
        return self.ids & {id(p) for group in optimizer.param_groups for p in group["params"]}

    def optimizers(self, candidates: Iterable[Optimizer]) -> list[Optimizer]:
        """Returns those that update this module, the one with the most tensors first."""
        return sorted(filter(self.owned_by, candidates), key=lambda o: -len(self.owned_by(o)))
