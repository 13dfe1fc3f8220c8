"""CPU kernels for the operators of SyncBatchNorm, which PyTorch implements only for CUDA."""

from __future__ import annotations

import torch
from torch import Tensor


def other_dims(x: Tensor) -> list[int]:
    return [0, *range(2, x.dim())]


def by_channel(values: Tensor | None, x: Tensor, default: float = 0) -> Tensor | float:
    return default if values is None else values.view(-1, *[1] * (x.dim() - 2))


def stats(x: Tensor, eps: float) -> tuple[Tensor, Tensor]:
    variance, mean = torch.var_mean(x.float(), other_dims(x), correction=0)
    return mean, (variance + eps).rsqrt()


def gather_stats_with_counts(x: Tensor, means: Tensor, invstds: Tensor, running_mean: Tensor | None,
                             running_var: Tensor | None, momentum: float, eps: float,
                             counts: Tensor) -> tuple[Tensor, Tensor]:
    total = counts.sum()
    shares = counts[:, None] / total
    mean = (shares * means).sum(0)
    variance = (shares * (invstds**-2 - eps + (means - mean) ** 2)).sum(0)
    if running_mean is not None and running_var is not None:
        running_mean.lerp_(mean, momentum)
        running_var.lerp_(variance * total / (total - 1), momentum)
    return mean, (variance + eps).rsqrt()


def elemt(x: Tensor, weight: Tensor | None, bias: Tensor | None, mean: Tensor, invstd: Tensor,
          eps: float) -> Tensor:
    normal = (x - by_channel(mean, x)) * by_channel(invstd, x)
    return (normal * by_channel(weight, x, 1) + by_channel(bias, x)).to(x.dtype)


def backward_reduce(dy: Tensor, x: Tensor, mean: Tensor, invstd: Tensor, weight: Tensor | None,
                    *wanted: bool) -> tuple[Tensor, Tensor, Tensor, Tensor]:
    sum_dy = dy.float().sum(other_dims(x))
    sum_dy_xmu = (dy * (x - by_channel(mean, x))).sum(other_dims(x))
    return sum_dy, sum_dy_xmu, sum_dy_xmu * invstd, sum_dy.clone()


def backward_elemt(dy: Tensor, x: Tensor, mean: Tensor, invstd: Tensor, weight: Tensor | None,
                   sum_dy: Tensor, sum_dy_xmu: Tensor, counts: Tensor) -> Tensor:
    slope = by_channel(sum_dy_xmu * invstd**2 / counts.sum(), x)
    dx = dy - by_channel(sum_dy / counts.sum(), x) - (x - by_channel(mean, x)) * slope
    return (dx * by_channel(invstd, x) * by_channel(weight, x, 1)).to(x.dtype)


library = torch.library.Library("aten", "IMPL")
for kernel in stats, gather_stats_with_counts, elemt, backward_reduce, backward_elemt:
    library.impl(f"batch_norm_{kernel.__name__}", kernel, "CPU")
