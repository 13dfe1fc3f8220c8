"""Peak memory and step time of a GPT with a small vocabulary whose matrices are split.

The peak is that of the largest process, from the start to the last checkpoint.
"""

from __future__ import annotations

import argparse
import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

from markdown_table import head, row
from runs import DSTRAIN


def measure(members: int) -> None:
    command = [DSTRAIN, "run", "recipe.yaml", "--run-dir", "run", "-q", "--json",
               "--hosts", f"local:{members}", "--set", f"parallel.tensor={members}"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
    if status:
        sys.exit("parallel: dstrain failed")
    parameters = json.loads(output)["parameters"]
    records = map(json.loads, Path("run/metrics.jsonl").read_text().splitlines())
    steps = [record for record in records if record["kind"] == "step"][1:]
    shutil.rmtree("run")
    row(members, f"{parameters:,}", f"{usage.ru_maxrss * 1024 / parameters:.1f}",
        *(f"{statistics.median(step[key] for step in steps):.3f}"
          for key in ("step_s", "exposed_comm_s")))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--members", type=int, nargs="+", default=[1, 2, 4],
                        help="values of parallel.tensor (default: 1 2 4)")
    parser.add_argument("--steps", type=int, default=6, help="steps of each run (default: 6)")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="parallel-") as scratch:
        os.chdir(scratch)
        os.environ["XDG_CACHE_HOME"] = f"{scratch}/cache"
        Path("text.txt").write_text(" ".join(map(str, range(2000))))
        Path("recipe.yaml").write_text(json.dumps({
            "model": {"preset": "gpt", "layers": 8, "width": 768, "heads": 12},
            "data": {"format": "text", "train": "text.txt", "context": 128},
            "train": {"steps": args.steps, "batch": 1, "threads": 1, "device": "cpu",
                      "optimizer": {"name": "adamw", "lr": 1e-4}},
            "checkpoint": {"every": 0},
        }))
        head("`parallel.tensor`", "parameters", "peak bytes per parameter", "step, s",
             "exposed communication, s")
        for members in args.members:
            measure(members)
