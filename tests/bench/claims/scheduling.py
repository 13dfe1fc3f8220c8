"""Claims about scheduling policies, simulated on Microsoft's Philly trace.

Aryl's criterion: with 5 % of the jobs elastic and using 36 % of the slot time, `aryl` reaches 90 %
of each claimed figure: the factors for queueing and completion, and the rise in usage. The shares
of elastic and roaming jobs, their linear scaling and the cost of a pause follow our recollection of
the paper. Nothing is tuned.
"""

from __future__ import annotations

import csv
import json
import statistics
import subprocess

import numpy
from claims import plot
from claims.experiment import SEEDS, Json, Outcome, Runs, claim, paper, reaches, verdict, word
from markdown_table import head, row
from runs import DSTRAIN, dataset

HOSTS = {"hosts": {"h[1-78]": {"slots": 8}}}
SLOTS = 78 * 8
ELASTIC_JOBS, ELASTIC_TIME = 0.05, 0.36
LOANS, RIGID = "--lent=92 --roaming=0.21", "--elastic=0"
QUEUEING, COMPLETION, USAGE = 1.53, 1.5, 0.269
# The policy and flags for each set of mechanisms: by arrival, and shortest first.
MECHANISMS = {
    "neither": (("fifo", RIGID), ("sjf", RIGID)),
    "loaning": (("loan", f"{RIGID} {LOANS}"), ("aryl", f"{RIGID} {LOANS}")),
    "elasticity": (("elastic", ""), ("aryl", "")),
    "both": (("aryl_fifo", LOANS), ("aryl", LOANS)),
}
ORDERS = ("by arrival", "shortest first")


def philly() -> list[tuple[str, float, int]]:
    """Returns the submission time, duration and slots of each job."""
    with open(dataset("traces/philly.csv"), encoding="utf-8") as file:
        jobs = csv.DictReader(file)
        return [(job["timestamp"], float(job["duration"]), int(job["num_gpus"])) for job in jobs]


def draw_elastic(sizes: numpy.ndarray, seed: int) -> numpy.ndarray:
    """Draws jobs with weights that are a power of their slot time. Bisection finds the power at
    which they have the wanted share of it."""
    noise = numpy.random.default_rng(seed).gumbel(size=len(sizes))
    low, high = 0.0, 4.0
    for _ in range(30):
        power = (low + high) / 2
        keys = power * numpy.log(numpy.maximum(sizes, 1)) + noise
        drawn = keys > numpy.quantile(keys, 1 - ELASTIC_JOBS)
        share = sizes[drawn].sum() / sizes.sum()
        low, high = (power, high) if share < ELASTIC_TIME else (low, power)
    assert abs(share - ELASTIC_TIME) < 0.02, share
    return drawn


def write_trace(runs: Runs, name: str, header: str, jobs: list[tuple[object, ...]]) -> str:
    path = runs.scratch / f"{name}.csv"
    path.write_text("\n".join([header, *(",".join(map(str, job)) for job in jobs)]))
    return str(path)


def simulate(trace: str, hosts: str, policy: str, flags: str) -> Json:
    command = [DSTRAIN, "simulate", trace, "--hosts", hosts, "--policy", policy, *flags.split()]
    [result] = json.loads(subprocess.check_output([*command, "--json"]))["policies"]
    means = {key: result[f"{key}_s"]["mean"] / 60 for key in ("queued", "completion")}
    return means | {"busy": result["busy_slots"]}


def average(results: list[Json], key: str) -> float:
    return statistics.fmean(result[key] for result in results)


def gain(baseline: list[Json], results: list[Json], key: str) -> str:
    ratios = [theirs[key] / ours[key] for theirs, ours in zip(baseline, results)]
    middle, low, high = (f"{f(ratios):.2f}" for f in (statistics.fmean, min, max))
    return middle if low == high else f"{middle} ({low} to {high})"


@paper
def aryl(runs: Runs) -> None:
    jobs = philly()
    sizes = numpy.array([duration * slots for _, duration, slots in jobs])
    traces = []
    for seed in SEEDS:
        marked = [(*job, int(mark)) for job, mark in zip(jobs, draw_elastic(sizes, seed))]
        traces.append(write_trace(runs, str(seed), "timestamp,duration,num_gpus,elastic", marked))
    hosts, links = runs.write(HOSTS), runs.write({"hosts": "h[1-78]", "nic": "100gbit"})
    linear = f"--links={links} --compute=1s --bytes=1kB --pause=63s"

    def repeat(policy: str, flags: str, files: list[str] = traces) -> list[Json]:
        each = zip(files, SEEDS)
        return [simulate(t, hosts, policy, f"{linear} {flags} --seed={seed}") for t, seed in each]

    results = {
        (name, order): repeat(*case)
        for name, cases in MECHANISMS.items()
        for order, case in zip(ORDERS, cases)
    }
    largest = f"{LOANS} --elastic={ELASTIC_JOBS} --largest"
    unmarked = [dataset("traces/philly.csv")] * len(SEEDS)
    results["both, the largest 5 % elastic", ORDERS[1]] = repeat("aryl", largest, unmarked)
    fifo, ours = results["neither", ORDERS[0]], results["both", ORDERS[1]]
    head("mechanisms", "order", "queueing, min", "gain", "completion, min", "gain", "usage, %")
    for labels, each in results.items():
        waits = f"{average(each, 'queued'):.1f}", gain(fifo, each, "queued")
        completions = f"{average(each, 'completion'):.0f}", gain(fifo, each, "completion")
        row(*labels, *waits, *completions, f"{100 * average(each, 'busy') / SLOTS:.1f}")
    with plot.panels("aryl", "Mean queueing and completion times by mechanism", 2) as panels:
        for axes, key, title in zip(panels, ("queued", "completion"), ("queueing", "completion")):
            claimed = average(fifo, key) / (QUEUEING if key == "queued" else COMPLETION)
            axes.axhline(claimed, color="grey", linestyle="--", linewidth=0.8, label="claimed")
            series = {o: [average(results[name, o], key) for name in MECHANISMS] for o in ORDERS}
            top = 1.35 * average(fifo, key)
            plot.bars(axes, list(MECHANISMS), dict(series), ylabel=f"{title}, min", ylim=(0, top))
    rise = average(ours, "busy") / average(fifo, "busy") - 1
    parts = {
        "queueing": average(fifo, "queued") / average(ours, "queued") >= 0.9 * QUEUEING,
        "completion": average(fifo, "completion") / average(ours, "completion") >= 0.9 * COMPLETION,
        "usage": rise >= 0.9 * USAGE,
    }
    details = "; ".join(f"{name}: {word(holds)}" for name, holds in parts.items())
    print(f"\nReproduces: {word(verdict(*parts.values()))} ({details}).")


def testbed_trace(runs: Runs, seed: int) -> str:
    """The workload of the Tiresias testbed as we recall it: 480 jobs, which arrive every 30 s on
    average and take 2 minutes to 2 hours. The durations are drawn from Philly's."""
    rng = numpy.random.default_rng(seed)
    slots = rng.permutation(numpy.repeat([1, 2, 4, 8, 16, 32], [240, 40, 80, 90, 25, 5]))
    durations = rng.choice([d for _, d, _ in philly() if 120 <= d <= 7200], len(slots))
    times = rng.exponential(30, len(slots)).cumsum()
    return write_trace(runs, str(seed), "time,duration,slots", list(zip(times, durations, slots)))


@claim(
    "Tiresias (Gu et al., 2019)",
    "Least attained service shortens mean completion time up to 5.5 times",
    "a production FIFO scheduler",
)
def tiresias(runs: Runs) -> Outcome:
    def compare(traces: list[str], hosts: Json) -> list[list[Json]]:
        path, policies = runs.write(hosts), ("fifo", "least", "sjf")
        return [[simulate(trace, path, policy, RIGID) for trace in traces] for policy in policies]

    traces = [testbed_trace(runs, seed) for seed in SEEDS]
    fifo, least, sjf = compare(traces, {"hosts": {"h[1-15]": {"slots": 4}}})
    speedup = average(fifo, "completion") / average(least, "completion")
    known = average(fifo, "completion") / average(sjf, "completion")
    text = f"{gain(fifo, least, 'completion')} times on 60 overloaded slots, where `sjf` "
    text += f"with exact durations reaches {known:.1f}; "
    fifo, least, _ = compare([dataset("traces/philly.csv")], HOSTS)
    text += f"{gain(fifo, least, 'completion')} on the Philly trace"
    return text, reaches(speedup, 5.5)
