"""The parts of tests/bench/auto that run on lab hosts, with real SSH and TCP."""

from __future__ import annotations

import argparse
import dataclasses
import math
import pathlib
import shutil
import statistics
import sys

import auto_runs
import testbed
from markdown_table import head, row
from runs import DSTRAIN, Record, follow, sets
from unchanged_runs import (
    EXTRA_STEPS,
    TOPOLOGIES,
    Run,
    final_evaluation,
    target_of,
    train,
    warm_up,
)

LATER_STEP = 10  # shows work that is only postponed until after the first step
START_LIMIT_S = 120
DDP, ALONE, AUTO = "DDP", "torchrun, one host", "dstrain, `--auto`"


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


class Contest:
    """Runs of the Trainer script on home broadband, with stored results."""

    def __init__(self, args: argparse.Namespace) -> None:
        self.args, self.results = args, auto_runs.Results(args.directory)
        self.key = {"case": "ddp", **{k: vars(args)[k] for k in ("topology", "width", "steps")}}

    def stored(self, name: str) -> Record | None:
        return (self.results.of(**self.key, contestant=name) or [None])[-1]

    def add(self, name: str, run: Run, sent: float, **more: object) -> None:
        measured = {"run": dataclasses.asdict(run), "sent": sent, **more}
        self.results.add({**self.key, "contestant": name}, measured)

    def seconds(self, name: str, target: float) -> float:
        stored = self.stored(name)
        points = stored["run"]["results"][1:] if stored else []
        return next((point["time"] for point in points if point["loss"] <= target), math.inf)

    def measure(self, peers: dict[str, list[str]]) -> float:
        """Returns the target. A peer is ended when it can no longer be the best one."""
        args = self.args
        if not self.stored(DDP):
            self.add(DDP, *train(args, [f"--steps={args.steps}"]))
        target = target_of(Run(**self.stored(DDP)["run"]))
        words = [f"--steps={EXTRA_STEPS * args.steps}", f"--target={target}"]
        if not self.stored(ALONE):
            self.add(ALONE, *train(args, words, alone=True))
        for name, flags in peers.items():
            if not self.stored(name) and args.only != "auto":
                best_s = min(self.seconds(peer, target) for peer in peers)
                self.add(name, *train(args, words + flags, cut_s=best_s), cut_s=str(best_s))
        if args.only == "auto" or not (args.only or self.stored(AUTO)):
            run_dir = args.directory / "ddp-auto"
            shutil.rmtree(run_dir, ignore_errors=True)
            measured = train(args, words, " ".join(["--auto", *args.set]), keep=run_dir)
            self.add(AUTO, *measured, decisions=auto_runs.decisions(run_dir))
        return target

    def show(self, name: str, target: float) -> None:
        stored, seconds = self.stored(name), self.seconds(name, target)
        run, cut_s = Run(**stored["run"]), float(stored.get("cut_s", "inf"))
        cells = [f"more than {cut_s:.0f}" if run.seconds >= cut_s else "not reached"]
        if seconds < math.inf:
            cells = [f"{seconds:.1f}"]
        if len(run.results) < 2:
            return row(name, *cells, *[""] * 5)
        startup, last = run.results[0]["time"], final_evaluation(run, target)
        cells += [f"{startup:.1f}", f"{1e3 * (last['time'] - startup) / last['step']:.0f}"]
        return row(name, *cells, last["step"], f"{last['loss']:.3f}", f"{stored['sent'] / 1e6:.1f}")

    def speedups(self, name: str, target: float) -> list[object]:
        theirs, ours = (self.seconds(each, target) for each in (name, AUTO))
        if math.inf in (theirs, ours):
            return ["never" if ours == math.inf else "unknown", ""]
        starts = [self.stored(each)["run"]["results"][0]["time"] for each in (name, AUTO)]
        training = (theirs - starts[0]) / (ours - starts[1])
        return [f"{theirs / ours:.2f}", f"{training:.2f}"]


def ddp(args: argparse.Namespace) -> None:
    warm_up(args.torch, "from transformers import LlamaForCausalLM, Trainer")
    peers = {f"post-local SGD, period {args.period}": [f"--post-local-sgd={args.period}"]}
    peers[f"{DDP}, PowerSGD hook, rank 4"] = ["--powersgd-hook", "4"]
    contest = Contest(args)
    target = contest.measure(peers)
    print(f"The target loss is {target:.2f}.")
    head(
        *("contestant", "time to target, s", "startup, s", "step time, ms", "steps", "last loss"),
        "sent per host, MB",
    )
    for name in filter(contest.stored, [DDP, *peers, ALONE, AUTO]):
        contest.show(name, target)
    if auto := contest.stored(AUTO):
        best = min(peers, key=lambda name: contest.seconds(name, target))
        head("auto, compared with", "speedup", "speedup without startup")
        for name in DDP, best, ALONE:
            row(name, *contest.speedups(name, target))
        print(f"\nAuto's decisions: {'; '.join(auto['decisions']) or 'none'}.")
