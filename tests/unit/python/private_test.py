"""Compares the table of private names with the package's code and with the installed libraries."""

import ast
import contextlib
import importlib.util
import io
import pathlib
import re
import unittest
from unittest import mock

import torch

from dstrain._torch import private

TABLE = pathlib.Path(private.__file__)
FILES = [path for path in TABLE.parents[2].rglob("*.py") if path != TABLE]
TREES = {path: ast.parse(path.read_text()) for path in FILES}
ROWS = [row for feature in private.FEATURES.values() for row in feature.rows]
OF_PYTHON = {"_NormalAccessor", "_asdict", "_exit", "_fields", "_functools", "_getframe", "_io",
             "_make", "_replace", "_signal", "_thread", "_typeshed", "_current_frames"}
# No library has to define these: our own mark, a suffix, and callers that are only recognised.
NOT_REQUIRED = {"_dstrain_trial", "_hooks", "_get_num_items_in_batch", "_maybe_log_save_evaluate",
                "_track_num_input_tokens"}


def used_names(tree):
    """Yields the names in imports, in the attributes of other objects, and in strings."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Attribute):
            if ast.unparse(node.value) not in ("self", "cls", "super()"):
                yield node.attr
        elif isinstance(node, (ast.Import, ast.ImportFrom)) and not getattr(node, "level", 0):
            yield from re.findall(r"(?<! as )\b\w+", ast.unparse(node))
        elif isinstance(node, ast.Constant) and re.fullmatch(r"[\w.]+", str(node.value)):
            yield from str(node.value).split(".")


def defined_names(tree):
    for node in ast.walk(tree):
        if isinstance(node, (ast.FunctionDef, ast.ClassDef)):
            yield node.name
        elif isinstance(getattr(node, "ctx", None), ast.Store):
            yield ast.unparse(node).removeprefix("self.")


def unlisted(tree):
    known = {name for row in ROWS for name in re.findall(r"\w+", f"{row.owner} {row.names}")}
    modules = {name for path in FILES for name in (path.stem, path.parent.name)}
    used = {name for name in used_names(tree) if re.match(r"_[A-Za-z]", name)}
    return used - known - modules - OF_PYTHON - NOT_REQUIRED - set(defined_names(tree))


@contextlib.contextmanager
def without(feature, owner, name):
    try:
        with mock.patch.object(owner, name):
            delattr(owner, name)
            private.check(feature)
            yield
    finally:
        private.check(feature)


class TableTest(unittest.TestCase):
    maxDiff = None

    def test_every_private_name_in_the_code_has_a_row(self):
        self.assertEqual([f"{path.parent.name}/{path.name}: {name}" for path, tree in TREES.items()
                          for name in unlisted(tree)], [])

    def test_the_scan_finds_each_kind_of_use(self):
        tree = ast.parse("from torch._a import _b\nx._c = getattr(x, '_d')\nself._e")
        self.assertEqual(unlisted(tree), {"_a", "_b", "_c", "_d"})

    def test_every_row_is_used(self):
        used = {name for tree in TREES.values()
                for name in (*used_names(tree), *defined_names(tree))}
        self.assertEqual({name for row in ROWS for name in row.names.split()} - used, set())

    def test_every_feature_is_consulted(self):
        lines = [line for path in FILES for line in path.read_text().splitlines()
                 if re.search(r"private\.(problem|require|usable)\(|(REQUIRED|feature) = ", line)]
        consulted = re.findall(r'"(\w+)"', "".join(lines))
        self.assertEqual(private.FEATURES.keys() - consulted, set())

    def test_every_row_holds_in_the_installed_libraries(self):
        for name, feature in private.FEATURES.items():
            if importlib.util.find_spec(feature.module.partition(".")[0]):
                with self.subTest(name):
                    self.assertEqual([n for row in feature.rows for n in private.missing(row)], [])
                    self.assertEqual(private.problem(name), "")


class MissingNameTest(unittest.TestCase):
    def test_a_required_feature_fails_with_the_versions_and_the_remedy(self):
        with without("ddp", torch.nn.parallel.DistributedDataParallel, "_sync_buffers"):
            pattern = rf"_sync_buffers.*{re.escape(torch.__version__)}.*1\.13.*2\.16.*--launch"
            self.assertRaisesRegex(RuntimeError, pattern, private.require, "group", "ddp")
        private.require("group", "ddp")

    def test_an_optional_feature_warns_once_and_only_when_it_is_used(self):
        with contextlib.redirect_stderr(io.StringIO()) as log, \
                without("profiler", torch._C._autograd, "_profiler_enabled"):
            self.assertEqual(log.getvalue(), "")
            self.assertFalse(private.usable("profiler") or private.usable("profiler"))
        self.assertEqual(log.getvalue().count("_profiler_enabled"), 1)

    def test_missing_modules_classes_and_instance_attributes_are_found(self):
        for owner in "torch._gone", "torch:Gone", "node:Gone", "torch.nn:Module()":
            self.assertEqual(private.missing(private.Row(owner, "_scale")), ["_scale"])

    def test_a_name_is_not_required_outside_its_versions(self):
        self.assertEqual(private.missing(private.Row("torch", "_gone", since=(98, 0))), [])
        self.assertEqual(private.missing(private.Row("torch", "_gone", until=(1, 0))), [])
