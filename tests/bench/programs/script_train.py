"""The training that tests/bench/script times: script_train.py WAY SETTINGS

WAY: plain, in one process; ddp, DistributedDataParallel over gloo; group, the same over dstrain's
connections; attach, any strategy of dstrain's.
SETTINGS are JSON: model, batch (of a rank), lr, out (a folder); steps, without dstrain's samples.
Each rank writes a line with the time, the loss and the number of samples after every step; the
first is that before training.
"""

import gzip
import json
import os
import sys
import time

import torch
from torch import nn
from torch.nn import functional as F

DATA = "/usr/share/datasets/fashion-mnist"


def dense(*widths):
    layers = [nn.Flatten()]
    for inputs, outputs in zip(widths, widths[1:]):
        layers += [nn.Linear(inputs, outputs), nn.ReLU()]
    return nn.Sequential(*layers[:-1])


MODELS = {
    "linear": lambda: dense(784, 10),
    "mlp": lambda: dense(784, 256, 128, 10),
    "large": lambda: dense(784, 4096, 4096, 1200, 10),
}


def load(part="train"):
    with gzip.open(f"{DATA}/{part}-images-idx3-ubyte.gz") as file:
        x = torch.frombuffer(bytearray(file.read()[16:]), dtype=torch.uint8).view(-1, 1, 28, 28)
    with gzip.open(f"{DATA}/{part}-labels-idx1-ubyte.gz") as file:
        y = torch.frombuffer(bytearray(file.read()[8:]), dtype=torch.uint8)
    return torch.utils.data.TensorDataset((x / 255 - 0.286) / 0.353, y.long())


def shuffled(data, batch, steps, rank, world):
    """Batches as quickly as PyTorch has them: a DataLoader takes longer."""
    for step in range(steps):
        at = step * world % (len(data) // batch - world + 1)
        if step == 0 or at < world:
            order = torch.randperm(len(data), generator=torch.Generator().manual_seed(step)).split(
                batch
            )
        yield data[order[at + rank]]


def main():
    way, settings = sys.argv[1], json.loads(sys.argv[2])
    torch.manual_seed(1)
    model, data, rank = MODELS[settings["model"]](), load(), int(os.environ.get("RANK", 0))
    optimizer = torch.optim.SGD(model.parameters(), lr=settings["lr"], momentum=0.9)
    run = None
    if way == "attach":
        import dstrain

        run = dstrain.attach(model, optimizer, data)
        rank, batches = run.rank, run.batches()
    elif way == "plain":
        batches = shuffled(data, settings["batch"], settings["steps"], 0, 1)
    else:
        if way == "group":
            import dstrain

            dstrain.init_process_group()
        else:
            torch.distributed.init_process_group("gloo")
        rank, world = torch.distributed.get_rank(), torch.distributed.get_world_size()
        model = nn.parallel.DistributedDataParallel(model, gradient_as_bucket_view=True)
        batches = shuffled(data, settings["batch"], settings["steps"], rank, world)
    with open(f"{settings['out']}/{rank}", "w") as out:
        print(time.time(), 0, 0, file=out)
        for x, y in batches:
            optimizer.zero_grad()
            loss = F.cross_entropy(model(x), y)
            loss.backward()
            if run:
                run.log(loss)
            optimizer.step()
            print(time.time(), loss.item(), len(x), file=out)


if __name__ == "__main__":
    main()
