"""Prepares a program's Python processes, which import this module at startup through PYTHONPATH.

For an unchanged script (model.command), it connects PyTorch to dstrain as soon as it is imported,
and adapts torchrun and `accelerate launch`.

It also makes Python read a run's snapshot in place of the source and configuration files of a
directory. Local workers run in the user's own directory, where the data and outputs are. Only the
contents of files come from the snapshot: `__file__`, `sys.path` and tracebacks keep their usual
paths. lib/provision/code_snapshot.h describes the stored files.
"""

from __future__ import annotations

import builtins
import io
import os
import sys
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader

TYPE_CHECKING = False  # importing typing would slow down every start
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from types import CodeType
    from typing import Any

real_open = io.open
LAUNCHERS = "torch.distributed.run", "accelerate.commands.launch"


class Snapshot:
    """Maps the paths of a directory to their copies, and finds modules among them."""

    def __init__(self, copy: str, directory: str) -> None:
        self.copy = copy
        self.roots = {os.path.join(path, "")
                      for path in (os.path.abspath(directory), os.path.realpath(directory))}

    def name_of(self, file: Any) -> str | None:
        """Returns the path relative to the directory, or None for a file elsewhere."""
        try:
            path = os.path.abspath(os.fsdecode(file))
        except (TypeError, OSError):  # a descriptor, or no working directory
            return None
        return next((path[len(root):] for root in self.roots if path.startswith(root)), None)

    def find(self, file: Any) -> str | None:
        """Returns the copy of a file, unless the program has overwritten the file."""
        name = self.name_of(file)
        if not name or not os.path.isfile(os.path.join(self.copy, name)):
            return None
        try:
            with real_open(self.copy + ".written", "rb") as written:
                if os.fsencode(name) in written.read().split(b"\n"):
                    return None
        except FileNotFoundError:
            pass
        return os.path.join(self.copy, name)

    def mark_written(self, file: Any) -> None:
        """Records that a file is an output, so that the program reads back what it wrote."""
        if self.find(file):
            with real_open(self.copy + ".written", "ab") as written:
                written.write(os.fsencode(f"{self.name_of(file)}\n"))

    def open(self, real: Any, file: Any, mode: str = "r", *args: Any, **options: Any) -> Any:
        copy = self.find(file)
        opener = options.get("opener")  # pathlib passes one before Python 3.10
        plain = len(args) < 6 and (not opener or getattr(opener, "__module__", "") == "pathlib")
        if copy and set(mode) & set("wax+"):
            self.mark_written(file)
        elif copy and plain:
            options["opener"] = lambda _, flags: os.open(copy, flags)  # keeps the file's name
        return real(file, mode, *args, **options)

    def rename(self, real: Any, src: Any, dst: Any, **options: Any) -> None:
        real(src, dst, **options)
        if options.get("dst_dir_fd") is None:
            self.mark_written(dst)

    def is_changed(self, file: str) -> bool:
        copy = self.find(file)
        if not copy or not os.path.isfile(file):
            return bool(copy)
        with real_open(copy, "rb") as before, real_open(file, "rb") as now:
            return before.read() != now.read()

    def find_spec(self, name: str, path: Sequence[str] | None = None,
                  target: Any = None) -> ModuleSpec | None:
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
        if file.startswith(os.path.join(os.path.dirname(os.path.dirname(__file__)), "dstrain", "")):
            return  # dstrain's own package, in a cache below the user's directory
        if name and not any(part in name for part in ("-packages/", "lib/python", ".cache/")):
            print(f"dstrain: warning: '{name}' is not in the run's snapshot of your code; "
                  "importing the current file instead", file=sys.stderr)


class Replacement:
    """Passes the calls of a built-in function, and the function itself, to `call`.

    Like that function, it can be pickled and does not bind as a method. It also equals that
    function, which sets such as os.supports_fd contain.
    """

    def __init__(self, module: Any, name: str, call: Callable[..., Any]) -> None:
        self.__wrapped__: Callable[..., Any] = getattr(module, name)
        self.__name__ = self.__qualname__ = name
        self.__module__, self.__doc__ = module.__name__, self.__wrapped__.__doc__
        self.call = call

    def __call__(self, *args: Any, **options: Any) -> Any:
        return self.call(self.__wrapped__, *args, **options)

    def __reduce__(self) -> str:
        return self.__name__

    def __eq__(self, other: object) -> bool:
        return other is self or other is self.__wrapped__

    def __hash__(self) -> int:
        return hash(self.__wrapped__)


def install(snapshot: Snapshot) -> None:
    real_get_code, real_open_code = SourceFileLoader.get_code, io.open_code

    def get_code(loader: SourceFileLoader, name: str) -> CodeType | None:
        """Bypasses __pycache__, which belongs to the current files."""
        path = loader.get_filename(name)
        copy = snapshot.find(path)
        if not copy:
            return real_get_code(loader, name)
        with real_open(copy, "rb") as file:
            return loader.source_to_code(file.read(), path)

    setattr(SourceFileLoader, "get_code", get_code)  # noqa: B010
    vars(builtins)["open"] = vars(io)["open"] = Replacement(io, "open", snapshot.open)
    vars(io)["open_code"] = lambda path: real_open_code(snapshot.find(path) or path)
    if "tokenize" in sys.modules:  # reads the lines of tracebacks
        vars(sys.modules["tokenize"])["_builtin_open"] = open
    for name in "rename", "replace":
        setattr(os, name, Replacement(os, name, snapshot.rename))
    finders: list[Any] = sys.meta_path
    finders.insert(finders.index(PathFinder) if PathFinder in finders else len(finders), snapshot)


class Outside:
    """An audit hook that notes where the program writes outside a host's copy of its directory.

    lib/provision/outputs/output_host.c reports the places that still have new files at the end.
    """

    EVENTS = frozenset(("open", "os.mkdir", "os.rename", "import"))
    SCRATCH = (".", "tmp", "pymp-", "pytorch-errorfile-", "torchinductor_", "torchelastic_",
               "wandb-")

    def __init__(self, root: str) -> None:
        self.root = root
        self.seen: set[str] = set()
        self.follows_torch = False

    def __call__(self, event: str, args: tuple[Any, ...]) -> None:
        if event not in self.EVENTS:
            return
        if event == "import":
            self._follow_torch()
        elif event != "open" or args[2] & (os.O_WRONLY | os.O_RDWR):
            self.note(args[1] if event == "os.rename" else args[0])

    def _follow_torch(self) -> None:
        """torch.save opens its file in C++."""
        names = getattr(sys.modules.get("torch.serialization"), "__dict__", {})
        real: Any = names.get("_open_zipfile_writer")
        if real and not self.follows_torch:
            self.follows_torch = True

            def open_writer(file: Any, *args: Any, **options: Any) -> Any:
                self.note(file)
                return real(file, *args, **options)

            names["_open_zipfile_writer"] = open_writer

    def note(self, file: Any) -> None:
        try:
            given = os.fsdecode(file)
            path = os.path.abspath(given)
            if path in self.seen or len(self.seen) > 1000 or not self._is_result(given, path):
                return
            self.seen.add(path)
            with real_open(os.path.join(self.root, ".dstrain-outside"), "ab") as places:
                places.write(os.fsencode(path + "\n"))
        except (TypeError, ValueError, OSError):  # a descriptor, or a full disk
            pass

    def _is_result(self, given: str, path: str) -> bool:
        if path.startswith((self.root + "/", os.path.join(sys.prefix, "lib", ""))):
            return False
        near = os.path.dirname(self.root)  # lies in a cache itself
        name = path[len(near):] if path.startswith(near) else given
        parts = [part for part in name.split("/") if part not in ("", ".", "..")]
        parts = parts[1:] if name.startswith("/tmp/") else parts
        return not any(part.startswith(self.SCRATCH) or "cache" in part for part in parts)


def find_work_copy() -> str | None:
    """Returns the copy of the program's directory that contains the current one, if any."""
    try:
        path = os.getcwd()
    except OSError:
        return None
    while path != "/" and not os.path.exists(os.path.join(path, ".dstrain-owned-work")):
        path = os.path.dirname(path)
    return None if path == "/" else path


class Inputs:
    """Maps the paths that inputs have on the user's machine into a host's working directory.

    snapshot_put_path in lib/protocol/snapshot.h describes the records.
    """

    def __init__(self, copy: str, records: list[str]) -> None:
        self.copy = os.path.join(copy, "")
        self.places = {
            os.path.normpath(os.path.join(copy, os.path.expanduser(path[1:]))):
            os.path.normpath(os.path.join(copy, name))
            for path, name in zip(records[::2], records[1::2])
            if path[0] == "=" or not os.path.exists(path[1:])}

    def map(self, file: Any) -> Any:
        try:
            given = os.fsdecode(file)
            if not given.startswith("/") and ".." not in given:
                return file
            path = start = os.path.abspath(given)
        except (TypeError, OSError):  # a descriptor, or no working directory
            return file
        while start and start not in self.places:
            start = start.rpartition("/")[0]
        if not start or path.startswith(self.copy):
            return file
        path = self.places[start] + path[len(start):]
        return os.fsencode(path) if isinstance(file, bytes) else path

    def redirect(self, real: Any, *args: Any, **options: Any) -> Any:
        if not any(key.endswith("dir_fd") and value is not None for key, value in options.items()):
            paths = 2 if real.__name__ in ("rename", "replace") else 1
            args = (*map(self.map, args[:paths]), *args[paths:])
            for key in options.keys() & {"file", "path"}:
                options[key] = self.map(options[key])
        return real(*args, **options)

    def path_hook(self, entry: str) -> Any:
        mapped = self.map(entry)
        if mapped == entry:
            raise ImportError
        return __import__("pkgutil").get_importer(mapped)


def redirect_inputs(copy: str) -> None:
    try:
        with real_open(os.path.join(copy, ".dstrain-paths"), "rb") as file:
            records = os.fsdecode(file.read()).split("\0")
    except FileNotFoundError:
        return
    if not any(path.startswith("=") for path in records[::2]):
        return  # the run has no inputs
    inputs = Inputs(copy, records)
    vars(builtins)["open"] = vars(io)["open"] = Replacement(io, "open", inputs.redirect)
    for name in ("open", "stat", "lstat", "access", "listdir", "scandir", "readlink", "chdir",
                 "mkdir", "rmdir", "remove", "unlink", "chmod", "utime", "listxattr",
                 "rename", "replace"):
        setattr(os, name, Replacement(os, name, inputs.redirect))
    sys.path_hooks.insert(0, inputs.path_hook)


def mark_import(name: str) -> io.IOBase:
    """Returns a file whose name tells runtime/worker/python_stack.c which module is being imported.

    The stack is not available yet, because the process starts no thread before PyTorch is loaded.
    """
    try:
        return io.FileIO(os.memfd_create(f"dstrain-import {name}"))
    except (AttributeError, OSError):  # training works without it
        return io.BytesIO()


class Adopter:
    """An import hook that provides this run's dstrain package, and starts it after PyTorch."""

    def __init__(self) -> None:
        self.searching = False

    def find_spec(self, name: str, path: Sequence[str] | None = None,
                  target: Any = None) -> ModuleSpec | None:
        if name == "dstrain":
            return PathFinder.find_spec(name, [os.path.dirname(os.path.dirname(__file__))])
        if name not in ("torch", *LAUNCHERS) or self.searching:
            return None
        from importlib.util import find_spec

        self.searching = True
        try:
            spec = find_spec(name)
        finally:
            self.searching = False
        if spec and spec.loader:
            self._extend(spec.loader, name)
        return spec

    @staticmethod
    def _extend(loader: Any, name: str) -> None:
        real_exec_module = loader.exec_module

        def exec_module(module: Any) -> None:
            with mark_import(name):
                real_exec_module(module)
            if module.__name__ == name == "torch":
                __import__("dstrain._entry")._entry.install()
            elif module.__name__ == name:
                __import__("dstrain._launchers")._launchers.adapt(module)

        def get_code(wanted: str) -> Any:
            """`python -m` would run the launcher without importing it."""
            if wanted == name and name not in sys.modules:
                return compile(f"from {name} import main; main()", "<launcher>", "exec")
            return real_get_code(wanted)

        loader.exec_module = exec_module
        if name in LAUNCHERS:
            real_get_code, loader.get_code = loader.get_code, get_code


def restart_with_copy() -> None:
    """Restarts the interpreter with `run_main`, because it reads a script without `open`."""
    with real_open("/proc/self/cmdline", "rb") as file:
        words = file.read().split(b"\0")[:-1]
    count = len(words) - len(sys.argv)
    os.execv(sys.executable, [*words[:count], os.fsencode(__file__), *words[count:]])


def run_main() -> None:
    """Runs the script that is the first argument, as Python would."""
    del sys.argv[0]
    path = os.path.abspath(sys.argv[0])
    if not getattr(sys.flags, "safe_path", False):
        sys.path[0] = os.path.dirname(os.path.realpath(path))
    script = sys.modules["__main__"] = type(sys)("__main__")
    script.__file__ = path
    with open(path, "rb") as file:
        code = compile(file.read(), path, "exec", dont_inherit=True)
    exec(code, vars(script))


def start() -> None:
    """Installs the hooks, then imports the sitecustomize module that this one hides."""
    module = sys.modules.pop(__name__)
    sys.path[:] = [entry for entry in sys.path
                   if os.path.abspath(entry) != os.path.dirname(__file__)]
    if "DSTRAIN_SNAPSHOT" in os.environ and "_dstrain_snapshot" not in sys.modules:
        sys.modules["_dstrain_snapshot"] = module
        snapshot = Snapshot(os.environ["DSTRAIN_SNAPSHOT"], os.environ["DSTRAIN_SNAPSHOT_OF"])
        if snapshot.is_changed(getattr(sys, "argv", [""])[0]):
            restart_with_copy()
        install(snapshot)
    signal = __import__("_signal")  # importing signal would slow down every start
    if signal.getsignal(signal.SIGINT) == signal.SIG_IGN:  # a shell has started it with `&`
        signal.signal(signal.SIGINT, signal.default_int_handler)
    copy = None if "DSTRAIN_SNAPSHOT" in os.environ else find_work_copy()
    if copy:
        sys.addaudithook(Outside(copy))
        redirect_inputs(copy)
    if "DSTRAIN_WORKER" in os.environ:
        finders: list[Any] = sys.meta_path
        finders.insert(0, Adopter())
    try:
        if PathFinder.find_spec(__name__):
            __import__(__name__)
    finally:
        sys.modules.setdefault(__name__, module)


if __name__ == "__main__":
    run_main()
else:
    start()
