"""Tests how the waits for a script's own collectives are counted."""

import threading
import time
import unittest

import torch

from dstrain._ddp.meter import Meter
from dstrain._group import work
from dstrain._group.usage import Usage


class UsageTest(unittest.TestCase):
    def test_a_collective_once_per_epoch_is_not_reported(self):
        usage = Usage()
        for _ in range(20):
            usage.charge("step", 1, True)
            usage.end_step()
        for _ in range(20):
            usage.charge("evaluation", 9, True)
        usage.end_step()
        self.assertEqual(usage.frequent_waits(), [(20, "step")])

    def test_a_step_includes_its_wait_for_futures(self):
        work.install()
        meter = Meter()
        future = torch.futures.Future()
        threading.Timer(0.01, future.set_result, [1]).start()
        began = time.monotonic()
        self.assertEqual(torch.futures.wait_all([future.then(lambda done: done.wait())]), [1])
        self.assertTrue(0 < meter.take().waited_s < time.monotonic() - began)
        self.assertEqual(meter.take().waited_s, 0)
