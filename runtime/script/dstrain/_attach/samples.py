"""The datasets and data loaders of a PyTorch script."""

from __future__ import annotations

import contextlib
import itertools
import os
import random
import sys
import zlib
from collections.abc import Iterator, Sequence
from typing import Any

ENDLESS = 10**8  # a sampler of this length only stands for an endless one


class Samples:
    """A dataset, with the sampler and the options of the DataLoader that it came from."""

    def __init__(self, data: Any) -> None:
        from torch.utils.data import DataLoader, IterableDataset, TensorDataset, default_collate

        self.dataset = data.dataset if isinstance(data, DataLoader) else data
        if isinstance(self.dataset, IterableDataset) or not hasattr(self.dataset, "__getitem__"):
            raise TypeError("data must be a map-style dataset; for an iterable dataset, omit data, "
                            "shard it by run.rank and run.world, and set train.steps in the recipe")
        self.whole = isinstance(self.dataset, TensorDataset)
        self.collate = default_collate
        self.options: dict[str, Any] = {}
        self.most = 0  # the loader's batch size, or 0
        self.sampler: Any = None  # None: every sample once per epoch, in the worker's order
        self.batched = False  # the sampler yields whole batches
        self._drawn: dict[int, list[Any]] = {}  # the sampler's output for recent epochs
        if isinstance(data, DataLoader):
            self._take_loader(data)
        self.keys: Sequence[Any] = range(len(self.dataset))  # the samples of the first epoch
        self.batches = 0  # per epoch, if the sampler is batched
        if self.sampler is not None:
            self.keys = self.drawn(0)
        if self.batched:
            self.batches, self.most = len(self.keys), max(map(len, self.keys))
            self.keys = list(itertools.chain.from_iterable(self.keys))

    def _take_loader(self, loader: Any) -> None:
        from torch.utils import data

        names = ["pin_memory"]
        if loader.num_workers:
            names += ["num_workers", "prefetch_factor", "worker_init_fn"]
        if loader.batch_sampler is not None and loader.collate_fn is not self.collate:
            names += ["collate_fn"]
        self.options = {name: getattr(loader, name) for name in names if getattr(loader, name)}
        sampler = loader.sampler if loader.batch_sampler is None else loader.batch_sampler
        if type(sampler) is data.BatchSampler:
            self.most, sampler = sampler.batch_size, sampler.sampler
        else:
            self.batched = loader.batch_sampler is not None
        if type(sampler) is data.DistributedSampler:  # the worker divides the samples instead
            sampler = data.SequentialSampler(sampler.dataset)
        if (type(sampler) not in (data.SequentialSampler, data.RandomSampler)
                or getattr(sampler, "replacement", False) or len(sampler) != len(self.dataset)):
            self.sampler = sampler

    def drawn(self, epoch: int) -> list[Any]:
        """Returns the sampler's output for an epoch, which is the same on all ranks."""
        if epoch not in self._drawn:
            sampler = self.sampler
            length = len(sampler) if hasattr(sampler, "__len__") else ENDLESS
            if hasattr(sampler, "set_epoch"):
                sampler.set_epoch(epoch)
            with seeded(f"{os.environ.get('DSTRAIN_SEED', 0)} {epoch}", sampler):
                items = itertools.islice(sampler, len(self.dataset) if length >= ENDLESS else None)
                drawn = [[plain(key) for key in item] if self.batched else plain(item)
                         for item in items]
            if not drawn or (self.batched and not all(drawn)):
                raise ValueError("the loader's sampler yields no samples, or an empty batch")
            self._drawn = {e: keys for e, keys in self._drawn.items() if e == epoch - 1}
            self._drawn[epoch] = drawn
        return self._drawn[epoch]

    def checksum(self) -> int:
        return 0 if self.sampler is None else zlib.crc32(repr(self.keys).encode())

    def select(self, epoch: int, positions: list[int]) -> list[Any]:
        """Converts the worker's positions within an epoch to samples."""
        if self.sampler is None:
            return positions
        drawn = self.drawn(epoch)
        return [drawn[position % len(drawn)] for position in positions]

    def divide(self, epoch: int, positions: list[int], size: int) -> tuple[list[Any], list[Any]]:
        """Returns a batch of the batch sampler and this rank's part of it.

        The worker's positions assume batches of `size` samples, and give only the proportions.
        """
        drawn, first = self.drawn(epoch), positions[0] % size
        batch = drawn[positions[0] // size % len(drawn)]
        end = first + len(positions)
        return batch, batch[len(batch) * first // size : len(batch) * end // size]

    def batch(self, samples: Sequence[Any]) -> Any:
        import torch

        collate = self.options.get("collate_fn")
        if self.whole and not collate:
            return self.dataset[torch.tensor(samples)]  # one index tensor for all its tensors
        if hasattr(self.dataset, "__getitems__"):
            parts = self.dataset.__getitems__(list(samples))
        else:
            parts = [self.dataset[i] for i in samples]
        return (collate or self.collate)(parts)

    def load(self, steps: Iterator[list[Any]], seed: int) -> Iterator[Any]:
        """Returns the batches for these lists of samples."""
        import torch

        options = dict(self.options)
        if not options:
            return (self.batch(samples) for samples in steps)
        if options.get("num_workers"):  # other methods would rerun the script
            options.setdefault("multiprocessing_context", "fork")
        options.setdefault("generator", torch.Generator().manual_seed(seed))
        return iter(torch.utils.data.DataLoader(self.dataset, batch_sampler=steps, **options))


def plain(key: Any) -> Any:
    """Converts a NumPy or PyTorch scalar to a Python value."""
    return key.tolist() if hasattr(key, "tolist") else key


@contextlib.contextmanager
def seeded(text: str, sampler: Any) -> Iterator[None]:
    """Seeds the generators that a sampler may use, and restores them afterwards."""
    import torch

    seed, numpy = zlib.crc32(text.encode()), sys.modules.get("numpy")
    with contextlib.ExitStack() as undo:
        undo.callback(random.setstate, random.getstate())
        random.seed(seed)
        if numpy:
            undo.callback(numpy.random.set_state, numpy.random.get_state())
            numpy.random.seed(seed)
        for generator in (torch.default_generator, getattr(sampler, "generator", None),
                          getattr(getattr(sampler, "sampler", None), "generator", None)):
            if isinstance(generator, torch.Generator):
                undo.callback(generator.set_state, generator.get_state())
                generator.manual_seed(seed)
        yield
