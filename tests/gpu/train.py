"""An ordinary torchrun script for tests/gpu/scripts. It does not import dstrain.

The ranks divide the same batches, so any number of them computes the same weights. Each saves its
results in the folder `out`.
"""

from __future__ import annotations

import argparse
import os
from collections.abc import Callable
from typing import Any

import torch
import torch.distributed as dist
from torch import nn
from torch.nn.parallel import DistributedDataParallel

BATCH, INPUTS, WIDTH, CLASSES = 48, 64, 512, 8
WARM_UP = 11  # DDP needs this many steps before a capture
OVERFLOW = 3  # with a loss scaler, the last rank's gradient overflows in this step

parser = argparse.ArgumentParser()
parser.add_argument("out")
parser.add_argument("--steps", type=int, required=True)
parser.add_argument("--backend", required=True)
parser.add_argument("--gpu-ranks", type=int, required=True, help="later ranks use the CPU")
parser.add_argument("--form", choices=["ddp", "counted", "amp", "fsdp", "graph"], required=True)
args = parser.parse_args()
rank, world = int(os.environ["RANK"]), int(os.environ["WORLD_SIZE"])
on_gpu = rank < args.gpu_ranks
device = torch.device("cuda", rank % torch.cuda.device_count()) if on_gpu else torch.device("cpu")


def join() -> None:
    if on_gpu:
        torch.cuda.set_device(device)
    backend = args.backend if on_gpu else "gloo"
    binds = backend == "nccl" and torch.__version__ >= "2.3"
    if args.form == "graph":  # NCCL's watchdog must not query the captured events
        os.environ["TORCH_NCCL_ASYNC_ERROR_HANDLING"] = "0"
        os.environ["NCCL_ASYNC_ERROR_HANDLING"] = "0"
    dist.init_process_group(backend, **({"device_id": device} if binds else {}))
    ones = torch.ones(100_000, device=device)
    dist.all_reduce(ones, group=dist.new_group(list(range(world))))
    assert ones.eq(world).all(), "a subgroup's all_reduce returned a wrong sum"


def wrap(net: nn.Sequential) -> nn.Module:
    if args.form != "fsdp":
        return DistributedDataParallel(net, bucket_cap_mb=1)
    from torch.distributed.device_mesh import init_device_mesh
    from torch.distributed.fsdp import fully_shard

    mesh = init_device_mesh(device.type, (world,))
    for module in *net[::2], net:
        fully_shard(module, mesh=mesh)
    return net


def captured(step: Callable[[], None]) -> Callable[[], None]:
    """Returns a function that replays the step."""
    graph = torch.cuda.CUDAGraph()
    with torch.cuda.graph(graph, stream=torch.cuda.current_stream()):
        step()
    return graph.replay


def count_copies(name: str, copied: list[int]) -> None:
    """Makes a method of tensors record the bytes that leave the GPU."""
    original = getattr(torch.Tensor, name)

    def counted(tensor: torch.Tensor, *arguments: Any, **options: Any) -> torch.Tensor:
        result = original(tensor, *arguments, **options)
        source = arguments[0] if name == "copy_" else tensor
        if source.is_cuda and not result.is_cuda:
            copied.append(result.numel() * result.element_size())
        return result

    setattr(torch.Tensor, name, counted)


def weights_of(net: nn.Module) -> torch.Tensor:
    whole = [getattr(weight, "full_tensor", weight.detach)() for weight in net.parameters()]
    return torch.cat([weight.detach().flatten().cpu() for weight in whole])


def train() -> dict[str, Any]:
    torch.manual_seed(0)
    inputs = torch.randn(args.steps, BATCH, INPUTS)
    labels = inputs[..., :CLASSES].argmax(-1).to(device)
    inputs = inputs.to(device)
    net = nn.Sequential(nn.Linear(INPUTS, WIDTH), nn.Tanh(), nn.Linear(WIDTH, WIDTH), nn.Tanh(),
                        nn.Linear(WIDTH, WIDTH), nn.Tanh(), nn.Linear(WIDTH, CLASSES)).to(device)
    initial = weights_of(net)
    model = wrap(net)
    optimizer = torch.optim.SGD(model.parameters(), 0.1, momentum=0.5)
    x, y = inputs[0, rank::world].clone(), labels[0, rank::world].clone()

    def step() -> None:
        optimizer.zero_grad(set_to_none=True)
        nn.functional.cross_entropy(model(x), y).backward()
        optimizer.step()

    def scaled_step() -> None:
        optimizer.zero_grad(set_to_none=True)
        with torch.autocast(device.type):
            loss = nn.functional.cross_entropy(model(x), y)
        scaler.scale(loss * (1e38 if (i, rank) == (OVERFLOW, world - 1) else 1)).backward()
        scaler.step(optimizer)
        scaler.update()

    scaler = torch.amp.GradScaler(device.type, 1024) if args.form == "amp" else None
    run = scaled_step if scaler else step
    copied: list[int] = []  # in the latest step
    for name in ("copy_", "to", "cpu") if args.form == "counted" else ():
        count_copies(name, copied)
    for i in range(args.steps):
        x.copy_(inputs[i, rank::world])
        y.copy_(labels[i, rank::world])
        if args.form == "graph" and i == WARM_UP:
            run = captured(step)
        copied.clear()
        run()
    share = sum(copied) / (4 * len(initial))
    net.eval()
    with torch.no_grad():
        loss = nn.functional.cross_entropy(net(inputs.flatten(0, 1)), labels.flatten())
    return {"update": weights_of(net) - initial, "loss": loss.item(), "copied": share,
            "scale": scaler.get_scale() if scaler else 1}


join()
if args.form == "graph":  # DDP must be built and warmed up on another stream
    torch.cuda.set_stream(torch.cuda.Stream())
torch.save(train(), os.path.join(args.out, f"{rank}.pt"))
dist.barrier()
dist.destroy_process_group()
