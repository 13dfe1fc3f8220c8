"""Decisions of the process group that need no ranks."""

import pathlib
import tempfile
import threading
import unittest
from datetime import timedelta
from types import SimpleNamespace

import torch

from dstrain._group.communicator import Communicator, abort_all
from dstrain._group.messages import Progress, Sequencer
from dstrain._group.script import ALONE_STEPS, METRICS, Updates
from dstrain._group.variables import uses_group


class UpdatesTest(unittest.TestCase):
    def train(self, steps, elements, world=2, method="allreduce"):
        """Exchanges elements(step) of 1,000 parameters in each step, and returns the problem."""
        weight = torch.ones(1000)
        weight.grad = torch.ones(1000)
        updates = Updates(world)
        updates.note_collective("broadcast", 1000)
        for step in range(steps):
            updates.note_collective(method, elements(step))
            updates.note_update(SimpleNamespace(param_groups=[{"params": [weight]}]))
        return updates.problem()

    def test_initial_weights_and_metrics_do_not_synchronise(self):
        self.assertIn("the 2 ranks trained independently", self.train(9, lambda _: METRICS))

    def test_a_long_run_fails_before_it_ends(self):
        self.assertRaisesRegex(RuntimeError, "independently", self.train, ALONE_STEPS + 1,
                               lambda _: 0)

    def test_one_average_compressed_gradients_or_a_message_synchronise(self):
        self.assertEqual(self.train(9, lambda step: 100 if step == 8 else 0), "")
        self.assertEqual(self.train(9, lambda _: METRICS + 1), "")
        self.assertEqual(self.train(9, lambda _: 1, method="send"), "")

    def test_one_rank_or_no_update_needs_no_exchange(self):
        self.assertEqual(self.train(9, lambda _: 0, world=1), "")
        self.assertEqual(self.train(0, lambda _: 0), "")


class VariablesTest(unittest.TestCase):
    def test_only_a_call_in_the_script_or_its_modules_counts(self):
        with tempfile.TemporaryDirectory() as directory:
            script = pathlib.Path(directory, "train.py")
            script.with_name("ranks.py").write_text("from dstrain import init_process_group")
            for source, expected in [
                ("import dstrain as d\nd.init_process_group()", True),
                ("import os, ranks", True),
                ("import dstrain  # not dstrain.init_process_group()", False),
                ("import dstrain, ranks\ndstrain.attach()", False),
                ("import train\ndist.init_process_group()", False),
            ]:
                script.write_text(source)
                self.assertEqual(uses_group(str(script)), expected, source)


class SequencerTest(unittest.TestCase):
    def setUp(self):
        self.mail = SimpleNamespace(rank=0, exiting=False, lost=set(), exits={}, progress={},
                                    post=lambda *_: None, count=lambda *_, **__: None)
        self.sequencer = Sequencer(self.mail, 7, [0, 1, 2, 3])
        self.sequencer.begin("barrier", 0)

    def fails(self, pattern):
        self.assertRaisesRegex(RuntimeError, pattern, self.sequencer.tick)

    def test_a_timeout_names_neither_waiting_nor_lost_ranks(self):
        self.mail.progress[7, 1] = Progress({1: "barrier"}, False)
        self.mail.lost.add(3)
        self.fails("has passed; rank 2 may not have called it")

    def test_another_collective_is_named(self):
        self.mail.progress[7, 2] = Progress({1: "all_gather"}, False)
        self.fails("rank 2 called all_gather instead")

    def test_a_rank_may_close_the_group_only_after_its_call(self):
        self.mail.progress[7, 1] = Progress({1: "barrier"}, True)
        self.mail.progress[7, 2] = Progress({}, True)
        self.fails("rank 2 has closed the process group")

    def test_an_abort_does_not_wait_for_the_timeout(self):
        self.sequencer.begin("barrier", 600)
        self.sequencer.tick()
        self.sequencer.problem = "aborted"
        self.fails("aborted")


class CommunicatorTest(unittest.TestCase):
    def test_aborts_may_wait_for_each_other(self):
        together = threading.Barrier(3, timeout=60)
        abort_all(Communicator(SimpleNamespace(abort=together.wait)) for _ in range(3))

    def test_a_timeout_stays_above_its_minimum(self):
        limits = []
        communicator = Communicator(SimpleNamespace(set_timeout=limits.append), timedelta(7))
        for days in 1, 9:
            communicator.set_timeout(timedelta(days))
        self.assertEqual(limits, [timedelta(7), timedelta(9)])
