"""The detection of an unchanged script's steps."""

import unittest

from dstrain._ddp.steps import Steps

FIRST, SECOND = 1, 2  # optimizers


class StepsTest(unittest.TestCase):
    def setUp(self):
        self.steps = Steps()

    def backward(self, retains_graph=False):
        with self.steps.backward(retains_graph) as trains:
            return trains

    def test_a_backward_pass_trains_only_after_a_forward_pass(self):
        self.assertFalse(self.backward())
        self.steps.forwarded = True
        self.assertEqual([self.backward(), self.backward()], [True, False])

    def test_a_retained_graph_allows_further_passes_until_the_step_ends(self):
        self.steps.forwarded = True
        self.assertEqual([self.backward(True), self.backward(True)], [True, True])
        self.steps.close()
        self.assertFalse(self.backward())

    def test_activation_checkpointing_is_part_of_the_outer_pass(self):
        self.steps.forwarded = True
        with self.steps.backward(True):
            self.assertFalse(self.backward())
        self.assertTrue(self.backward())

    def test_an_exception_ends_the_passes(self):
        with self.assertRaises(KeyboardInterrupt), self.steps.forward(), self.steps.backward(False):
            raise KeyboardInterrupt
        self.assertEqual((self.steps.forwards, self.steps.backwards), (0, 0))

    def test_alternating_optimizers_count_as_one_step(self):
        for optimizer in [FIRST, SECOND] * 4:
            if self.steps.update(optimizer):
                self.steps.count += 1
        self.assertEqual(self.steps.count, 4)

    def test_an_exchanged_step_ends_with_its_last_optimizer(self):
        for _ in range(2):
            self.steps.open()
            self.assertFalse(self.steps.update_open(FIRST, {10}, [{11}]))
            self.assertTrue(self.steps.update_open(SECOND, {11}, [{10}]))
            self.steps.close()

    def test_an_unused_optimizer_of_the_same_weights_is_not_awaited(self):
        self.steps.open()
        self.assertTrue(self.steps.update_open(FIRST, {10, 11}, [{10}]))

    def test_updates_of_other_models_or_without_gradients_end_no_step(self):
        self.assertFalse(self.steps.update_open(FIRST, {10}, []))
        self.steps.open()
        self.assertFalse(self.steps.update_open(SECOND, set(), []))
