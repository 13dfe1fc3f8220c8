"""Counts the bytes that an unchanged script copies between its devices and their hosts, for
tests/bench/gpu. The GPUs are simulated, so nothing is timed."""

from __future__ import annotations

import re
import tempfile
from pathlib import Path

import gpu_scripts
from gpu_scripts import REPLAY, STEPS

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
    flags = [*REPLAY, "--env", f"DSTRAIN_OFFLOAD={1 if offloads else 0}"]
    with tempfile.TemporaryDirectory(prefix="gpu-") as directory:
        gpu_scripts.write_inputs(Path(directory), [slots, slots], list(LEVELS.values()))
        log = gpu_scripts.run(dstrain, Path(directory), "run", flags, STEPS * len(LEVELS), 0)
    lines = [list(map(float, line.split())) for line in re.findall(r"(?m)^copied (.*)$", log)]
    shares = {}
    for i, title in enumerate(LEVELS):  # a switch affects the first and the last step
        steady = [line for line in lines if i * STEPS + 1 < line[0] < (i + 1) * STEPS]
        _, down, up, _ = map(sum, zip(*steady))
        shares[title] = [slots * down / len(steady), slots * up / len(steady)]
    return shares
