"""A process group apart from its operations: its queue, its lifetime and its description."""

from __future__ import annotations

import contextlib
import time
import zlib
from collections.abc import Callable, Sequence
from datetime import timedelta
from types import SimpleNamespace
from typing import Any, Protocol

import torch
import torch.distributed as dist
from torch import Tensor
from torch._C._distributed_c10d import Store

from .._connection import SIGNAL_S, warn
from .._files.sharing import Files
from .._patch import untraced
from .channel import Channel
from .collectives import Collective
from .communicator import Communicator, abort_all
from .host import HostCollective, Neighbours, connect
from .island import Island
from .messages import Mail, Messages, Sequencer
from .survivors import Gap, Survivors, gap_of
from .usage import CONTINUES, usage
from .work import Job, Lane, blocks


class Options(Protocol):
    """Any of PyTorch's options of a collective, such as AllreduceOptions."""

    timeout: timedelta


def require(condition: object, problem: str) -> None:
    if not condition:
        raise RuntimeError(problem)


class BaseGroup(dist.ProcessGroup):
    """Runs collectives in call order. After one has failed, all later ones fail, as with gloo.

    The group owns the communicators that are created for it. `nccl` and `island.local` borrow them.
    """

    def __init__(self, mail: Mail, key: int, ranks: Sequence[int], store: Store,
                 timeout: timedelta) -> None:
        super().__init__(ranks.index(mail.rank), len(ranks))
        self.ranks = list(ranks)
        self.backend = "gloo"  # the name under which PyTorch's own group would describe itself
        # Empty during creation, or PyTorch attaches its flight recorder, which needs a C++ backend.
        self.device_types: list[str] = []
        self.gpu: torch.device | None = None  # of the latest operation
        self.communicators: list[Communicator] = []
        self.nccl: dist.ProcessGroup | None = None  # of the same ranks, for all CUDA tensors
        self.island = Island(self.ranks, mail.rank, mail.hosts)
        self.files: Files | None = None  # if the group is the script's, and spans hosts
        self.batch: list[Job] | None = None  # the operations since _start_coalescing
        self._mail = mail
        self.key = key
        self._store = store
        self._index = self.ranks.index(mail.rank)
        self._count = len(ranks)
        self._timeout = timeout.total_seconds()
        self._name = self._description = ""
        self._lane = Lane()
        self._sequencer = Sequencer(mail, key, ranks)
        self._messages = Messages(mail, key, ranks)
        self._channel: Channel | None = None
        self._neighbours: Neighbours | None = None
        self.problem = ""  # why the group is closed
        self.is_private = False  # the script does not use it
        self._agreed: dict[tuple[int, ...], set[int]] = {}  # see Survivors
        self._warned: set[str] = set()

    def _collective(self, number: int, gap: Gap) -> Collective:
        arguments = self.ranks, self._mail.rank, number, self._sequencer.tick
        if not self._channel:
            self._channel = self._mail.channel.open(ticks=True)
            if self._count > 1 and all(self._mail.shares[rank] for rank in self.ranks):
                self._neighbours = connect(Collective(self._channel, *arguments), self._channel)
        if self._neighbours:
            return HostCollective(self._neighbours, *arguments)
        if CONTINUES and len(self.island.hosts) > 1:
            return Survivors(Collective(self._channel, *arguments), self._mail.hosts, self._agreed,
                             gap)
        return Collective(self._channel, *arguments)

    def _explain(self, call: str, line: str, collective: Collective) -> None:
        """Tells the user, once for each line, that a result makes up for lost ranks."""
        text = f"the result of {call.partition('(')[0]} at {line} {collective.notes[0]}"
        if self._index == 0 and text not in self._warned:
            self._warned.add(text)
            warn(text)

    def _receive_files(self) -> None:
        if self.files:
            self.files.receive()

    def submit(self, call: str, action: Callable[[Collective], None], options: Options | int | None,
               results: Sequence[Tensor] = (), inputs: Sequence[Tensor] = (),
               inline: bool = False) -> Job:
        """Queues a collective. `call` describes it, and must be the same on all members."""
        limit = getattr(options, "timeout", None)
        timeout = limit.total_seconds() if limit and limit > timedelta(0) else self._timeout
        line = "" if self.is_private else usage.caller()
        in_backward = usage.in_backward
        waits = inline or blocks(options)
        gap = gap_of(call, results, inputs) if CONTINUES and not self.is_private else Gap.INTERNAL

        def run() -> None:
            require(not self.problem, f"{call} failed: {self.problem}")
            self._sequencer.begin(call, timeout)
            start = time.monotonic()
            number = self.key + self._sequencer.count + (zlib.crc32(call.encode()) << 6)
            try:
                collective = self._collective(number, gap)
                action(collective)
                self._receive_files()
                if collective.notes and gap is Gap.MEAN:
                    self._explain(call, line, collective)
                if self._neighbours:
                    self._mail.count(collective.direct_bytes, time.monotonic() - start)
            except BaseException as error:
                why = str(error).replace(" (protocol error)", "")
                why += "; the tensors' sizes must match" if " bytes instead of " in why else ""
                self._close(f"the group was closed after {call} failed: {why}")
                if isinstance(error, Exception):
                    # In a stop, the script must get its KeyboardInterrupt before this error.
                    time.sleep(0 if self._mail.exiting else SIGNAL_S)
                    raise RuntimeError(f"{call} failed: {why}") from None
                raise
            finally:
                usage.charge(line, time.monotonic() - start, waits or not in_backward)

        job = Job(run, results, inputs)
        job.blocks = waits
        self._lane.submit(job, inline=job.blocks)
        return job

    def _close(self, problem: str) -> None:
        if not self.problem:
            self.problem = self._sequencer.problem = problem
            self._channel = self._neighbours = None
            self._messages.close()
            with contextlib.suppress(OSError, RuntimeError):  # the worker may have closed it first
                self._mail.count(0, 0, flush=True)
                self._sequencer.report(closed=True)

    def _after_queue(self, action: Callable[[], None]) -> None:
        job = Job(action, ())
        self._lane.submit(job, inline=True)
        job.wait()

    def close(self) -> None:
        """Leaves the communicators, whose shutdown can wait for ranks that will never come."""
        self._after_queue(lambda: self._close("the process group has been destroyed"))

    def destroy_communicators(self) -> None:
        if self.communicators:
            self._after_queue(lambda: None)
        self.nccl = self.island.local = None
        while self.communicators:
            dist.destroy_process_group(self.communicators[-1].group)
            self.communicators.pop()  # until now, another thread could abort it

    # PyTorch's ProcessGroup forwards the following to a C++ backend, which this class lacks.

    def shutdown(self) -> None:
        self.close()
        self.destroy_communicators()

    def abort(self) -> None:
        self._close("the process group has been aborted")
        abort_all(self.communicators)

    def set_timeout(self, timeout: timedelta) -> None:
        self._timeout = timeout.total_seconds()
        for communicator in self.communicators:
            communicator.set_timeout(timeout)

    @untraced
    def _get_backend(self, device: torch.device) -> Any:
        """Returns NCCL's backend if it spans the group, and otherwise the group itself."""
        return self.nccl._get_backend(device) if self.nccl and device.type == "cuda" else self

    get_backend = _get_backend
    supports_splitting = supports_coalescing = False

    @property
    def options(self) -> SimpleNamespace:
        return SimpleNamespace(backend=self.backend, _timeout=timedelta(seconds=self._timeout))

    @property
    @untraced
    def _device_types(self) -> list[torch.device]:
        return [torch.device(name) for name in self.device_types]

    def _has_hooks(self) -> bool:
        return False

    def getBackendName(self) -> str:
        """DDP's logger casts a group that is named gloo to the C++ class of that backend."""
        return "dstrain" if self.backend == "gloo" else self.backend

    def getGroupName(self) -> str:
        return self._name

    def setGroupName(self, name: str) -> None:
        self._name = name

    def getGroupDesc(self) -> str:
        return self._description

    def setGroupDesc(self, desc: str) -> None:
        self._description = desc

    group_name = property(getGroupName)
    group_desc = property(getGroupDesc)
    _set_group_name = setGroupName
    _set_group_desc = setGroupDesc

    def get_group_store(self) -> Store:
        return self._store

    def _get_sequence_number_for_group(self) -> int:
        return self._sequencer.count

    def _set_sequence_number_for_group(self) -> None:
        """The numbers start at zero on all members."""
