"""Repartitions the batches of a script's DataLoader, and finds the batch of each training pass.

A recognised sampler lets each rank compute the batches that all ranks would take. Their
concatenation is the global batch, of which each rank takes a consecutive part.
"""

from __future__ import annotations

import collections
import copy
import functools
import heapq
import itertools
import os
import threading
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sized
from types import SimpleNamespace
from typing import TYPE_CHECKING, NamedTuple, cast

import torch
from torch import Tensor, nn
from torch.utils.data import BatchSampler, DataLoader, DistributedSampler, dataloader

from .._group.usage import usage
from .._patch import intercept, patch
from .._torch import private

if TYPE_CHECKING:
    from accelerate.data_loader import BatchSamplerShard, SkipBatchSampler

ACCELERATE = "accelerate.data_loader"
SMALL = 4  # a larger batch never shrinks to one sample, which scripts may squeeze away
Batches = Iterable[list[int]]  # a batch sampler


class Division(NamedTuple):
    speeds: tuple[float, ...]
    limits: tuple[float, ...]  # in multiples of the rank's equal batch


class Batch(NamedTuple):
    equal: tuple[int, ...]  # samples of each rank, as the script divides them
    sizes: tuple[int, ...]  # as they are divided

    def owners(self, rank: int) -> list[int]:
        """Returns the rank that the script would have given each sample of `rank`."""
        start = sum(self.sizes[:rank])
        return [owner for owner, size in enumerate(self.equal)
                for _ in range(size)][start : start + self.sizes[rank]]


@functools.lru_cache(maxsize=64)
def divide(equal: tuple[int, ...], division: Division | None, normalises: bool) -> tuple[int, ...]:
    """Gives each further sample to the rank that would finish it first."""
    if not division:
        return equal
    sizes = [min(size, 2 if normalises or size > SMALL else 1) for size in equal]
    queue = [((size + 1) / speed, rank)
             for rank, (size, speed) in enumerate(zip(sizes, division.speeds))]
    heapq.heapify(queue)
    for _ in range(sum(equal) - sum(sizes)):
        rank = heapq.heappop(queue)[1]
        while sizes[rank] + 1 > division.limits[rank] * equal[rank]:
            rank = heapq.heappop(queue)[1]
        sizes[rank] += 1
        heapq.heappush(queue, ((sizes[rank] + 1) / division.speeds[rank], rank))
    return tuple(sizes)


def _is_of_accelerate(batches: Batches, name: str) -> bool:
    return (type(batches).__module__, type(batches).__name__) == (ACCELERATE, name)


def obstacle_of(batches: Batches, rank: int, world: int) -> str:
    """Returns why the batches of other ranks cannot be computed from this batch sampler, or ""."""
    if type(batches).__module__ == ACCELERATE and private.problem("accelerate_loaders"):
        return private.problem("accelerate_loaders")
    if _is_of_accelerate(batches, "SkipBatchSampler"):
        return obstacle_of(cast("SkipBatchSampler", batches).batch_sampler, rank, world)
    if _is_of_accelerate(batches, "BatchSamplerShard"):
        shard = cast("BatchSamplerShard", batches)
        if not shard.even_batches and not shard.drop_last:
            return "Accelerate's even_batches is off"
        position = shard.process_index, shard.num_processes
    else:
        sampler = batches.sampler if type(batches) is BatchSampler else batches
        kind = type(sampler)
        if kind.__name__ == "_InfiniteConstantSampler":
            return "the script loads an IterableDataset"
        wraps = kind.__name__ == "DistributedSamplerWrapper" and "lightning" in kind.__module__
        if (sampler is batches or not isinstance(sampler, DistributedSampler)
                or not (wraps or type(sampler).__iter__ is DistributedSampler.__iter__)):
            return (private.problem("lightning_loaders")
                    or f"dstrain does not know the script's sampler, {kind.__name__}")
        position = sampler.rank, sampler.num_replicas
    return "" if position == (rank, world) else "the script's sampler is not for all ranks"


class Branch(SimpleNamespace):
    """Replaces the batch sampler that a BatchSamplerShard wraps, which extends its lists."""

    def __iter__(self) -> Iterator[list[int]]:
        return map(list, self.batches)


def all_parts(batches: Batches, world: int) -> Iterator[list[list[int]]]:
    """Yields the indices of all ranks for each batch, from a sampler that has no obstacle. Iterates
    over the sampler once, so that it draws the same random numbers as without this."""
    if type(batches) is BatchSampler:
        whole = copy.copy(batches.sampler)
        assert isinstance(whole, DistributedSampler)
        whole.rank = 0
        whole.num_replicas = 1
        whole.num_samples = whole.total_size
        order = iter(whole)
        while chunk := list(itertools.islice(order, batches.batch_size * world)):
            if len(chunk) == batches.batch_size * world or not batches.drop_last:
                yield [chunk[rank::world] for rank in range(world)]
    elif _is_of_accelerate(batches, "SkipBatchSampler"):
        rest = cast("SkipBatchSampler", batches)
        yield from itertools.islice(all_parts(rest.batch_sampler, world), rest.skip_batches, None)
    else:
        own = cast("BatchSamplerShard", batches)
        shards = [copy.copy(own) for _ in range(world)]
        for rank, branch in enumerate(itertools.tee(own.batch_sampler, world)):
            shards[rank].process_index = rank
            shards[rank].batch_sampler = Branch(batches=branch, batch_size=own.batch_size)
        yield from map(list, zip(*shards))


def leading_sizes(value: object, depth: int = 4) -> list[int]:
    """Returns the first dimension of each tensor in a model's arguments."""
    if isinstance(value, (Mapping, list, tuple)) and depth:
        parts = value.values() if isinstance(value, Mapping) else value
        return [size for part in itertools.islice(parts, 16)
                for size in leading_sizes(part, depth - 1)]
    return list(value.shape[:1]) if isinstance(value, Tensor) else []


class Epoch:
    """An iteration over a loader's batches of indices. Its workers fetch ahead of the script."""

    def __init__(self, loaders: Loaders, dataset: int, batches: Batches) -> None:
        self.dataset = dataset
        self._loaders = loaders
        self._parts = all_parts(batches, loaders.world)
        self._normalises = loaders.normalises()
        # Each division, with the number of the first batch to which it applies.
        self.divisions = [(0, loaders.division if loaders.expects_training(dataset) else None)]
        self.issued = 0  # batches so far
        self.digest = 0  # of the first global batch
        self.loading: collections.deque[Batch] = collections.deque()
        self.loaded: collections.deque[Batch] = collections.deque(maxlen=4096)  # not yet trained on

    def __iter__(self) -> Epoch:
        return self

    def __next__(self) -> list[int]:
        parts = next(self._parts)
        with self._loaders.lock:
            division = next(d for first, d in reversed(self.divisions) if first <= self.issued)
            self.issued += 1
        equal = tuple(map(len, parts))
        whole = [index for part in parts for index in part]
        sizes = divide(equal, division, self._normalises)
        self.digest = self.digest or zlib.crc32(repr(whole).encode())
        self.loading.append(Batch(equal, sizes))
        return whole[sum(sizes[: self._loaders.rank]) :][: sizes[self._loaders.rank]]


class Indices:
    """Replaces a loader's batch sampler for its iterators."""

    def __init__(self, loaders: Loaders, dataset: int, batches: Batches) -> None:
        self._loaders = loaders
        self._dataset = dataset
        self._batches = batches

    def __len__(self) -> int:
        return len(cast(Sized, self._batches))

    def __iter__(self) -> Epoch:
        return Epoch(self._loaders, self._dataset, self._batches)


class Loaders:
    """`models` returns the modules that the script has wrapped for data parallelism."""

    def __init__(self, models: Callable[[], list[nn.Module]]) -> None:
        self.rank = int(os.getenv("RANK", 0))
        self.world = int(os.getenv("WORLD_SIZE", 1))
        self.lock = threading.Lock()  # keeps a thread that loads ahead from passing a review
        self._models = models
        self.division: Division | None = None  # for the epochs that begin from now on
        self.epoch: Epoch | None = None  # of the latest training pass, like `batch`
        self.batch: Batch | None = None
        self.problem = "the script trains in evaluation mode"  # why it must not be divided
        self.taken: list[tuple[int, ...]] = []  # the sizes of each batch of this step
        self._latest: Epoch | str = "the script does not use a DataLoader"  # str: unrecognised
        self._trained: set[int] = set()  # ids of datasets
        self._feeding: set[int] = set()  # those that were read for the next training pass
        self._mixed = 0  # successive training passes for which several were

    def install(self) -> None:
        if private.problem("loaders"):
            self._latest = private.problem("loaders")
            return
        intercept((DataLoader, "_index_sampler"), self._indices)
        patch(dataloader._BaseDataLoaderIter, "__next__", self._load)

    def _indices(self, call: Callable[..., Batches], loader: DataLoader[object]) -> Batches:
        batches = call(loader)
        if (obstacle_of(batches, self.rank, self.world) or hasattr(loader, "state_dict")
                or not getattr(loader, "in_order", True)):
            return batches
        return Indices(self, id(loader.dataset), batches)

    def normalises(self) -> bool:
        return any(isinstance(layer, nn.modules.batchnorm._BatchNorm)
                   and not isinstance(layer, nn.SyncBatchNorm)
                   for model in self._models() for layer in model.modules())

    def _is_training(self) -> bool:
        return torch.is_grad_enabled() and any(model.training for model in self._models())

    def expects_training(self, dataset: int) -> bool:
        return self._is_training() and (dataset in self._trained or not self._trained)

    def _load(self, iterator: dataloader._BaseDataLoaderIter) -> Iterator[None]:
        yield
        epoch = iterator._sampler_iter
        batch = epoch.loading.popleft() if isinstance(epoch, Epoch) else None
        usage.evaluates = not self._is_training()
        if not torch.is_grad_enabled():
            return
        if not usage.evaluates:
            self._feeding.add(id(iterator._dataset))
        if batch:
            epoch.loaded.append(batch)
        self._latest = epoch if batch else (
            obstacle_of(iterator._index_sampler, self.rank, self.world)
            or "the script's loader has a state of its own, or loads out of order")

    def begin_pass(self, arguments: object) -> None:
        """Frameworks load ahead, and scripts may skip batches or use one twice. The inputs' sizes
        reveal that where it matters, which is after a change of the division."""
        sizes = leading_sizes(arguments)
        self._mixed = self._mixed + 1 if len(self._feeding) > 1 else 0
        self._feeding = set()
        usage.evaluates = False
        epoch = self.epoch if self.epoch and self.epoch.loaded else self._latest
        if isinstance(epoch, str):
            self.epoch = self.batch = None
            self.problem = epoch
            self.taken.append((sizes[0] if sizes else 0,) * self.world)
            return
        self.problem = "each step reads several loaders" if self._mixed > 1 else ""
        self._trained.add(epoch.dataset)
        self.epoch = epoch
        skipped = next((i for i, batch in enumerate(epoch.loaded)
                        if batch.sizes[self.rank] in sizes), None)
        repeats = skipped is None and self.batch and self.batch.sizes[self.rank] in sizes
        if repeats or not epoch.loaded:
            return
        for _ in range(skipped or 0):
            epoch.loaded.popleft()
        self.batch = epoch.loaded.popleft()
        self.taken.append(self.batch.sizes)
