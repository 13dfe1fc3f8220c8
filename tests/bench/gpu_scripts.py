"""Counts the bytes that an unchanged script sends between emulated hosts, for tests/bench/gpu.

The GPUs are simulated, so nothing is timed. GPU_PYTHON may name the simulator's interpreter.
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

SIMULATOR = Path(__file__).resolve().parent.parent / "gpu" / "torch"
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
REPLAY = ["--auto", "--set", "plan.replay=plan.json"]
STEPS = 8  # at each level; no background average is under way at a switch, or two steps later


def write_inputs(scratch: Path, slots: list[int], levels: list[tuple[str, str]]) -> None:
    """Writes the emulated network, and a plan that spends STEPS steps at each level."""
    hosts = [f"h{i}" for i, count in enumerate(slots, 1) for _ in range(count)]
    decisions = [{"step": i * STEPS, "ranks": len(hosts), "hosts": hosts, "level": level,
                  "max_level": "sparse", "settings": settings, "summary": level, "why": "test"}
                 for i, (level, settings) in enumerate(levels)]
    overrides = ", ".join(f"h{i}: {{slots: {count}}}" for i, count in enumerate(slots, 1))
    (scratch / "network.yaml").write_text(
        f"nic: 10gbit\nhosts: {len(slots)}\noverrides: {{{overrides}}}\n")
    (scratch / "plan.json").write_text(json.dumps({"kind": "auto", "decisions": decisions}))


def run(dstrain: Path, scratch: Path, name: str, flags: list[str], *steps: int) -> str:
    """Runs the script, and returns the log of all ranks."""
    python = (os.environ.get("GPU_PYTHON")
              or subprocess.check_output(SIMULATOR / "python", text=True).strip())
    command = [dstrain, "run", "--quiet", "--emulate", "network.yaml", "--run-dir", name, *flags,
               "--", python, SIMULATOR / "fixtures" / "fixed_batches.py", *map(str, steps)]
    env = {**os.environ, "SIMGPU_COUNT": "8", "OMP_NUM_THREADS": "1",
           "XDG_STATE_HOME": str(scratch)}
    subprocess.run(command, cwd=scratch, env=env, stdout=subprocess.DEVNULL, check=True)
    log = (scratch / name / "logs" / "rank-0.log").read_text()
    assert "simgpu: fault" not in log, log
    return log


def train(dstrain: Path, scratch: Path, name: str, flags: list[str], *steps: int) -> dict[str, Any]:
    """Returns the bytes of each step and of each rank, and the losses that the ranks printed."""
    def column(file: str, kind: str, key: str) -> list[Any]:
        rows = map(json.loads, (scratch / name / file).read_text().splitlines())
        return [row[key] for row in rows if row["kind"] == kind]

    printed: dict[str, set[str]] = {}
    for word, value in re.findall(r"(\S+)=(\S+)", run(dstrain, scratch, name, flags, *steps)):
        printed.setdefault(word, set()).add(value)
    assert len(printed["replicated"]) == 1, "the ranks evaluate different models"
    return {"steps": column("metrics.jsonl", "step", "payload_sent"),
            "ranks": list(map(sum, zip(*column("ranks.jsonl", "times", "bytes_sent")))),
            **{word: float(min(printed[word])) for word in printed if word.endswith("-loss")}}


def measure(dstrain: Path, slots: list[int]) -> dict[str, Any]:
    """Returns the mean bytes per host and step, the bytes of all ranks, and the test losses."""
    levels = [*LEVELS.values(), *list(LEVELS.values())[:1]]
    total = STEPS * len(levels)
    with tempfile.TemporaryDirectory(prefix="gpu-") as directory:
        scratch = Path(directory)
        write_inputs(scratch, slots, levels)
        plain = train(dstrain, scratch, "plain", [], total, STEPS)
        auto = train(dstrain, scratch, "auto", REPLAY, total, 0)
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
