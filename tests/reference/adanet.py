"""Checks `dstrain sweep --adanet --json` against AdaNet in NumPy, and the ONNX export against both.

Usage: adanet.py RESULT.json TRAIN.csv LAMBDA BETA MODEL.onnx PREDICTIONS.csv [CLASS_WEIGHT...]
"""

import csv
import json
import sys
from pathlib import Path

import numpy as np
import onnxruntime


def tensors(run):
    newest = max(Path(run, "checkpoints").glob("step-*"), key=lambda path: int(path.name[5:]))
    data = (newest / "model.safetensors").read_bytes()
    start = 8 + int.from_bytes(data[:8], "little")
    header = json.loads(data[8:start])
    header.pop("__metadata__", None)
    return {
        name: np.frombuffer(data[start:][slice(*at["data_offsets"])], "<f4").reshape(at["shape"])
        for name, at in header.items()
    }


def forward(run, x):
    """Returns the outputs and the depth of a network with ReLU between its linear layers."""
    weights = tensors(run)
    layers = sorted(name[:-7] for name in weights if name.endswith(".weight"))
    for layer in layers:
        out = x @ weights[layer + ".weight"].T + weights[layer + ".bias"]
        x = np.maximum(out, 0)
    return out, len(layers) - 1


def loss_and_gradient(z):
    if not classes:
        return share @ (z[:, 0] - y) ** 2, 2 * share[:, None] * (z - y[:, None])
    logits = z if z.shape[1] > 1 else np.hstack([0 * z, z])
    log_p = logits - np.logaddexp.reduce(logits, axis=1, keepdims=True)
    slope = share[:, None] * (np.exp(log_p) - np.eye(len(classes))[y])
    return -share @ log_p[np.arange(len(y)), y], slope[:, -z.shape[1] :]


def fit(members):
    """Proximal gradient descent with momentum and restarts, from zero weights."""
    h = np.stack([out for out, _ in members], axis=-1)
    penalty = np.array([lam * np.sqrt(depth) + beta for _, depth in members])
    rate = 1 / (2 * np.linalg.eigvalsh(np.einsum("i,icj,ick->jk", share, h, h))[-1])
    w = ahead = np.zeros(len(members))
    age = 0
    for _ in range(100000):
        moved = ahead - rate * np.einsum("ic,icj->j", loss_and_gradient(h @ ahead)[1], h)
        new = np.sign(moved) * np.maximum(np.abs(moved) - rate * penalty, 0)
        if np.abs(new - ahead).max() < 1e-9 * rate:
            return loss_and_gradient(h @ new)[0] + penalty @ np.abs(new), new
        age = 0 if (ahead - new) @ (new - w) > 0 else age + 1
        w, ahead = new, new + age / (age + 3) * (new - w)
    raise AssertionError("the reference did not converge")


def table(path):
    return list(csv.DictReader(Path(path).read_text().splitlines()))


result = json.loads(Path(sys.argv[1]).read_text())
rows, lam, beta = table(sys.argv[2]), float(sys.argv[3]), float(sys.argv[4])
session = onnxruntime.InferenceSession(sys.argv[5])
schema = json.loads(session.get_modelmeta().custom_metadata_map["schema"])
inputs, classes = schema["inputs"], schema["label"].get("classes")
raw = np.array(
    [
        [row[i["column"]] == i["word"] if "word" in i else float(row[i["column"]]) for i in inputs]
        for row in rows
    ]
)
x = (raw - [i.get("shift", 0) for i in inputs]) / [i.get("scale", 1) for i in inputs]
if classes:
    y = np.array([classes.index(row["y"]) for row in rows])
else:
    labels = np.array([float(row["y"]) for row in rows])
    y = (labels - labels.mean()) / labels.std()
share = np.array(sys.argv[7:], float)[y] if sys.argv[7:] else np.ones(len(y))
share /= share.sum()

members, runs, objective = [], [], np.inf
for iteration in result["iterations"]:
    fits = []
    for candidate in iteration["candidates"]:
        if not candidate["diverged"]:
            member = forward(candidate["run_dir"], x)
            value, weights = fit([*members, member])
            assert np.isclose(candidate["objective"], value, rtol=1e-5), (candidate, value)
            assert np.allclose(candidate["weights"], weights, atol=1e-4), (candidate, weights)
            fits.append((value, weights, member, candidate))
    value, weights, member, candidate = min(fits, key=lambda entry: entry[0])
    if value >= 0.999 * objective:
        assert iteration["chosen"] is None, iteration
        assert iteration is result["iterations"][-1]
        break
    assert iteration["chosen"] == candidate["name"], (iteration, value)
    members.append(member)
    runs.append(candidate["run_dir"])
    objective, mixture = value, weights

assert result["ensemble"]["members"] == runs
assert len(runs) > 1, result
joined = tensors(result["ensemble"]["run_dir"])
for i, run in enumerate(runs):
    for name, tensor in tensors(run).items():
        assert joined[f"members.{i}.{name}"].tobytes() == tensor.tobytes(), (run, name)

wanted = sum(weight * out for weight, (out, _) in zip(mixture, members))
found = session.run(None, {"input": raw.astype(np.float32)})[0]
predicted = [row["prediction"] for row in table(sys.argv[6])]
if classes:
    assert np.allclose(found, wanted, atol=2e-3), np.abs(found - wanted).max()
    chosen = found.argmax(1) if found.shape[1] > 1 else (found[:, 0] > 0).astype(int)
    assert predicted == [classes[i] for i in chosen]
else:
    assert np.allclose((found - labels.mean()) / labels.std(), wanted, atol=2e-3)
    assert np.allclose(found[:, 0], np.array(predicted, float), rtol=1e-4)
