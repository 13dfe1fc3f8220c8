"""oracle.py CASE: trains with dstrain.attach, and compares with plain PyTorch on the whole batch.

Unless a case has a sampler, the batch is all of X, so the order of samples does not matter.
"""
import contextlib
import copy
import io
import os
import random
import sys

import numpy
import torch
import torch.nn.functional as F
from torch import nn
from torch.utils.checkpoint import checkpoint
from torch.utils.data import DataLoader, SubsetRandomSampler, TensorDataset, WeightedRandomSampler

import dstrain

RANK = int(os.environ.get("DSTRAIN_RANK", 0))
torch.manual_seed(0)
random.seed(0)
numpy.random.seed(0)
X = torch.randn(48, 8)
Y = (X[:, :3].sum(1) > 0).long()
DATA = TensorDataset(X, Y)


class Plain:
    """Takes the place of the run in the oracle's loop."""

    def __init__(self, epochs):
        self.left = epochs

    def epochs(self):
        for epoch, batches in enumerate(self.left):
            self.current = batches
            yield epoch

    def batches(self):
        return iter(self.current)

    def no_sync(self, enabled=True):
        return contextlib.nullcontext()

    def weigh(self, count):
        pass

    def mean(self, value):
        return float(value)


def mlp(outputs=2):
    return nn.Sequential(nn.Linear(8, 16), nn.Tanh(), nn.Linear(16, outputs))


def assert_close(model, oracle, start, tolerance=1e-3):
    """Measures each tensor's error against the distance that training has moved it."""
    ours, theirs = model.state_dict(), oracle.state_dict()
    for name, before in start.state_dict().items():
        if torch.equal(theirs[name], before):
            assert torch.equal(ours[name], before), name
        else:
            error = (ours[name] - theirs[name]).norm() / (theirs[name] - before).norm()
            assert error < tolerance, (name, error)


def saved_size(thing):
    file = io.BytesIO()
    torch.save(thing, file)
    return file.tell()


def record(model):
    """Writes the final values, for comparison with the run's model file."""
    if RANK == 0:
        numpy.savez("final.npz", **{name: torch.view_as_real(t) if t.is_complex() else t
                                    for name, t in model.state_dict().items()})


class Everything(nn.Module):
    """Has several buckets, and every kind of tensor."""

    def __init__(self):
        super().__init__()
        self.frozen = nn.Linear(8, 8).requires_grad_(False)
        self.filter = nn.Parameter(torch.randn(5, dtype=torch.cfloat))
        self.conv = nn.Conv2d(2, 2, 3, padding=1).to(memory_format=torch.channels_last)
        self.bag = nn.EmbeddingBag(100000, 8, sparse=True)
        self.first, self.block = nn.Linear(8, 512), nn.Linear(512, 512)
        self.rare = nn.Linear(512, 600)  # used for sample 0 only, whose gradient is zero
        self.last, self.unused = nn.Linear(512, 2), nn.Linear(3, 3)
        self.register_buffer("order", torch.randperm(8))
        self.register_buffer("mask", torch.full((8, 8), torch.finfo(torch.float32).min).triu(1))
        self.register_buffer("infinite", torch.full((8, 8), float("-inf")).triu(1))
        self.register_buffer("table", torch.rand(1000, 500))
        self.register_buffer("calls", torch.zeros(3))
        self.register_buffer("large", torch.zeros(5000))

    def forward(self, x):
        if self.training:
            self.calls = self.calls + 1
            self.large.data.add_(2)
        chosen = x[:, 0] == X[0, 0]
        x = self.frozen(x[:, self.order]) + self.bag((x > 0) + 2 * torch.arange(8))
        x = x + x @ (self.mask + self.infinite).softmax(1) + self.table[0, :8]
        x = torch.fft.irfft(torch.fft.rfft(x) * self.filter)
        x = self.first(self.conv(x.view(-1, 2, 2, 2)).flatten(1))
        for _ in range(2):
            x = checkpoint(self.block, x, use_reentrant=True).tanh()
        if chosen.any():
            x = x + chosen[:, None] * self.rare(x)[:, :512]
        return self.last(x)


def tensors():
    """Also: token counts, assignment to .data, the test loss, copies and random numbers."""
    def optimizers(model):
        dense = [p for n, p in model.named_parameters() if p.requires_grad and n != "bag.weight"]
        return [torch.optim.SparseAdam([model.bag.weight], 1e-2, eps=1e-4),
                torch.optim.AdamW(dense, 1e-3, eps=1e-4)]

    def loop(model, optimizers, run):
        for _ in run.epochs():
            for x, y in run.batches():
                model.zero_grad(set_to_none=True)
                y = y.masked_fill(x[:, 7] < -0.5, -100)
                run.weigh((y >= 0).sum())
                F.cross_entropy(model(x), y).backward()
                assert model.bag.weight.grad.is_sparse
                for optimizer in optimizers:
                    optimizer.step()
                model.last.weight.data = model.last.weight.data.clamp(-0.04, 0.04)

    def score(batch):
        assert int(batch[1].max()) < 2, "the test sampler excludes this sample"
        return F.cross_entropy(model(batch[0]), batch[1], reduction="sum")

    state = torch.get_rng_state()
    start = Everything()
    oracle = copy.deepcopy(start)
    loop(oracle, optimizers(oracle), Plain([[(X, Y)]] * 4))
    if RANK == 0:  # the other ranks draw other weights
        torch.set_rng_state(state)
    model = Everything()
    size, own = saved_size(model.state_dict()), optimizers(model)
    test = DataLoader(TensorDataset(X.repeat(2, 1), torch.cat([Y + 2, Y])), 7,
                      sampler=SubsetRandomSampler(range(48, 96)))
    run = dstrain.attach(model, own, DATA, test=(test, score))
    loop(model, own, run)
    assert_close(model, oracle, start)
    assert model.conv.weight.is_contiguous(memory_format=torch.channels_last)
    assert abs(run.test_loss - F.cross_entropy(oracle.eval()(X), Y).item()) < 1e-4
    assert saved_size(model.state_dict()) < 1.05 * size
    assert run.mean(RANK, weight=RANK) == 5 / 3
    for draw in torch.rand(()).item(), random.random(), numpy.random.rand():
        assert abs(run.mean(draw) - draw) > 1e-6
    record(model)


def check_copies(model):
    """During training, a copy of the model is independent of it and of dstrain."""
    file = io.BytesIO()
    torch.save(model, file)
    assert b"dstrain" not in file.getvalue()
    file.seek(0)
    for other in copy.deepcopy(model), torch.load(file, weights_only=False):
        assert torch.equal(other(X), model(X))
        other(X).sum().backward()
    with contextlib.suppress(ImportError):
        from safetensors.torch import save_model

        save_model(model, f"copy-{RANK}.safetensors")


def passes():
    """A GAN with several passes per batch, a batch sampler, and schedulers that follow epochs."""
    def setup(models):
        optimizers = [torch.optim.AdamW(m.parameters(), 1e-2, eps=1e-4) for m in models.values()]
        plateau = torch.optim.lr_scheduler.ReduceLROnPlateau(optimizers[1], "max", 0.5, 0)
        return optimizers, [torch.optim.lr_scheduler.StepLR(optimizers[0], 1, 0.5), plateau]

    def loop(models, optimizers, schedulers, run):
        critic, generator = models.values()
        for _ in run.epochs():
            for x, _ in run.batches():
                critic.zero_grad()
                F.softplus(-critic(x)).mean().backward()
                with run.no_sync():
                    F.softplus(critic(generator(x).detach())).mean().backward()
                (0.1 * critic(x).square().mean()).backward()
                nn.utils.clip_grad_norm_(critic.parameters(), 0.5)
                optimizers[0].step()
                generator.zero_grad()
                F.softplus(-critic(generator(x))).mean().backward()
                optimizers[1].step()
            check_copies(critic)
            schedulers[0].step()
            schedulers[1].step(run.mean(-optimizers[0].param_groups[0]["lr"] ** -1))

    class Buckets:
        def __iter__(self):
            return iter([range(17), range(17, 19), range(30, 41)])  # one is too small to divide

    start = nn.ModuleDict({"critic": mlp(1), "generator": mlp(8)})
    oracle, model = copy.deepcopy(start), copy.deepcopy(start)
    loop(oracle, *setup(oracle), Plain([[DATA[list(batch)] for batch in Buckets()]] * 4))
    optimizers, schedulers = setup(model)
    run = dstrain.attach(dict(model.items()), optimizers, DataLoader(DATA, batch_sampler=Buckets()),
                         keep=schedulers)
    loop(model, optimizers, schedulers, run)
    assert_close(model, oracle, start)
    record(model)


def own_loop():
    """No dataset. Accumulation, autograd.grad and a closure; the loop ends before train.steps."""
    def loop(model, optimizer, run, x, y):
        def loss_of(part=slice(None)):
            return F.cross_entropy(model(x[part]), y[part])

        def closure():
            loss_of().backward()

        for _ in range(2):
            for i in range(2):
                with run.no_sync(i == 0):
                    (loss_of(slice(i, None, 2)) / 2).backward()
            optimizer.step()
            parameters = list(model.parameters())
            for parameter, gradient in zip(parameters, torch.autograd.grad(loss_of(), parameters)):
                parameter.grad = gradient
            optimizer.step()
            optimizer.zero_grad()
            optimizer.step(closure)
            optimizer.zero_grad()

    start = mlp()
    oracle, model = copy.deepcopy(start), copy.deepcopy(start)
    loop(oracle, torch.optim.SGD(oracle.parameters(), 0.1, 0.9), Plain([]), X, Y)
    optimizer = torch.optim.SGD(model.parameters(), 0.1, 0.9)
    run = dstrain.attach(model, optimizer)
    loop(model, optimizer, run, X[run.rank :: run.world], Y[run.rank :: run.world])
    assert_close(model, oracle, start)
    record(model)


def averaged():
    """For local_sgd with a period of 2: assignment to .data, a mask, and early stopping."""
    model = mlp()
    mask = torch.full((2,), torch.finfo(torch.float32).min)
    model.register_buffer("mask", mask.clone())
    optimizer = torch.optim.AdamW(model.parameters(), 1e-2)
    run = dstrain.attach(model, optimizer, DATA)
    for x, y in run.batches():
        total = model[0].weight.sum().item()
        assert (run.mean(total) == total) == (run.step % 2 == 0)
        if run.step == int(os.environ["BREAK"]):
            break
        optimizer.zero_grad()
        F.cross_entropy(model(x), y).backward()
        optimizer.step()
        for parameter in model.parameters():
            parameter.data = parameter.data.clamp(-0.3, 0.3)
    if run.step % 2:
        run.finish()
    total = model[0].weight.sum().item()
    assert run.mean(total) == total
    assert torch.equal(model.mask, mask)
    model.mask = mask.clamp(min=-2.0**100)  # as in the model file
    record(model)


def resume():
    """Has state that changes after the update and after the epoch. FAIL is the step that fails."""
    model = nn.Sequential(nn.Linear(8, 8).requires_grad_(False), nn.BatchNorm1d(8), mlp())
    if "RESUMED" in os.environ:
        nn.init.normal_(model[0].weight)  # as in a script without a seed
    optimizer = torch.optim.AdamW(model[1:].parameters(), 1e-2)
    each, epochs = (torch.optim.lr_scheduler.ExponentialLR(optimizer, g) for g in (0.95, 0.7))
    average = torch.optim.swa_utils.AveragedModel(model[2])
    added = [nn.Linear(1, 1)] if "RESUMED" in os.environ else []
    sampler = WeightedRandomSampler([1.0] * 24 + [0.0] * 24, 36)
    run = dstrain.attach(model, optimizer, DataLoader(DATA, sampler=sampler),
                         keep=[*added, each, epochs, average])
    for _ in run.epochs():
        for x, y in run.batches():
            assert str(run.step) != os.environ.get("FAIL")
            assert max(run.samples()) < 24
            updates = run.step % 2 == 1
            with run.no_sync(not updates):
                F.cross_entropy(model(x + numpy.random.rand() * random.random()), y).backward()
            if updates:
                optimizer.step()
                optimizer.zero_grad()
                each.step()
                average.update_parameters(model[2])
        epochs.step()
    print("result", each.last_epoch, epochs.last_epoch, int(average.n_averaged),
          [p.sum().item() for p in [*model.state_dict().values(), *average.parameters()]])


globals()[sys.argv[1]]()
print("passed")
