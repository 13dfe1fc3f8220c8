"""recipes/fashion-mnist-mlp.yaml in PyTorch, on four ranks, until a test accuracy: ACCURACY"""
import math
import os
import sys
import tempfile

import torch
from script_train import MODELS, load
from torch import distributed, nn
from torch.nn import functional as F

WORLD, EPOCHS, BATCH, LR, WARMUP = 4, 10, 512, 0.1, 100


def train(rank, meeting, wanted):
    torch.set_num_threads(1)
    torch.manual_seed(1)
    distributed.init_process_group("gloo", f"file://{meeting}", rank=rank, world_size=WORLD)
    (x, y), (test_x, test_y) = load("train").tensors, load("t10k").tensors
    model = nn.parallel.DistributedDataParallel(MODELS["mlp"](), gradient_as_bucket_view=True)
    optimizer = torch.optim.SGD(model.parameters(), lr=LR, momentum=0.9)
    steps = EPOCHS * (len(x) // BATCH)
    mine = len(test_x) // WORLD
    step = 0
    for _ in range(EPOCHS):
        order = torch.randperm(len(x))
        for batch in order[: len(x) // BATCH * BATCH].view(-1, WORLD, BATCH // WORLD):
            past = (step - WARMUP) / (steps - WARMUP)
            share = (step + 1) / WARMUP if past < 0 else (1 + math.cos(math.pi * past)) / 2
            optimizer.param_groups[0]["lr"] = LR * share
            optimizer.zero_grad()
            F.cross_entropy(model(x[batch[rank]]), y[batch[rank]]).backward()
            optimizer.step()
            step += 1
        with torch.no_grad():
            part = slice(rank * mine, (rank + 1) * mine)
            right = (model.module(test_x[part]).argmax(1) == test_y[part]).sum()
        distributed.all_reduce(right)
        if right / len(test_x) >= wanted:
            break
    else:
        raise SystemExit(f"an accuracy of {right / len(test_x)} after {EPOCHS} epochs")
    distributed.destroy_process_group()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        torch.multiprocessing.spawn(train, (os.path.join(scratch, "m"), float(sys.argv[1])), WORLD)
