"""Sends the gradients of a PyTorch model in buckets, from the last parameter to the first."""

from __future__ import annotations

import pickle
from typing import NamedTuple

import torch
from torch import Tensor

from .._connection import GRADIENT
from .._messages import Ready, Summed
from .._torch import loss_scale
from .._torch.tensors import as_real
from .._torch.weights import Buffer, Parameter, Part, Weights
from .run import unpack
from .worker import Worker

BUCKET = 1 << 18  # gradient floats to accumulate before notifying the worker
ROUNDING = 1e-7  # relative error of the worker's single-precision factors


class Bucket(NamedTuple):
    parameters: list[Parameter]
    offset: int
    skipped: bool  # the worker does not exchange it; its few values are gathered instead
    early: bool  # it may be sent before the backward pass has ended


class Gradients:
    """The exchange of one backward pass at a time."""

    def __init__(self, worker: Worker, weights: Weights) -> None:
        self.sending = False  # between begin and finish
        self._worker = worker
        self._weights = weights
        # Copies gradients during the backward pass.
        self._side = torch.cuda.Stream() if weights.on_gpu else None
        self._leaving: list[tuple[torch.cuda.Event, Ready]] = []  # pending copies
        self._delivered: torch.cuda.Event | None = None  # follows the copies to the GPU
        leaves = worker.layout.leaves_momentum  # so only the exchange applies momentum
        for part in weights.parts:
            part.idle &= worker.sums and not (leaves and isinstance(part, Parameter))
        self._idle = [part for part in weights.parts if part.idle]
        self._plans: dict[bool, list[Bucket]] = {}
        # Reentrant checkpointing delivers the gradient of a shared parameter in several pieces.
        # The first pass shows which parameters these are, so it sends nothing early.
        self._pieces: set[Parameter] = set()
        self._knows_pieces = False
        self._arrived: set[Parameter] = set()
        self._plan: list[Bucket] = []
        self._sent = 0  # buckets of the plan
        self._skips = self._keeps = False
        self._weight = 1.0

    def _make_plan(self, skips: bool) -> list[Bucket]:
        """Divides the model into buckets, which must be the same on all ranks."""
        plan: list[Bucket] = []
        parts = self._weights.parts
        held: list[Part] = []
        for i in reversed(range(len(parts))):
            held.append(parts[i])
            skipped = skips and parts[i].idle
            full = (not skipped and isinstance(parts[i], Parameter)
                    and held[0].end - parts[i].offset >= BUCKET)
            if i == 0 or (parts[i].offset and (full or skipped != (skips and parts[i - 1].idle))):
                parameters = [part for part in held if isinstance(part, Parameter)]
                early = i > 0 and len(parameters) == len(held)
                plan.append(Bucket(parameters, parts[i].offset, skipped, early))
                held = []
        return plan or [Bucket([], 0, False, False)]

    def begin(self, weight: float, keeps: bool) -> None:
        """Starts an exchange in which this rank's gradient counts for `weight`.

        With `keeps`, the strategy only scales the gradient, so nothing is copied.
        """
        if 0 < self._sent < len(self._plan):
            raise RuntimeError("the previous backward pass failed after some of its gradients were "
                               "sent, so training cannot continue; do not catch its exception")
        self.await_delivery()
        # Recovering a compressor from a loss scaler's overflow needs the whole gradient.
        self._skips = bool(self._idle) and not (self._worker.compresses
                                                and loss_scale.current_scale())
        if self._skips not in self._plans:
            self._plans[self._skips] = self._make_plan(self._skips)
        self._plan = [Bucket([], 0, False, False)] if keeps else self._plans[self._skips]
        self._sent = 0
        self._weight = weight
        self._keeps = keeps
        self.sending = True
        self._arrived.clear()

    def arrived(self, part: Parameter) -> None:
        """Takes a parameter's gradient, and sends the buckets that are complete."""
        if part in self._arrived and part not in self._pieces:
            if self._sent and part.offset >= self._plan[self._sent - 1].offset:
                raise RuntimeError(f"the gradient of '{part.name}' arrived twice in one backward "
                                   "pass, after it was sent; call checkpoint() with "
                                   "use_reentrant=False")
            self._pieces.add(part)
        self._arrived.add(part)
        while self._knows_pieces and self._is_complete(self._plan[self._sent]):
            self._send_next()

    def _is_complete(self, bucket: Bucket) -> bool:
        return bucket.early and all(part in self._arrived and part not in self._pieces
                                    for part in reversed(bucket.parameters))

    def _send_next(self, text: bytes = b"") -> None:
        bucket = self._plan[self._sent]
        self._sent += 1
        if not bucket.skipped:
            with torch.no_grad():
                for part in bucket.parameters:
                    self._copy(part)
        ready = Ready(offset=bucket.offset, skipped=bucket.skipped, text=text)
        if self._side is None:
            self._send_ready(ready)
            return
        self._leaving.append((self._side.record_event(), ready))
        while self._leaving and (bucket.offset == 0 or self._leaving[0][0].query()):
            copied, ready = self._leaving.pop(0)
            copied.synchronize()
            self._send_ready(ready)

    def _copy(self, part: Parameter) -> None:
        gradient = part.tensor.grad
        at = part.at[GRADIENT]
        if gradient is None or not self._weight:
            at.fill_(-0.0 if gradient is None else 0.0)  # see _is_unused
            return
        part.sparse = gradient.is_sparse
        gradient = as_real(gradient.to_dense() if part.sparse else gradient)
        if part.plain:
            torch.mul(gradient, self._weight, out=at)
        elif self._side is None or not gradient.is_cuda:
            at.copy_(gradient).mul_(self._weight)
        else:
            self._side.wait_stream(torch.cuda.current_stream())
            with torch.cuda.stream(self._side):
                at.copy_(gradient.float() * self._weight, non_blocking=True)
            gradient.record_stream(self._side)

    def _send_ready(self, ready: Ready) -> None:
        ready.loss_scale = loss_scale.current_scale()
        self._worker.link.send(ready)

    def finish(self, part: float) -> None:
        """Sends the remaining gradients. `part` is this rank's fraction of the samples."""
        self.sending = False
        weights = self._weights
        if weights.buffers and not self._keeps:
            torch.sub(weights.base, weights.flat_buffers(), out=weights.change).mul_(part)
        text = pickle.dumps([self._pack(idle) for idle in self._idle]) if self._skips else b""
        while self._sent < len(self._plan):
            self._send_next(text if self._sent == len(self._plan) - 1 else b"")
        self._knows_pieces |= bool(self._arrived)

    def _pack(self, part: Part) -> tuple[Tensor, ...] | None:
        """Returns this rank's term for a skipped part: None, (values,) or (values, indices)."""
        if isinstance(part, Buffer):
            return (part.at[GRADIENT].clone(),) if part.at[GRADIENT].any() else None
        gradient = part.tensor.grad
        if gradient is None or not self._weight:
            return None
        if not gradient.is_sparse:
            return (gradient.detach().float().cpu() * self._weight,)
        gradient = gradient.detach().coalesce()
        return gradient.values().float().cpu() * self._weight, gradient.indices().cpu().clone()

    def receive(self, summed: Summed) -> None:
        """Replaces this rank's gradients and buffers by the results of the exchange."""
        if self._keeps:
            self._scale(self._weight * summed.scale)
            return
        weights = self._weights
        skipped = set(self._idle) if self._skips else set()
        with torch.no_grad():
            if self._skips:
                for part, *terms in zip(self._idle, *unpack(summed.text)):
                    if self._add(part, [term for term in terms if term]):
                        skipped.remove(part)
                self._idle = [part for part in self._idle if part in skipped]
            for parameter in weights.parameters:
                if parameter not in skipped:
                    self._deliver(parameter)
            if weights.buffers:
                weights.base.sub_(weights.change)
                weights.set_buffers(weights.base, [b for b in weights.buffers if b not in skipped])
        if weights.on_gpu:
            self._delivered = torch.cuda.current_stream().record_event()

    def await_delivery(self) -> None:
        """Waits until the GPU has read the sums, so that the shared memory may change again."""
        if self._delivered is not None:
            self._delivered.synchronize()
            self._delivered = None

    def _scale(self, factor: float) -> None:
        for part in self._weights.parameters:
            tensor = part.tensor
            if tensor.grad is None:
                continue
            if tensor.grad.is_sparse and not part.takes_sparse:
                tensor.grad = tensor.grad.to_dense()
            with torch.no_grad():
                if not factor:  # a rank without samples may have computed NaN
                    tensor.grad.zero_()
                elif abs(factor - 1) > ROUNDING:
                    tensor.grad.mul_(factor)

    def _add(self, part: Part, terms: list[tuple[Tensor, ...]]) -> bool:
        """Sums the ranks' terms. If one is dense, returns True and no longer skips the part."""
        if any(len(term) == 1 for term in terms):
            part.at[GRADIENT].zero_()
            for values, *indices in terms:
                part.at[GRADIENT].add_(sparse(indices[0], values, part) if indices else values)
            if isinstance(part, Parameter):
                part.sparse = False
            part.idle = False
            self._plans.clear()
            return True
        if terms and isinstance(part, Parameter):
            all_values, all_indices = zip(*terms)
            total = sparse(torch.cat(all_indices, 1), torch.cat(all_values), part).coalesce()
            total = total.to(part.tensor.device, part.dtype)
            part.tensor.grad = total if part.takes_sparse else total.to_dense()
        return False

    def _is_unused(self, total: Tensor) -> bool:
        """An exact sum is negative zero only if no rank had a gradient, not even one of zeros."""
        exact = self._worker.sums and not self._worker.compresses
        return not total.any() and (not exact or bool(total.signbit().all()))

    def _deliver(self, part: Parameter) -> None:
        tensor = part.tensor
        at = part.at[GRADIENT]
        if tensor.grad is None and self._is_unused(at):  # optimizers must skip it
            return
        if part.sparse and part.takes_sparse:
            tensor.grad = at.to_sparse(1).to(tensor.device, part.dtype)
        elif part.plain and tensor.dtype == part.dtype:
            tensor.grad = at
        else:
            if tensor.grad is None or tensor.grad.is_sparse:
                tensor.grad = torch.empty_like(tensor)
            tensor.grad = tensor.grad.resolve_conj()
            as_real(tensor.grad).copy_(at, non_blocking=True)


def sparse(indices: Tensor, values: Tensor, part: Part) -> Tensor:
    if hasattr(torch.sparse, "check_sparse_tensor_invariants"):  # since PyTorch 2.0
        return torch.sparse_coo_tensor(indices, values, part.shape, device="cpu",
                                       check_invariants=True)
    return torch.sparse_coo_tensor(indices, values, part.shape)
