"""Compares gadmm and auq_admm with NumPy versions that solve their local problems exactly.

Usage: admm_iterates.py STRATEGY LOSS RANKS [KEY=VALUE...], in a directory that has ./dstrain.
FLAGS holds further flags of the run, and CHAIN the expected order of the ranks.
"""

import json
import os
import shutil
import struct
import subprocess
import sys
from pathlib import Path

import numpy as np
from scipy.optimize import minimize

strategy, loss, ranks = sys.argv[1], sys.argv[2], int(sys.argv[3])
keys = {"l2": 0.02, "rho": 0.2}
keys.update((k, json.loads(v)) for k, v in (argument.split("=") for argument in sys.argv[4:]))
N, D, STEPS, SEED = 43, 5, 7, 42
random = np.random.default_rng(1)
features = (random.normal(size=(N, D)) * [1, 3, 0.5, 1, 2] * (random.random((N, D)) < 0.8)).round(3)
y = np.sign(features @ [1, -0.3, 0, 0, 0.5] + random.normal(size=N) + 0.3)
X = np.column_stack([features, np.ones(N)])
start = random.normal(size=D + 1).astype("<f4") / 4
penalised = np.append(np.ones(D), 0)
shards = [slice(rank, None, ranks) for rank in range(ranks)]
shares = [len(y[shard]) / N for shard in shards]
scale = (X**2).mean(0) / 4 + keys["l2"] * penalised


def philox(key, low, high):
    mask = 2**32 - 1
    x, k = [low & mask, low >> 32, high & mask, high >> 32], [key & mask, key >> 32]
    for _ in range(10):
        a, b = x[0] * 0xD2511F53, x[2] * 0xCD9E8D57
        x = [b >> 32 ^ x[1] ^ k[0], b & mask, a >> 32 ^ x[3] ^ k[1], a & mask]
        k = [k[0] + 0x9E3779B9 & mask, k[1] + 0xBB67AE85 & mask]
    return x[0] | x[1] << 32


def uniform(purpose, which, step, counter):
    return philox(SEED, counter, philox({"compress": 6, "graph": 9}[purpose], which, step)) / 2**64


def objective(rank, w):
    margins = y[shards[rank]] * (X[shards[rank]] @ w)
    losses = np.logaddexp(0, -margins) if loss == "logistic" else np.maximum(0, 1 - margins)
    penalty = keys.get("l1", 0) * abs(w) + keys["l2"] / 2 * w**2
    return losses.sum() / N + shares[rank] * penalised @ penalty


def hessian(rank, w):
    x = X[shards[rank]]
    p = 1 / (1 + np.exp(-x @ w))
    return x.T * (p * (1 - p)) @ x / N + np.diag(shares[rank] * keys["l2"] * penalised)


def solve(rank, quadratic, linear):
    """Minimises f_r(w) + quadratic . w^2 / 2 - linear . w."""
    signed = X[shards[rank]] * y[shards[rank], None]
    q = quadratic + shares[rank] * keys["l2"] * penalised
    if loss == "hinge":
        def dual(a):
            w = (linear + signed.T @ a / N) / q
            return N * q @ w**2 / 2 - a.sum(), signed @ w - 1
        best = minimize(dual, np.zeros(len(signed)), jac=True, bounds=[(0, 1)] * len(signed),
                        options={"ftol": 0, "gtol": 1e-10})
        return (linear + signed.T @ best.x / N) / q
    w = np.zeros(D + 1)
    for _ in range(30):
        gradient = q * w - linear - signed.T @ (1 / (1 + np.exp(signed @ w))) / N
        w -= np.linalg.solve(hessian(rank, w) + np.diag(quadratic), gradient)
    return w


def quantise(rank, step, w, before):
    radius = abs((w - before) * np.sqrt(scale)).max() / np.sqrt(scale)
    width = 2 * radius / (2 ** keys["bits"] - 1)
    draws = [uniform("compress", rank, step, k) for k in range(D + 1)]
    return before - radius + width * np.floor((w - before + radius) / width + draws)


def gadmm():
    rho = keys["rho"] / np.sqrt(ranks) * scale
    w = np.tile(start.astype(float), (ranks, 1))
    sent, dual = w.copy(), np.zeros_like(w)
    for step in range(STEPS):
        chain = json.loads(f"[{os.environ.get('CHAIN', '')}]") or list(range(ranks))
        for i in range(ranks, 1, -1) if keys["rechain"] else []:
            j = int(i * uniform("graph", 0, step // keys["rechain"], i))
            chain[i - 1], chain[j] = chain[j], chain[i - 1]
        for at in [*range(0, ranks, 2), *range(1, ranks, 2)]:
            rank, near = chain[at], [chain[i] for i in (at - 1, at + 1) if 0 <= i < ranks]
            w[rank] = solve(rank, len(near) * rho, rho * sent[near].sum(0) - dual[rank])
            sent[rank] = quantise(rank, step, w[rank], sent[rank]) if "bits" in keys else w[rank]
        for a, b in zip(chain, chain[1:]):
            dual[a] += rho * (sent[a] - sent[b])
            dual[b] -= rho * (sent[a] - sent[b])
        yield w


def certainty(rank, w):
    """The diagonal of the scaled Hessian's projection on a Krylov space, mapped to [0, 1]."""
    h = hessian(rank, w) / np.sqrt(np.outer(scale, scale))
    first = np.sin(np.arange(D + 1) + 1)
    powers = [np.linalg.matrix_power(h, i) @ first for i in range(keys.get("hessian_rank", 1))]
    q = np.linalg.qr(np.column_stack(powers))[0]
    diagonal = np.diag(q @ q.T @ h @ q @ q.T)
    return (diagonal - diagonal.min()) / np.ptp(diagonal)


def auq_admm():
    v = start.astype(float)
    u, dual = np.tile(v, (ranks, 1)), np.zeros((ranks, D + 1))
    for step in range(STEPS):
        if step % keys["refresh"] == 0:
            width = (keys["spread"] - 1) / (step // keys["refresh"] + 1) ** 2
            W = np.array([keys["rho"] * (1 + width * certainty(rank, u[rank])) * shares[rank]
                          for rank in range(ranks)]) * scale
        u = np.array([solve(rank, W[rank], W[rank] * v + dual[rank]) for rank in range(ranks)])
        total = (W * u - dual).sum(0)
        v = np.sign(total) * np.maximum(abs(total) - keys["l1"] * penalised, 0) / W.sum(0)
        dual += W * (v - u)
        yield np.tile(v, (ranks, 1))


def train():
    """Returns dstrain's loss in each step, and its saved weights."""
    Path("data").write_text("".join(
        f"{label:+.0f} " + " ".join(f"{k + 1}:{x}" for k, x in enumerate(row) if x) + "\n"
        for label, row in zip(y, features)))
    header = json.dumps({
        "fc1.weight": {"dtype": "F32", "shape": [1, D], "data_offsets": [0, 4 * D]},
        "fc1.bias": {"dtype": "F32", "shape": [1], "data_offsets": [4 * D, 4 * D + 4]}}).encode()
    Path("start").write_bytes(struct.pack("<Q", len(header)) + header + start.tobytes())
    Path("admm.yaml").write_text("data: {format: libsvm, train: data}\n")
    settings = {"model.preset": "svm" if loss == "hinge" else loss, "model.init_from": "start",
                "train.epochs": STEPS, "sync.strategy": strategy, "sync.tolerance": 0,
                "sync.passes": 3000, **{f"sync.{key}": value for key, value in keys.items()}}
    shutil.rmtree("run", ignore_errors=True)
    subprocess.run(["./dstrain", "run", "admm.yaml", "--quiet", "--run-dir", "run", "--hosts",
                    f"local:{ranks}", *os.environ.get("FLAGS", "").split(),
                    *(f"--set={k}={v}" for k, v in settings.items())], check=True)
    records = map(json.loads, Path("run/metrics.jsonl").read_text().splitlines())
    raw = Path(f"run/checkpoints/step-{STEPS}/model.safetensors").read_bytes()
    losses = [record["loss"] for record in records if record["kind"] == "step"]
    return losses, np.frombuffer(raw[-4 * D - 4:], "<f4")


losses, saved = train()
iterates = [w.copy() for w in {"gadmm": gadmm, "auq_admm": auq_admm}[strategy]()]
expected = [sum(objective(rank, w[rank]) for rank in range(ranks)) for w in iterates]
final = iterates[-1].mean(0)
np.testing.assert_allclose(losses, expected, rtol=2e-4)
np.testing.assert_allclose(saved, final, atol=2e-4)
np.testing.assert_array_equal(saved == 0, final == 0)
assert (final == 0).any() == ("l1" in keys)
