"""Carries out the actions of a plan, then finishes all runs and jobs and checks them."""

from __future__ import annotations

import contextlib
import json
import re
import time
from collections import Counter
from pathlib import Path
from typing import Any

import oracle
from oracle import Run
from workspace import Violation, Workspace, fingerprint, read_json_lines, wait_until

ENDLESS = 1_000_000  # steps

# Arguments: the ledger, and whether the first attempt fails.
COMMAND = """exec 9>>"$1"
flock -n 9 || echo overlapped >&9
sleep 0.2
if [ "$2" = True ] && [ ! -s "$1" ]; then echo failed >&9; exit 1; fi
echo succeeded >&9"""

# A job may keep failing only if it has no checkpoint and the user has put files in its directory.
REFUSALS = re.compile("is not empty|without a checkpoint to resume from")


def checkpoint_steps(run: Run) -> list[int]:
    directory = run.path / "checkpoints"
    paths = list(directory.iterdir()) if directory.is_dir() else []
    return sorted(int(path.name[5:]) for path in paths if re.fullmatch(r"step-\d+", path.name)
                  and not path.is_symlink() and (path / "manifest.json").exists())  # fmt: skip


def has_finished(run: Run) -> bool:
    try:
        return json.loads((run.path / "result.json").read_text())["state"] == "done"
    except FileNotFoundError:
        return False


class User:
    """Has a method for each kind of action."""

    def __init__(self, space: Workspace) -> None:
        self.space = space
        self.runs: dict[str, Run] = {}
        self.jobs: dict[str, int] = {}
        self.commands: list[str] = []
        self.completed: dict[Path, object] = {}  # metrics of finished runs
        self.counts: Counter[str] = Counter()

    def status(self, run: Run) -> dict[str, Any]:
        return json.loads(self.space.dstrain("status", run.path, "--json").stdout or "{}")

    def is_active(self, run: Run) -> bool:
        return self.status(run).get("pid") in self.space.processes()

    def await_checkpoint(self, run: Run, after: int) -> None:
        wait_until(lambda: max(checkpoint_steps(run), default=0) > after or not self.is_active(run),
                   f"a checkpoint of {run.path}")  # fmt: skip

    def new_run(self, name: str, recipe: str, queued: bool) -> Run:
        run = self.runs[name] = Run(self.space.project / "runs" / name, recipe, queued)
        run.accepted.append(run.current(self.space))
        return run

    @staticmethod
    def training_words(name: str, recipe: str, slots: int, elastic: bool, steps: int) -> list[str]:
        return [f"{recipe}.yaml", "--run-dir", f"runs/{name}", "--hosts", f"local:{slots}",
                "--set", f"train.steps={steps}", *["--ranks", "1..3"] * elastic]  # fmt: skip

    def add_words(self, after: str | None, retries: int) -> list[object]:
        return ["queue", "add", *["--retries", retries] * bool(retries),
                *(["--after", self.jobs[after]] if after in self.jobs else [])]  # fmt: skip

    def add(self, name: str, words: list[object]) -> bool:
        done = self.space.dstrain(*words)
        if done.returncode == 0:
            self.jobs[name] = int(done.stdout)
        elif "--after" not in words:  # the dependency may have been removed
            raise Violation(f"{name} was refused: {done.stderr}")
        return done.returncode == 0

    def run(self, name: str, recipe: str, slots: int, elastic: bool) -> None:
        words = self.training_words(name, recipe, slots, elastic, ENDLESS)
        self.space.require("run", *words, "--detach")
        self.await_checkpoint(self.new_run(name, recipe, queued=False), 0)

    def add_run(self, name: str, after: str | None, retries: int, taken: str | None, watch: bool,
                **training: Any) -> None:  # fmt: skip
        """`taken` names a directory in use. With `watch`, the next action meets a training job."""
        words = [*self.add_words(after, retries), *self.training_words(taken or name, **training)]
        if taken and self.space.dstrain(*words).returncode == 0:
            raise Violation(f"{name} was accepted, although runs/{taken} is not empty")
        if taken or not self.add(name, words):
            return
        run = self.new_run(name, training["recipe"], queued=True)
        if watch:
            wait_until(lambda: checkpoint_steps(run) or self.job_state(name) == "failed",
                       f"{name} to train")  # fmt: skip

    def add_command(self, name: str, after: str | None, retries: int, fails_once: bool) -> None:
        command = ["sh", "-c", COMMAND, "sh", self.space.root / "ledgers" / name, fails_once]
        if self.add(name, [*self.add_words(after, retries), "--", *command]):
            self.commands.append(name)

    def edit(self, file: str, how: str, seed: int) -> None:
        before = self.space.current[file]
        self.space.edit(file, how, seed)
        hit = [run for run in self.runs.values() if file in run.files and not has_finished(run)]
        self.counts["edits that hit"] += bool(hit) and self.space.current[file] != before

    def directory_of(self, place: str, run: Run | None, job: str | None) -> Path | None:
        space = self.space
        if place.startswith("cache"):
            return space.cache / place.partition("/")[2]
        if place in ("project", "runs"):
            return space.project / ("runs" if place == "runs" else "")
        if place in ("job", "jobs"):
            number = str(self.jobs.get(job or "")) if place == "job" else ""
            return space.queue / "jobs" / number if job in self.jobs else None
        if not run or not (run.path / "recipe.yaml").exists():
            return None
        if place in ("checkpoint", "next_checkpoint"):
            steps = checkpoint_steps(run)
            step = steps and (steps[-1] if place == "checkpoint" else steps[-1] // 5 * 5 + 20)
            return run.path / f"checkpoints/step-{step}" if step else None
        return run.path / ("" if place == "run" else place)

    def plant(self, place: str, file: str, link: bool, run: str, job: str | None) -> None:
        directory = self.directory_of(place, self.runs.get(run), job)
        if not directory:
            return
        path = directory / (Path(file).parts[0] if link else file)
        if path.is_symlink() or path.parent.is_symlink() or path.exists():
            return
        with contextlib.suppress(FileNotFoundError):  # a checkpoint was just removed
            directory.mkdir(parents=True, exist_ok=True)
            self.space.plant_link(path) if link else self.space.plant(path)
        # Pruning renames a checkpoint that had no other files an instant before.
        if place == "checkpoint" and directory != self.directory_of(place, self.runs[run], job):
            self.space.user_files.pop(path, None)
        self.counts["planted files"] += path in self.space.user_files

    def stop(self, name: str, now: bool) -> None:
        self.space.dstrain("stop", f"runs/{name}", *["--now"] * now)

    def resume(self, name: str, allow_changes: bool, keep: int) -> None:
        """Stops the run first. A lower checkpoint.keep prunes checkpoints."""
        run = self.runs.get(name)
        if not run:
            return
        self.stop(name, now=False)
        step = max(checkpoint_steps(run), default=0)
        if allow_changes:
            run.accepted.append(run.current(self.space))
        done = self.space.dstrain("resume", run.path, "--detach", "--set",
                                  f"checkpoint.keep={keep}",
                                  *["--allow-changes"] * allow_changes)  # fmt: skip
        self.counts["refused resumes"] += "inputs have changed" in done.stderr
        if done.returncode == 0:
            self.await_checkpoint(run, step)

    def resize(self, name: str, slots: int) -> None:
        done = self.space.dstrain("resize", f"runs/{name}", "--hosts", f"local:{slots}")
        self.counts["resizes"] += done.returncode == 0

    def queue(self, verb: str, name: str) -> None:
        if name in self.jobs:
            self.space.dstrain("queue", verb, self.jobs[name])

    def clean(self, force: bool) -> None:
        done = self.space.dstrain("clean", "--hosts", "local", "-y", *["--force"] * force)
        if done.returncode and "nothing was removed" not in done.stderr:
            raise Violation(f"clean failed: {done.stderr}")

    def kill_server(self) -> None:
        self.counts["kills"] += self.space.kill(lambda _, words: words == ["queue", "serve"])

    def kill_orchestrator(self, name: str) -> None:
        target = self.status(self.runs[name]).get("pid") if name in self.runs else None
        self.counts["kills"] += self.space.kill(lambda pid, _: pid == target)
        wait_until(lambda: target not in self.space.processes(), "the orchestrator to die")

    def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def check(self) -> None:
        """The properties that hold after every action."""
        self.space.check_user_files()
        for run in filter(has_finished, self.runs.values()):
            metrics = fingerprint(run.path / "metrics.jsonl")[0]
            if self.completed.setdefault(run.path, metrics) != metrics:
                raise Violation(f"{run.path} was trained again after it had finished")

    def finish_run(self, run: Run) -> None:
        """Whatever has happened, a run must be able to finish from its last checkpoint."""
        self.stop(run.path.name, now=False)
        if not checkpoint_steps(run):
            raise Violation(f"{run.path} has no checkpoint")
        steps = ["--set", f"train.steps={checkpoint_steps(run)[-1] + 3}"] * (not run.queued)
        done = self.space.dstrain("resume", run.path, *steps)
        if done.returncode and "inputs have changed" in done.stderr:
            self.counts["refused resumes"] += 1
            run.accepted.append(run.current(self.space))
            done = self.space.dstrain("resume", run.path, *steps, "--allow-changes")
        if done.returncode or not has_finished(run):
            raise Violation(f"{run.path} cannot be finished: {done.stderr}")

    def list_jobs(self) -> dict[int, dict[str, Any]]:
        jobs = json.loads(self.space.require("queue", "--json"))["jobs"]
        return {job["job"]: job for job in jobs}

    def job_state(self, name: str) -> str:
        return self.list_jobs()[self.jobs[name]]["state"]

    def resume_job(self, number: int, allow_changes: bool) -> None:
        for name, run in self.runs.items():
            if allow_changes and self.jobs.get(name) == number:
                run.accepted.append(run.current(self.space))
        self.space.dstrain("queue", "resume", number, *["--allow-changes"] * allow_changes)

    def drain_queue(self) -> None:
        """Resumes paused jobs, and failed jobs twice: the second time with --allow-changes."""
        resumes: Counter[int] = Counter()

        def is_idle() -> bool:
            self.check()
            idle = True
            for number, job in self.list_jobs().items():
                if job["state"] == "paused" or (job["state"] == "failed" and resumes[number] < 2):
                    resumes[number] += job["state"] == "failed"
                    self.resume_job(number, allow_changes=resumes[number] == 2)
                    idle = False
                idle &= job["state"] in ("done", "failed", "removed", "blocked")
            return idle

        wait_until(is_idle, "the queue to finish")
        wait_until(lambda: not self.space.processes(), "all processes to end")

    def check_jobs(self) -> None:
        jobs = self.list_jobs()
        oracle.check_journal(self.space)
        for name, number in self.jobs.items():
            job = jobs.get(number, {"state": "removed"})
            done = job["state"] == "done"
            self.counts["finished jobs"] += done
            if job["state"] == "failed" and not REFUSALS.search(job["why"]):
                raise Violation(f"{name} keeps failing: {job['why']}")
            if name in self.commands:
                oracle.check_ledger(self.space.root / "ledgers" / name, done)
            elif done and not has_finished(self.runs[name]):
                raise Violation(f"{name} is done, but its run is not")

    def expire_jobs(self) -> None:
        """Backdates the journal, so that the next server removes the directories of all jobs."""
        journal = self.space.queue / "journal.jsonl"
        for number, job in self.list_jobs().items():
            if job["state"] == "blocked":
                self.space.require("queue", "rm", number)
        wait_until(lambda: not self.space.processes(), "the server to end")
        events = [json.dumps({**event, "at": 1000}) + "\n" for event in read_json_lines(journal)]
        journal.write_text("".join(events))
        self.space.require("queue", "add", "--", "true")
        self.drain_queue()
        for number in self.jobs.values():
            directory = self.space.queue / "jobs" / str(number)
            kept = {path for path in self.space.user_files if directory in path.parents}
            if (directory / "log").exists() or (directory.exists() and not kept):
                raise Violation(f"the queue did not remove its files from {directory}")

    def finish(self) -> None:
        for run in self.runs.values():
            if not run.queued:
                self.finish_run(run)
        self.drain_queue()
        self.check_jobs()
        for run in self.runs.values():
            if checkpoint_steps(run) and not has_finished(run):
                self.finish_run(run)
            steps, versions = oracle.check_run(self.space, run)
            self.counts["finished runs"] += has_finished(run)
            self.counts["runs with several versions"] += versions > 1
            self.counts["checked steps"] += steps
        if self.jobs:
            self.expire_jobs()
        self.clean(force=False)
        self.check()
