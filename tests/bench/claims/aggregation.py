"""The claim about adaptive aggregation, on emulated networks."""

from __future__ import annotations

from claims.experiment import FASTER, Json, Outcome, Runs, claim, reaches

ROUNDS = 4
FLAT: Json = {"nic": "100mbit", "delay": "2ms"}
SITES: Json = {**FLAT, "uplink": "50mbit", "racks": {"a": "h[1-8]", "b": "h[9-16]"}}
FAST_SITES: Json = {**SITES, "nic": "1gbit", "racks": {"a": "h[1-4]", "b": "h[5-8]"}}
CASES = (  # label, network, hidden units
    ("4 clients, 3 KiB", {**FLAT, "hosts": 4}, 8),
    ("16 clients, 0.6 MiB", {**FLAT, "hosts": 16}, 2048),
    ("16 clients at two sites", SITES, 2048),
    ("8 clients at two sites, 1.1 MiB", FAST_SITES, 4096),
)


def round_seconds(runs: Runs, network: Json, hidden: int, mode: str) -> float:
    """Returns the time of the fastest round, which a busy machine disturbs least."""
    recipe = {
        "data": {"format": "synthetic", "samples": 1000, "features": 64, "classes": 10},
        "model": {"preset": "mlp", "hidden": [hidden]},
        "train": {"steps": ROUNDS, "batch": 32, "threads": 1, "eval_ranks": "no"},
        "sync": {"strategy": "fedavg", "period": 1, "aggregation": mode},
    }
    steps = runs.train(recipe, "", "--emulate", runs.write(network)).records("step")
    return float(min(step["step_s"] for step in steps))


@claim(
    "Adaptive aggregation (Khan et al., 2022)",
    "Choosing by model size and client count is up to 8 times as fast",
    "a single aggregator",
)
def aggregation(runs: Runs) -> Outcome:
    texts, gains = [], []
    for label, network, hidden in CASES:
        ours, single, allreduce = (
            round_seconds(runs, network, hidden, mode) for mode in ("auto", "single", "allreduce")
        )
        gains.append(single / ours)
        texts.append(f"{label}: {single / ours:.1f} ({allreduce / ours:.1f})")
    text = "speed-up of a round (over an allreduce): " + "; ".join(texts)
    return text, min(gains) > 1 / FASTER and reaches(max(gains), 8)
