"""DS-Sync: the time to reach the final test loss of synchronous training.

Real runs give the number of steps, and claims.network_time gives the time that they take.

Criterion: "94 %" means 1.94 times as fast. A schedule reproduces the claim if, on at least one
network, it reaches 90 % of that factor compared with the faster of ring and hierarchical allreduce.
"""

from __future__ import annotations

import functools
import json
import math
import statistics

from claims import plot
from claims.experiment import (
    SEEDS,
    TUNING_SEED,
    Json,
    Run,
    Runs,
    held_out_loss,
    mean,
    paper,
    reaches,
    word,
)
from claims.network_time import (
    HOST_NAMES,
    HOSTS,
    NETWORKS,
    RACKS,
    Method,
    Network,
    Schedule,
    links,
    ring_of,
    seconds,
)
from claims.workloads import images
from markdown_table import head, row
from runs import plan_label

CLAIMED = 1.94
STEPS = 300  # of the baseline
RATES = (0.05, 0.07, 0.1, 0.14)
GROWTH, TRIES = 1.25, 4  # of the search for the number of steps
RING = Method("ring", [[list(range(HOSTS))]])
HIERARCHICAL = Method("hierarchical", [RACKS])
SHUFFLES = {"4x4 shuffle": (4, 4), "pairs": (2, 2, 2, 2)}


def recipe(split: str) -> Json:
    """IID shards and SGD with momentum, as in the authors' image experiments."""
    whole = images(split)
    del whole["hosts"], whole["transport"]
    whole["train"] |= {"steps": STEPS, "eval_every": 0}
    whole["train"]["optimizer"]["momentum"] = 0.9
    return whole


def radix_schedule(radices: tuple[int, ...]) -> Schedule:
    """Each phase groups the ranks that differ only in one digit, like sync.radix."""
    phases, stride = [], 1
    for radix in radices:
        firsts = (rank for rank in range(HOSTS) if rank // stride % radix == 0)
        phases.append([[first + i * stride for i in range(radix)] for first in firsts])
        stride *= radix
    return phases


def radix_settings(radices: tuple[int, ...]) -> str:
    return f"sync=ds_sync sync.schedule=radix sync.radix=[{','.join(map(str, radices))}]"


def planned_settings(network: Network) -> str:
    """Replanning is off because it reacts to wall time."""
    return f"sync=ds_sync sync.replan=0 plan.links={links(network.permanent)}"


def schedule_of(run: Run) -> Schedule:
    schedule: Schedule = json.loads((run.directory / "plan.json").read_text())["schedule"]
    return schedule


class Training:
    """The runs of one strategy at its tuned rate. They use links of unlimited speed."""

    def __init__(self, runs: Runs, settings: str) -> None:
        self.train = lambda split, more: runs.train(
            recipe(split), f"{settings} {more}", "--emulate", runs.write({"hosts": HOSTS})
        )
        self.rate = min(
            (f"train.optimizer.lr={rate}" for rate in RATES),
            key=lambda rate: held_out_loss(self.train("validation", f"{rate} seed={TUNING_SEED}")),
        )
        self.runs = [self.train("test", f"{self.rate} seed={seed}") for seed in SEEDS]

    def steps_to(self, target: float, seed: int) -> float:
        """Lengthens or shortens the run, with its whole rate schedule, until the final loss crosses
        the target. Interpolates between the last two runs."""
        steps, loss = STEPS, held_out_loss(self.runs[SEEDS.index(seed)])
        factor = GROWTH if loss > target else 1 / GROWTH
        for _ in range(TRIES):
            other = round(steps * factor)
            run = self.train("test", f"{self.rate} seed={seed} train.steps={other}")
            if (held_out_loss(run) > target) != (loss > target):
                return steps + (other - steps) * (target - loss) / (held_out_loss(run) - loss)
            steps, loss = other, held_out_loss(run)
        return math.inf if loss > target else steps


def spread(values: list[float], digits: int) -> str:
    middle, low, high = (f"{f(values):.{digits}f}" for f in (statistics.fmean, min, max))
    return middle if low == high else f"{middle} ({low} to {high})"


@paper
def ds_sync(runs: Runs) -> None:
    baseline = Training(runs, "sync=bsp")
    targets = dict(zip(SEEDS, map(held_out_loss, baseline.runs)))

    @functools.cache
    def trained(settings: str) -> tuple[Training, list[float]]:
        training = Training(runs, settings)
        return training, [training.steps_to(target, seed) for seed, target in targets.items()]

    def times(method: Method, steps: list[float], network: Network) -> list[float]:
        return [seconds(method, count, network, seed) for count, seed in zip(steps, SEEDS)]

    speedups: dict[str, list[float]] = {name: [] for name in (*SHUFFLES, "planned")}
    quality = {"allreduce": (baseline, [float(STEPS)] * len(SEEDS))}
    head("network", "ring, s", "hierarchical, s", *(f"{name}, speed-up" for name in speedups))
    for network in NETWORKS:
        theirs = [times(each, quality["allreduce"][1], network) for each in (RING, HIERARCHICAL)]
        faster = min(theirs, key=statistics.fmean)
        cells = [f"{statistics.fmean(each):.0f}" for each in theirs]
        for name, means in speedups.items():
            if name in SHUFFLES:
                training, steps = quality[name] = trained(radix_settings(SHUFFLES[name]))
                schedule = radix_schedule(SHUFFLES[name])
            else:
                training, steps = trained(planned_settings(network))
                schedule = schedule_of(training.runs[0])
                assert all(schedule_of(run) == schedule for run in training.runs)
                plan = plan_label(training.runs[0].result["plan"]["name"])
                quality[f"planned: `{plan}`"] = training, steps
            ours = times(Method("ring", schedule), steps, network)
            ratios = [a / b for a, b in zip(faster, ours)]
            means.append(statistics.fmean(ratios))
            cells.append(spread(ratios, 2))
        row(network.name, *cells)
    head("schedule", "rate", f"accuracy after {STEPS} steps, %", "steps to the loss of allreduce")
    for name, (training, steps) in quality.items():
        accuracy = 100 * mean(training.runs, "accuracy")
        row(name, training.rate.split("=")[1], f"{accuracy:.1f}", spread(steps, 0))
    with plot.panels("ds-sync", "Speed-up of DS-Sync over the faster allreduce") as [axes]:
        axes.axhline(1, color="black", linewidth=0.8)
        axes.axhline(CLAIMED, color="grey", linestyle="--", linewidth=0.8, label="claimed")
        names = [network.name for network in NETWORKS]
        plot.bars(axes, names, dict(speedups), ylabel="speed-up at equal loss")
    verdicts = (f"{name}: {word(reaches(max(each), CLAIMED))}" for name, each in speedups.items())
    print(f"\nReproduces: {'; '.join(verdicts)}.")


@paper
def fewer_hosts(_: Runs) -> None:
    """An allreduce of the same global batch needs the same steps on any number of hosts."""

    def mean_s(method: Method, network: Network) -> float:
        return statistics.fmean(seconds(method, STEPS, network, seed) for seed in SEEDS)

    head("network", "ring, s", "best simple alternative", "its time, s", "speed-up")
    for network in NETWORKS:
        fast = [rank for rank, name in enumerate(HOST_NAMES) if name not in network.permanent]
        choices = {"one host": [0], "ring in one rack": RACKS[0]}
        if len(fast) < HOSTS:
            choices["ring without the slow host"] = fast
        best_s, best = min((mean_s(ring_of(each), network), name) for name, each in choices.items())
        ring_s = mean_s(RING, network)
        row(network.name, f"{ring_s:.0f}", best, f"{best_s:.0f}", f"{ring_s / best_s:.2f}")
