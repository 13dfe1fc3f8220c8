"""Unequal batches with real models and losses. Each rank is a thread with a simulated clock."""

import collections
import copy
import itertools
import json
import os
import threading
import types
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import torch
from torch import nn
from torch.nn.functional import cross_entropy

from dstrain._ddp import lender, loaders, rows, samples, shares, trial
from dstrain._ddp.rows import Division, divide
from dstrain._torch import private

torch.set_num_threads(1)


class Own(threading.local):
    now = waited = blocked_s = bytes = computed = 0
    in_backward = False

    def spend(self, count):
        self.computed += count
        self.now += count * self.cost


own = Own()
spend = own.spend  # a model that named `own` would have a changing state
read, write = own.__getattribute__, own.__setattr__
options = threading.local()


class Threads(rows.Peers):
    """One rank runs at a time, because they share the generators and PyTorch's functions."""

    def __init__(self, rank, shared):
        super().__init__(rank)
        self.shared = shared

    def swap(self, value):
        shared = self.shared
        shared.values[self.rank] = value
        shared.turn.release()
        try:
            shared.barrier.wait()
            values = list(shared.values)
            shared.barrier.wait()
        finally:
            shared.turn.acquire()
        return values

    def gather(self, value):
        return json.loads(json.dumps(self.swap(value)))

    def exchange(self, outputs, inputs):
        for part, sent in zip(outputs, self.swap(copy.deepcopy(inputs))):
            for output, tensor in zip(part, sent[self.rank]):
                output.copy_(tensor)


class Body(nn.Module):
    def __init__(self, inner):
        super().__init__()
        self.first, self.inner, self.last = nn.Linear(5, 7), inner, nn.Linear(7, 7)

    def forward(self, x):
        spend(len(x))
        return self.last(self.inner(self.first(x)))


class Model(nn.Module):
    def __init__(self, inner=torch.tanh, head=lambda out, y: out):
        super().__init__()
        self.body, self.head, self.scale = Body(inner), head, nn.Parameter(torch.ones(40))

    def forward(self, x, y):
        return self.head(self.body(x) * self.scale.mean(), y)


def tokens(out, y):
    return cross_entropy(out.flatten(0, 1), y.flatten())


def returned(out, _):
    return out


class DivideTest(unittest.TestCase):
    def test_sizes_keep_the_total_and_the_limits(self):
        for size, speed, limit in itertools.product((1, 2, 5, 32), (0.01, 1, 3, 100), (1, 1.5, 4)):
            sizes = divide((size,) * 3, Division((speed, 1, 2), (limit,) * 3))
            self.assertEqual(sum(sizes), 3 * size)
            self.assertLessEqual(max(sizes), limit * size)
            self.assertGreaterEqual(min(sizes), 2 if size > 4 else 1)

    def test_ranks_with_one_seed_stay_in_step_despite_dropout(self):
        def draws(count):
            torch.manual_seed(0)
            for _ in range(2):
                with trial.separate_draws(torch.device("cpu")):
                    yield torch.rand(count)[0].item()
            yield torch.rand(1).item()

        self.assertEqual(list(draws(2)), list(draws(9)))
        self.assertEqual(len(set(draws(2))), 3)


class SharesTest(unittest.TestCase):
    def enter(self, patcher):
        self.addCleanup(patcher.stop)
        return patcher.start()

    def setUp(self):
        self.warn = self.enter(mock.patch.object(shares, "warn"))
        self.inform = self.enter(mock.patch.object(shares, "inform"))
        self.enter(mock.patch.object(shares, "process_group")).mail().hosts = [0, 1, 2]
        self.compiled = self.enter(mock.patch.object(shares, "_is_compiled", return_value=False))
        self.enter(mock.patch.object(trial, "usage", own))
        for module in shares, lender:
            clock = types.SimpleNamespace(monotonic=lambda: own.now)
            self.enter(mock.patch.object(module, "time", clock))
        self.costs = 1, 2, 2  # of a row's forward pass on each rank
        self.link_s = 0  # added to a divided step
        self.steps = 5
        self.passes = 1
        self.before = lambda model, step: None  # each pass
        self.lr = lambda step: 0.1

    def batch(self, step):
        """Each rank pads to its own length. The last rows have no labels."""
        generator = torch.Generator().manual_seed(3 * step + own.rank)
        y = torch.randint(-3, 7, (8, 3 + own.rank), generator=generator)
        y[-2:] = -1
        return torch.randn(*y.shape, 5, generator=generator), y.masked_fill(y < 0, -100)

    def run_rank(self, peers, model, loss_of):
        """Yields the computed rows, the loss and the gradient of each step."""
        own.rank, own.cost = peers.rank, self.costs[peers.rank]
        replica = mock.Mock(module=model, device=torch.device("cpu"), obstacles=lambda _: {},
                            joins=bool)
        divider = (shares.Shares(replica, peers) if "DSTRAIN_SHARES" in os.environ
                   else mock.MagicMock())
        for step in range(self.steps):
            own.computed = 0
            model.zero_grad()
            for _ in range(self.passes):
                self.before(model, step)
                x, y = self.batch(step)
                with divider.forward((x, y), True):
                    out = model(x, y=y)
                loss = loss_of(out, y)
                with divider.backward(loss):
                    own.in_backward = True
                    loss.backward()
                    own.in_backward = False
            own.now += 2 * own.computed * own.cost + (self.link_s if own.computed != 8 else 0)
            end = max(peers.gather(own.now))
            own.waited += end - own.now
            own.now = end
            divider.end_step(own.waited, self.lr(step), "", True)
            yield own.computed, loss.detach(), model.body.first.weight.grad.clone()

    def run_ranks(self, model, loss_of):
        def run(rank):
            with shared.turn:
                return list(self.run_rank(Threads(rank, shared), copy.deepcopy(model), loss_of))

        shared = types.SimpleNamespace(values=[None] * 3, turn=threading.Lock(),
                                       barrier=threading.Barrier(3, timeout=60))
        with ThreadPoolExecutor(3, initializer=shared.barrier.wait) as pool:
            steps = [list(zip(*step)) for step in zip(*pool.map(run, range(3)))]
        return [step[0][0] for step in steps], [(losses, sum(parts)) for _, losses, parts in steps]

    def train(self, model, loss_of=tokens, setting="given 2 2 1 1", is_random=False):
        """Returns the rows of rank 0, if all losses and gradients are those of equal batches."""
        self.warn.reset_mock()
        with mock.patch.dict(os.environ, DSTRAIN_SHARES=setting):
            sizes, results = self.run_ranks(model, loss_of)
        if not is_random:
            torch.testing.assert_close(results, self.run_ranks(model, loss_of)[1])
        return sizes

    def assert_refused(self, sizes, reason):
        self.assertEqual(sizes[-1], 8 * self.passes)
        self.warn.assert_called_once()
        self.assertRegex(self.warn.call_args[0][0], f"take equal batches, because .*{reason}")

    def test_any_loss_is_exact_in_the_script_and_in_the_model(self):
        losses = {
            "tokens": tokens,
            "mean": lambda out, y: out.square().mean(),
            "scaled": lambda out, y: tokens(out, y) * len(y) / 64,
            "weights": lambda out, y: (out[..., 0] * y.abs() / y.abs().sum()).sum(),
            "views": lambda out, y: cross_entropy(out[:, 0] @ out[:, 1].T, torch.arange(len(y))),
            "hardest": lambda out, y: out.flatten().topk(20).values.mean(),
        }
        for name, loss in losses.items():
            with self.subTest(name):
                self.assertEqual(self.train(Model(), loss), [8, 8, 24, 12, 12])
                self.assertEqual(self.train(Model(head=loss), returned)[-1], 12)

    def test_a_rank_lends_to_several_and_outputs_may_be_nested_or_unused(self):
        model = Model(head=lambda out, y: {"a": (out, None, out.argmax(2)), "b": tokens(out, y)})
        self.assertEqual(self.train(model, lambda out, _: out["b"], "given 2 2 5 5")[-1], 4)

    def test_a_model_that_mixes_samples_is_refused(self):
        def gradient_only(x):
            return x.detach() + (x - x.detach()).mean(0)

        for inner in lambda x: x - x.mean(0), lambda x: x + read("rank"), gradient_only:
            self.assert_refused(self.train(Model(inner)), "depends on the other samples")
        self.assert_refused(self.train(Model(lambda x: x + torch.ones(8, 1, 1))), "fails on a part")

    def test_a_model_with_side_effects_is_never_called_again(self):
        def stash(x):
            write("extra", x.mean().square())
            return x

        hooked = nn.Tanh()
        hooked.register_forward_hook(lambda *_: None)
        norm = nn.Sequential(nn.Flatten(0, 1), nn.BatchNorm1d(7), nn.Unflatten(0, (8, -1)))
        for inner, reason in (stash, "not return"), (hooked, "hooks"), (norm, "model's state"):
            sizes = self.train(Model(inner), lambda *at: tokens(*at) + getattr(own, "extra", 0))
            self.assert_refused(sizes, reason)
            self.assertEqual(set(sizes), {8})

    def test_dropout_passes_but_other_noise_does_not(self):
        self.assertEqual(self.train(Model(nn.Dropout()), is_random=True)[-1], 12)
        noisy = Model(lambda x: x.flip(0) if torch.rand(1) < 1e-9 else x)
        self.assert_refused(self.train(noisy), "random numbers")

    def test_accumulation_passes_unless_the_script_uses_its_own_gradients(self):
        self.passes = 2
        self.assertEqual(self.train(Model())[-1], 24)
        self.before = lambda model, _: nn.utils.clip_grad_norm_(model.parameters(), 0.01)
        self.assert_refused(self.train(Model()), "own gradients")

    def test_a_changed_model_is_not_divided_before_another_trial(self):
        def change(model, step):
            if step == 4:
                model.body.inner = inner

        self.before = change
        self.steps = 19
        inner = torch.sin
        self.assertEqual(self.train(Model())[3:], [12] + [8] * 12 + [24, 12, 12])
        inner = nn.Softmax(0)
        self.assert_refused(self.train(Model()), "other samples")

    def test_a_setting_of_one_rank_applies_to_all_of_its_rows(self):
        class Scale(nn.Module):
            def __init__(self):
                super().__init__()
                self.tensor, self.config = torch.ones(1), types.SimpleNamespace(scale=1)
                self.register_buffer("buffer", torch.ones(1))

            def forward(self, x):
                return x * self.tensor * self.buffer * self.config.scale * options.scale

        def change(model, step):
            value = [1 + own.rank * (step == at) for at in range(4, 8)]
            model.body.inner.config.scale, options.scale = value[:2]
            model.body.inner.buffer.fill_(value[2])
            if step == 7:
                model.body.inner.tensor.fill_(value[3])

        self.before = change
        self.steps = 8
        self.assertEqual(self.train(Model(Scale()))[3:], [12, 8, 8, 8, 8])

    def test_a_branch_on_one_sample_applies_to_the_whole_batch(self):
        def with_outlier(step, batch=self.batch):
            x, y = batch(step)
            x[-1] *= 1000 if step == 3 else 1
            return x, y

        self.batch = with_outlier
        self.assertEqual(self.train(Model(lambda x: x / 255 if x.max() > 50 else x))[3:], [12, 12])

    def test_unequal_learning_rates_end_the_shares_at_once(self):
        self.lr = lambda step: own.rank if step == 3 else 0.1
        self.assert_refused(self.train(Model()), "learning rates")

    def test_a_share_is_limited(self):
        self.assertEqual(self.train(Model(), setting="given 1.25 7 1 1")[-1], 10)
        self.assertIn("no rank takes more than 1.25 times", self.warn.call_args[0][0])

    def test_compilation_and_missing_names_keep_equal_batches(self):
        self.compiled.return_value = True
        self.assert_refused(self.train(Model()), "torch.compile")
        self.enter(mock.patch.dict(private._problems, shares="a name is missing"))
        self.assert_refused(self.train(Model()), "a name is missing")

    def test_auto_divides_only_while_that_is_faster(self):
        self.steps = 33
        self.assertEqual(self.train(Model(), setting="auto 2"), [8] * 4 + [24] + [12] * 28)
        self.inform.assert_called_once_with(shares=(12, 6, 6))
        self.link_s = 20
        self.steps = 48
        self.assertEqual(self.train(Model(), setting="auto 2")[14:],
                         [12] + [8] * 9 + [24] + [12] * 22 + [8])
        self.assertIn("were not faster", str(self.inform.call_args_list))
        self.warn.assert_not_called()
        self.costs = 1, 1, 1.05
        self.assertEqual(set(self.train(Model(), setting="auto 2")), {8})

    def test_shares_outlast_a_pause_and_a_slowdown_of_all_steps(self):
        def delay(model, step):
            own.cost = 4 if step == 6 else self.costs[own.rank]
            own.now += 40 * (step > 6)

        self.before = delay
        self.steps = 48
        sizes = self.train(Model(), setting="auto 2")
        self.assertEqual(sizes[5:15] + sizes[25:], [12] * 33)

    def test_shares_follow_a_change_of_speed_within_two_steps(self):
        self.before = lambda _, step: setattr(own, "cost", self.costs[own.rank - (step >= 9)])
        self.steps = 13
        self.assertEqual(self.train(Model(), setting="auto 2")[8:], [12, 12, 12, 6, 6])

    def test_a_host_that_costs_more_than_it_adds_is_reported(self):
        self.steps = 32
        self.costs = 1, 12, 1
        self.train(Model(), setting="auto 2")
        self.inform.assert_called_with(slow_rank=1, gain=2)


class SamplesTest(unittest.TestCase):
    def warnings(self, value, group=lambda rank: [0, 1, 2, 3], splits=False):
        with mock.patch.multiple(samples, warn=mock.DEFAULT, process_group=mock.DEFAULT,
                                 usage=mock.Mock(splits=splits)):
            samples.process_group.store.return_value = torch.distributed.HashStore()
            ranks = collections.defaultdict(samples.Duplicates)
            for step, rank in itertools.product(range(6), range(4)):
                samples.process_group.mail().rank = rank
                replica = mock.Mock(is_sharded=False, **{"data_ranks.return_value": group(rank)})
                ranks[rank].add({"x": torch.tensor([value(step, rank)])}, replica)
            return [call[0][0][:13] for call in samples.warn.call_args_list]

    def test_only_replicas_with_the_same_varying_inputs_get_a_warning(self):
        def paired(step, rank):
            return step, rank % 2

        self.assertEqual(self.warnings(paired), ["ranks 0 and 2"])
        self.assertEqual(self.warnings(paired, lambda rank: [rank & 2, rank | 1]), [])
        self.assertEqual(self.warnings(paired, splits=True), [])
        self.assertEqual(self.warnings(lambda step, rank: (step, rank)), [])
        self.assertEqual(self.warnings(lambda step, rank: 1), [])

    def test_a_batch_that_serves_two_passes_counts_once(self):
        counter = loaders.Loaders(lambda: [nn.Tanh()])
        patch = loaders.patch
        with mock.patch.object(loaders, "patch", lambda *at: self.addCleanup(patch(*at).remove)):
            counter.install()
        for batch in torch.utils.data.DataLoader(range(11), 8):
            counter.begin_pass(batch)
            counter.begin_pass(batch)
        self.assertEqual([sizes[0] for sizes in counter.taken], [8, 3])
