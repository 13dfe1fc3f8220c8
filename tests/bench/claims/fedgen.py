"""FedGen and over-the-air aggregation."""

from __future__ import annotations

import itertools
import statistics

import numpy as np
from claims import workloads
from claims.experiment import SEEDS, Json, Outcome, Runs, claim, error_rate


def small_fashion(runs: Runs, split: str = "test") -> Json:
    """Returns the data section for a part of Fashion-MNIST at half the resolution."""
    data: Json = {"format": "npy", "prefetch": "no"}
    for part, name, count in ("train", "train", 6000), ("test", split, 4000):
        data[part] = {axis: str(runs.scratch / f"{name}-{axis}.npy") for axis in "xy"}
        pixels, labels = (np.load(path)[:count] for path in workloads.fashion(name).values())
        pooled = pixels.reshape(count, 14, 2, 14, 2).mean((2, 4)).reshape(count, -1)
        np.save(data[part]["x"], (pooled / 90 - 0.81).astype("f4"))
        np.save(data[part]["y"], labels)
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
    validation, test = (
        recipe_of(small_fashion(runs, split), {"preset": "mlp", "hidden": [32]}, 400, 256)
        for split in ("validation", "test")
    )

    def accuracies(strategy: str) -> list[float]:
        settings = f"sync={strategy} sync.period=20 hosts=local:8 {workloads.SKEWED}"
        grid = [f"{settings} train.optimizer.lr={rate}" for rate in (0.1, 0.2, 0.3)]
        best = runs.tune(validation, grid, error_rate)
        return [100 * run.result["accuracy"] for run in runs.repeat(test, best)]

    ours, theirs = accuracies("fedgen"), accuracies("fedavg")
    wins = sum(a > b for a, b in zip(ours, theirs))
    text = (
        f"Fashion-MNIST subset, 8 ranks, Dirichlet 0.1, 20 rounds, best of 3 learning rates: "
        f"{statistics.mean(ours):.1f} % compared with {statistics.mean(theirs):.1f} %; higher "
        f"with {wins} of {len(SEEDS)} seeds"
    )
    return text, wins == len(SEEDS) or (None if sum(ours) > sum(theirs) else False)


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
        f"softmax regression, tail index {', '.join(map(str, alphas))}, "
        f"median of {len(SEEDS)} seeds: training loss {', '.join(f'{x:.3f}' for x in losses)}; "
        f"test accuracy {', '.join(f'{x:.1f}' for x in accuracies)} %"
    )
    slower = all(a < b for a, b in itertools.pairwise(losses))
    generalises = max(accuracies[1:]) > accuracies[0] + 0.5  # beyond the spread of seeds
    return text, slower if slower == generalises else None
