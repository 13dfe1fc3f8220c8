"""Unequal batches with real loaders and losses. Each rank is a thread with a simulated clock."""

import collections
import copy
import importlib.util
import itertools
import json
import os
import pathlib
import runpy
import threading
import types
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import torch
from torch import nn
from torch.utils.data import BatchSampler, DataLoader, DistributedSampler, IterableDataset

from dstrain._ddp import loaders, shares
from dstrain._ddp.loaders import Division, divide
from dstrain._torch import private

TESTS = pathlib.Path(__file__).parents[2]
SCRIPT = runpy.run_path(str(TESTS / "fixtures/scripts/unchanged_shares.py"))
DATA = SCRIPT["data"]
MODEL = nn.Sequential(nn.Linear(5, 16), nn.Tanh(), nn.Linear(16, 7))
torch.set_num_threads(1)


class Rank(threading.local, loaders.Loaders):
    now = 0.0

    def __init__(self):
        loaders.Loaders.__init__(self, lambda: [MODEL])


class Reversed(DistributedSampler):
    def __iter__(self):
        return reversed(list(super().__iter__()))


def plain_loader(rank, world, sampler=DistributedSampler, **options):
    return DataLoader(DATA, 8, sampler=sampler(DATA, world, rank, **options))


def ahead(loader, count):
    pending = collections.deque()
    for batch in loader:
        pending.append(batch)
        if len(pending) > count:
            yield pending.popleft()
    yield from pending


class Case(unittest.TestCase):
    def enter(self, patcher):
        self.addCleanup(patcher.stop)
        return patcher.start()

    def install(self, own):
        def undone(function):
            return lambda *args: self.addCleanup(function(*args).remove)

        with mock.patch.multiple(loaders, patch=undone(loaders.patch),
                                 intercept=undone(loaders.intercept)):
            own.install()
        return own

    def lack(self, feature):
        self.enter(mock.patch.dict(private._problems, {feature: "a name is missing"}))


class DivideTest(unittest.TestCase):
    def test_sizes_keep_the_total_and_the_limits(self):
        for size, speed, limit in itertools.product((1, 2, 5, 32), (0.01, 1, 3, 100), (1, 1.5, 4)):
            sizes = divide((size,) * 3, Division((speed, 1, 2), (limit,) * 3), False)
            self.assertEqual(sum(sizes), 3 * size)
            self.assertLessEqual(max(sizes), limit * size)
            self.assertGreaterEqual(min(sizes), 2 if size > 4 else 1)

    def test_batch_normalisation_gets_two_samples(self):
        self.assertEqual(divide((3, 3), Division((99, 1), (9, 9)), False), (5, 1))
        self.assertEqual(divide((3, 3), Division((99, 1), (9, 9)), True), (4, 2))


class LoadersTest(Case):
    def first_of_two(self):
        own = self.install(Rank())
        own.world = 2
        own.division = Division((3, 1), (2, 2))
        return own

    def assert_parts(self, samplers):
        self.assertEqual(loaders.obstacle_of(samplers[1], 1, 3), "")
        self.assertEqual(list(loaders.all_parts(samplers[1], 3)), list(map(list, zip(*samplers))))

    def test_one_rank_computes_the_batches_of_all(self):
        for trims, drops in itertools.product((False, True), repeat=2):
            samplers = [DistributedSampler(DATA, 3, rank, drop_last=trims) for rank in range(3)]
            self.assert_parts([BatchSampler(sampler, 8, drops) for sampler in samplers])

    @unittest.skipUnless(importlib.util.find_spec("accelerate"), "needs PyTorch with Accelerate")
    def test_accelerate_is_followed_unless_a_name_is_missing(self):
        from accelerate.data_loader import BatchSamplerShard, SkipBatchSampler

        shards = [BatchSamplerShard(BatchSampler(range(99), 8, False), 3, i) for i in range(3)]
        self.assert_parts(shards)
        self.assert_parts([SkipBatchSampler(shard, 2) for shard in shards])
        self.lack("accelerate_loaders")
        self.assertEqual(loaders.obstacle_of(shards[1], 1, 3), "a name is missing")

    def test_other_loaders_keep_their_batches_and_name_the_reason(self):
        class Stream(IterableDataset):
            def __iter__(self):
                return iter(DATA)

        stateful = plain_loader(0, 2)
        stateful.state_dict = dict
        own = self.first_of_two()
        for reason, loader in {"IterableDataset": DataLoader(Stream(), 8),
                               "SequentialSampler": DataLoader(DATA, 8),
                               "not for all ranks": plain_loader(0, 1),
                               "state of its own": stateful}.items():
            own.begin_pass(next(iter(loader)))
            self.assertIn(reason, own.problem)
            self.assertEqual(own.taken[-1], (8, 8))

    def test_an_evaluation_is_not_divided(self):
        self.first_of_two()
        self.assertEqual(len(next(iter(plain_loader(0, 2)))[0]), 12)
        with torch.no_grad():
            self.assertEqual(len(next(iter(plain_loader(0, 2)))[0]), 8)

    def test_skipped_and_repeated_batches_are_not_counted(self):
        own = self.first_of_two()
        first, *_, last = plain_loader(0, 2)
        for batch in first, last, last:
            own.begin_pass({"inputs": batch})
        self.assertEqual(own.taken, [(12, 4), (6, 2)])

    def test_a_missing_name_leaves_the_loader_alone_but_samples_are_counted(self):
        self.lack("loaders")
        own = self.first_of_two()
        own.begin_pass(next(iter(plain_loader(0, 2))))
        self.assertEqual((own.problem, own.taken), ("a name is missing", [(8, 8)]))


class SharesTest(Case):
    def setUp(self):
        self.own = self.install(Rank())
        self.warn = self.enter(mock.patch.object(shares, "warn"))
        self.enter(mock.patch.multiple(shares, inform=mock.DEFAULT, gather_values=self.gather,
                                       time=types.SimpleNamespace(monotonic=lambda: self.own.now)))

    def gather(self, _, value):
        self.values[self.own.rank] = json.loads(json.dumps(value))
        self.barrier.wait()
        values = list(self.values)
        self.barrier.wait()
        return values

    def run_rank(self, rank, kind, loader):
        """Returns each step's batch size and gradient. Rank 0 is three times as fast."""
        self.own.rank = rank
        self.own.world = len(self.values)
        divider = shares.Shares(self.own) if "DSTRAIN_SHARES" in os.environ else mock.Mock()
        model = copy.deepcopy(MODEL)
        steps = []
        for batch in loader(rank, self.own.world):
            self.own.begin_pass(batch)
            divider.before_forward(torch.device("cpu"))
            loss = SCRIPT["loss_of"](kind, model, *batch)
            self.own.now += len(batch[0]) * (3 if rank else 1)
            divider.before_backward(loss)
            steps.append((len(batch[0]), torch.autograd.grad(loss, model[0].weight)[0]))
            divider.end_step(0.0, "", True)
            self.own.taken.clear()
        return steps

    def run_ranks(self, kind, loader, world):
        self.values = [None] * world
        self.barrier = threading.Barrier(world, timeout=60)
        with ThreadPoolExecutor(world, initializer=self.barrier.wait) as pool:
            ranks = list(pool.map(lambda rank: self.run_rank(rank, kind, loader), range(world)))
        return [size for size, _ in ranks[0]], [sum(g for _, g in step) for step in zip(*ranks)]

    def train(self, setting, kind="mean", loader=plain_loader, world=2):
        """Returns the batch sizes of rank 0, if the gradients are those of equal batches."""
        with mock.patch.dict(os.environ, DSTRAIN_SHARES=setting):
            sizes, gradients = self.run_ranks(kind, loader, world)
        torch.testing.assert_close(gradients, self.run_ranks(kind, loader, world)[1])
        return sizes

    def assert_equal_batches(self, sizes, reason):
        self.assertEqual(sizes, [8] * 12 + [4])
        self.assertRegex(self.warn.call_args[0][0], f"take equal batches, because .*{reason}")
        self.warn.reset_mock()

    def test_given_shares_keep_the_gradient_of_each_known_loss(self):
        for kind in "mean", "tokens", "transposed", "classes", "mask", "terms", "columns", "empty":
            with self.subTest(kind):
                self.assertEqual(self.train("given 2 3 2 1", kind, world=3), [12] * 8 + [5])
        self.warn.assert_not_called()

    def test_a_share_is_limited(self):
        self.assertEqual(self.train("given 1.25 7 1")[0], 10)
        self.assertIn("no rank takes more than 1.25 times", self.warn.call_args[0][0])

    def test_measured_shares_begin_after_the_batches_that_any_rank_has_loaded(self):
        sizes = self.train("measured 2", "tokens",
                           lambda rank, world: ahead(plain_loader(rank, world), 2 * rank))
        self.assertEqual(sizes, [8] * 5 + [12] * 7 + [6])

    def test_an_unknown_sampler_keeps_equal_batches(self):
        sizes = self.train("given 2 7 1", loader=lambda *at: plain_loader(*at, Reversed))
        self.assert_equal_batches(sizes, "does not know the script's sampler, Reversed")

    def test_samplers_with_different_seeds_keep_equal_batches(self):
        sizes = self.train("measured 2", loader=lambda i, world: plain_loader(i, world, seed=i))
        self.assert_equal_batches(sizes, "give them one seed")

    def test_an_unknown_loss_keeps_equal_batches(self):
        for kind in "summed", "stacked":
            self.assert_equal_batches(self.train("measured 2", kind), "already a sum over the")
        self.assert_equal_batches(self.train("measured 2", "root"), "ends in SqrtBackward0")

    def test_a_missing_name_of_autograd_keeps_even_the_first_batch_equal(self):
        self.lack("loss_terms")
        for setting in "given 2 7 1", "measured 2":
            self.assert_equal_batches(self.train(setting, "tokens"), "a name is missing")
