"""Counts the bytes that an unchanged script copies between its devices and their hosts, for
tests/bench/gpu. CPU tensors take the path of CUDA tensors, with mock streams. Nothing is timed."""

from __future__ import annotations

import json
import os
import re
import subprocess
import tempfile
from pathlib import Path

import gpu_scripts
from gpu_scripts import SCRIPT, STEPS

SUMS = "sync=bsp compress=qsgd compress.block=256"
LEVELS = {  # title: level, settings
    "`--auto`, 8-bit sums by owners": (
        "quantised", f"{SUMS} compress.bits=8 compress.collective=owners"),
    "`--auto`, 4-bit sums by owners": (
        "quantised", f"{SUMS} compress.bits=4 compress.collective=owners"),
    **gpu_scripts.LEVELS,
}


def measure(dstrain: Path, slots: int, offloads: bool) -> dict[str, list[float]]:
    """Returns the bytes that leave and enter the devices of two hosts in a mean step of each level,
    relative to the model as float32."""
    hosts = ["h1"] * slots + ["h2"] * slots
    decisions = [{"step": i * STEPS, "ranks": len(hosts), "hosts": hosts, "level": level,
                  "max_level": "sparse", "settings": settings, "summary": level, "why": "test"}
                 for i, (level, settings) in enumerate(LEVELS.values())]
    python = os.environ.get("PYTHON") or "/usr/bin/python3"
    overrides = f"h1: {{slots: {slots}}}, h2: {{slots: {slots}}}"
    command = [dstrain, "run", "--quiet", "--emulate", "network.yaml", "--run-dir", "run", "--auto",
               "--set", "plan.replay=plan.json", "--", python, SCRIPT.with_name("unchanged_gpu.py"),
               SCRIPT.name, str(STEPS * len(LEVELS)), "0"]
    with tempfile.TemporaryDirectory(prefix="gpu-") as directory:
        scratch = Path(directory)
        (scratch / "network.yaml").write_text(
            f"nic: 10gbit\nhosts: 2\noverrides: {{{overrides}}}\n")
        (scratch / "plan.json").write_text(json.dumps({"kind": "auto", "decisions": decisions}))
        env = {**os.environ, "DSTRAIN_NCCL": "gloo", "DSTRAIN_OFFLOAD": str(int(offloads)),
               "GLOO_SOCKET_IFNAME": "lo", "OMP_NUM_THREADS": "1", "XDG_STATE_HOME": directory}
        subprocess.run(command, cwd=scratch, env=env, stdout=subprocess.DEVNULL, check=True)
        log = (scratch / "run" / "logs" / "rank-0.log").read_text()
    lines = [list(map(int, line.split())) for line in re.findall(r"(?m)^copied (.*)$", log)]
    shares = {}
    for i, title in enumerate(LEVELS):  # the first two steps include the copies of the switch
        steady = [line for line in lines if i * STEPS + 2 < line[0] <= (i + 1) * STEPS]
        _, down, up, floats = map(sum, zip(*steady))
        shares[title] = [down / floats, up / floats]
    return shares
