"""The workloads that the claims about synchronisation share. Each configuration runs only once."""

from __future__ import annotations

import functools
import gzip
import math
import statistics
import tempfile
from pathlib import Path

import numpy
from claims.experiment import Json, Runs
from runs import FASHION, dataset

RANKS, SAMPLES, SEEDS = 8, 20000, (1, 2, 3)
RATES = (0.1, 0.3)  # every method and baseline gets the better one
TARGET = 0.8  # test accuracy
SKEWED = "data.shard.dirichlet=0.1"
STRAGGLERS = "fault.compute=4ms fault.straggle.probability=0.1"  # 10 times slower in those steps
RACKS: Json = {"nic": "1gbit", "uplink": "100mbit", "racks": {"r1": "h[1-4]", "r2": "h[5-8]"}}

scratch = tempfile.TemporaryDirectory(prefix="methods-")
runs = Runs(Path(scratch.name))


@functools.cache
def images() -> Json:
    """An MLP on a part of Fashion-MNIST, converted to files that load quickly."""
    data: Json = {"format": "npy", "scale": 0.0111, "shift": -0.81, "train": {}, "test": {}}
    for part, prefix in (("train", "train"), ("test", "t10k")):
        for key, name, header, shape in (
            ("x", "images-idx3", 16, (-1, 784)),
            ("y", "labels-idx1", 8, -1),
        ):
            content = gzip.decompress(Path(FASHION, f"{prefix}-{name}-ubyte.gz").read_bytes())
            data[part][key] = f"{scratch.name}/{part}-{key}.npy"
            array = numpy.frombuffer(content, numpy.uint8, offset=header).reshape(shape)
            numpy.save(data[part][key], array[:SAMPLES])
    train = {"steps": 320, "batch": 512, "threads": 1, "eval_ranks": "no"}
    return {
        "hosts": f"local:{RANKS}",
        "transport": "inproc",
        "data": data,
        "model": {"preset": "mlp", "hidden": [64]},
        "train": {**train, "optimizer": {"name": "sgd", "lr": 0.2}, "schedule": "cosine"},
        "checkpoint": {"every": 0},
    }


def mean_of_seeds(recipe: Json, settings: str, seeds: tuple[int, ...] = SEEDS) -> Json:
    results = [runs.train(recipe, f"seed={seed} {settings}").result for seed in seeds]
    keys = ("accuracy", "test_loss", "payload_sent")
    return {key: statistics.fmean(result.get(key, 0) for result in results) for key in keys}


@functools.cache
def classify(settings: str) -> Json:
    tuned = [f"train.eval_every=0 train.optimizer.lr={rate} {settings}" for rate in RATES]
    return max((mean_of_seeds(images(), each) for each in tuned), key=lambda r: r["accuracy"])


def accuracy(settings: str) -> float:
    """In percent."""
    return float(100 * classify(settings)["accuracy"])


@functools.cache
def timed(settings: str, racks: bool = False) -> list[tuple[float, float]]:
    """Returns the seconds and the accuracy after each epoch."""
    recipe = {key: value for key, value in images().items() if key not in ("hosts", "transport")}
    flags = ("--emulate", runs.write(RACKS)) if racks else ()
    evaluations = runs.train(recipe if racks else images(), settings, *flags).result.get(
        "evaluations", []
    )
    return [(each["elapsed_s"], each["accuracy"]) for each in evaluations]


def seconds(settings: str, racks: bool = False) -> float:
    """Returns the time at which the accuracy first reaches TARGET."""
    return next((time for time, score in timed(settings, racks) if score >= TARGET), math.inf)


@functools.cache
def language(settings: str, seeds: tuple[int, ...] = SEEDS) -> Json:
    """A small transformer on Tiny Shakespeare, with AdamW on four ranks."""
    text = {"format": "text", "train": dataset("tinyshakespeare/input.txt"), "test_share": 0.02}
    train = {
        "steps": 480,
        "batch": 32,
        "clip": 1,
        "threads": 1,
        "eval_ranks": "no",
        "eval_every": 0,
    }
    recipe = {
        "hosts": "local:4",
        "transport": "inproc",
        "data": {**text, "context": 32},
        "model": {"preset": "gpt", "layers": 2, "width": 48, "heads": 3},
        "train": {
            **train,
            "optimizer": {"name": "adamw", "lr": 5e-3, "beta2": 0.99, "decay": "matrices"},
            "schedule": {"name": "cosine", "warmup": 40, "floor": 0.1},
        },
        "checkpoint": {"every": 0},
    }
    return mean_of_seeds(recipe, settings, seeds)
