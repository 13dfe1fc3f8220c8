"""A process group apart from its operations: its queue, its lifetime and its description."""

from __future__ import annotations

import contextlib
import os
import time
import zlib
from collections.abc import Callable, Sequence
from datetime import timedelta
from typing import Any

import torch
import torch.distributed as dist
from torch import Tensor

from .._connection import SIGNAL_S, warn
from .._files.sharing import Files
from .._torch.tensors import untraced
from .channel import Channel
from .collectives import Collective
from .host import HostCollective, Neighbours, connect
from .island import Island
from .messages import Mail, Messages, Sequencer
from .survivors import Survivors
from .usage import CONTINUES, usage
from .work import Job, Lane, blocks


def require(condition: Any, problem: str) -> None:
    if not condition:
        raise RuntimeError(problem)


class BaseGroup(dist.ProcessGroup):
    """Runs collectives in call order. After one has failed, all later ones fail, as with gloo."""

    def __init__(self, mail: Mail, key: int, ranks: Sequence[int], store: Any,
                 timeout: timedelta) -> None:
        super().__init__(ranks.index(mail.rank), len(ranks))
        self.ranks = list(ranks)
        self.nccl: Any = None  # a group of the same ranks, for all CUDA tensors
        self.island = Island(self.ranks, mail.rank, mail.hosts)
        self.files: Files | None = None  # shared at barriers, if the group has all ranks
        self.batch: list[Job] | None = None  # the operations since _start_coalescing
        self._mail, self.key, self._store = mail, key, store
        self._index, self._count = self.ranks.index(mail.rank), len(ranks)
        self._timeout = timeout.total_seconds()
        self._name = self._description = ""
        self._lane, self._sequencer = Lane(), Sequencer(mail, key, ranks)
        self._messages = Messages(mail, key, ranks)
        self._channel: Channel | None = None
        self._neighbours: Neighbours | None = None
        self.problem = ""  # why the group is closed
        self.is_private = False  # the script does not use it
        self._agreed: dict[tuple[int, ...], set[int]] = {}  # see Survivors
        self._warned: set[str] = set()

    def _collective(self, number: int) -> Collective:
        arguments = self.ranks, self._mail.rank, number, self._sequencer.tick
        if not self._channel:
            self._channel = self._mail.channel.open(ticks=True)
            if self._count > 1 and all(self._mail.shares[rank] for rank in self.ranks):
                self._neighbours = connect(Collective(self._channel, *arguments), self._channel,
                                           self._index, self._count)
        if self._neighbours:
            return HostCollective(self._neighbours, *arguments)
        if CONTINUES and len(self.island.hosts) > 1:
            return Survivors(Collective(self._channel, *arguments), self._mail.hosts, self._agreed)
        return Collective(self._channel, *arguments)

    def _explain(self, call: str, line: str, collective: Collective) -> None:
        """Tells the user, once for each line, that a result makes up for lost ranks."""
        usage.copied = line if collective.copies else usage.copied
        text = f"the result of {call.partition('(')[0]} at {line} {collective.notes[0]}"
        if self._index == 0 and text not in self._warned:
            self._warned.add(text)
            warn(text)

    def submit(self, call: str, action: Callable[[Collective], None], options: Any,
                results: Sequence[Tensor] = (), inputs: Sequence[Tensor] = (),
                inline: bool = False) -> Job:
        """Queues a collective. `call` describes it, and must be the same on all members."""
        limit = getattr(options, "timeout", None)
        timeout = limit.total_seconds() if limit and limit > timedelta(0) else self._timeout
        line, in_backward = "" if self.is_private else usage.caller(), usage.in_backward
        waits = inline or blocks(options)

        def run() -> None:
            require(not self.problem, f"{call} failed: {self.problem}")
            self._sequencer.begin(call, timeout)
            start = time.monotonic()
            number = self.key + self._sequencer.count + (zlib.crc32(call.encode()) << 6)
            try:
                collective = self._collective(number)
                action(collective)
                if collective.notes and line and (waits or not in_backward):
                    self._explain(call, line, collective)
                if self._neighbours:
                    self._mail.count(collective.direct_bytes, time.monotonic() - start)
            except BaseException as error:
                why = str(error).replace(" (protocol error)", "")
                why += "; the tensors' sizes must match" if " bytes instead of " in why else ""
                if "gather" in call and "sizes must" in why and "DSTRAIN_SHARES" in os.environ:
                    why += "; if the batches are unequal, set train.share=equal"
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
            self.problem, self._channel, self._neighbours = problem, None, None
            self._messages.close()
            with contextlib.suppress(OSError, RuntimeError):  # the worker may have closed it first
                self._mail.count(0, 0, flush=True)
                self._sequencer.report(closed=True)

    def shutdown(self) -> None:
        """Closes the group after its queued collectives."""
        job = Job(lambda: self._close("the process group has been destroyed"), ())
        self._lane.submit(job, inline=True)
        job.wait()

    abort = shutdown

    # PyTorch's ProcessGroup forwards the following to a C++ backend, which this class lacks.

    @untraced
    def _get_backend(self, device: Any) -> Any:
        return self.nccl._get_backend(device) if self.nccl and device.type == "cuda" else self

    get_backend = _get_backend
    supports_splitting = supports_coalescing = False

    @property
    @untraced
    def _device_types(self) -> list[Tensor]:
        if self not in dist.distributed_c10d._pg_map:
            return []  # or PyTorch attaches its flight recorder, which needs a C++ backend
        return [torch.device("cpu"), *([torch.device("cuda")] if torch.cuda.is_available() else [])]

    def getBackendName(self) -> str:
        return "dstrain"

    def getGroupName(self) -> str:
        return self._name

    def setGroupName(self, name: str) -> None:
        self._name = name

    def getGroupDesc(self) -> str:
        return self._description

    def setGroupDesc(self, description: str) -> None:
        self._description = description

    group_name, group_desc = property(getGroupName), property(getGroupDesc)
    _set_group_name, _set_group_desc = setGroupName, setGroupDesc

    def get_group_store(self) -> Any:
        return self._store

    def set_timeout(self, timeout: timedelta) -> None:
        self._timeout = timeout.total_seconds()

    def _get_sequence_number_for_group(self) -> int:
        return self._sequencer.count

    def _set_sequence_number_for_group(self) -> None:
        """The numbers start at zero on all members."""
