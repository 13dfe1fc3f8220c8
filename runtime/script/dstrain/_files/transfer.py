"""Copies files between the scripts of two ranks.

The threads here use neither the process groups nor their pool, so that they work during a
collective and after the script has ended, when Python cannot start threads.
"""

from __future__ import annotations

import contextlib
import io
import itertools
import json
import os
import posix
import queue
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple, Union

import torch

from .._group.channel import TICK_S
from .._group.messages import Envelope, Mail, Messages, Receive
from .watch import stamp

KEY = 1 << 56  # apart from the keys of groups
REQUEST, DONE, FIRST_REPLY = range(3)  # tags
CHUNK = 1 << 20
QUIET_S = 1.0  # a file that has changed since it was announced must come to rest
PATIENCE_S = 60.0
CHANGING = "it is still being written"

_numbers = itertools.count(KEY)
_tags = itertools.count(FIRST_REPLY)


class Sent(NamedTuple):
    mode: int
    time_ns: int


Result = Union[Sent, str, None]  # of a file: a success, the reason for a failure, or None if gone


class Port:
    """Sends and receives bytes on the calling thread. Serves one thread at a time."""

    def __init__(self, mail: Mail) -> None:
        self._mail = mail
        self._messages = Messages(mail, KEY, range(len(mail.hosts)))

    def put(self, peer: int, tag: int, data: bytearray) -> None:
        number = next(_numbers)
        self._messages.transfer(True, peer, number, torch.frombuffer(data, dtype=torch.uint8))
        self._mail.post(peer, "envelope", KEY, tag, number, len(data))

    def get(self, peer: int | None, tag: int) -> tuple[int, bytearray]:
        """Returns the sender and its message. Without `peer`, waits for any rank."""
        arrived: queue.SimpleQueue[Envelope] = queue.SimpleQueue()
        receive = Receive(peer, arrived.put)
        self._mail.expect(KEY, tag, receive)
        while True:
            try:
                sender, number, size = arrived.get(timeout=None if peer is None else TICK_S)
                break
            except queue.Empty:
                if peer in self._mail.exits and self._mail.cancel(KEY, tag, receive):
                    raise ConnectionError(f"rank {peer} has exited") from None
        data = bytearray(size)
        self._messages.transfer(False, sender, number, torch.frombuffer(data, dtype=torch.uint8))
        return sender, data


class Stream:
    """The blocks of files, each file followed by its result, in messages of about CHUNK bytes."""

    def __init__(self, port: Port, peer: int, tag: int) -> None:
        self._port = port
        self._peer = peer
        self._tag = tag
        self._output = bytearray()
        self._input = io.BytesIO()

    def write(self, item: bytes | Result) -> None:
        if isinstance(item, bytes):
            self._output += b"%d\n" % len(item) + item
        else:
            self._output += json.dumps(item).encode() + b"\n"
        if len(self._output) >= CHUNK:
            self.flush()

    def flush(self) -> None:
        if self._output:
            self._port.put(self._peer, self._tag, self._output)
            self._output = bytearray()

    def read(self) -> bytes | Result:
        while not (line := self._input.readline()):
            self._input = io.BytesIO(self._port.get(self._peer, self._tag)[1])
        value: int | list[int] | str | None = json.loads(line)
        if isinstance(value, int):
            return self._input.read(value)
        return Sent(*value) if isinstance(value, list) else value


def send(stream: Stream, path: str, expected: int | None, patient: bool,
         refusal: Callable[[], str]) -> Result:
    """Writes a file's blocks, unless `refusal` returns a reason. `expected` is its latest stamp."""
    deadline = time.monotonic() + (PATIENCE_S if patient else 0)
    try:
        while (found := stamp(posix.lstat(path))) != expected:
            if time.monotonic() >= deadline:
                return CHANGING
            expected = found
            time.sleep(QUIET_S)
        if reason := refusal():  # the file may have changed since it was announced
            return reason
        with io.FileIO(posix.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)) as file:
            while stamp(status := os.fstat(file.fileno())) == expected:
                block = file.read(CHUNK)
                if not block and stamp(os.fstat(file.fileno())) == expected:
                    return Sent(status.st_mode & 0o777, status.st_mtime_ns)
                stream.write(block)
        return CHANGING
    except FileNotFoundError:
        return None
    except OSError as error:
        return error.strerror


def serve(port: Port, send_file: Callable[[Stream, str, bool], Result]) -> None:
    while True:
        try:
            peer, request = port.get(None, REQUEST)
            tag, names, patient = json.loads(request)
            stream = Stream(port, peer, tag)
            for name in names:
                stream.write(send_file(stream, name, patient))
            stream.flush()
        except (OSError, RuntimeError):  # the worker has ended the service
            return


def set_time(path: str, time_ns: int) -> None:
    """Some file systems refuse a new modification time."""
    with contextlib.suppress(OSError):
        posix.utime(path, ns=(time_ns, time_ns), follow_symlinks=False)


def _receive(stream: Stream, path: str) -> Result:
    """Takes all blocks from the stream, even if they cannot be written."""
    item = stream.read()
    try:
        with open(posix.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as file:
            while isinstance(item, bytes):
                file.write(item)
                item = stream.read()
        if isinstance(item, Sent):
            posix.chmod(path, item.mode & 0o777)
            set_time(path, item.time_ns)
        return item
    except ConnectionError:
        raise
    except OSError as error:
        while isinstance(item, bytes):
            item = stream.read()
        return f"this host cannot store it: {error.strerror}"


def fetch(port: Port, owner: int, names: list[str], path: str, patient: bool) -> Iterator[Result]:
    """Writes each of the owner's files to `path` in turn."""
    tag = next(_tags)
    port.put(owner, REQUEST, bytearray(json.dumps([tag, names, patient]), "ascii"))
    stream = Stream(port, owner, tag)
    for _ in names:
        yield _receive(stream, path)
