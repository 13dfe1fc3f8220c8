"""Overlays that are chosen by cycle time, on an emulated network."""

from __future__ import annotations

import statistics

from claims.experiment import Outcome, Runs, claim, mean, reaches
from claims.fedgen import recipe_of, small_fashion
from runs import dataset


@claim(
    "Throughput-optimal overlays (Marfoq et al., 2020)",
    "An overlay chosen by cycle time trains up to 9 times as fast",
    "gossip on the best star",
)
def overlay(runs: Runs) -> Outcome:
    recipe = recipe_of(small_fashion(runs), {"preset": "mlp", "hidden": [64]}, 40, 320)
    links = dataset("wan/dtfm_region_pairs.csv")

    def measure(strategy: str, graph: str) -> tuple[float, float]:
        settings = f"sync={strategy} sync.graph={graph} train.optimizer.lr=0.2"
        done = runs.repeat(recipe, settings, "--emulate", links)
        times = [[step["elapsed_s"] for step in run.records("step")[10:]] for run in done]
        step_s = statistics.fmean((each[-1] - each[0]) / (len(each) - 1) for each in times)
        return 1e3 * step_s, 100 * mean(done, "accuracy")

    directed, undirected = measure("sgp", "fastest"), measure("dpsgd", "fastest")
    star = measure("dpsgd", "star")
    text = (
        f"10 emulated regions, 40 steps: {directed[0]:.0f} ms per step and {directed[1]:.1f} % "
        f"with `sgp`, {undirected[0]:.0f} ms and {undirected[1]:.1f} % with `dpsgd`, compared with "
        f"{star[0]:.0f} ms and {star[1]:.1f} %"
    )
    return text, reaches(star[0] / min(directed[0], undirected[0]), 9)
