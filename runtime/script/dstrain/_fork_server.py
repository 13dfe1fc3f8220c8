"""Fast restarts of a script. runtime/script/fork_server.c is the other end."""

from __future__ import annotations

import contextlib
import ctypes
import importlib
import json
import os
import select
import signal
import socket
import struct
import sys
import time
import types
import warnings
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING

from . import _connection, _stack
from ._connection import Link, notify

if TYPE_CHECKING:
    import ast


# Packages whose import neither starts work on a GPU nor depends on the rank.
PACKAGES = {
    "PIL", "einops", "numpy", "pandas", "safetensors", "scipy", "sklearn", "tokenizers", "torch",
    "torchaudio", "torchvision", "tqdm", "transformers", "yaml",
}
GPUS = ("/dev/accel", "/dev/dri", "/dev/kfd", "/dev/nvidia")
# Variables that may differ between processes forked from one server.
PER_START = {
    "CUDA_VISIBLE_DEVICES", "DSTRAIN_FORKS", "DSTRAIN_LOCAL_RANK", "DSTRAIN_RANK",
    "DSTRAIN_SOCKET", "DSTRAIN_WORLD",
}


def begin_session() -> None:
    """Starts a session and keeps a low priority, like lib/system/process.c."""
    os.setsid()
    if os.getpriority(os.PRIO_PROCESS, 0) != 19:
        return
    for _ in range(60):
        try:
            with open("/proc/self/autogroup", "w", encoding="ascii") as file:
                file.write("19")
            break
        except BlockingIOError:  # the kernel rate-limits this file
            time.sleep(0.06)
        except OSError:
            break


def fork_away(find_obstacle: Callable[[], str]) -> tuple[bool, str]:
    """Forks a detached process in a new session. Returns (True, "") in that process.
    The caller runs `find_obstacle` after the fork; if that returns one, the new process exits."""
    reader, writer = os.pipe()
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # about threads, which `find_obstacle` checks
        between = os.fork()
    if between == 0:
        try:
            os.close(writer)
            if os.fork() or not os.read(reader, 1):
                os._exit(0)
            os.close(reader)
            begin_session()
        except OSError:
            os._exit(1)
        return True, ""
    obstacle = find_obstacle()
    os.close(reader)
    if os.waitpid(between, 0)[1]:  # afterwards the grandchild has its new parent
        obstacle = "out of memory"
    elif not obstacle:
        os.write(writer, b"1")
    os.close(writer)
    return False, obstacle


class ForkServer:
    """A copy of the script's first process, made after its leading imports. The worker restarts the
    script by forking this copy, which avoids importing PyTorch again."""

    def __init__(self, text: bytes, path: str, once: bool) -> None:
        assert _connection.current
        self.worker = socket.socket(fileno=_connection.current.receive_descriptor())
        self.text = text
        self.path = path
        self.once = once

    def codes(self) -> Iterator[types.CodeType]:
        """Yields the script's imports, then its remaining code. Forks begin between the two."""
        import __future__

        import ast

        with warnings.catch_warnings():
            warnings.simplefilter("ignore")  # already shown when `main` compiled the script
            body = ast.parse(self.text, self.path).body
            count = self._imports(body)
            first = compile(ast.Module(body[:count], []), self.path, "exec", dont_inherit=True)
            features = [getattr(__future__, name) for name in __future__.all_feature_names]
            flags = sum({f.compiler_flag for f in features if f.compiler_flag & first.co_flags})
            if count:  # keeps a following string from becoming the docstring
                body[count:count] = ast.parse("pass").body
            rest = ast.Module(body[count:], [])
            second = compile(rest, self.path, "exec", flags, dont_inherit=True)
        if count:
            yield first
            self._leave_copy()
        self.worker.close()
        _stack.install()  # only now, as a process with threads cannot be forked
        yield second

    def _imports(self, body: Sequence[ast.stmt]) -> int:
        """Counts the leading imports of known modules, up to the last import from PACKAGES."""
        import ast
        from importlib.machinery import PathFinder

        count = 0
        if sys.version_info < (3, 10):
            return count
        known = {*PACKAGES, *sys.stdlib_module_names, "dstrain"}
        for i, statement in enumerate(body):
            if isinstance(statement, ast.Import):
                names = {name.name.partition(".")[0] for name in statement.names}
            elif isinstance(statement, ast.ImportFrom) and statement.module and not statement.level:
                names = {statement.module.partition(".")[0]}
            elif i == 0 and isinstance(statement, ast.Expr):
                names = set()  # the docstring
                if not isinstance(statement.value, ast.Constant):
                    break
            else:
                break
            if names - known or any(PathFinder.find_spec(name, sys.path[:1]) for name in names):
                break  # unknown modules and the user's own may have side effects
            if names & PACKAGES:
                count = i + 1
        return count

    def _leave_copy(self) -> None:
        assert _connection.current
        first, copy = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        try:
            copied, obstacle = fork_away(self._obstacle)
        except OSError as error:
            copied = False
            obstacle = str(error)
        if copied:
            first.close()
            try:
                self._serve(copy)
            except BaseException:
                os._exit(1)
            return
        copy.close()
        if obstacle:
            notify(f"restarts of this script will have to repeat its imports: {obstacle}")
        else:
            self.first = first
            self.modules = set(sys.modules)
            _connection.current.on_join = self.send_imports

    def send_imports(self) -> None:
        """Sends the server the submodules that were imported before the script attached."""
        names = [name for name in sys.modules
                 if name not in self.modules and name.partition(".")[0] in PACKAGES]
        with contextlib.suppress(OSError):
            if names and not self.once:
                self.first.send(json.dumps([names, dict(os.environ)]).encode())
        self.first.close()

    def _obstacle(self) -> str:
        """Returns the reason why a fork of this process would not work, or "". Call it after a
        fork, because some libraries stop their threads before forking."""
        for _ in range(10):
            threads = len(os.listdir("/proc/self/task")) - 1
            if not threads:
                break
            time.sleep(0.005)  # lets finished threads disappear
        else:
            return f"the imported modules started threads ({threads} running)"
        for number in os.listdir("/proc/self/fd"):
            with contextlib.suppress(OSError):
                if os.readlink(f"/proc/self/fd/{number}").startswith(GPUS):
                    return "the imported modules opened a GPU"
        return ""

    def _serve(self, first: socket.socket) -> None:
        """Forks a process for each request until the worker exits. Returns only in the forks."""
        null = os.open(os.devnull, os.O_RDWR)
        os.dup2(null, 1)
        os.dup2(null, 2)
        os.close(null)
        title = Title()
        title.write(b"dstrain: fork server")
        self.others = [first]
        while True:
            ready = select.select([self.worker, *self.others], [], [])[0]
            if self.worker in ready:
                if self._take_request():
                    title.write(title.original)
                    return
            else:
                self.others = self._take_report(self.others[0])

    def _take_report(self, other: socket.socket) -> list[socket.socket]:
        """Receives the first process's later imports. A successor imports them too and takes over,
        unless the script changed the environment. Returns the sockets to watch next."""
        report = other.recv(1 << 20)
        other.close()
        if report == b"ready":
            os._exit(0)
        if not report:
            with contextlib.suppress(ChildProcessError):
                os.wait()  # reaps a successor that gave up
            return []
        names, variables = json.loads(report)
        here, there = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        if os.fork():
            there.close()
            return [here]
        here.close()
        die_with_parent()
        for name in names:
            importlib.import_module(name)
        if variables != dict(os.environ) or self._obstacle():
            os._exit(0)
        die_with_parent(0)
        there.send(b"ready")
        there.recv(1)  # waits for the old server to exit
        there.close()
        return []

    def _take_request(self) -> bool:
        """Handles one request of the worker. Returns True in the new process."""
        request, descriptors, _, _ = socket.recv_fds(self.worker, 1 << 20, 3)
        if not request:
            os._exit(0)
        words = [os.fsdecode(word) for word in request[:-1].split(b"\0")]
        count = int(words[1])
        variables = dict(word.split("=", 1) for word in words[2 + count :])
        obstacle = "the script or its environment has changed"
        server = os.getpid()
        if self._serves(words[0], words[2 : 2 + count], variables):
            forked, obstacle = fork_away(self._obstacle)
            if forked:
                self._begin(descriptors, variables, server)
                return True
        if obstacle:
            self.worker.send(struct.pack("ii", 0, os.getpid()))
        for number in descriptors:
            os.close(number)
        return False

    def _serves(self, directory: str, command: list[str], variables: dict[str, str]) -> bool:
        """Checks that the requested process would perform the same imports."""
        try:
            with open(self.path, "rb") as file:
                same = file.read() == self.text and os.path.samefile(directory, ".")
        except OSError:
            return False
        return same and command == sys.orig_argv and all(
            os.environ.get(name) == value for name, value in variables.items()
            if name not in PER_START)

    def _begin(self, descriptors: list[int], variables: dict[str, str], server: int) -> None:
        link, output, started = descriptors
        for other in self.others:
            other.close()
        die_with_parent()
        self.worker.send(struct.pack("ii", os.getpid(), server))
        if not os.read(started, 1):
            os._exit(1)
        os.close(started)
        os.dup2(output, 1)
        os.dup2(output, 2)
        os.close(output)
        os.environ.update(variables)
        for name in "DSTRAIN_SOCKET", "DSTRAIN_FORKS":
            del os.environ[name]
        if link != 3:
            os.dup2(link, 3)
            os.close(link)
        _connection.current = Link(3)
        if numpy := sys.modules.get("numpy"):  # reseed, as a fresh import would
            numpy.random.seed()
        if torch := sys.modules.get("torch"):
            torch.default_generator.seed()


class Title:
    """The command line of this process, as ps shows it."""

    def __init__(self) -> None:
        with open("/proc/self/stat", encoding="ascii", errors="replace") as file:
            fields = file.read().rpartition(")")[2].split()
        with open("/proc/self/cmdline", "rb") as file:
            self.original = file.read()
        self.start, end = int(fields[45]), int(fields[46])
        if end - self.start != len(self.original):  # the kernel hides it
            self.original = b""

    def write(self, title: bytes) -> None:
        size = len(self.original)
        if size:
            ctypes.memmove(self.start, title[: size - 1].ljust(size, b"\0"), size)


def die_with_parent(by: int = signal.SIGKILL) -> None:
    ctypes.CDLL(None).prctl(1, by)  # PR_SET_PDEATHSIG
