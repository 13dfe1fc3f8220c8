"""distilgpt2 on two pipeline stages at 100 Mbit/s, with one thread per rank.

A step has 16 micro-batches of 128 tokens. The pipeline is compared with one rank and with bsp on
an emulated link or, with --lab, also with torch.distributed.pipelining on two lab hosts.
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
from collections.abc import Callable, Sequence
from pathlib import Path

import testbed
from markdown_table import head, row

HERE = Path(__file__).resolve().parent
DSTRAIN = os.path.abspath(os.environ.get("DSTRAIN", HERE.parent.parent / "dstrain"))
MODEL, MICRO_BATCHES, CONTEXT = "distilbert/distilgpt2", 16, 128
WORDS = "the a river hill town road runs crosses reaches leaves old wide slowly and then , ."
STAGES = ("--set", "parallel.stages=2")
OURS = "two stages"

Case = Callable[[], list[float]]  # returns the seconds of each step


def step_seconds() -> list[float]:
    path = Path("run/metrics.jsonl")
    lines = path.read_text().split("\n")[:-1] if path.exists() else []
    return [record["step_s"] for record in map(json.loads, lines) if record["kind"] == "step"]


def train(steps: int, *flags: str, prefix: Sequence[str] = ()) -> list[float]:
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
    ranks = [subprocess.Popen([*bed.on_host(host), args.python, HERE / "stages_peer.py", str(rank),
                               json.dumps(settings)], stdout=subprocess.PIPE, text=True)
             for rank, host in enumerate(bed.addresses)]
    outputs = [rank.communicate()[0] for rank in ranks]
    if any(rank.returncode for rank in ranks):
        sys.exit("parallel: PyTorch failed")
    return json.loads(outputs[0].splitlines()[-1])


def compare(cases: dict[str, Case], rounds: int) -> None:
    """Leaves out the first step of each run, which allocates memory."""
    times = [{name: statistics.median(case()[1:]) for name, case in cases.items()}
             for _ in range(rounds)]
    head("layout", "step, s", "speed-up of two stages", "range of speed-ups")
    for name in cases:
        ratios = [seconds[name] / seconds[OURS] for seconds in times]
        row(name, f"{statistics.median(seconds[name] for seconds in times):.2f}",
            f"{statistics.median(ratios):.2f}", f"{min(ratios):.2f} to {max(ratios):.2f}")


def our_cases(steps: int, *hosts: str, prefix: Sequence[str] = ()) -> dict[str, Case]:
    on_hosts = functools.partial(train, steps, *hosts, prefix=prefix)
    return {
        OURS: functools.partial(on_hosts, *STAGES),
        "two stages, `wire: bf16`": functools.partial(
            on_hosts, *STAGES, "--set", "parallel.wire=bf16"),
        "one rank": functools.partial(train, steps, "--hosts", "local:1"),
        "two ranks, `bsp`": on_hosts,
    }


def compare_in_lab(args: argparse.Namespace) -> None:
    with testbed.up(Path("link.yaml").resolve()) as bed:
        os.environ["DSTRAIN_SSH_CONFIG"] = bed.ssh_config
        compare({
            **our_cases(args.steps, "--hosts", bed.hosts_file, prefix=bed.on_client),
            "PyTorch, two stages": functools.partial(train_peer, bed, args, True),
            "PyTorch, two stages, untied head": functools.partial(train_peer, bed, args, False),
        }, args.rounds)


def write_inputs(folder: str, steps: int) -> None:
    words = random.Random(0).choices(WORDS.split(), k=steps * MICRO_BATCHES * CONTEXT + 1)
    Path("text.txt").write_text(" ".join(words))
    Path("link.yaml").write_text("hosts: 2\nnic: 100mbit\n")
    Path("recipe.yaml").write_text(json.dumps({
        "model": {"pretrained": folder},
        "data": {"format": "text", "train": "text.txt", "context": CONTEXT},
        "train": {"epochs": 100, "batch": MICRO_BATCHES, "micro_batch": 1, "threads": 1,
                  "device": "cpu", "optimizer": {"name": "adamw", "lr": 1e-5}},
        "checkpoint": {"every": 0},
    }))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--python", required=True, type=os.path.abspath,
                        help="the Python that tests/bench/torch-current installs")
    parser.add_argument("--lab", action="store_true", help="use two lab hosts (needs root)")
    parser.add_argument("--rounds", type=int, default=3, help="runs of each case (default: 3)")
    parser.add_argument("--steps", type=int, default=3, help="steps of each run (default: 3)")
    args = parser.parse_args()
    found = subprocess.check_output([args.python, HERE / "finetune_peer.py", "download", MODEL])
    folder = json.loads(found.splitlines()[-1])["folder"]
    with tempfile.TemporaryDirectory(prefix="parallel-") as scratch:
        os.chdir(scratch)
        os.environ["XDG_CACHE_HOME"] = f"{scratch}/cache"
        write_inputs(folder, args.steps)
        if args.lab:
            compare_in_lab(args)
        else:
            compare(our_cases(args.steps, "--emulate", "link.yaml"), args.rounds)
