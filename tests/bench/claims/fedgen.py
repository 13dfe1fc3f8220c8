"""FedGen, overlays that are chosen by cycle time, and over-the-air aggregation."""

from __future__ import annotations

import gzip
import itertools
import statistics
from pathlib import Path

import numpy as np
from claims.experiment import Json, Outcome, Runs, claim, reaches
from runs import FASHION, dataset

SEEDS = (1, 2, 3)


def small_fashion(runs: Runs) -> Json:
    """Returns the data section for a part of Fashion-MNIST at half the resolution."""
    data: Json = {"format": "npy", "prefetch": "no"}
    for part, name, count in ("train", "train", 6000), ("test", "t10k", 4000):
        data[part] = {axis: str(runs.scratch / f"{part}-{axis}.npy") for axis in "xy"}
        with gzip.open(Path(FASHION, f"{name}-images-idx3-ubyte.gz")) as file:
            pixels = np.frombuffer(file.read(16 + count * 784)[16:], "u1")
        pooled = pixels.reshape(count, 14, 2, 14, 2).mean((2, 4)).reshape(count, -1)
        np.save(data[part]["x"], (pooled / 90 - 0.81).astype("f4"))
        with gzip.open(Path(FASHION, f"{name}-labels-idx1-ubyte.gz")) as file:
            np.save(data[part]["y"], np.frombuffer(file.read(8 + count)[8:], "u1"))
    return data


def recipe_of(data: Json, model: Json, steps: int, batch: int) -> Json:
    train = {"steps": steps, "batch": batch, "eval_every": 0, "threads": 1, "optimizer": "sgd"}
    return {"transport": "inproc", "data": data, "model": model, "train": train}


@claim(
    "FedGen (Zhu, Hong and Zhou, 2021)",
    "A generator that is learned from the clients' heads improves accuracy on skewed labels",
    "FedAvg",
)
def fedgen(runs: Runs) -> Outcome:
    data = small_fashion(runs) | {"shard": {"dirichlet": 0.1}}
    recipe = recipe_of(data, {"preset": "mlp", "hidden": [32]}, 400, 256)

    def accuracies(strategy: str, lr: float) -> list[float]:
        settings = f"sync={strategy} sync.period=20 train.optimizer.lr={lr} hosts=local:8"
        return [100 * runs.train(recipe, f"{settings} seed={s}").result["accuracy"] for s in SEEDS]

    ours, theirs = (
        max((accuracies(strategy, lr) for lr in (0.1, 0.2, 0.3)), key=statistics.mean)
        for strategy in ("fedgen", "fedavg")
    )
    wins = sum(a > b for a, b in zip(ours, theirs))
    text = (
        f"Fashion-MNIST subset, 8 ranks, Dirichlet 0.1, 20 rounds, best of 3 learning rates: "
        f"{statistics.mean(ours):.1f} % compared with {statistics.mean(theirs):.1f} %; higher "
        f"with {wins} of {len(SEEDS)} seeds"
    )
    return text, wins == len(SEEDS) or (None if sum(ours) > sum(theirs) else False)


@claim(
    "Throughput-optimal overlays (Marfoq et al., 2020)",
    "An overlay that is chosen by cycle time trains up to 9 times as fast between sites",
    "a central server (here: gossip on a star, which needs one hop per step instead of two)",
)
def overlay(runs: Runs) -> Outcome:
    recipe = recipe_of(small_fashion(runs), {"preset": "mlp", "hidden": [64]}, 40, 320)
    links = dataset("wan/dtfm_region_pairs.csv")

    def measure(strategy: str, graph: str) -> tuple[float, float]:
        settings = f"sync={strategy} sync.graph={graph} train.optimizer.lr=0.2"
        run = runs.train(recipe, settings, "--emulate", links)
        steps = run.records("step")[10:]
        step_s = (steps[-1]["elapsed_s"] - steps[0]["elapsed_s"]) / (len(steps) - 1)
        return 1e3 * step_s, 100 * run.result["accuracy"]

    directed, undirected = measure("sgp", "fastest"), measure("dpsgd", "fastest")
    star = measure("dpsgd", "star")
    text = (
        f"10 emulated regions, 40 steps: {directed[0]:.0f} ms per step and {directed[1]:.1f} % "
        f"with `sgp`, {undirected[0]:.0f} ms and {undirected[1]:.1f} % with `dpsgd`, compared with "
        f"{star[0]:.0f} ms and {star[1]:.1f} % for gossip on the best star"
    )
    return text, reaches(star[0] / min(directed[0], undirected[0]), 9)


@claim(
    "Over-the-air aggregation (Yang et al., 2021)",
    "Interference with heavier tails slows convergence, but improves generalisation",
    "Gaussian interference",
)
def over_the_air(runs: Runs) -> Outcome:
    recipe = recipe_of(small_fashion(runs), {"preset": "softmax"}, 460, 256)
    alphas = (2, 1.8, 1.5, 1.2)
    losses, accuracies = [], []
    for alpha in alphas:
        settings = "hosts=local:4 train.optimizer.lr=0.2 train.schedule=cosine "
        settings += f"fault.aggregate.scale=0.002 fault.aggregate.alpha={alpha}"
        done = [runs.train(recipe, f"{settings} seed={seed}") for seed in SEEDS]
        ends = [statistics.mean(step["loss"] for step in r.records("step")[-24:]) for r in done]
        losses.append(statistics.median(ends))
        accuracies.append(statistics.median(100 * run.result["accuracy"] for run in done))
    text = (
        f"Fashion-MNIST subset, softmax regression, tail index {', '.join(map(str, alphas))}, "
        f"median of {len(SEEDS)} seeds: training loss {', '.join(f'{x:.3f}' for x in losses)}; "
        f"test accuracy {', '.join(f'{x:.1f}' for x in accuracies)} %"
    )
    slower = all(a < b for a, b in itertools.pairwise(losses))
    generalises = max(accuracies[1:]) > accuracies[0] + 0.5  # beyond the spread of seeds
    return text, slower if slower == generalises else None
