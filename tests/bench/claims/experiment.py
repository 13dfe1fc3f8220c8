"""Registers the experiments of tests/bench/methods, and runs dstrain for them."""

from __future__ import annotations

import dataclasses
import json
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import yaml
from runs import DSTRAIN

FASTER = 1.2  # a smaller ratio of times counts as none

Json = dict[str, Any]
Outcome = tuple[str, bool | None]  # the measured result; whether the claim holds (None: partly)


@dataclasses.dataclass
class Run:
    directory: Path
    result: Json  # of `run --json`; a run that diverged has accuracy 0 and infinite losses

    def records(self, kind: str) -> list[Json]:
        lines = (self.directory / "metrics.jsonl").read_text().splitlines()
        return [record for record in map(json.loads, lines) if record["kind"] == kind]


class Runs:
    """A scratch directory in which an experiment runs dstrain."""

    def __init__(self, scratch: Path) -> None:
        self.scratch = scratch
        self.count = 0

    def write(self, content: Json) -> str:
        """Returns the path of a new YAML file."""
        self.count += 1
        path = self.scratch / f"{self.count}.yaml"
        path.write_text(yaml.safe_dump(content))
        return str(path)

    def train(self, recipe: Json, settings: str = "", *flags: str) -> Run:
        """`settings` holds arguments of --set, separated by spaces."""
        path = self.write(recipe)
        directory = Path(path).with_suffix("")
        command = [DSTRAIN, "run", path, "--run-dir", str(directory), "--json", "--quiet", *flags]
        command += [f"--set={setting}" for setting in settings.split()]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode != 0 and "NaN or infinite" in done.stderr:
            return Run(
                directory, {"accuracy": 0.0, "test_loss": float("inf"), "loss": float("inf")}
            )
        if done.returncode != 0:
            raise SystemExit(f"{' '.join(command)}\n{done.stderr}")
        return Run(directory, json.loads(done.stdout))


@dataclasses.dataclass
class Claim:
    paper: str
    text: str
    baseline: str
    test: Callable[[Runs], Outcome]


CLAIMS: list[Claim] = []


def claim(paper: str, text: str, baseline: str) -> Callable[[Callable[[Runs], Outcome]], None]:
    return lambda test: CLAIMS.append(Claim(paper, text, baseline, test))


def verdict(*parts: bool) -> bool | None:
    """A claim holds partly if only some of its parts do."""
    return all(parts) or (None if any(parts) else False)


def reaches(speedup: float, claimed: float) -> bool | None:
    """Judges a claim that states a factor."""
    return verdict(speedup > FASTER, speedup >= 0.9 * claimed)
