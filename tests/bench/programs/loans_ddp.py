"""An ordinary DDP script for tests/bench/loans: loans_ddp.py STEPS

The ranks share WORK_S seconds of sleep in each step. Rank 0 saves each step, and then appends its
number to the file LEDGER.
"""

import os
import signal
import sys
import threading
import time

import torch
import torch.distributed as dist

stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
dist.init_process_group("gloo")
model = torch.nn.Linear(8, 1)
saved = {"step": 0}
if os.path.exists("checkpoint.pt"):
    saved = torch.load("checkpoint.pt")
    model.load_state_dict(saved["model"])
ddp = torch.nn.parallel.DistributedDataParallel(model)
optimizer = torch.optim.SGD(ddp.parameters(), lr=0.01)

for step in range(saved["step"] + 1, int(sys.argv[1]) + 1):
    if stopping.is_set():
        sys.exit(128 + signal.SIGTERM)
    time.sleep(float(os.environ["WORK_S"]) / dist.get_world_size())
    optimizer.zero_grad()
    ddp(torch.randn(32 // dist.get_world_size(), 8)).square().mean().backward()
    optimizer.step()
    if dist.get_rank() == 0:
        torch.save({"step": step, "model": model.state_dict()}, "checkpoint.new")
        os.replace("checkpoint.new", "checkpoint.pt")
        with open(os.environ["LEDGER"], "a", encoding="ascii") as ledger:
            print(step, file=ledger)
