"""Detects buffers that training changes, such as codebooks and queues. Other models can omit DDP's
broadcast, which makes the ranks meet in every step and also sends large constants."""

from __future__ import annotations

from collections.abc import Container, Iterator

from torch import Tensor
from torch.nn import Module

from .._torch.tensors import is_plain

SAMPLE = 1 << 14  # compared elements of a large buffer, roughly
STATISTICS = "running_mean", "running_var", "num_batches_tracked"


def _sample(buffer: Tensor) -> Tensor:
    """The stride is odd, so that it crosses the columns."""
    return buffer.detach().reshape(-1)[:: buffer.numel() // SAMPLE | 1]


class Buffers:
    """Compares values, because a write through `.data` does not change a tensor's version."""

    def __init__(self, module: Module, ignored: Container[str]) -> None:
        self._ignored = ignored
        self._initial = {name: _sample(buffer).clone() for name, buffer, _ in self._watched(module)}
        self._shapes = {name: buffer.shape for name, buffer, _ in self._watched(module)}

    def _watched(self, module: Module) -> Iterator[tuple[str, Tensor, bool]]:
        """Also yields whether the buffer is persistent. Omits the statistics of normalisation
        layers, which training writes but does not read."""
        for path, layer in module.named_modules():
            for key, buffer in layer._buffers.items():
                name = f"{path}.{key}".lstrip(".")
                if key in STATISTICS and hasattr(layer, "track_running_stats"):
                    continue
                if buffer is not None and is_plain(buffer) and name not in self._ignored:
                    yield name, buffer, key not in layer._non_persistent_buffers_set

    def changed(self, module: Module) -> Iterator[str]:
        """Yields names. Waits for a GPU."""
        for name, buffer, is_persistent in self._watched(module):
            if name in self._initial and self._shapes[name] == buffer.shape:
                if not self._initial[name].to(buffer).equal(_sample(buffer)):
                    yield name
            elif is_persistent:  # otherwise a cache, whose size may differ between ranks
                yield name
