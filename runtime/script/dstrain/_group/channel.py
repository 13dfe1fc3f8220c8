"""A channel to the worker's process group service. runtime/script/group.c is the other end."""

from __future__ import annotations

import ctypes
import mmap
import os
import socket
import struct
import threading
import weakref
from collections.abc import Callable

import torch
from torch import Tensor

from .._torch.tensors import pin

# Request types, as in runtime/script/group_coll.h.
LAYOUT, OPEN, MAP, POST, COLLECT, QUERY, COUNT, CLASSIFY = range(8)
SUM, BROADCAST, BARRIER, EXCHANGE = range(8, 12)
REQUEST = struct.Struct("=IIQQQQ")
REPLY = struct.Struct("=QQ")
TRANSFER = struct.Struct("<QQQQ")
ALIGNMENT = 64  # of tensors in shared memory
TICK_S = 0.1  # interval between checks of a request that has not been answered

_sockets: weakref.WeakSet[socket.socket] = weakref.WeakSet()


def _close_sockets() -> None:
    for sock in list(_sockets):
        sock.close()


os.register_at_fork(after_in_child=_close_sockets)  # or a child would hide the script's exit


def adopt(sock: socket.socket, ticks: bool) -> None:
    """Makes a socket private and blocking. With `ticks`, reads raise BlockingIOError regularly."""
    sock.setblocking(True)
    sock.set_inheritable(False)
    _sockets.add(sock)
    if ticks:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO,
                        struct.pack("ll", 0, int(TICK_S * 1e6)))


def size_of(tensor: Tensor) -> int:
    return tensor.numel() * tensor.element_size()


def aligned(size: int) -> int:
    return -(-size // ALIGNMENT) * ALIGNMENT


def is_plain(tensor: Tensor) -> bool:
    """Returns whether the tensor's values are the bytes at its address."""
    return (type(tensor) is torch.Tensor and tensor.is_cpu and tensor.is_contiguous()
            and not tensor.is_conj() and not tensor.is_neg())


def assign(tensor: Tensor, values: Tensor) -> None:
    """Overwrites a tensor as PyTorch's backends do, without involving autograd."""
    with torch.inference_mode(tensor.is_inference()):
        tensor.data.copy_(values)


class Buffer:
    """Shared memory. Without a descriptor, it is empty."""

    def __init__(self, descriptor: int = -1) -> None:
        self.size = self._address = 0
        self._may_pin = True
        if descriptor >= 0:
            self._memory = mmap.mmap(descriptor, 0)
            self.size = len(self._memory)
            self._address = ctypes.addressof(ctypes.c_char.from_buffer(self._memory))

    def view(self, offset: int, like: Tensor) -> Tensor:
        """Returns a part of the buffer as a tensor with the type and shape of `like`."""
        if not like.numel():
            return torch.empty(like.shape, dtype=like.dtype, device="cpu")
        if like.is_cuda and self._may_pin:
            self._may_pin = False
            pin(torch.frombuffer(self._memory, dtype=torch.uint8), like.device, self)
        return torch.frombuffer(self._memory, dtype=like.dtype, count=like.numel(),
                                offset=offset).view(like.shape)

    # memmove releases the GIL and, unlike copy_, starts no threads that compete with training.
    def put(self, offset: int, tensor: Tensor) -> None:
        if is_plain(tensor):
            ctypes.memmove(self._address + offset, tensor.data_ptr(), size_of(tensor))
        else:
            self.view(offset, tensor).copy_(tensor.detach())

    def get(self, offset: int, tensor: Tensor) -> None:
        if is_plain(tensor):
            ctypes.memmove(tensor.data_ptr(), self._address + offset, size_of(tensor))
        else:
            assign(tensor, self.view(offset, tensor))


class Channel:
    """A socket and a shared buffer. The worker answers one request at a time."""

    def __init__(self, sock: socket.socket, ticks: bool = False) -> None:
        adopt(sock, ticks)
        self._socket = sock
        self._lock = threading.Lock()
        self._buffer = Buffer()

    def __del__(self) -> None:
        self._socket.close()

    def _read(self, length: int, tick: Callable[[], None] | None = None) -> bytes:
        data = b""
        while len(data) < length:
            try:
                part = self._socket.recv(length - len(data), socket.MSG_WAITALL)
            except BlockingIOError:
                if tick:
                    tick()
                continue
            if not part:
                raise ConnectionError("dstrain's worker has closed the process group")
            data += part
        return data

    def _result(self, head: bytes) -> bytes:
        failed, length = REPLY.unpack(head)
        body = self._read(length) if length else b""
        if failed:
            raise RuntimeError(body.decode(errors="replace"))
        return body

    def request(self, kind: int, body: bytes = b"", *, peer: int = 0, number: int = 0,
                size: int = 0, total: int = 0, tick: Callable[[], None] | None = None,
                meanwhile: Callable[[], None] | None = None) -> bytes:
        """Returns the reply. `meanwhile` is called once the worker has the request, and `tick`
        while waiting. If either raises, the channel closes."""
        with self._lock:
            try:
                head = REQUEST.pack(kind, peer, number, size, total, len(body))
                self._socket.sendall(head + body)
                if meanwhile:
                    meanwhile()
                head = self._read(REPLY.size, tick)
            except BaseException:
                self._socket.close()  # a late reply would be mistaken for the next one
                raise
            return self._result(head)

    def _descriptor(self, kind: int, size: int = 0) -> int:
        with self._lock:
            self._socket.sendall(REQUEST.pack(kind, 0, 0, size, 0, 0))
            while True:
                try:
                    head, descriptors, _, _ = socket.recv_fds(self._socket, REPLY.size, 1)
                    break
                except BlockingIOError:
                    continue
            self._result(head + self._read(REPLY.size - len(head)))
        if not descriptors:
            raise RuntimeError("too many open files for another process group; raise `ulimit -n`")
        return descriptors[0]

    def notify(self, kind: int, size: int, total: int) -> None:
        """Sends a request that has no reply."""
        with self._lock:
            self._socket.sendall(REQUEST.pack(kind, 0, 0, size, total, 0))

    def open(self, ticks: bool = False) -> Channel:
        """Returns a new channel. With `ticks`, its requests call their `tick` function."""
        return Channel(socket.socket(fileno=self._descriptor(OPEN)), ticks)

    def allocate(self, size: int) -> int:
        """Replaces the memory that the worker uses for this channel. Returns its descriptor."""
        self._buffer = Buffer()
        return self._descriptor(MAP, max(size, 1 << 20))  # untouched pages use no memory

    def reserve(self, size: int) -> Buffer:
        """Returns the buffer, with at least this size. Growing it discards its contents."""
        if size > self._buffer.size:
            descriptor = self.allocate(max(size, 2 * self._buffer.size))
            self._buffer = Buffer(descriptor)
            os.close(descriptor)
        return self._buffer
