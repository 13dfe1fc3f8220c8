"""Prints the peak memory of the script and its worker, in bytes per parameter: before the first
checkpoint, and after the last. Shared memory counts once."""
import os

import torch
from torch import nn

import dstrain


def kilobytes(pid, key):
    with open(f"/proc/{pid}/status") as file:
        return next(int(line.split()[1]) for line in file if line.startswith(key))


def peak():
    worker = kilobytes(os.getppid(), "VmHWM") - kilobytes(os.getppid(), "RssShmem")
    return 1024 * (kilobytes("self", "VmHWM") - libraries + worker) / count


small = nn.Linear(1, 1)  # PyTorch imports some modules late
small(torch.ones(1)).backward()
torch.optim.AdamW(small.parameters()).step()
libraries = kilobytes("self", "VmRSS")

torch.manual_seed(0)
model = nn.Sequential(*[nn.Linear(1024, 1024) for _ in range(int(os.environ["LAYERS"]))])
count = sum(parameter.numel() for parameter in model.parameters())
optimizer = torch.optim.AdamW(model.parameters())
run = dstrain.attach(model, optimizer, torch.utils.data.TensorDataset(torch.randn(4, 1024)))
for (x,) in run.batches():
    optimizer.zero_grad()
    model(x).square().mean().backward()
    if run.step == 2:
        print(f"training {peak():.2f}")
    optimizer.step()
print("PyTorch", torch.__version__)
print(f"end {peak():.2f}")
