"""The recipes of tests/bench/auto, and its stored results."""

from __future__ import annotations

import json
import pathlib

from runs import Record, dataset, fashion_files, records_of


class Results:
    """A JSON Lines file with one line for each finished run."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.path = directory / "results.jsonl"
        self.all = records_of(self.path)

    def add(self, case: Record, measured: Record) -> None:
        self.all.append({**case, **measured})
        with open(self.path, "a", encoding="ascii") as file:
            file.write(json.dumps(self.all[-1]) + "\n")

    def of(self, **wanted: object) -> list[Record]:
        return [r for r in self.all if all(r.get(key) == value for key, value in wanted.items())]


def write_recipe(model: str, directory: pathlib.Path) -> str:
    train = {"threads": 1, "eval_ranks": "no"}
    if model == "mlp":
        data = {"format": "idx", "train": fashion_files("train"), "test": fashion_files("t10k")}
        data.update(scale=0.0111, shift=-0.81)
        layers = {"preset": "mlp", "hidden": [128, 64]}
        train.update(epochs=6, batch=512, schedule={"name": "cosine", "warmup": 50})
        train["optimizer"] = {"name": "sgd", "lr": 0.1, "momentum": 0.9}
    else:
        text = dataset("tinyshakespeare/input.txt")
        data = {"format": "text", "train": text, "test_share": 0.01, "context": 32, "stride": 344}
        layers = {"preset": "gpt", "layers": 2, "width": 48, "heads": 3}
        train.update(steps=800, batch=32, clip=1)
        train["schedule"] = {"name": "cosine", "warmup": 40, "floor": 0.1}
        train["optimizer"] = {"name": "adamw", "lr": 5e-3, "beta2": 0.99, "weight_decay": 0.1}
        train["optimizer"]["decay"] = "matrices"
    recipe = {"data": data, "model": layers, "train": train, "checkpoint": {"every": 0}}
    path = directory / f"{model}.yaml"
    path.write_text(json.dumps(recipe, indent=1))
    return str(path)


def decisions(run_dir: pathlib.Path) -> list[str]:
    """A run on one host has no plan.json, and one that was killed has no result."""
    paths = [path for name in ("plan.json", "result.json") if (path := run_dir / name).exists()]
    items = json.loads(paths[0].read_text()).get("decisions", []) if paths else []
    return [f"step {item['step']}: {item['summary']}" for item in items]
