"""The recipes of tests/bench/auto, and a way to follow a run while it trains."""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import shlex
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

from compression_runs import Results, fashion_files

Record = dict[str, Any]
POLL_S = 0.02
STOP_S = 60


def sets(*settings: str) -> list[str]:
    return [f"--set={setting}" for setting in settings]


def stored_results(directory: pathlib.Path) -> Results:
    return Results(os.environ.get("BENCH_RESULTS", directory / "results.jsonl"))


def write_recipe(model: str, directory: pathlib.Path) -> str:
    train = {"threads": 1, "eval_ranks": "no"}
    if model == "mlp":
        data = {"format": "idx", "train": fashion_files("train"), "test": fashion_files("t10k")}
        data.update(scale=0.0111, shift=-0.81)
        layers = {"preset": "mlp", "hidden": [128, 64]}
        train.update(epochs=6, batch=512, schedule={"name": "cosine", "warmup": 50})
        train["optimizer"] = {"name": "sgd", "lr": 0.1, "momentum": 0.9}
    else:
        text = os.path.abspath(os.path.join(os.environ["DATA"], "tinyshakespeare", "input.txt"))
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


def follow(
    command: list[str], run_dir: pathlib.Path, enough: Callable[[Record], bool], limit_s: float
) -> bool:
    """Runs dstrain, and stops it when `enough` accepts a record of metrics.jsonl.

    Each record gains "time", the seconds since the command. Returns false if the run failed or
    exceeded the limit. Its output is kept next to the run directory.
    """
    shutil.rmtree(run_dir, ignore_errors=True)
    command = [*command, "--run-dir", str(run_dir)]
    metrics, log = run_dir / "metrics.jsonl", run_dir.with_suffix(".log")
    start, offset, done, ended = time.monotonic(), 0, False, False
    with open(log, "wb") as output:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    try:
        while not done and not ended and time.monotonic() < start + limit_s:
            time.sleep(POLL_S)
            ended, now = process.poll() is not None, time.monotonic() - start
            with contextlib.suppress(FileNotFoundError), open(metrics, "rb") as file:
                file.seek(offset)
                lines = [line for line in file.read().splitlines(True) if line.endswith(b"\n")]
                offset += sum(map(len, lines))
                done = any(enough({**json.loads(line), "time": now}) for line in lines)
    finally:
        process.send_signal(signal.SIGINT)
        try:
            process.wait(STOP_S)
        except subprocess.TimeoutExpired:
            print(f"auto: '{shlex.join(command)}' ignored SIGINT", file=sys.stderr)
            process.kill()
            process.wait()
    if done or (ended and process.returncode == 0):
        return True
    reason = "failed" if ended else f"took more than {limit_s:.0f} s"
    print(f"{log.read_text()[-2000:]}auto: '{shlex.join(command)}' {reason}", file=sys.stderr)
    return False


def decisions(run_dir: pathlib.Path) -> list[str]:
    """A run on one host has no plan.json, and one that was killed has no result."""
    paths = [path for name in ("plan.json", "result.json") if (path := run_dir / name).exists()]
    items = json.loads(paths[0].read_text()).get("decisions", []) if paths else []
    return [f"step {item['step']}: {item['summary']}" for item in items]
