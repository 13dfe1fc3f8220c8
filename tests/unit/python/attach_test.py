"""dstrain.attach and dstrain.attach_arrays, with a fake worker."""

import contextlib
import copy
import io
import os
import pickle
import socket
import struct
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

import torch
from torch import nn
from torch.nn.functional import cross_entropy
from torch.utils.data import ChainDataset, DataLoader, TensorDataset

import dstrain
from dstrain import _connection, _patch
from dstrain import _messages as messages
from dstrain._attach import kept, pytorch
from dstrain._attach.run import FOR_MEET
from dstrain._attach.standalone import Standalone

X = torch.randn(32, 8, generator=torch.Generator().manual_seed(0))
Y = (X.sum(1) > 0).long()
DATA = TensorDataset(X, Y)


class FakeWorker(_connection.Link):
    """Runs two epochs of four steps. Any other rank has no samples, and echoes gathered values."""

    def __init__(self):
        self.inner = Standalone()
        self.lock = self.inner.lock
        self.expect = self.inner.expect
        self.sent = []
        self.before = {}  # the requests that precede each step
        self.flags = 0
        self.leaves_momentum = False
        self.other_summary = lambda own: own

    def join(self, about, kind):
        memory, layout = self.inner.join(about, kind)
        layout.leaves_momentum = self.leaves_momentum
        self.inner.replies[0].flags |= self.flags
        self.before.setdefault(self.inner.step, []).append(messages.Start())
        return memory, layout

    def receive(self):
        due = self.before.get(self.inner.step)
        if due and isinstance(self.inner.replies[0], (messages.Step, messages.End)):
            return due.pop(0)
        return self.inner.receive()

    def send(self, message):
        if isinstance(message, messages.Gather):
            purpose, value = pickle.loads(message.text)
            if purpose == FOR_MEET:
                value = 0, self.other_summary(value[1])
            parts = message.text, pickle.dumps((purpose, value))
            text = b"".join(struct.pack("<Q", len(part)) + part for part in parts)
            self.inner.replies.appendleft(messages.Gathered(text))
        elif not (isinstance(message, messages.Initial) and self.all(messages.Initial)):
            self.inner.send(message)
        self.sent.append(message)

    def all(self, kind):
        return [message for message in self.sent if isinstance(message, kind)]

    def text(self, kind):
        return b"".join(message.text for message in self.all(kind))


class Case(unittest.TestCase):
    def enter(self, context):
        self.addCleanup(context.__exit__, None, None, None)
        return context.__enter__()

    def intercept(self, *args, **options):
        self.addCleanup(_patch.intercept(*args, **options).remove)

    def setUp(self):
        self.enter(mock.patch.dict(os.environ, DSTRAIN_BATCH="8", DSTRAIN_EPOCHS="2"))
        self.enter(mock.patch.object(pytorch, "intercept", self.intercept))
        self.enter(mock.patch.object(kept, "_warnings", set()))
        self.log = self.enter(contextlib.redirect_stderr(io.StringIO()))
        self.worker = self.enter(mock.patch.object(_connection, "current", FakeWorker()))
        torch.manual_seed(0)
        self.model = nn.Sequential(nn.Linear(8, 4), nn.Tanh(), nn.Linear(4, 2))
        self.optimizer = torch.optim.SGD(self.model.parameters(), 0.1, momentum=0.9)

    def attach(self, data=DATA, **options):
        return dstrain.attach(self.model, self.optimizer, data, **options)

    def backward(self, x=X, y=Y):
        cross_entropy(self.model(x), y).backward()

    def train(self, batches, each=lambda: None):
        for batch in batches:
            self.optimizer.zero_grad()
            self.backward(*batch)
            self.optimizer.step()
            each()

    def weights(self):
        return {name: tensor.tolist() for name, tensor in self.model.state_dict().items()}

    def assert_warned(self, text):
        self.assertIn(text, self.worker.text(messages.Warn).decode())


class Steps(Case):
    def test_weights_equal_those_of_plain_pytorch(self):
        run = self.attach()
        self.train(run.batches())
        attached = self.weights()
        self.setUp()
        self.train(DATA[run.samples(step)] for step in range(8))
        self.assertEqual(attached, self.weights())

    def test_float64_weights_train_with_loader_processes(self):
        data = TensorDataset(X.double(), Y)
        self.model.double()
        run = self.attach(data)
        self.train(run.batches(num_workers=1))
        attached = self.model.state_dict()
        self.setUp()
        self.model.double()
        self.train(data[run.samples(step)] for step in range(8))
        torch.testing.assert_close(attached, self.model.state_dict(), rtol=0, atol=1e-6)

    def test_nested_no_sync_sends_nothing(self):
        run = self.attach(None)
        with run.no_sync():
            with run.no_sync(False):
                self.backward()
            self.backward()
        self.assertFalse(self.worker.all(messages.Ready))
        self.backward()
        self.assertEqual(len(self.worker.all(messages.Ready)), 1)

    def test_repeated_closure_is_one_step(self):
        def closure():
            self.optimizer.zero_grad()
            loss = cross_entropy(self.model(X), Y)
            loss.backward()
            return loss

        self.optimizer = torch.optim.LBFGS(self.model.parameters(), max_iter=3)
        run = self.attach(None)
        self.optimizer.step(closure=closure)
        self.assertEqual((run.step, len(self.worker.all(messages.Ready))), (1, 3))

    def test_optimizer_state_is_averaged_on_request(self):
        os.environ["DSTRAIN_WORLD"] = "2"
        self.train([(X, Y)])
        state = copy.deepcopy(self.optimizer.state_dict()["state"])
        self.worker.before[0] = [messages.Step(0, 8, 1.0, messages.SHARES_STATE)]
        self.attach()
        self.assertEqual(len(self.worker.all(messages.Gather)), 1 + len(state))
        torch.testing.assert_close(self.optimizer.state_dict()["state"], state)

    def test_own_loop_exits_after_a_stop(self):
        self.worker.before[1] = [messages.End(stopped=True)]
        run = self.attach(None)
        with self.assertRaises(SystemExit):
            self.train([(X, Y)] * 2)
        self.assertTrue(run.stopped)

    def test_loader_keeps_its_collate_function_and_test_batch_size(self):
        def collate(samples):
            return {"x": torch.stack([x for x, _ in samples])}

        def score(batch):
            self.assertFalse(self.model.training)
            sizes.append(len(batch["x"]))
            return 2.0 * len(batch["x"])

        sizes = []
        loader = DataLoader(DATA, 15, collate_fn=collate)
        run = self.attach(loader, test=(loader, score))
        self.train((batch["x"], Y[:8]) for batch in run.batches())
        self.assertEqual(sizes, [1, *[15, 15, 2] * 2])
        self.assertEqual((run.test_loss, run.test_accuracy), (2, None))

    def test_copies_of_the_model_do_not_refer_to_the_run(self):
        run = self.attach(None)
        self.backward()
        pickled = pickle.dumps(self.model)
        self.assertNotIn(b"dstrain", pickled)
        for other in pickle.loads(pickled), copy.deepcopy(self.model):
            other(X).sum().backward()
        self.assertEqual(run.step, 0)


class Checkpoints(Case):
    def restart(self, step):
        state = self.worker.text(messages.State)
        self.setUp()
        self.worker.inner.step = step
        self.worker.before[step] = [messages.Restore()]
        self.worker.socket, other = map(self.enter, socket.socketpair())
        with tempfile.TemporaryFile(buffering=0) as file:
            file.write(state)
            socket.send_fds(other, [bytes(messages.HEAD.size)], [file.fileno()])

    def test_resumed_run_has_the_optimizer_scheduler_generator_and_masks(self):
        def train(weights=None):
            self.model[1] = nn.Dropout()
            self.model.register_buffer("mask", mask.clone())
            self.model.register_buffer("cache", mask.clone(), persistent=False)
            self.model.load_state_dict(weights or {}, strict=False)
            scheduler = torch.optim.lr_scheduler.ExponentialLR(self.optimizer, 0.9)
            for batch in self.attach(keep=[scheduler]).batches():
                history.append(copy.deepcopy(self.model.state_dict()))
                self.train([batch], scheduler.step)
            self.assertTrue(self.model.mask.equal(mask) and self.model.cache.equal(mask))
            return self.weights()

        mask = torch.tensor([0, float("-inf")])
        history = []
        self.worker.before[3] = [messages.Save(common=True, own=True)]
        whole = train()
        self.restart(3)
        self.assertEqual(train(history[3]), whole)

    def test_momentum_returns_when_a_run_resumes_with_another_scheme(self):
        for leaves, momentum in (True, 0), (True, 0), (False, 0.9):
            self.worker.leaves_momentum = leaves
            self.worker.before[8] = [messages.Save(common=True, own=True)]
            self.train(self.attach().batches())
            self.assertEqual(self.optimizer.param_groups[0]["momentum"], momentum)
            self.restart(4)

    def test_old_checkpoint_without_kinds_is_matched_by_keys(self):
        saved = {"keep": [self.optimizer.state_dict(), self.model.state_dict()]}
        self.optimizer.param_groups[0]["lr"] = 1
        kept.Kept([self.model, self.optimizer]).restore(saved)
        self.assertEqual(self.optimizer.param_groups[0]["lr"], 0.1)


class Mistakes(Case):
    def test_data_must_be_a_map_style_dataset(self):
        for data in DataLoader(ChainDataset([])), zip(X, Y):
            self.assertRaisesRegex(TypeError, "must be a map-style dataset", self.attach, data)

    def test_model_and_optimizer_must_not_change(self):
        changes = {
            "parameter '0.weight' was unfrozen": lambda: self.model.requires_grad_(),
            "the model was moved or converted": lambda: self.model.double(),
            "the optimizer's parameters changed":
                lambda: self.optimizer.add_param_group({"params": nn.Parameter(X)}),
        }
        for text, change in changes.items():
            self.setUp()
            self.model[0].requires_grad_(False)
            self.assertRaisesRegex(RuntimeError, text, self.train, self.attach().batches(), change)

    def test_loop_without_gradients_fails(self):
        self.assertRaisesRegex(RuntimeError, "without computing a", list, self.attach().batches())

    def test_repeated_compression_is_reported(self):
        self.worker.flags = _connection.COMPRESSES
        self.train(self.attach().batches(), self.backward)
        self.assert_warned("compressed and sent repeatedly")

    def test_iterating_over_the_attached_loader_is_reported(self):
        self.attach()
        self.train(DataLoader(DATA, 8))
        self.assert_warned("does not take its batches from dstrain")

    def test_second_loop_is_reported_unless_within_epochs(self):
        run = dstrain.attach_arrays([[1.0]], samples=32)
        for _ in run.epochs():
            for _ in run.batches():
                run.update(run.sum([[1.0]]))
        self.assertEqual(len(self.worker.all(messages.Updated)), 8)
        self.assertFalse(self.worker.all(messages.Warn))
        self.assertFalse(list(run.batches()))
        self.assert_warned("called again after training had ended")

    def test_scheduler_and_average_outside_keep_are_reported(self):
        for kind in torch.optim.lr_scheduler.ReduceLROnPlateau, torch.optim.lr_scheduler.ConstantLR:
            self.setUp()
            run = self.attach()
            _alive = kind(self.optimizer), torch.optim.swa_utils.AveragedModel(self.model)
            self.train(run.batches())
            self.assert_warned("the learning-rate scheduler is not checkpointed")
            self.assert_warned("an AveragedModel is not checkpointed")

    def test_unattached_module_fails_once_it_differs_between_ranks(self):
        os.environ["DSTRAIN_WORLD"] = "2"
        head = nn.Linear(2, 2, bias=False)
        self.model.register_forward_hook(lambda _, __, out: head(out))
        self.worker.before = {step: [messages.Meet(step)] for step in (4, 8)}
        summaries = []
        self.worker.other_summary = lambda own: summaries.append(own) or summaries[0]
        with self.assertRaisesRegex(RuntimeError, r"of shape \(2, 2\) that is not attached"):
            self.train(self.attach().batches(), torch.optim.SGD(head.parameters(), 0.1).step)
        self.assertEqual(len(summaries), 2)


class Imports(unittest.TestCase):
    def imported(self, code):
        code = f"import sys; old = set(sys.modules); {code}; print(*set(sys.modules) - old)"
        done = subprocess.run([sys.executable, "-Bc", code], check=True, capture_output=True)
        return set(done.stdout.decode().split())

    def test_package_imports_nothing_else(self):
        self.assertLessEqual(self.imported("import dstrain"), {"dstrain", "__future__"})

    def test_arrays_do_not_import_pytorch(self):
        self.assertNotIn("torch", self.imported(
            "from dstrain import Arrays, Keep, Run, attach_arrays; attach_arrays([[1]])"))
