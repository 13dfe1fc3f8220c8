#!/usr/bin/python3
"""Helps tests/cli/sync/personal.bats: a NumPy version of training with private layers, and a
search for private values in traffic."""

import json
import re
import struct
import sys
from pathlib import Path

import numpy as np

SHAPES = {"fc1.weight": (5, 3), "fc1.bias": (5,), "fc2.weight": (4, 5), "fc2.bias": (4,)}
RANKS, STEPS, LR, CLIP = 3, 6, 0.1, 0.4


def load(path):
    data = Path(path).read_bytes()
    start = 8 + struct.unpack("<Q", data[:8])[0]
    header = json.loads(data[8:start])
    header.pop("__metadata__", None)
    return {
        name: np.frombuffer(data[start:][slice(*at["data_offsets"])], "<f4").reshape(at["shape"])
        for name, at in header.items()
    }


def problem():
    """Returns initial weights, and samples sorted by label. Each rank has a third of them."""
    rng = np.random.default_rng(1)
    weights = {name: rng.normal(size=shape).astype("<f4") for name, shape in SHAPES.items()}
    labels = np.repeat([0, 1, 2, 3], [7, 3, 4, 7])
    return weights, rng.normal(size=(21, 3)).round(3) + labels[:, None] / 2, labels


def write():
    weights, x, y = problem()
    header, data = {}, b""
    for name, value in weights.items():
        ends = [len(data), len(data) + value.nbytes]
        header[name] = {"dtype": "F32", "shape": value.shape, "data_offsets": ends}
        data += value.tobytes()
    text = json.dumps(header).encode()
    Path("start.safetensors").write_bytes(struct.pack("<Q", len(text)) + text + data)
    np.savetxt("rows.csv", np.c_[x, y], "%g", ",", header="a,b,c,label", comments="")


def loss_and_gradient(w, x, y):
    hidden = np.maximum(x @ w["fc1.weight"].T + w["fc1.bias"], 0)
    p = np.exp(hidden @ w["fc2.weight"].T + w["fc2.bias"])
    p /= p.sum(1, keepdims=True)
    d2 = (p - np.eye(4)[y]) / len(y)
    d1 = d2 @ w["fc2.weight"] * (hidden > 0)
    gradient = dict(zip(SHAPES, (d1.T @ x, d1.sum(0), d2.T @ hidden, d2.sum(0))))
    return -np.log(p[range(len(y)), y]).mean(), gradient


def average(dicts, names):
    for name in names:
        mean = np.mean([d[name] for d in dicts], 0)
        for d in dicts:
            d[name] = mean


def clip(gradient, names):
    norm = np.sqrt(sum((gradient[name] ** 2).sum() for name in names))
    for name in names:
        gradient[name] = gradient[name] * min(1, CLIP / (norm + 1e-6))


def compare(run, strategy, *private):
    """bsp uses Adam; fedavg uses SGD and a period of 2. The test data are the training data."""
    start, x, y = problem()
    shards = list(zip(np.split(x, RANKS), np.split(y, RANKS)))
    shared = [name for name in SHAPES if name not in private]
    weights = [{name: value.astype(float) for name, value in start.items()} for _ in shards]
    moments = [dict.fromkeys(SHAPES, (0, 0)) for _ in shards]
    for step in range(1, STEPS + 1):
        gradients = [loss_and_gradient(w, *shard)[1] for w, shard in zip(weights, shards)]
        if strategy == "bsp":
            average(gradients, shared)
        for w, gradient, moment in zip(weights, gradients, moments):
            clip(gradient, shared)
            clip(gradient, private)
            for name, g in gradient.items():
                m, v = moment[name]
                m, v = moment[name] = 0.9 * m + 0.1 * g, 0.999 * v + 0.001 * g * g
                adam = m / (1 - 0.9**step) / (np.sqrt(v / (1 - 0.999**step)) + 1e-8)
                w[name] = w[name] - LR * (adam if strategy == "bsp" else g)
        if strategy == "fedavg" and step % 2 == 0:
            average(weights, shared)
    checkpoint = Path(run, "checkpoints", f"step-{STEPS}")
    model = load(checkpoint / "model.safetensors")
    assert list(model) == shared, list(model)
    for rank, w in enumerate(weights):
        found = model | load(checkpoint / f"private-local-{rank}.safetensors")
        for name in SHAPES:
            np.testing.assert_allclose(found[name], w[name], atol=2e-4, err_msg=f"{rank} {name}")
    losses = [loss_and_gradient(w, *shard)[0] for w, shard in zip(weights, shards)]
    rows = json.loads(Path(run, "result.json").read_text())["model"]["per_host"]
    assert [row["host"] for row in rows] == ["local/0", "local/1", "local/2"]
    np.testing.assert_allclose([row["loss"] for row in rows], losses, rtol=1e-3, atol=1e-5)


def exported(path, checkpoint, owner):
    parts = load(f"{checkpoint}/model.safetensors")
    parts |= load(f"{checkpoint}/private-{owner}.safetensors")
    found = load(path)
    assert set(found) == set(SHAPES)
    assert all(np.array_equal(value, parts[name]) for name, value in found.items())


def search(trace, *files):
    """Prints the number of pairs of consecutive values of the files that were sent over TCP."""
    lines = [line for line in Path(trace).read_text().splitlines() if "<TCP" in line]
    sent = bytes.fromhex("".join(re.findall(r'"((?:\\x..)+)"', "".join(lines))).replace("\\x", ""))
    pairs = {
        flat[i : i + 2].tobytes()
        for path in files
        for flat in map(np.ravel, load(path).values())
        for i in range(0, len(flat) - 1, 8)
        if flat[i] and flat[i + 1]
    }
    assert pairs and sent
    print(sum(pair in sent for pair in pairs))


if __name__ == "__main__":
    commands = {"write": write, "compare": compare, "exported": exported, "search": search}
    commands[sys.argv[1]](*sys.argv[2:])
