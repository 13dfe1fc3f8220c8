"""The decisions of rank 0 under on_failure: continue."""

import io
import json
import os
import types
import unittest
from unittest import mock

import torch

from dstrain._ddp import recovery, view
from dstrain._group.usage import Usage


class RecoveryTest(unittest.TestCase):
    def enter(self, patcher):
        self.addCleanup(patcher.stop)
        return patcher.start()

    def setUp(self):
        self.model = torch.nn.Linear(2, 2)
        self.optimizer = torch.optim.Adam(self.model.parameters())
        self.model(torch.ones(2)).sum().backward()
        self.others = []  # their replies to a gather
        group = self.enter(mock.patch.object(recovery, "process_group"))
        group.gather_values = lambda _, own: json.loads(json.dumps([own, *self.others]))
        group.mail().hosts = ["a", "a", "b"]
        self.enter(mock.patch.object(recovery, "_paths"))
        intercept = view.intercept
        self.enter(mock.patch.object(view, "intercept",
                                     lambda *at: self.addCleanup(intercept(*at).remove)))
        self.inform = self.enter(mock.patch.object(recovery, "inform"))
        self.warn = self.enter(mock.patch.object(recovery, "warn"))
        self.usage = self.enter(mock.patch.object(recovery, "usage", Usage()))

    def start(self, restarts=0, mode=""):
        self.enter(mock.patch.dict(os.environ, DSTRAIN_CONTINUES=mode, RANK="0",
                                   TORCHELASTIC_RESTART_COUNT=str(restarts)))
        own = recovery.Recovery()
        patch = recovery.patch
        with mock.patch.object(recovery, "patch", lambda *at: self.addCleanup(patch(*at).remove)):
            own.install()
        return own

    def obstacle(self, ranks=(0, 2), joins=False):
        replica = types.SimpleNamespace(weights=self.model.named_parameters, joins=lambda: joins,
                                        group=types.SimpleNamespace(ranks=ranks))
        return recovery.find_obstacle([replica], [self.optimizer])

    def test_a_script_that_ignores_its_checkpoint_must_not_train(self):
        stored = self.optimizer.state_dict()
        own = self.start(1, "restore")
        self.optimizer.load_state_dict(self.optimizer.state_dict())  # as Accelerate does
        self.assertRaisesRegex(RuntimeError, "has not loaded it", own.begin, [self.optimizer])
        self.optimizer.load_state_dict(stored)
        own.begin([self.optimizer])

    def test_all_remaining_ranks_must_have_loaded_the_same_step(self):
        own = self.start(1)
        self.optimizer.step()
        self.others = [None, ((True, 1), False)]
        own.begin([self.optimizer])
        self.optimizer.step()
        self.assertRaisesRegex(RuntimeError, "ranks 0 and 2", own.begin, [self.optimizer])

    def test_a_fresh_rank_0_must_not_replace_loaded_weights(self):
        own = self.start(1)
        self.others = [((False, None), False), ((False, None), True)]
        self.assertRaisesRegex(RuntimeError, "ranks 0 and 2", own.begin, [])
        self.model.load_state_dict(self.model.state_dict())
        own.begin([])

    def test_only_a_save_with_the_optimizer_is_a_checkpoint(self):
        own = self.start()
        own.begin([])
        self.usage.lost = {1}
        for saved in self.model, self.optimizer, self.model:
            self.inform.reset_mock()
            torch.save(saved.state_dict(), io.BytesIO())
            own.end_step([(6, 2), (4, 4)])
            self.inform.assert_any_call(skipped=6, checkpointed=saved is self.optimizer)

    def test_an_evaluation_lasts_until_the_next_step(self):
        own = self.start()
        self.model(torch.ones(2))
        self.assertFalse(self.usage.infers)
        with torch.no_grad():
            self.model(torch.ones(2))
        self.assertTrue(self.usage.infers)
        own.end_step([])
        self.assertFalse(self.usage.infers)

    def test_state_that_not_every_host_has_is_an_obstacle(self):
        self.assertEqual(self.obstacle(), "")
        self.assertIn("not every host", self.obstacle(ranks=(0, 1)))
        self.assertIn("join", self.obstacle(joins=True))
        self.optimizer = type("Subclass", (type("ZeroRedundancyOptimizer", (), {}),), {})()
        self.assertIn("its own shard", self.obstacle())

    def test_an_obstacle_is_reported_once(self):
        own = self.start()
        for _ in range(2):
            own.check([], [self.optimizer], "")
        self.inform.assert_called_once_with(survives=False)
        self.warn.assert_called_once()
