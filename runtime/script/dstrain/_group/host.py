"""Collectives of a group whose members share a host. The scripts read each other's buffers
directly, which saves two copies and the detour through their workers."""

from __future__ import annotations

import contextlib
import os
import socket
import struct
import time
from collections.abc import Callable, Sequence
from typing import NoReturn

from torch import Tensor

from .channel import Buffer, Channel, adopt
from .collectives import Collective, Parts, Places, lay_out, length_of

# The collective's number, then the offset and length of the receiver's data in the sender's buffer.
HEADER = struct.Struct("=QQQ")
CREDENTIALS = struct.Struct("=iII")  # struct ucred
CAUSE_S = 3.0  # time to learn from another rank's report why a collective has failed


class Neighbours:
    """Sockets to the other members, and their buffers.

    In each round, a member fills one of its two buffers, sends a header to every other member and
    waits for theirs. A header implies that its sender has finished reading the previous round.
    """

    def __init__(self, channel: Channel, count: int) -> None:
        self.channel = channel
        self.sockets: dict[int, socket.socket] = {}  # by member
        self.buffers = [[Buffer() for _ in range(count)] for _ in range(2)]
        self.rounds = 0

    def __del__(self) -> None:
        for sock in self.sockets.values():
            sock.close()


def connect(collective: Collective, channel: Channel) -> Neighbours | None:
    """A collective. Returns None on all members if one cannot reach another, as in containers."""
    index, count = collective.index, collective.count
    neighbours = Neighbours(channel, count)
    with socket.socket(socket.AF_UNIX) as listener:
        name = b"\0dstrain-group-" + os.urandom(16).hex().encode()
        listener.bind(name)
        listener.listen(count)
        listener.settimeout(CAUSE_S)
        reached = False
        names = collective.gather_bytes(name, [len(name)] * count)
        with contextlib.suppress(OSError):
            for member in range(index):
                sock = neighbours.sockets[member] = socket.socket(socket.AF_UNIX)
                sock.settimeout(CAUSE_S)
                sock.connect(names[member])
                sock.sendall(struct.pack("=I", index))
            reached = True
        if b"\0" in collective.gather_bytes(bytes([reached]), [1] * count):
            return None
        while len(neighbours.sockets) < count - 1:
            sock = listener.accept()[0]
            peer = sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, CREDENTIALS.size)
            if CREDENTIALS.unpack(peer)[1] == os.geteuid():
                neighbours.sockets[struct.unpack("=I", sock.recv(4))[0]] = sock
            else:
                sock.close()
    for sock in neighbours.sockets.values():
        adopt(sock, ticks=True)
    return neighbours


class HostCollective(Collective):
    piece = 8 << 20
    worker_sums = False

    def __init__(self, neighbours: Neighbours, ranks: Sequence[int], rank: int, number: int,
                 tick: Callable[[], None]) -> None:
        super().__init__(neighbours.channel, ranks, rank, number, tick)
        self._neighbours = neighbours

    def _fail(self, member: int, problem: str) -> NoReturn:
        deadline = time.monotonic() + CAUSE_S
        while time.monotonic() < deadline:
            self._tick()
            time.sleep(0.05)
        raise RuntimeError(f"rank {self.ranks[member]} {problem}")

    def _receive(self, member: int, buffers: list[Buffer]) -> tuple[int, int]:
        while True:
            try:
                header, descriptors, _, _ = socket.recv_fds(self._neighbours.sockets[member],
                                                            HEADER.size, 1)
                break
            except BlockingIOError:
                self._tick()
            except ConnectionError:
                header = b""
                descriptors = []
                break
        for descriptor in descriptors:
            buffers[member] = Buffer(descriptor)
            os.close(descriptor)
        if not header:
            self._fail(member, "has closed the process group or exited without calling it")
        number, offset, length = HEADER.unpack(header)
        if number != self._number:
            self._fail(member, "called a different collective")
        return offset, length

    def _move(self, outputs: Parts, inputs: Parts) -> Places:
        neighbours = self._neighbours
        neighbours.rounds += 1
        buffers = neighbours.buffers[neighbours.rounds % 2]
        descriptors = []
        spans, end = lay_out(inputs)
        if end > buffers[self.index].size:
            descriptors = [self._channel.allocate(max(end, 2 * buffers[self.index].size))]
            buffers[self.index] = Buffer(descriptors[0])
        self._put(buffers[self.index], inputs, spans)
        for member, sock in neighbours.sockets.items():
            header = HEADER.pack(self._number, *spans[member])
            with contextlib.suppress(ConnectionError):  # _receive reports it
                if descriptors:
                    socket.send_fds(sock, [header], descriptors)
                else:
                    sock.send(header)
            self.direct_bytes += spans[member][1]
        for descriptor in descriptors:
            os.close(descriptor)
        for member in neighbours.sockets:
            spans[member] = self._receive(member, buffers)
            length = spans[member][1]
            expected = length_of(outputs[member])
            if length != expected:
                raise RuntimeError(f"rank {self.ranks[member]} sent a message of {length} bytes "
                                   f"instead of {expected}")
        return [(buffer, offset) for buffer, (offset, _) in zip(buffers, spans)]

    def _broadcast(self, tensor: Tensor, root: int, total: int) -> None:
        nothing: Parts = [[]] * self.count
        if self.index == root:
            self._move(nothing, [[tensor]] * self.count)
        else:
            self.exchange([[tensor] if i == root else [] for i in range(self.count)], nothing)

    def barrier(self) -> None:
        self._move([[]] * self.count, [[]] * self.count)
