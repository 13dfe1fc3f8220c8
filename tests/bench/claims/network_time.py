"""Computes the time of training steps on networks whose bottleneck may move.

dstrain's cost model gives the time of each group's allreduce in each state of the network, while
the other groups of that step are active too. A group starts when its last member has computed, so
groups wait for each other only through their members. Communication does not overlap computation.
tests/bench/contention compares the results with the emulator.
"""

from __future__ import annotations

import dataclasses
import functools
import json
import math
import random
import subprocess
from pathlib import Path

from claims.experiment import Json
from claims.workloads import scratch
from runs import ROOT

Schedule = list[list[list[int]]]  # the ranks of each group in each phase
Slow = tuple[str, ...]  # the hosts and racks whose links are slow

HOSTS = 16
RACKS = [list(range(first, first + 4)) for first in range(0, HOSTS, 4)]
HOST_NAMES = tuple(f"h{rank + 1}" for rank in range(HOSTS))
RACK_NAMES = tuple(f"r{rack + 1}" for rack in range(len(RACKS)))
NIC, UPLINK, SLOW = 2.5e6, 10e6, 0.625e6  # bytes per second: 20, 80 and 5 Mbit/s
RTT_S = 2e-4
BYTES = 4 * 50890  # the parameters of workloads.images
COMPUTE_S = 0.04  # a fifth of a step with a ring and no bottleneck
MOVES_S = 1.0
PROGRAM = "build/tests/bench/programs/groups"


@dataclasses.dataclass
class Network:
    name: str
    permanent: Slow = ()
    moving: Slow = ()  # one of these is slow at a time

    def slow_in(self, interval: int, seed: int) -> Slow:
        if not self.moving:
            return self.permanent
        return (*self.permanent, random.Random(f"{seed} {interval}").choice(self.moving))


NETWORKS = (
    Network("slow uplinks", permanent=RACK_NAMES),
    Network("one slow host", permanent=("h6",)),
    Network("changing slow uplink", moving=RACK_NAMES),
    Network("changing slow host", moving=HOST_NAMES),
)


@dataclasses.dataclass
class Method:
    algorithm: str  # "ring" within each group, or "hierarchical" over all groups
    schedule: Schedule
    compute_s: float = COMPUTE_S


def ring_of(ranks: list[int]) -> Method:
    """These ranks divide the whole batch, and the others send nothing."""
    others = [[rank] for rank in range(HOSTS) if rank not in ranks]
    return Method("ring", [[ranks, *others]], COMPUTE_S * HOSTS / len(ranks))


@functools.cache
def links(slow: Slow) -> str:
    """Returns the path of a links file. Its compute times keep the planner from measuring any."""
    parts = [(name, [name], NIC) for name in HOST_NAMES]
    for name, rack in zip(RACK_NAMES, RACKS):
        parts.append((name, [HOST_NAMES[rank] for rank in rack], UPLINK))
    parts = [(name, hosts, SLOW if name in slow else rate) for name, hosts, rate in parts]
    segments: list[Json] = []
    for name, hosts, rate in parts:
        for way, start, end in ("up", hosts, "others"), ("down", "others", hosts):
            segments.append(
                {"name": f"{name}.{way}", "bytes_per_s": rate, "from": start, "to": end}
            )

    def rate_between(a: str, b: str) -> float | None:
        return min((rate for _, hosts, rate in parts if (a in hosts) != (b in hosts)), default=None)

    content = {
        "hosts": HOST_NAMES,
        "bytes_per_s": [[rate_between(a, b) for b in HOST_NAMES] for a in HOST_NAMES],
        "rtt_s": [[None if a == b else RTT_S for b in HOST_NAMES] for a in HOST_NAMES],
        "segments": segments,
        "compute_s": [COMPUTE_S] * HOSTS,
    }
    path = Path(scratch.name, f"links-{'-'.join(slow)}.json")
    path.write_text(json.dumps(content))
    return str(path)


@functools.cache
def program() -> Path:
    subprocess.run(["make", "-s", PROGRAM], cwd=ROOT, check=True, stdout=subprocess.DEVNULL)
    return ROOT / PROGRAM


@functools.cache
def group_seconds(algorithm: str, schedule: str, slow: Slow) -> list[list[float]]:
    command = [str(program()), links(slow), str(BYTES), algorithm, schedule]
    output = subprocess.check_output(command, text=True)
    return [list(map(float, line.split())) for line in output.splitlines()]


def seconds(method: Method, steps: float, network: Network, seed: int) -> float:
    """Returns the time at which the last rank has finished."""
    if math.isinf(steps):
        return math.inf
    schedule = json.dumps(method.schedule)

    def finish(now: float, phase: int, group: int) -> float:
        left = 1.0  # of the allreduce
        while True:
            interval = int(now / MOVES_S)
            costs = group_seconds(method.algorithm, schedule, network.slow_in(interval, seed))
            whole_s, end = costs[phase][group], (interval + 1) * MOVES_S
            if now + left * whole_s <= end:
                return now + left * whole_s
            left -= (end - now) / whole_s
            now = end

    ready = [0.0] * HOSTS
    for step in range(round(steps)):
        phase = step % len(method.schedule)
        for group, ranks in enumerate(method.schedule[phase]):
            done = finish(max(ready[rank] for rank in ranks) + method.compute_s, phase, group)
            for rank in ranks:
                ready[rank] = done
    return max(ready)
