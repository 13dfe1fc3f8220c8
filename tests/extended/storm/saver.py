"""Imitates a training script that loads its newest checkpoint and then saves forever.

It trusts the files that it finds, as real scripts do. Its settings, its journal and its barriers
are in a directory that all hosts share with the storm, and that no fault affects."""

from __future__ import annotations

import glob
import json
import os
import random
import shutil
import sys
import time
import zlib

SHARED = "/run/storm"
PARTS = ["model.bin", "optimizer.bin", "scheduler.bin"]
SHARDS = [f"shard-{number}.bin" for number in range(3)]  # the ranks take turns
# The paths of a checkpoint. The epoch replaces the braces.
PATTERNS = {
    "one-file": ["last.ckpt"],
    "several-files": [f"out/{part}" for part in PARTS],
    "renamed-file": ["out/last.ckpt"],
    "renamed-directory": [f"out/checkpoint-{{}}/{part}" for part in PARTS],
    "rotating": [f"out/checkpoint-{{}}/{part}" for part in PARTS],
    "pointer": ["out/model-{}.bin", "out/optimizer-{}.bin"],
    "rotating-shards": [f"out/checkpoint-{{}}/{shard}" for shard in SHARDS],
    "shards": [f"out/{shard}" for shard in SHARDS],
}


def read(path: str) -> tuple[int, str]:
    """Returns the epoch and the attempt that wrote a file."""
    with open(path, "rb") as file:
        header, _, data = file.read().partition(b"\n")
    words = header.decode(errors="replace").split()
    if words[2:] != [path, str(zlib.crc32(data))]:
        raise ValueError(f"'{path}' is damaged: {len(data)} bytes after {header[:80]!r}")
    return int(words[0]), words[1]


class Saver:
    def __init__(self) -> None:
        with open(f"{SHARED}/settings.json") as file:
            self.settings = json.load(file)
        self.pattern = self.settings["pattern"]
        self.rank = int(os.environ["RANK"])
        self.world = int(os.environ["WORLD_SIZE"])
        self.attempt = f"{self.settings['start']}.{os.environ['TORCHELASTIC_RESTART_COUNT']}"
        self.rng = random.Random(f"{self.settings['seed']}.{self.rank}")
        self.epoch = 0

    def record(self, event: str, **details: object) -> None:
        row = {"event": event, "time": time.time(), "attempt": self.attempt, "epoch": self.epoch}
        row.update(rank=self.rank, world=self.world, host=os.uname().nodename, **details)
        with open(f"{SHARED}/metrics.jsonl", "a") as file:
            file.write(json.dumps(row) + "\n")

    def barrier(self, name: str) -> None:
        with open(f"{SHARED}/{name}-{self.attempt}-{self.epoch}", "ab", buffering=0) as file:
            file.write(b".")
            while os.fstat(file.fileno()).st_size < self.world:
                time.sleep(0.02)

    def paths(self, epoch: int) -> list[str]:
        return [path.format(epoch) for path in PATTERNS[self.pattern]]

    def newest(self) -> list[str]:
        """Returns the paths to load, or none to train from the beginning."""
        if os.path.exists("out/latest"):
            with open("out/latest") as file:
                return self.paths(int(file.read()))
        if directories := glob.glob("out/checkpoint-*"):
            return self.paths(max(int(name.rpartition("-")[2]) for name in directories))
        return self.paths(0) if any(map(os.path.exists, self.paths(0))) else []

    def load(self) -> None:
        try:
            versions = {path: read(path) for path in self.newest()}
            if len(set(versions.values())) > 1:
                raise ValueError(f"parts of different saves: {versions}")
        except (OSError, ValueError) as error:
            self.record("loaded", error=str(error), files=glob.glob("**", recursive=True))
            sys.exit(f"cannot load the checkpoint: {error}")
        self.epoch, writer = next(iter(versions.values()), (0, ""))
        self.record("loaded", writer=writer)

    def hesitate(self) -> None:
        self.record("writing")
        time.sleep(self.rng.uniform(0, self.settings["gap_s"]))

    def write(self, path: str, final_path: str) -> None:
        data = os.urandom(self.settings["bytes"] // len(PATTERNS[self.pattern]))
        cut = self.rng.randrange(len(data))
        os.makedirs(os.path.dirname(path) or ".", exist_ok=True)
        with open(path, "wb") as file:
            file.write(f"{self.epoch} {self.attempt} {final_path} {zlib.crc32(data)}\n".encode())
            file.write(data[:cut])
            file.flush()
            self.hesitate()
            file.write(data[cut:])
        self.hesitate()

    def save(self) -> None:
        paths = self.paths(self.epoch)
        if self.pattern.endswith("shards"):
            for path in paths[self.rank :: self.world]:
                self.hesitate()
                self.write(path, path)
        elif self.rank != 0:
            return
        elif self.pattern == "renamed-file":
            self.write(f"{paths[0]}.tmp", paths[0])
            os.rename(f"{paths[0]}.tmp", paths[0])
        elif self.pattern == "renamed-directory":
            for path in paths:
                self.write(path.replace("checkpoint", "tmp-checkpoint"), path)
            os.rename(f"out/tmp-checkpoint-{self.epoch}", f"out/checkpoint-{self.epoch}")
        else:
            for path in paths:
                self.write(path, path)
        if self.pattern == "pointer":
            with open("out/latest", "w") as file:
                file.write(f"{self.epoch}\n")

    def rotate(self) -> None:
        if self.rank != 0 and not self.pattern.endswith("shards"):
            return
        old = self.epoch - self.settings["keep"]
        shutil.rmtree(f"out/checkpoint-{old}", ignore_errors=True)
        if self.pattern == "pointer":
            for path in filter(os.path.exists, self.paths(old)):
                os.remove(path)

    def train(self) -> None:
        for step in range(4):
            time.sleep(self.settings["pause_s"] / 4)
            if self.settings["logs"] and self.rank == 0:
                with open("train.log", "a") as file:
                    file.write(f"epoch {self.epoch}, step {step}\n")

    def run(self) -> None:
        self.load()
        while True:
            self.epoch += 1
            self.train()
            self.barrier("trained")
            self.record("writing")
            self.save()
            self.record("saved")
            self.barrier("saved")
            self.rotate()


if __name__ == "__main__":
    Saver().run()
