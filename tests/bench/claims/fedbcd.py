"""Vertical federated learning."""

import math
from pathlib import Path

from claims.experiment import Outcome, Runs, claim, dataset

ROWS, FEATURES, HOSTS = 6000, 123, 3
ROUNDS = 80
BATCH = 1200  # an epoch of training rows is four rounds, and is followed by an evaluation
TARGET = 0.35  # test loss
RATES = {
    "sync.local_steps=1": (1.4, 2, 2.8),
    "sync.local_steps=5": (0.7, 1, 1.4),
    "sync.local_steps=5 sync.stale_gradient=fixed": (0.28, 0.4, 0.56),
}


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

    def rounds(method: str, rate: float) -> float:
        settings = f"{method} train.optimizer.lr={rate}"
        run = runs.train(recipe, f"data.id=id data.label=label data.standardise=no {settings}")
        reached = [row["step"] for row in run.records("eval") if row["loss"] <= TARGET]
        return min(reached, default=math.inf)

    one, five, fixed = (min(rounds(method, rate) for rate in RATES[method]) for method in RATES)
    text = (
        f"a9a on 3 hosts, best of 3 learning rates each: test loss {TARGET} after {five} rounds "
        f"({fixed} with `stale_gradient: fixed`), compared with {one}"
    )
    return text, five <= one / 2 < math.inf
