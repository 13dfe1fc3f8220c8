"""AdaNet compared with a grid search that trains as many networks."""

from __future__ import annotations

import json
import statistics
import subprocess

from claims.experiment import SEEDS, Json, Outcome, Runs, claim, held_out_loss, mean, verdict
from runs import DSTRAIN, dataset


def sweep(runs: Runs, recipe: Json, *flags: str) -> Json:
    path = runs.write(recipe)
    command = [DSTRAIN, "sweep", path, "--run-dir", path + ".runs", "--json", "--quiet", *flags]
    result: Json = json.loads(subprocess.run(command, capture_output=True, check=True).stdout)
    return result


@claim(
    "AdaNet (Cortes et al., 2017; Weill et al., 2019)",
    "A learned structure is competitive with grid search",
    "the best single network of a grid search",
)
def adanet(runs: Runs) -> Outcome:
    recipe: Json = {
        "hosts": "local:1",
        "data": {"format": "libsvm", "train": dataset("a9a/a9a")},
        "model": {"preset": "mlp", "hidden": [16]},
        "train": {"epochs": 2, "batch": 128, "optimizer": {"name": "adamw", "lr": 0.01}},
    }
    grid = [
        f"model.hidden={hidden} train.optimizer.lr={rate}"
        for hidden in ("[16]", "[16,16]", "[48]")
        for rate in (0.003, 0.01)
    ]
    best = runs.tune({**recipe, "data": {**recipe["data"], "test_share": 0.2}}, grid, held_out_loss)
    recipe["data"]["test"] = dataset("a9a/a9a.t")
    singles = runs.repeat(recipe, best)
    searches = [sweep(runs, {**recipe, "seed": seed}, "--adanet", "3") for seed in SEEDS]
    accuracy, loss = (
        statistics.mean(search["ensemble"][key] for search in searches)
        for key in ("accuracy", "loss")
    )
    single = mean(singles, "accuracy"), mean(singles, "test_loss")
    text = (
        f"a9a: {100 * accuracy:.2f} % and test loss {loss:.4f} after training up to 6 networks, "
        f"compared with {100 * single[0]:.2f} % and {single[1]:.4f} for the best of 6"
    )
    return text, verdict(accuracy >= single[0], loss <= single[1])
