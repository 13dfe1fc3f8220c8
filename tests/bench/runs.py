"""Runs dstrain for the benchmarks, and reads what the runs write."""

from __future__ import annotations

import contextlib
import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
DSTRAIN = os.path.abspath(os.environ.get("DSTRAIN", ROOT / "dstrain"))
BASELINE = os.environ.get("BASELINE") and os.path.abspath(os.environ["BASELINE"])  # a checkout
FASHION = "/usr/share/datasets/fashion-mnist"
POLL_S = 0.02
STOP_S = 60
PLAN_TERMS = {  # in JSON, and on the screen
    " near,": " local,",
    " of all)": " global)",
    " far)": " across)",
    "rack-major": "rack order",
    "own order": "searched order",
}

Record = dict[str, Any]


def sets(*settings: str) -> list[str]:
    return [f"--set={setting}" for setting in settings]


def plan_label(name: str) -> str:
    for stored, shown in PLAN_TERMS.items():
        name = name.replace(stored, shown)
    return name


def builds() -> list[str]:
    """Returns this dstrain, and the baseline's if there is one."""
    return [DSTRAIN, *([f"{BASELINE}/dstrain"] if BASELINE else [])]


def compare(what: str, values: list[float]) -> None:
    """Prints a figure for each of builds(). It goes to standard error, which is not published."""
    if len(values) > 1:
        print(f"{what}: {values[0]:.3g}, baseline {values[1]:.3g}", file=sys.stderr, flush=True)


def dataset(name: str) -> str:
    if "DATA" not in os.environ:
        sys.exit("set DATA to the directory with the datasets; see tests/bench/README.md")
    return os.path.abspath(os.path.join(os.environ["DATA"], name))


def fashion_files(part: str) -> dict[str, str]:
    kinds = ("images", 3), ("labels", 1)
    return {kind: f"{FASHION}/{part}-{kind}-idx{rank}-ubyte.gz" for kind, rank in kinds}


def environment(threads: int = 1) -> dict[str, str]:
    """Limits the threads of libraries, and lets OpenBLAS choose its own kernels."""
    inherited = {key: value for key, value in os.environ.items() if not key.startswith("OPENBLAS_")}
    return {**inherited, "OMP_NUM_THREADS": str(threads), "OPENBLAS_NUM_THREADS": str(threads)}


def records_of(path: Path | str, kind: str = "") -> list[Record]:
    """Returns the complete lines of a JSON Lines file, optionally only those of one kind."""
    with contextlib.suppress(FileNotFoundError), open(path, encoding="utf-8") as lines:
        records = (json.loads(line) for line in lines if line.endswith("\n"))
        return [record for record in records if not kind or record["kind"] == kind]
    return []


def diverged(run_dir: Path | str) -> bool:
    """The result has no key for a non-finite value, so a test checks the wording."""
    path = Path(run_dir, "result.json")
    return path.exists() and "finite" in json.loads(path.read_text("utf-8")).get("error", "")


def crossing(points: list[tuple[float, float]], level: float) -> float | None:
    """Returns the x at which points (x, y) first rise to a level, by linear interpolation."""
    for (before, low), (after, high) in zip(points[:1] + points, points):
        if high >= level:
            return before + (after - before) * ((level - low) / (high - low) if high != low else 1)
    return None


def in_parallel(function: Callable[[Any], Any], items: Iterable[Any], jobs: int) -> list[Any]:
    pool = ThreadPoolExecutor(jobs)
    try:
        return list(pool.map(function, items))
    finally:
        pool.shutdown(cancel_futures=True)


def follow(
    command: list[str], run_dir: Path, enough: Callable[[Record], bool], limit_s: float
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
        process = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=environment()
        )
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
            print(f"'{shlex.join(command)}' ignored SIGINT", file=sys.stderr)
            process.kill()
            process.wait()
    if done or (ended and process.returncode == 0):
        return True
    reason = "failed" if ended else f"took more than {limit_s:.0f} s"
    print(f"{log.read_text()[-2000:]}'{shlex.join(command)}' {reason}", file=sys.stderr)
    return False
