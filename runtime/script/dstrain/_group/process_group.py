"""Makes torch.distributed use dstrain's connections. See dstrain-group(7).

The backend is registered with PyTorch as "dstrain". Two private functions of
torch.distributed.distributed_c10d are wrapped, so that a script gets this backend whichever it
names: `rendezvous`, which finds the store, and `_new_process_group_helper`, which creates a group.
"""

from __future__ import annotations

import atexit
import collections
import hashlib
import inspect
import os
import socket
import sys
from collections.abc import Callable, Iterator, Sequence
from datetime import timedelta
from typing import Any

import torch
import torch.distributed as dist
from torch.distributed import PrefixStore
from torch.distributed import distributed_c10d as c10d

from .._files import hooks
from .._files.sharing import Files
from . import buckets
from .backend import Group
from .channel import Channel
from .collectives import Value
from .messages import Mail
from .store import Store
from .usage import CONTINUES, usage
from .work import pool

NCCL = "nccl"  # the backend for CUDA tensors
# A host's ranks wait in NCCL for an exchange or for a rank that evaluates, which have no limit.
HOST_TIMEOUT = timedelta(days=7)


class Session:
    """The groups of this process, and its connection to the worker."""

    def __init__(self, sock: socket.socket) -> None:
        self.pid = os.getpid()
        self.mail = Mail(Channel(sock))
        self.store = Store(self.mail.channel.open())
        self.files = Files(self.mail)
        self.rank, self.world = self.mail.rank, len(self.mail.hosts)
        self.groups: list[Group] = []
        self.generation = 0  # number of default groups so far
        self.host_group: Any = None
        self.private: Group | None = None  # for gather_values
        self.sums_on_hosts = False  # a group of all ranks has used NCCL
        self.device: Any = None  # the default group's device_id
        self._created: collections.Counter[tuple[int, ...]] = collections.Counter()
        buckets.install(self.mail.channel, self._uses_worker)

    def _uses_worker(self, group: Any) -> bool:
        return not CONTINUES and any(
            group is own and not all(self.mail.shares[rank] for rank in own.ranks)
            for own in self.groups)

    def check_place(self, rank: int | None, world: int | None) -> None:
        for name, given, actual in ("rank", rank, self.rank), ("world_size", world, self.world):
            if given not in (None, -1, actual):
                raise ValueError(
                    f"init_process_group was called with {name}={given}, but this process is rank "
                    f"{self.rank} of {self.world}; dstrain starts one process per rank, so omit "
                    "the argument or read the RANK and WORLD_SIZE environment variables")

    def new_group(self, ranks: Sequence[int], prefixed: Any, timeout: timedelta) -> Group:
        """Needs no communication: all members create the groups of these ranks in one order."""
        self._created[tuple(ranks)] += 1
        digest = hashlib.sha256(repr((list(ranks), self._created[tuple(ranks)])).encode()).digest()
        group = Group(self.mail, int.from_bytes(digest[:7], "little"), ranks, prefixed, timeout)
        if list(ranks) == list(range(self.world)):
            group.files = self.files
        self.groups.append(group)
        return group

    def close_groups(self) -> None:
        while self.groups:
            self.groups.pop().shutdown()
        self.host_group = None

    def on_host(self, ranks: Sequence[int]) -> list[int]:
        return [rank for rank in ranks if self.mail.hosts[rank] == self.mail.hosts[self.rank]]


_session: Session | None = None
_open_socket: Callable[[], socket.socket] | None = None
_pytorch_helper: Any = None  # PyTorch's own _new_process_group_helper, once it is wrapped


def connect(sock: socket.socket) -> None:
    """Connects this process to the worker's process group service."""
    global _session
    if _session:
        raise RuntimeError("this process is already connected to dstrain's process group")
    _session = Session(sock)


def _connected() -> Session:
    if not _session and _open_socket:
        connect(_open_socket())
    if not _session:
        raise RuntimeError("this process is not connected to dstrain's process group")
    return _session


@atexit.register  # at import, so that it runs after the script's own exit handlers
def close() -> None:
    """Finishes the queued operations, and tells the other ranks that no more will follow."""
    if _session and _session.pid == os.getpid():
        _session.mail.exiting = hasattr(sys, "last_value")  # an uncaught exception
        _session.close_groups()
        _session.files.close()
        pool.drain()


def has_nccl() -> bool:
    return bool(torch.cuda.is_available() and torch.distributed.is_nccl_available())


def _rehearses() -> bool:
    """Returns whether CPU tensors take the path of CUDA tensors, with gloo in place of NCCL."""
    return os.environ.get("DSTRAIN_NCCL") == "gloo"


def _agree_on_nccl(group: Group, backend: str, timeout: timedelta) -> bool:
    """Returns whether all members want NCCL. Those that do not need not wait for the others."""
    store, key = _connected().store, f"uses-nccl/{group.key}"
    if not (_rehearses() or (("nccl" in backend or backend == "undefined") and has_nccl())):
        store.set(key, "no")
        return False
    if store.add(f"{key}/count", 1) == group.size():
        store.compare_set(key, "", "yes")
    store.wait([key], timeout)
    return store.get(key) == b"yes"


def _nccl_group(ranks: list[int], name: str, device_id: Any = None, **options: Any) -> Any:
    """Creates one of PyTorch's own groups, which exchanges NCCL's unique id through our store."""
    # NCCL's monitor thread would poll the store, which needs the GIL, during interpreter shutdown.
    os.environ.setdefault("TORCH_NCCL_DUMP_ON_TIMEOUT", "0")
    session = _connected()
    if "device_id" in inspect.signature(_pytorch_helper).parameters and not _rehearses():
        options["device_id"] = device_id or session.device
    name = f"{name}-nccl-{ranks[0]}"
    made = _pytorch_helper(len(ranks), ranks.index(session.rank), [],
                           "gloo" if _rehearses() else NCCL,
                           PrefixStore(f"nccl/{session.generation}", session.store),
                           group_name=name, **options)
    group = made[0] if isinstance(made, tuple) else made
    c10d._pg_group_ranks[group] = {rank: i for i, rank in enumerate(ranks)}
    return group


def _add_nccl(group: Group, name: str, options: dict[str, Any]) -> None:
    session = _connected()
    here = group.island.here
    if here == group.ranks and _rehearses():
        return
    group.island.devices = ("cpu" if _rehearses() else "cuda",)
    session.sums_on_hosts |= len(group.ranks) == session.world
    if here == group.ranks or os.environ.get("DSTRAIN_NCCL") == "all":
        group.nccl = _nccl_group(group.ranks, name, **options)
    elif len(here) > 1:
        group.island.local = _nccl_group(here, name, **options)


def _rendezvous(url: str, rank: int = -1, world_size: int = -1,
                **_: Any) -> Iterator[tuple[Any, int, int]]:
    session = _connected()
    session.check_place(rank, world_size)
    yield PrefixStore(str(session.generation), session.store), session.rank, session.world


def _new_group(size: int, rank: int | None, ranks: list[int], backend: str, prefixed: Any,
               *args: Any, **options: Any) -> Any:
    """Replaces _new_process_group_helper. get_backend() returns the name that the script used."""
    if backend == "fake":
        return _pytorch_helper(size, rank, ranks, backend, prefixed, *args, **options)
    session = _connected()
    if not ranks:  # the default group
        session.check_place(rank, size)
        session.close_groups()
        session.generation += 1
        session.device = options.get("device_id")
        if session.generation == 1:
            session.files.offer(lambda value: gather_values("init_process_group", value))
        if backend == "mpi":  # PyTorch leaves these to MPI
            size, rank = session.world, session.rank
            prefixed = PrefixStore(f"mpi/{session.generation}", session.store)
    # With a device, PyTorch would derive subgroups from the default group's NCCL communicator.
    for_nccl = {key: options.pop(key) for key in ("pg_options", "backend_options", "device_id")
                if key in options}
    made = _pytorch_helper(size, rank, ranks, "dstrain", prefixed, *args, **options)
    group = made[0] if isinstance(made, tuple) else made
    if group in session.groups:
        c10d._pg_map[group] = backend, c10d._pg_map[group][1]
        if not group.island.devices and _agree_on_nccl(group, backend, options["timeout"]):
            _add_nccl(group, c10d._pg_names[group], {**for_nccl, "timeout": options["timeout"]})
    return made


def _create(options: Any, _: Any) -> Group:
    session = _connected()
    ranks = list(options.global_ranks_in_group or range(session.world))
    return session.new_group(ranks, options.store, options.timeout)


def _install() -> None:
    global _pytorch_helper
    if _pytorch_helper or not dist.is_available():
        return
    register = dist.Backend.register_backend
    devices = {"devices": ["cpu", "cuda"]} if "devices" in inspect.signature(
        register).parameters else {}
    register("dstrain", _create, extended_api=True, **devices)
    _pytorch_helper = c10d._new_process_group_helper
    c10d._new_process_group_helper, c10d.rendezvous = _new_group, _rendezvous


def redirect(open_socket: Callable[[], socket.socket]) -> None:
    """Makes all later process groups dstrain's. The first one connects through `open_socket`."""
    global _open_socket
    _open_socket = open_socket
    hooks.inherit()
    _install()


def init(backend: str | None = None, timeout: timedelta | None = None, **options: Any) -> None:
    """Creates the default group. Takes the arguments of torch.distributed.init_process_group."""
    _install()
    if timeout is not None:
        options["timeout"] = timeout
    dist.init_process_group(backend or ("nccl" if has_nccl() else "gloo"), **options)


def store() -> Store:
    """Returns the run's Store, which lasts until all ranks have exited."""
    return _connected().store


def mail() -> Mail:
    return _connected().mail


def private_group(ranks: Sequence[int] | None = None) -> Group:
    """Returns a group, by default of all ranks, that outlives the script's and has no timeout."""
    session = _connected()
    group = session.new_group(ranks or range(session.world), session.store, timedelta.max)
    group.island.devices = ("cpu", "cuda") if session.sums_on_hosts else ()
    group.is_private = True
    return session.groups.pop()


def gather_values(purpose: str, value: Value) -> list[Value | None]:
    """Returns each rank's JSON value, or None for a lost one. Call it on the training thread."""
    session, values = _connected(), []
    session.private = session.private or private_group()
    session.private.submit(purpose, lambda ranks: values.extend(ranks.gather_values(value)), None,
                            inline=True).wait()
    return values


def close_groups() -> None:
    _connected().close_groups()


def abort_communicators() -> None:
    """Aborts all NCCL communicators, which ends the waits for their streams. Any thread may call
    it."""
    for group in list(c10d._pg_map):
        if not isinstance(group, Group) and hasattr(group, "abort"):
            group.abort()


def nccl_devices() -> tuple[str, ...]:
    """Returns the types of devices for whose tensors the default group uses NCCL within hosts."""
    world: Any = dist.group.WORLD
    return tuple(world.island.devices) if world in _connected().groups else ()


def host_group(device: torch.device | None) -> dist.ProcessGroup | None:
    """Returns an NCCL group of this host's ranks, which the script's own groups do not use. Returns
    None if this rank is alone on its host, or if the default group does not use NCCL."""
    session = _connected()
    here = session.on_host(range(session.world))
    if len(here) < 2 or not nccl_devices():
        return None
    if not session.host_group:
        session.host_group = _nccl_group(here, "host", device, timeout=HOST_TIMEOUT)
    return session.host_group


def carries_between_hosts(group: dist.ProcessGroup) -> bool:
    """Returns whether dstrain's connections, and not NCCL, link this group's hosts."""
    if not _session or group not in _session.groups or group.nccl:
        return False
    return bool(_session.on_host(group.ranks) != group.ranks)


def statistics() -> tuple[int, int]:
    """Returns the bytes of all tensors passed to collectives so far, and the number of calls."""
    return usage.bytes, usage.calls


def watch_waits() -> None:
    """Starts to attribute the time of collectives to the lines that call them."""
    usage.watch()


def longest_wait() -> tuple[float, str]:
    """Returns the most seconds attributed to a line, and its "file:line"; (0, "") if none."""
    return max(((seconds, line) for line, seconds in list(usage.waits.items())), default=(0.0, ""))
