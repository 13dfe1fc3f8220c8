"""The claim about personalisation layers (sync.only)."""

from __future__ import annotations

from claims.experiment import Json, Outcome, Runs, claim
from runs import FASHION

RECIPE: Json = {
    "hosts": "local:10",
    "data": {
        "format": "idx",
        "train": {
            "images": f"{FASHION}/train-images-idx3-ubyte.gz",
            "labels": f"{FASHION}/train-labels-idx1-ubyte.gz",
        },
        "test": {
            "images": f"{FASHION}/t10k-images-idx3-ubyte.gz",
            "labels": f"{FASHION}/t10k-labels-idx1-ubyte.gz",
        },
        "shard": {"classes": 4},
        "scale": 0.0111,
        "shift": -0.81,
    },
    "model": {"preset": "mlp", "hidden": [32]},
    "train": {"epochs": 3, "batch": 640, "eval_every": 0, "optimizer": {"momentum": 0.9}},
    "sync": {"strategy": "fedavg", "period": 20},
}
POINTS = 0.5  # of accuracy; a smaller difference counts as none


@claim(
    "FedPer (Arivazhagan et al., 2019)",
    "On skewed labels, private last layers beat both one common model and purely local training",
    "FedAvg; training alone",
)
def fedper(runs: Runs) -> Outcome:
    def best(settings: str) -> float:
        tried = (runs.train(RECIPE, f"{settings} train.optimizer.lr={lr}") for lr in (0.01, 0.05))
        return 100 * max(float(run.result["accuracy"]) for run in tried)

    # A run must share a tensor, so training alone shares 32 biases.
    personal, common, alone = best("sync.only=fc1.*"), best(""), best("sync.only=fc1.bias")
    wins = [personal > other + POINTS for other in (common, alone)]
    text = (
        f"Fashion-MNIST, 10 ranks with 4 classes each, one seed: {personal:.1f} %, compared with "
        f"{common:.1f} % for FedAvg and {alone:.1f} % with only 32 biases shared"
    )
    return text, wins[0] if wins[0] == wins[1] else None
