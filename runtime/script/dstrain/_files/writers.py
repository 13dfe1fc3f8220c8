"""Keeps a script from merging the files of its ranks once a rank is lost.

That rank's file would be old or missing. The host of rank 0 always survives, so files that it alone
writes, such as checkpoints, stay readable.
"""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from .._group.messages import Mail, name_ranks
from .._group.usage import usage
from .._paths import Resolver

if TYPE_CHECKING:
    from .._paths import Access

# Caches, and the random states that Transformers and Accelerate add to a checkpoint.
IGNORED = "/.", "/__pycache__", "/torchinductor_", "/rng_state_", "/random_states_"


class Writers(Resolver):
    name = "writers"

    def __init__(self, mail: Mail) -> None:
        self._mail = mail
        self._pid = os.getpid()
        self._root = os.path.realpath(os.environ.get("DSTRAIN_DIRECTORY", "."))
        self._posted: set[str] = set()
        self._foreign: set[str] = set()  # that other ranks have posted; directories end with "/"
        mail.listeners["wrote"] = self._take

    def _take(self, _: int, name: str) -> None:
        self._foreign.update((name, os.path.dirname(name) + "/"))

    def resolve(self, path: str, access: Access) -> str:
        name = os.path.abspath(path).replace(self._root, "PROJECT", 1)  # hosts have their own roots
        if os.getpid() != self._pid or any(part in name for part in IGNORED):
            return path
        if access in ("list", "scan"):
            name += "/"
        lost = usage.lost | self._mail.lost
        if lost and name in self._foreign and access in ("read", "load", "update", "list", "scan"):
            usage.refused = (f"cannot read '{path}' without the lost {name_ranks(sorted(lost))}, "
                             "because the ranks exchange results through it")
            raise RuntimeError(usage.refused)
        if (access in ("overwrite", "save", "replace", "append", "update")
                and self._mail.hosts[self._mail.rank] != 0 and name not in self._posted):
            self._posted.add(name)
            self._mail.announce(set(range(len(self._mail.hosts))) - self._mail.lost, "wrote", name)
        return path
