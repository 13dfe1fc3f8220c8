"""AdaNet compared with a grid search that trains as many networks."""

from __future__ import annotations

import json
import statistics
import subprocess

from claims.experiment import Json, Outcome, Runs, claim
from runs import DSTRAIN, dataset

SEEDS = (1, 2, 3)


def sweep(runs: Runs, recipe: Json, *flags: str) -> Json:
    path = runs.write(recipe)
    command = [DSTRAIN, "sweep", path, "--run-dir", path + ".runs", "--json", "--quiet", *flags]
    result: Json = json.loads(subprocess.run(command, capture_output=True, check=True).stdout)
    return result


@claim(
    "AdaNet (Cortes et al., 2017; Weill et al., 2019)",
    "A network whose structure is learned is competitive with one found by grid search",
    "the best single network of a grid search",
)
def adanet(runs: Runs) -> Outcome:
    ensembles, singles, trained = [], [], []
    for seed in SEEDS:
        recipe = {
            "seed": seed,
            "hosts": "local:1",
            "data": {"format": "libsvm", "train": dataset("a9a/a9a"), "test": dataset("a9a/a9a.t")},
            "model": {"preset": "mlp", "hidden": [16]},
            "train": {"epochs": 2, "batch": 128, "optimizer": {"name": "adamw", "lr": 0.01}},
        }
        search = sweep(runs, recipe, "--adanet", "3")
        ensembles.append(search["ensemble"])
        trained.append(2 * len(search["iterations"]))
        grid = sweep(
            runs,
            recipe,
            "--set=model.hidden=[16],[16,16],[48]",
            "--set=train.optimizer.lr=0.003,0.01",
        )
        singles.append(max(grid["runs"], key=lambda run: float(run["accuracy"])))
    accuracy = [100 * statistics.mean(x["accuracy"] for x in side) for side in (ensembles, singles)]
    loss = statistics.mean(x["loss"] for x in ensembles)
    single_loss = statistics.mean(x["test_loss"] for x in singles)
    text = (
        f"a9a, mean of {len(SEEDS)} seeds: {accuracy[0]:.2f} % and test loss {loss:.4f} after "
        f"training {statistics.mean(trained):.1f} networks, compared with {accuracy[1]:.2f} % and "
        f"{single_loss:.4f} for the best of 6, which was selected on the test data"
    )
    wins = accuracy[0] >= accuracy[1], loss <= single_loss
    return text, wins[0] if wins[0] == wins[1] else None
