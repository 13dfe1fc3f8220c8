"""Milliseconds of a training step in PyTorch, eager, with its batches on the GPU.

usage: torch_steps.py ROW [tf32 | bf16 [DEVICE]]
"""
import json
import statistics
import sys

import gpt2  # noqa: F401  adds a row, and tests/bench to the path
import rows
import torch
from programs import torch_step

STEPS = 10  # between waits: PyTorch runs ahead of the GPU


def with_bf16(forward, device):
    """As the documentation of torch.autocast has it: the backward pass follows the forward pass."""

    def cast(*inputs):
        with torch.autocast(device, dtype=torch.bfloat16):
            return forward(*inputs)

    return cast


def main():
    name, precision, device = (*sys.argv[1:], *("tf32", "cuda")[len(sys.argv) - 2:])
    if device == "cuda" and not torch.cuda.is_available():
        sys.exit(f"PyTorch {torch.__version__} sees no GPU")
    torch.backends.cuda.matmul.allow_tf32 = True
    row = rows.ROWS[name]
    model, data = torch_step.prepare(row, "dense")
    data = [(tuple(x.to(device) for x in inputs), y.to(device)) for inputs, y in data]
    model = model.to(device)
    if precision == "bf16":
        model.forward = with_bf16(model.forward, device)
    step = torch_step.trainer(row, model, data)

    def steps():
        for _ in range(STEPS):
            step()
        if device == "cuda":
            torch.cuda.synchronize()

    torch_step.timed(steps, 0, 5)
    took = statistics.median(torch_step.timed(steps, 2, 1000)) / STEPS
    print(json.dumps({"version": torch.__version__, "ms": 1e3 * took}))


if __name__ == "__main__":
    main()
