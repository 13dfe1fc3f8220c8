"""The Flower server and clients of tests/bench/flower: flower_app.py ADDRESS SEED ROLE.

ROLE is server, numpy or torch. Flower's start_server and start_client keep one process per client,
which is faster than its SuperNodes, which start one per message.
"""

from __future__ import annotations

import itertools
import socket
import sys
import time
from collections.abc import Iterator
from typing import Any

import numpy

HOSTS, ROUNDS, PERIOD, BATCH, LR, HIDDEN = 8, 50, 20, 32, 0.1, [200, 200]

Arrays = list[numpy.ndarray]
Batches = Iterator[tuple[numpy.ndarray, numpy.ndarray]]


def initial_weights(seed: int) -> Arrays:
    """PyTorch's initialisation of linear layers."""
    random = numpy.random.default_rng(seed)
    return [
        (random.uniform(-1, 1, shape) / inputs**0.5).astype(numpy.float32)
        for inputs, outputs in itertools.pairwise([784, *HIDDEN, 10])
        for shape in ((inputs, outputs), outputs)
    ]


def load(part: str) -> tuple[numpy.ndarray, numpy.ndarray]:
    x = numpy.load(f"/tmp/{part}-x.npy").astype(numpy.float32) / 255
    return x, numpy.load(f"/tmp/{part}-y.npy").astype(numpy.int64)


def batches(x: numpy.ndarray, y: numpy.ndarray, seed: int) -> Batches:
    random = numpy.random.default_rng(seed)
    while True:
        order = random.permutation(len(y))
        for start in range(0, len(y) - BATCH + 1, BATCH):
            yield x[order[start : start + BATCH]], y[order[start : start + BATCH]]


def forward(weights: Arrays, x: numpy.ndarray) -> Arrays:
    """Returns the input of each layer, and the logits."""
    values = [x]
    for i in range(0, len(weights), 2):
        z = values[-1] @ weights[i] + weights[i + 1]
        values.append(z if i == len(weights) - 2 else numpy.maximum(z, 0))
    return values


def train_numpy(weights: Arrays, samples: Batches) -> None:
    for x, y in samples:
        *inputs, logits = forward(weights, x)
        delta = numpy.exp(logits - logits.max(axis=1, keepdims=True))
        delta /= delta.sum(axis=1, keepdims=True)
        delta[numpy.arange(len(y)), y] -= 1
        delta *= LR / len(y)
        for i in reversed(range(len(inputs))):
            before = (delta @ weights[2 * i].T) * (inputs[i] > 0) if i else delta
            weights[2 * i] -= inputs[i].T @ delta
            weights[2 * i + 1] -= delta.sum(axis=0)
            delta = before


def train_torch(weights: Arrays, samples: Batches) -> None:
    import torch

    tensors = [torch.from_numpy(array).requires_grad_() for array in weights]
    optimizer = torch.optim.SGD(tensors, lr=LR)
    for x, y in samples:
        z = torch.from_numpy(x)
        for i in range(0, len(tensors), 2):
            z = torch.addmm(tensors[i + 1], z.relu() if i else z, tensors[i])
        optimizer.zero_grad()
        torch.nn.functional.cross_entropy(z, torch.from_numpy(y)).backward()
        optimizer.step()


def run_client(address: str, seed: int, library: str) -> None:
    from flwr.client import NumPyClient, start_client

    (x, y), (test_x, test_y) = load("train"), load("test")
    samples, train = batches(x, y, seed), train_torch if library == "torch" else train_numpy

    class Client(NumPyClient):
        def fit(self, weights: Arrays, _config: object) -> tuple[Arrays, int, dict[str, Any]]:
            train(weights, itertools.islice(samples, PERIOD))
            return weights, len(y), {}

        def evaluate(self, weights: Arrays, _config: object) -> tuple[float, int, dict[str, Any]]:
            right = forward(weights, test_x)[-1].argmax(axis=1) == test_y
            return float(right.mean()), len(right), {}  # the server averages it like a loss

    host, port = address.split(":")
    while socket.socket().connect_ex((host, int(port))):
        time.sleep(0.05)
    start_client(server_address=address, client=Client().to_client())


def run_server(address: str, seed: int) -> None:
    from flwr.common import ndarrays_to_parameters
    from flwr.server import ServerConfig, start_server
    from flwr.server.strategy import FedAvg

    class EvaluatesOnce(FedAvg):
        def configure_evaluate(self, server_round: int, **arguments: object) -> list[Any]:
            last = server_round == ROUNDS
            return super().configure_evaluate(server_round, **arguments) if last else []

    strategy = EvaluatesOnce(
        min_fit_clients=HOSTS,
        min_available_clients=HOSTS,
        initial_parameters=ndarrays_to_parameters(initial_weights(seed)),
    )
    history = start_server(server_address=address, config=ServerConfig(ROUNDS), strategy=strategy)
    print(history.losses_distributed[-1][1])


if __name__ == "__main__":
    if sys.argv[3] == "server":
        run_server(sys.argv[1], int(sys.argv[2]))
    else:
        run_client(sys.argv[1], int(sys.argv[2]), sys.argv[3])
