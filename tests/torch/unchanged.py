"""An ordinary torchrun script for tests/cli/unchanged.bats. It does not import dstrain.

It trains a transformer of several buckets to count, and prints its loss and a checksum of its
weights. The options select the features that real scripts have.
"""
import argparse
import contextlib
import hashlib
import os
import time

import torch
import torch.distributed as dist
from torch import nn
from torch.nn.parallel import DistributedDataParallel

parser = argparse.ArgumentParser()
parser.add_argument("--steps", type=int, default=16)
parser.add_argument("--width", type=int, default=32)
parser.add_argument("--accumulate", type=int, default=1)
parser.add_argument("--average", type=int, help="local SGD by hand, with this period")
parser.add_argument("--delay", type=int, help="merge the averages this many steps later")
parser.add_argument("--save")
parser.add_argument("features", nargs="*")
args = parser.parse_args()
WORDS = 16


class Model(nn.Module):
    def __init__(self):
        super().__init__()
        self.embed = nn.Embedding(WORDS, args.width, sparse="sparse" in args.features)
        self.block = nn.TransformerEncoderLayer(args.width, 2, 4 * args.width, 0, batch_first=True)
        self.mix = nn.Conv2d(2, 2, 3, padding=1).to(memory_format=torch.channels_last)
        self.norm = nn.BatchNorm1d(args.width)
        self.head = nn.Linear(args.width, WORDS)
        self.register_buffer("mask", torch.full((8, 8), torch.finfo().min).triu(1))

    def forward(self, tokens):
        x = self.block(self.embed(tokens), self.mask)
        x = x + self.mix(x.view(len(x), 2, 4, -1)).reshape(x.shape) / 10
        return self.head(self.norm(x.flatten(0, 1)))


def loss_of(model, generator):
    tokens = (torch.randint(WORDS, (4, 1), generator=generator) + torch.arange(9)) % WORDS
    return nn.functional.cross_entropy(model(tokens[:, :-1]), tokens[:, 1:].flatten())


def make_optimizers(net):
    if "sgd" in args.features:
        return [torch.optim.SGD(net.parameters(), 0.02, momentum=0.9)]
    if "two" in args.features:
        weights = list(net.parameters())
        return [torch.optim.AdamW(weights[:3], 3e-3), torch.optim.AdamW(weights[3:], 3e-3)]
    return [torch.optim.AdamW(net.parameters(), 3e-3 * (1 + rank * ("drift" in args.features)))]


def stream(net, done, pending):
    """Delayed averages by hand, for a delay below the period."""
    tensors = [tensor.data for tensor in (*net.parameters(), *net.norm.buffers())][:-1]
    if done % args.average == 0:
        for tensor in tensors:
            total = tensor.clone()
            dist.all_reduce(total)
            pending.append(total / dist.get_world_size() - tensor)
    if done % args.average == args.delay and pending:
        for tensor in tensors:
            tensor += (1 - args.delay / args.average / 2) * pending.pop(0)


def train():
    torch.manual_seed(rank)  # DDP broadcasts rank 0's weights
    net = Model()
    model = DistributedDataParallel(net, bucket_cap_mb=1)
    model.broadcast_buffers = not args.average
    if "hook" in args.features:
        from torch.distributed.algorithms.ddp_comm_hooks import default_hooks
        model.register_comm_hook(None, default_hooks.fp16_compress_hook)
    if "compile" in args.features:
        model = torch.compile(model, backend="aot_eager")
    optimizers = make_optimizers(net)
    scaler = torch.amp.GradScaler("cpu") if "scaler" in args.features else None
    generator = torch.Generator().manual_seed(rank)
    pending = []
    for step in range(args.steps + 8 * rank * ("uneven" in args.features)):
        for part in range(args.accumulate):
            local = args.average or part < args.accumulate - 1
            with model.no_sync() if local else contextlib.nullcontext():
                loss = loss_of(model, generator) / args.accumulate
                if scaler and (step, rank) == (3, 1):
                    loss = loss * 1e38
                (scaler.scale(loss) if scaler else loss).backward()
        for optimizer in optimizers:
            scaler.step(optimizer) if scaler else optimizer.step()
            optimizer.zero_grad()
        if scaler:
            scaler.update()
        if args.delay:
            stream(net, step + 1, pending)
        elif args.average and (step + 1) % args.average == 0:
            for tensor in [*net.parameters(), net.norm.running_mean, net.norm.running_var]:
                dist.all_reduce(tensor.data)
                tensor.data /= dist.get_world_size()
        if "metric" in args.features:
            dist.all_reduce(loss.detach())  # the collective of every step
        if "slow" in args.features and rank % 2:
            time.sleep(0.03)
        if "fail" in args.features and (step, rank) == (2, 1):
            raise ValueError("bad batch")
    if "second" in args.features:
        loss_of(DistributedDataParallel(Model()), generator).backward()
    net.eval()
    weights = torch.cat([weight.detach().flatten() for weight in net.parameters()])
    print(f"loss {loss_of(net, torch.Generator().manual_seed(99)).item():.4f}")
    print("weights", hashlib.sha256(weights.numpy().tobytes()).hexdigest()[:16])
    if args.save and rank == 0:
        torch.save(net.state_dict(), args.save)


rank = int(os.environ["RANK"])
dist.init_process_group("gloo")
train()
if "alone" not in args.features:
    dist.barrier()
dist.destroy_process_group()
