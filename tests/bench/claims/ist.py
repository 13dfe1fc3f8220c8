"""Independent subnet training."""

from __future__ import annotations

import dataclasses
import math

from claims import workloads
from claims.experiment import FASTER, Json, Outcome, Runs, claim, verdict

RANKS, BATCH = 4, 500
EPOCH = workloads.SAMPLES // BATCH  # steps
NETWORK = {"hosts": RANKS, "nic": "100mbit"}


@dataclasses.dataclass(frozen=True)
class Setting:
    strategy: str
    period: int  # 1 for bsp
    lr: float
    momentum: float


@dataclasses.dataclass
class Curve:
    accuracies: dict[int, float]  # by step, for the ends of epochs that also end a round
    step_s: float  # on NETWORK, without evaluations

    def seconds(self, target: float) -> float:
        steps = (step for step, accuracy in self.accuracies.items() if accuracy >= target)
        return next(steps, math.inf) * self.step_s


def measure(runs: Runs, setting: Setting, width: int, epochs: int) -> Curve:
    """The network does not affect accuracy, so only one round is run on it, to time the steps."""
    optimizer = {"name": "sgd", "lr": setting.lr, "momentum": setting.momentum}
    period = {} if setting.strategy == "bsp" else {"period": setting.period}
    recipe: Json = {
        "data": workloads.images()["data"],
        "model": {"preset": "mlp", "hidden": [width, width]},
        "train": {"batch": BATCH, "threads": 1, "eval_ranks": "no", "optimizer": optimizer},
        "sync": {"strategy": setting.strategy, **period},
        "checkpoint": {"every": 0},
    }
    training = f"hosts=local:{RANKS} transport=inproc train.epochs={epochs}"
    result = runs.train(recipe, training).result
    evaluations = [e for e in result.get("evaluations", []) if e["step"] % setting.period == 0]
    if not evaluations:  # diverged
        return Curve({}, math.inf)
    untested = {key: value for key, value in recipe["data"].items() if key != "test"}
    timing = f"train.steps={max(setting.period, 4)}"
    run = runs.train({**recipe, "data": untested}, timing, "--emulate", runs.write(NETWORK))
    steps = run.records("step")
    return Curve(
        {each["step"]: each["accuracy"] for each in evaluations},
        steps[-1]["elapsed_s"] / len(steps),
    )


@claim(
    "Independent subnet training (Yuan et al., 2022)",
    "Disjoint subnets reach a given accuracy sooner than data parallelism and local SGD",
    "`bsp`; `local_sgd`",
)
def ist(runs: Runs) -> Outcome:
    target = 0.82
    subnets, local, bsp = (
        measure(runs, Setting(strategy, period, 0.05, 0.9), 512, epochs).seconds(target)
        for strategy, period, epochs in (("ist", 40, 8), ("local_sgd", 40, 4), ("bsp", 1, 3))
    )
    result = (
        f"MLP with two layers of 512 units, {RANKS} ranks, 100 Mbit/s, not tuned: "
        f"{100 * target:.0f} % after "
        f"{subnets:.1f} s, compared with {bsp:.0f} s for `bsp` and {local:.1f} s for `local_sgd`"
    )
    gains = (bsp / subnets > FASTER, local / subnets > FASTER)
    return result, verdict(*gains)
