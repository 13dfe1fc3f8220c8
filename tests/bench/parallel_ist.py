"""The part `ist` of tests/bench/parallel: time to accuracy for a wide MLP on slow links.

Four ranks train on a third of Fashion-MNIST. Times exclude evaluations: they are the steps to the
target, times the mean step time on an emulated 100 Mbit/s network.
"""

from __future__ import annotations

import argparse
import dataclasses
import functools
import math
import tempfile
from collections.abc import Callable
from pathlib import Path

from claims.experiment import Runs
from claims.ist import Curve, Setting, measure
from markdown_table import head, row

WIDTH, EPOCHS, TARGETS = 1024, 16, (0.82, 0.84, 0.86)
OPTIMIZERS = ((0.1, 0), (0.2, 0), (0.05, 0.9), (0.1, 0.9))  # learning rate and momentum
FIRST_PERIOD, PERIODS = 40, (20, 80, 160)


def tune(strategy: str, curve_of: Callable[[Setting], Curve]) -> list[Curve]:
    """Tries each optimizer, and then each period with the best optimizer for each target."""
    first = 1 if strategy == "bsp" else FIRST_PERIOD
    curves = [curve_of(Setting(strategy, first, *optimizer)) for optimizer in OPTIMIZERS]
    best = {fastest(curves, target).setting for target in TARGETS if strategy != "bsp"}
    return curves + [curve_of(dataclasses.replace(s, period=p)) for s in best for p in PERIODS]


def final_accuracy(curve: Curve) -> float:
    return curve.accuracies[max(curve.accuracies)] if curve.accuracies else 0


def fastest(curves: list[Curve], target: float) -> Curve:
    return min(curves, key=lambda curve: (curve.seconds(target), -final_accuracy(curve)))


def show_time(curve: Curve, target: float) -> str:
    setting = curve.setting
    if math.isinf(curve.seconds(target)):
        return "not reached"
    period = "" if setting.strategy == "bsp" else f", period {setting.period}"
    return f"{curve.seconds(target):.1f} s (lr {setting.lr}, momentum {setting.momentum}{period})"


def main() -> None:
    argparse.ArgumentParser(description=__doc__).parse_args()
    times = (f"time to {100 * target:.0f} %" for target in TARGETS)
    head("strategy", *times, f"best accuracy after {EPOCHS} epochs")
    for strategy in ("ist", "local_sgd", "bsp"):
        with tempfile.TemporaryDirectory(prefix="parallel-") as scratch:
            runs = Runs(Path(scratch))
            curves = tune(strategy, functools.partial(measure, runs, width=WIDTH, epochs=EPOCHS))
        cells = (show_time(fastest(curves, target), target) for target in TARGETS)
        row(f"`{strategy}`", *cells, f"{100 * max(map(final_accuracy, curves)):.1f} %")
