"""CodedReduce, on an emulated network with injected stragglers."""

from __future__ import annotations

import statistics

from claims.experiment import Outcome, Runs, claim, reaches

# A tree with fanout 4 and two levels, and one with a single level. Both tolerate a quarter.
TREE = "sync=coded_reduce sync.fanout=4 sync.stragglers=1"
FLAT = "sync=coded_reduce sync.fanout=20 sync.stragglers=5"


@claim(
    "CodedReduce (Reisizadeh et al., 2022)",
    "With stragglers, a coded tree is up to 27 times as fast as gradient coding, and 7 times as "
    "fast as ring allreduce",
    "gradient coding; ring allreduce",
)
def coded_reduce(runs: Runs) -> Outcome:
    network = runs.write({"hosts": 21, "nic": "100mbit"})
    recipe = {
        "data": {"format": "synthetic", "samples": 4200, "features": 512, "classes": 10},
        "model": "softmax",
        "train": {"steps": 20, "batch": 420, "micro_batch": 2, "threads": 1, "eval_every": 0},
        "fault": {"compute": "20ms", "straggle": {"probability": 0.05}},
    }

    def step_ms(settings: str, factor: int) -> float:
        settings += f" fault.straggle.factor={factor}"
        done = [run.records("step") for run in runs.repeat(recipe, settings, "--emulate", network)]
        return 1000 * statistics.fmean(steps[-1]["elapsed_s"] / len(steps) for steps in done)

    texts, gains = [], []
    for factor in (3, 20):
        tree, flat, ring = (step_ms(each, factor) for each in (TREE, FLAT, "sync.allreduce=ring"))
        texts.append(
            f"{factor} times slower: {tree:.0f} ms per step, "
            f"compared with {flat:.0f} and {ring:.0f}"
        )
        gains.append((flat / tree, ring / tree))
    over_flat = reaches(max(gain[0] for gain in gains), 27)
    over_ring = reaches(max(gain[1] for gain in gains), 7)
    return "; ".join(texts), over_flat if over_flat == over_ring else None
