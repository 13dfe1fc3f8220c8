"""Asks the worker which files may be shared. lib/protocol/file_rules.c has the rules."""

from __future__ import annotations

import os
from collections.abc import Collection
from typing import NamedTuple

from .._group.channel import CLASSIFY, Channel

SEND, HOLD, SKIP = range(3)  # enum file_action


class Rule(NamedTuple):
    action: int
    secret: str  # such as "private key", or ""


class Rules:
    def __init__(self, channel: Channel, root: str) -> None:
        self._channel = channel
        self._root = root

    def classify(self, names: Collection[str], limit: int,
                 requested: bool = True) -> dict[str, Rule]:
        """Searches files of up to `limit` bytes for secrets. No name is held if `requested`."""
        if not names:
            return {}
        ordered = sorted(names)  # so that the worker enters each directory once
        strings = map(os.fsencode, [self._root, *ordered])
        body = b"".join(len(string).to_bytes(4, "little") + string for string in strings)
        reply = self._channel.request(CLASSIFY, body, size=limit, total=int(requested))
        return {name: Rule(int(line[0]), line[1:])
                for name, line in zip(ordered, reply.decode().splitlines())}

    def skipped(self, names: Collection[str]) -> set[str]:
        return {name for name, rule in self.classify(names, 0).items() if rule.action == SKIP}
