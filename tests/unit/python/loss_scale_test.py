"""The loss scale on a CPU. tests/gpu/torch/attach.bats covers GPUs."""

import unittest
from unittest import mock

import torch

from dstrain._ddp import sums
from dstrain._torch import loss_scale, private


@unittest.skipUnless(hasattr(torch.amp, "GradScaler"), "this version's scaler needs a GPU")
class LossScale(unittest.TestCase):
    def setUp(self):
        self.scaler = torch.amp.GradScaler("cpu", init_scale=512)
        self.steps = []
        loss_scale.watch(self.steps.append)
        self.addCleanup(loss_scale.watch)
        self.addCleanup(loss_scale.forget)

    def test_skipped_update_is_reported_with_the_scale_of_its_loss(self):
        weight = torch.ones((), requires_grad=True)
        optimizer = torch.optim.SGD([weight], 1)
        self.scaler.scale(weight * float("inf")).backward()
        self.scaler.step(optimizer=optimizer)
        self.scaler.update()
        self.assertEqual((self.steps, loss_scale.current_scale()), ([optimizer], 512))

    def test_disabled_scaler_has_no_scale(self):
        torch.amp.GradScaler("cpu", enabled=False).scale(torch.ones(()))
        self.assertEqual(loss_scale.current_scale(), 0)

    def test_public_method_replaces_a_missing_private_name(self):
        self.scaler.get_scale = lambda: 64.0
        with mock.patch.object(private, "usable", return_value=False):
            self.scaler.scale(torch.ones(()))
        self.assertEqual(loss_scale.current_scale(), 64)


class Fallback(unittest.TestCase):
    def test_rank_gets_the_mean_gradient_in_its_own_scale(self):
        def allreduce(tensors):  # the other rank's gradient is 3
            done = torch.futures.Future()
            done.set_result([tensors[0].add_(3 / 2)])
            return mock.Mock(get_future=lambda: done)

        group = mock.Mock(size=lambda: 2, allreduce=allreduce)
        reduce = sums.Sums(False).reduce
        with mock.patch.object(loss_scale, "current_scale", return_value=256):
            self.assertEqual(reduce(group, torch.tensor([256.0])).wait(), 2 * 256)
        self.assertEqual(reduce(group, torch.tensor([1.0])).wait(), 2)
