"""One of two stages of distilgpt2 under torch.distributed.pipelining, for parallel_stages.py.

Stage 0 has the embedding and all blocks, and stage 1 the head. Tied weights exist on both, which
then sum their gradients. The weights and tokens are random. Prints the step times as JSON.

usage: stages_peer.py RANK SETTINGS
"""

from __future__ import annotations

import json
import os
import sys
import time
from typing import Any

os.environ.update(OMP_NUM_THREADS="1", GLOO_SOCKET_IFNAME="eth0", CUDA_VISIBLE_DEVICES="")

import torch
import torch.distributed as dist
import transformers
from torch.distributed.pipelining import PipelineStage, Schedule1F1B


class Body(torch.nn.Module):
    def __init__(self, transformer: torch.nn.Module) -> None:
        super().__init__()
        self.transformer = transformer

    def forward(self, tokens: torch.Tensor) -> torch.Tensor:
        return self.transformer(input_ids=tokens, use_cache=False).last_hidden_state


def token_loss(logits: torch.Tensor, targets: torch.Tensor) -> torch.Tensor:
    return torch.nn.functional.cross_entropy(logits.flatten(0, 1), targets.flatten())


def train(rank: int, settings: dict[str, Any]) -> list[float]:
    torch.manual_seed(0)
    model = transformers.GPT2LMHeadModel(
        transformers.GPT2Config(n_layer=6, attn_pdrop=0.0, embd_pdrop=0.0, resid_pdrop=0.0))
    part = (model.lm_head if rank else Body(model.transformer)).train()
    stage = PipelineStage(part, rank, 2, torch.device("cpu"))
    schedule = Schedule1F1B(stage, settings["micro_batches"], loss_fn=token_loss)
    optimizer = torch.optim.AdamW(part.parameters(), lr=1e-5, fused=True)
    shape = settings["steps"], settings["micro_batches"], settings["context"] + 1
    seconds = []
    for batch in torch.randint(model.config.vocab_size, shape):
        began = time.monotonic()
        if rank == 0:
            schedule.step(batch[:, :-1].contiguous())
        else:
            schedule.step(target=batch[:, 1:].contiguous(), return_outputs=False)
        if settings["tied"]:
            dist.all_reduce(model.lm_head.weight.grad)
        optimizer.step()
        optimizer.zero_grad()
        seconds.append(time.monotonic() - began)
    return seconds


def main() -> None:
    rank, settings = int(sys.argv[1]), json.loads(sys.argv[2])
    torch.set_num_threads(1)
    dist.init_process_group("gloo", f"tcp://{settings['address']}:29500", rank=rank, world_size=2)
    print(json.dumps(train(rank, settings)))
    dist.barrier()
    dist.destroy_process_group()


if __name__ == "__main__":
    main()
