"""Tests the wrappers of dstrain/_patch.py."""

import functools
import gc
import importlib
import importlib.util
import inspect
import os
import pathlib
import pickle
import sys
import tempfile
import unittest
import warnings
import weakref

import torch

from dstrain._patch import intercept, patch, untraced, when_imported


def passing(call, /, *args, **options):
    return call(*args, **options)


def adding(suffix):
    return lambda call, /, *args, **options: call(*args, **options) + suffix


class Case(unittest.TestCase):
    def intercept(self, *args, **options):
        hook = intercept(*args, **options)
        self.addCleanup(hook.remove)
        return hook


class ModuleTest(Case):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        sys.path.insert(0, directory.name)
        self.addCleanup(sys.path.remove, directory.name)
        self.name = self.id().replace(".", "_")
        self.file = pathlib.Path(directory.name, f"{self.name}.py")
        self.file.write_text("def echo(call='', self=''): return call + self\nalias = echo\n")

    def test_handlers_share_one_wrapper_and_can_be_removed(self):
        module = importlib.import_module(self.name)
        first = intercept((module, "echo"), adding("1"))
        wrapper = module.echo
        intercept(f"{self.name}.alias", adding("2"))
        self.assertIs(module.alias, wrapper)
        self.assertEqual(module.echo(call="a", self="b"), "ab12")
        first.remove()
        first.remove()
        self.assertEqual(module.echo(), "2")

    def test_aliases_can_be_left_alone(self):
        intercept(f"{self.name}.echo", adding("1"), aliases=False)
        module = importlib.import_module(self.name)
        self.assertEqual((module.echo(), module.alias()), ("1", ""))

    def test_a_later_import_gets_the_remaining_handlers(self):
        intercept(f"{self.name}.echo", adding("1"))
        intercept(f"{self.name}.echo", adding("2")).remove()
        intercept(f"{self.name}.echo", adding("3"))
        importlib.util.find_spec(self.name)
        self.assertNotIn(self.name, sys.modules)
        self.assertEqual(importlib.import_module(self.name).alias(), "13")

    def test_a_callback_runs_once_after_a_successful_import(self):
        seen = []
        when_imported(self.name, seen.append)
        self.file.write_text("1 / 0")
        self.assertRaises(ZeroDivisionError, importlib.import_module, self.name)
        self.file.write_text("")
        module = importlib.reload(importlib.import_module(self.name))
        self.assertEqual(seen, [module])

    def test_a_foreign_wrapper_stays_between_handlers(self):
        module = importlib.import_module(self.name)
        intercept((module, "echo"), adding("1"))
        inner = module.echo
        module.echo = functools.wraps(inner)(lambda: inner() + "x")
        intercept((module, "echo"), adding("2"))
        self.assertEqual(module.echo(), "1x2")

    def test_wrappers_keep_signatures_and_can_be_pickled(self):
        for owner, name in (torch, "save"), (os, "stat"), (torch.nn.Linear, "state_dict"):
            signature = inspect.signature(getattr(owner, name))
            self.intercept((owner, name), passing)
            wrapper = getattr(owner, name)
            self.assertEqual(inspect.signature(wrapper), signature)
            self.assertIs(pickle.loads(pickle.dumps(wrapper)), wrapper)
        del torch.nn.Linear.state_dict
        self.assertIs(torch.serialization.save, torch.save)

    def test_a_native_function_does_not_bind_and_stays_in_sets(self):
        self.intercept("os.stat", passing)
        self.assertTrue(type("Files", (), {"stat": os.stat})().stat("/"))
        self.assertIn(os.stat, os.supports_fd)


class MemberTest(Case):
    def test_every_kind_of_member_is_wrapped_only_in_the_given_class(self):
        class Base:
            value = property(lambda self: "p")
            static = staticmethod(lambda: "s")
            named = classmethod(lambda cls: cls.__name__)

            def method(self):
                return "m"

        class Sub(Base):
            pass

        for name in "value", "static", "named", "method":
            for owner, suffix in (Base, "1"), (Sub, "2"), (Sub, "3"):
                intercept((owner, name), adding(suffix))
        results = [f"{x.value} {x.static()} {x.named()} {x.method()}" for x in (Base(), Sub())]
        self.assertEqual(results, ["p1 s1 Base1 m1", "p123 s123 Sub123 m123"])

    def test_an_instance_is_restored_and_can_be_freed(self):
        layer = torch.nn.ReLU()
        hook = intercept((layer, "extra_repr"), adding("1"))
        self.assertEqual((layer.extra_repr(), torch.nn.ReLU().extra_repr()), ("1", ""))
        hook.remove()
        self.assertNotIn("extra_repr", vars(layer))
        intercept((layer, "extra_repr"), passing)
        reference = weakref.ref(layer)
        del layer, hook
        gc.collect()
        self.assertIsNone(reference())

    def test_schedulers_accept_a_step_that_is_wrapped_before_and_after_them(self):
        seen = []
        optimizer = torch.optim.SGD(torch.nn.Linear(1, 1).parameters(), 1)
        intercept((optimizer, "step"), lambda call, which: seen.append(which) or call(which))
        scheduler = torch.optim.lr_scheduler.StepLR(optimizer, 1)
        intercept((optimizer, "step"), lambda call, which: seen.append(which) or call(which))
        with warnings.catch_warnings():
            warnings.simplefilter("error", UserWarning)
            optimizer.step()
            scheduler.step()
        self.assertEqual(seen, [optimizer] * 2)

    def test_a_generator_sees_errors_and_an_interrupt_is_restored(self):
        class Failing:
            def fail(self, text):
                raise RuntimeError(text)

        def around(_, text):
            try:
                yield
            finally:
                seen.append(text)

        seen = []
        patch(Failing, "fail", around)
        self.assertRaises(RuntimeError, Failing().fail, "bad")
        self.assertRaises(KeyboardInterrupt, Failing().fail, "Stopped: ")
        self.assertEqual(seen, ["bad", "Stopped: "])


@unittest.skipUnless(hasattr(torch, "compile"), "needs PyTorch 2")
class CompileTest(Case):
    def setUp(self):
        class Layer(torch.nn.Module):
            def forward(self, x):
                return x.sin()

        torch.compiler.reset()
        self.kind = Layer
        self.graphs = []
        self.traced = []

    def run_compiled(self):
        def backend(graph, _):
            self.graphs.append([n.target for n in graph.graph.nodes if n.op == "call_method"])
            return graph

        layer = self.kind()
        function = torch.compile(lambda x: layer(x.cos()).tan(), backend=backend)
        for _ in range(3):
            function(torch.ones(2))

    def test_a_plain_handler_does_not_break_the_graph(self):
        self.intercept((torch.nn.Module, "__call__"), passing)
        self.intercept((self.kind, "forward"), passing)
        self.run_compiled()
        self.assertEqual(self.graphs, [["cos", "sin", "tan"]])

    def test_patch_hides_only_the_generator(self):
        def around(_, x):
            self.traced.append(torch.compiler.is_compiling())
            yield
            x.exp()

        patch(self.kind, "forward", around)
        self.run_compiled()
        self.assertEqual(self.graphs, [["cos"], ["sin"], ["tan"]])
        self.assertEqual(self.traced, [False] * 3)

    def handle(self, call, layer, x):
        return call(layer, x.exp())

    def test_an_untraced_method_hides_the_function_too(self):
        intercept((self.kind, "forward"), untraced(self.handle))
        self.run_compiled()
        self.assertEqual(self.graphs, [["cos"], ["tan"]])
