"""Computes PowerSGD's matrix products on the device that holds the gradients, so that only factors
leave it. runtime/exchange/scaled_factors.h is the other end, and describes the method."""

from __future__ import annotations

import math
from typing import NamedTuple

import torch
from torch import Tensor

from .._torch import loss_scale
from .codes import CHUNK
from .memory import split
from .slices import Indexed


class Matrix(NamedTuple):
    """All but the residual are factors of the shape (rank, columns), in shared memory."""

    residual: Tensor
    right: Tensor
    minus_own: Tensor
    start: Tensor


def product(a: Tensor, b: Tensor) -> Tensor:
    """`out` keeps the type float32 under autocast."""
    return torch.mm(a.to(b.device, non_blocking=True), b, out=b.new_empty(len(a), b.shape[1]))


def expand(gradient: Tensor, left: Tensor, right: Tensor, scale: float) -> None:
    if gradient.dtype == torch.float32 and gradient.is_contiguous() and scale == 1:
        torch.mm(left, right, out=gradient.view(len(left), -1))
        return
    rows = max(CHUNK // right.shape[1], 1)
    for part, factor in zip(gradient.split(rows), left.split(rows)):
        part.copy_(product(factor, right).mul_(scale).view(part.shape))


class Factors:
    """The residuals of a replica's matrices. Other tensors pass through in place of a factor.
    The choice between the two must match cost_factors_rank in lib/plan/cost_bytes.c."""

    def __init__(self, memory: Tensor, rank: int, views: list[Tensor],
                 device: torch.device) -> None:
        self._device = device
        self.weight = 1.0  # of this rank's gradient in the sum, which has no loss scale
        shapes = {i: view.flatten(1).shape for i, view in enumerate(views) if view.dim() > 1}
        shapes = {i: shape for i, shape in shapes.items() if rank * sum(shape) < shape.numel()}
        lefts = [torch.Size((rank, len(view))) if i in shapes else view.shape
                 for i, view in enumerate(views)]
        rights = [torch.Size((rank, columns)) for _, columns in shapes.values()]
        self._parts = split(memory, lefts + 3 * rights)
        self.memory = memory[: sum(part.numel() for part in self._parts)]
        self._matrices = {
            i: Matrix(memory.new_zeros(shape, device=device), *self._parts[at :: len(rights)])
            for at, (i, shape) in enumerate(shapes.items(), len(lefts))}

    def send(self, gradients: Indexed, fraction: float) -> None:
        """Writes the left factors, which show the worker an overflow."""
        self.weight = fraction / (loss_scale.current_scale() or 1)
        for i, gradient in gradients:
            if not (matrix := self._matrices.get(i)):
                left = gradient.float() * self.weight
            else:
                matrix.residual.view(gradient.shape).add_(gradient, alpha=self.weight)
                left = product(matrix.start, matrix.residual.T)
            self._parts[i].copy_(left, non_blocking=True)

    def project(self) -> None:
        """Writes the right factors, once the worker has summed the left ones."""
        for i, matrix in self._matrices.items():
            right = product(self._parts[i], matrix.residual).nan_to_num_(0, 0, 0)
            matrix.right.copy_(right, non_blocking=True)

    def receive(self, gradients: Indexed, scale: float) -> None:
        """A scale of NaN means that some rank had an overflow, so the step is taken back."""
        for i, gradient in gradients:
            left = self._parts[i].to(self._device, non_blocking=True)
            if not (matrix := self._matrices.get(i)):
                gradient.copy_(left * scale)
            elif math.isnan(scale):
                residual = matrix.residual.view(gradient.shape).sub_(gradient, alpha=self.weight)
                residual.masked_fill_(~residual.sum().isfinite(), 0)
                gradient.fill_(scale)
            else:
                matrix.residual.addmm_(left.T, matrix.minus_own.to(left, non_blocking=True))
                if math.isnan(matrix.minus_own[0, 0]):  # the worker found a spike
                    matrix.residual.zero_()
                expand(gradient, left.T, matrix.right.to(left, non_blocking=True), scale)
