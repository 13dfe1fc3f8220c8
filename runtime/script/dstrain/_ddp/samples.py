"""Inspects the samples that a script passes to its model."""

from __future__ import annotations

import hashlib
import itertools
from collections.abc import Iterator, Mapping

import torch
from torch import Tensor

from .._connection import warn
from .._group import process_group
from .._group.usage import usage
from .._torch.tensors import capturing, digests
from .replica import Replica

PASSES = 4  # whose inputs are compared


def inputs_of(value: object, depth: int = 4) -> Iterator[Tensor]:
    if isinstance(value, (Mapping, list, tuple)) and depth:
        for part in itertools.islice(value.values() if isinstance(value, Mapping) else value, 16):
            yield from inputs_of(part, depth - 1)
    elif isinstance(value, Tensor) and value.dim() and not value.is_nested:
        yield value


def rows_of(arguments: object) -> int:
    return len(next(inputs_of(arguments), ()))


class Duplicates:
    """Warns if ranks whose gradients are averaged have the same inputs. No rank waits for that."""

    def __init__(self) -> None:
        self._digests: list[str] = []

    def add(self, arguments: object, replica: Replica) -> None:
        """An input that recurs, such as a whole graph, is not a batch of samples. A model that
        communicates, other than for FSDP, may split its input, as in sequence parallelism."""
        if len(self._digests) == PASSES or capturing():
            return
        self._digests.append(repr(digests(
            (str(i), tensor) for i, tensor in enumerate(inputs_of(arguments))
            if type(tensor) is Tensor and tensor.layout == torch.strided)["tensors"]))
        ranks = replica.data_ranks()
        if (len(set(self._digests)) < PASSES or len(ranks) < 2
                or (usage.splits and not replica.is_sharded)):
            return
        store, rank = process_group.store(), process_group.mail().rank
        key = hashlib.sha256(repr((ranks, self._digests)).encode()).hexdigest()
        first = int(store.compare_set(f"samples/{key}", "", str(rank)))
        if first != rank and store.add("samples/warned", 1) == 1:
            warn(f"ranks {min(first, rank)} and {max(first, rank)} train on the same samples, so "
                 "they repeat each other's work; use a DistributedSampler, and derive its rank or "
                 "your seed from RANK, not LOCAL_RANK")
