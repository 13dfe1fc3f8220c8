"""Tables for tests/cli/sync/fedbcd.bats, and FedBCD in NumPy.

vertical.py tables      writes the tables of the hosts a, b and c, and the joined ones in `all`
vertical.py same A B    compares the last checkpoints and the losses of two runs
vertical.py reference   writes start.safetensors, or compares a run with NumPy
"""

import csv
import json
import struct
import sys
from pathlib import Path

import numpy as np

HOSTS = {"a": ["age", "id", "city", "note"], "b": ["id", "sick", "dose", "price"],
         "c": ["plan", "x0", "x1", "x2", "id"]}  # fmt: skip
JOINED = ["id"] + [name for names in HOSTS.values() for name in names if name != "id"]


def write(path, names, rows):
    path.parent.mkdir(exist_ok=True)
    with open(path, "w", newline="") as file:
        writer = csv.DictWriter(file, names, extrasaction="ignore", lineterminator="\n")
        writer.writeheader()
        writer.writerows(rows)


def tables():
    random = np.random.default_rng(1)

    def row(number):
        age, dose, *x = random.normal(size=5).round(3)
        city, plan = random.integers(3), random.integers(2)
        score = age + x[0] - dose + city - plan
        return {"id": f"MARKER{number}", "age": age, "city": ["Leeds", "Lyon", "Graz"][city],
                "note": f"MARKERnote{number}", "dose": 48151.625 if number == 7 else dose,
                "sick": ["no", "mild", "yes"][int(score > 0) + int(score > 1.5)],
                "price": round(100 + 9 * score, 2), "plan": ["basic", "plus"][plan],
                "x0": x[0], "x1": x[1], "x2": x[2]}  # fmt: skip

    for name, first, count in ("train.csv", 0, 150), ("test.csv", 500, 47):
        rows = [row(first + i) for i in range(count + 12)]
        common = rows[12:]
        for host, extra in zip(HOSTS, (rows[:5], rows[3:12], [])):
            own = common + extra
            write(Path(host, name), HOSTS[host], [own[i] for i in random.permutation(len(own))])
        write(Path("all", name), JOINED, sorted(common, key=lambda row: row["id"]))


def load(run, name="model"):
    data = (max(Path(run, "checkpoints").glob("*[0-9]")) / f"{name}.safetensors").read_bytes()
    end = 8 + struct.unpack("<Q", data[:8])[0]
    header = json.loads(data[8:end])
    header.pop("__metadata__", None)
    return {
        key: np.frombuffer(data[end:][slice(*entry["data_offsets"])], "<f4").reshape(entry["shape"])
        for key, entry in header.items()
    }


def save(path, arrays):
    header, data = {}, b""
    for key, array in arrays.items():
        header[key] = {"dtype": "F32", "shape": array.shape,
                       "data_offsets": [len(data), len(data) + 4 * array.size]}  # fmt: skip
        data += array.astype("<f4").tobytes()
    text = json.dumps(header).encode()
    Path(path).write_bytes(struct.pack("<Q", len(text)) + text + data)


def compare(ours, theirs):
    assert list(ours) == list(theirs), (list(ours), list(theirs))
    for key in ours:
        np.testing.assert_allclose(ours[key], theirs[key], rtol=1e-4, atol=1e-4, err_msg=key)


def scores(run):
    records = map(json.loads, Path(run, "metrics.jsonl").read_text().splitlines())
    model = json.loads(Path(run, "result.json").read_text())["model"]
    return {
        "losses": [record["loss"] for record in records if record["kind"] in ("step", "eval")],
        **{key: value for key, value in model.items() if isinstance(value, float)},
    }


def same(first, second):
    compare(load(first), load(second))
    compare(load(first, "optimizer"), load(second, "optimizer"))
    compare(scores(first), scores(second))


def reference(run=None, stale=None):
    """Six rounds on all rows with five steps of SGD with momentum, for a regression with tanh."""
    rows = list(csv.DictReader(Path("all/train.csv").read_text().splitlines()))
    columns = ["age", "dose", "x0", "x1", "x2"]
    x = np.array([[float(row[name]) for name in [*columns, "price"]] for row in rows])
    x = (x - x.mean(0)) / x.std(0)
    x, y = x[:, :-1], x[:, -1:]
    random = np.random.default_rng(2)
    shapes = {"fc1.weight": (3, 5), "fc1.bias": (3,), "fc2.weight": (1, 3), "fc2.bias": (1,)}
    weights = {key: random.normal(size=shape) / 2 for key, shape in shapes.items()}
    if not run:
        save("start.safetensors", weights)
        return
    velocity = dict.fromkeys(shapes, 0)
    w1, b1, w2, b2 = weights.values()
    holder = np.array([name in HOSTS["b"] for name in columns])

    def top(total):
        hidden = np.tanh(total + b1)
        output = 2 * (hidden @ w2.T + b2 - y) / len(y)
        return hidden, output, output @ w2 * (1 - hidden**2)

    for _ in range(6):
        others = x[:, ~holder] @ w1[:, ~holder].T
        start = w1.copy()
        returned = top(x @ w1.T)[2]
        probe = 0.1 * returned / np.sqrt(np.mean(returned**2))
        change = returned - top(x @ w1.T - probe)[2]
        curvature = max(np.sum(change * returned) / np.sum(probe * returned), 0)
        for _ in range(5):
            hidden, output, fresh = top(others + x[:, holder] @ w1[:, holder].T)
            first = fresh.T @ x
            for own in [0], [2, 3, 4]:
                moved = x[:, own] @ (w1 - start)[:, own].T * (stale == "taylor")
                first[:, own] = (returned + 3 * curvature * moved).T @ x[:, own]
            gradients = first, fresh.sum(0), output.T @ hidden, output.sum(0)
            for key, gradient in zip(shapes, gradients):
                velocity[key] = 0.5 * velocity[key] + gradient + 0.01 * weights[key]
                weights[key] -= 0.02 * velocity[key]
    compare(load(run), weights)


{"tables": tables, "same": same, "reference": reference}[sys.argv[1]](*sys.argv[2:])
