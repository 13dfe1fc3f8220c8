"""Counts the bytes that an unchanged script sends between emulated hosts, for tests/bench/gpu.

CPU tensors take the path of CUDA tensors, with gloo in place of NCCL. Nothing is timed.
"""

from __future__ import annotations

import json
import os
import re
import statistics
import subprocess
import tempfile
from pathlib import Path
from typing import Any

SCRIPT = Path(__file__).resolve().parent.parent / "fixtures" / "scripts" / "unchanged_hosts.py"
FOUR_BITS = "compress=qsgd compress.bits=4 compress.block=256"
PERIOD = "sync.period=3 sync.fragments=1 sync.delay=1"
LEVELS = {  # title: level, settings
    "`--auto`, exact sums": ("exact", "sync=bsp compress=none"),
    "`--auto`, 4-bit sums": ("quantised", f"sync=bsp {FOUR_BITS} compress.collective=gather"),
    "`--auto`, overlapped `ds_sync`": ("overlap", f"sync=ds_sync sync.variant=overlap {FOUR_BITS}"),
    "`--auto`, streaming `diloco`": ("stream", f"sync=diloco {PERIOD} {FOUR_BITS}"),
    "`--auto`, `sparseloco`": ("sparse", f"sync=sparseloco {PERIOD} compress=topk "
                               "compress.share=0.03 compress.chunk=4096 compress.bits=2"),
}
STEPS = 8  # at each level; no background average is under way at a switch, or two steps later


def train(dstrain: Path, scratch: Path, name: str, flags: list[str], *steps: int) -> dict[str, Any]:
    """Returns the bytes of each step and of each rank, and the lines that the ranks printed."""
    command = [dstrain, "run", "--quiet", "--emulate", "network.yaml", "--run-dir", name, *flags,
               "--", os.environ.get("PYTHON") or "/usr/bin/python3", SCRIPT, *map(str, steps)]
    env = {**os.environ, "DSTRAIN_NCCL": "gloo", "GLOO_SOCKET_IFNAME": "lo",
           "OMP_NUM_THREADS": "1", "XDG_STATE_HOME": str(scratch)}
    subprocess.run(command, cwd=scratch, env=env, stdout=subprocess.DEVNULL, check=True)

    def column(file: str, kind: str, key: str) -> list[Any]:
        rows = map(json.loads, (scratch / name / file).read_text().splitlines())
        return [row[key] for row in rows if row["kind"] == kind]

    log = (scratch / name / "logs" / "rank-0.log").read_text()
    printed: dict[str, set[str]] = {}
    for word, value in re.findall(r"(?m)^(\S+) (\S+)$", log):
        printed.setdefault(word, set()).add(value)
    assert len(printed["replicated"]) == 1, "the ranks evaluate different models"
    return {"steps": column("metrics.jsonl", "step", "payload_sent"),
            "ranks": list(map(sum, zip(*column("ranks.jsonl", "times", "bytes_sent")))),
            **{word: float(min(printed[word])) for word in printed if word.endswith("-loss")}}


def measure(dstrain: Path, slots: list[int]) -> dict[str, Any]:
    """Returns the mean bytes per host and step, the bytes of all ranks, and the test losses."""
    hosts = [f"h{i}" for i, count in enumerate(slots, 1) for _ in range(count)]
    levels = [*LEVELS.values(), *list(LEVELS.values())[:1]]
    decisions = [{"step": i * STEPS, "ranks": len(hosts), "hosts": hosts, "level": level,
                  "max_level": "sparse", "settings": settings, "summary": level, "why": "test"}
                 for i, (level, settings) in enumerate(levels)]
    overrides = ", ".join(f"h{i}: {{slots: {count}}}" for i, count in enumerate(slots, 1))
    total = STEPS * len(levels)
    with tempfile.TemporaryDirectory(prefix="gpu-") as directory:
        scratch = Path(directory)
        (scratch / "network.yaml").write_text(
            f"nic: 10gbit\nhosts: {len(slots)}\noverrides: {{{overrides}}}\n")
        (scratch / "plan.json").write_text(json.dumps({"kind": "auto", "decisions": decisions}))
        plain = train(dstrain, scratch, "plain", [], total, STEPS)
        auto = train(dstrain, scratch, "auto", ["--auto", "--set", "plan.replay=plan.json"],
                     total, 0)
    # A worker may count the bytes of the script's own collectives a step early.
    bsp = statistics.median(plain["steps"][:total])
    steps = {"`bsp`": [bsp],
             "FSDP's gather and reduce-scatter": [(sum(plain["steps"]) - total * bsp) / STEPS],
             **{title: auto["steps"][i * STEPS + 2 :][: STEPS - 2]
                for i, title in enumerate(LEVELS)},
             "`--auto`, a switch and two steps": [sum(auto["steps"][start : start + 2])
                                                  for start in range(STEPS, total, STEPS)]}
    return {"bytes": {title: sum(sent) / len(sent) / len(slots) for title, sent in steps.items()},
            "ranks": {"`bsp` and FSDP": plain["ranks"], "`--auto`": auto["ranks"]},
            "loss": {"`bsp`": plain["replicated-loss"], "FSDP": plain["sharded-loss"],
                     "`--auto`": auto["replicated-loss"]}}
