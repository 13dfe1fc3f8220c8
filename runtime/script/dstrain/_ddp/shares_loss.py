"""Weights a rank's loss, so that unequal batches give the gradient of equal ones.

Autograd's graph shows the loss as a weighted sum of terms, each of which reduces a tensor. A term
therefore divides the sum of its elements by some number. If that number grows with the batch, as
for a mean, equal batches would have its average over the ranks; if it is the same on all ranks, as
for a count that the script has summed, nothing changes. Multiplying by the divisor over its average
covers both.

A mean over tokens is exact only if each sample is divided by the tokens of the batch to which it
would have belonged. The ranks therefore also exchange the tokens that they hold of each such batch.
"""

from __future__ import annotations

import math
import statistics
from collections.abc import Callable, Hashable, Iterator, Sequence
from typing import NamedTuple, Protocol, cast

from torch import Tensor
from torch.utils.hooks import RemovableHandle

from .._torch import private
from .loaders import Batch

IDENTITIES = ("Alias", "Clone", "NanToNum", "ReshapeAlias", "Squeeze", "ToCopy", "UnsafeView",
              "Unsqueeze", "View")
SUM = 2  # at::Reduction
CLOSE = 1e-5
NEAR = 5  # nodes


class UnknownLoss(Exception):
    pass


class Node(Protocol):
    """A node of autograd's graph. Each kind has only the saved values that its derivative needs."""

    next_functions: tuple[tuple[Node | None, int], ...]
    name: Callable[[], str]
    register_hook: Callable[..., RemovableHandle]
    register_prehook: Callable[..., RemovableHandle]
    _saved_self: Tensor
    _saved_other: Tensor | float
    _saved_target: Tensor
    _saved_weight: Tensor | None
    _saved_ignore_index: int


class Summary(NamedTuple):
    """A rank's part of a term."""

    divisor: float
    shape: list[int]  # of the reduced tensor
    elements: float  # of those that are not masked
    by_owner: dict[str, float] | None  # the same; None: they cannot be assigned to samples


def kind_of(node: Node) -> str:
    return node.name().rpartition("::")[2].partition("Backward")[0]


def shape_of(node: Node) -> list[int]:
    for name in "_saved_self_sym_sizes", "_saved_self_sizes":
        if hasattr(node, name):
            return list(getattr(node, name))
    return list((node._saved_target if kind_of(node).startswith("NllLoss")
                 else node._saved_self).shape)


def slopes_of(node: Node, output: int) -> Sequence[float] | None:
    """Returns the derivative of a scalar for each input of its node, or None for a term."""
    kind = kind_of(node)
    inputs = [child for child, _ in node.next_functions]
    varies = [child is not None for child in inputs]
    if kind in IDENTITIES or kind == "AccumulateGrad":
        return [1.0] * len(inputs)
    if kind == "_DDPSink":
        return [1.0 if i == output else 0.0 for i in range(len(inputs))]
    if kind in ("Neg", "Rsub") and len(inputs) == 1:
        return [-float(getattr(node, "_saved_alpha", 1))]
    if kind in ("Add", "Sub"):
        return [1.0, float(getattr(node, "_saved_alpha", 1)) * (1 if kind == "Add" else -1)]
    if kind == "Mul" and varies.count(True) == 1:
        return [float(node._saved_other if varies[0] else node._saved_self)] * 2
    if kind == "Div" and not any(varies[1:]):
        divisor = float(node._saved_other)
        return [1 / divisor if divisor else math.inf]
    if kind in ("Mean", "Sum"):
        count = math.prod(shape_of(node))
        source = next(sources(node))
        stacks = kind_of(source) == "Stack" and len(source.next_functions) == count
        return [1 / count if kind == "Mean" else 1.0] if stacks or not shape_of(node) else None
    if kind == "Stack":
        return [1.0] * len(inputs)
    if hasattr(node, "_saved_reduction"):
        return None
    raise UnknownLoss(f"dstrain cannot tell how the script's loss, which ends in {node.name()}, "
                      "depends on the batch size")


def sources(node: Node) -> Iterator[Node]:
    """Yields the nearest nodes from which this one's input was computed."""
    for _ in range(NEAR):
        inputs = [child for child, _ in node.next_functions if child is not None]
        if not inputs:
            return
        node = inputs[0]
        yield node


def is_sum(node: Node) -> bool:
    return kind_of(node) == "Sum" or getattr(node, "_saved_reduction", 0) == SUM


def follows_batch_sum(node: Node, size: int) -> bool:
    """A sum without dimensions covers all of them."""
    level = {node}
    for _ in range(NEAR):
        level = {child for one in level for child, _ in one.next_functions if child is not None}
        if any(is_sum(source) and 0 in getattr(source, "_saved_dim", (0,))
               and shape_of(source)[:1] == [size] for source in level):
            return True
    return False


def find_terms(loss: object, size: int) -> dict[Node, float]:
    """Returns the node of each term, with its factor in the loss. `size` is that of the batch."""
    if private.problem("loss_terms"):
        raise UnknownLoss(private.problem("loss_terms"))
    if not isinstance(loss, Tensor) or loss.grad_fn is None or loss.numel() != 1:
        raise UnknownLoss("the script calls backward() on something other than a scalar loss")
    terms: dict[Node, float] = {}
    pending = [(cast(Node, loss.grad_fn), loss.output_nr, 1.0)]
    while pending:
        node, output, slope = pending.pop()
        slopes = slopes_of(node, output)
        if slopes is None:
            terms[node] = terms.get(node, 0.0) + slope
        pending += [(child, number, slope * factor)
                    for (child, number), factor in zip(node.next_functions, slopes or ())
                    if child is not None and factor]
    if any(follows_batch_sum(node, size) for node in terms):
        raise UnknownLoss("the script's loss reduces a tensor that is already a sum over the batch")
    if len(terms) == size > 2 and len({(kind_of(node), *shape_of(node)) for node in terms}) == 1:
        raise UnknownLoss("the script's loss has a term for each sample")
    return terms


def compares_samples(node: Node, size: int) -> bool:
    """Returns whether a term may be a contrastive loss, whose classes are the batch's samples."""
    return kind_of(node) == "NllLoss" and list(node._saved_self.shape) == [size, size]


def mask_of(node: Node, count: int) -> Tensor | None:
    """Returns the weight of each of a node's `count` elements, or None if they are all 1."""
    kind = kind_of(node)
    inputs = [child for child, _ in node.next_functions]
    if kind.startswith("NllLoss"):
        target = node._saved_target
        known = target != (node._saved_ignore_index + (1 << 63)) % (1 << 64) - (1 << 63)
        weight = node._saved_weight
        return known if weight is None else weight[target.long() * known] * known
    if kind == "Mul" and len(inputs) - inputs.count(None) == 1:
        mask = node._saved_self if inputs[0] is None else node._saved_other
        return mask if isinstance(mask, Tensor) and mask.numel() == count else None
    return mask_of(next(sources(node)), count) if kind == "Sum" or kind in IDENTITIES else None


def by_sample(tensor: Tensor, outer: int, size: int) -> Tensor:
    return tensor.reshape(outer, size, -1)


def outer_size(node: Node, size: int) -> int:
    """Returns the length of the sequences if that dimension precedes the batch's, and else 1."""
    shape = shape_of(node) or [1]
    if len(shape) == 1:  # it may have been flattened
        shape = next((shape_of(source) for source in sources(node)
                      if kind_of(source) in ("ReshapeAlias", "UnsafeView", "View")), shape)
    fits = all(shape[:2]) and math.prod(shape_of(node)) % math.prod(shape[:2]) == 0
    return shape[0] if shape[0] != size and shape[1:2] == [size] and fits else 1


def summarise(node: Node, slope: float, owners: list[int]) -> Summary:
    shape = shape_of(node)
    count = math.prod(shape)
    mask = mask_of(node, count)
    rows = 1 if count % len(owners) else len(owners)
    counts = ([count / rows] * rows if mask is None else
              by_sample(mask, outer_size(node, rows), rows).sum((0, 2)).tolist())
    by_owner: dict[str, float] = {}
    for owner, part in zip(map(str, owners), counts):
        by_owner[owner] = by_owner.get(owner, 0) + part
    sums = is_sum(node)
    return Summary((1 if sums else sum(counts)) / slope if slope else math.nan, shape, sum(counts),
                   by_owner if rows == len(owners) else None)


def are_close(values: Sequence[float]) -> bool:
    return all(math.isclose(value, values[0], rel_tol=CLOSE) for value in values)


def factors_of(own: Summary, parts: list[Summary], owners: list[int] | None) -> list[float]:
    """Returns one factor, or one for each sample. `owners` is None if some rank is lost."""
    divisors = [part.divisor for part in parts]
    if are_close(divisors) or not own.divisor or not math.isfinite(sum(divisors)):
        return [1.0]
    if (owners and all(part.by_owner is not None for part in parts)
            and are_close([part.elements / part.divisor for part in parts if part.divisor])):
        counts = {owner: sum((part.by_owner or {}).get(str(owner), 0) for part in parts)
                  for owner in set(owners)}
        return [own.elements / counts[owner] if counts[owner] else 1.0 for owner in owners]
    return [own.divisor / statistics.fmean(divisors)]


def scale(node: Node, factors: list[float]) -> RemovableHandle:
    """Returns the handle of a hook that scales the gradient of each sample."""
    if are_close(factors):
        return node.register_prehook(
            lambda outputs: tuple(None if grad is None else grad * factors[0] for grad in outputs))
    outer = outer_size(node, len(factors))
    return node.register_hook(lambda inputs, _: tuple(
        None if grad is None else
        (by_sample(grad, outer, len(factors)) * grad.new_tensor(factors)[:, None]).view(grad.shape)
        for grad in inputs))


class Weights:
    def __init__(self, rank: int) -> None:
        self._rank = rank
        self._growing: set[Hashable] = set()  # terms whose shape has varied by rank

    def describe(self, terms: dict[Node, float], batch: Batch) -> list[Summary]:
        owners = batch.owners(self._rank)
        return [summarise(node, slope, owners) for node, slope in terms.items()]

    def apply(self, loss: object, terms: dict[Node, float], batch: Batch,
              described: list[list[Summary] | None]) -> Iterator[RemovableHandle]:
        """Yields the handles of hooks. A rank's description is empty if its loss is unknown, and
        None if the rank is lost. Whatever has no better rule counts as a mean over samples."""
        present = [summaries for summaries in described if summaries is not None]
        plain = [batch.sizes[self._rank] / statistics.fmean(
            size for size, summaries in zip(batch.sizes, described) if summaries is not None)]
        if not terms or any(len(summaries) != len(terms) for summaries in present):
            if isinstance(loss, Tensor) and loss.grad_fn:
                yield scale(cast(Node, loss.grad_fn), plain)
            return
        owners = batch.owners(self._rank) if len(present) == len(described) else None
        for i, (node, own) in enumerate(zip(terms, described[self._rank] or ())):
            parts = [Summary(*summaries[i]) for summaries in present]
            key = i, len(terms), node.name(), *(source.name() for source in sources(node))
            if kind_of(node).startswith("NllLoss") or any(p.shape != parts[0].shape for p in parts):
                self._growing.add(key)
            yield scale(node, factors_of(Summary(*own), parts, owners) if key in self._growing
                        else plain)
