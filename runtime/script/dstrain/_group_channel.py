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
from typing import Any

import torch

# Request types, as in runtime/script/group_coll.h.
LAYOUT, OPEN, MAP, POST, COLLECT, QUERY, SUM, BROADCAST, BARRIER, EXCHANGE = range(10)
REQUEST, REPLY, TRANSFER = struct.Struct("=IIQQQQ"), struct.Struct("=QQ"), struct.Struct("<QQQQ")
TICK_S = 0.1  # interval between checks of a request that has not been answered

_sockets: weakref.WeakSet[socket.socket] = weakref.WeakSet()


def _close_sockets() -> None:
    for sock in list(_sockets):
        sock.close()


os.register_at_fork(after_in_child=_close_sockets)  # or a child would hide the script's exit


def size_of(tensor: Any) -> int:
    size: int = tensor.numel() * tensor.element_size()
    return size


def _is_plain(tensor: Any) -> bool:
    """Returns whether the tensor's values are the bytes at its address."""
    return (type(tensor) is torch.Tensor and tensor.device.type == "cpu" and tensor.is_contiguous()
            and not tensor.is_conj() and not tensor.is_neg())


def assign(tensor: Any, values: Any) -> None:
    """Overwrites a tensor as PyTorch's backends do, without involving autograd."""
    with torch.inference_mode(tensor.is_inference()):
        tensor.data.copy_(values)


class Channel:
    """A socket and a shared buffer. The worker answers one request at a time."""

    def __init__(self, sock: socket.socket) -> None:
        sock.setblocking(True)
        sock.set_inheritable(False)
        _sockets.add(sock)
        self._socket = sock
        self._lock = threading.Lock()
        self._memory: Any = torch.empty(0, dtype=torch.uint8, device="cpu")
        self._address = self._capacity = 0

    def __del__(self) -> None:
        self.close()

    def close(self) -> None:
        self._socket.close()
        self._memory, self._capacity = None, 0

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
                size: int = 0, total: int = 0, tick: Callable[[], None] | None = None) -> bytes:
        """Returns the reply. `tick` is called while waiting; if it raises, the channel closes."""
        with self._lock:
            try:
                self._socket.sendall(REQUEST.pack(kind, peer, number, size, total, len(body)) + body)
                head = self._read(REPLY.size, tick)
            except BaseException:
                self.close()  # a late reply would be mistaken for the next one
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

    def open(self, ticks: bool = False) -> Channel:
        """Returns a new channel. With `ticks`, its requests call their `tick` function."""
        sock = socket.socket(fileno=self._descriptor(OPEN))
        if ticks:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO,
                            struct.pack("ll", 0, int(TICK_S * 1e6)))
        return Channel(sock)

    def reserve(self, size: int) -> None:
        """Makes the buffer at least this large. Growing it discards its contents."""
        if size <= self._capacity:
            return
        size = max(size, 2 * self._capacity, 1 << 20)  # untouched pages use no memory
        descriptor = self._descriptor(MAP, size)
        try:
            with torch.inference_mode(False):
                self._memory = torch.frombuffer(mmap.mmap(descriptor, size), dtype=torch.uint8)
        finally:
            os.close(descriptor)
        self._address, self._capacity = self._memory.data_ptr(), size

    def view(self, offset: int, like: Any) -> Any:
        """Returns a part of the buffer as a tensor with the type and shape of `like`."""
        if not like.numel():
            return torch.empty(like.shape, dtype=like.dtype, device="cpu")
        return self._memory[offset : offset + size_of(like)].view(like.dtype).view(like.shape)

    # memmove releases the GIL and, unlike copy_, starts no threads that compete with training.
    def put(self, offset: int, tensor: Any) -> None:
        if _is_plain(tensor):
            ctypes.memmove(self._address + offset, tensor.data_ptr(), size_of(tensor))
        else:
            self.view(offset, tensor).copy_(tensor.detach())

    def get(self, offset: int, tensor: Any) -> None:
        if _is_plain(tensor):
            ctypes.memmove(tensor.data_ptr(), self._address + offset, size_of(tensor))
        else:
            assign(tensor, self.view(offset, tensor))
