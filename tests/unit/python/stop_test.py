"""The agreement on the step of a stop, with threads for ranks and a fake worker."""

import math
import random
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from unittest import mock

import torch

from dstrain._ddp import stop
from dstrain._ddp.status import STOP_PENDING, STOP_SIGNALLED, Status
from dstrain._ddp.stop import Proposal, agree


class Store:
    def __init__(self):
        self.parts = []

    def append(self, key, value):
        self.parts.append((key, value))

    def compare_set(self, key, *_):
        return "".join(value for name, value in self.parts if name == key).encode()


def start(world):
    """Returns the status and the Stop of each rank."""
    store = Store()
    statuses = [Status() for _ in range(world)]
    mails = [SimpleNamespace(rank=rank, hosts=[0] * world, exits={}, lost=set())
             for rank in range(world)]
    with mock.patch.multiple(stop.process_group, mail=lambda: mails.pop(0), store=lambda: store,
                             nccl_devices=tuple):
        return [(status, stop.Stop(status, bool)) for status in statuses]


def request(status, delay_s=0):
    """Acts as the worker does."""
    time.sleep(delay_s)
    status.stop = STOP_PENDING
    while status.defers_stop:
        time.sleep(0.005)
    status.stop = STOP_SIGNALLED


def train(status, stopper, collective):
    steps = 0
    while status.stop != STOP_SIGNALLED:
        collective()
        steps += 1
        stopper.begin_step(steps, torch.device("cpu"))
    return steps


class AgreeTest(unittest.TestCase):
    def test_all_ranks_train_until_the_latest_step(self):
        self.assertEqual(agree([Proposal(0, 0, 7, 1), Proposal(1, 1, 9, 1)], 0), (9, {0, 1}, 3))

    def test_hosts_that_are_far_apart_stop_by_themselves(self):
        proposals = [Proposal(0, 0, 7, 1), Proposal(1, 0, 8, 1), Proposal(2, 2, 90, 1)]
        self.assertEqual(agree(proposals, 0)[:2], (8, {0, 1}))
        self.assertEqual(agree(proposals, 2)[:2], (90, {2}))

    def test_a_long_step_is_not_awaited(self):
        self.assertIsNone(agree([Proposal(0, 0, 7, 60)], 0))


@mock.patch.multiple(stop, LONGEST_S=math.inf, SLACK_S=math.inf, IDLE_S=0.005, POLL_S=0.002)
class StopTest(unittest.TestCase):
    def stop_all(self, collective, seed):
        draws = random.Random(seed)
        ranks = start(3)
        with ThreadPoolExecutor(6) as pool:
            steps = [pool.submit(train, *rank, collective) for rank in ranks]
            for status, _ in ranks:
                pool.submit(request, status, draws.uniform(0, 0.03))
        self.assertEqual(len({future.result() for future in steps}), 1)

    def test_ranks_that_wait_for_each_other_stop_after_the_same_step(self):
        for seed in range(5):
            self.stop_all(threading.Barrier(3, timeout=120).wait, seed)

    def test_independent_ranks_stop_after_the_same_step(self):
        for seed in range(5):
            self.stop_all(lambda: time.sleep(0.001), seed)

    def test_a_rank_that_has_left_is_not_awaited(self):
        (status, _), (other, leaver) = start(2)
        other.stop = STOP_PENDING
        leaver.leave()
        self.assertFalse(status.is_stopping())
        request(status)
        self.assertFalse(status.defers_stop)
