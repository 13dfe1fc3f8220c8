"""Passes every function that takes a path through every resolver."""

import contextlib
import io
import os
import pickle
import posix
import socketserver
import sqlite3
import sys
import tempfile
import threading
import unittest
from pathlib import Path
from unittest import mock

import torch

from dstrain import _paths
from dstrain._files import hooks
from dstrain._snapshot import Snapshot
from dstrain._work_copy import Folders, Inputs, Outside

try:
    import safetensors.torch
except ImportError:
    safetensors = None

WEIGHTS = {"w": torch.ones(2)}
SCRIPTED = hasattr(torch.jit, "save") and torch.jit.trace(torch.nn.Identity(), torch.ones(1))
MAPPED = {"mmap": True} if hasattr(torch, "compile") else {}


def exists(row):
    """safetensors is optional, and PyTorch 2.16 has no TorchScript."""
    module, _, name = row.rpartition(".")
    return hasattr(sys.modules.get(module), name)


def read(file):
    with file:
        return file.read()


def write(path, data=b"new"):
    with io.FileIO(path, "w") as file:
        file.write(data)
    return path


# A call for each row of the table.
READERS = {
    "builtins.open": lambda path: read(open(file=path, mode="rb")),  # noqa: SIM115
    "io.open_code": lambda path: read(io.open_code(path)),  # noqa: SIM115
    "os.open": lambda path: read(io.FileIO(os.open(path, os.O_RDONLY))),
    "os.access": lambda path: os.access(path, os.R_OK),
    "os.chmod": lambda path: os.chmod(path, 0o600) is None,
    "os.lstat": lambda path: os.lstat(path).st_size == 3,
    "os.stat": lambda path: os.stat(path=os.fsencode(path)),
    "os.scandir": lambda path: [entry.stat() for entry in os.scandir(os.path.dirname(path))],
    "os.rename": lambda path: os.rename(path, "moved") or posix.stat("moved"),
    "os.replace": lambda path: os.replace(src=path, dst="moved") or posix.stat("moved"),
    "torch.load": lambda path: torch.load(path, **MAPPED),
    "torch.jit.load": lambda path: torch.jit.load(path),
    "safetensors.safe_open": lambda path: safetensors.torch.load_file(path),
}
WRITERS = {
    "builtins.open": lambda path: Path(path).write_text("new"),
    "os.open": lambda path: os.close(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC)),
    "os.rename": lambda path: os.rename(write("source"), path),
    "os.replace": lambda path: os.replace(write("source"), dst=path),
    "torch.save": lambda path: torch.save(WEIGHTS, Path(path)),
    "torch.jit.save": lambda path: torch.jit.save(SCRIPTED, path),
    "safetensors.serialize_file": lambda path: safetensors.torch.save_file(WEIGHTS, path),
}
OTHERS = {f"os.{name}": lambda path, name=name: getattr(os, name)(path) for name in (
    "chdir", "listdir", "listxattr", "mkdir", "readlink", "remove", "rmdir", "unlink", "utime")}
# Creates what a function needs, unless that is a plain file.
MAKERS = {
    "torch.load": WRITERS["torch.save"], "torch.jit.load": WRITERS["torch.jit.save"],
    "safetensors.safe_open": WRITERS["safetensors.serialize_file"],
    "os.chdir": posix.mkdir, "os.listdir": posix.mkdir, "os.rmdir": posix.mkdir,
    "os.mkdir": lambda path: None, "os.readlink": lambda path: posix.symlink("target", path),
}


class PathsTest(unittest.TestCase):
    def setUp(self):
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        self.top = os.path.realpath(stack.enter_context(tempfile.TemporaryDirectory()))
        self.work = f"{self.top}/work"
        os.mkdir(self.work)
        stack.callback(os.chdir, os.getcwd())
        os.chdir(self.work)
        stack.enter_context(mock.patch.object(_paths, "resolvers", []))
        stack.enter_context(mock.patch.object(hooks, "roots", [self.work, f"{self.top}/peer"]))

    def each(self, *tables):
        """Yields a row, a call of its function, and a new name for any of the directories."""
        for index, table in enumerate(tables):
            for row, call in table.items():
                if exists(row):
                    folder = f"{row}-{index}-{len(os.listdir(self.work))}"
                    for directory in "work", "copy", "results":
                        os.makedirs(f"{self.top}/{directory}/{folder}")
                    yield row, call, f"{folder}/file"
                    os.chdir(self.work)

    def check_mapping(self, directory):
        for row, call, name in self.each(READERS, OTHERS):
            MAKERS.get(row, write)(name)
            self.assertIsNot(call(f"{directory}/{name}"), False, row)
        for row, call, name in self.each(WRITERS):
            call(f"{directory}/{name}")
            self.assertTrue(posix.access(name, os.F_OK), row)

    def test_every_row_is_tested_and_can_be_pickled(self):
        _paths.add(hooks.Sharing())
        rows = [(module, name) for module, names in _paths.FUNCTIONS.items() for name in names]
        self.assertEqual(set(map(".".join, rows)), {*READERS, *WRITERS, *OTHERS, "sqlite3.connect"})
        for module, name in rows:
            if exists(f"{module}.{name}"):
                function = getattr(sys.modules[module], name)
                self.assertTrue(function.dstrain_chain.hooks)
                self.assertIs(pickle.loads(pickle.dumps(function)), function)

    def test_inputs_are_found_by_the_paths_of_the_user(self):
        _paths.add(Inputs(self.work, [f"={self.top}/project", "."]))
        self.check_mapping(f"{self.top}/project")

    def test_a_database_that_several_hosts_changed_opens_with_a_warning(self):
        _paths.add(hooks.Sharing())
        sqlite3.connect("rows.db").close()
        warn = mock.Mock()
        with mock.patch.multiple(hooks, conflicts={f"{self.work}/rows.db": False}, warn_once=warn):
            sqlite3.connect("rows.db").close()
        self.assertIn("'rows.db', which lacks the changes", warn.call_args.args[1])

    def test_sharing_maps_the_directories_of_other_hosts(self):
        _paths.add(hooks.Sharing())
        self.check_mapping(f"{self.top}/peer")

    def test_a_placeholder_among_the_inputs_is_fetched_only_for_readers(self):
        def fetch(request, *_):
            fetched.append(request.recv(4096))
            posix.rename("remote", fetched[-1])

        address = f"dstrain-paths-test-{os.getpid()}"
        server = socketserver.UnixStreamServer(f"\0{address}", fetch)
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        _paths.add(hooks.Sharing())
        _paths.add(Inputs(self.work, [f"={self.top}/project", "."]))
        listers = {"os.scandir": lambda path: list(Path(path).parent.glob("*")),
                   "os.unlink": OTHERS["os.unlink"]}
        for table, count in (READERS, 1), (WRITERS, 0), (listers, 0):
            for row, call, name in self.each(table):
                fetched = []
                MAKERS.get(row, write)("remote")
                posix.symlink(hooks.PLACEHOLDER + address, name)
                self.assertIsNot(call(f"{self.top}/project/{name}"), False, row)
                self.assertEqual(len(fetched), count, row)

    def test_the_snapshot_provides_contents_until_a_file_is_written(self):
        snapshot = Snapshot(f"{self.top}/copy", self.work)
        _paths.add(snapshot)
        _paths.add(hooks.Sharing())
        for row, call, name in self.each(READERS, OTHERS):
            MAKERS.get(row, write)(name)
            copy = write(f"{snapshot.copy}/{name}", b"before")
            if row in READERS and row in MAKERS:  # only the copy is a valid checkpoint
                posix.rename(name, copy)
                write(name)
            self.assertEqual(call(f"{self.work}/{name}") == b"before", ".open" in row, row)
            self.assertEqual(snapshot.find(f"{self.work}/{name}"), copy, row)
        for row, call, name in self.each(WRITERS):
            copy = write(f"{snapshot.copy}/{name}", b"before")
            self.assertRaises(FileNotFoundError, os.rename, "missing", name)
            with open(name) as file:
                self.assertEqual((file.name, file.read()), (name, "before"))
            call(name)
            self.assertNotEqual(Path(name).read_bytes(), b"before", row)
            self.assertEqual(Path(copy).read_bytes(), b"before", row)

    def test_only_writes_outside_the_copy_are_recorded(self):
        _paths.add(Outside(self.work))
        for table in READERS, OTHERS, WRITERS:
            for row, call, name in self.each(table):
                for directory in "work", "results":
                    path = f"{self.top}/{directory}/{name}"
                    with mock.patch.object(_paths, "resolvers", []):
                        MAKERS.get(row, write)(path)
                    call(path)
                    is_result = directory == "results" and (table is WRITERS or row == "os.mkdir")
                    logs = "".join(log.read_text() for log in Path(self.work).glob(".dstrain-*"))
                    self.assertEqual(path in logs.splitlines(), is_result, row)

    def test_writes_to_the_folders_of_tools_are_not_recorded(self):
        outside = Outside(self.work)
        with mock.patch.dict(os.environ, TORCH_HOME="/data/torch/", MPLCONFIGDIR="/tmp"):
            for path in "/data/torch", "/data/torch/hub", "/data/torch2", "/tmp/out":
                outside.resolve(path, "mkdir")
        self.assertEqual(outside.seen, {"/data/torch2", "/tmp/out"})

    def test_a_model_is_recorded_in_a_cache_and_after_renamings(self):
        outside = Outside(self.work)
        _paths.add(outside)
        os.mkdir("partial")
        torch.save(WEIGHTS, "partial/a")
        os.rename("partial", "../.cache")
        os.replace("../.cache/a", "../.cache/b")
        with open("../.cache/c", "wb") as file:
            outside.save_to_stream(torch.save, WEIGHTS, file)
        self.assertEqual(Path(".dstrain-saved").read_text().split(),
                         [f"{self.top}/.cache/{name}" for name in "abc"])

    def test_a_deferred_folder_appears_only_for_writers(self):
        for row, call, name in self.each(WRITERS):
            _paths.add(Folders(self.work, [f"./{name}/a/"]))
            self.assertFalse(os.path.exists(f"{name}/a/file") or os.path.exists(name), row)
            call(f"{name}/a/file")

    def test_descriptors_streams_and_bad_arguments_reach_the_function(self):
        _paths.add(Inputs(self.work, [f"={self.top}/project", "."]))
        _paths.add(hooks.Sharing())
        _paths.add(Outside(self.work))
        directory = os.open(".", os.O_RDONLY)
        self.addCleanup(os.close, directory)
        self.assertEqual(os.listdir(directory), os.listdir())
        self.assertRaises(FileNotFoundError, os.stat, "../project", dir_fd=directory)
        torch.save(WEIGHTS, io.BytesIO())
        self.assertRaises(TypeError, open, None)
        self.assertRaises(TypeError, open, "file", None)
        self.assertRaises(ValueError, open, "a\0b", "w")
