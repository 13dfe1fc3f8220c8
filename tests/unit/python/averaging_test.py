"""The trial of optimizers, and the ranks' agreement on loaded weights."""

import copy
import unittest
from concurrent.futures import ThreadPoolExecutor

import torch

from dstrain._ddp.loads import Loads
from dstrain._group.messages import Mail
from dstrain._group.usage import usage
from dstrain._torch.optimizer_trial import keeps_average


class Custom(torch.optim.Optimizer):
    __module__ = "library"

    def __init__(self, weights, kind):
        super().__init__(weights, {"lr": 0.1, "k": 0})
        self.kind = kind
        self.model = weights

    @torch.no_grad()
    def step(self):
        group = self.param_groups[0]
        group["k"] += 1
        for weight in self.model if self.kind == "reaches" else group["params"]:
            change = group["lr"] * weight.grad.sign()
            if self.kind in ("master", "free", "anchored"):
                own = self.state[weight].setdefault("own", weight.clone())
                weight.lerp_(own, {"master": 1, "free": 1 / group["k"], "anchored": 0}[self.kind])
                own -= change
            if self.kind == "gathers":
                usage.note("allgather", [weight])
            weight.sub_(change)


class Trial(unittest.TestCase):
    def test_classifies_optimizers_without_changing_the_training(self):
        for kind, expected in {"sign": True, "master": False, "free": False, "gathers": False,
                               "anchored": None, "reaches": None}.items():
            with self.subTest(kind):
                weight = torch.ones(3, 3, requires_grad=True)
                weight.grad = torch.ones(3, 3)
                optimizer = Custom([weight], kind)
                optimizer.param_groups[0]["k"] = 10000  # as after a resume
                state, random = copy.deepcopy(optimizer.state_dict()), torch.get_rng_state()
                self.assertIs(keeps_average(optimizer, weight.device), expected)
                self.assertEqual(optimizer.state_dict(), state)
                self.assertTrue(torch.get_rng_state().equal(random) and weight.eq(1).all())


class Agreement(unittest.TestCase):
    def setUp(self):
        self.sent = []
        self.network = ThreadPoolExecutor(1)
        self.mails = [self.mail(rank) for rank in range(3)]
        self.ranks = [Loads(mail, range(3), lambda: False) for mail in self.mails]

    def mail(self, rank):
        def post(peer, kind, *fields):
            self.sent.append(self.network.submit(self.mails[peer].listeners[kind], rank, *fields))

        mail = object.__new__(Mail)  # without a worker
        vars(mail).update(rank=rank, listeners={}, exits={}, lost=set(), post=post)
        return mail

    def agree(self, step, *loaded):
        with ThreadPoolExecutor(3) as threads:
            return set(threads.map(lambda rank, own: rank.agree(step, own), self.ranks, loaded))

    def test_a_step_without_loads_sends_nothing(self):
        self.assertEqual((self.agree(0, False, False, False), self.sent), ({False}, []))

    def test_a_reset_needs_all_ranks(self):
        self.assertEqual(self.agree(0, True, True, False), {False})
        self.assertEqual(self.agree(1, True, True, True), {True})

    def test_a_rank_that_is_ahead_replies(self):
        self.ranks[2].agree(5, False)
        self.assertEqual(self.agree(3, True, True), {False})

    def test_no_rank_waits_for_one_that_has_exited(self):
        self.mails[0].exits[2] = 0
        self.assertEqual(self.agree(0, True), {False})
