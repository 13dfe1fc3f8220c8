"""Trains an MLP on Fashion-MNIST in virtual time, whose unit is about one step of a fast worker.

tests/reference/virtual_time.py has the methods, and tests/cli/sync/dsgd_aau.bats compares them
with dstrain. AD-PSGD, AGP and Prague run dstrain's own code.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import itertools
import math
import subprocess
import sys
from collections.abc import Callable, Iterable, Iterator

import numpy
from claims.experiment import SEEDS, TUNING_SEED
from claims.workloads import SAMPLES, fashion
from runs import ROOT

sys.path.append(str(ROOT / "tests/reference"))

import virtual_time
from virtual_time import Array, Method, metropolis, undirected

INPUTS, HIDDEN, CLASSES = 14 * 14, 32, 10
FIRST = (INPUTS + 1) * HIDDEN  # weights of the first layer
FAST_ONLY = "bsp without the slow workers"


@dataclasses.dataclass(frozen=True)
class Setup:
    workers: int
    batch: int  # of one worker
    classes: int = CLASSES  # of one worker; a divisor of CLASSES
    probability: float = 0  # that a step takes ten times as long
    slow: int = 0  # random workers whose steps all do
    decay: float = math.inf  # the time at which the rate, which falls linearly, is zero


@dataclasses.dataclass
class Point:
    time: float
    steps: float  # per worker
    loss: float  # of the mean of the workers' models
    accuracy: float  # in percent


@functools.cache
def samples(split: str) -> tuple[Array, Array]:
    """Returns the images at half their resolution, with a constant for the bias, and the labels."""
    x, y = (numpy.load(fashion(split)[key]) for key in "xy")
    x = x.reshape(-1, 14, 2, 14, 2).mean((2, 4)).reshape(-1, INPUTS) * 0.0111 - 0.81
    return numpy.column_stack([x, numpy.ones(len(x))]).astype("f4"), y.astype(int)


def forward(weights: Array, x: Array) -> tuple[Array, Array]:
    """Returns the hidden activations and the probabilities."""
    hidden = numpy.maximum(x @ weights[:FIRST].reshape(-1, HIDDEN), 0)
    logits = hidden @ weights[FIRST:-CLASSES].reshape(HIDDEN, -1) + weights[-CLASSES:]
    odds = numpy.exp(logits - logits.max(1, keepdims=True))
    return hidden, odds / odds.sum(1, keepdims=True)


def gradient(weights: Array, x: Array, y: Array) -> Array:
    """Of the sum of the cross-entropies."""
    hidden, delta = forward(weights, x)
    delta[numpy.arange(len(y)), y] -= 1
    inner = delta @ weights[FIRST:-CLASSES].reshape(HIDDEN, -1).T * (hidden > 0)
    return numpy.concatenate([(x.T @ inner).ravel(), (hidden.T @ delta).ravel(), delta.sum(0)])


def evaluate(weights: Array, split: str) -> tuple[float, float]:
    """Returns the loss and the accuracy; for the training data, those of the first quarter."""
    x, y = (each[: SAMPLES // 4 if split == "train" else None] for each in samples(split))
    p = forward(weights, x)[1]
    loss = -numpy.log(p[numpy.arange(len(y)), y] + 1e-30).mean()
    return float(loss), float(100 * (p.argmax(1) == y).mean())


def shards(setup: Setup, random: numpy.random.Generator) -> list[Array]:
    """Gives each worker random classes, and divides each class equally among its workers."""
    labels, holders = samples("train")[1], setup.workers * setup.classes // CLASSES
    parts = [numpy.array_split(numpy.flatnonzero(labels == c), holders) for c in range(CLASSES)]
    owned = numpy.concatenate([random.permutation(CLASSES) for _ in range(holders)])
    owned = random.permutation(owned.reshape(setup.workers, setup.classes))
    return [numpy.concatenate([parts[c].pop() for c in own]) for own in owned]


@functools.cache
def build() -> None:
    subprocess.run(["make", "-s", "-C", ROOT, virtual_time.ARRIVALS], check=True, stdout=sys.stderr)


def method(name: str, start: Array, workers: int, seed: int) -> contextlib.AbstractContextManager:
    def graph(kind: str) -> virtual_time.Graph:
        return undirected(kind, workers)

    in_numpy: dict[str, Callable[[], Method]] = {
        "dsgd_aau": lambda: virtual_time.dsgd_aau(start, graph("exponential"), 16),
        "dsgd_aau repeats 0": lambda: virtual_time.dsgd_aau(start, graph("exponential"), 0),
        "dsgd_aau ring": lambda: virtual_time.dsgd_aau(start, graph("ring"), 0),
        "waiting adpsgd": lambda: virtual_time.waiting_adpsgd(start, workers, seed),
        "dpsgd": lambda: virtual_time.synchronous(start, metropolis(graph("exponential"))),
        "dpsgd ring": lambda: virtual_time.synchronous(start, metropolis(graph("ring"))),
        "sgp": lambda: virtual_time.synchronous(start, virtual_time.pushing(workers)),
        "bsp": lambda: virtual_time.allreduce(start, workers),
    }
    if name in in_numpy:
        return contextlib.nullcontext(in_numpy[name]())
    build()
    return virtual_time.compiled(start, workers, seed, name)


def train(
    name: str, setup: Setup, rate: float, seed: int, split: str, times: Iterable[float]
) -> Iterator[Point]:
    """Evaluates at the given times."""
    random = numpy.random.default_rng(seed)
    (x, y), rows = samples("train"), shards(setup, random)
    scales = numpy.repeat([INPUTS**-0.5, HIDDEN**-0.5, 0], [FIRST, HIDDEN * CLASSES, CLASSES])
    start = (scales * random.normal(size=len(scales))).astype("f4")
    slow = random.permutation(setup.workers)[: setup.slow].tolist()
    durations = virtual_time.step_times(setup.workers, seed, slow, setup.probability)
    if name == FAST_ONLY:  # the others keep the global batch, but have only their own data
        fast = [worker for worker in range(setup.workers) if worker not in slow]
        growth = setup.workers / len(fast)
        rows = [rows[worker] for worker in fast]
        durations = [(growth * time for time in durations[worker]) for worker in fast]
        setup = dataclasses.replace(setup, workers=len(fast), batch=round(growth * setup.batch))
        name = "bsp"
    draws = [numpy.random.default_rng([seed, worker, 1]) for worker in range(setup.workers)]

    def update(worker: int, weights: Array, now: float) -> Array:
        batch = rows[worker][(draws[worker].random(setup.batch) * len(rows[worker])).astype(int)]
        step = rate * max(1 - now / setup.decay, 0) / setup.batch
        return -step * gradient(weights, x[batch], y[batch])

    with method(name, start, setup.workers, seed) as finish, numpy.errstate(all="ignore"):
        run = enumerate(virtual_time.simulate(finish, start, update, durations), 1)
        for time in times:
            steps, (now, weights) = next(each for each in run if each[1][0] >= time)
            yield Point(now, steps / setup.workers, *evaluate(numpy.mean(weights, 0), split))


def final(name: str, setup: Setup, rates: Iterable[float]) -> tuple[float, list[Point]]:
    """Returns the best rate on the validation data, and each seed's result when it has decayed."""

    def run(rate: float, seed: int, split: str) -> Point:
        (point,) = train(name, setup, rate, seed, split, [setup.decay])
        return point

    rate = max(rates, key=lambda each: run(each, TUNING_SEED, "validation").accuracy)
    return rate, [run(rate, seed, "test") for seed in SEEDS]


@dataclasses.dataclass(frozen=True)
class Goal:
    reached: Callable[[Point], bool]
    splits: tuple[str, str]  # for tuning, and for the result
    earliest: float  # time of the first evaluation; each later one follows after 5 % more
    latest: float


def fastest(
    name: str, setup: Setup, rates: Iterable[float], goal: Goal
) -> tuple[float, list[Point]]:
    """Returns the rate that reaches the goal first in tuning, and where each seed reaches it."""

    def run(rate: float, seed: int, split: str, latest: float) -> Point:
        times = (goal.earliest * 1.05**k for k in itertools.count())
        times = itertools.takewhile(lambda time: time < latest, times)
        points = train(name, setup, rate, seed, split, times)
        return next(filter(goal.reached, points), Point(math.inf, math.inf, math.inf, 0))

    tried: dict[float, float] = {}
    for rate in rates:  # a trial ends once it cannot win
        latest = min([goal.latest, *tried.values()])
        tried[rate] = run(rate, TUNING_SEED, goal.splits[0], latest).time
    rate = min(tried, key=tried.__getitem__)
    return rate, [run(rate, seed, goal.splits[1], goal.latest) for seed in SEEDS]
