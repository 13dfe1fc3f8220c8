"""The datasets and data loaders of a PyTorch script."""

from __future__ import annotations

import contextlib
import itertools
import os
import random
import sys
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence, Sized
from typing import Any, cast

import torch
from torch.nn import Module
from torch.utils import data

ENDLESS = 10**8  # a sampler of this length only stands for an endless one


class Samples:
    """A dataset, with the sampler and the options of the DataLoader that it came from."""

    def __init__(self, source: data.Dataset[Any] | data.DataLoader[Any]) -> None:
        self.dataset = source.dataset if isinstance(source, data.DataLoader) else source
        if (isinstance(self.dataset, data.IterableDataset)
                or not hasattr(self.dataset, "__getitem__")):
            raise TypeError("data must be a map-style dataset; for an iterable dataset, omit data, "
                            "shard it by run.rank and run.world, and set train.steps in the recipe")
        self._length = len(cast(Sized, self.dataset))
        self.options: dict[str, Any] = {}
        self.most = 0  # the loader's batch size, or 0
        self.sampler: Iterable[Any] | None = None  # None: all samples, in the worker's order
        self.batched = False  # the sampler yields whole batches
        self._drawn: dict[int, list[Any]] = {}  # the sampler's output for recent epochs
        if isinstance(source, data.DataLoader):
            self._take_loader(source)
        self.batches = 0  # per epoch, if the sampler is batched
        self.keys: Sequence[int] = range(self._length)  # the samples of the first epoch
        if self.batched:
            self.batches = len(self.drawn(0))
            self.most = max(map(len, self.drawn(0)))
            self.keys = list(itertools.chain.from_iterable(self.drawn(0)))
        elif self.sampler is not None:
            self.keys = self.drawn(0)

    def _take_loader(self, loader: data.DataLoader[Any]) -> None:
        names = ["pin_memory"]
        if loader.num_workers:
            names += ["num_workers", "prefetch_factor", "worker_init_fn"]
        if loader.batch_sampler is not None and loader.collate_fn is not data.default_collate:
            names += ["collate_fn"]
        self.options = {name: getattr(loader, name) for name in names if getattr(loader, name)}
        sampler: Any = loader.sampler if loader.batch_sampler is None else loader.batch_sampler
        if type(sampler) is data.BatchSampler:
            self.most = sampler.batch_size
            sampler = sampler.sampler
        else:
            self.batched = loader.batch_sampler is not None
        if type(sampler) is data.DistributedSampler:  # the worker divides the samples instead
            sampler = data.SequentialSampler(cast(Sized, sampler.dataset))
        if (type(sampler) not in (data.SequentialSampler, data.RandomSampler)
                or getattr(sampler, "replacement", False) or len(sampler) != self._length):
            self.sampler = sampler

    def drawn(self, epoch: int) -> list[Any]:
        """Returns the sampler's output for an epoch, which is the same on all ranks."""
        sampler = self.sampler
        if sampler is not None and epoch not in self._drawn:
            length = len(sampler) if isinstance(sampler, Sized) else ENDLESS
            if hasattr(sampler, "set_epoch"):
                sampler.set_epoch(epoch)
            with seeded(f"{os.environ.get('DSTRAIN_SEED', 0)} {epoch}", sampler):
                items = itertools.islice(sampler, self._length if length >= ENDLESS else None)
                drawn = [[plain(key) for key in item] if self.batched else plain(item)
                         for item in items]
            if not drawn or (self.batched and not all(drawn)):
                raise ValueError("the loader's sampler yields no samples, or an empty batch")
            self._drawn = {e: keys for e, keys in self._drawn.items() if e == epoch - 1}
            self._drawn[epoch] = drawn
        return self._drawn[epoch]

    def checksum(self) -> int:
        return 0 if self.sampler is None else zlib.crc32(repr(self.keys).encode())

    def select(self, epoch: int, positions: list[int]) -> list[int]:
        """Converts the worker's positions within an epoch to samples."""
        if self.sampler is None:
            return positions
        drawn = self.drawn(epoch)
        return [drawn[position % len(drawn)] for position in positions]

    def divide(self, epoch: int, positions: list[int], size: int) -> tuple[list[int], list[int]]:
        """Returns a batch of the batch sampler and this rank's part of it.

        The worker's positions assume batches of `size` samples, and give only the proportions.
        """
        drawn = self.drawn(epoch)
        index, first = divmod(positions[0], size)
        batch = drawn[index % len(drawn)]
        end = first + len(positions)
        return batch, batch[len(batch) * first // size : len(batch) * end // size]

    def batch(self, samples: Sequence[int]) -> object:
        collate = self.options.get("collate_fn")
        if isinstance(self.dataset, data.TensorDataset) and not collate:
            return self.dataset[torch.tensor(samples, device="cpu")]  # indexes all its tensors
        if hasattr(self.dataset, "__getitems__"):
            parts = self.dataset.__getitems__(list(samples))
        else:
            parts = [self.dataset[i] for i in samples]
        return (collate or data.default_collate)(parts)

    def load(self, steps: Iterator[list[int]], seed: int) -> Iterator[object]:
        """Returns the batches for these lists of samples."""
        options = dict(self.options)
        if not options:
            return (self.batch(samples) for samples in steps)
        if options.get("num_workers"):  # other methods would rerun the script
            options.setdefault("multiprocessing_context", "fork")
        device = torch.empty(0).device  # the default, on which the loader draws its seed
        options.setdefault("generator", torch.Generator(device).manual_seed(seed))
        return iter(data.DataLoader(self.dataset, batch_sampler=steps, **options))


class Test:
    """The test samples, and the script's function that scores a batch."""

    def __init__(self, model: Module, samples: Samples, score: Callable[[Any], Any]) -> None:
        self.samples = samples
        self._model = model
        self._score = score
        # Scores one sample, so that a faulty function fails before training.
        self.has_accuracy = isinstance(self._evaluate(samples.batch(samples.keys[:1])), tuple)

    def batch(self, positions: Sequence[int]) -> object:
        return self.samples.batch([self.samples.keys[i] for i in positions])

    def _evaluate(self, batch: object) -> Any:
        modes = [(module, module.training) for module in self._model.modules()]
        self._model.eval()
        with torch.no_grad():
            result = self._score(batch)
        for module, training in modes:
            module.training = training
        return result

    def score(self, batch: object) -> tuple[float, int]:
        result = self._evaluate(batch)
        return (float(result[0]), int(result[1])) if self.has_accuracy else (float(result), 0)


def plain(key: object) -> object:
    """Converts a NumPy or PyTorch scalar to a Python value."""
    return key.tolist() if hasattr(key, "tolist") else key


@contextlib.contextmanager
def seeded(text: str, sampler: Iterable[object]) -> Iterator[None]:
    """Seeds the generators that a sampler may use, and restores them afterwards."""
    seed = zlib.crc32(text.encode())
    numpy = sys.modules.get("numpy")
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
