"""Claims about quantised gradients."""

from __future__ import annotations

import math
import statistics

from claims import compression, dq_sgd
from claims.compression import L2, MARGIN, MOMENTUM, SIGN_RATES, STEPS, Score, versus_float32
from claims.experiment import Outcome, Run, Runs, claim, verdict

RATES, MOMENTUM_RATES = (0.1, 0.2, 0.4), (0.01, 0.03, 0.1)  # as many as SIGN_RATES


def score(settings: str, rates: tuple[float, ...] = RATES) -> Score:
    return compression.score(settings, rates)


def qsgd_l2(bits: int) -> Score:
    return score(f"compress=qsgd compress.bits={bits} {L2}")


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
    "Allocating bits by link and equalising outages trains better than equal bits",
    "the slowest client's bit width for all",
)
def fedtoe(runs: Runs) -> Outcome:
    own = score(f"compress=fedtoe compress.bits=2 compress.rank_bits=[2,3,8,8] {L2}")
    return (
        f"{own.accuracy:.1f} % with 2, 3, 8 and 8 bits, compared with {qsgd_l2(2)}; outages are "
        "untested",
        None if own.beats(qsgd_l2(2)) else False,
    )


@claim(
    "AdaQS (Guo et al., 2020)",
    "Adding bits as gradients get noisier improves accuracy per bit",
    "QSGD with a fixed width",
)
def adaqs(runs: Runs) -> Outcome:
    """Interpolates the baseline's accuracy between the two nearest widths."""

    def train(scheme: str) -> list[Run]:
        return dq_sgd.tuned(dq_sgd.CIFAR, dq_sgd.PLAIN, f"{scheme} {L2} train.steps=1000")

    own = train("compress=adaqs compress.first_bits=4")
    bits, accuracy = dq_sgd.point(own)
    last = statistics.fmean(run.records("step")[-1]["compress_level"] for run in own)
    (low_bits, low), (high_bits, high) = (
        dq_sgd.point(train(f"compress=qsgd compress.bits={int(bits) + more}")) for more in (0, 1)
    )
    holds = accuracy > low + (bits - low_bits) * (high - low) + MARGIN
    text = (
        f"CIFAR-10, 1000 steps, from 4 to {last:.1f} bits: {accuracy:.1f} % at {bits:.1f} bits, "
        f"compared with {low:.1f} % at {low_bits:.1f} and {high:.1f} % at {high_bits:.1f}"
    )
    reason = "; the width is nearly constant"
    return text if holds else text + reason, holds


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
