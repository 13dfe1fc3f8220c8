"""Claims about gossip."""

from __future__ import annotations

import math
import statistics
from pathlib import Path

from claims.comparisons import LOSS, as_accurate, better
from claims.experiment import FASTER, Json, Outcome, Run, Runs, claim, held_out_loss, mean, verdict
from claims.simulation import FAST_ONLY, Goal, Setup, fastest
from claims.workloads import RANKS, RATES, SKEWED, TARGET, images
from runs import dataset

COMPUTE_S, BYTES_PER_S = 0.004, 100e6 / 8
RANDOM = "a tenth of the steps 10 times slower", Setup(RANKS, batch=64, probability=0.1)
PERMANENT = "one worker 10 times slower", Setup(RANKS, batch=64, slow=1)


def sooner(method: str, baseline: str, label: str, setup: Setup) -> Outcome:
    goal = Goal(lambda point: point.accuracy >= 100 * TARGET, ("validation", "test"), 60, 20000)
    names = [method, baseline, FAST_ONLY] if setup.slow else [method, baseline]
    results = [fastest(name, setup, (0.2, 0.1, 0.4), goal)[1] for name in names]
    ours, theirs, *fewer = (statistics.fmean(point.time for point in each) for each in results)
    steps = [statistics.fmean(point.steps for point in each) for each in results]
    holds = FASTER * ours < theirs
    text = f"virtual time, {label}: {100 * TARGET:.0f} % accuracy after {ours:.0f} step times, "
    reason = "" if holds else f", as it needs {steps[0] / steps[1]:.1f} times as many steps"
    simple = f" ({fewer[0]:.0f} without that worker)" if fewer else ""
    return f"{text}compared with {theirs:.0f}{simple}{reason}", holds


def modelled_seconds(runs: Runs, settings: str, models: int) -> float:
    """Returns the mean time to TARGET, if each step also takes as long as the busiest rank needs to
    send that many models."""

    def seconds(run: Run) -> float:
        evaluations = run.result.get("evaluations", [])
        steps = next((each["step"] for each in evaluations if each["accuracy"] >= TARGET), math.inf)
        sent = models * 4 * run.result.get("parameters", 0)
        return float(steps * (COMPUTE_S + sent / BYTES_PER_S))

    grid = (f"{settings} train.steps=160 train.eval_steps=8 train.optimizer.lr={r}" for r in RATES)
    chosen = runs.tune(images("validation"), grid, seconds)
    return statistics.fmean(map(seconds, runs.repeat(images(), chosen)))


def convex(runs: Runs, split: str) -> Json:
    """Logistic regression on nine ranks, with one sample per rank and step, as in the authors' code
    for CHOCO-SGD. The last fifth of a9a's training rows are for validation."""
    rows = Path(dataset("a9a/a9a")).read_text().splitlines(keepends=True)
    train, validation = runs.scratch / "train", runs.scratch / "validation"
    train.write_text("".join(rows[:26000]))
    validation.write_text("".join(rows[26000:]))
    test = dataset("a9a/a9a.t") if split == "test" else str(validation)
    steps = {"steps": 20000, "batch": 9, "threads": 1, "eval_every": 0, "eval_ranks": "no"}
    return {
        "hosts": "local:9",
        "transport": "inproc",
        "data": {"format": "libsvm", "train": str(train), "test": test, "features": 123},
        "model": "logistic",
        "train": {**steps, "optimizer": {"name": "sgd", "momentum": 0}, "schedule": "cosine"},
        "checkpoint": {"every": 0},
    }


def converges_alike(runs: Runs, compressed: str, exact: str) -> Outcome:
    """The loss must be within LOSS of that of exact gossip, with shuffled and with sorted data."""
    compressed += " compress=topk compress.count=1"
    grids = (
        [
            f"{compressed} train.optimizer.lr={rate} sync.gamma={gamma}"
            for rate in (0.015, 0.04)
            for gamma in (0.02, 0.04)
        ],
        [f"{exact} train.optimizer.lr={rate}" for rate in (0.007, 0.015, 0.04, 0.1)],
    )

    def measure(grid: list[str], shard: str) -> list[Run]:
        candidates = (f"{each} data.shard={shard}" for each in grid)
        chosen = runs.tune(convex(runs, "validation"), candidates, held_out_loss)
        return runs.repeat(convex(runs, "test"), chosen)

    texts, holds = [], []
    for shard, label in ("iid", "shuffled"), ("by_label", "sorted by label"):
        ours, theirs = (measure(grid, shard) for grid in grids)
        losses = mean(ours, "test_loss"), mean(theirs, "test_loss")
        texts.append(f"{losses[0]:.4f} compared with {losses[1]:.4f} if {label}")
        holds.append(losses[0] < (1 + LOSS) * losses[1])
    saving = mean(theirs, "payload_sent") / mean(ours, "payload_sent")
    text = f"{saving:.0f} times fewer bytes: test loss {', and '.join(texts)}"
    return text, verdict(*holds)


@claim(
    "Quasi-global momentum (Lin et al., 2021)",
    "Improves gossip on heterogeneous data",
    "gossip with local momentum (here: without momentum)",
)
def quasi_global(_: Runs) -> Outcome:
    return better("train.optimizer.momentum=0.7", "", f"sync=dpsgd {SKEWED}", "non-IID")


@claim(
    "D-PSGD (Lian et al., 2017)",
    "Faster than centralised SGD on slow networks",
    "one parameter server",
)
def dpsgd(runs: Runs) -> Outcome:
    ours = modelled_seconds(runs, "sync=dpsgd", 2)
    theirs = modelled_seconds(runs, "sync=bsp_ps sync.servers=0", RANKS - 1)
    text = f"time calculated for 100 Mbit/s: {100 * TARGET:.0f} % accuracy after {ours:.1f} s, "
    return f"{text}compared with {theirs:.1f} s", FASTER * ours < theirs


@claim(
    "SGP (Assran et al., 2019)", "As accurate as allreduce, with less communication", "allreduce"
)
def sgp(_: Runs) -> Outcome:
    return as_accurate("sync=sgp", "sync=bsp")


@claim(
    "CHOCO-SGD (Koloskova et al., 2019)", "Compressed gossip converges like exact gossip", "D-PSGD"
)
def choco(runs: Runs) -> Outcome:
    return converges_alike(runs, "sync=choco", "sync=dpsgd")


@claim(
    "Compressed push-sum (Toghani and Uribe, 2022)",
    "Converges with arbitrary compression on directed graphs",
    "exact push-sum",
)
def push_sum(runs: Runs) -> Outcome:
    return converges_alike(runs, "sync=push_sum_compressed", "sync=sgp sync.graph=exponential")


@claim("AD-PSGD (Lian et al., 2018)", "Much faster with stragglers", "D-PSGD")
def adpsgd(_: Runs) -> Outcome:
    return sooner("adpsgd", "dpsgd ring", *RANDOM)


@claim("AGP (Assran and Rabbat, 2021)", "Faster with stragglers", "synchronous gradient push")
def agp(_: Runs) -> Outcome:
    return sooner("agp", "sgp", *RANDOM)


@claim("Prague (Luo et al., 2020)", "Faster than allreduce when a worker is slow", "allreduce")
def prague(_: Runs) -> Outcome:
    return sooner("prague", "bsp", *PERMANENT)
