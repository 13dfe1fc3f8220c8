"""The parameters and buffers of a PyTorch model, and their copies in the shared memory."""

from __future__ import annotations

import collections
import mmap
from collections.abc import Callable
from typing import Any

import torch
from torch import Tensor
from torch.nn import Module

from .._connection import BLOCKS, GRADIENT, OTHER, WEIGHT
from .tensors import as_real, pin

LARGE = 1 << 12  # a larger buffer is not sent until it changes
EXTREME = 2.0**100  # a buffer with larger values is a mask; their sum over ranks could overflow


class Part:
    """A tensor that the worker knows, with its view into each shared block."""

    def __init__(self, name: str, tensor: Tensor) -> None:
        self.name = clean(name)
        self.tensor = tensor
        self.dtype = tensor.dtype
        self.shape = as_real(tensor).shape
        self.offset = self.end = 0
        self.at: list[Tensor] = []
        self.idle = False  # its gradient is expected to be sparse or zero

    def place(self, memory: mmap.mmap, block: int, offset: int) -> None:
        count = self.shape.numel()
        self.offset = offset
        self.end = offset + count
        # Each view has a storage of its own, because torch.save writes whole storages.
        self.at = [torch.frombuffer(memory, dtype=torch.float32, count=count,
                                    offset=4 * (b * block + offset)).view(self.shape)
                   if count else torch.empty(self.shape, dtype=torch.float32, device="cpu")
                   for b in range(BLOCKS)]
        self.at[WEIGHT].copy_(as_real(self.tensor.detach()))


class Parameter(Part):
    """A trained parameter. If possible, its values and gradient live in the shared memory."""

    def __init__(self, name: str, tensor: Tensor, sparse: bool) -> None:
        super().__init__(name, tensor)
        self.idle = self.sparse = sparse
        self.takes_sparse = False  # its optimizer accepts sparse gradients
        self.plain = (tensor.device.type == "cpu" and tensor.dtype == torch.float32
                      and tensor.is_contiguous())

    def watch(self, hook: Callable[..., None]) -> None:
        """Calls the hook whenever a backward pass has added to the gradient."""
        if hasattr(self.tensor, "register_post_accumulate_grad_hook"):
            self.tensor.register_post_accumulate_grad_hook(hook)
        else:  # before PyTorch 2.1; the hook lasts only as long as the node
            view: Any = self.tensor.expand_as(self.tensor)
            self._node = view.grad_fn.next_functions[0][0]
            self._node.register_hook(hook)

    def is_shared(self) -> bool:
        """Returns False if it was never shared, or if the script has assigned to `.data`."""
        return self.plain and self.tensor.data_ptr() in (self.at[WEIGHT].data_ptr(),
                                                         self.at[OTHER].data_ptr())

    def take(self, block: int) -> None:
        if self.is_shared():
            self.tensor.data = self.at[block]
        else:
            as_real(self.tensor.data).copy_(self.at[block], non_blocking=True)

    def fetch(self) -> None:
        # A script that leaves its loop early may convert the model before the last checkpoint.
        if not self.is_shared() and self.tensor.dtype == self.dtype:
            self.at[WEIGHT].copy_(as_real(self.tensor.data), non_blocking=True)


class Buffer(Part):
    """A floating-point buffer. Its change in a step is exchanged like a gradient."""

    def __init__(self, name: str, tensor: Tensor, model: Module) -> None:
        super().__init__(name, tensor)
        path, _, self._key = name.rpartition(".")
        self._module = model.get_submodule(path)
        self.mask = bool((tensor.abs() > EXTREME).any())
        self.idle = tensor.numel() > LARGE and not self._key.startswith("running_")

    def current(self) -> Tensor | None:
        """Returns the tensor that has this name now, or None if it is not synchronised."""
        if self.mask:
            return None
        tensor: Tensor | None = getattr(self._module, self._key, None)
        if tensor is self.tensor and tensor.shape == self.shape:
            return tensor.data
        if self._key in self._module._non_persistent_buffers_set:
            return None  # a cache
        if tensor is None or tensor.shape != self.shape:
            raise RuntimeError(f"buffer '{self.name}' changed its shape after dstrain.attach was "
                               "called; register it with persistent=False")
        return tensor.data


class Weights:
    """All tensors that the worker knows: the buffers, then the trained parameters."""

    def __init__(self, model: Module) -> None:
        # Averaging would turn infinities, such as those of attention masks, into NaN.
        self.buffers = [Buffer(name, tensor, model) for name, tensor in model.named_buffers()
                        if tensor.is_floating_point() and tensor.isfinite().all()]
        embeddings = torch.nn.Embedding, torch.nn.EmbeddingBag
        sparse = {id(module.weight) for module in model.modules()
                  if isinstance(module, embeddings) and module.sparse}
        self.parameters = [Parameter(name, tensor, id(tensor) in sparse)
                           for name, tensor in model.named_parameters() if tensor.requires_grad]
        self.parts: list[Part] = [*self.buffers, *self.parameters]
        self.on_gpu = any(part.tensor.is_cuda for part in self.parts)

    def describe(self) -> list[tuple[str, bool, list[int]]]:
        return [(part.name, isinstance(part, Buffer), list(part.shape)) for part in self.parts]

    def place(self, memory: mmap.mmap, block: int, averages: bool) -> None:
        """Moves the tensors into the shared memory."""
        offset = 0
        floats = torch.frombuffer(memory, dtype=torch.float32)
        if self.on_gpu:
            pin(floats, None, self)
        users = collections.Counter(part.tensor.data_ptr() for part in self.parameters)
        for part in self.parts:
            part.place(memory, block, offset)
            offset = part.end
            if isinstance(part, Buffer) and part.mask and averages:
                part.at[WEIGHT].clamp_(-EXTREME, EXTREME)
            # Parameters that are tied through `.data` must keep their common storage.
            if isinstance(part, Parameter) and part.plain and users[part.tensor.data_ptr()] == 1:
                part.tensor.data = part.at[WEIGHT]
        end = self.buffers[-1].end if self.buffers else 0
        self._shared = floats[:end]
        self.change = floats[GRADIENT * block :][:end]
        self.base = self._shared.clone()  # the buffers as of the last exchange

    def take(self, block: int) -> None:
        """Sets the model to the values in a block."""
        for part in self.parameters:
            part.take(block)
        for buffer in self.buffers:
            self._set(buffer, buffer.at[block])
        self._wait()

    def adopt(self) -> None:
        """Continues from the weights that the worker has restored or averaged."""
        self.take(WEIGHT)
        self.base.copy_(self._shared)

    def fetch(self) -> None:
        """Writes the model's values to the block of the weights."""
        for part in self.parameters:
            part.fetch()
        if self.buffers:
            self._shared.copy_(self.flat_buffers())
        self._wait()

    def flat_buffers(self) -> Tensor:
        pieces = []
        for buffer in self.buffers:
            tensor = buffer.current()
            pieces.append(self.base[buffer.offset : buffer.end] if tensor is None
                          else tensor.reshape(-1).to("cpu", torch.float32))
        return torch.cat(pieces)

    def set_buffers(self, flat: Tensor, parts: list[Buffer]) -> None:
        for buffer in parts:
            self._set(buffer, flat[buffer.offset : buffer.end].view(buffer.shape))

    def _set(self, buffer: Buffer, values: Tensor) -> None:
        tensor = buffer.current()
        if tensor is not None:
            tensor.copy_(values, non_blocking=True)

    def _wait(self) -> None:
        if self.on_gpu:
            torch.cuda.current_stream().synchronize()


def clean(name: str) -> str:
    """Removes the prefix that torch.compile adds to parameter names."""
    return name.replace("_orig_mod.", "")
