"""Regularised linear problems, whose objective is computed from exported weights."""

from __future__ import annotations

import dataclasses
import json
import struct
import subprocess
from pathlib import Path
from typing import Any

import numpy as np
from claims.experiment import Json, Run
from runs import DSTRAIN, dataset

Array = Any


@dataclasses.dataclass
class Table:
    data: Json  # the recipe's section
    x: Array
    y: Array  # -1 or 1 for classes


def a9a(scratch: Path, rows: int | None = None) -> Table:
    lines = Path(dataset("a9a/a9a")).read_text().splitlines(keepends=True)[:rows]
    path = scratch / "a9a"
    path.write_text("".join(lines))
    x = np.zeros((len(lines), 123))
    for i, line in enumerate(lines):
        x[i, [int(pair.split(":")[0]) - 1 for pair in line.split()[1:]]] = 1
    y = np.array([float(line.split()[0]) for line in lines])
    return Table({"format": "libsvm", "train": str(path), "features": 123}, x, y)


@dataclasses.dataclass
class Problem:
    table: Table
    loss: str
    l1: float
    l2: float

    def recipe(self, sync: Json, shard: Json | str) -> Json:
        penalty = {key: value for key, value in (("l1", self.l1), ("l2", self.l2)) if value}
        return {"data": {**self.table.data, "shard": shard},
                "model": {"layers": [{"layer": "linear", "outputs": 1}], "loss": self.loss},
                "sync": {**sync, **penalty}}

    def objective(self, weight: Array, bias: float) -> float:
        z, y = self.table.x @ weight + bias, self.table.y
        losses = {"hinge": np.maximum(0, 1 - y * z), "logistic": np.logaddexp(0, -y * z),
                  "mean_squared_error": (z - y) ** 2}[self.loss]
        return float(losses.mean() + self.l1 * abs(weight).sum() + self.l2 / 2 * weight @ weight)

    def reached(self, run: Run) -> float:
        path = run.directory.with_suffix(".safetensors")
        subprocess.run([DSTRAIN, "export", run.directory, "--quiet", "-o", path], check=True,
                       stdout=subprocess.DEVNULL)
        raw = path.read_bytes()
        length = struct.unpack_from("<Q", raw)[0]
        header, body = json.loads(raw[8:8 + length]), raw[8 + length:]
        weight, bias = (np.frombuffer(body[slice(*header[name]["data_offsets"])], "<f4")
                        for name in ("0.weight", "0.bias"))
        return self.objective(weight.astype(float), float(bias[0]))
