"""A build backend (PEP 517) that runs `make wheel`."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def build_wheel(wheel_directory: str, config_settings: object = None,
                metadata_directory: str | None = None) -> str:
    check = [str(ROOT / "tests/deps"), "--check", "compile"]
    for command in check, ["make", f"-j{os.cpu_count() or 1}", "wheel"]:
        if not shutil.which(command[0]) or subprocess.run(command, cwd=ROOT).returncode:
            sys.exit("cannot compile dstrain, which needs make, a C compiler and the libraries "
                     "that `tests/deps list` prints; install them, or install a built wheel")
    (wheel,) = ROOT.glob("build/dstrain-*.whl")
    shutil.copy(wheel, wheel_directory)
    return wheel.name
