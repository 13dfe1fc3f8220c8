"""Time to a test loss on emulated networks: `--auto` compared with the best hand choice."""

from __future__ import annotations

import argparse
import collections
import dataclasses
import itertools
import math
import os
import pathlib
import random
import shlex
import shutil
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from functools import partial

import auto_networks
import auto_runs
import summaries
from auto_networks import SITUATIONS
from markdown_table import head, row
from runs import DSTRAIN, Record, follow, in_parallel, sets

COMPUTE_MS = 50  # per step, with equal shares on all hosts
MARGIN = 1.2  # for headers and codecs, in the estimated duration of an average
QSGD = "compress=qsgd"
FACTOR_BITS = 3.2  # per value, with compress.bits=3
WHOLE = 1024  # a rank at which powersgd rounds every tensor whole, in one sum
FACTOR_RANKS = (4, 8, 16, WHOLE)
LIMIT_S = 300
STAGGER_S = 0.5  # between starts, because loading the data keeps a CPU busy
WARMUP = 16  # steps that may be slower, because the first exchange is not compressed
WINDOW = 64  # steps over which a hand choice's speed is judged; a multiple of every period


@dataclasses.dataclass
class Model:
    name: str
    parameters: int
    sides: int  # the rows and columns of all matrices
    targets: dict[int, float]  # by ranks; relaxed strategies end at a higher loss with more ranks
    fewest_steps: dict[int, int]  # no strategy reaches the target sooner


MODELS = {
    "mlp": Model("MLP", 109_386, 1178, {4: 0.35, 8: 0.36}, {4: 340, 8: 290}),
    "gpt": Model("transformer", 61_296, 1729, {4: 2.22, 8: 2.30}, {4: 380, 8: 260}),
}


class Case:
    """A model on a generated network, and the arguments of `dstrain run` for each contestant."""

    def __init__(self, args: argparse.Namespace, situation: str, model: str, ranks: int) -> None:
        self.situation, self.model, self.ranks = situation, MODELS[model], ranks
        self.name = f"{situation}-{model}-{ranks}"
        self.target = args.target or self.model.targets[ranks]
        self.fewest_steps = 0 if args.target else self.model.fewest_steps[ranks]
        self.key = {"case": self.name, "networks": args.networks, "target": self.target}
        self.recipe = auto_runs.write_recipe(model, args.directory)
        self.stem = args.directory / self.name
        rng = random.Random(f"{args.networks} {self.name}")
        self.network = SITUATIONS[situation][1](rng, ranks)
        self.links = auto_networks.write(self.network.links, self.stem)
        self.emulated = ["--emulate", self.links, *self.compute(ranks), *sets(*self.network.faults)]
        auto = [*self.emulated, "--auto", *sets(*args.set)]
        self.autos = {"auto": [*auto, *sets("plan.links=none")]}
        if situation == "office":
            self.autos["auto, known links"] = [*auto, "--links", self.links]
        self.hand = self.hand_choices()

    def compute(self, hosts: int) -> list[str]:
        """Fewer hosts have more to compute. Measured shares scale fault.compute by themselves."""
        milliseconds = COMPUTE_MS * self.ranks / hosts
        return [] if self.situation == "office" else sets(f"fault.compute={milliseconds:.4g}ms")

    def streaming(self, senders: int, inside: int, *keys: str) -> tuple[int, list[str]]:
        """Returns streaming with the shortest period and delay that hide an average of 4 bits.

        `inside` of the `senders` are behind the slowest link.
        """
        network = self.network
        pairs_ms = inside * (senders - inside) * 4 * self.model.parameters / (1000 * network.rate)
        times = {  # of the transfer, and of latency
            "gather": (pairs_ms, network.round_trip / 2),
            "owners": (2 * pairs_ms / senders, network.round_trip),
        }
        collective = min(times, key=lambda name: sum(times[name]))
        transfer, latency = (MARGIN * ms / COMPUTE_MS for ms in times[collective])
        fragments = math.ceil(transfer)
        delay = math.ceil(transfer / fragments + latency)
        period = max(fragments, delay)
        timing = [f"sync.period={period}", f"sync.fragments={fragments}", f"sync.delay={delay}"]
        return period, ["sync=local_sgd", *timing, *keys, QSGD, f"compress.collective={collective}"]

    def low_rank(self) -> dict[str, list[str]]:
        """Returns powersgd with 3 bits at the two ranks with the shortest estimated time."""
        network = self.network
        pairs = network.sharing * (self.ranks - network.sharing)  # that use the slowest link

        def cost(rank: int, collective: str) -> float:
            values = min(rank * self.model.sides, self.model.parameters)
            transfer = pairs * FACTOR_BITS * values / (1000 * network.rate)
            latency = network.round_trip / 2 if rank == WHOLE else network.round_trip
            if collective == "owners":
                transfer *= 2 / self.ranks
                latency *= 2
            return (1 + 2.5 / rank**1.25) * (COMPUTE_MS + MARGIN * transfer + latency)

        best = {rank: min("gather", "owners", key=partial(cost, rank)) for rank in FACTOR_RANKS}
        choices = {}
        for rank in sorted(best, key=lambda rank: cost(rank, best[rank]))[:2]:
            name = f"bsp, 3-bit powersgd, rank {rank}"
            keys = ["sync=bsp", "compress=powersgd", "compress.bits=3", f"compress.rank={rank}"]
            choices[name] = [*keys, f"compress.collective={best[rank]}"]
            if self.situation == "racks":
                choices[f"{name}, hierarchical"] = [*keys, "sync.allreduce=hierarchical"]
        return choices

    def strategies(self) -> dict[str, list[str]]:
        """Returns the settings of the choices that use all hosts, and can win in this situation."""
        network, situation = self.network, self.situation
        choices = {
            "ds_sync, overlap, qsgd": ["sync=ds_sync", "sync.variant=overlap", QSGD],
            "bsp, qsgd": ["sync=bsp", QSGD],
        }
        if situation == "straggler":
            return {
                f"{k}, measured shares": [*v, "train.share=measured"] for k, v in choices.items()
            }
        if situation == "office":
            return {"diloco, period 32, qsgd": ["sync=diloco", "sync.period=32", QSGD]}
        choices = {**self.low_rank(), **choices}
        if network.islands:
            period, keys = self.streaming(network.islands, 1, "sync.islands=planned")
            choices[f"streaming local_sgd, islands, period {period}, qsgd"] = keys
        if situation != "regions" or not network.islands:
            period, keys = self.streaming(self.ranks, network.sharing)
            choices[f"streaming local_sgd, period {period}, qsgd"] = keys
        if situation != "wifi":
            delay = round(network.round_trip / 2 / COMPUTE_MS)
            choices["sparseloco, period 4"] = [
                "sync=sparseloco",
                "sync.period=4",
                f"sync.delay={delay}",
            ]
        if situation in ("home", "regions"):
            choices["diloco, period 8, qsgd"] = ["sync=diloco", "sync.period=8", QSGD]
        return choices

    def hand_choices(self) -> dict[str, list[str]]:
        """Returns the choices, the likely winners first, so that the others can be ended early."""
        alone = {"one host": ["--hosts", "local:1", *self.compute(1)]}
        choices = {name: [*self.emulated, *sets(*keys)] for name, keys in self.strategies().items()}
        if self.network.remainder:
            links = auto_networks.write(self.network.remainder, pathlib.Path(f"{self.stem}-less"))
            words = ["--emulate", links, *self.compute(self.ranks - 1), *sets(QSGD)]
            choices = {"bsp, qsgd, without the slow host": words, **choices}
        return {**alone, **choices} if self.situation == "office" else {**choices, **alone}

    def words(self, contestant: str) -> list[str]:
        return {**self.autos, **self.hand}[contestant]

    def command(self, contestant: str, seed: int) -> list[str]:
        return [DSTRAIN, "run", self.recipe, *self.words(contestant), *sets(f"seed={seed}")]


class Progress:
    """Follows a run until it reaches the target, or can no longer do so within `best_s`."""

    def __init__(self, case: Case, best_s: float) -> None:
        self.target, self.best_s = case.target, best_s
        self.fewest_steps = case.fewest_steps
        self.recent: collections.deque[float] = collections.deque(maxlen=WINDOW + 1)
        self.evaluations: list[tuple[int, float, float]] = []
        self.outcome, self.seconds = "not reached", None

    def __call__(self, record: Record) -> bool:
        if record["kind"] == "eval":
            self.evaluate(record)
        elif record["kind"] == "step" and record["step"] > WARMUP and self.is_hopeless(record):
            self.outcome = "slower"
        return self.outcome != "not reached"

    def evaluate(self, record: Record) -> None:
        now, loss = record["time"], record["loss"]
        if loss is not None and loss <= self.target:
            self.outcome, self.seconds = "reached", now
            if self.evaluations:
                _, then, before = self.evaluations[-1]
                self.seconds = then + (now - then) * (before - self.target) / (before - loss)
        elif now > self.best_s:
            self.outcome = "slower"
        if loss is not None:
            self.evaluations.append((record["step"], round(now, 3), loss))

    def is_hopeless(self, record: Record) -> bool:
        """Links never improve, so no later step is quicker. Missing steps count as instant."""
        self.recent.append(record["elapsed_s"])
        step_s = (self.recent[-1] - self.recent[0]) / WINDOW
        left = self.fewest_steps - record["step"]
        return left > 0 and record["time"] + left * step_s > self.best_s


class Contest:
    def __init__(self, args: argparse.Namespace) -> None:
        self.args = args
        self.results = auto_runs.Results(args.directory)
        self.starting, self.recording = threading.Lock(), threading.Lock()
        self.cache = args.directory / "cache"

    def fill_cache(self) -> None:
        """Every run gets a copy of a cache that has the decoded data, but no links."""
        self.cache.mkdir(exist_ok=True)
        for model in self.args.models:
            with tempfile.TemporaryDirectory() as scratch:
                command = ["env", f"XDG_CACHE_HOME={self.cache}", DSTRAIN, "run", f"{model}.yaml"]
                command += ["--quiet", "--run-dir", f"{scratch}/run", *sets("train.steps=1")]
                done = subprocess.run(command, cwd=self.args.directory, capture_output=True)
                if done.returncode:
                    sys.exit(done.stderr.decode())

    def result(self, case: Case, contestant: str, seed: int) -> Record | None:
        return (self.results.of(**case.key, contestant=contestant, seed=seed) or [None])[-1]

    def seconds(self, case: Case, contestant: str, seed: int) -> float:
        return (self.result(case, contestant, seed) or {}).get("seconds") or math.inf

    def run(self, case: Case, contestant: str, seed: int, best_s: float = math.inf) -> None:
        known, repeat = self.result(case, contestant, seed), self.args.only == "auto"
        if known and known["outcome"] != "failed" and not repeat:
            return
        label = "-".join(contestant.replace(",", "").split())
        run_dir = pathlib.Path(f"{case.stem}-{label}-seed{seed}")
        progress = Progress(case, best_s)
        with tempfile.TemporaryDirectory(dir=self.args.directory) as cache:
            shutil.copytree(self.cache, cache, copy_function=os.link, dirs_exist_ok=True)
            command = ["env", f"XDG_CACHE_HOME={cache}", *case.command(contestant, seed)]
            with self.starting:
                time.sleep(STAGGER_S * (case.situation != "office"))
            ended = follow(command, run_dir, progress, LIMIT_S)
        outcome = progress.outcome if ended else "failed"
        measured = {"outcome": outcome, "seconds": progress.seconds}
        measured.update(evaluations=progress.evaluations, decisions=auto_runs.decisions(run_dir))
        with self.recording:
            self.results.add({**case.key, "contestant": contestant, "seed": seed}, measured)
            text = f"{progress.seconds:.1f} s" if progress.seconds else outcome
            print(f"auto: {case.name}, seed {seed}: {contestant}: {text}", file=sys.stderr)
        if not self.args.keep:
            shutil.rmtree(run_dir, ignore_errors=True)

    def best(self, case: Case) -> str:
        return min(case.hand, key=lambda name: self.seconds(case, name, self.args.seeds[0]))

    def search(self, case: Case) -> None:
        seed = self.args.seeds[0]
        for name in case.hand:
            self.run(case, name, seed, self.seconds(case, self.best(case), seed))

    def final(self, case: Case, contestant: str | None, seed: int) -> None:
        self.run(case, contestant or self.best(case), seed)

    def measure(self, cases: list[Case], jobs: int) -> None:
        """Finds the best hand choices. Then alternates them with auto, for an equal load."""
        only, seeds = self.args.only, self.args.seeds
        searches = [partial(self.search, case) for case in cases if only != "auto"]
        autos, finals = [], []
        for seed, case in itertools.product(seeds, cases):
            runs = [partial(self.final, case, name, seed) for name in case.autos if only != "hand"]
            if seed == seeds[0]:
                autos += runs
            else:
                finals += runs + [partial(self.final, case, None, seed)] * (only != "auto")
        for tasks in searches + autos, finals:
            in_parallel(lambda task: task(), tasks, jobs)

    def cell(self, case: Case, contestant: str) -> str:
        """Returns the median time, and counts the seeds that have none."""
        seeds = self.args.seeds
        results = [self.result(case, contestant, seed) or {"outcome": "not run"} for seed in seeds]
        missing = collections.Counter(r["outcome"] for r in results if r["outcome"] != "reached")
        notes = ", ".join(
            f"{outcome}: {count} of {len(seeds)}" for outcome, count in missing.items()
        )
        median = statistics.median(self.seconds(case, contestant, seed) for seed in seeds)
        return notes if median == math.inf else f"{median:.1f}" + f" ({notes})" * bool(notes)

    def comparison(self, case: Case, auto: str) -> list[str]:
        """A seed counts if the hand choice reached the target, and auto was run."""
        best = self.best(case)
        ratios = [
            self.seconds(case, auto, seed) / self.seconds(case, best, seed)
            for seed in self.args.seeds
            if self.seconds(case, best, seed) < math.inf and self.result(case, auto, seed)
        ]
        cells = [self.cell(case, auto), best, self.cell(case, best)]
        if self.seconds(case, best, self.args.seeds[0]) == math.inf:
            cells[1:] = ["none", ""]
        if not ratios:
            return [*cells, "", ""]
        median = statistics.median(ratios)
        texts = [
            "never" if ratio == math.inf else f"{ratio:.2f}" for ratio in (median, max(ratios))
        ]
        return [*cells, *texts]

    @summaries.summarised(summaries.regret)
    def report(self, cases: list[Case]) -> None:
        results, details = [], []
        for case, auto in [(each, auto) for each in cases for auto in each.autos]:
            about = [SITUATIONS[case.situation][0] + auto.removeprefix("auto"), case.model.name]
            results.append([*about, case.ranks, *self.comparison(case, auto)])
            first = self.result(case, auto, self.args.seeds[0]) or {"decisions": []}
            details.append(
                [*about, case.ranks, case.network.summary, "; ".join(first["decisions"])]
            )
        for case in cases:
            for name, seed in itertools.product(case.hand, self.args.seeds):
                if (self.result(case, name, seed) or {}).get("outcome") == "failed":
                    print(f"The hand choice '{name}' failed in {case.name} with seed {seed}.")
        about = ("situation", "model", "ranks")
        head(*about, "auto, s", "best hand choice", "its time, s", "ratio", "worst seed")
        for cells in results:
            row(*cells)
        head(*about, "network", "auto's decisions with the first seed")
        for cells in details:
            row(*cells)


def regret(args: argparse.Namespace) -> None:
    cases = [
        Case(args, *key) for key in itertools.product(args.situations, args.models, args.ranks)
    ]
    if args.commands:
        for case in cases:
            print(f"\n# {case.name}, to a test loss of {case.target}: {case.network.summary}")
            for name in [*case.autos, *case.hand]:
                print(f"{shlex.join(case.command(name, args.seeds[0]))}  # {name}")
        return
    contest = Contest(args)
    if args.only != "report":
        contest.fill_cache()
        start = os.times()
        contest.measure([case for case in cases if case.situation != "office"], args.jobs)
        _, _, user, system, elapsed = (now - then for now, then in zip(os.times(), start))
        load = (user + system) / max(elapsed, 1)
        print(f"auto: the parallel runs kept {load:.1f} CPUs busy on average", file=sys.stderr)
        contest.measure([case for case in cases if case.situation == "office"], 1)
    contest.report(cases)
