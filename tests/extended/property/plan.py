"""Random sequences of user actions. A sequence depends on its seed alone, never on timing."""

from __future__ import annotations

import random
from typing import Any, NamedTuple

from workspace import CODE, TABLE_ROWS

MAX_RUNS = 4  # outside the queue; they train until the end of the sequence
MAX_EDITS = 90  # a version of the code has two digits

WEIGHTS = {
    "run": 4, "add_run": 5, "add_command": 3, "edit": 9, "plant": 8, "stop": 2, "resume": 7,
    "resize": 4, "queue": 4, "clean": 2, "kill_server": 3, "kill_orchestrator": 3, "sleep": 4,
}  # fmt: skip
PLACES = ["project", "runs", "run", "logs", "snapshots", "checkpoints", "checkpoint",
          "next_checkpoint", "cache", "cache/data", "cache/digests", "cache/python", "cache/work",
          "job", "job", "jobs"]  # fmt: skip
NAMES = ["notes.txt", ".hidden", "recipe.yaml.bak", "my-hosts.yaml", "environment.yml", "lock.txt",
         "log.1", "rank-0.log.old", "model.onnx", "step-1", "plots/loss.png", "99"]  # fmt: skip


class Action(NamedTuple):
    kind: str
    arguments: dict[str, Any]

    def __str__(self) -> str:
        return " ".join([self.kind, *(f"{key}={value}" for key, value in self.arguments.items())])


class Planner:
    """Has a method for each kind of action, which returns its arguments or None if impossible."""

    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        self.direct: list[str] = []
        self.recipes: dict[str, str] = {}  # of all runs, by name
        self.jobs: list[str] = []
        self.edits = 0

    def chance(self, probability: float) -> bool:
        return self.rng.random() < probability

    def any_run(self) -> str:
        """Prefers the newest run, which is the most likely to be active."""
        names = list(self.recipes)
        return names[-1] if self.chance(0.5) else self.rng.choice(self.direct + names)

    def training(self, name: str) -> dict[str, Any]:
        recipe = self.rng.choice([*TABLE_ROWS, "script", "script"])
        return {"name": name, "recipe": recipe, "slots": self.rng.randint(1, 2),
                "elastic": self.chance(0.7)}  # fmt: skip

    def job(self) -> dict[str, Any]:
        after = self.rng.choice(self.jobs) if self.jobs and self.chance(0.3) else None
        self.jobs.append(f"job{len(self.jobs) + 1}")
        return {"name": self.jobs[-1], "after": after, "retries": self.rng.randint(0, 1)}

    def run(self) -> dict[str, Any] | None:
        if len(self.direct) == MAX_RUNS:
            return None
        self.direct.append(f"run{len(self.direct) + 1}")
        training = self.training(self.direct[-1])
        self.recipes[training["name"]] = training["recipe"]
        return training

    def add_run(self) -> dict[str, Any]:
        job = self.job()
        training = self.training(job["name"])
        taken = self.rng.choice(["mine", "link", self.direct[0]]) if self.chance(0.2) else None
        if not taken:
            self.recipes[job["name"]] = training["recipe"]
        return {**job, **training, "steps": self.rng.choice([8, 30, 60]), "taken": taken,
                "watch": not job["after"] and self.chance(0.5)}  # fmt: skip

    def add_command(self) -> dict[str, Any]:
        return {**self.job(), "fails_once": self.chance(0.4)}

    def edit(self) -> dict[str, Any] | None:
        if self.edits == MAX_EDITS:
            return None
        self.edits += 1
        recipe = self.recipes[self.any_run()]
        file = self.rng.choice(list(CODE)) if recipe == "script" else recipe
        ways = ["overwrite", "keep_mtime", "rename", "revert"] + ["sort"] * (file in TABLE_ROWS)
        return {"file": file, "how": self.rng.choice(ways), "seed": self.rng.randrange(1, 10**6)}

    def plant(self) -> dict[str, Any]:
        return {"place": self.rng.choice(PLACES), "file": self.rng.choice(NAMES),
                "link": self.chance(0.3), "run": self.any_run(),
                "job": self.rng.choice(self.jobs) if self.jobs else None}  # fmt: skip

    def stop(self) -> dict[str, Any]:
        return {"name": self.any_run(), "now": self.chance(0.2)}

    def resume(self) -> dict[str, Any]:
        return {"name": self.any_run(), "allow_changes": self.chance(0.5),
                "keep": self.rng.randint(1, 3)}  # fmt: skip

    def resize(self) -> dict[str, Any]:
        return {"name": self.rng.choice(self.direct[-2:]), "slots": self.rng.randint(1, 3)}

    def queue(self) -> dict[str, Any] | None:
        verb = self.rng.choice(["pause", "pause", "resume", "resume", "top", "rm"])
        return {"verb": verb, "name": self.rng.choice(self.jobs[-2:])} if self.jobs else None

    def clean(self) -> dict[str, Any]:
        return {"force": self.chance(0.3)}

    def kill_server(self) -> dict[str, Any] | None:
        return {} if self.jobs else None

    def kill_orchestrator(self) -> dict[str, Any]:
        return {"name": self.any_run()}

    def sleep(self) -> dict[str, Any]:
        return {"seconds": round(self.rng.uniform(0, 0.4), 2)}


def make_plan(seed: int, length: int) -> list[Action]:
    planner = Planner(seed)
    plan: list[Action] = []
    while len(plan) < length:
        kind = planner.rng.choices(list(WEIGHTS), list(WEIGHTS.values()))[0] if plan else "run"
        arguments = getattr(planner, kind)()
        if arguments is not None:
            plan.append(Action(kind, arguments))
    return plan
