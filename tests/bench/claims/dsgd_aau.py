"""DSGD-AAU, in virtual time. Each worker has five of the ten classes."""

from __future__ import annotations

import math
import sys

import numpy
from claims import plot
from claims.comparisons import POINTS
from claims.experiment import Runs, paper, reaches, word
from claims.simulation import FAST_ONLY, Goal, Setup, fastest, final
from markdown_table import head, row

METHODS = {
    "dsgd_aau": "DSGD-AAU",
    "dsgd_aau repeats 0": "DSGD-AAU, `repeats: 0`",
    "dsgd_aau ring": "the same on a ring",
    "adpsgd": "AD-PSGD",
    "waiting adpsgd": "AD-PSGD that waits for its peer",
    "prague": "Prague",
    "agp": "AGP",
    "dpsgd": "D-PSGD",
    "bsp": "allreduce",
}
RIVALS = ("adpsgd", "waiting adpsgd", "prague", "agp", "dpsgd")
BUDGET = 200
STRAGGLERS = {
    "random": Setup(32, batch=32, classes=5, probability=0.1, decay=BUDGET),
    "permanent": Setup(32, batch=32, classes=5, slow=3, decay=BUDGET),
}
RATES = (0.2, 0.3, 0.45, 0.7, 1.0)

# The theorem concerns the training loss, and runs that are so long that gradient noise limits them.
# Allreduce shows how much speed-up the task allows.
SCALED = ("dsgd_aau", "dsgd_aau repeats 0", "bsp")
WORKERS, BATCH, LOSS = (4, 8, 16, 32), 2, 0.45
FACTORS = (0.02, 0.01, 0.04)  # the rate is one of them times the square root of the workers


def note(*words: object) -> None:
    print(*words, file=sys.stderr, flush=True)


def accuracies(name: str, setup: Setup) -> list[float]:
    rate, points = final(name, setup, RATES)
    note(name, setup, "rate", rate, points)
    return [point.accuracy for point in points]


def steps_to_loss(name: str, workers: int) -> list[float]:
    """Per worker."""
    slowdown = 5 if name == "bsp" else 1
    times = slowdown * 8000 / workers, slowdown * 400000 / workers
    goal = Goal(lambda point: point.loss <= LOSS, ("train", "train"), *times)
    rates = [factor * math.sqrt(workers) for factor in FACTORS]
    rate, points = fastest(name, Setup(workers, BATCH, classes=5, probability=0.1), rates, goal)
    note(name, workers, "rate", rate, points)
    return [point.steps for point in points]


def spread(values: list[float]) -> str:
    return f"{numpy.mean(values):.1f} ± {numpy.std(values, ddof=1):.1f}"


@paper
def dsgd_aau(_: Runs) -> None:
    """The speed-up is linear if eight times the workers need at least 7.2 times fewer steps each.
    DSGD-AAU beats a rival if it is more accurate by POINTS with both kinds of stragglers."""
    scores = {name: [accuracies(name, each) for each in STRAGGLERS.values()] for name in METHODS}
    steps = {name: numpy.array([steps_to_loss(name, n) for n in WORKERS]) for name in SCALED}
    gains = {name: each[0] / each[-1] for name, each in steps.items()}

    columns = (f"accuracy with {kind} stragglers, %" for kind in STRAGGLERS)
    head("method", *columns, "speed-up from 4 to 32 workers")
    for name, label in METHODS.items():
        row(label, *map(spread, scores[name]), spread(gains[name]) if name in gains else "")

    with plot.panels("dsgd_aau", "Steps to a fixed loss, by number of workers") as (axes,):
        means = {METHODS[name].replace("`", ""): each.mean(1) for name, each in steps.items()}
        means["linear speed-up"] = means["DSGD-AAU"][0] * WORKERS[0] / numpy.array(WORKERS)
        series = {label: list(zip(WORKERS, each)) for label, each in means.items()}
        ylabel = f"steps per worker to a training loss of {LOSS}"
        plot.lines(axes, series, xlabel="workers", ylabel=ylabel, xscale="log", yscale="log")
        axes.minorticks_off()
        axes.set_xticks(WORKERS, map(str, WORKERS))
        axes.set_yticks([500, 1000, 2000, 4000], ["500", "1000", "2000", "4000"])

    for name in SCALED[:2]:
        leads = {each: numpy.mean(scores[name], 1) - numpy.mean(scores[each], 1) for each in RIVALS}
        unbeaten = [METHODS[each] for each, lead in leads.items() if min(lead) <= POINTS]
        linear = reaches(float(gains[name].mean()), WORKERS[-1] / WORKERS[0])
        reason = f", as it does not beat {' or '.join(unbeaten)}" if unbeaten else ""
        print(f"\n{METHODS[name]}. Linear speed-up: {word(linear)}.", end=" ")
        print(f"Best accuracy: {word(not unbeaten)}{reason}.")


@paper
def fewer_workers(_: Runs) -> None:
    head("method", "accuracy with permanent stragglers, %")
    for name, label in ("dsgd_aau", "DSGD-AAU"), (FAST_ONLY, "allreduce without the slow workers"):
        row(label, spread(accuracies(name, STRAGGLERS["permanent"])))
