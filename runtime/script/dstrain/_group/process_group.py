"""Makes torch.distributed use dstrain's connections. See dstrain-group(7).

The backend is registered with PyTorch as "dstrain". Two private functions of
torch.distributed.distributed_c10d are wrapped, so that a script gets this backend whichever it
names: `rendezvous`, which finds the store, and `_new_process_group_helper`, which creates a group.
So are the functions that would look for one of PyTorch's own backends inside a group.
"""

from __future__ import annotations

import atexit
import collections
import contextlib
import functools
import hashlib
import inspect
import os
import socket
import sys
import warnings
from collections.abc import Callable, Iterator, Sequence
from datetime import timedelta
from typing import Any, Union

import torch
import torch.distributed as dist
from torch._C._distributed_c10d import PrefixStore
from torch._C._distributed_c10d import Store as NativeStore
from torch.distributed import distributed_c10d as c10d

from .._files import hooks
from .._files.sharing import Files
from .._patch import intercept, replace_aliases, when_imported
from .._torch import private
from . import work
from .backend import Group
from .channel import Channel
from .collectives import Collective, Value
from .communicator import Communicator, abort_all
from .messages import Mail
from .store import Store
from .usage import CONTINUES

# A host's ranks wait in NCCL for an exchange or for a rank that evaluates, which have no limit.
HOST_TIMEOUT = timedelta(days=7)
# The result of _new_process_group_helper, which includes the store since PyTorch 2.0.
Created = Union[dist.ProcessGroup, tuple[dist.ProcessGroup, NativeStore]]


class Session:
    """The groups of this process, and its connection to the worker."""

    def __init__(self, sock: socket.socket) -> None:
        private.require("group")
        self.pid = os.getpid()
        self.mail = Mail(Channel(sock))
        self.store = Store(self.mail.channel.open())
        self.files = Files(self.mail)
        self.rank = self.mail.rank
        self.world = len(self.mail.hosts)
        self.groups: list[Group] = []
        self.generation = 0  # number of default groups so far
        self.create_native: Callable[..., Created]  # PyTorch's own _new_process_group_helper
        self.host_group: dist.ProcessGroup | None = None  # the default group owns it
        self.private: Group | None = None  # for gather_values
        self.sums_on_hosts = False  # a group of all ranks has used NCCL
        self._created: collections.Counter[tuple[int, ...]] = collections.Counter()
        work.install()
        if private.usable("buckets"):
            from . import buckets

            buckets.install(self.mail.channel, self._uses_worker)

    def _uses_worker(self, group: object) -> bool:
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

    def new_group(self, ranks: Sequence[int], prefixed: NativeStore, timeout: timedelta) -> Group:
        """Needs no communication: all members create the groups of these ranks in one order."""
        self._created[tuple(ranks)] += 1
        digest = hashlib.sha256(repr((list(ranks), self._created[tuple(ranks)])).encode()).digest()
        group = Group(self.mail, int.from_bytes(digest[:7], "little"), ranks, prefixed, timeout)
        if self.files.active and len({self.mail.hosts[rank] for rank in ranks}) > 1:
            group.files = self.files
        self.groups.append(group)
        return group

    def close_groups(self) -> None:
        while self.groups:
            self.groups.pop().close()
        self.host_group = None


_session: Session | None = None
_open_socket: Callable[[], socket.socket] | None = None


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
        work.pool.drain()


def await_others() -> None:
    """Closes the script's groups, and waits until all ranks have done so or have exited."""
    if _session:
        _session.close_groups()
        with contextlib.suppress(RuntimeError):
            group = _session.new_group(range(_session.world), _session.store, timedelta.max)
            group.barrier().wait()
        close()


def has_nccl() -> bool:
    return bool(torch.cuda.is_available() and torch.distributed.is_nccl_available())


def _rehearses() -> bool:
    """Returns whether CPU tensors take the path of CUDA tensors, with gloo in place of NCCL."""
    return os.environ.get("DSTRAIN_NCCL") == "gloo"


def _agree_on_nccl(group: Group, timeout: timedelta) -> bool:
    """Returns whether all members want NCCL. Those that do not need not wait for the others."""
    store = _connected().store
    key = f"uses-nccl/{group.key}"
    if not (_rehearses() or group.backend == "nccl"):
        store.set(key, "no")
        return False
    if store.add(f"{key}/count", 1) == group.size():
        store.compare_set(key, "", "yes")
    store.wait([key], timeout)
    return store.get(key) == b"yes"


def _nccl_group(owner: Group, ranks: list[int], name: str, options: dict[str, object],
                least_timeout: timedelta = timedelta(0)) -> dist.ProcessGroup:
    """Creates one of PyTorch's own groups, which exchanges NCCL's unique id through our store."""
    # NCCL's monitor thread would poll the store, which needs the GIL, during interpreter shutdown.
    os.environ.setdefault("TORCH_NCCL_DUMP_ON_TIMEOUT", "0")
    session = _connected()
    if _rehearses() or not hasattr(owner, "bound_device_id"):
        options.pop("device_id", None)
    made = session.create_native(len(ranks), ranks.index(session.rank), [],
                                 "gloo" if _rehearses() else "nccl",
                                 PrefixStore(f"nccl/{owner.key}", session.store),
                                 group_name=f"{name}-nccl-{ranks[0]}", **options)
    group = made[0] if isinstance(made, tuple) else made
    c10d._pg_group_ranks[group] = {rank: i for i, rank in enumerate(ranks)}
    owner.communicators.append(Communicator(group, least_timeout))
    return group


def _add_nccl(group: Group, options: dict[str, object]) -> None:
    session = _connected()
    here = group.island.here
    if here == group.ranks and _rehearses():
        return
    group.island.devices = ("cpu" if _rehearses() else "cuda",)
    session.sums_on_hosts |= len(group.ranks) == session.world
    if here == group.ranks or os.environ.get("DSTRAIN_NCCL") == "all":
        group.nccl = _nccl_group(group, group.ranks, c10d._pg_names[group], options)
    elif len(here) > 1:
        group.island.local = _nccl_group(group, here, c10d._pg_names[group], options)


def _describe(group: Group, backend: str, device: torch.device | None) -> None:
    """Makes a group look like the script's backend. PyTorch places tensors by these properties."""
    c10d._pg_map[group] = backend, c10d._pg_map[group][1]
    config = ""
    if hasattr(c10d, "BackendConfig"):  # since PyTorch 2.0
        config = c10d._pg_backend_config[group] = str(c10d.BackendConfig(backend))
    group.device_types = ["cpu", "cuda"] if torch.cuda.is_available() else ["cpu"]
    if ("nccl" in backend or backend == "undefined") and has_nccl():
        group.backend = "nccl"
        if "cpu:" not in config:
            group.device_types = ["cuda"]
    if device:
        group.bound_device_id = device
        group.gpu = device if device.type == "cuda" else None


def _rendezvous(call: Callable[..., object], url: str, rank: int = -1, world_size: int = -1,
                **_: Any) -> Iterator[tuple[NativeStore, int, int]]:
    session = _connected()
    session.check_place(rank, world_size)
    yield PrefixStore(str(session.generation), session.store), session.rank, session.world


def _new_group(call: Callable[..., Created], size: int, rank: int | None, ranks: list[int],
               backend: str, prefixed: NativeStore, *args: Any, **options: Any) -> Created:
    if backend == "fake":
        return call(size, rank, ranks, backend, prefixed, *args, **options)
    session = _connected()
    session.create_native = call
    if not ranks:  # the default group
        session.check_place(rank, size)
        session.close_groups()
        session.generation += 1
        if session.generation == 1:
            session.files.start(lambda value: gather_values("init_process_group", value))
        if backend == "mpi":  # PyTorch leaves these to MPI
            size = session.world
            rank = session.rank
            prefixed = PrefixStore(f"mpi/{session.generation}", session.store)
    for_nccl = {key: options.pop(key) for key in ("pg_options", "backend_options", "device_id")
                if key in options}
    made = call(size, rank, ranks, "dstrain", prefixed, *args, **options)
    group = made[0] if isinstance(made, tuple) else made
    if isinstance(group, Group) and not group.device_types:  # a tag can name an existing group
        _describe(group, backend, for_nccl.get("device_id"))
        if _agree_on_nccl(group, options["timeout"]):
            _add_nccl(group, dict(for_nccl.items(), timeout=options["timeout"]))
    return made


def _create(options: torch._C._distributed_c10d._DistributedBackendOptions, _: None) -> Group:
    session = _connected()
    ranks = list(options.global_ranks_in_group or range(session.world))
    return session.new_group(ranks, options.store, options.timeout)


def _affected(group: dist.ProcessGroup | None) -> list[Group]:
    """Returns the groups that end with a group, the latest first. The default group ends all."""
    groups = list(c10d._pg_map) if group in (None, dist.group.WORLD) else [group]
    return [own for own in reversed(groups) if isinstance(own, Group)]


def _destroy(call: Callable[..., None], group: dist.ProcessGroup | None = None) -> None:
    for own in _affected(group):
        own.destroy_communicators()
    call(group)


def _abort(call: Callable[..., None], group: dist.ProcessGroup | None = None) -> None:
    abort_communicators(group)
    for own in _affected(group):
        own.abort()
    dist.destroy_process_group(group)


def _set_timeout(call: Callable[..., None], timeout: timedelta,
                 group: dist.ProcessGroup | None = None) -> None:
    group = group or dist.group.WORLD
    if isinstance(group, Group):
        group.set_timeout(timeout)
    else:
        call(timeout, group)


def _split(call: Callable[..., dist.ProcessGroup], parent_pg: dist.ProcessGroup | None = None,
           split_ranks: list[list[int]] | None = None, timeout: timedelta | None = None,
           *args: Any, **options: Any) -> object:
    """A device mesh splits a default group that has a device, instead of calling new_group."""
    parent = parent_pg or dist.group.WORLD
    if not isinstance(parent, Group) or not split_ranks:
        return call(parent_pg, split_ranks, timeout, *args, **options)
    if parent is not dist.group.WORLD:
        raise RuntimeError("dstrain can split only the default group; use new_group instead")
    options.update(zip(("pg_options", "group_desc", "backend"), args))
    if "sort_ranks" in inspect.signature(dist.new_group).parameters:
        options["sort_ranks"] = False
    groups = [dist.new_group(ranks, timeout, **options) for ranks in split_ranks]
    outside = groups[0] if "sort_ranks" in options else None  # as each version marks a non-member
    return next((group for group in groups if isinstance(group, Group)), outside)


def _allow_cpu(group: object) -> None:
    """All groups carry CPU tensors, although `_describe` hides that for the backend "nccl"."""
    group = group or dist.group.WORLD
    if isinstance(group, Group) and "cpu" not in group.device_types:
        group.device_types.insert(0, "cpu")


def _monitored_barrier(call: Callable[..., None], group: dist.ProcessGroup | None = None,
                       *args: Any, **options: Any) -> None:
    _allow_cpu(group)
    call(group, *args, **options)


def _async_save(call: Callable[..., object], /, *args: Any, **options: Any) -> object:
    _allow_cpu(options.get("process_group"))
    return call(*args, **options)


def _install() -> None:
    private.require("group")
    if hasattr(dist.Backend, "DSTRAIN"):
        return
    register: Callable[..., None] = dist.Backend.register_backend
    if "devices" in inspect.signature(register).parameters:
        register = functools.partial(register, devices=["cpu", "cuda"])
    register("dstrain", _create, extended_api=True)
    intercept((c10d, "rendezvous"), _rendezvous, aliases=False)
    intercept((c10d, "_new_process_group_helper"), _new_group, aliases=False)
    handlers: dict[str, Callable[..., object]] = {
        "destroy_process_group": _destroy, "_abort_process_group": _abort,
        "_set_pg_timeout": _set_timeout, "split_group": _split,
        "monitored_barrier": _monitored_barrier,
        "_get_split_source": lambda *_: None,  # communicators do not derive from each other
    }
    replace_aliases([intercept((c10d, name), handler, aliases=False)
                     for name, handler in handlers.items() if hasattr(c10d, name)])
    when_imported("torch.distributed.checkpoint.state_dict_saver", lambda saver: (
        hasattr(saver, "async_save") and intercept((saver, "async_save"), _async_save)))
    warnings.filterwarnings("ignore", r"barrier\(\): using the device under current context")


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
    group.files = None
    return session.groups.pop()


def run_privately(purpose: str, action: Callable[[Collective], None]) -> None:
    """Runs a collective of all ranks. Call it on the training thread, or in its backward pass."""
    session = _connected()
    session.private = session.private or private_group()
    session.private.submit(purpose, action, None, inline=True).wait()


def gather_values(purpose: str, value: Value) -> list[Value | None]:
    """Returns each rank's JSON value, or None for a lost one."""
    values: list[Value | None] = []
    run_privately(purpose, lambda ranks: values.extend(ranks.gather_values(value)))
    return values


def close_groups() -> None:
    _connected().close_groups()


def abort_communicators(group: dist.ProcessGroup | None = None) -> None:
    """Ends the waits for the NCCL streams of a group, by default of all. Any thread may call it."""
    abort_all(inner for own in _affected(group) for inner in own.communicators)


def nccl_devices() -> tuple[str, ...]:
    """Returns the types of devices for whose tensors the default group uses NCCL within hosts."""
    world = dist.group.WORLD
    return world.island.devices if isinstance(world, Group) and world in _connected().groups else ()


def host_group(device: torch.device | None) -> dist.ProcessGroup | None:
    """Returns an NCCL group of this host's ranks, which the script's own groups do not use. Returns
    None if this rank is alone on its host, or if the default group does not use NCCL."""
    session = _connected()
    hosts = session.mail.hosts
    here = [rank for rank, host in enumerate(hosts) if host == hosts[session.rank]]
    if len(here) < 2 or not nccl_devices():
        return None
    if not session.host_group:
        world = session.groups[0]
        options: dict[str, object] = {"device_id": device or world.gpu, "timeout": HOST_TIMEOUT}
        session.host_group = _nccl_group(world, here, "host", options, HOST_TIMEOUT)
    return session.host_group


def carries_between_hosts(group: dist.ProcessGroup) -> bool:
    """Returns whether dstrain's connections, and not NCCL, link this group's hosts."""
    return isinstance(group, Group) and not group.nccl and len(group.island.hosts) > 1
