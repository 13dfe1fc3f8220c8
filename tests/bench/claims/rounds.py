"""Claims about strategies that take local steps between exchanges."""

from __future__ import annotations

import math
import statistics
from pathlib import Path

import numpy
from claims.comparisons import LOSS, POINTS, as_accurate, as_low, better
from claims.experiment import (
    FASTER,
    TUNING_SEED,
    Json,
    Outcome,
    Run,
    Runs,
    claim,
    held_out_loss,
    mean,
    reaches,
    verdict,
)
from claims.workloads import RATES, SKEWED, TARGET, accuracy, classify, fashion, images, text
from runs import dataset

ROUNDS = f"{SKEWED} sync.period=32"


def rates(settings: str, *values: float) -> list[str]:
    return [f"{settings} train.optimizer.lr={value}" for value in values]


def spread(values: list[float], digits: int) -> str:
    return f"{statistics.fmean(values):.{digits}f} ± {statistics.stdev(values):.{digits}f}"


def least_logistic_loss(path: str) -> float:
    """Minimises the mean loss on a LIBSVM file of binary features, with Newton's method."""
    rows = [line.split() for line in Path(path).read_text().splitlines()]
    signed = numpy.zeros((len(rows), 124))  # column 0 is the bias
    for i, (label, *pairs) in enumerate(rows):
        signed[i, [0, *(int(pair.split(":")[0]) for pair in pairs)]] = int(label)
    weight = numpy.zeros(signed.shape[1])
    for _ in range(15):
        wrong = 1 / (1 + numpy.exp(signed @ weight))
        hessian = signed.T * (wrong * (1 - wrong)) @ signed
        weight += numpy.linalg.lstsq(hessian, signed.T @ wrong, rcond=1e-12)[0]
    return float(numpy.logaddexp(0, -signed @ weight).mean())


@claim(
    "Local SGD (Stich, 2019)",
    "On convex problems, converges like mini-batch SGD with far fewer rounds",
    "mini-batch SGD",
)
def local_sgd(runs: Runs) -> Outcome:
    """The claim concerns the training loss, so that is also what the runs evaluate. The periods are
    the square roots of the steps per sample of a batch, and of the steps."""
    path = dataset("a9a/a9a")
    recipe = images() | {"data": {"format": "libsvm", "train": path, "test": path}}
    recipe["model"] = "logistic"
    recipe["train"] |= {"steps": 4096, "batch": 32, "eval_every": 0}
    least = least_logistic_loss(path)

    def excess(settings: str) -> float:
        best = runs.tune(recipe, rates(settings, 0.03, 0.1, 0.3, 1, 3), held_out_loss)
        return mean(runs.repeat(recipe, best), "test_loss") - least

    short, long = (excess(f"sync=local_sgd sync.period={period}") for period in (11, 64))
    theirs, alone = excess("sync=bsp"), excess("hosts=local:1 train.batch=4")
    result = f"a9a, 4096 steps: training loss {short:.5f} above "
    result += f"the optimum with a period of 11 and {long:.5f} with 64, compared with {theirs:.5f} "
    result += f"({alone:.5f} for one rank)"
    if FASTER * theirs > alone:
        raise SystemExit("local_sgd: one rank converges as fast as eight, so the test is void")
    return result, verdict(short < FASTER * theirs, long < FASTER * theirs)


@claim(
    "Adaptive periodic averaging (Jiang and Agrawal, 2020)",
    "More accurate with less communication",
    "a constant period of 8",
)
def adaptive_period(runs: Runs) -> Outcome:
    constant = "sync=local_sgd sync.period=8"
    budget = classify(constant)["payload_sent"]
    # Only traffic selects the threshold: the first that sends less than the baseline.
    for limit in (round(0.05 * 1.25**i, 3) for i in range(12)):
        adaptive = f"sync=local_sgd sync.period=2 sync.divergence={limit}"
        trial = f"{adaptive} train.eval_every=0 train.optimizer.lr={max(RATES)}"
        pilot = runs.train(images("validation"), f"{trial} seed={TUNING_SEED}")
        sent = pilot.result["payload_sent"]
        if sent < budget and classify(adaptive)["payload_sent"] < budget:
            break
    result, matches = as_accurate(adaptive, constant)
    beats = accuracy(adaptive) > accuracy(constant) + POINTS
    return f"our rule, threshold {limit}: {result}", matches and (beats or None)


@claim(
    "DiLoCo (Douillard et al., 2023)",
    "After a warm-up, matches synchronous training with far less traffic",
    "synchronous AdamW on the same batches",
)
def diloco(runs: Runs) -> Outcome:
    """The warm-up takes about a quarter of the steps, as in the paper."""
    size = "model.width=32 model.heads=2 data.context=16 train.batch=128 train.steps=1408"
    rounds = "sync=diloco sync.warmup=384 sync.period=32 sync.outer_momentum=0.8"

    def train(settings: str) -> list[Run]:
        grid = rates(f"{size} {settings}", 0.007, 0.014, 0.028)
        return runs.repeat(text(), runs.tune(text("validation"), grid, held_out_loss))

    ours, theirs = train(rounds), train("sync=bsp")
    losses = [spread(list(map(held_out_loss, each)), 3) for each in (ours, theirs)]
    saving = mean(theirs, "payload_sent") / mean(ours, "payload_sent")
    result = f"GPT, 384 synchronous steps and 32 rounds of 32 steps: loss {losses[0]}, compared "
    result += f"with {losses[1]}, with {saving:.1f} times fewer bytes in all"
    return result, mean(ours, "test_loss") < (1 + LOSS) * mean(theirs, "test_loss")


@claim(
    "Streaming DiLoCo (Douillard et al., 2025)",
    "Fragments, overlap and 4-bit updates keep DiLoCo's quality",
    "DiLoCo",
)
def streaming(_: Runs) -> Outcome:
    plain = "sync=diloco sync.period=16"
    return as_low(f"{plain} sync.fragments=4 sync.delay=1 compress=qsgd compress.bits=4", plain)


@claim(
    "SparseLoCo (Sarfi et al., 2025)",
    "Sparse 2-bit outer updates match or beat dense ones",
    "DiLoCo",
)
def sparseloco(_: Runs) -> Outcome:
    return as_low("sync=sparseloco sync.period=16", "sync=diloco sync.period=16")


def clients(runs: Runs, split: str, count: int) -> Json:
    """Gives each client 600 images, as in the FedAvg paper. The learning rate is constant."""
    recipe = images(split) | {"hosts": f"local:{count}"}
    recipe["train"] |= {"schedule": "constant", "eval_every": 0}
    recipe["data"]["train"] = {key: str(runs.scratch / f"{key}.npy") for key in "xy"}
    for key, path in recipe["data"]["train"].items():
        numpy.save(path, numpy.load(fashion("train")[key])[: 600 * count])
    return recipe


def rounds_to_target(runs: Runs, grid: list[str]) -> float:
    """Returns the mean over the seeds, or infinity. The settings must evaluate after each round."""

    def needed(run: Run) -> float:
        scores = enumerate((each["accuracy"] for each in run.records("eval")), 1)
        return next((count for count, score in scores if score >= TARGET), math.inf)

    best = runs.tune(clients(runs, "validation", 10), grid, needed)
    return statistics.fmean(map(needed, runs.repeat(clients(runs, "test", 10), best)))


@claim(
    "FedAvg (McMahan et al., 2017)",
    "Needs 10 to 100 times fewer rounds",
    "FedSGD, with full batches",
)
def fedavg(runs: Runs) -> Outcome:
    """A round has 1 or 5 local epochs. The full gradient of FedSGD is the same for any shards."""

    def local(shard: str, steps: int) -> float:
        common = f"sync=fedavg train.batch=100 train.steps={steps} {shard}"
        periods = (f"{common} sync.period={count} train.eval_steps={count}" for count in (60, 300))
        return rounds_to_target(runs, [each for p in periods for each in rates(p, 0.02, 0.06)])

    iid, skewed = local("data.shard=iid", 900), local("data.shard.classes=2", 7200)
    full = "sync=bsp train.batch=6000 train.steps=120 train.eval_steps=1"
    theirs = rounds_to_target(runs, rates(full, 0.1, 0.16, 0.25, 0.4))
    cells = [
        f"{ours:.1f} ({theirs / ours:.1f} times fewer)" if ours < math.inf else "not always reached"
        for ours in (iid, skewed)
    ]
    result = f"10 clients, rounds to {100 * TARGET:.0f} %: {cells[0]} on IID data and {cells[1]} "
    result += f"with two classes per client, compared with {theirs:.1f}"
    return result, verdict(*(reaches(theirs / ours, 10) is True for ours in (iid, skewed)))


@claim(
    "Non-identical data (Hsu et al., 2019)",
    "FedAvg loses accuracy as the Dirichlet parameter falls",
    "IID data",
)
def dirichlet(_: Runs) -> Outcome:
    skews = ("", "data.shard.dirichlet=0.3", SKEWED)
    iid, some, much = (accuracy(f"sync=fedavg sync.period=32 {skew}") for skew in skews)
    return (
        f"{some:.1f} % at 0.3 and {much:.1f} % at 0.1, compared with {iid:.1f} %",
        verdict(iid > some + POINTS, some > much + POINTS),
    )


def synthetic_hosts(runs: Runs) -> str:
    """Writes the FedProx paper's Synthetic(1, 1) data for 30 clients. Each has its own number of
    rows, feature means and linear labelling. Returns the host file."""
    random = numpy.random.default_rng(0)
    hosts = {}
    for client in range(30):
        count = 50 + int(random.lognormal(4, 2))
        centre = random.normal(random.normal(), 1, 60)
        labelling = random.normal(random.normal(), 1, (61, 10))
        x = random.normal(centre, numpy.arange(1, 61) ** -0.6, (3 * count, 60))
        y = (x @ labelling[1:] + labelling[0]).argmax(1)
        directory = runs.scratch / f"client{client}"
        directory.mkdir()
        for name, first in ("train", 0), ("validation", 1), ("test", 2):
            numpy.save(directory / f"{name}-x.npy", x[first::3].astype(numpy.float32))
            numpy.save(directory / f"{name}-y.npy", y[first::3])
        hosts[directory.name] = {"local": True, "data_dir": str(directory)}
    return runs.write({"hosts": hosts})


def synthetic(runs: Runs) -> Json:
    """The authors' settings, except that there are 40 rounds instead of 200, and that every client
    takes 400 steps in a round instead of 20 epochs."""
    files = {name: {key: f"{name}-{key}.npy" for key in "xy"} for name in ("train", "test")}
    return {
        "hosts": synthetic_hosts(runs),
        "data": {"format": "npy", "where": "hosts", **files},
        "model": "softmax",
        "train": {
            "steps": 16000,
            "batch": 300,
            "threads": 1,
            "eval_steps": 400,
            "eval_ranks": "no",
            "optimizer": {"name": "sgd", "lr": 0.01},
        },
        "sync": {"period": 400, "clients": 10},
        "checkpoint": {"every": 0},
    }


@claim(
    "FedProx (Li et al., 2020)",
    "More stable and accurate on heterogeneous data",
    "FedAvg",
)
def fedprox(runs: Runs) -> Outcome:
    """Both methods have the authors' learning rate, and mu is theirs too, so nothing is tuned."""
    recipe = synthetic(runs)

    def measure(settings: str) -> tuple[float, float]:
        """Returns the accuracy of the last ten rounds, and the sum of all rises of the loss."""
        curves = [run.records("eval") for run in runs.repeat(recipe, settings)]
        losses = numpy.array([[each["loss"] for each in curve] for curve in curves])
        score = statistics.fmean(each["accuracy"] for curve in curves for each in curve[-10:])
        return 100 * score, float(numpy.diff(losses).clip(0).sum(1).mean())

    ours, theirs = measure("sync=fedprox sync.mu=1"), measure("sync=fedavg")
    result = f"the paper's synthetic data, 40 rounds: {ours[0]:.1f} %, compared with "
    result += f"{theirs[0]:.1f} %; the loss rises by {ours[1]:.2f} in all, compared with "
    result += f"{theirs[1]:.2f}. Untested: unequal local work, as with the paper's stragglers"
    return result, verdict(ours[0] > theirs[0] + POINTS, FASTER * ours[1] < theirs[1])


@claim(
    "SCAFFOLD (Karimireddy et al., 2020)",
    "Corrects client drift, and so needs fewer rounds",
    "FedAvg",
)
def scaffold(_: Runs) -> Outcome:
    return better("sync=scaffold", "sync=fedavg", ROUNDS, "non-IID, 10 rounds")


@claim(
    "FedChain (Hou et al., 2022)",
    "Local rounds followed by SGD beat either with as many rounds",
    "FedAvg, SGD",
)
def fedchain(runs: Runs) -> Outcome:
    """As in the authors' code: softmax regression, and five clients with two classes each. Every
    method has 100 rounds of 200 samples per client, and six candidate settings."""

    def recipe(split: str) -> Json:
        found = clients(runs, split, 5) | {"model": "softmax"}
        found["data"]["shard"] = "by_label"
        return found

    def losses(grid: list[str]) -> list[float]:
        best = runs.tune(recipe("validation"), grid, held_out_loss)
        return list(map(held_out_loss, runs.repeat(recipe("test"), best)))

    local = "sync.period=20 train.batch=50 train.steps=2000"
    chain = f"sync=fedchain sync.switch=0.5 sync.accumulate=20 {local}"
    grid = (0.01, 0.016, 0.025, 0.04, 0.063, 0.1)
    found = (
        losses([each for f in (1, 2) for each in rates(f"{chain} sync.lr_factor={f}", *grid[1:4])]),
        losses(rates(f"sync=fedavg {local}", *grid)),
        losses(rates("sync=bsp train.batch=1000 train.steps=100", *grid)),
    )
    result = "non-IID softmax regression, 100 rounds: loss {}, compared with {} and {}"
    ours, *others = map(statistics.fmean, found)
    return (
        result.format(*(spread(each, 3) for each in found)),
        verdict(*(ours < (1 - LOSS) * theirs for theirs in others)),
    )
