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
from collections.abc import Callable, Iterator, Mapping
from types import SimpleNamespace
from typing import Any, NamedTuple

from .._group.usage import usage
from .._patch import patch

ACCELERATE = "accelerate.data_loader"
SMALL = 4  # a larger batch never shrinks to one sample, which scripts may squeeze away
Parts = list[list[Any]]  # the indices of each rank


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


def _is_of_accelerate(batches: Any, name: str) -> bool:
    return (type(batches).__module__, type(batches).__name__) == (ACCELERATE, name)


def obstacle_of(batches: Any, rank: int, world: int) -> str:
    """Returns why the batches of other ranks cannot be computed from this batch sampler, or ""."""
    from torch.utils.data import BatchSampler, DistributedSampler

    if _is_of_accelerate(batches, "SkipBatchSampler"):
        return obstacle_of(batches.batch_sampler, rank, world)
    if _is_of_accelerate(batches, "BatchSamplerShard"):
        if not batches.even_batches and not batches.drop_last:
            return "Accelerate's even_batches is off"
        place = batches.process_index, batches.num_processes
    else:
        sampler = batches.sampler if type(batches) is BatchSampler else batches
        kind = type(sampler)
        if kind.__name__ == "_InfiniteConstantSampler":
            return "the script loads an IterableDataset"
        wraps = kind.__name__ == "DistributedSamplerWrapper" and "lightning" in kind.__module__
        if sampler is batches or not (wraps or kind.__iter__ is DistributedSampler.__iter__):
            return f"dstrain does not know the script's sampler, {kind.__name__}"
        place = sampler.rank, sampler.num_replicas
    return "" if place == (rank, world) else "the script's sampler is not for all ranks"


class Branch(SimpleNamespace):
    """Replaces the batch sampler that a BatchSamplerShard wraps, which extends its lists."""

    def __iter__(self) -> Iterator[list[Any]]:
        return map(list, self.batches)


def all_parts(batches: Any, world: int) -> Iterator[Parts]:
    """Iterates over the sampler once, so that it draws the same random numbers as without this."""
    if _is_of_accelerate(batches, "SkipBatchSampler"):
        yield from itertools.islice(all_parts(batches.batch_sampler, world),
                                    batches.skip_batches, None)
    elif _is_of_accelerate(batches, "BatchSamplerShard"):
        shards = [copy.copy(batches) for _ in range(world)]
        for rank, branch in enumerate(itertools.tee(batches.batch_sampler, world)):
            shards[rank].process_index = rank
            shards[rank].batch_sampler = Branch(batches=branch, batch_size=batches.batch_size)
        yield from map(list, zip(*shards))
    else:
        whole = copy.copy(batches.sampler)
        whole.rank, whole.num_replicas, whole.num_samples = 0, 1, whole.total_size
        order, size = iter(whole), batches.batch_size * world
        while chunk := list(itertools.islice(order, size)):
            if len(chunk) == size or not batches.drop_last:
                yield [chunk[rank::world] for rank in range(world)]


def leading_sizes(value: Any, depth: int = 4) -> list[int]:
    """Returns the first dimension of each tensor in a model's arguments."""
    if isinstance(value, (Mapping, list, tuple)) and depth:
        parts = value.values() if isinstance(value, Mapping) else value
        return [size for part in itertools.islice(parts, 16)
                for size in leading_sizes(part, depth - 1)]
    return list(value.shape[:1]) if hasattr(value, "grad_fn") else []


class Epoch:
    """An iteration over a loader's batches of indices. Its workers fetch ahead of the script."""

    def __init__(self, loaders: Loaders, dataset: int, batches: Any) -> None:
        self.dataset = dataset
        self._rank, self._parts = loaders.rank, all_parts(batches, loaders.world)
        self._lock, self.normalises = loaders.lock, loaders.normalises()
        # Each division, with the number of the first batch to which it applies.
        self.divisions = [(0, loaders.division if loaders.expects_training(dataset) else None)]
        self.issued = 0  # batches so far
        self.digest = 0  # of the first global batch
        self.loading: collections.deque[Batch] = collections.deque()
        self.loaded: collections.deque[Batch] = collections.deque(maxlen=4096)  # not yet trained on

    def __iter__(self) -> Epoch:
        return self

    def __next__(self) -> list[Any]:
        parts = next(self._parts)
        with self._lock:
            division = next(d for first, d in reversed(self.divisions) if first <= self.issued)
            self.issued += 1
        equal, whole = tuple(map(len, parts)), [index for part in parts for index in part]
        sizes = divide(equal, division, self.normalises)
        self.digest = self.digest or zlib.crc32(repr(whole).encode())
        self.loading.append(Batch(equal, sizes))
        return whole[sum(sizes[: self._rank]) :][: sizes[self._rank]]


class Indices:
    """Replaces a loader's batch sampler for its iterators."""

    def __init__(self, loaders: Loaders, dataset: int, batches: Any) -> None:
        self._loaders, self._dataset, self._batches = loaders, dataset, batches

    def __len__(self) -> int:
        return len(self._batches)

    def __iter__(self) -> Epoch:
        return Epoch(self._loaders, self._dataset, self._batches)


class Loaders:
    """`models` returns the modules that the script has wrapped for data parallelism."""

    def __init__(self, models: Callable[[], list[Any]]) -> None:
        self.rank, self.world = int(os.getenv("RANK", 0)), int(os.getenv("WORLD_SIZE", 1))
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
        from torch.utils.data import dataloader

        loader_class: Any = dataloader.DataLoader
        original = loader_class._index_sampler.fget

        def indices(loader: Any) -> Any:
            batches = original(loader)
            if (obstacle_of(batches, self.rank, self.world) or hasattr(loader, "state_dict")
                    or not getattr(loader, "in_order", True)):
                return batches
            return Indices(self, id(loader.dataset), batches)

        loader_class._index_sampler = property(indices)
        patch(dataloader._BaseDataLoaderIter, "__next__", self._load)

    def normalises(self) -> bool:
        from torch.nn.modules.batchnorm import SyncBatchNorm, _BatchNorm

        return any(isinstance(layer, _BatchNorm) and not isinstance(layer, SyncBatchNorm)
                   for model in self._models() for layer in model.modules())

    def _is_training(self) -> bool:
        import torch

        return torch.is_grad_enabled() and any(model.training for model in self._models())

    def expects_training(self, dataset: int) -> bool:
        return self._is_training() and (dataset in self._trained or not self._trained)

    def _load(self, iterator: Any) -> Iterator[None]:
        import torch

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

    def begin_pass(self, arguments: Any) -> None:
        """Frameworks load ahead, and scripts may skip batches or use one twice. The inputs' sizes
        reveal that where it matters, which is after a change of the division."""
        sizes, last = leading_sizes(arguments), self.batch
        self._mixed = self._mixed + 1 if len(self._feeding) > 1 else 0
        self._feeding, usage.evaluates = set(), False
        epoch = self.epoch if self.epoch and self.epoch.loaded else self._latest
        if isinstance(epoch, str):
            self.epoch, self.batch, self.problem = None, None, epoch
            self.taken.append((sizes[0] if sizes else 0,) * self.world)
            return
        self.problem = "each step reads several loaders" if self._mixed > 1 else ""
        self._trained.add(epoch.dataset)
        self.epoch, loaded = epoch, epoch.loaded
        place = next((i for i, batch in enumerate(loaded) if batch.sizes[self.rank] in sizes), -1)
        if not loaded or (place < 0 and last and last.sizes[self.rank] in sizes):
            return
        for _ in range(max(place, 0) + 1):
            self.batch = loaded.popleft()
        assert self.batch
        self.taken.append(self.batch.sizes)
