"""Makes Python read a run's snapshot in place of a directory's source and configuration files.

Local workers run in the user's own directory, where the data and outputs are. Only the contents of
files come from the snapshot: `__file__`, `sys.path` and tracebacks keep their usual paths.
lib/provision/code_snapshot.h describes the stored files.
"""

from __future__ import annotations

import os
import sys
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from io import FileIO  # has no hook

from . import _paths
from ._patch import intercept

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from types import CodeType, ModuleType


class Snapshot(_paths.Resolver):
    """Maps the paths of a directory to their copies, and finds modules among them."""

    name = "snapshot"
    needs = "open", "read", "replace"  # it holds no checkpoints

    def __init__(self, copy: str, directory: str) -> None:
        self.copy = copy
        self.roots = {os.path.join(path, "")
                      for path in (os.path.abspath(directory), os.path.realpath(directory))}

    def name_of(self, file: str) -> str | None:
        """Returns the path relative to the directory, or None for a file elsewhere."""
        try:
            path = os.path.abspath(file)
        except OSError:  # no working directory
            return None
        return next((path[len(root):] for root in self.roots if path.startswith(root)), None)

    def find(self, file: str) -> str | None:
        """Returns the copy of a file, unless the program has overwritten the file."""
        name = self.name_of(file)
        if not name or not os.path.isfile(os.path.join(self.copy, name)):
            return None
        try:
            with FileIO(self.copy + ".written", "rb") as written:
                if os.fsencode(name) in written.read().split(b"\n"):
                    return None
        except FileNotFoundError:
            pass
        return os.path.join(self.copy, name)

    def resolve(self, path: str, access: _paths.Access) -> str:
        """A written file becomes an output, so that the program reads back what it wrote."""
        if access in ("read", "load") and (copy := self.find(path)):
            return _paths.Contents(copy)
        if access in ("update", "append", "overwrite", "save", "replaced") and self.find(path):
            with FileIO(self.copy + ".written", "ab") as written:
                written.write(os.fsencode(f"{self.name_of(path)}\n"))
        return path

    def get_code(self, call: Callable[[SourceFileLoader, str], CodeType | None],
                 loader: SourceFileLoader, fullname: str) -> CodeType | None:
        """Bypasses __pycache__, which belongs to the current files."""
        path = loader.get_filename(fullname)
        copy = self.find(path)
        if not copy:
            return call(loader, fullname)
        with FileIO(copy, "rb") as file:
            return loader.source_to_code(file.read(), path)

    def is_changed(self, file: str) -> bool:
        copy = self.find(file)
        if not copy or not os.path.isfile(file):
            return bool(copy)
        with FileIO(copy, "rb") as before, FileIO(file, "rb") as now:
            return before.read() != now.read()

    def find_spec(self, name: str, path: Sequence[str] | None = None,
                  target: ModuleType | None = None) -> ModuleSpec | None:
        """Searches the path in the usual order, but also finds modules that were removed since."""
        entries = list(sys.path if path is None else path)
        for i, entry in enumerate(entries):
            spec = self._spec_in(entry, name) if isinstance(entry, str) else None
            if spec:
                earlier = PathFinder.find_spec(name, entries[:i], target)
                return earlier if earlier and earlier.loader else spec
        spec = PathFinder.find_spec(name, path, target)
        if spec and isinstance(spec.loader, SourceFileLoader):
            self._report_unsaved(spec.loader.path)
        return spec

    def _spec_in(self, entry: str, name: str) -> ModuleSpec | None:
        base = os.path.join(entry, name.rpartition(".")[2])
        for file in os.path.join(base, "__init__.py"), base + ".py":
            if self.find(file):
                from importlib.util import spec_from_file_location

                return spec_from_file_location(name, os.path.abspath(file))
        return None

    def _report_unsaved(self, file: str) -> None:
        name = self.name_of(file)
        if file.startswith(os.path.join(os.path.dirname(__file__), "")):
            return  # dstrain's own package, in a cache below the user's directory
        if name and not any(part in name for part in ("-packages/", "lib/python", ".cache/")):
            print(f"dstrain: warning: '{name}' is not in the run's snapshot of your code; "
                  "importing the current file instead", file=sys.stderr)


current: Snapshot | None = None


def install() -> Snapshot:
    """Uses the snapshot that the worker has named. Further calls do nothing."""
    global current
    if not current:
        current = Snapshot(os.environ["DSTRAIN_SNAPSHOT"], os.environ["DSTRAIN_SNAPSHOT_OF"])
        _paths.add(current)
        intercept((SourceFileLoader, "get_code"), current.get_code)
        finders = sys.meta_path
        position = finders.index(PathFinder) if PathFinder in finders else len(finders)
        finders.insert(position, current)
    return current
