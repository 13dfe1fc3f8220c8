"""The run's torch.distributed.Store, which rank 0's worker holds."""

from __future__ import annotations

import struct
import time
from collections.abc import Sequence
from datetime import timedelta
from typing import Union

import torch
import torch.distributed as dist

from .channel import QUERY, Channel

SET, GET, ADD, APPEND, COMPARE_SET, DELETE, KEYS = range(7)  # as in runtime/script/group_store.c
LENGTH = struct.Struct("<I")
StoreError = getattr(dist, "DistStoreError", RuntimeError)
Value = Union[str, bytes, list[int]]  # old versions of PyTorch pass lists


def _encode(value: Value) -> bytes:
    return value.encode() if isinstance(value, str) else bytes(value)


class Store(torch._C._distributed_c10d.Store):
    timeout: timedelta

    def __init__(self, channel: Channel) -> None:
        super().__init__()
        self._channel = channel

    def _query(self, operation: int, key: str = "", value: Value = b"",
               expected: Value = b"") -> bytes | None:
        fields = (_encode(field) for field in (key, value, expected))
        answer = self._channel.request(
            QUERY, bytes([operation]) + b"".join(LENGTH.pack(len(f)) + f for f in fields))
        return answer[1:] if answer[0] else None

    def _await(self, keys: Sequence[str], timeout: timedelta | None) -> list[bytes]:
        seconds = (self.timeout if timeout is None else timeout).total_seconds()
        start = time.monotonic()
        values = []
        for key in keys:
            while (value := self._query(GET, key)) is None:
                waited = time.monotonic() - start
                if 0 < seconds < waited:
                    raise StoreError(f"wait timeout: no rank set the key '{key}' in the store "
                                     f"within {seconds:g} s")
                time.sleep(min(0.001 + waited / 10, 0.25))
            values.append(value)
        return values

    def set(self, key: str, value: Value) -> None:
        self._query(SET, key, value)

    def get(self, key: str) -> bytes:
        return self._await([key], None)[0]

    def wait(self, keys: Sequence[str], timeout: timedelta | None = None) -> None:
        self._await(keys, timeout)

    def check(self, keys: Sequence[str]) -> bool:
        return all(self._query(GET, key) is not None for key in keys)

    def add(self, key: str, amount: int) -> int:
        total = self._query(ADD, key, str(amount))
        if total is None:
            raise StoreError(f"cannot add to the key '{key}': its value is not a 64-bit integer")
        return int(total)

    def append(self, key: str, value: Value) -> None:
        self._query(APPEND, key, value)

    def compare_set(self, key: str, expected: Value, desired: Value) -> bytes:
        value = self._query(COMPARE_SET, key, desired, expected)
        return _encode(expected) if value is None else value

    def delete_key(self, key: str) -> bool:
        return self._query(DELETE, key) is not None

    def list_keys(self) -> list[str]:
        data = self._query(KEYS) or b""
        keys = []
        at = 0
        while at < len(data):
            start = at + LENGTH.size
            at = start + LENGTH.unpack_from(data, at)[0]
            keys.append(data[start:at].decode())
        return keys

    def num_keys(self) -> int:
        return len(self.list_keys())

    def has_extended_api(self) -> bool:
        return True

    def clone(self) -> Store:
        return self

    # The names that PyTorch's C++ code looks up.
    compareSet = compare_set
    deleteKey = delete_key
    listKeys = list_keys
    getNumKeys = num_keys
