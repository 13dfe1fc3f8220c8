"""The flags that a script and its worker share."""

from __future__ import annotations

import ctypes
import enum
import mmap

from .._connection import BLOCKS
from .._messages import DdpMemory


class Mode(enum.IntFlag):
    """The strategy's needs from this rank, as in runtime/script/ddp_run.c."""

    EXCHANGES = 1  # the worker takes part in every step
    REPLICATED = 4  # all ranks have the same weights
    LEAVES_MOMENTUM = 8  # the compression scheme applies the momentum
    HOST_SUMS = 16  # the host is one replica; see slices.py
    ASYNCHRONOUS = 32
    SERVED = 64  # each step fetches the weights from a parameter server
    ADAPTS = 128  # --auto
    COMPRESSES = 256
    OBSTRUCTED = 512  # --auto has warned that it cannot optimise this script
    DISTRUSTS = 1024  # no unfiltered gradient or plain average may reach the weights


RUNNING, STOP_PENDING, STOP_SIGNALLED, STOP_URGENT = range(4)  # enum ddp_stop


class Status(ctypes.Structure):
    """struct ddp_status in runtime/script/ddp.h."""

    _fields_ = (("final_steps", ctypes.c_uint64), ("stop", ctypes.c_uint64),
                ("defers_stop", ctypes.c_uint64), ("has_mean", ctypes.c_uint64),
                ("nonfinite", ctypes.c_uint64), ("unused", ctypes.c_uint64 * 3))

    @classmethod
    def of(cls, memory: mmap.mmap, layout: DdpMemory) -> Status:
        return cls.from_buffer(memory, 4 * BLOCKS * layout.block_floats)

    def is_stopping(self) -> bool:
        """Returns whether the script may have been interrupted."""
        return bool(self.stop > STOP_PENDING or (self.stop and not self.defers_stop))
