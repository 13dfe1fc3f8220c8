"""Vertical federated learning."""

import math
from pathlib import Path

from claims.experiment import Outcome, Runs, claim, dataset

ROWS, FEATURES, HOSTS = 6000, 123, 3
ROUNDS = 80
BATCH = 1200  # an epoch of training rows is four rounds
TARGET = 0.35  # test loss
RATES = {1: (1, 1.4, 2, 2.8), 5: (0.5, 0.7, 1, 1.4)}


def split_columns(scratch: Path) -> dict[str, dict[str, object]]:
    """Gives each host a third of the columns of a9a, and the first one the labels."""
    lines = Path(dataset("a9a/a9a")).read_text().splitlines()[:ROWS]
    rows = [(line.split()[0], {pair.split(":")[0] for pair in line.split()[1:]}) for line in lines]
    hosts: dict[str, dict[str, object]] = {}
    for host in range(HOSTS):
        columns = [str(1 + i) for i in range(FEATURES) if i * HOSTS // FEATURES == host]
        table = [["id", *(f"x{column}" for column in columns), "label"]]
        table += [
            [str(i), *(str(int(column in present)) for column in columns), label]
            for i, (label, present) in enumerate(rows)
        ]
        directory = scratch / f"host{host}"
        directory.mkdir()
        text = "".join(",".join(row[:-1] if host else row) + "\n" for row in table)
        (directory / "a9a.csv").write_text(text)
        hosts[directory.name] = {"local": True, "data_dir": str(directory)}
    return hosts


@claim(
    "FedBCD (Liu et al., 2022)",
    "Several local steps per exchange save rounds; we ask that 5 need at most half as many",
    "one local step (FedSGD)",
)
def fedbcd(runs: Runs) -> Outcome:
    recipe = {
        "hosts": runs.write({"hosts": split_columns(runs.scratch)}),
        "data": {"format": "csv", "where": "hosts", "train": "a9a.csv", "test_share": 0.2},
        "model": "logistic",
        "train": {"steps": ROUNDS, "batch": BATCH, "optimizer": {"name": "sgd", "momentum": 0}},
        "sync": {"strategy": "fedbcd"},
    }

    def rounds(steps: int, rate: float) -> float:
        settings = f"sync.local_steps={steps} train.optimizer.lr={rate}"
        run = runs.train(recipe, f"data.id=id data.label=label data.standardise=no {settings}")
        reached = [row["step"] for row in run.records("eval") if row["loss"] <= TARGET]
        return min(reached, default=math.inf)

    one, five = (min((rounds(steps, rate), rate) for rate in RATES[steps]) for steps in RATES)
    text = (
        f"a9a, logistic regression on 3 hosts, best of 4 learning rates: test loss {TARGET} after "
        f"{five[0]} rounds (rate {five[1]}), compared with {one[0]} (rate {one[1]})"
    )
    return text, five[0] <= one[0] / 2 < math.inf
