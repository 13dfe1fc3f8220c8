"""Collectives in two levels. The members on a host combine their tensors by NCCL, and each carries
a part of the result to the other hosts, so a link sees the traffic of one rank per host."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

import torch
import torch.distributed as dist
from torch import Tensor

from .channel import assign, size_of
from .collectives import Collective, Parts, flattened, fold

BATCH = 64 << 20  # bytes that are packed into one temporary tensor, unless one tensor has more
LEAST = 1 << 16  # elements of a slice; also the most fragments of runtime/sync/rounds/streaming.h


def pack(tensors: Sequence[Tensor]) -> Tensor:
    return torch.cat([tensor.detach().reshape(-1) for tensor in tensors])


def unpack(flat: Tensor, tensors: Sequence[Tensor]) -> None:
    for tensor, part in zip(tensors, flat.split([t.numel() for t in tensors])):
        assign(tensor, part.view(tensor.shape))


def batches(tensors: Iterable[Tensor]) -> Iterable[list[Tensor]]:
    """Returns lists of tensors that can be packed together."""
    found: dict[tuple[torch.dtype, torch.device, int], list[Tensor]] = {}
    start = 0
    for tensor in tensors:
        found.setdefault((tensor.dtype, tensor.device, start // BATCH), []).append(tensor)
        start += size_of(tensor)
    return found.values()


class Island:
    """This rank's host within a group. Hosts may have different numbers of members."""

    def __init__(self, ranks: Sequence[int], rank: int, host_of: Sequence[int]) -> None:
        by_host: dict[int, list[int]] = {}
        for member in ranks:
            by_host.setdefault(host_of[member], []).append(member)
        self._ranks = ranks
        self._rank = rank
        self.hosts = list(by_host.values())
        self.here = by_host[host_of[rank]]
        self.index = self.here.index(rank)
        self.fewest = min(map(len, self.hosts))
        self.devices: tuple[str, ...] = ()  # types of those whose tensors take two levels
        self.local: dist.ProcessGroup | None = None  # NCCL on this host; None: use the workers

    def applies(self, tensor: Tensor) -> bool:
        return tensor.device.type in self.devices and 1 < len(self.hosts) < len(self._ranks)

    def _reduce_here(self, collective: Collective, flat: Tensor, operation: str, root: int) -> None:
        if self.local and flat.device.type in self.devices and flat.numel():
            options = torch._C._distributed_c10d.ReduceOptions()
            options.reduceOp = getattr(dist.ReduceOp, operation)
            options.rootRank = root
            self.local.reduce([flat], options).wait()
        elif flat.numel():
            collective.among(self.here).allreduce(flat, operation)

    def _broadcast_here(self, collective: Collective | None, flat: Tensor, root: int) -> None:
        if self.local and flat.device.type in self.devices and flat.numel():
            options = torch._C._distributed_c10d.BroadcastOptions()
            options.rootRank = root
            self.local.broadcast([flat.view(torch.uint8)], options).wait()
        elif flat.numel() and len(self.here) > 1:
            assert collective
            collective.among(self.here).broadcast(flat, root)

    def share(self, collective: Collective | None, parts: Parts) -> None:
        """Gives all members on this host the tensors parts[i] of the i-th of them."""
        if len(self.here) == 1:
            return
        for root, tensors in enumerate(parts):
            for batch in batches(tensors):
                flat = pack(batch)  # an aborted broadcast must leave valid weights
                self._broadcast_here(collective, flat, root)
                if root != self.index:
                    unpack(flat, batch)

    def allreduce(self, collective: Collective, tensor: Tensor, operation: str,
                  across: Callable[[list[int], Tensor], None] | None = None) -> None:
        """`across`, if given, reduces a slice among the given ranks, one of each host."""
        if not across and (not self.applies(tensor) or operation[0] == "B"):
            collective.allreduce(tensor, operation)  # NCCL has no bitwise reductions
            return
        with flattened(tensor) as flat:
            slices = flat.tensor_split(max(min(self.fewest, len(flat) // LEAST), 1))
            for root, part in enumerate(slices):
                self._reduce_here(collective, part, operation, root)
            if self.index < len(slices):
                carriers = [host[self.index] for host in self.hosts]
                if across:
                    across(carriers, slices[self.index])
                else:
                    collective.among(carriers).allreduce(slices[self.index], operation)
            for root, part in enumerate(slices):
                self._broadcast_here(collective, part, root)

    def broadcast(self, collective: Collective, tensor: Tensor, root: int) -> None:
        if not self.applies(tensor):
            collective.broadcast(tensor, root)
            return
        carriers = [self._carrier(root, host) for host in self.hosts]
        with flattened(tensor) as flat:
            if self._rank in carriers:
                collective.among(carriers).broadcast(flat, carriers.index(self._ranks[root]))
            self._broadcast_here(collective, flat, self.here.index(self._carrier(root, self.here)))

    def _carrier(self, member: int, host: list[int]) -> int:
        """Returns the rank that deals with a member's data on a host."""
        rank = self._ranks[member]
        return rank if rank in host else host[member % len(host)]

    def _routes(self) -> tuple[list[list[int]], list[int]]:
        """Returns the members that each rank here carries, and those that carry this one."""
        carriers = [self._carrier(member, self.here) for member in range(len(self._ranks))]
        own = self._ranks.index(self._rank)
        return ([[i for i, by in enumerate(carriers) if by == rank] for rank in self.here],
                [self._ranks.index(self._carrier(own, host)) for host in self.hosts])

    def allgather(self, collective: Collective, outputs: Parts, inputs: Sequence[Tensor]) -> None:
        with collective.gathering(outputs):
            self._allgather(collective, outputs, inputs)

    def _allgather(self, collective: Collective, outputs: Parts, inputs: Sequence[Tensor]) -> None:
        if not inputs or not self.applies(inputs[0]):
            collective.exchange(outputs, [inputs] * len(outputs))
            return
        carried, carriers = self._routes()
        collective.exchange(
            [part if i in carried[self.index] else [] for i, part in enumerate(outputs)],
            [inputs if i in carriers else [] for i in range(len(outputs))])
        self.share(collective, [[t for i in members for t in outputs[i]] for members in carried])

    def reduce_scatter(self, collective: Collective, output: Tensor, inputs: Sequence[Tensor],
                       operation: str) -> None:
        """`inputs` has a tensor for each member."""
        if not self.applies(output) or operation[0] == "B":
            collective.reduce_scatter(output, [[tensor] for tensor in inputs], operation)
            return
        carried, carriers = self._routes()
        sums: list[list[Tensor]] = [[] for _ in inputs]
        for root, members in enumerate(carried):
            flat = pack([inputs[i] for i in members])
            self._reduce_here(collective, flat, operation, root)
            for i, part in zip(members, flat.split([inputs[i].numel() for i in members])):
                sums[i] = [part] if root == self.index else []
        received = [[output.new_empty(output.numel())] if i in carriers else []
                    for i in range(len(inputs))]
        collective.exchange(received, sums)
        fold(output, [received[i][0] for i in carriers], operation)
