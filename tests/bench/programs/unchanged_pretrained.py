"""An ordinary DDP script for tests/bench/auto, which fine-tunes all weights of a language model.

usage: unchanged_pretrained.py MODEL TEXT STEPS SEED

Rank 0 prints a line of JSON with the validation loss before training, and another after it.
"""

from __future__ import annotations

import json
import pathlib
import sys
import time

import torch
import torch.distributed as dist
import transformers
from torch.nn.parallel import DistributedDataParallel

CONTEXT, BATCH = 64, 2  # of a rank
VALIDATION_ROWS = 32


def rows_of(text: str) -> torch.Tensor:
    """Returns this rank's share, in random order."""
    rows = torch.tensor(tokenizer(text, verbose=False).input_ids).unfold(0, CONTEXT, CONTEXT)
    return rows[torch.randperm(len(rows))][dist.get_rank() :: dist.get_world_size()]


@torch.no_grad()
def evaluate(**values: float) -> None:
    model.eval()
    loss = torch.stack([model(rows, labels=rows).loss for rows in validation.split(BATCH)]).mean()
    model.train()
    dist.all_reduce(loss)
    if dist.get_rank() == 0:
        result = {"time": time.time(), "loss": float(loss) / dist.get_world_size(), **values}
        print("result", json.dumps(result), flush=True)


name, path = sys.argv[1:3]
steps, seed = map(int, sys.argv[3:])
torch.set_num_threads(1)
dist.init_process_group("gloo")
torch.manual_seed(seed)
tokenizer = transformers.AutoTokenizer.from_pretrained(name)
corpus = pathlib.Path(path).read_text("utf-8")
training = rows_of(corpus[:300_000])
validation = rows_of(corpus[-100_000:])[: VALIDATION_ROWS // dist.get_world_size()]
module = transformers.AutoModelForCausalLM.from_pretrained(name, use_cache=False)
model = DistributedDataParallel(module)
optimizer = torch.optim.AdamW(model.parameters(), lr=1e-4, fused=True)
schedule = transformers.get_linear_schedule_with_warmup(optimizer, steps // 10, steps)
evaluate(parameters=module.num_parameters())
torch.manual_seed(seed + dist.get_rank())  # for dropout
batches = training.split(BATCH)
start = time.time()
for step in range(steps):
    batch = batches[step % len(batches)]
    model(batch, labels=batch).loss.backward()
    torch.nn.utils.clip_grad_norm_(model.parameters(), 1)
    optimizer.step()
    schedule.step()
    optimizer.zero_grad()
evaluate(step_s=(time.time() - start) / steps)
dist.destroy_process_group()
