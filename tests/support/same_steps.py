"""Fails unless two runs report the same losses, gradient norms and counts: same_steps.py DIR DIR"""

import json
import math
import sys

KEYS = "step", "loss", "gradient_norm", "accuracy", "samples"


def records(folder):
    with open(f"{folder}/metrics.jsonl") as file:
        return [r for r in map(json.loads, file) if r["kind"] in ("step", "eval")]


wanted, got = map(records, sys.argv[1:])
assert len(wanted) == len(got) > 1, (len(wanted), len(got))
for one, other in zip(wanted, got):
    for key in KEYS:
        if key in one and not math.isclose(one[key], other[key], rel_tol=1e-4):
            sys.exit(f"step {one['step']}: {key} is {other[key]}, not {one[key]}")
