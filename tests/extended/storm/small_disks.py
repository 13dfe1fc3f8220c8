"""A lab with a small disk for each machine, and a terminal that can block."""

from __future__ import annotations

import contextlib
import os
import pathlib
import pty
import shutil
import subprocess
import threading
from collections.abc import Iterator

import yaml
from stage import Stage, cluster

DISK = "512m"
STEP_S = 0.05  # the least time of a step
INTERVAL_S = 2  # between checkpoints
STEPS = 6000  # more than a round trains


def mount(path: pathlib.Path) -> None:
    path.mkdir(parents=True, exist_ok=True)
    cluster.call("mount", "-t", "tmpfs", "-o", f"size={DISK},mode=755", "storm", str(path))


class SmallCluster(cluster.Cluster):
    def start_hosts(self) -> None:
        for host in self.topology.hosts:
            mount(self.dir / "hosts" / host / "home")
        super().start_hosts()


class Terminal:
    """A pseudo-terminal or a pipe, whose output is copied to a file. dstrain writes to `inner`."""

    def __init__(self, kind: str, path: pathlib.Path) -> None:
        self.is_pipe = kind == "pipe"
        self.outer, self.inner = os.pipe() if self.is_pipe else pty.openpty()
        self.reading = threading.Event()
        self.reading.set()
        self.reader = threading.Thread(target=self.copy, args=(path,), daemon=True)
        self.reader.start()

    def copy(self, path: pathlib.Path) -> None:
        with open(path, "ab", buffering=0) as file, contextlib.suppress(OSError):
            while self.reading.wait() and (data := os.read(self.outer, 4096)):
                file.write(data.replace(b"\0", b""))

    @contextlib.contextmanager
    def blocked(self) -> Iterator[None]:
        """Types Ctrl-S, or stops reading and fills the pipe."""
        if self.is_pipe:
            self.reading.clear()
            filler = os.open(f"/proc/self/fd/{self.inner}", os.O_WRONLY | os.O_NONBLOCK)
            for size in (4096, 4096, 1):  # the reader may take one more block
                with contextlib.suppress(BlockingIOError):
                    while True:
                        os.write(filler, bytes(size))
                self.reader.join(0.05)
            os.close(filler)
        else:
            os.write(self.outer, b"\x13")
        try:
            yield
        finally:
            self.reading.set()
            if not self.is_pipe:
                os.write(self.outer, b"\x11")

    def close(self) -> None:
        os.close(self.inner)
        self.reader.join(10)
        os.close(self.outer)


class SmallStage(Stage):
    lab_type = SmallCluster
    topology = "hosts: 3\n"
    # A convex model, so that the rounding differences between numbers of ranks do not grow.
    recipe = f"""name: storm
data: {{format: synthetic, samples: 3000, test_samples: 60, features: 128, classes: 10, noise: 8}}
model: {{preset: softmax}}
train: {{steps: {STEPS}, batch: 30, threads: 1, eval_every: 0,
        optimizer: {{name: sgd, lr: 0.001, momentum: 0.9}}}}
checkpoint: {{every: {INTERVAL_S}s, keep: 2}}
fault: {{compute: {STEP_S}s}}
transport: {{timeout: 8s, look: 0s}}
"""

    def disk(self, machine: str) -> pathlib.Path:
        return self.dir / "disk" if machine == "ctl" else self.lab.dir / "hosts" / machine / "home"

    def store(self, host: str) -> pathlib.Path:
        """Returns the directory in which a host keeps an unattended run."""
        runs = self.disk(host) / ".cache/dstrain/runs"
        return next(runs.glob("*.[01]"), runs)

    def clear(self) -> None:
        super().clear()
        for host in self.hosts:
            shutil.rmtree(self.disk(host) / ".cache/dstrain/runs", ignore_errors=True)

    def up(self) -> None:
        mount(self.disk("ctl"))
        self.run_dir = self.disk("ctl") / "run"
        os.environ.update(
            XDG_STATE_HOME=str(self.disk("ctl") / "state"),
            XDG_CACHE_HOME=str(self.disk("ctl") / "cache"),
            TERM="xterm",
        )
        super().up()

    def down(self) -> None:
        for disk in [self.disk("ctl"), *self.lab.dir.glob("hosts/*/home")]:
            if disk.is_mount():
                cluster.call("umount", "--lazy", str(disk))
        super().down()

    @contextlib.contextmanager
    def full(self, machine: str, spare_pages: int) -> Iterator[None]:
        """Shrinks a disk to its contents and a few pages."""

        def resize(size: object) -> bool:
            return (
                subprocess.run(
                    ["mount", "-o", f"remount,size={size}", self.disk(machine)],
                    check=False,
                    stderr=subprocess.DEVNULL,
                ).returncode
                == 0
            )

        def used() -> int:
            space = os.statvfs(self.disk(machine))
            return (space.f_blocks - space.f_bfree + spare_pages) * space.f_frsize

        if not any(resize(used()) for _ in range(20)):  # it fails if a file has just grown
            raise cluster.LabError(f"cannot shrink the disk of {machine}")
        try:
            yield
        finally:
            resize(DISK)

    def some_hosts(self, names: list[str]) -> pathlib.Path:
        """Writes a hosts file with these hosts."""
        content = yaml.safe_load((self.dir / "hosts.yaml").read_text())
        content["hosts"] = {name: content["hosts"][name] for name in names}
        (self.dir / "some.yaml").write_text(
            yaml.safe_dump(content, sort_keys=False, default_flow_style=None)
        )
        return self.dir / "some.yaml"

    def start_on(self, terminal: Terminal, *words: object) -> None:
        session = ["setsid"] if terminal.is_pipe else ["setsid", "--ctty"]
        self.child = subprocess.Popen(
            [*session, *self.command(*words)],
            cwd=self.dir,
            stdout=terminal.inner,
            stdin=subprocess.DEVNULL if terminal.is_pipe else terminal.inner,
            stderr=terminal.inner,
        )
