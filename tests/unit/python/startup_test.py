"""Tests what a new Python process of a run loads, and how it meets a PyTorch that lacks a name."""

import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import dstrain

PACKAGES = Path(dstrain.__file__).resolve().parents[1]
MODULES = "import sys; print(*sys.modules)"
# Deletes each feature's names in a fork, before the hooks are installed.
DELETE = """
import contextlib, os, pkgutil, torch
from dstrain import _entry
from dstrain._torch import private

for feature, (_, module, rows) in private.FEATURES.items():
    if module != "torch":
        continue
    if os.fork():
        assert os.wait()[1] == 0, feature
        continue
    for row in rows:
        for name in row.names.split():
            with contextlib.suppress(AttributeError, ImportError, TypeError, ValueError):
                delattr(pkgutil.resolve_name(row.owner), name)
    private.check(feature)
    _entry.install()
    if feature in _entry.REQUIRED:
        for train in torch.distributed.init_process_group, torch.optim.Adam:
            try:
                train([])
            except RuntimeError as error:
                print(error, flush=True)
    os._exit(0)
"""


class StartupTest(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = Path(directory.name)

    def python(self, code, path=PACKAGES / "startup", **variables):
        environment = {**os.environ, "PYTHONPATH": str(path), **variables,
                       "DSTRAIN_WORKER": f"dstrain-startup-test-{os.getpid()}"}
        result = subprocess.run([sys.executable, "-B", "-c", code], cwd=self.directory,
                                env=environment, capture_output=True, text=True)
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertNotIn("dstrain", result.stderr)
        return result.stdout

    def test_startup_imports_nothing_slow(self):
        (self.directory / ".dstrain-owned-work").touch()
        (self.directory / ".dstrain-paths").write_text("=/data\0data\0")
        usual = set(self.python(MODULES, path="").split())
        for variables in {}, {"DSTRAIN_SNAPSHOT": "copy", "DSTRAIN_SNAPSHOT_OF": "."}:
            added = set(self.python(MODULES, **variables).split()) - usual
            self.assertIn("dstrain._paths", added)
            self.assertLessEqual({name.partition(".")[0] for name in added}, {
                "__future__", "atexit", "_functools", "dstrain", "importlib", "sitecustomize",
                "types", "warnings"})

    def test_the_users_sitecustomize_runs_and_an_installed_package_is_ignored(self):
        for name in "sitecustomize", "dstrain":
            (self.directory / f"{name}.py").write_text("print(__name__)")
        path = f"{self.directory}/none:{PACKAGES}/startup:{self.directory}"
        self.assertEqual(self.python("import dstrain", path), "sitecustomize\n")

    def test_a_script_may_use_the_package_before_it_imports_pytorch(self):
        output = self.python("import dstrain\ntry: dstrain.init_process_group()\n"
                             "except RuntimeError as error: print(error)")
        self.assertIn("only one process per rank", output)  # there is no worker

    def test_missing_names_fail_only_when_training_starts(self):
        lines = self.python(DELETE, PACKAGES).splitlines()
        self.assertEqual(len(lines), 4)
        for line in lines:
            self.assertRegex(line, "^dstrain cannot .* lacks; install a tested version .*--launch$")
