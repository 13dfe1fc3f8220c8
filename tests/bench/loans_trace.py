"""The jobs and loans that tests/bench/loans replays, and the prediction of `dstrain simulate`."""

from __future__ import annotations

import csv
import dataclasses
import datetime
import enum
import json
import math
import subprocess
from pathlib import Path

from runs import DSTRAIN, Record

OWN = [f"h{number}" for number in range(1, 9)]
LOANED = [f"h{number}" for number in range(9, 15)]
SLOTS = 2  # per host
OWN_SLOTS = SLOTS * len(OWN)
LENDER_HOSTS = 13  # `simulate --lent` lends up to half of them
SPEEDUP = 600  # of the trace's clock
DAY_S = 86400 / SPEEDUP
SHORTEST_S, LONGEST_S, MOST_RANKS = DAY_S * 2 / 24, DAY_S * 16 / 24, 8
STEP_S = 0.5  # on the requested ranks
ELASTIC_SHARE, MOST_ELASTIC_RANKS = 0.36, 4  # of the slot time, and requested by a job
DDP_JOBS = 4
PAUSE_S = 1.0  # that the simulation charges for a resize or a restart


class Kind(enum.Enum):
    BUILT_IN = "built-in"  # rigid, because fault.compute does not fall with more ranks
    ATTACHED = "attached scripts"
    DDP = "unchanged scripts"


@dataclasses.dataclass
class Job:
    arrival_s: float
    steps: int
    ranks: int
    kind: Kind = Kind.BUILT_IN

    @property
    def duration_s(self) -> float:
        return self.steps * STEP_S

    @property
    def slot_s(self) -> float:
        return self.duration_s * self.ranks

    @property
    def most_ranks(self) -> int:
        return self.ranks if self.kind is Kind.BUILT_IN else 2 * self.ranks


def spaced(jobs: list[Job], count: int) -> list[Job]:
    return [jobs[i * len(jobs) // count] for i in range(min(count, len(jobs)))]


def read_window(trace: Path, start: datetime.datetime, days: int) -> list[Job]:
    jobs = []
    with open(trace, encoding="utf-8") as lines:
        for line in csv.DictReader(lines):
            arrival = datetime.datetime.fromisoformat(line["timestamp"]) - start
            steps = round(float(line["duration"]) / SPEEDUP / STEP_S)
            job = Job(arrival.total_seconds() / SPEEDUP, steps, int(line["num_gpus"]))
            fits = SHORTEST_S <= job.duration_s <= LONGEST_S and 0 < job.ranks <= MOST_RANKS
            if fits and 0 <= arrival.days < days:
                jobs.append(job)
    return sorted(jobs, key=lambda job: job.arrival_s)


def choose_scripts(jobs: list[Job]) -> None:
    """Makes a few one-rank jobs elastic, and then the largest jobs, up to ELASTIC_SHARE."""
    missing_s = ELASTIC_SHARE * sum(job.slot_s for job in jobs)
    for job in spaced([job for job in jobs if job.ranks == 1], DDP_JOBS):
        job.kind = Kind.DDP
        missing_s -= job.slot_s
    for job in sorted(jobs, key=lambda job: -job.slot_s):
        if missing_s > 0 and job.kind is Kind.BUILT_IN and job.ranks <= MOST_ELASTIC_RANKS:
            job.kind = Kind.ATTACHED
            missing_s -= job.slot_s


def shorten(trace: Path, start: datetime.datetime, days: int) -> list[Job]:
    """Returns the smallest evenly spaced sample that would fill the own slots for these days."""
    window = read_window(trace, start, days)
    for count in range(1, len(window) + 1):
        jobs = spaced(window, count)
        if sum(job.slot_s for job in jobs) >= OWN_SLOTS * days * DAY_S:
            choose_scripts(jobs)
            return jobs
    raise SystemExit(f"{trace} has too few jobs from {start:%Y-%m-%d}")


def hosts_on_loan(now_s: float) -> int:
    """Follows the daily pattern of `simulate --lent`: 50 % at 4:00, and 5 % at 16:00."""
    night = (1 + math.cos(2 * math.pi * (now_s / DAY_S - 4 / 24))) / 2
    return int(LENDER_HOSTS * (0.05 + 0.45 * night))


def predict(jobs: list[Job], policy: str, scratch: Path) -> Record:
    """Simulates the jobs with linear scaling. The result's times are on the trace's clock."""
    trace, links = scratch / "trace.csv", scratch / "links.yaml"
    with open(trace, "w", encoding="ascii") as file:
        print("timestamp,duration,num_gpus,elastic", file=file)
        for job in jobs:
            times = job.arrival_s * SPEEDUP, job.duration_s * SPEEDUP
            print(*times, job.ranks, int(job.most_ranks > job.ranks), sep=",", file=file)
    links.write_text(f"hosts: {len(OWN)}\nnic: 100gbit\n")
    hosts = ",".join(f"{host}:{SLOTS}" for host in OWN)
    command = [DSTRAIN, "simulate", str(trace), f"--hosts={hosts}", f"--policy={policy}", "--json"]
    command += [f"--lent={LENDER_HOSTS}", f"--pause={PAUSE_S * SPEEDUP}s"]
    command += [f"--links={links}", "--compute=1s", "--bytes=1kB"]
    return json.loads(subprocess.check_output(command))["policies"][0]
