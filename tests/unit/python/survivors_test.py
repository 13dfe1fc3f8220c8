"""The collectives, files and meetings of the ranks that remain after a loss."""

import types
import unittest
from unittest import mock

import torch
import torch.distributed as dist

from dstrain._ddp.meeting import Meeting
from dstrain._files.writers import Writers
from dstrain._group.messages import Mail
from dstrain._group.survivors import Gap, Survivors, gap_of
from dstrain._group.usage import usage

ONE, VECTOR = [torch.zeros(1)], [torch.zeros(3)]


class SurvivorsTest(unittest.TestCase):
    def setUp(self):
        patcher = mock.patch.dict(vars(usage), vars(type(usage)()))
        patcher.start()
        self.addCleanup(patcher.stop)
        self.lost = set()
        self.mails = [self.mail(rank) for rank in range(3)]

    def mail(self, rank):
        def post(peer, kind, *fields):
            self.mails[peer].listeners[kind](rank, *fields)

        mail = object.__new__(Mail)  # without a worker
        vars(mail).update(rank=rank, hosts=[0, 1, 2], lost=self.lost, exits={}, listeners={},
                          post=post)
        return mail

    def gather(self, gap):
        plain = types.SimpleNamespace(ranks=[0, 1, 2])
        outputs = [[torch.tensor([value])] for value in (2, -1, 6)]
        with Survivors(plain, [0, 1, 2], {(0, 1, 2): {1}}, gap).gathering(outputs):
            pass
        return [int(part) for part, in outputs]

    def test_only_gradients_and_single_values_of_training_are_reduced(self):
        self.assertIs(gap_of("all_reduce", ONE, []), Gap.MEAN)
        self.assertIs(gap_of("all_reduce", VECTOR, []), Gap.FATAL)
        for state in "infers", "evaluates", "updating":
            with mock.patch.object(usage, state, True):
                self.assertIs(gap_of("all_reduce", ONE, []), Gap.FATAL)
        usage.in_backward = True
        self.assertIs(gap_of("all_reduce", VECTOR, []), Gap.INTERNAL)

    def test_a_gather_of_the_script_is_refused(self):
        for part in ONE, VECTOR:
            gap = gap_of("all_gather", part * 3, part)
            self.assertRaisesRegex(RuntimeError, "lost rank 1", self.gather, gap)
        self.assertTrue(usage.refused)

    def test_a_trainer_gets_the_means_and_totals_of_the_remaining_ranks(self):
        def gap_in(method):
            code = compile("gap_of('all_gather', ONE * 3, ONE)", "/transformers/trainer.py", "eval")
            return types.FunctionType(code.replace(co_name=method), globals())()

        self.assertEqual(self.gather(gap_in("_get_num_items_in_batch")), [2, 4, 6])
        self.assertEqual(self.gather(gap_in("store_flos")), [2, 0, 6])
        self.assertIs(gap_in("evaluation_loop"), Gap.FATAL)

    def test_files_of_other_ranks_are_unreadable_after_a_loss(self):
        first, second, third = map(Writers, self.mails)
        first.resolve("saved/model.pt", "save")
        third.resolve("parts/2.json", "append")
        first.resolve("parts/2.json", "read")
        third.resolve("saved/rng_state_2.pth", "save")
        self.lost.add(2)
        first.resolve("saved", "list")
        first.resolve("parts", "read")  # as shutil.rmtree does
        second.resolve("saved/model.pt", "load")
        self.assertRaisesRegex(RuntimeError, "parts/2.json", first.resolve, "parts/2.json", "read")
        self.assertRaisesRegex(RuntimeError, "lost rank 2", first.resolve, "parts", "scan")

    def test_ranks_meet_after_the_step_of_the_furthest(self):
        store = dist.HashStore()
        behind, ahead = (Meeting(mail, store) for mail in self.mails[:2])
        self.assertEqual([ahead.is_due(False) for _ in range(2)], [False] * 2)
        self.lost.add(2)
        self.assertEqual([behind.is_due(True) for _ in range(3)], [False, False, True])
        self.assertTrue(ahead.is_due(False))  # although it has not noticed the loss
        self.assertFalse(ahead.is_due(False) or behind.is_due(False))

    def test_no_rank_waits_for_a_script_that_has_ended(self):
        meeting = Meeting(self.mails[0], dist.HashStore())
        self.mails[0].post = mock.Mock()
        self.mails[0].exits[1] = 0.0
        self.lost.add(2)
        self.assertFalse(meeting.is_due(True))
