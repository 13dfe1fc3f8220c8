"""The training that tests/bench/outlive disturbs: outlive_train.py WAY FOLDER SAVE_S

WAY: torchrun, DistributedDataParallel over gloo, which goes on from the newest snapshot in FOLDER,
one at most every SAVE_S seconds; attach, any strategy of dstrain's.
Each process appends a line for every step to a file of its own in FOLDER: the time, the number of
completed steps, and the number of ranks.
"""

import os
import pathlib
import sys
import time

import torch
from torch import nn
from torch.nn import functional as F

PAUSE_S = 0.02  # of a step, as on a larger model
BATCH, CLASSES, FEATURES, SAMPLES = 32, 10, 784, 8192


def make():
    torch.manual_seed(1)
    model = nn.Sequential(nn.Linear(FEATURES, 256), nn.ReLU(), nn.Linear(256, CLASSES))
    data = torch.utils.data.TensorDataset(
        torch.randn(SAMPLES, FEATURES), torch.randint(CLASSES, (SAMPLES,))
    )
    return model, torch.optim.SGD(model.parameters(), lr=0.01, momentum=0.9), data


def learn(model, optimizer, x, y):
    time.sleep(PAUSE_S)
    optimizer.zero_grad()
    F.cross_entropy(model(x), y).backward()
    optimizer.step()


def by_torchrun(model, optimizer, data, folder, save_s, tell):
    torch.distributed.init_process_group("gloo")
    rank, world = torch.distributed.get_rank(), torch.distributed.get_world_size()
    snapshot, step = folder / "snapshot.pt", 0
    if snapshot.exists():
        saved = torch.load(snapshot)
        model.load_state_dict(saved["model"])
        optimizer.load_state_dict(saved["optimizer"])
        step = saved["step"]
    model = nn.parallel.DistributedDataParallel(model)
    saved_at = time.monotonic()
    while True:
        generator = torch.Generator().manual_seed(step)
        chosen = torch.randint(SAMPLES, (BATCH * world,), generator=generator)
        learn(model, optimizer, *data[chosen[rank::world]])
        step += 1
        tell(step, world)
        if rank == 0 and time.monotonic() > saved_at + save_s:
            state = {"model": model.module.state_dict(), "optimizer": optimizer.state_dict()}
            torch.save({**state, "step": step}, folder / "new.pt")
            os.replace(folder / "new.pt", snapshot)
            saved_at = time.monotonic()


def by_attach(model, optimizer, data, tell):
    import dstrain

    run = dstrain.attach(model, optimizer, data)
    for x, y in run.batches():
        learn(model, optimizer, x, y)
        tell(run.step + 1, run.world)


def main():
    way, folder, save_s = sys.argv[1], pathlib.Path(sys.argv[2]), float(sys.argv[3])
    torch.set_num_threads(1)
    with open(folder / f"{os.uname().nodename}-{time.time_ns()}", "w", buffering=1) as out:

        def tell(step, world):
            print(time.time(), step, world, file=out)

        if way == "attach":
            by_attach(*make(), tell)
        else:
            by_torchrun(*make(), folder, save_s, tell)


if __name__ == "__main__":
    main()
