"""Counts the samples of each step, and notes whether a DataLoader is read for an evaluation."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator

import torch
from torch import nn
from torch.utils.data import dataloader

from .._group.usage import usage
from .._patch import patch
from .._torch import private
from .samples import rows_of


class Loaders:
    """`models` returns the modules that the script has wrapped for data parallelism."""

    def __init__(self, models: Callable[[], list[nn.Module]]) -> None:
        self.rank = int(os.getenv("RANK", 0))
        self.world = int(os.getenv("WORLD_SIZE", 1))
        self._models = models
        self.taken: list[tuple[int, ...]] = []  # each rank's samples in each batch of this step
        self._size = 0  # of the training loader's batches; 0: unknown
        self._loaded = 0  # batches that have not been trained on

    def install(self) -> None:
        if not private.problem("loaders"):
            patch(dataloader._BaseDataLoaderIter, "__next__", self._load)

    def _load(self, iterator: dataloader._BaseDataLoaderIter) -> Iterator[None]:
        yield
        usage.evaluates = not (torch.is_grad_enabled() and any(m.training for m in self._models()))
        if not usage.evaluates:
            self._size = getattr(iterator._index_sampler, "batch_size", None) or 0
            self._loaded += 1

    def begin_pass(self, arguments: object) -> None:
        """A batch may serve several passes, and the last may be smaller."""
        usage.evaluates = False
        if self._size and not self._loaded:
            return
        self._loaded = max(self._loaded - 1, 0)
        size = min(filter(None, (rows_of(arguments), self._size)), default=0)
        self.taken.append((size,) * self.world)
