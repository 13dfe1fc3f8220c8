"""Planned and equal cuts on four lab hosts, one of which computes at half speed. Needs root.

The hosts share this machine's CPUs, so a cgroup limits each to a fixed part of one core: 40 %, and
20 % for the slow host. Together they need 1.4 idle cores. dstrain is not told their speeds; it
measures them, as on real hosts. Polling is turned off, because it would use up a host's quota.

Equal cuts are tried with the slow host at each place in the ring, and their best result counts.
The simple alternative is a pipeline of only the fast hosts.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import random
import shutil
import statistics
import subprocess
import tempfile
from pathlib import Path

import testbed
import yaml
from markdown_table import head, row
from runs import DSTRAIN

SPEEDS = (1, 1, 0.5, 1)
SLOW, BLOCKS, MICRO_BATCHES = 2, 28, 32


def train(bed: testbed.Testbed, *settings: str, hosts: str = "") -> tuple[str, float, float]:
    """Returns the cuts, and the predicted and measured step times, without the first step."""
    flags = [word for setting in settings for word in ("--set", setting)]
    subprocess.run([*bed.on_client, DSTRAIN, "run", "recipe.yaml", "--run-dir", "run", "-q",
                    "--hosts", hosts or bed.hosts_file, *flags],
                   check=True, stdout=subprocess.DEVNULL)
    layout = json.loads(Path("run/plan.json").read_text())["layout"]
    records = map(json.loads, Path("run/metrics.jsonl").read_text().splitlines())
    seconds = [record["step_s"] for record in records if record["kind"] == "step"]
    shutil.rmtree("run")
    slow = None if hosts else SLOW
    cuts = ", ".join(f"{rank['blocks']}{' (slow)' if rank['rank'] == slow else ''}"
                     for rank in layout["ranks"])
    return cuts, layout["step_s"], statistics.median(seconds[1:])


def write_fast_hosts(bed: testbed.Testbed) -> str:
    inventory = yaml.safe_load(Path(bed.hosts_file).read_text())
    del inventory["hosts"][list(bed.addresses)[SLOW]]
    Path("fast.yaml").write_text(yaml.safe_dump(inventory, sort_keys=False))
    return "fast.yaml"


def compare(bed: testbed.Testbed, stages: list[int], rounds: int) -> None:
    cases = [("planned", train(bed)) for _ in range(rounds)]
    fast = len(SPEEDS) - 1
    blocks = [(BLOCKS + i) // fast for i in range(fast)]
    layout = f"parallel.stages={fast}", f"parallel.blocks={blocks}"
    cases.append(("without the slow host", train(bed, *layout, hosts=write_fast_hosts(bed))))
    for stage in stages:
        order = [rank for rank in range(len(SPEEDS)) if rank != SLOW]
        order.insert(stage, SLOW)
        cases.append(("equal", train(bed, f"parallel.blocks={[BLOCKS // len(order)] * len(order)}",
                                     f"parallel.order={order}")))
    equal_s = min(step_s for name, (_, _, step_s) in cases if name == "equal")
    head("cuts", "blocks of each stage", "step, s", "predicted, s", "error",
         "speed-up over the best equal cuts")
    for name, (cuts, predicted_s, step_s) in cases:
        row(name, cuts, f"{step_s:.2f}", f"{predicted_s:.2f}",
            f"{100 * (predicted_s / step_s - 1):+.0f} %", f"{equal_s / step_s:.2f}")


def write_inputs(steps: int) -> None:
    Path("text.txt").write_text("".join(random.Random(0).choices("abcdefgh ", k=100_000)))
    Path("recipe.yaml").write_text(json.dumps({
        "model": {"preset": "gpt", "layers": BLOCKS, "width": 128, "heads": 4},
        "data": {"format": "text", "train": "text.txt", "context": 128},
        "train": {"steps": steps, "batch": MICRO_BATCHES, "threads": 1, "device": "cpu",
                  "optimizer": {"name": "adamw", "lr": 1e-4}},
        "parallel": {"stages": len(SPEEDS)},
        "transport": {"look": "0s"},
        "checkpoint": {"every": 0},
    }))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3, help="planned runs (default: 3)")
    parser.add_argument("--steps", type=int, default=4, help="steps of each run (default: 4)")
    parser.add_argument("--slow-stage", type=int, action="append", choices=range(len(SPEEDS)),
                        help="stage of the slow host under equal cuts (default: each in turn)")
    parser.add_argument("--share", type=float, default=0.4,
                        help="part of a core for each fast host (default: 0.4)")
    args = parser.parse_args()
    with contextlib.ExitStack() as stack:
        scratch = stack.enter_context(tempfile.TemporaryDirectory(prefix="parallel-"))
        os.chdir(scratch)
        os.environ["XDG_CACHE_HOME"] = f"{scratch}/cache"
        write_inputs(args.steps)
        groups = [stack.enter_context(testbed.cpu_quota(str(i), args.share * speed))
                  for i, speed in enumerate(SPEEDS)]
        bed = stack.enter_context(testbed.up(f"hosts: {len(SPEEDS)}\nnic: 1gbit\n"))
        os.environ["DSTRAIN_SSH_CONFIG"] = bed.ssh_config
        for host, group in zip(bed.addresses, groups):
            bed.confine(host, group)
        compare(bed, args.slow_stage or list(range(len(SPEEDS))), args.rounds)
