"""Runs dstrain and samples the resources of that one process, without those of its children."""

from __future__ import annotations

import dataclasses
import math
import os
import pathlib
import signal
import subprocess
import tempfile
import time
from collections.abc import Sequence
from typing import Callable

ROOT = pathlib.Path(__file__).resolve().parents[2]
DSTRAIN = os.path.abspath(os.environ.get("DSTRAIN", ROOT / "dstrain"))
SAMPLE_S = 0.01


@dataclasses.dataclass
class Usage:
    """Resources of a process so far; memory, threads and descriptors are peaks."""

    seconds: float = 0
    cpu_s: float = 0
    mebibytes: float = 0
    threads: int = 0
    descriptors: int = 0
    status: int = 0
    output: str = ""
    errors: str = ""

    def sample(self, pid: int) -> None:
        self.cpu_s = time.clock_gettime(~pid << 3 | 2)  # as clock_getcpuclockid(3) does
        lines = pathlib.Path(f"/proc/{pid}/status").read_text().splitlines()
        fields = dict(line.split(":", 1) for line in lines)
        if "VmHWM" in fields:  # missing once the process has exited
            self.mebibytes = int(fields["VmHWM"].split()[0]) / 1024
            self.threads = max(self.threads, int(fields["Threads"]))
            self.descriptors = max(self.descriptors, len(os.listdir(f"/proc/{pid}/fd")))


def run(
    command: Sequence[object],
    watch: Callable[[Usage], None] | None = None,
    limit_s: float = math.inf,
) -> Usage:
    """Run a command, call `watch` after every sample, and kill it after `limit_s` of CPU time."""
    usage = Usage()
    with tempfile.TemporaryFile("w+") as output, tempfile.TemporaryFile("w+") as errors:
        began = time.monotonic()
        with subprocess.Popen(list(map(str, command)), stdout=output, stderr=errors) as process:
            ended = None
            while not ended:
                time.sleep(SAMPLE_S)
                ended = os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)
                usage.seconds = time.monotonic() - began
                usage.sample(process.pid)
                if watch:
                    watch(usage)
                if usage.cpu_s > limit_s and not ended:
                    os.kill(process.pid, signal.SIGKILL)
        output.seek(0)
        errors.seek(0)
        usage.status, usage.output, usage.errors = process.returncode, output.read(), errors.read()
    return usage
