"""For tests/cli/unchanged.bats: DDP's first broadcast, when ranks share most weights."""

import torch
import torch.distributed as dist
from torch import nn

from dstrain import _process_group


def make(rank):
    torch.manual_seed(0)
    model = nn.Sequential(nn.Linear(512, 512), nn.Conv2d(4, 4, 3), nn.BatchNorm1d(4))
    model.to(memory_format=torch.channels_last)
    model[0].requires_grad_(False)
    model.register_buffer("empty", torch.zeros(0))
    model.register_buffer("halves", torch.ones(3, dtype=torch.bfloat16))
    model[0].bias.data[-1] += rank == 2
    model[1].weight.data[3, 1, 2, 0] += rank == 0
    model[2].num_batches_tracked += rank
    return model


dist.init_process_group("gloo")
model = make(dist.get_rank())
nn.parallel.DistributedDataParallel(model)
for name, tensor in make(0).state_dict().items():
    assert torch.equal(model.state_dict()[name], tensor), name
if dist.get_rank() == 0:
    print("bytes", _process_group.statistics()[0])
