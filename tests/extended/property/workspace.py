"""A user's home and project directory: their files, the versions of their inputs, and dstrain."""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import random
import shlex
import shutil
import signal
import stat
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

DEADLINE_S = 180  # only a hang takes this long, even on a busy machine

# The large table exceeds 1 MiB, the size from which dstrain caches digests.
TABLE_ROWS = {"small.csv": 40, "large.csv": 110_000}

# Each step and evaluation of the script reports the versions of these files as its loss.
CODE = {
    "train.py": """import pathlib, time
import numpy as np
import dstrain

def versions():
    import module
    config = int(pathlib.Path(__file__).with_name("config.yaml").read_text())
    return VERSION * 10000 + module.NUMBER * 100 + config

run = dstrain.attach_arrays([np.zeros(1)], samples=64, test=(1, lambda *_: (versions(), 0)))
for samples in run.batches():
    time.sleep(0.02)
    run.log(versions())
    run.update(run.sum([np.ones(1)]), lr=1)
""",
    "module.py": "NUMBER = VERSION\n",
    "config.yaml": "VERSION\n",
}

# The weights stay constant, so the loss of a step depends only on the rows in its batch.
TABLE_RECIPE = """data: {format: csv, train: TABLE, task: regress, standardise: no, test_share: 0.2}
model: {preset: mlp, hidden: [2]}
train: {batch: 8, optimizer: {name: sgd, lr: 1e-12}}
checkpoint: {every: 5, keep: 2}
fault: {compute: 20ms}
"""
SCRIPT_RECIPE = """model: {script: code/train.py, python: /usr/bin/python3}
train: {batch: 8}
checkpoint: {every: 5, keep: 2}
"""

# A directory of the user's with the names that dstrain uses in its own directories.
LOOKALIKES = [
    "recipe.yaml", "hosts.yaml", "metrics.jsonl", "result.json", "inputs.json", "environment",
    "log", "manifest.json", "model.safetensors", "rank-0.log", "logs/rank-0.log",
    "checkpoints/step-5/model.safetensors", "snapshots/1/train.py",
]  # fmt: skip

# `clean` removes stale sockets from /tmp and /run/user, which other runs of this account share.
# This script hides both, except for the directory $0.
HIDE_SOCKETS = """set -e; cd "$0"
for shared in /tmp /run/user; do [ ! -d $shared ] || mount -t tmpfs none $shared; done
mkdir -p "$0"; mount --no-canonicalize --bind . "$0"
exec "$@"
"""


class Violation(Exception):
    """A property does not hold."""


def wait_until(condition: Callable[[], object], what: str) -> None:
    deadline = time.monotonic() + DEADLINE_S
    while not condition():
        if time.monotonic() > deadline:
            raise Violation(f"waited {DEADLINE_S} s for {what}")
        time.sleep(0.03)


def read_json_lines(path: Path) -> list[dict[str, Any]]:
    """Omits a last line that is still being written."""
    lines = path.read_text().split("\n")[:-1] if path.exists() else []
    return [json.loads(line) for line in lines]


def fingerprint(path: Path) -> tuple[object, ...]:
    try:
        about = path.lstat()
        content = os.readlink(path) if stat.S_ISLNK(about.st_mode) else path.read_bytes()
    except OSError as error:
        return (error.strerror,)
    return content, about.st_ino, about.st_mtime_ns, about.st_mode


class Workspace:
    def __init__(self, program: Path, root: Path) -> None:
        self.root = root
        self.project = root / "project"
        self.cache = root / "home/cache/dstrain"
        self.queue = root / "home/state/dstrain/queue"
        self.program = root / "dstrain"  # a copy, which identifies our processes
        self.environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(root / "home"),
            "XDG_STATE_HOME": str(root / "home/state"),
            "XDG_CACHE_HOME": str(root / "home/cache"),
            "OPENBLAS_NUM_THREADS": "1",
        }
        self.user_files: dict[Path, tuple[object, ...]] = {}
        self.versions: dict[str, list[bytes]] = {name: [] for name in [*TABLE_ROWS, *CODE]}
        self.current: dict[str, int] = {}
        for name in ("home", "project/code", "project/runs", "ledgers", "references"):
            (root / name).mkdir(parents=True)
        shutil.copy(program, self.program)
        for name in self.versions:
            self.edit(name, "rename", 0)
        for name in TABLE_ROWS:
            self.plant(self.project / f"{name}.yaml", TABLE_RECIPE.replace("TABLE", name))
        self.plant(self.project / "script.yaml", SCRIPT_RECIPE)
        for name in LOOKALIKES:
            self.plant(root / "archive" / name)
            self.plant(self.project / "runs/mine" / name)
        self.plant_link(self.project / "runs/link")

    def plant(self, path: Path, text: str = "the user's\n") -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("x") as file:
            file.write(text)
        self.user_files[path] = fingerprint(path)

    def plant_link(self, path: Path) -> None:
        path.symlink_to(self.root / "archive")
        self.user_files[path] = fingerprint(path)

    def check_user_files(self) -> None:
        for path, before in self.user_files.items():
            if fingerprint(path) != before:
                raise Violation(f"the user's file {path} was changed or removed")

    def new_version(self, name: str, how: str, seed: int) -> bytes:
        if name in CODE:
            text = CODE[name].replace("VERSION", f"{len(self.versions[name]) + 1:2}")
            return (text + ("\n" * (seed % 9) if how == "rename" else "")).encode()
        rng = random.Random(seed)
        if how == "sort":
            rows = self.versions[name][self.current[name]].splitlines(keepends=True)[1:]
            rows.sort(key=lambda row: row[-4:], reverse=rng.random() < 0.5)
        else:
            choices = [b"0.%03d,%d\n" % (x, rng.randrange(100, 1000)) for x in range(1000)]
            rows = rng.choices(choices, k=TABLE_ROWS[name])
        return b"".join([b"x,y\n", *rows])

    def edit(self, name: str, how: str, seed: int) -> None:
        """Only `rename` and `revert` replace the file; other edits keep its size and inode."""
        path = self.project / ("code" if name in CODE else "") / name
        versions = self.versions[name]
        content = versions[0] if how == "revert" else self.new_version(name, how, seed)
        if how in ("rename", "revert"):
            (self.root / "edited").write_bytes(content)
            (self.root / "edited").replace(path)
        else:
            before = path.stat()
            content = content.ljust(before.st_size, b"\n")
            with path.open("r+b", buffering=0) as file:
                file.write(content)
            if how != "overwrite":
                os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
        if content not in versions:
            versions.append(content)
        self.current[name] = versions.index(content)
        self.user_files[path] = fingerprint(path)

    def version_of(self, name: str, sha256: str | None) -> int:
        for number, content in enumerate(self.versions[name]):
            if hashlib.sha256(content).hexdigest() == sha256:
                return number
        raise Violation(f"{name} never had the recorded digest {sha256}")

    def dstrain(self, *words: object, cwd: Path | None = None) -> subprocess.CompletedProcess[str]:
        """Runs a command, which may be refused but must neither crash nor hang."""
        command = [str(self.program), *map(str, words)]
        if words[0] == "clean":
            command = ["unshare", "--mount", "sh", "-c", HIDE_SOCKETS, str(self.root), *command]
        # Endless runs must not occupy the slots that the queue waits for.
        slots = self.root / ("queue-slots" if words[0] == "queue" else "slots")
        try:
            done = subprocess.run(
                command, cwd=cwd or self.project, stdin=subprocess.DEVNULL, capture_output=True,
                env={**self.environment, "DSTRAIN_SLOTS": str(slots)}, text=True,
                errors="replace", timeout=DEADLINE_S, check=False,
            )  # fmt: skip
        except subprocess.TimeoutExpired as error:
            raise Violation(f"{shlex.join(command)} hangs") from error
        if "--json" not in words:
            with (self.root / "commands.log").open("a") as log:
                print("$", shlex.join(command), "->", done.returncode, file=log)
                log.write(done.stderr)
        if done.returncode < 0:
            raise Violation(f"{shlex.join(command)} died of signal {-done.returncode}")
        return done

    def require(self, *words: object, cwd: Path | None = None) -> str:
        done = self.dstrain(*words, cwd=cwd)
        if done.returncode:
            raise Violation(f"{shlex.join(done.args)} failed: {done.stderr}")
        return done.stdout

    def processes(self) -> dict[int, list[str]]:
        """The arguments of every process that executes our copy of dstrain."""
        found = {}
        for entry in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if os.readlink(entry / "exe") == str(self.program):
                    found[int(entry.name)] = (entry / "cmdline").read_text().split("\0")[1:-1]
        return found

    def kill(self, chosen: Callable[[int, list[str]], bool]) -> int:
        pids = [pid for pid, words in self.processes().items() if chosen(pid, words)]
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        return len(pids)

    def close(self) -> None:
        """Disables the program first, so that the queue's watchdog cannot restart the server."""
        self.program.chmod(0o600)
        wait_until(lambda: not self.kill(lambda *_: True), "all processes to die")
        self.program.unlink()
