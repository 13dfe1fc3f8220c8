"""The connection to the worker. runtime/script/link.h is the other end."""

from __future__ import annotations

import json
import mmap
import os
import socket
import struct
import sys
import threading
import traceback
from collections.abc import Callable
from typing import Any, NamedTuple

# Types of notes, as in runtime/script/link.h.
ATTACH, INITIAL, READY, UPDATED, SCORE, STATE, FETCHED, ORDER, FAILED, COLLECT, LEAVE = range(1, 12)
(MEMORY, STEP, SUMMED, EVALUATE, LOSS, FETCH, SAVE, RESTORE, ORDERED, END,
 COLLECTED) = range(101, 112)
WEIGHT, GRADIENT, OTHER, BLOCKS = range(4)  # of the shared memory


class Note(NamedTuple):
    type: int
    a: int = 0
    b: int = 0
    x: float = 0.0
    y: float = 0.0
    z: float = 0.0
    text: bytes = b""


NOTHING = Note(0)


class Link:
    """Notes to and from the rank that started this script."""

    FORM = struct.Struct("<IIQQQddd")

    def __init__(self, number: int) -> None:
        os.set_inheritable(number, False)
        self.socket = socket.socket(fileno=number)
        self.lock = threading.RLock()  # loaders may ask for samples from a thread
        os.register_at_fork(after_in_child=self.socket.close)  # or nobody sees when we end
        self.joined = False
        self.on_join: Callable[[], None] | None = None

    def tell(self, note: Note) -> None:
        head = self.FORM.pack(note.type, 0, len(note.text), *note[1:6])
        self.socket.sendall(head + note.text if note.text else head)

    def _read(self, length: int) -> bytes:
        parts = []
        while length:
            part = self.socket.recv(min(length, 1 << 30), socket.MSG_WAITALL)
            if not part:
                os._exit(1)  # the rank is gone, and nobody waits for this script
            parts.append(part)
            length -= len(part)
        return b"".join(parts)

    def hear(self) -> Note:
        kind, _, length, a, b, x, y, z = self.FORM.unpack(self._read(self.FORM.size))
        return Note(kind, a, b, x, y, z, self._read(length))

    def join(self, about: dict[str, Any]) -> tuple[mmap.mmap, Note]:
        """The shared memory, and what the rank tells with it."""
        if self.joined:
            raise RuntimeError("the script has joined its run already, which it can only once")
        self.joined = True
        if self.on_join:
            self.on_join()
        self.tell(Note(ATTACH, text=json.dumps(about).encode()))
        data, descriptors, _, _ = socket.recv_fds(self.socket, self.FORM.size, 1)
        if not data:
            os._exit(1)
        note = Note(MEMORY, *self.FORM.unpack(data)[3:])
        memory = mmap.mmap(descriptors[0], 4 * (BLOCKS * note.a + note.b))
        os.close(descriptors[0])
        return memory, note


current: Link | None = None


def say(text: str) -> None:
    print("dstrain:", text, file=sys.stderr)


def report(error: BaseException) -> None:
    """Tells the rank why the script fails, with the last line of its own that was reached."""
    trace = error.__traceback__ and error.__traceback__.tb_next  # without main
    traceback.print_exception(type(error), error, trace)  # before the rank ends this process
    lines = [(frame.filename, frame.lineno) for frame in traceback.extract_tb(trace)]
    text = " ".join(str(error).split())
    if isinstance(error, SyntaxError):
        lines, text = [(error.filename or "", error.lineno)], error.msg
    here = os.path.dirname(os.path.abspath(sys.argv[0]))
    own = [line for line in lines if line[0].startswith(here) and "site-packages" not in line[0]]
    text = f"{type(error).__name__}: {text[:500]}" if text else type(error).__name__
    if lines:
        file, number = (own or lines)[-1]
        text += f" ({os.path.basename(file)}, line {number})"
    if isinstance(error, ModuleNotFoundError):
        text += f"; it ran with {sys.executable}, see model.python, and python in the hosts file"
    if "environment variable RANK expected" in text:
        text += ("; call dstrain.init_process_group() in place of PyTorch's, or start the script "
                 "as it is by `dstrain run --launch`")
    if current:
        current.tell(Note(FAILED, text=f"the script failed: {text}"[:900].encode()))
