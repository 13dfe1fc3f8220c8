"""Divides a call of a module among the ranks, without changing what the caller sees.

A slow rank lends the last rows of its arguments to a fast one, which calls its own module on them
and returns the outputs. The gradients of those outputs follow in the backward pass. The weights'
gradients then arise on another rank, but have the same sum. trial.py checks the module first.
"""

from __future__ import annotations

import contextlib
import functools
import heapq
import math
import zlib
from collections.abc import Callable, Iterable, Sequence
from typing import Any, NamedTuple, cast

import torch
from torch import Tensor
from torch.utils import _pytree

from .._group import process_group
from .._group.collectives import Collective, Value
from .._group.usage import usage
from .._patch import intercept

MEAN = 1  # at::Reduction
SMALL = 4  # a larger batch never shrinks to one row, which a model may squeeze away
PLAIN = bool, int, float, str, type(None)
Parcels = dict[int, list[Any]]  # tensors and plain values for, or from, other ranks
Forward = Callable[..., object]


class Indivisible(Exception):
    """Its message is a clause that can follow "because"."""


class Division(NamedTuple):
    speeds: tuple[float, ...]
    limits: tuple[float, ...]  # in multiples of the rank's own batch


class Loan(NamedTuple):
    owner: int
    helper: int
    rows: int


@functools.lru_cache(maxsize=64)
def divide(equal: tuple[int, ...], division: Division | None) -> tuple[int, ...]:
    """Gives each further row to the rank that would finish it first."""
    if not division:
        return equal
    sizes = [min(size, 2 if size > SMALL else 1) for size in equal]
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


def slowest(sizes: Sequence[int], speeds: Sequence[float]) -> float:
    return max(size / speed for size, speed in zip(sizes, speeds))


def loans_for(equal: Sequence[int], sizes: Sequence[int]) -> list[Loan]:
    surplus = [own - size for own, size in zip(equal, sizes)]
    loans = []
    while any(surplus):
        loan = Loan(surplus.index(max(surplus)), surplus.index(min(surplus)),
                    min(max(surplus), -min(surplus)))
        surplus[loan.owner] -= loan.rows
        surplus[loan.helper] += loan.rows
        loans.append(loan)
    return loans


def tensors_in(values: Iterable[object]) -> list[Tensor]:
    return [value for value in values if isinstance(value, Tensor)]


def has_gradient(value: object) -> bool:
    return isinstance(value, Tensor) and value.requires_grad


def has_rows(value: object, rows: int) -> bool:
    return isinstance(value, Tensor) and value.shape[:1] == (rows,)


def check_types(values: Iterable[object], verb: str) -> None:
    for value in values:
        is_dense = type(value) is Tensor and value.layout == torch.strided and not value.is_nested
        if not is_dense and type(value) not in PLAIN:
            raise Indivisible(f"the model {verb} a {type(value).__name__} that has no rows")


def weight_of(output: object, rows: int) -> float | None:
    """Returns the divisor of a mean, or None for an output that needs no average."""
    if not isinstance(output, Tensor) or has_rows(output, rows):
        return None
    node: Any = None if output.dim() else output.grad_fn
    if getattr(node, "_saved_reduction", None) == MEAN:
        if hasattr(node, "_saved_total_weight"):
            return float(node._saved_total_weight)
        if hasattr(node, "_saved_self"):
            return float(node._saved_self.numel())
    if node and node.name() == "MeanBackward0":
        return float(math.prod(node._saved_self_sym_sizes if hasattr(node, "_saved_self_sym_sizes")
                               else node._saved_self_sizes))
    raise Indivisible("an output of the model is neither a row for each sample nor a plain mean")


def merge(parts: Sequence[Any], weights: Sequence[Any]) -> object:
    """Joins the parts of one output. A mean over nothing is NaN."""
    if weights[0] is not None:
        total = sum(weights) or math.nan
        return sum((part if weight else part.nan_to_num()) * (weight / total)
                   for part, weight in zip(parts, weights))
    if isinstance(parts[0], Tensor):
        return torch.cat(list(parts))
    if len(set(parts)) > 1:
        raise ValueError("the parts differ")
    return parts[0]


class Arguments:
    """The first tensor gives the number of rows. Tensors of another length go to every part."""

    def __init__(self, args: Sequence[object], options: dict[str, object]) -> None:
        self.values, self._tree = _pytree.tree_flatten((args, options))
        check_types(self.values, "takes")
        self.rows = next((len(t) for t in tensors_in(self.values) if t.dim()), 0)
        if not self.rows or any(map(has_gradient, self.values)):
            raise Indivisible("the model's inputs need gradients, or are not tensors")

    def signature(self) -> int:
        """Covers the options that may select other code, but not sizes and numbers."""
        kinds = [(value.dim(), value.dtype, has_rows(value, self.rows)) if isinstance(value, Tensor)
                 else type(value) if type(value) in (int, float) else value
                 for value in self.values]
        return zlib.crc32(repr((self._tree, kinds)).encode())

    def part(self, start: int, rows: int) -> list[object]:
        return [v[start : start + rows] if has_rows(v, self.rows) else v for v in self.values]

    def call(self, forward: Forward, values: list[object]) -> object:
        args, options = _pytree.tree_unflatten(values, self._tree)
        return forward(*args, **options)


class Peers:
    """Collectives of all ranks. A lost rank's value is None, and its parcel is missing."""

    def __init__(self, rank: int) -> None:
        self.rank = rank
        self.device = torch.device("cpu")  # the model's, which need not be the current one

    def gather(self, value: Value) -> list[Value | None]:
        return process_group.gather_values("dividing the batch", value)

    def exchange(self, outputs: list[list[Tensor]], inputs: list[list[Tensor]]) -> None:
        def action(collective: Collective) -> None:
            with collective.gathering([]):  # tolerates lost ranks, and substitutes nothing
                collective.exchange(outputs, inputs)

        process_group.run_privately("lending rows", action)

    def post(self, parcels: Parcels) -> Parcels:
        """Announces the shapes of the tensors, and then sends their contents."""
        outlines: list[dict[str, list[Any]] | None] = self.gather({
            str(rank): [[str(v.dtype).removeprefix("torch."), v.is_cuda, *v.shape]
                        if isinstance(v, Tensor) else v for v in values]
            for rank, values in parcels.items()})
        received = {
            rank: [torch.empty(v[2:], dtype=getattr(torch, v[0]),
                               device=self.device if v[1] else "cpu")
                   if isinstance(v, list) else v for v in outline[str(self.rank)]]
            for rank, outline in enumerate(outlines) if outline and str(self.rank) in outline}
        self.exchange(*([[t.detach() for t in tensors_in(side.get(rank, ())) if t.numel()]
                         for rank in range(len(outlines))] for side in (received, parcels)))
        return {rank: values for rank, values in received.items() if rank not in usage.lost}


class Link(torch.autograd.Function):
    """Maps the outputs that this rank has computed to those that it owns. Both begin with the rows
    that it has kept, so that every rank takes part in the backward pass."""

    @staticmethod
    def forward(ctx: Any, peers: Peers, owners: list[int], returned: Parcels,
                *computed: Tensor) -> tuple[Tensor, ...]:
        width = len(computed) // (1 + len(owners))
        ctx.route = peers, owners, list(returned), width
        ctx.set_materialize_grads(False)
        return (*computed[:width], *(tensor for part in returned.values() for tensor in part))

    @staticmethod
    @torch.autograd.function.once_differentiable
    def backward(ctx: Any, *gradients: Tensor | None) -> tuple[Tensor | None, ...]:
        peers, owners, helpers, width = ctx.route
        received = peers.post({helper: gradients[i * width : (i + 1) * width]
                               for i, helper in enumerate(helpers, 1)})
        return (None, None, None, *gradients[:width],
                *(gradient for owner in owners for gradient in received.get(owner, [None] * width)))


class Pass:
    """One divided call. All ranks run it with the same loans."""

    def __init__(self, peers: Peers, forward: Forward, arguments: Arguments) -> None:
        self._peers = peers
        self._forward = forward
        self._arguments = arguments
        self.problem = ""  # why this rank has computed its whole batch after all

    def _compute(self, values: list[object], rows: int) -> list[Any]:
        """Returns the outputs, their weights, and a checksum of the tensors that the module has
        read as Python values, on which it may branch. Returns nothing if the module fails."""
        def record(call: Forward, tensor: Tensor) -> object:
            read.append(call(tensor))
            return read[-1]

        read: list[object] = []
        try:
            with contextlib.ExitStack() as undo:
                for name in "__bool__", "__float__", "__int__", "item":
                    undo.callback(intercept((Tensor, name), record).remove)
                result = self._arguments.call(self._forward, values)
            outputs, self._tree = _pytree.tree_flatten(result)
            check_types(outputs, "returns")
            return [*outputs, *(weight_of(output, rows) for output in outputs),
                    zlib.crc32(repr(read).encode())]
        except Exception as error:  # it recurs with the whole batch, unless the size has caused it
            self.problem = f"the model fails on a part of a batch ({error!r:.200})"
            return []

    def _link(self, own: list[Any], computed: Parcels, returned: Parcels) -> None:
        """Replaces the outputs in `own` and `returned` that need gradients."""
        positions = [i for i, output in enumerate(own) if has_gradient(output)]
        linked = iter(cast("tuple[Tensor, ...]", Link.apply(
            self._peers, list(computed),
            {rank: [part[i] for i in positions] for rank, part in returned.items()},
            *(part[i] for part in (own, *computed.values()) for i in positions))))
        for part in own, *returned.values():
            for i in positions:
                part[i] = next(linked)

    def run(self, loans: list[Loan]) -> object:
        peers, arguments = self._peers, self._arguments
        lent = dict(sorted((loan.helper, loan.rows) for loan in loans if loan.owner == peers.rank))
        kept = start = arguments.rows - sum(lent.values())
        parcels = {}
        for helper, rows in lent.items():
            parcels[helper] = [rows, *arguments.part(start, rows)]
            start += rows
        computed = {owner: self._compute(values, rows)
                    for owner, (rows, *values) in peers.post(parcels).items()}
        own = self._compute(arguments.part(0, kept), kept)
        returned = peers.post(computed)
        parts = [own, *returned.values()]
        if returned.keys() == lent.keys() and all(parts) and len({p.pop() for p in parts}) == 1:
            try:
                self._link(own, computed, returned)
                columns = [[part[i] for part in parts] for i in range(len(own))]
                outputs = list(map(merge, columns, columns[len(own) // 2 :]))
                return _pytree.tree_unflatten(outputs, self._tree)
            except (IndexError, RuntimeError, TypeError, ValueError):
                self.problem = self.problem or "the outputs for the parts of a batch do not fit"
        whole, tree = _pytree.tree_flatten(arguments.call(self._forward, arguments.values))
        self._link(whole, {owner: part for owner, part in computed.items() if part}, {})
        return _pytree.tree_unflatten([v.clone() if has_gradient(v) else v for v in whole], tree)
