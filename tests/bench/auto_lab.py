"""Time to the first step with `--auto` on lab hosts, with real SSH and TCP."""

from __future__ import annotations

import argparse
import pathlib
import shutil
import statistics
import sys

import auto_runs
import testbed
from markdown_table import head, row
from runs import DSTRAIN, Record, follow, sets
from unchanged_runs import TOPOLOGIES

LATER_STEP = 10  # shows work that is only postponed until after the first step
START_LIMIT_S = 120


def time_steps(
    args: argparse.Namespace, lab: testbed.Testbed, name: str, cache: pathlib.Path, words: list[str]
) -> tuple[float, float]:
    """Returns the seconds from the command to the end of the first step, and of a later one."""
    times: list[float] = []

    def enough(record: Record) -> bool:
        if record["kind"] == "step":
            times.append(record["time"])
        return len(times) == LATER_STEP

    command = [*lab.on_client, "env", f"XDG_CACHE_HOME={cache}", DSTRAIN, "run"]
    command += [auto_runs.write_recipe("mlp", args.directory), "--hosts", lab.hosts_file]
    command += [*sets("fault.compute=50ms"), *words]
    if not follow(command, args.directory / name, enough, START_LIMIT_S):
        sys.exit(1)
    return times[0], times[-1]


def starts_on(args: argparse.Namespace, topology: str) -> dict[str, list[tuple[float, float]]]:
    """An untimed run first copies dstrain and the data to the hosts."""
    auto, cache = ["--auto", *sets(*args.set)], args.directory / f"{topology}-cache"
    times: dict[str, list[tuple[float, float]]] = {"bsp": [], "empty": [], "filled": []}
    links = cache / "dstrain" / "links"
    with testbed.up(TOPOLOGIES / f"{topology}.yaml") as lab:
        time_steps(args, lab, f"{topology}-upload", cache, sets("compress=qsgd"))
        for _ in range(args.rounds):
            shutil.rmtree(links, ignore_errors=True)
            for name, words in (("bsp", sets("sync=bsp")), ("empty", auto), ("filled", auto)):
                if any(links.glob("*")) != (name == "filled"):
                    sys.exit(f"auto: '{links}' is in the wrong state for the run '{name}'")
                times[name].append(time_steps(args, lab, f"{topology}-{name}", cache, words))
    return times


def start(args: argparse.Namespace) -> None:
    measured = {topology: starts_on(args, topology) for topology in args.topologies}
    head(
        *("network", "link cache", "bsp, s", "auto, s", "difference, s", "worst round, s"),
        *(f"step {LATER_STEP} with bsp, s", f"step {LATER_STEP} with auto, s"),
    )
    for topology, times in measured.items():
        for state in ("empty", "filled"):
            both = times["bsp"], times[state]
            first, later = (
                [statistics.median(t[i] for t in runs) for runs in both] for i in (0, 1)
            )
            delays = [auto[0] - bsp[0] for bsp, auto in zip(*both)]
            delay = statistics.median(delays)
            cells = [*(f"{s:.1f}" for s in first), f"{delay:+.1f}", f"{max(delays):+.1f}"]
            row(topology, state, *cells, *(f"{s:.1f}" for s in later))
