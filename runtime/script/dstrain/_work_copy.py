"""The resolvers of a program that runs in a host's copy of its directory."""

from __future__ import annotations

import os
import sys
from io import FileIO  # has no hook

from . import _paths

TYPE_CHECKING = False
if TYPE_CHECKING:
    from _typeshed.importlib import PathEntryFinderProtocol


class Inputs(_paths.Resolver):
    """Maps the paths that inputs have on the user's machine into a host's working directory.

    snapshot_put_path in lib/protocol/snapshot.h describes the records.
    """

    name = "inputs"

    def __init__(self, copy: str, records: list[str]) -> None:
        self.copy = os.path.join(copy, "")
        self.locations = {
            os.path.normpath(os.path.join(copy, os.path.expanduser(path[1:]))):
            os.path.normpath(os.path.join(copy, name))
            for path, name in zip(records[::2], records[1::2])
            if path[0] == "=" or not os.path.exists(path[1:])}

    def resolve(self, path: str, access: _paths.Access) -> str:
        if not path.startswith("/") and ".." not in path:
            return path
        try:
            whole = start = os.path.abspath(path)
        except OSError:  # no working directory
            return path
        while start and start not in self.locations:
            start = start.rpartition("/")[0]
        if not start or whole.startswith(self.copy):
            return path
        return self.locations[start] + whole[len(start):]

    def path_hook(self, entry: str) -> PathEntryFinderProtocol:
        mapped = self.resolve(os.fsdecode(entry), "name")
        if mapped != entry:
            from pkgutil import get_importer

            if finder := get_importer(mapped):
                return finder
        raise ImportError


class Outside(_paths.Resolver):
    """Records where the program writes outside the copy.

    lib/provision/outputs/output_host.c reports the locations that still have new files at the end.
    """

    name = "outside"
    needs = "open", "mkdir", "replace", "save"
    SCRATCH = (".", "tmp", "pymp-", "pytorch-errorfile-", "torchinductor_", "torchelastic_",
               "wandb-")

    def __init__(self, root: str) -> None:
        self.root = root
        self.seen: set[str] = set()

    def resolve(self, path: str, access: _paths.Access) -> str:
        if access not in ("update", "append", "overwrite", "mkdir", "replace", "save"):
            return path
        try:
            whole = os.path.abspath(path)
            if whole not in self.seen and len(self.seen) <= 1000 and self._is_result(path, whole):
                self.seen.add(whole)
                with FileIO(os.path.join(self.root, ".dstrain-outside"), "ab") as locations:
                    locations.write(os.fsencode(whole + "\n"))
        except (ValueError, OSError):  # an invalid name, or a full disk
            pass
        return path

    def _is_result(self, given: str, path: str) -> bool:
        if path.startswith((self.root + "/", os.path.join(sys.prefix, "lib", ""))):
            return False
        near = os.path.dirname(self.root)  # lies in a cache itself
        name = path[len(near):] if path.startswith(near) else given
        parts = [part for part in name.split("/") if part not in ("", ".", "..")]
        parts = parts[1:] if name.startswith("/tmp/") else parts
        return not any(part.startswith(self.SCRATCH) or "cache" in part for part in parts)


def install(copy: str) -> None:
    _paths.add(Outside(copy))
    try:
        with FileIO(os.path.join(copy, ".dstrain-paths"), "rb") as file:
            records = os.fsdecode(file.read()).split("\0")
    except FileNotFoundError:
        return
    if any(path.startswith("=") for path in records[::2]):  # the run has inputs
        inputs = Inputs(copy, records)
        _paths.add(inputs)
        sys.path_hooks.insert(0, inputs.path_hook)
