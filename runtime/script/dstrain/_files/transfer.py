"""Copies files between the scripts of two ranks.

The threads here use neither the process groups nor their pool, so that they work during a
collective and after the script has ended, when Python cannot start threads.
"""

from __future__ import annotations

import functools
import io
import itertools
import json
import os
import posix
import queue
import time
from collections.abc import Callable, Iterator
from typing import Any

import torch

from .._group.channel import TICK_S
from .._group.messages import Envelope, Mail, Messages, Receive
from .watch import stamp

KEY = 1 << 56  # apart from the keys of groups
REQUEST, DONE, FIRST_REPLY = range(3)  # tags
CHUNK = 1 << 20
QUIET_S, PATIENCE_S = 1.0, 60.0  # a file that has changed since the barrier must come to rest
CHANGING = "it is still being written"

_numbers = itertools.count(KEY)
_tags = itertools.count(FIRST_REPLY)


class Port(Messages):
    """Sends and receives bytes on the calling thread. Serves one thread at a time."""

    def __init__(self, mail: Mail) -> None:
        super().__init__(mail, KEY, range(len(mail.hosts)))

    def put(self, peer: int, tag: int, data: Any) -> None:
        number = next(_numbers)
        self._transfer(True, peer, number, torch.frombuffer(bytearray(data), dtype=torch.uint8))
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
        self._transfer(False, sender, number, torch.frombuffer(data, dtype=torch.uint8))
        return sender, data


class Stream:
    """A sequence of JSON values and blocks of bytes, sent in messages of about CHUNK bytes."""

    def __init__(self, port: Port, peer: int, tag: int) -> None:
        self._port, self._peer, self._tag = port, peer, tag
        self._output, self._input = bytearray(), io.BytesIO()

    def write(self, value: Any, block: bytes = b"") -> None:
        self._output += json.dumps([value, len(block)]).encode() + b"\n" + block
        if len(self._output) >= CHUNK:
            self.flush()

    def flush(self) -> None:
        if self._output:
            self._port.put(self._peer, self._tag, self._output)
            self._output.clear()

    def read(self) -> tuple[Any, bytes]:
        while not (line := self._input.readline()):
            self._input = io.BytesIO(self._port.get(self._peer, self._tag)[1])
        value, length = json.loads(line)
        return value, self._input.read(length)


def _send(stream: Stream, path: str, expected: int | None, patient: bool,
          refusal: Callable[[], str]) -> Any:
    """Writes a file's blocks. Returns its mode and time, why it failed, or None if it is gone."""
    deadline = time.monotonic() + PATIENCE_S * patient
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
                    return [status.st_mode & 0o777, status.st_mtime_ns]
                stream.write(True, block)
        return CHANGING
    except FileNotFoundError:
        return None
    except OSError as error:
        return error.strerror


def serve(port: Port, find: Callable[[str], tuple[str, int | None]],
          refusal: Callable[[str], str]) -> None:
    """Answers requests. `find` returns the path and the announced stamp of a name, and `refusal`
    the reason not to send it, if any."""
    while True:
        try:
            peer, request = port.get(None, REQUEST)
            tag, names, patient = json.loads(request)
            stream = Stream(port, peer, tag)
            for name in names:
                stream.write(_send(stream, *find(name), patient, functools.partial(refusal, name)))
            stream.flush()
        except (OSError, RuntimeError):  # the worker has ended the service
            return


def _receive(stream: Stream, path: str) -> Any:
    """Returns _send's result. Takes all blocks from the stream, even if they cannot be written."""
    value, block = stream.read()
    try:
        with open(posix.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as file:
            while value is True:
                file.write(block)
                value, block = stream.read()
        if isinstance(value, list):
            posix.chmod(path, value[0] & 0o777)
            posix.utime(path, ns=(value[1], value[1]))
        return value
    except ConnectionError:
        raise
    except OSError as error:
        while value is True:
            value, _ = stream.read()
        return f"this host cannot store it: {error.strerror}"


def fetch(port: Port, owner: int, paths: dict[str, str],
          patient: bool) -> Iterator[tuple[str, Any]]:
    """Writes the owner's files to the paths given for their names. Yields names and results."""
    tag = next(_tags)
    port.put(owner, REQUEST, json.dumps([tag, list(paths), patient]).encode())
    stream = Stream(port, owner, tag)
    for name, path in paths.items():
        yield name, _receive(stream, path)
