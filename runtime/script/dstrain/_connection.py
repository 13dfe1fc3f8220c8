"""The connection to the worker. runtime/script/link.h is the other end."""

from __future__ import annotations

import json
import mmap
import os
import socket
import sys
import threading
import time
import traceback
from collections.abc import Callable, Mapping
from types import TracebackType
from typing import NoReturn, TypeVar

from ._messages import HEAD, TYPES, Attach, DdpMemory, Failed, M, Memory, Message, Report, Warn

REPLICATED, SUMS, ASYNC, COMPRESSES = 1, 2, 4, 8  # enum script_mode in runtime/script/step.h
WEIGHT, GRADIENT, OTHER, BLOCKS = range(4)  # blocks of the shared memory
SIGNAL_S = 0.5  # how much later than its peers a rank may get the signal of a stop

Layout = TypeVar("Layout", Memory, DdpMemory)


class Stopped(KeyboardInterrupt):
    """The run is stopping, and the other ranks no longer train."""


def _disconnected() -> NoReturn:
    """A command's worker closes the link only during a stop, in which the script may save."""
    if "DSTRAIN_WORKER" not in os.environ:
        os._exit(1)  # the worker has exited
    time.sleep(SIGNAL_S)  # otherwise the signal could interrupt the script's handler
    raise Stopped from None


class Link:
    """The socket to the worker that started this script."""

    def __init__(self, number: int) -> None:
        os.set_inheritable(number, False)
        self.socket = socket.socket(fileno=number)
        self.socket.settimeout(None)  # overrides the script's default timeout
        self.lock = threading.RLock()  # data loaders may request samples from another thread
        os.register_at_fork(after_in_child=self.socket.close)  # or a child would hide our exit
        self.joined = False
        self.waited_s = 0.0  # for messages
        self.on_join: Callable[[], None] | None = None
        self.on_exit: Callable[[], None] = lambda: None  # called if the script succeeds

    def send(self, message: Message) -> None:
        try:
            self.socket.sendall(message.encode())
        except ConnectionError:
            if "DSTRAIN_WORKER" not in os.environ:  # a command's script may still be saving
                _disconnected()

    def _read(self, length: int) -> bytes:
        parts = []
        began = time.monotonic()
        while length:
            part = self.socket.recv(min(length, 1 << 30), socket.MSG_WAITALL)
            if not part:
                _disconnected()
            parts.append(part)
            length -= len(part)
        self.waited_s += time.monotonic() - began
        return b"".join(parts)

    def receive(self, types: dict[int, type[Message]] = TYPES) -> Message:
        number, length, body = HEAD.unpack(self._read(HEAD.size))
        return types[number].decode(body, self._read(length))

    def expect(self, kind: type[M]) -> M:
        """Receives a message whose type the protocol determines."""
        _, length, body = HEAD.unpack(self._read(HEAD.size))
        return kind.decode(body, self._read(length))

    def receive_descriptor(self) -> int:
        _, descriptors, _, _ = socket.recv_fds(self.socket, HEAD.size, 1)
        if not descriptors:
            os._exit(1)  # the worker has exited
        return descriptors[0]

    def join(self, about: Mapping[str, object], kind: type[Layout]) -> tuple[mmap.mmap, Layout]:
        """Describes the model to the worker. Returns the shared memory and its layout."""
        if self.joined:
            raise RuntimeError("the script has already joined the run; call dstrain.attach or "
                               "dstrain.init_process_group only once")
        self.joined = True
        if self.on_join:
            self.on_join()
        self.send(Attach(json.dumps(about).encode()))
        data, descriptors, _, _ = socket.recv_fds(self.socket, HEAD.size, 1)
        if not data:
            _disconnected()
        layout = kind.decode(HEAD.unpack(data)[2], b"")
        memory = mmap.mmap(descriptors[0], 4 * (BLOCKS * layout.block_floats + layout.order_words))
        os.close(descriptors[0])
        return memory, layout


current: Link | None = None


def for_attach() -> Link | None:
    """Returns the link for dstrain.attach, or None if the script was started without dstrain."""
    if "DSTRAIN_WORKER" in os.environ:
        raise RuntimeError("a script that calls dstrain.attach cannot follow '--'; set "
                           "model.script in a recipe instead")
    return current


def notify(text: str) -> None:
    sys.stderr.write(f"dstrain: {text}\n")  # at once, because emulated ranks share a log


def warn(text: str) -> None:
    """Writes a warning to the log and, in a run, to the user's terminal."""
    notify(f"warning: {text}")
    if current:
        current.send(Warn(text[:900].encode()))


class Warnings:
    """Gives one warning for each topic."""

    def __init__(self) -> None:
        self.given: set[str] = set()

    def __call__(self, topic: str, text: str) -> None:
        if topic not in self.given:
            self.given.add(topic)
            warn(text)


def inform(**facts: object) -> None:
    """Sends facts about an unchanged script to the orchestrator."""
    if current:
        current.send(Report(json.dumps(facts).encode()))


def report(error: BaseException) -> None:
    """Prints an exception and sends it to the worker."""
    trace = error.__traceback__ and error.__traceback__.tb_next  # skips main()
    traceback.print_exception(type(error), error, trace)  # before the worker kills this process
    if current:
        current.send(Failed(describe(error, trace)))


def describe(error: BaseException, trace: TracebackType | None) -> bytes:
    return f"the script failed: {summarise(error, trace)}"[:900].encode(errors="replace")


def summarise(error: BaseException, trace: TracebackType | None) -> str:
    """Summarises an exception, with the innermost line of the user's own code."""
    lines = [(frame.filename, frame.lineno) for frame in traceback.extract_tb(trace)]
    text = " ".join(str(error).split())
    if isinstance(error, SyntaxError):
        lines = [(error.filename or "", error.lineno)]
        text = error.msg
    here = os.path.dirname(os.path.abspath(sys.argv[0]))
    lines = [line for line in lines if not line[0].startswith(os.path.dirname(__file__))]
    callers = [line for line in lines
               if line[0].endswith(".py") and "-packages/torch/" not in line[0]]
    own = [line for line in callers if line[0].startswith(here) and "site-packages" not in line[0]]
    text = f"{type(error).__name__}: {text[:500]}" if text else type(error).__name__
    if lines:
        file, number = (own or callers or lines)[-1]
        text += f" ({os.path.basename(file)}, line {number})"
    if isinstance(error, ModuleNotFoundError):
        text += (f"; install it for {sys.executable}, or select another interpreter with "
                 "model.python or the hosts file's python key")
    if "environment variable RANK expected" in text:
        text += ("; call dstrain.init_process_group() instead of PyTorch's, or run the script "
                 "unchanged with `dstrain run -- python SCRIPT`")
    if "invalid device ordinal" in text and "DSTRAIN_WORKER" in os.environ:
        text += "; select the GPU with LOCAL_RANK, and give a host no more slots than GPUs"
    return text
