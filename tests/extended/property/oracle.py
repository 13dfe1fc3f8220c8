"""Derives from a run's losses which inputs it used, and compares that with its inputs.json."""

from __future__ import annotations

import json
import math
import tempfile
from dataclasses import dataclass, field
from pathlib import Path

from workspace import CODE, TABLE_RECIPE, Violation, Workspace, read_json_lines

Versions = tuple[int, ...]  # of each input file of a run


@dataclass
class Run:
    path: Path
    recipe: str
    queued: bool
    # The versions when the run was submitted, and at each `resume --allow-changes`.
    accepted: list[Versions] = field(default_factory=list)

    @property
    def files(self) -> list[str]:
        return list(CODE) if self.recipe == "script" else [self.recipe]

    def current(self, space: Workspace) -> Versions:
        return tuple(space.current[name] for name in self.files)


def read_history(space: Workspace, run: Run) -> list[tuple[int, Versions]]:
    if not (run.path / "inputs.json").exists():
        raise Violation(f"{run.path} has no inputs.json")
    history = []
    for entry in json.loads((run.path / "inputs.json").read_text())["history"]:
        digests = {Path(file["path"]).name: file["sha256"] for file in entry["files"]}
        versions = tuple(space.version_of(name, digests.get(name)) for name in run.files)
        history.append((entry["from_step"], versions))
    return history


def expected_losses(space: Workspace, run: Run, versions: Versions, steps: int) -> list[float]:
    """The test loss, followed by the loss of each step, of a run that has only these versions."""
    if run.recipe == "script":
        script, module, config = (version + 1 for version in versions)
        return [script * 10000 + module * 100 + config] * (steps + 1)
    directory = Path(tempfile.mkdtemp(dir=space.root / "references"))
    (directory / "copy.csv").write_bytes(space.versions[run.recipe][versions[0]])
    recipe = TABLE_RECIPE.replace("TABLE", "copy.csv").partition("checkpoint:")[0]
    (directory / "recipe.yaml").write_text(recipe)
    space.require("run", "recipe.yaml", "--hosts", "local:1", "--run-dir", "run", "--quiet",
                  "--set", f"train.steps={steps}", cwd=directory)  # fmt: skip
    records = read_json_lines(directory / "run/metrics.jsonl")
    test_loss = next(record["loss"] for record in records if record["kind"] == "eval")
    return [test_loss] + [record["loss"] for record in records if record["kind"] == "step"]


def check_consent(run: Run, history: list[tuple[int, Versions]]) -> None:
    """A queued job reads its data when it starts; all other versions are the user's choice."""
    unchecked = 1 if run.queued and run.recipe != "script" else 0
    for step, versions in history[unchecked:]:
        if versions not in run.accepted:
            raise Violation(f"{run.path} recorded versions {versions} of {run.files} after step "
                            f"{step}, but the user accepted only {run.accepted}")  # fmt: skip


def check_run(space: Workspace, run: Run) -> tuple[int, int]:
    """Returns the numbers of steps and of versions that it has checked."""
    records = read_json_lines(run.path / "metrics.jsonl")
    records = [record for record in records if record["kind"] in ("step", "eval")]
    steps = [record["step"] for record in records if record["kind"] == "step"]
    if not steps:
        return 0, 0
    if steps != list(range(1, len(steps) + 1)):
        raise Violation(f"{run.path} skipped or repeated steps: {steps}")
    history = read_history(space, run)
    check_consent(run, history)
    losses = {versions: expected_losses(space, run, versions, steps[-1])
              for versions in {versions for _, versions in history}}  # fmt: skip
    for record in records:
        kind, step = record["kind"], record["step"]
        earlier = [versions for start, versions in history if start < step]
        if not earlier:
            raise Violation(f"{run.path} has no record of the inputs of step {step}")
        expected = losses[earlier[-1]][step if kind == "step" else 0]
        tolerance = 0.1 / expected if run.recipe == "script" else 1e-5
        if not math.isclose(record["loss"], expected, rel_tol=tolerance):
            raise Violation(f"{run.path} did not use its recorded inputs: {kind} {step} has loss "
                            f"{record['loss']}, but versions {earlier[-1]} of {run.files} give "
                            f"{expected}")  # fmt: skip
    return len(steps), len(losses)


def check_journal(space: Workspace) -> None:
    """Jobs start only after their dependencies have succeeded, and never after they have."""
    after: dict[int, list[int]] = {}
    succeeded = set()
    for event in read_json_lines(space.queue / "journal.jsonl"):
        job = event["job"]
        if event["event"] == "add":
            after[job] = event.get("after", [])
        elif event["event"] == "end" and event["status"] == 0:
            succeeded.add(job)
        elif event["event"] == "start" and (job in succeeded or set(after[job]) - succeeded):
            raise Violation(f"job {job} started after it had succeeded, or before {after[job]} had")


def check_ledger(path: Path, done: bool) -> None:
    """A command writes one line for each attempt: `failed`, `succeeded` or `overlapped`."""
    lines = path.read_text().split() if path.exists() else []
    if "overlapped" in lines or "succeeded" in lines[:-1] or (done and "succeeded" not in lines):
        raise Violation(f"the attempts of {path.name} were {lines}")
