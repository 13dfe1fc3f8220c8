"""The accuracy of fedavg with clipped and noised updates, against its privacy loss."""

from __future__ import annotations

import math

from claims.experiment import Json, Outcome, Runs, claim, error_rate, mean
from claims.workloads import images

STEPS, CLIENTS = 64, (8, 64)
PERIODS, CLIPS = (64, 16, 4), (0.1, 0.3, 1)
RATES = (0.03, 0.1, 0.3)  # the baseline tunes these instead of the clipping norm
# For each epsilon, the multiplier of a single round at delta 1e-5, from dp-accounting 0.7.0.
MULTIPLIERS = {8: 1.20046, 100: 0.18934}
MARGIN = 5  # points of accuracy


def softmax(split: str, clients: int) -> Json:
    recipe = images(split) | {"hosts": f"local:{clients}", "model": {"preset": "mlp", "hidden": []}}
    recipe["data"]["shard"] = {"dirichlet": 1}
    recipe["train"] |= {"steps": STEPS, "eval_every": 0, "optimizer": {"name": "sgd", "lr": 0.1}}
    return recipe | {"sync": {"strategy": "fedavg"}}


def tuned_accuracy(runs: Runs, clients: int, epsilon: int | None) -> float:
    """In percent. Without an epsilon, there is neither clipping nor noise."""
    if epsilon:
        grid = [
            f"sync.period={period} sync.clip={clip} "
            f"sync.noise_multiplier={MULTIPLIERS[epsilon] * math.sqrt(STEPS / period)}"
            for period in PERIODS
            for clip in CLIPS
        ]
    else:
        grid = [f"sync.period={p} train.optimizer.lr={rate}" for p in PERIODS for rate in RATES]
    best = runs.tune(softmax("validation", clients), grid, error_rate)
    final = runs.repeat(softmax("test", clients), best)
    assert math.isclose(mean(final, "epsilon_spent"), epsilon or 0, rel_tol=1e-3)
    return 100 * mean(final, "accuracy")


@claim(
    "DP-FedAvg (McMahan et al., 2018)",
    "With enough clients, client-level privacy costs little accuracy",
    "`fedavg` without noise",
)
def dp_fedavg(runs: Runs) -> Outcome:
    """Holds if the most clients are within MARGIN of the baseline at epsilon 8."""
    few, many = ([tuned_accuracy(runs, n, e) for e in (*MULTIPLIERS, None)] for n in CLIENTS)
    shown = [" / ".join(f"{each:.1f}" for each in figures) for figures in (few, many)]
    return (
        f"accuracy at epsilon 8 / at 100 / without noise: {shown[0]} % with {CLIENTS[0]} clients, "
        f"{shown[1]} % with {CLIENTS[1]}",
        many[0] > many[-1] - MARGIN,
    )
