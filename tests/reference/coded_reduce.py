"""Compares the checkpoints in ./run with CodedReduce in NumPy, for softmax regression.

The reference uses a cyclic code on a tree with fanout 3 and two levels, drops a random child of
each node, and decodes by least squares. Without arguments, it writes the data instead.
"""

import json
import sys

import numpy as np

SAMPLES, FEATURES, CLASSES, RATE = 135, 5, 3, 0.5
CODE = np.array([[0.5, 1, 0], [0, 1, -1], [0.5, 0, 1]])
rng = np.random.default_rng(1)
x = rng.normal(size=(SAMPLES, FEATURES)).round(3)
y = (x @ rng.normal(size=(FEATURES, CLASSES))).argmax(1)
inputs = np.c_[x, np.ones(SAMPLES)]


def saved(step):
    with open(f"run/checkpoints/step-{step}/model.safetensors", "rb") as file:
        header = json.loads(file.read(int.from_bytes(file.read(8), "little")))
        data = file.read()
    tensors = {
        len(entry["shape"]): np.frombuffer(data[slice(*entry["data_offsets"])], np.float32)
        for name, entry in header.items()
        if name != "__metadata__"
    }
    return np.c_[tensors[2].reshape(CLASSES, FEATURES), tensors[1]].astype(float)


def subtree(weight, samples, coefficients, level):
    kept = 36 if level else 0  # 135 / (3/2 + 9/4)
    own = samples[:kept]
    p = np.exp(inputs[own] @ weight.T)
    errors = p / p.sum(1, keepdims=True) - np.eye(CLASSES)[y[own]]
    total = (errors * coefficients[:kept, None]).T @ inputs[own]
    if level == 2:
        assert len(samples) == kept
        return total
    alive = rng.permutation(3)[:2]
    decoder = np.linalg.lstsq(CODE[alive].T, np.ones(3), rcond=None)[0]
    for child, factor in zip(alive, decoder):
        row = np.repeat(CODE[child], (len(samples) - kept) // 3)
        held = row != 0
        below = (coefficients[kept:] * row)[held]
        total += factor * subtree(weight, samples[kept:][held], below, level + 1)
    return total


if len(sys.argv) == 1:
    for label, row in zip(y, x):
        print(label, *(f"{i + 1}:{value}" for i, value in enumerate(row)))
else:
    weight = saved(1)
    for step in range(2, int(sys.argv[1]) + 1):
        weight -= RATE * subtree(weight, np.arange(SAMPLES), np.ones(SAMPLES), 0) / SAMPLES
        np.testing.assert_allclose(saved(step), weight, atol=2e-6)
