"""distilgpt2 on two pipeline stages at 100 Mbit/s, with one thread per rank.

A step has 16 micro-batches of 128 tokens. The pipeline is compared with one rank, with bsp and
with torch.distributed.pipelining, on two lab hosts. Needs root.
"""

from __future__ import annotations

import argparse
import functools
import json
import os
import random
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

import testbed
from markdown_table import head, row
from runs import DSTRAIN

PEER = Path(__file__).resolve().with_name("programs")
MODEL, MICRO_BATCHES, CONTEXT = "distilbert/distilgpt2", 16, 128
WORDS = "the a river hill town road runs crosses reaches leaves old wide slowly and then , ."
STAGES = ("--set", "parallel.stages=2")
OURS = "two stages"


def step_seconds() -> list[float]:
    path = Path("run/metrics.jsonl")
    lines = path.read_text().split("\n")[:-1] if path.exists() else []
    return [record["step_s"] for record in map(json.loads, lines) if record["kind"] == "step"]


def train(*flags: str, steps: int, prefix: Sequence[str] = ()) -> list[float]:
    """Ends the run before its checkpoint, which would occupy the link for minutes."""
    with subprocess.Popen([*prefix, DSTRAIN, "run", "recipe.yaml", "--run-dir", "run", "-q",
                           *flags], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as process:
        while len(seconds := step_seconds()) < steps and process.poll() is None:
            time.sleep(0.2)
        subprocess.run([*prefix, DSTRAIN, "stop", "run", "--now"], capture_output=True)
        errors = process.communicate()[1]
    if len(seconds) < steps:
        sys.exit(errors.decode())
    shutil.rmtree("run")
    return seconds[:steps]


def train_peer(bed: testbed.Testbed, args: argparse.Namespace, tied: bool) -> list[float]:
    settings = {"steps": args.steps, "micro_batches": MICRO_BATCHES, "context": CONTEXT,
                "tied": tied, "address": next(iter(bed.addresses.values()))}
    ranks = [subprocess.Popen([*bed.on_host(host), args.torch, PEER / "stages_peer.py", str(rank),
                               json.dumps(settings)], stdout=subprocess.PIPE, text=True)
             for rank, host in enumerate(bed.addresses)]
    outputs = [rank.communicate()[0] for rank in ranks]
    if any(rank.returncode for rank in ranks):
        sys.exit("parallel: PyTorch failed")
    return json.loads(outputs[0].splitlines()[-1])


def compare(bed: testbed.Testbed, args: argparse.Namespace) -> None:
    """Leaves out the first step of each run, which allocates memory."""
    on_hosts = functools.partial(train, "--hosts", bed.hosts_file, prefix=bed.on_client)
    runs = {
        OURS: on_hosts(*STAGES, steps=args.steps),
        "two stages, `wire: bf16`": on_hosts(*STAGES, "--set=parallel.wire=bf16", steps=args.steps),
        "one rank": train("--hosts", "local:1", steps=args.steps),
        "two ranks, `bsp`": on_hosts(steps=2),  # the link sets its time, so one step is enough
        "PyTorch, two stages": train_peer(bed, args, True),
        "PyTorch, two stages, untied head": train_peer(bed, args, False),
    }
    times = {name: statistics.median(seconds[1:]) for name, seconds in runs.items()}
    head("layout", "step, s", "speedup of two stages")
    for name, seconds in times.items():
        row(name, f"{seconds:.2f}", f"{seconds / times[OURS]:.2f}")


def write_inputs(folder: str, steps: int) -> None:
    words = random.Random(0).choices(WORDS.split(), k=steps * MICRO_BATCHES * CONTEXT + 1)
    Path("text.txt").write_text(" ".join(words))
    Path("recipe.yaml").write_text(json.dumps({
        "model": {"pretrained": folder},
        "data": {"format": "text", "train": "text.txt", "context": CONTEXT},
        "train": {"epochs": 100, "batch": MICRO_BATCHES, "micro_batch": 1, "threads": 1,
                  "device": "cpu", "optimizer": {"name": "adamw", "lr": 1e-5}},
        "checkpoint": {"every": 0},
    }))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--torch", required=True, type=os.path.abspath,
                        help="the Python that tests/bench/torch-current installs")
    parser.add_argument("--steps", type=int, default=3, help="steps of each run (default: 3)")
    args = parser.parse_args()
    found = subprocess.check_output([args.torch, PEER / "finetune_peer.py", "download", MODEL])
    folder = json.loads(found.splitlines()[-1])["folder"]
    with tempfile.TemporaryDirectory(prefix="parallel-") as scratch:
        os.chdir(scratch)
        os.environ["XDG_CACHE_HOME"] = f"{scratch}/cache"
        write_inputs(folder, args.steps)
        with testbed.up("hosts: 2\nnic: 100mbit\n") as bed:
            os.environ["DSTRAIN_SSH_CONFIG"] = bed.ssh_config
            compare(bed, args)
