"""Train an MLP with PyTorch's DistributedDataParallel over gloo, one rank in each host of a lab.

usage: ddp_hosts.py SETTINGS --run-dir DIRECTORY
SETTINGS are JSON: lab, hosts, batch, epochs, lr, momentum, warmup, seed, evaluate, and hook (none, fp16, powersgd-RANK or
local-PERIOD). Like dstrain, it writes a line to metrics.jsonl for every step and evaluation, and stops on SIGINT. Time begins
when all ranks are ready. bytes_sent is what left the first rank's NIC, including headers. local-PERIOD is local SGD from the
first step, and evaluates the mean of the ranks' weights. PyTorch is loaded once, and the ranks are forks of that process.
"""
import copy
import json
import math
import os
import pathlib
import signal
import sys
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.dont_write_bytecode = True
sys.path[:0] = [str(HERE.parents[1] / "lab")]

import torch  # noqa: E402
import torch.distributed as dist  # noqa: E402
from torch.distributed.algorithms.ddp_comm_hooks import default_hooks, post_localSGD_hook, powerSGD_hook  # noqa: E402
from torch.distributed.algorithms.model_averaging import averagers  # noqa: E402
from torch.distributed.algorithms.model_averaging import utils as averaging  # noqa: E402
from torch.distributed.optim import PostLocalSGDOptimizer  # noqa: E402
from torch.nn import functional as f  # noqa: E402
from torch.nn.parallel import DistributedDataParallel  # noqa: E402

import cluster  # noqa: E402
import processes  # noqa: E402
import script_train  # noqa: E402

WHOLE = 2  # steps before PowerSGD begins: its hook wants some


def sent():
    """Bytes that have left this process's host."""
    for line in pathlib.Path("/proc/self/net/dev").read_text(encoding="ascii").splitlines():
        if line.strip().startswith("eth0:"):
            return int(line.split()[9])
    raise RuntimeError("no eth0")


def tell(kind, began, **values):
    print(json.dumps({"kind": kind, **values, "elapsed_s": time.perf_counter() - began}), flush=True)


def accuracy(model, x, y, rank, world):
    """Each rank tests its part."""
    with torch.no_grad():
        right = (model(x[rank::world]).argmax(1) == y[rank::world]).sum()
    dist.all_reduce(right)
    return right.item() / len(y)


def mean_of(network):
    """Of the ranks."""
    mean = copy.deepcopy(network)
    averaging.average_parameters(mean.parameters(), None)
    return mean


def attach(model, hook):
    if hook == "fp16":
        model.register_comm_hook(None, default_hooks.fp16_compress_hook)
    elif hook.startswith("local-"):
        state = post_localSGD_hook.PostLocalSGDState(None, None, 0, post_local_gradient_allreduce=False)
        model.register_comm_hook(state, post_localSGD_hook.post_localSGD_hook)
    elif hook != "none":
        state = powerSGD_hook.PowerSGDState(None, matrix_approximation_rank=int(hook.removeprefix("powersgd-")),
                                            start_powerSGD_iter=WHOLE, min_compression_rate=1)
        model.register_comm_hook(state, powerSGD_hook.powerSGD_hook)


def train(settings, parts, rank):
    world = len(settings["hosts"])
    (x, y), test = parts
    network = script_train.MODELS["mlp"]()
    model = DistributedDataParallel(network, gradient_as_bucket_view=True)
    attach(model, settings["hook"])
    optimizer = torch.optim.SGD(model.parameters(), lr=settings["lr"], momentum=settings["momentum"])
    apart = settings["hook"].startswith("local-")
    if apart:
        period = int(settings["hook"].removeprefix("local-"))
        optimizer = PostLocalSGDOptimizer(optimizer, averagers.PeriodicModelAverager(period))
    share, steps_per_epoch = settings["batch"] // world, len(x) // settings["batch"]
    steps = settings["epochs"] * steps_per_epoch
    dist.barrier()
    began, before = time.perf_counter(), sent()
    for step in range(steps):
        at = step % steps_per_epoch
        if at == 0:
            order = torch.randperm(len(x), generator=torch.Generator().manual_seed(settings["seed"] + step))
        index = order[at * settings["batch"]:][rank * share:][:share]
        past = (step - settings["warmup"]) / (steps - settings["warmup"])
        factor = (step + 1) / settings["warmup"] if past < 0 else (1 + math.cos(math.pi * past)) / 2
        optimizer.param_groups[0]["lr"] = settings["lr"] * factor
        optimizer.zero_grad()
        f.cross_entropy(model(x[index]), y[index]).backward()
        optimizer.step()
        now = sent()
        if rank == 0:
            tell("step", began, step=step + 1, bytes_sent=now - before)
        before = now
        if settings["evaluate"] and at + 1 == steps_per_epoch:
            right = accuracy(mean_of(network) if apart else network, *test, rank, world)
            if rank == 0:
                tell("eval", began, step=step + 1, accuracy=right)
            before = sent()


def be_rank(settings, lab, parts, rank, meeting):
    processes.setns(open(cluster.NETNS / lab.netns(settings["hosts"][rank]), encoding="ascii"))
    os.environ["GLOO_SOCKET_IFNAME"] = "eth0"
    torch.manual_seed(settings["seed"])
    dist.init_process_group("gloo", init_method=f"file://{meeting}", rank=rank, world_size=len(settings["hosts"]))
    train(settings, parts, rank)
    dist.barrier()


def main():
    settings, run_dir = json.loads(sys.argv[1]), pathlib.Path(sys.argv[3])
    signal.signal(signal.SIGINT, lambda *_: sys.exit(130))  # a background job starts with it ignored
    run_dir.mkdir()
    sys.stdout = open(run_dir / "metrics.jsonl", "w", encoding="ascii")
    torch.set_num_threads(1)
    torch.optim.SGD([torch.zeros(1)], 1)  # imports more modules, once for all ranks
    lab = cluster.Cluster(settings["lab"]).load()
    parts = [script_train.load(part).tensors for part in ("train", "t10k")]
    ranks = set()
    for rank in range(len(settings["hosts"])):
        if not (pid := os.fork()):
            be_rank(settings, lab, parts, rank, run_dir / "meeting")
            os._exit(0)
        ranks.add(pid)
    try:
        while ranks:
            pid, status = os.wait()
            ranks.remove(pid)
            if status:
                sys.exit("a rank failed")
    finally:
        for pid in ranks:
            os.kill(pid, signal.SIGKILL)


if __name__ == "__main__":
    main()
