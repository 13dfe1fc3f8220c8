"""Compression schemes. Most rows train one small MLP on Fashion-MNIST, and share their runs."""

from __future__ import annotations

import dataclasses
import functools
import math
import statistics

from claims import workloads
from claims.experiment import Json, Outcome, Runs, claim, verdict
from runs import dataset

RANKS, STEPS = 4, 300
MARGIN = 0.5  # accuracies that differ by fewer points count as equal
RATES, SIGN_RATES = (0.1, 0.3), (0.001, 0.003, 0.01)
MOMENTUM, MOMENTUM_RATES = "train.optimizer.momentum=0.9", (0.03, 0.1)
L2 = "compress.norm=2"  # as in the papers on adaptive quantisation
BASE = (
    f"hosts=local:{RANKS} model.hidden=[32] train.steps={STEPS} train.batch=128 "
    "train.eval_every=0 train.optimizer.momentum=0 compress.collective=gather"
)


@dataclasses.dataclass
class Score:
    accuracy: float  # in percent
    bits: float  # per parameter in one rank's message, if the messages are gathered
    sent: float  # bytes

    def __str__(self) -> str:
        return f"{self.accuracy:.1f} % at {self.bits:.1f} bits"

    def matches(self, other: Score) -> bool:
        return self.accuracy >= other.accuracy - MARGIN

    def beats(self, other: Score) -> bool:
        return not other.matches(self)


@functools.cache
def score(settings: str, rates: tuple[float, ...] = RATES) -> Score:
    """Returns the mean over the seeds, at the learning rate that suits the first seed best."""

    def train(rate: float, seed: int) -> Json:
        chosen = f"{BASE} train.optimizer.lr={rate} seed={seed} {settings}"
        return workloads.runs.train(workloads.images(), chosen).result

    tuned = {rate: train(rate, workloads.SEEDS[0]) for rate in rates}
    best = max(rates, key=lambda rate: tuned[rate]["accuracy"])
    results = [tuned[best], *(train(best, seed) for seed in workloads.SEEDS[1:])]
    sent = statistics.fmean(result.get("payload_sent", math.nan) for result in results)
    values = STEPS * RANKS * (RANKS - 1) * tuned[best].get("parameters", 1)
    accuracy = statistics.fmean(result["accuracy"] for result in results)
    return Score(100 * accuracy, 8 * sent / values, sent)


def versus_float32(own: Score, plain: Score) -> Outcome:
    return f"{own}, compared with {plain.accuracy:.1f} % in float32", own.matches(plain)


def qsgd_l2(bits: int) -> Score:
    return score(f"compress=qsgd compress.bits={bits} {L2}")


def versus_fixed(own: Score) -> Outcome:
    """Interpolates the baseline's accuracy between the two nearest whole numbers of bits."""
    low, high = qsgd_l2(int(own.bits)), qsgd_l2(int(own.bits) + 1)
    fixed = low.accuracy + own.bits % 1 * (high.accuracy - low.accuracy)
    return f"{own}, compared with {low} and {high}", own.accuracy > fixed + MARGIN


@claim(
    "DQ-SGD (Yan et al., 2021)",
    "Dynamic bit widths reach the accuracy of 6-bit QSGD and of other adaptive rules with up to "
    "a quarter fewer bits",
    "6-bit QSGD; AdaQS; Oland and Raj",
)
def dq_sgd(runs: Runs) -> Outcome:
    own = score(f"compress=dq_sgd compress.budget=4.5 {L2}")
    others = [qsgd_l2(6), score(f"compress=adaqs {L2}"), score(f"compress=adaptive_rms {L2}")]
    wins = [own.matches(other) and own.bits < 0.8 * other.bits for other in others]
    return (
        f"{own}, compared with {others[0]} for QSGD, {others[1]} for AdaQS and {others[2]} for "
        f"Oland and Raj; QSGD also reaches {qsgd_l2(4)}",
        # The saving is not due to the method if a fixed 4 bits are just as accurate.
        verdict(*wins) and (own.beats(qsgd_l2(4)) or None),
    )


@claim(
    "CAT (Khirirat et al., 2021)",
    "Choosing the sparsity in each step by gain per cost needs less communication than full "
    "gradients, and no more than the best fixed sparsity",
    "gradient descent; fixed top-k",
)
def cat(runs: Runs) -> Outcome:
    target, fixed_cost = 0.35, 64
    recipe = {
        "hosts": "local:2",
        "transport": "inproc",
        "data": {"format": "libsvm", "train": dataset("a9a/a9a")},
        "model": "logistic",
        "train": {"steps": 150, "batch": 32561, "threads": 1, "eval_every": 0},
        "compress": {"collective": "gather", "feedback": "none"},
    }

    def cost(settings: str) -> float:
        run = runs.train(recipe, f"train.optimizer.lr=0.6 train.optimizer.momentum=0 {settings}")
        total = 0.0
        for step in run.records("step"):
            if step["loss"] <= target:
                return total / 1000
            total += step["payload_sent"] / 2 + fixed_cost
        return math.inf

    own = cost(f"compress=cat compress.cost=affine compress.fixed_cost={fixed_cost}")
    fixed = min(cost(f"compress=topk compress.count={count}") for count in (4, 12, 36))
    full = cost("compress=none")
    return (
        f"a9a, full gradients, {fixed_cost} bytes of overhead per message: {own:.1f} kB to a loss "
        f"of {target}, compared with {full:.1f} kB uncompressed and {fixed:.1f} kB for the best "
        "of three fixed sparsities",
        verdict(own < full, own < 1.05 * fixed),
    )


@claim("QSGD (Alistarh et al., 2017)", "4-bit gradients keep the accuracy", "float32 SGD")
def qsgd(runs: Runs) -> Outcome:
    return versus_float32(score("compress=qsgd compress.block=512"), score(""))


@claim("TernGrad (Wen et al., 2017)", "Ternary gradients keep the accuracy", "float32 SGD")
def terngrad(runs: Runs) -> Outcome:
    return versus_float32(score("compress=terngrad"), score(""))


@claim(
    "Natural compression (Horvath et al., 2019)",
    "Rounding to powers of two keeps the accuracy",
    "float32 SGD",
)
def natural(runs: Runs) -> Outcome:
    return versus_float32(score("compress=natural"), score(""))


@claim(
    "FedTOE (Wang et al., 2022)",
    "Under a delay limit, allocating bits by link and equalising outages trains better than equal "
    "bits",
    "the slowest client's bit width for all",
)
def fedtoe(runs: Runs) -> Outcome:
    own = score(f"compress=fedtoe compress.bits=2 compress.rank_bits=[2,3,8,8] {L2}")
    return (
        f"{own.accuracy:.1f} % with 2, 3, 8 and 8 bits, compared with {qsgd_l2(2)}; outages are "
        "not modelled, so that part is untested",
        None if own.beats(qsgd_l2(2)) else False,
    )


@claim(
    "AdaQS (Guo et al., 2020)",
    "Adding bits as gradients get noisier improves accuracy per bit",
    "QSGD with a fixed width",
)
def adaqs(runs: Runs) -> Outcome:
    own = score(f"compress=adaqs {L2}")
    text, holds = versus_fixed(own)
    if own.bits < qsgd_l2(4).bits + 0.1:
        text += "; our rule hardly raised the initial 4 bits in this short run"
    return text, holds


@claim(
    "Adaptive quantisation (Oland and Raj, 2015)",
    "A bit width that follows the gradient's magnitude cuts traffic without loss of accuracy",
    "float32 SGD",
)
def adaptive_rms(runs: Runs) -> Outcome:
    return versus_float32(score(f"compress=adaptive_rms {L2}"), score(""))


def majority(settings: str = "") -> Score:
    return score(f"compress=sign compress.vote=yes {settings}", SIGN_RATES)


@claim(
    "signSGD (Bernstein et al., 2018)",
    "A majority vote on signs converges about as well as SGD",
    "float32 SGD",
)
def sign_sgd(runs: Runs) -> Outcome:
    return versus_float32(majority(), score(""))


@claim(
    "Error feedback (Karimireddy et al., 2019)",
    "Error feedback makes scaled signs as good as SGD, and better than signs without it",
    "scaled signSGD; float32 SGD",
)
def error_feedback(runs: Runs) -> Outcome:
    own, without = score("compress=sign"), score("compress=sign compress.feedback=none")
    text, holds = versus_float32(own, score(""))
    text += f" and {without.accuracy:.1f} % without feedback"
    return text, verdict(bool(holds), own.beats(without))


@claim(
    "1-bit SGD (Seide et al., 2014)",
    "One bit per value keeps the accuracy if the error is carried forward",
    "float32 SGD",
)
def onebit(runs: Runs) -> Outcome:
    return versus_float32(score("compress=onebit"), score(""))


@claim(
    "Signum with majority vote (Bernstein et al., 2019)",
    "A vote on the signs of momentum converges with 32 times less traffic, at similar accuracy",
    "float32 SGD with momentum",
)
def signum(runs: Runs) -> Outcome:
    return versus_float32(score("compress=signum", SIGN_RATES), score(MOMENTUM, MOMENTUM_RATES))


@claim(
    "Stochastic-sign SGD (Jin et al., 2020)",
    "Stochastic signs train better than plain signs on heterogeneous data",
    "signSGD with majority vote",
)
def sto_sign(runs: Runs) -> Outcome:
    skew = "data.shard=by_label"
    own, plain = score(f"compress=sto_sign {skew}", SIGN_RATES), majority(skew)
    return (
        f"shards sorted by label: {own.accuracy:.1f} %, compared with {plain.accuracy:.1f} %",
        own.beats(plain),
    )


@claim(
    "Gaussian mechanism (Balle and Wang, 2018; Dong, Roth and Su, 2022)",
    "Exact accounting gives a smaller privacy loss for the same noise",
    "the classical bound with advanced composition (Dwork and Roth, 2014)",
)
def privacy(runs: Runs) -> Outcome:
    epsilon, delta, messages = 0.1, 1e-5, 2 * STEPS  # the model has two tensors
    recipe = {"hosts": "local:2", "data": {"format": "synthetic"}, "model": "softmax"}
    settings = f"compress=dp_sign compress.epsilon={epsilon} compress.delta={delta}"
    spent = runs.train(recipe, f"train.steps={STEPS} {settings}").result["epsilon_spent"]
    # Half of delta goes to the composition, and the rest is divided among the messages.
    each = epsilon * math.sqrt(math.log(2.5 * messages / delta) / math.log(1.25 / delta))
    bound = each * (math.sqrt(2 * messages * math.log(2 / delta)) + messages * math.expm1(each))
    return (
        f"{messages} messages of `dp_sign`, delta {delta}: epsilon {spent:.1f}, compared with "
        f"{bound:.1f} (calculated)",
        spent < bound,
    )


@claim(
    "Deep gradient compression (Lin et al., 2018)",
    "Sending 0.1 % of the values keeps the accuracy",
    "float32 SGD with momentum",
)
def dgc(runs: Runs) -> Outcome:
    own = score("compress=dgc compress.share=0.001 compress.warmup=30", MOMENTUM_RATES)
    text, holds = versus_float32(own, score(MOMENTUM, MOMENTUM_RATES))
    return f"{text}, in only {STEPS} steps", holds


@claim(
    "PowerSGD (Vogels et al., 2019)",
    "Low-rank gradients keep the accuracy with a small part of the traffic",
    "float32 SGD with momentum",
)
def powersgd(runs: Runs) -> Outcome:
    own = score(f"compress=powersgd compress.rank=2 {MOMENTUM}", MOMENTUM_RATES)
    plain = score(MOMENTUM, MOMENTUM_RATES)
    return (
        f"rank 2: {own.accuracy:.1f} % with {plain.sent / own.sent:.0f} times less traffic, "
        f"compared with {plain.accuracy:.1f} %",
        own.matches(plain),
    )


@claim(
    "SparCML (Renggli et al., 2019)",
    "A sparse allreduce of top-k gradients cuts communication by an order of magnitude at equal "
    "accuracy",
    "dense allreduce",
)
def sparcml(runs: Runs) -> Outcome:
    own, plain = score("compress=topk compress.collective=sparse"), score("")
    return (
        f"1 % of the values: {own.accuracy:.1f} % with {plain.sent / own.sent:.0f} times less "
        f"traffic, compared with {plain.accuracy:.1f} %",
        verdict(own.matches(plain), 10 * own.sent <= plain.sent),
    )


@claim(
    "CSER (Xie et al., 2020)",
    "At high compression, keeping the error in local models trains better than error feedback",
    "SGD with error feedback",
)
def cser(runs: Runs) -> Outcome:
    sparse = f"compress=randk compress.share=0.004 {MOMENTUM}"
    own, feedback = (
        score(f"{sparse} compress.target={target}", (0.003, 0.01, 0.03))
        for target in ("updates", "gradients")
    )
    return (
        f"0.4 % of the values at random, with our variant (compress.target: updates): "
        f"{own.accuracy:.1f} %, compared with {feedback.accuracy:.1f} %",
        own.beats(feedback),
    )
