"""Compares the iterates of mspd, drs and ds_lsr1 with NumPy versions of their equations.

Usage: solver_iterates.py CASE, in a directory that contains ./dstrain. The references use dense
matrices in double precision, and never communicate.
"""
import json
import math
import struct
import subprocess
import sys
from pathlib import Path

import numpy as np
from numpy.linalg import norm

SEED, ROWS, FEATURES, STEPS = 7, 103, 6, 6
SHUFFLE, FACTORS = 2, 8  # enum rng_purpose
MASK = 2**32 - 1


def philox(key, low, high):
    a, b, c, d = low & MASK, low >> 32, high & MASK, high >> 32
    k0, k1 = key & MASK, key >> 32
    for _ in range(10):
        p, q = a * 0xD2511F53, c * 0xCD9E8D57
        a, b, c, d = q >> 32 ^ b ^ k0, q & MASK, p >> 32 ^ d ^ k1, p & MASK
        k0, k1 = k0 + 0x9E3779B9 & MASK, k1 + 0xBB67AE85 & MASK
    return a | b << 32, c | d << 32


def draws(purpose, which, step, count):
    stream = philox(purpose, which, step)[0]
    return [philox(SEED, counter, stream) for counter in range(count)]


def normals(which, step, count):
    u, v = np.array([[a >> 11, b >> 11] for a, b in draws(FACTORS, which, step, count)]).T / 2**53
    return np.sqrt(-2 * np.log(1 - u)) * np.cos(2 * np.pi * v)


class Problem:
    """A linear model, or a tanh network with one hidden layer. All operations accept complex
    weights, which gives exact Hessian products."""

    def __init__(self, loss, l1, l2, hidden=0):
        random = np.random.RandomState(1)
        self.loss, self.l1, self.l2, self.hidden = loss, l1, l2, hidden
        self.x = np.round(random.randn(ROWS, FEATURES) * np.linspace(0.5, 2, FEATURES) + 0.3, 3)
        self.y = np.round(self.x @ random.randn(FEATURES) / 2 + random.randn(ROWS), 3)
        if loss != "mean_squared_error":
            self.y = np.where(self.y > np.quantile(self.y, 0.7), 1, -1)
        last = "2" if hidden else "0"
        self.shapes = {"0.weight": (hidden, FEATURES), "0.bias": (hidden,)} if hidden else {}
        self.shapes |= {f"{last}.weight": (1, hidden or FEATURES), f"{last}.bias": (1,)}
        self.penalised = np.concatenate([np.full(math.prod(shape), len(shape) - 1.0)
                                         for shape in self.shapes.values()])
        self.start = (0.3 * random.randn(len(self.penalised))).astype("<f4").astype(float)

    def mean(self, w, rows=slice(None), l1=True):
        """Returns the objective on some rows, and a subgradient."""
        x, y, h = self.x[rows], self.y[rows], self.hidden
        first, last = w[:h * (FEATURES + 1)], w[h * (FEATURES + 1):]
        top = np.tanh(x @ first[:-h].reshape(h, -1).T + first[-h:]) if h else x
        z = top @ last[:-1] + last[-1]
        if self.loss == "hinge":
            losses, dz = np.maximum(0, 1 - y * z), -y * (y * z < 1)
        elif self.loss == "logistic":
            losses, dz = np.log(1 + np.exp(-y * z)), -y / (1 + np.exp(y * z))
        else:
            losses, dz = (z - y)**2, 2 * (z - y)
        parts = [dz @ top, [dz.sum()]]
        if h:
            back = np.outer(dz, last[:-1]) * (1 - top**2)
            parts = [(back.T @ x).ravel(), back.sum(0), *parts]
        v = self.penalised * w
        return (losses.mean() + self.l2 / 2 * v @ v + self.l1 * abs(v).sum(),
                np.concatenate(parts) / len(y) + self.l2 * v + l1 * self.l1 * np.sign(v.real))

    def unit(self):
        return math.sqrt(self.mean(0 * self.start)[0] / ((self.x**2).sum(1).mean() + 1))


def accelerated_ring(ranks):
    """Returns the gossip matrix of a ring, and the bound on its norm."""
    shift = np.roll(np.eye(ranks), 1, 0)
    edges = np.minimum(shift + shift.T, 1)
    values, vectors = np.linalg.eigh((np.diag(edges.sum(1)) - edges) / (1 + edges[0].sum()))
    if ranks <= 3:  # a complete graph
        return np.eye(ranks) - 1 / ranks, 1
    low, high = values[1], values[-1]
    poly = np.polynomial.Chebyshev.basis(int(math.sqrt(high / low)))
    peak = poly((high + low) / (high - low))
    spectrum = 1 - poly((high + low - 2 * values) / (high - low)) / peak
    return vectors * spectrum @ vectors.T, 1 + 1 / peak


def mspd(problem, shards, inner_steps, inner_batch, eta=0, inner_momentum=0.8):
    mu = 0 if problem.loss == "hinge" else inner_momentum
    ranks, shares = len(shards), np.array([len(shard) for shard in shards]) / ROWS

    def batches(rank, step):
        shard = shards[rank]
        if not 0 < inner_batch < len(shard):
            return [shard] * inner_steps
        words = draws(SHUFFLE, rank, step, inner_steps * inner_batch)
        return shard[[word * len(shard) >> 64 for word, _ in words]].reshape(inner_steps, -1)

    uneven = np.ptp(shares) * ROWS > 1.5  # iid shards count equally in the mean of the ranks
    beta = np.zeros(ranks)
    for rank in range(ranks):
        v, rows = normals(0, 0, len(problem.start)), batches(rank, 0)[0]
        for distance in problem.unit() * np.sqrt(2)**np.arange(16):
            v = v * distance / norm(v)
            v = problem.mean(v, rows, False)[1] - problem.mean(-v, rows, False)[1]
            beta[rank] = max(beta[rank], shares[rank] * norm(v) / (2 * distance))
    first = eta or inner_steps / beta.mean() / (1 - mu)
    gossip, bound = accelerated_ring(ranks)
    x = previous = np.tile(problem.start, (ranks, 1))
    y, history = 0 * x, []
    for t in range(STEPS):
        eta = first / math.sqrt(1 + t / 8)
        y = y - gossip @ (2 * x - previous) / (eta * bound)
        previous, x = x, x.copy()
        for rank in range(ranks):
            slope = 0
            for m, rows in enumerate(batches(rank, t)):
                g = shares[rank] * problem.mean(x[rank], rows)[1]
                slope = mu * slope + (1 - mu) * (g - y[rank] + (x[rank] - previous[rank]) / eta)
                x[rank] -= 2 * eta / (m + 2 + 2 * (1 - mu) * first * beta[rank]) * slope
        history.append(shares @ x if uneven else x.mean(0))
        yield np.average(history, 0, [math.comb(s + 3, 3) for s in range(t + 1)])


def drs(problem, _, draws=1, radius=0, lipschitz=0, smoothing=0.03):
    d = len(problem.start)
    radius = radius or 100 * problem.unit() + norm(problem.start)
    x = z = problem.start
    alphas, gradients = [1.0], []
    for t in range(STEPS):
        a = alphas[t]
        points = [(1 - a) * x + a * z + smoothing * radius * a * d**-0.25 * normals(k, t, d)
                  for k in range(draws)]
        gradients.append(np.mean([problem.mean(point)[1] for point in points], 0))
        inverse = 1 / np.array(alphas)
        bound = lipschitz or math.sqrt(np.average(norm(gradients, axis=1)**2, weights=inverse**4))
        alphas.append(2 / (1 + math.sqrt(1 + 4 / a**2)))
        eta = radius * alphas[-1] / (2 * bound * (d**0.25 + math.sqrt((t + 2) / draws)))
        z = problem.start - eta * inverse @ gradients
        x = (1 - a) * x + a * z
        yield x


def steihaug(b, g, radius, products):
    p, r, d = 0 * g, g, -g
    for _ in range(products):
        if d @ b @ d <= 0 or norm(p + r @ r / (d @ b @ d) * d) >= radius:
            return p + max(np.roots([d @ d, 2 * p @ d, p @ p - radius**2])) * d
        p = p + r @ r / (d @ b @ d) * d
        r, before = g + b @ p, r
        if norm(r) <= 1e-3 * norm(g):
            break
        d = r @ r / (before @ before) * d - r
    return p


def ds_lsr1(problem, _, pairs, radius=1):
    """The sequential method, with the textbook SR1 update of a dense matrix."""
    w, d = problem.start, len(problem.start)
    for t in range(STEPS):
        value, g = problem.mean(w)
        samples = [normals(j, t, d) for j in range(min(pairs, d))]
        products = [problem.mean(w + 1e-20j * s)[1].imag * 1e20 for s in samples]
        largest = max(abs(s @ y) for s, y in zip(samples, products))
        b = np.zeros((d, d))
        for s, y in zip(samples, products):
            miss = y - b @ s
            if abs(s @ miss) > 1e-3 * largest:
                b += np.outer(miss, miss) / (s @ miss)
        p = steihaug(b, g, radius, len(samples) + 1)
        ratio = (problem.mean(w + p)[0] - value) / (g @ p + p @ b @ p / 2)
        w = w + p if ratio > 1e-4 else w
        radius *= 2 if ratio > 0.75 and norm(p) > 0.8 * radius else 0.5 if ratio < 0.1 else 1
        yield w


def write_inputs(problem):
    np.savetxt("table.csv", np.c_[problem.x, problem.y], fmt="%g", delimiter=",")
    header, end = {}, 0
    for name, shape in problem.shapes.items():
        begin, end = end, end + 4 * math.prod(shape)
        header[name] = {"dtype": "F32", "shape": shape, "data_offsets": [begin, end]}
    text = json.dumps(header).encode()
    Path("start.safetensors").write_bytes(
        struct.pack("<Q", len(text)) + text + problem.start.astype("<f4").tobytes())


def read_weights(problem, step):
    raw = Path(f"run/checkpoints/step-{step}/model.safetensors").read_bytes()
    length = struct.unpack_from("<Q", raw)[0]
    header, body = json.loads(raw[8:8 + length]), raw[8 + length:]
    return np.concatenate([np.frombuffer(body[slice(*header[name]["data_offsets"])], "<f4")
                           for name in problem.shapes])


def compare(solver, problem, ranks, shard="iid", **options):
    write_inputs(problem)
    layers = [{"layer": "linear", "outputs": problem.hidden}, "tanh"] if problem.hidden else []
    penalty = {"l2": problem.l2} | ({"l1": problem.l1} if problem.l1 else {})
    Path("recipe.yaml").write_text(json.dumps({
        "hosts": f"local:{ranks}", "seed": SEED,
        "data": {"format": "csv", "train": "table.csv", "standardise": "no", "shard": shard,
                 "task": "regress" if problem.loss == "mean_squared_error" else "classify"},
        "model": {"layers": [*layers, {"layer": "linear", "outputs": 1}], "loss": problem.loss,
                  "init_from": "start.safetensors"},
        "train": {"epochs": STEPS}, "checkpoint": {"every": 1, "keep": STEPS},
        "sync": {"strategy": solver.__name__, **penalty, **options}}))
    subprocess.run(["./dstrain", "run", "recipe.yaml", "--run-dir", "run", "--quiet"], check=True)
    owner = np.arange(ROWS) % ranks if shard == "iid" else problem.y > 0
    expected = list(solver(problem, [np.flatnonzero(owner == r) for r in range(ranks)], **options))
    assert norm(expected[-1] - expected[0]) > 0.1, "the case makes no progress"
    for step, want in enumerate(expected, 1):
        error = norm(read_weights(problem, step) - want) / norm(want)
        print(f"step {step}: relative error {error:.1e}")
        # dstrain takes a network's Hessian products from differences of float32 gradients.
        assert error < (3e-3 if problem.hidden else 1e-4)


CASES = {
    "mspd-ring": lambda: compare(mspd, Problem("hinge", 0.01, 0.02), 10, inner_steps=5,
                                 inner_batch=0),
    "mspd-batches": lambda: compare(mspd, Problem("mean_squared_error", 0.05, 0), 3, inner_steps=7,
                                    inner_batch=9),
    "mspd-uneven": lambda: compare(mspd, Problem("logistic", 0, 0.01), 2, shard={"classes": 1},
                                   inner_steps=4, inner_batch=0, eta=3, inner_momentum=0.5),
    "drs-defaults": lambda: compare(drs, Problem("hinge", 0.01, 0.02), 5),
    "drs-paper": lambda: compare(drs, Problem("hinge", 0, 0), 2, shard={"classes": 1}, draws=3,
                                 radius=3, lipschitz=2, smoothing=1),
    "ds_lsr1-logistic": lambda: compare(ds_lsr1, Problem("logistic", 0, 0.01), 5, pairs=4),
    "ds_lsr1-full": lambda: compare(ds_lsr1, Problem("mean_squared_error", 0, 0.1), 2,
                                    pairs=10, radius=0.1),
    "ds_lsr1-tanh": lambda: compare(ds_lsr1, Problem("logistic", 0, 0.01, 3), 3, pairs=3),
}

if __name__ == "__main__":
    CASES[sys.argv[1]]()
