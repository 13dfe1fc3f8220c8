"""Operations on PyTorch tensors: page locking, and comparison between ranks."""

from __future__ import annotations

import contextlib
import functools
import math
import os
import platform
import weakref
from collections.abc import Iterable, Iterator
from typing import TypedDict

import torch
from torch import Tensor

SUMS = 13  # per tensor; a prime, so that each sum crosses rows and columns
CHUNK = SUMS << 16  # elements converted at a time
TOLERANCE = 1e-4  # relative distance between ranks with the same hardware and software
MIXED_TOLERANCE = 2e-2  # otherwise; some optimizers compute their updates in bfloat16


class Digests(TypedDict):
    platform: str
    tensors: dict[str, list[float]]


def as_real(tensor: Tensor) -> Tensor:
    """Views a complex tensor as pairs of real numbers. A lazy conjugate is copied."""
    return torch.view_as_real(tensor.resolve_conj()) if tensor.is_complex() else tensor


def real(tensor: Tensor) -> Tensor:
    """Returns a real view and never a copy, of this rank's shard if the tensor has several."""
    tensor = getattr(tensor, "_local_tensor", tensor)
    return torch.view_as_real(tensor) if tensor.is_complex() else tensor


def is_plain(tensor: Tensor) -> bool:
    """Returns whether a tensor is an ordinary array, whose elements can be read."""
    return (type(tensor) is Tensor and tensor.layout == torch.strided
            and not (tensor.is_meta or tensor.is_quantized))


def pin(tensor: Tensor, device: torch.device | None, owner: object) -> None:
    """Page-locks a CPU tensor for faster copies to and from a GPU, until `owner` is freed. The
    driver may refuse."""

    def call(name: str, *args: int) -> int:
        with torch.cuda.device(device):  # CUDA would create a context on the thread's device
            return int(getattr(torch.cuda.cudart(), name)(tensor.data_ptr(), *args))

    def unpin() -> None:  # keeps the tensor, so that its memory is not unmapped first
        if os.getpid() == pid:  # CUDA does not work in a data loader's process
            call("cudaHostUnregister")

    pid = os.getpid()
    if call("cudaHostRegister", tensor.numel() * tensor.element_size(), 0) == 0:
        weakref.finalize(owner, unpin).atexit = False
        return
    # CUDA reports the error again after the next kernel launch, and PyTorch does not expose
    # cudaGetLastError. Launch a kernel here, so that the error does not reach the script.
    with contextlib.suppress(RuntimeError):
        torch.ones(1, device=device or "cuda")


def capturing() -> bool:
    """Returns whether GPU work is being recorded in a CUDA graph, whose replays run no Python."""
    return bool(torch.cuda.is_initialized() and torch.cuda.is_current_stream_capturing())


def digests(named: Iterable[tuple[str, Tensor]]) -> Digests:
    """Summarises named tensors for first_difference. The result can be encoded as JSON.

    A digest is a norm and a few sums rather than a hash, because different processors may round
    the same optimizer update differently.
    """
    return {"platform": _platform(), "tensors": {name: _digest(t) for name, t in named}}


def first_difference(a: Digests, b: Digests) -> str | None:
    """Returns the name of the first tensor that differs by more than rounding, or None."""
    tolerance = TOLERANCE if a["platform"] == b["platform"] else MIXED_TOLERANCE
    return next(differences(a, b, tolerance), None)


def differences(a: Digests, b: Digests, tolerance: float = TOLERANCE) -> Iterator[str]:
    """Yields the names of the tensors that differ, or that only one side has."""
    for name in {**a["tensors"], **b["tensors"]}:
        if name not in a["tensors"] or name not in b["tensors"]:
            yield name
            continue
        (epsilon, *ours), (_, *theirs) = a["tensors"][name], b["tensors"][name]
        if math.dist(ours, theirs) > max(tolerance, epsilon) * math.hypot(*ours):
            yield name


def _digest(tensor: Tensor) -> list[float]:
    """Returns the precision of the tensor's type, its norm, and SUMS interleaved sums."""
    tensor = as_real(tensor.detach())
    total = torch.zeros(1 + SUMS, dtype=torch.float64, device="cpu")
    for chunk in tensor.reshape(-1).split(CHUNK):
        values = torch.nn.functional.pad(chunk.float(), (0, -len(chunk) % SUMS))
        values.nan_to_num_(0.0, 0.0, 0.0).clamp_(-1e15, 1e15)  # keeps the squares finite
        total += torch.cat([values.view(-1, SUMS).sum(0), values.square_().sum()[None]]).cpu()
    *sums, squares = total.tolist()
    epsilon = torch.finfo(tensor.dtype).eps if tensor.is_floating_point() else 0.0
    return [epsilon, math.sqrt(squares), *sums]


@functools.cache
def _platform() -> str:
    """Describes the hardware and software that determine how this process rounds."""
    processor = ""
    with contextlib.suppress(OSError), open("/proc/cpuinfo") as file:
        processor = next((line for line in file if line.startswith(("model name", "CPU part"))), "")
    gpu = torch.cuda.get_device_name() if torch.cuda.is_initialized() else ""
    return " ".join([platform.machine(), processor.partition(":")[2].strip(), gpu,
                     torch.__version__, str(torch.get_num_threads()),
                     os.environ.get("ATEN_CPU_CAPABILITY", "")])
