"""The ADMM solvers, on scikit-learn's tables with shards that are sorted by label."""

from __future__ import annotations

import math
from pathlib import Path

import numpy as np
from claims.experiment import Json, Outcome, Run, Runs, claim, verdict
from runs import dataset
from sklearn.datasets import load_diabetes, load_digits
from sklearn.linear_model import LogisticRegression
from sklearn.metrics import log_loss

GAP = 1e-3  # relative distance from the optimal objective
FLAGS = ("--hosts", "local:12", "--set=transport=inproc", "--set=checkpoint.every=0")
RHOS = (0.03, 0.1, 0.3, 1)


def least_squares(runs: Runs) -> tuple[Json, float]:
    """Returns a recipe whose test loss is the objective of the saved model, and its optimum."""
    table = np.column_stack(load_diabetes(return_X_y=True))
    path = str(runs.scratch / "diabetes.csv")
    np.savetxt(path, table, fmt="%.9g", delimiter=",")
    inputs = np.column_stack([table[:, :-1], np.ones(len(table))])
    optimum = np.linalg.lstsq(inputs, table[:, -1], rcond=None)[1][0] / len(table)
    return {"data": {"format": "csv", "train": path, "test": path, "task": "regress"},
            "model": {"layers": ["linear"]}, "train": {"eval_every": 1}}, optimum


def first_within(records: list[Json], optimum: float) -> float:
    """Returns the first step from which the loss stays within GAP."""
    outside = [record["step"] for record in records if record["loss"] > optimum * (1 + GAP)]
    last = max(outside, default=0)
    return last + 1 if records and last < records[-1]["step"] else math.inf


def cost(run: Run, optimum: float) -> tuple[float, float]:
    """Returns the iterations and the payload bytes until the test loss stays within GAP."""
    steps = first_within(run.records("eval"), optimum)
    sent = sum(record["payload_sent"] for record in run.records("step") if record["step"] <= steps)
    return steps, sent if steps < math.inf else math.inf


def tuned_gadmm(runs: Runs, settings: str) -> tuple[float, float]:
    recipe, optimum = least_squares(runs)
    settings = f"sync=gadmm data.shard=by_label train.epochs=400 {settings}"
    return min(cost(runs.train(recipe, f"{settings} sync.rho={rho}", *FLAGS), optimum)
               for rho in RHOS)


@claim("GADMM (Elgabli et al., 2020)",
       "ADMM along a chain needs fewer iterations, and converges if the chain changes (D-GADMM)",
       "gradient descent")
def gadmm(runs: Runs) -> Outcome:
    recipe, optimum = least_squares(runs)
    # Full-batch descent is the same on any number of ranks. It diverges above a rate of 0.248.
    settings = "train.batch=442 train.epochs=1500 checkpoint.every=0 train.optimizer.momentum=0"
    descent = min(cost(runs.train(recipe, f"{settings} train.optimizer.lr={lr}"), optimum)[0]
                  for lr in (0.1, 0.2, 0.24))
    fixed, changing = (tuned_gadmm(runs, f"sync.rechain={period}")[0] for period in (0, 5))
    return (f"least squares on diabetes: {fixed} iterations with a fixed chain and {changing} "
            f"with a changing one, compared with {descent}",
            verdict(fixed < descent, changing < math.inf))


@claim("Q-GADMM (Elgabli et al., 2021)",
       "Quantised differences converge in about as many iterations, with far fewer bits", "GADMM")
def q_gadmm(runs: Runs) -> Outcome:
    exact, coarse = (tuned_gadmm(runs, f"sync.rechain=0 sync.bits={bits}") for bits in (0, 2))
    path = runs.scratch / "a9a"
    path.write_text("".join(Path(dataset("a9a/a9a")).read_text().splitlines(keepends=True)[:3000]))
    recipe = {"data": {"format": "libsvm", "train": str(path), "shard": "by_label"},
              "model": "logistic", "sync": {"strategy": "gadmm", "l2": 1e-4, "rechain": 0}}
    losses = [runs.train(recipe, f"sync.bits={bits}", *FLAGS).result["loss"] for bits in (0, 2, 4)]
    saves = coarse[1] < exact[1] / 2 and coarse[0] <= 1.25 * exact[0]
    return (f"diabetes: {coarse[0]} iterations and {coarse[1] / 1024:.0f} KiB with 2 bits, "
            f"compared with {exact[0]} and {exact[1] / 1024:.0f} KiB; objective on 3000 rows of "
            f"a9a: {losses[1]:.4g} with 2 bits and {losses[2]:.4g} with 4, "
            f"compared with {losses[0]:.4g}", saves and (losses[1] < 1.01 * losses[0] or None))


@claim("AUQ-ADMM (Ye et al., 2022)",
       "Penalties weighted by each worker's certainty converge faster on class-sorted data",
       "consensus ADMM")
def auq_admm(runs: Runs) -> Outcome:
    pixels, labels = (array[:400] for array in load_digits(return_X_y=True))
    pixels, l2 = pixels / 16, 0.01
    path = runs.scratch / "digits"
    path.write_text("".join(f"{label} {' '.join(f'{k + 1}:{x}' for k, x in enumerate(row) if x)}\n"
                            for label, row in zip(labels, pixels)))
    model = LogisticRegression(C=1 / (len(labels) * l2), tol=1e-7, max_iter=1000)
    model.fit(pixels, labels)
    optimum = log_loss(labels, model.predict_proba(pixels)) + l2 / 2 * (model.coef_**2).sum()
    recipe = {"data": {"format": "libsvm", "train": str(path), "shard": "by_label"},
              "model": "softmax", "train": {"epochs": 130},
              "sync": {"strategy": "auq_admm", "l2": l2}}

    def iterations(spread: int, rho: float) -> float:
        run = runs.train(recipe, f"sync.spread={spread} sync.rho={rho}", *FLAGS)
        return first_within(run.records("step"), optimum)

    weighted, plain = (min(iterations(spread, rho) for rho in (0.2, 0.3, 0.4, 0.55, 0.8))
                       for spread in (10, 1))
    return (f"softmax regression on digits: {weighted} iterations, compared with {plain}",
            weighted < 0.9 * plain)
