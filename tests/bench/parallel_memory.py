"""GPT-2 124M trains, is stopped and resumes on four ranks that are limited to 1 GiB each.

The weights and tokens are random. The limit (RLIMIT_DATA) also applies to the orchestrator.
"""

from __future__ import annotations

import argparse
import array
import json
import os
import random
import re
import resource
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from markdown_table import head, row
from runs import DSTRAIN

RANKS, VOCABULARY, LIMIT = 4, 50257, 1 << 30
RECIPE = f"""\
hosts: local:{RANKS}
data: {{format: tokens, layout: uint16, train: tokens.bin, context: 128, vocabulary: {VOCABULARY}}}
model: {{preset: gpt, layers: 12, width: 768, heads: 12, gelu: tanh}}
train: {{steps: 1000, batch: 2, clip: 1, threads: 1, optimizer: {{name: adamw, lr: 1e-4}}}}
parallel: {{stages: {RANKS}}}
checkpoint: {{keep: 1}}
"""


def limit_memory() -> None:
    resource.setrlimit(resource.RLIMIT_DATA, (LIMIT, LIMIT))


def steps_done() -> int:
    metrics = Path("run/metrics.jsonl")
    return metrics.read_text().count('"kind":"step"') if metrics.exists() else 0


def rank_pids() -> list[int]:
    """Returns nothing until all ranks have started."""
    status = subprocess.run([DSTRAIN, "status", "run", "--json"], capture_output=True, check=False)
    ranks = json.loads(status.stdout).get("ranks") if status.returncode == 0 else None
    pids = [rank.get("pid") for rank in ranks or []]
    return pids if len(pids) == RANKS and all(pids) else []


def peak_bytes(pid: int) -> int:
    try:
        found = re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())
    except OSError:
        return 0
    return 1024 * int(found[1]) if found else 0


def train_and_stop(name: str, steps: int, *command: str) -> None:
    """Stops the run after `steps` further steps, and prints the peak of each process."""
    goal = steps_done() + steps
    peaks = [0] * (1 + RANKS)
    pids: list[int] = []
    stop = None
    with open("log", "w") as log, subprocess.Popen([DSTRAIN, *command], stdout=log, stderr=log,
                                                   preexec_fn=limit_memory) as process:
        while process.poll() is None:
            if not pids and steps_done() > goal - steps:
                pids = rank_pids()
            for i, pid in enumerate([process.pid, *pids]):
                peaks[i] = max(peaks[i], peak_bytes(pid))
            if not stop and pids and steps_done() >= goal:
                stop = subprocess.Popen([DSTRAIN, "stop", "run"], stdout=log, stderr=log)
            time.sleep(0.05)
    if not stop or stop.wait() != 0 or not Path(f"run/checkpoints/step-{steps_done()}").exists():
        sys.exit(f"parallel: {name} failed:\n{Path('log').read_text()}")
    row(name, steps_done(), *(round(peak / 2**20) for peak in peaks))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--steps", type=int, default=2, help="steps before a stop (default: 2)")
    parser.add_argument("--blocks", help="parallel.blocks, such as [0,4,4,4] (default: planned)")
    args = parser.parse_args()
    blocks = ["--set", f"parallel.blocks={args.blocks}"] if args.blocks else []
    with tempfile.TemporaryDirectory(prefix="parallel-") as scratch:
        os.chdir(scratch)
        os.environ["XDG_CACHE_HOME"] = f"{scratch}/cache"
        os.environ["XDG_STATE_HOME"] = f"{scratch}/state"
        tokens = array.array("H", random.Random(1).choices(range(VOCABULARY), k=1 << 16))
        Path("tokens.bin").write_bytes(tokens.tobytes())
        Path("recipe.yaml").write_text(RECIPE)
        head("peak resident memory, MiB", "stopped at step", "orchestrator",
             *(f"rank {rank}" for rank in range(RANKS)))
        train_and_stop("run", args.steps, "run", "recipe.yaml", "--run-dir", "run", *blocks)
        train_and_stop("resume", args.steps, "resume", "run")
        subprocess.run([DSTRAIN, "ckpt", "verify", "run"], check=True, stdout=subprocess.DEVNULL,
                       preexec_fn=limit_memory)
