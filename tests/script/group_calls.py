"""Prints the results of libraries that build on torch.distributed. With --launch it uses gloo."""
import hashlib
import os

import torch
import torch.distributed as dist
from torch import nn
from torch.nn.parallel import DistributedDataParallel as DDP

if "DSTRAIN_RANK" in os.environ and "MASTER_PORT" not in os.environ:
    import dstrain

    dstrain.init_process_group()
else:
    dist.init_process_group("gloo")
rank, world = dist.get_rank(), dist.get_world_size()
VERSION = tuple(int(part) for part in torch.__version__.split(".")[:2])


def digest(tensors):
    values = [tensor.detach().flatten().tolist() for tensor in tensors]
    return hashlib.sha256(repr(values).encode()).hexdigest()[:16]


def network(width=16):
    torch.manual_seed(0)
    return nn.Sequential(nn.Linear(8, width), nn.Tanh(), nn.Linear(width, width),
                         nn.Linear(width, 2))


def train(model, optimizer=None, steps=3):
    optimizer = optimizer or torch.optim.AdamW(model.parameters())
    torch.manual_seed(rank)
    for _ in range(steps):
        optimizer.zero_grad()
        model(torch.randn(4, 8)).square().mean().backward()
        optimizer.step()
    return digest(getattr(p, "to_local", p.detach)() for p in model.parameters())


def buckets():
    return train(DDP(network(600), bucket_cap_mb=0.5))


def unused():
    model = network()
    model.spare = nn.Identity()
    model.spare.weight = nn.Parameter(torch.ones(3))
    return train(DDP(model, find_unused_parameters=True))


def static():
    return train(DDP(network(), static_graph=True, gradient_as_bucket_view=True))


def sparse():
    model = DDP(nn.Embedding(9, 2, sparse=True))
    model(torch.tensor([rank, 5, 5])).sum().backward()
    return model.module.weight.grad.to_dense().tolist()


def uneven():
    model = DDP(network())
    with model.join(divide_by_initial_world_size=False):
        train(model, steps=2 + rank)
    return digest(model.parameters())


def hooks():
    from torch.distributed.algorithms.ddp_comm_hooks import default_hooks, powerSGD_hook
    half, low_rank = DDP(network()), DDP(network())
    half.register_comm_hook(None, lambda _, bucket: default_hooks.fp16_compress_hook(None, bucket))
    low_rank.register_comm_hook(powerSGD_hook.PowerSGDState(None, start_powerSGD_iter=2),
                                powerSGD_hook.powerSGD_hook)
    return train(half) if VERSION >= (2, 0) else "", train(low_rank, steps=4)


def zero():
    from torch.distributed.optim import ZeroRedundancyOptimizer
    model = DDP(network())
    optimizer = ZeroRedundancyOptimizer(model.parameters(), torch.optim.Adam)
    return train(model, optimizer), optimizer.consolidate_state_dict()


def autograd():
    from torch.distributed.nn import all_gather
    x = torch.tensor([1.0, rank], requires_grad=True)
    torch.cat(all_gather(x)).square().sum().backward()
    return x.grad.tolist()


def objects():
    everyone, one, mine = [None] * world, [rank], [None]
    dist.all_gather_object(everyone, "x" * rank)
    dist.broadcast_object_list(one, 1)
    dist.scatter_object_list(mine, [{i} for i in range(world)], 0)
    return everyone, one, mine


def functional():
    from torch.distributed import _functional_collectives as collectives
    x, mesh = torch.arange(4.0) + rank, dist.init_device_mesh("cpu", (1, world))
    return (collectives.all_reduce(x, "max", (mesh, 1)).tolist(),
            collectives.all_gather_tensor(x, 0, dist.group.WORLD).tolist(),
            collectives.reduce_scatter_tensor(x, "sum", 0, dist.group.WORLD).tolist())


def checkpoint():
    import torch.distributed.checkpoint as dcp
    path, loaded = f"checkpoint-{os.environ.get('MASTER_PORT')}", {f"w{rank}": torch.zeros(2)}
    dcp.save({f"w{rank}": torch.ones(2) + rank}, checkpoint_id=path)
    dcp.load(loaded, checkpoint_id=path)
    return loaded


def fsdp2():
    from torch.distributed.fsdp import fully_shard
    return train(fully_shard(network(), mesh=dist.init_device_mesh("cpu", (world,))))


OLDEST = {functional: (2, 6), checkpoint: (2, 6), fsdp2: (2, 8)}  # older versions fail with gloo
for call in (buckets, unused, static, sparse, uneven, hooks, zero, autograd, objects, *OLDEST):
    print("result", call.__name__, call() if OLDEST.get(call, ()) <= VERSION else "skipped")
dist.barrier()
