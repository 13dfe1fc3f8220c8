"""The resolvers of a program that runs in a host's copy of its directory."""

from __future__ import annotations

import os
import posix
import sys
from io import FileIO  # has no hook

from . import _paths
from ._patch import intercept, when_imported

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from _typeshed.importlib import PathEntryFinderProtocol

DESCRIPTOR = 900  # of the copy; the links of runtime/agent/input_links.c lead through it
WRITES = "update", "append", "overwrite", "mkdir", "replace", "save"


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
            if path[0] == "=" or not os.path.exists(path[1:])
            or os.path.realpath(path[1:]) == os.path.normpath(os.path.join(copy, name))}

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

    def open_descriptor(self) -> bool:
        """Returns whether the descriptor is the copy's. A parent process may have closed it."""
        try:
            if not os.path.exists(DESCRIPTOR):
                opened = posix.open(self.copy, os.O_RDONLY)
                os.dup2(opened, DESCRIPTOR)
                os.close(opened)
            return os.path.samefile(DESCRIPTOR, self.copy)
        except OSError:
            return False

    def pass_descriptor(self, call: Callable[..., None], /, *args: Any, **options: Any) -> None:
        """Handles Popen, whose ninth argument is close_fds."""
        if len(args) < 9 and options.get("close_fds", True) and self.open_descriptor():
            options["pass_fds"] = (*options.get("pass_fds", ()), DESCRIPTOR)
        call(*args, **options)


class Folders(_paths.Resolver):
    """Creates a directory that provision_directory.c has deferred, before a write to it."""

    name = "folders"
    needs = "open", "mkdir", "replace", "save"

    def __init__(self, copy: str, names: list[str]) -> None:
        self.deferred = {os.path.normpath(f"{copy}/{name}") for name in names}

    def resolve(self, path: str, access: _paths.Access) -> str:
        try:
            if access in WRITES and (parent := os.path.abspath(path + "/..")) in self.deferred:
                self.deferred.discard(parent)
                os.makedirs(parent, exist_ok=True)
        except OSError:  # the write will report it
            pass
        return path


class Outside(_paths.Resolver):
    """Records where the program writes outside the copy.

    At the end, runtime/agent/outside_models.c collects the models, and
    lib/provision/outputs/output_host.c reports the locations that have other new files.
    """

    name = "outside"
    needs = "open", "mkdir", "replace", "save"
    SCRATCH = (".", "tmp", "pymp-", "pytorch-errorfile-", "torchinductor_", "torchelastic_",
               "wandb-")
    OF_TOOLS = "TORCH_HOME", "HF_HOME", "MPLCONFIGDIR", "YOLO_CONFIG_DIR", "XDG_CONFIG_HOME"

    def __init__(self, root: str) -> None:
        self.root = root
        self.seen: set[str] = set()
        self.models: set[str] = set()  # may also be inside the copy, until they are moved
        self.moved = ""  # the source of the latest renaming

    def resolve(self, path: str, access: _paths.Access) -> str:
        if access != "move" and access not in WRITES:
            return path
        try:
            whole = os.path.abspath(path)
            if access == "move":
                self.moved = whole
            elif access == "save":
                self._record(whole, self.models, ".dstrain-saved")
            elif len(self.seen) <= 1000 and self._is_result(path, whole):
                self._record(whole, self.seen, ".dstrain-outside")
            if access == "replace":
                for model in self._moved_models():
                    self.resolve(whole + model[len(self.moved):], "save")
        except (ValueError, OSError):  # an invalid name, or a full disk
            pass
        return path

    def save_to_stream(self, call: Callable[..., None], /, *args: Any, **options: Any) -> None:
        """Handles torch.save, whose open files reach no resolver."""
        file = args[1] if len(args) > 1 else options.get("f")
        if hasattr(file, "write") and isinstance(name := getattr(file, "name", None), str):
            self.resolve(name, "save")
        call(*args, **options)

    def _moved_models(self) -> set[str]:
        if posix.access(self.moved + "/", os.F_OK):
            return {model for model in self.models.copy() if model.startswith(self.moved + "/")}
        return self.models & {self.moved}

    def _record(self, path: str, known: set[str], log: str) -> None:
        if path not in known and not path.startswith(self.root + "/"):
            with FileIO(os.path.join(self.root, log), "ab") as locations:
                locations.write(os.fsencode(path + "\n"))
        known.add(path)

    def _is_result(self, given: str, path: str) -> bool:
        if path.startswith((self.root + "/", os.path.join(sys.prefix, "lib", ""))):
            return False
        folders = {os.path.abspath(os.path.expanduser(os.environ[key])) for key in self.OF_TOOLS
                   if os.getenv(key)} - {"/tmp", os.getenv("HOME")}  # these also hold results
        if any(f"{path}/".startswith(f"{folder}/") for folder in folders):
            return False
        near = os.path.dirname(self.root)  # lies in a cache itself
        name = path[len(near):] if path.startswith(near) else given
        parts = [part for part in name.split("/") if part not in ("", ".", "..")]
        parts = parts[1:] if name.startswith("/tmp/") else parts
        return not any(part.startswith(self.SCRATCH) or "cache" in part for part in parts)


def _read_records(copy: str, name: str) -> list[str]:
    try:
        with FileIO(os.path.join(copy, name), "rb") as file:
            return os.fsdecode(file.read()).split("\0")[:-1]
    except FileNotFoundError:
        return []


def install(copy: str) -> None:
    outside = Outside(copy)
    _paths.add(outside)
    when_imported("torch", lambda torch: hasattr(torch, "save")
                  and intercept("torch.save", outside.save_to_stream))
    if folders := _read_records(copy, ".dstrain-folders"):
        _paths.add(Folders(copy, folders))
    records = _read_records(copy, ".dstrain-paths")
    if any(path.startswith("=") for path in records[::2]):  # the run has inputs
        inputs = Inputs(copy, records)
        _paths.add(inputs)
        sys.path_hooks.insert(0, inputs.path_hook)
        inputs.open_descriptor()
        when_imported("subprocess",
                      lambda module: intercept((module.Popen, "__init__"), inputs.pass_descriptor))
