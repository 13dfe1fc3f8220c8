"""Submits jobs to a real queue on a lab, lends and reclaims hosts, and checks what happens."""

from __future__ import annotations

import dataclasses
import json
import os
import shutil
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import yaml
from loans_trace import DAY_S, LOANED, OWN, STEP_S, Job, Kind, hosts_on_loan
from runs import DSTRAIN, ROOT, Record, records_of
from testbed import LAB, Testbed

WATCH_S, CHECK_S = 0.25, 1.0  # between checks of the loans, and of the jobs
STOPPED = 143  # the exit status of a preempted run
PROGRAMS = ROOT / "tests/bench/programs"
RECIPES = {
    Kind.BUILT_IN: f"""data: {{format: synthetic, samples: 1024, test_samples: 32, features: 8}}
model: {{preset: mlp, hidden: [8]}}
train: {{batch: 32, eval_every: 0}}
fault: {{compute: {STEP_S}s}}
""",
    Kind.ATTACHED: "model: {script: loans_attached.py, python: /usr/bin/python3}\n",
}


@dataclasses.dataclass
class Reclaim:
    candidates: list[str]
    chosen: str
    seconds: float


class Replay:
    """A queue with its own state and lab. The hosts must be able to write to `directory`."""

    def __init__(self, policy: str, jobs: list[Job], lab: Testbed, directory: Path) -> None:
        self.policy = policy
        self.jobs = dict(enumerate(jobs, 1))
        self.lab = lab
        self.directory = directory
        self.began = 0.0
        self.over = threading.Event()
        self.reclaims: list[Reclaim] = []
        self.violations: set[str] = set()
        self.first_records: dict[tuple[int, int], Record] = {}  # by job and step
        self.idle_processes = lab.processes(*LOANED)

    def dstrain(self, *words: str) -> str:
        state = str(self.directory / "state")
        variables = {**os.environ, "XDG_STATE_HOME": state, "LAB_NAME": self.lab.name}
        command = [LAB, "run", "--", DSTRAIN, *words]  # --name would start Python each time
        done = subprocess.run(
            command, cwd=self.directory / "project", env=variables, capture_output=True, text=True
        )
        if done.returncode:
            raise RuntimeError(f"{self.policy}: {' '.join(words)}: {done.stdout}{done.stderr}")
        return done.stdout

    def journal(self) -> list[Record]:
        return records_of(self.directory / "state/dstrain/queue/journal.jsonl")

    def hosts_file(self, names: list[str]) -> str:
        path = self.directory / f"{'-'.join(names)}.yaml"
        if not path.exists():
            hosts = yaml.safe_load(Path(self.lab.hosts_file).read_text())
            lean = str(self.directory / "lean")
            hosts["hosts"] = {name: hosts["hosts"][name] for name in names}
            hosts["env"] = {"LD_LIBRARY_PATH": lean, "PYTHONPATH": lean, "OMP_NUM_THREADS": 1}
            path.write_text(yaml.safe_dump(hosts, sort_keys=False))
        return str(path)

    def prepare(self) -> None:
        """Writes the jobs' files, and copies dstrain to all hosts."""
        project = self.directory / "project"
        project.mkdir(parents=True)
        for kind, recipe in RECIPES.items():
            (project / f"{kind.name}.yaml").write_text(recipe)
        for program in PROGRAMS.glob("loans_*.py"):
            shutil.copy(program, project)
        lean = '. "$0.bash" && empty_libraries lean && cp "$0/sitecustomize.py" lean'
        subprocess.check_call(["bash", "-c", lean, ROOT / "tests/support/lean"], cwd=self.directory)
        self.dstrain("run", *self.arguments(0, Job(0, 1, 1), OWN + LOANED))
        self.dstrain("queue", "policy", self.policy)

    def arguments(self, number: int, job: Job, hosts: list[str]) -> list[str]:
        run_dir = self.directory / f"run-{number}"
        words = [f"--hosts={self.hosts_file(hosts)}", f"--run-dir={run_dir}"]
        words += [f"--set=name=job-{number}", "--set=plan.links=none"]
        if job.kind is not Kind.BUILT_IN:
            words += [f"--env=LEDGER={run_dir}.ledger", f"--env=WORK_S={STEP_S * job.ranks}"]
        if job.kind is Kind.DDP:
            return [*words, "--", "/usr/bin/python3", "loans_ddp.py", str(job.steps)]
        return [*words, f"--set=train.steps={job.steps}", f"{job.kind.name}.yaml"]

    def submit(self) -> None:
        for number, job in self.jobs.items():
            if self.over.wait(self.began + job.arrival_s - time.time()):
                return
            size = f"--ranks={job.ranks}..{job.most_ranks}", f"--duration={job.duration_s}s"
            self.dstrain("queue", "add", *size, *self.arguments(number, job, OWN))

    def lend_and_reclaim(self) -> None:
        lent: list[str] = []
        reclaimed: set[str] = set()  # `reclaim` counts all hosts since the last `lend`
        while not self.over.is_set():
            wanted = hosts_on_loan(time.time() - self.began)
            if wanted > len(lent):
                hosts = [host for host in LOANED if host not in lent][: wanted - len(lent)]
                self.dstrain("queue", "lend", self.hosts_file(hosts))
                lent += hosts
                reclaimed.clear()
            elif wanted < len(lent):
                start = time.monotonic()
                reply = self.dstrain("queue", "reclaim", str(len(reclaimed) + 1), "--json")
                (host,) = set(json.loads(reply)["hosts"]) - reclaimed
                self.reclaims.append(Reclaim(lent.copy(), host, time.monotonic() - start))
                lent.remove(host)
                reclaimed.add(host)
            else:
                self.over.wait(WATCH_S)
            self.check_vacant({reclaim.chosen for reclaim in self.reclaims} - set(lent))

    def check_vacant(self, hosts: set[str]) -> None:
        for pid in self.lab.processes(*hosts):
            try:
                command = Path(f"/proc/{pid}/cmdline").read_text().replace("\0", " ")
            except OSError:
                continue
            # The SSH server's own processes outlast a connection by an instant.
            if command and pid not in self.idle_processes and not command.startswith("sshd:"):
                self.violations.add(f"one of the reclaimed hosts {sorted(hosts)} runs {command}")

    def recorded_steps(self, number: int) -> list[int]:
        """Also checks for rewritten steps, because a restart truncates the metrics."""
        if self.jobs[number].kind is not Kind.BUILT_IN:
            ledger = self.directory / f"run-{number}.ledger"
            return list(map(int, ledger.read_text().split())) if ledger.exists() else []
        records = records_of(self.directory / f"run-{number}/metrics.jsonl", "step")
        for record in records:
            if self.first_records.setdefault((number, record["step"]), record) != record:
                self.violations.add(f"job {number} repeated step {record['step']}")
        return [record["step"] for record in records]

    def watch(self) -> bool:
        """Checks the attempts so far, and returns whether all jobs are done."""
        running: set[int] = set()
        done: set[int] = set()
        for event in self.journal():
            number = event["job"]
            if event["event"] == "start":
                if number in running | done:
                    self.violations.add(f"job {number} started twice")
                running.add(number)
            elif event["event"] in ("end", "interrupted"):
                running.discard(number)
                if event.get("status") == 0:
                    done.add(number)
                elif event.get("status") != STOPPED:
                    self.violations.add(f"job {number} failed: {event.get('why')}")
        for number in running:
            self.recorded_steps(number)
        return len(done) == len(self.jobs)

    def run(self, delay_s: float) -> None:
        self.over.wait(delay_s)
        self.began = time.time()
        deadline = self.began + self.jobs[len(self.jobs)].arrival_s + 2 * DAY_S
        with ThreadPoolExecutor() as pool:
            tasks = [pool.submit(self.submit)]
            if self.policy != "fifo":
                tasks.append(pool.submit(self.lend_and_reclaim))
            try:
                while not self.over.wait(CHECK_S) and not self.watch() and time.time() < deadline:
                    if any(task.done() and task.exception() for task in tasks):
                        break
            finally:
                self.over.set()
        for task in tasks:
            task.result()
        if not self.watch():
            self.violations.add("some jobs did not finish")
        for number, job in self.jobs.items():
            steps = [0, *self.recorded_steps(number), job.steps + 1]
            for before, after in zip(steps, steps[1:]):
                if after != before + 1:
                    self.violations.add(f"job {number} went from step {before} to {after}")
