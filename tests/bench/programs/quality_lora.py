"""A plain DDP script that fine-tunes a small GPT with low-rank adapters.

usage: quality_lora.py base TEXT WEIGHTS
       torchrun quality_lora.py tune TEXT WEIGHTS STEPS SEED ADAPTERS
       quality_lora.py score TEXT WEIGHTS ADAPTERS
"""

import math
import sys

import numpy as np
import torch
import torch.distributed as dist
from torch import nn

CONTEXT, WIDTH, BATCH, RANK = 32, 64, 64, 8


class Adapted(nn.Linear):
    def __init__(self, inputs, outputs):
        super().__init__(inputs, outputs)
        self.lora_a = nn.Parameter(torch.randn(RANK, inputs) / math.sqrt(inputs))
        self.lora_b = nn.Parameter(torch.zeros(outputs, RANK))

    def forward(self, x):
        return nn.functional.linear(x, self.weight + self.lora_b @ self.lora_a, self.bias)


class Block(nn.Module):
    def __init__(self):
        super().__init__()
        self.norms = nn.ModuleList([nn.LayerNorm(WIDTH), nn.LayerNorm(WIDTH)])
        self.qkv, self.out = Adapted(WIDTH, 3 * WIDTH), Adapted(WIDTH, WIDTH)
        self.up, self.down = Adapted(WIDTH, 4 * WIDTH), Adapted(4 * WIDTH, WIDTH)

    def forward(self, x):
        q, k, v = self.qkv(self.norms[0](x)).view(len(x), CONTEXT, 3, 2, -1).permute(2, 0, 3, 1, 4)
        future = torch.full((CONTEXT, CONTEXT), -math.inf).triu(1)
        attention = (q @ k.transpose(2, 3) / math.sqrt(q.shape[3]) + future).softmax(3)
        x = x + self.out((attention @ v).transpose(1, 2).reshape(x.shape))
        return x + self.down(self.up(self.norms[1](x)).relu())


class Model(nn.Module):
    def __init__(self):
        super().__init__()
        self.tokens = nn.Embedding(128, WIDTH)
        self.positions = nn.Parameter(torch.randn(CONTEXT, WIDTH) / 3)
        self.blocks = nn.Sequential(Block(), Block(), nn.LayerNorm(WIDTH), Adapted(WIDTH, 128))

    def forward(self, windows):
        logits = self.blocks(self.tokens(windows[:, :-1]) + self.positions)
        return nn.functional.cross_entropy(logits.transpose(1, 2), windows[:, 1:])


def train(model, windows, steps, rate, rank=0, world=1):
    optimizer = torch.optim.AdamW([p for p in model.parameters() if p.requires_grad], rate)
    schedule = torch.optim.lr_scheduler.LambdaLR(
        optimizer, lambda step: min((step + 1) / 20, 1 - 0.9 * step / steps))
    for batch in torch.randint(len(windows), (steps, BATCH)):
        optimizer.zero_grad()
        model(windows[batch[rank::world]]).backward()
        optimizer.step()
        schedule.step()


def main():
    mode, text, weights, *rest = sys.argv[1:]
    data = torch.from_numpy(np.fromfile(text, np.uint8) % 128).long()
    windows = data[: len(data) // (CONTEXT + 1) * (CONTEXT + 1)].view(-1, CONTEXT + 1)
    torch.manual_seed(0)
    model = Model()
    for name, parameter in model.named_parameters():
        parameter.requires_grad = ("lora" in name) == (mode == "tune")
    if mode == "base":
        train(model, windows, 800, 5e-3)
        torch.save(model.state_dict(), weights)
        return
    model.load_state_dict(torch.load(weights))
    if mode == "score":
        model.load_state_dict(torch.load(rest[0]), strict=False)
        print(model(windows[:2000]).item())
        return
    dist.init_process_group("gloo")
    torch.manual_seed(int(rest[1]))
    train(nn.parallel.DistributedDataParallel(model), windows[2000:], int(rest[0]), 5e-3,
          dist.get_rank(), dist.get_world_size())
    if dist.get_rank() == 0:
        torch.save({k: v for k, v in model.state_dict().items() if "lora" in k}, rest[2])


if __name__ == "__main__":
    main()
