"""An ordinary Transformers Trainer script for tests/bench/auto. It does not import dstrain.

It trains a small Llama from scratch on the bytes of Debian's licence texts, and validates it on a
licence that it has not seen. Rank 0 prints a line of JSON for each result.
"""

from __future__ import annotations

import argparse
import json
import math
import pathlib
import time
from typing import Any

import torch
import transformers
from torch.distributed.algorithms.ddp_comm_hooks import post_localSGD_hook, powerSGD_hook
from torch.distributed.algorithms.model_averaging.averagers import PeriodicModelAverager

LICENCES = pathlib.Path("/usr/share/common-licenses")
TRAINING = ("GPL-3", "LGPL-2.1", "GFDL-1.3", "MPL-1.1", "MPL-2.0", "Artistic", "CC0-1.0")
VALIDATION = ("Apache-2.0",)
CONTEXT, VOCABULARY = 64, 128


def examples(names: tuple[str, ...]) -> list[dict[str, torch.Tensor]]:
    words = [word for name in names for word in (LICENCES / name).read_text("utf-8").split()]
    tokens = torch.tensor(list(" ".join(words).encode("ascii", "ignore")))
    return [{"input_ids": row, "labels": row} for row in tokens.unfold(0, CONTEXT, CONTEXT)]


def bigram_loss(training: list[dict[str, Any]], validation: list[dict[str, Any]]) -> float:
    """Returns the loss of predicting each byte from the previous one, for comparison."""
    seen, unseen = (torch.stack([e["labels"] for e in part]) for part in (training, validation))
    pairs = (seen[:, :-1] * VOCABULARY + seen[:, 1:]).flatten()
    counts = pairs.bincount(minlength=VOCABULARY**2).view(VOCABULARY, -1) + 0.05
    probabilities = counts / counts.sum(1, keepdim=True)
    return -float(probabilities[unseen[:, :-1], unseen[:, 1:]].log().mean())


def report(**values: float) -> None:
    if trainer.is_world_process_zero():
        print("result", json.dumps({"time": time.time(), **values}), flush=True)


class Callback(transformers.TrainerCallback):
    def on_train_begin(self, *_: Any, **__: Any) -> None:
        if args.powersgd_hook:  # by default, it would not compress the first 1000 steps
            state = powerSGD_hook.PowerSGDState(None, args.powersgd_hook, start_powerSGD_iter=2)
            trainer.model_wrapped.register_comm_hook(state, powerSGD_hook.powerSGD_hook)
        if args.post_local_sgd:  # averages just before evaluations, which helps it
            state = post_localSGD_hook.PostLocalSGDState(None, None, 0, False)
            trainer.model_wrapped.register_comm_hook(state, post_localSGD_hook.post_localSGD_hook)
            self.averager = PeriodicModelAverager(args.post_local_sgd, args.post_local_sgd - 1)
        report(
            parameters=model.num_parameters(),
            bigram=bigram_loss(trainer.train_dataset, trainer.eval_dataset),
        )

    def on_optimizer_step(self, *_: Any, **__: Any) -> None:
        if args.post_local_sgd:
            self.averager.average_parameters(model.parameters())

    def on_evaluate(self, _: Any, state: Any, control: Any, metrics: Any, **__: Any) -> None:
        report(step=state.global_step, loss=metrics["eval_loss"])
        control.should_training_stop |= metrics["eval_loss"] <= args.target


parser = argparse.ArgumentParser()
parser.add_argument("--width", type=int, default=128)
parser.add_argument("--steps", type=int, default=96)
parser.add_argument("--batch", type=int, default=4, help="of a rank")
parser.add_argument("--lr", type=float, default=1.5e-3)
parser.add_argument("--target", type=float, default=-math.inf, help="stop at this validation loss")
parser.add_argument("--powersgd-hook", type=int, metavar="RANK")
parser.add_argument("--post-local-sgd", type=int, metavar="PERIOD")
args = parser.parse_args()

torch.set_num_threads(1)
transformers.set_seed(1)
model = transformers.LlamaForCausalLM(
    transformers.LlamaConfig(
        vocab_size=VOCABULARY,
        hidden_size=args.width,
        intermediate_size=3 * args.width,
        num_hidden_layers=2,
        num_attention_heads=4,
        max_position_embeddings=CONTEXT,
        use_cache=False,
    )
)
trainer = transformers.Trainer(
    model,
    transformers.TrainingArguments(
        output_dir="out",
        use_cpu=True,
        ddp_backend="gloo",
        ddp_find_unused_parameters=False,
        ddp_bucket_cap_mb=1024,  # with gloo, the PowerSGD hook needs a single bucket
        max_steps=args.steps,
        per_device_train_batch_size=args.batch,
        per_device_eval_batch_size=64,
        learning_rate=args.lr,
        lr_scheduler_type="constant_with_warmup",
        warmup_steps=8,
        eval_strategy="steps",
        eval_steps=8,
        save_strategy="no",
        report_to="none",
        disable_tqdm=True,
    ),
    train_dataset=examples(TRAINING),
    eval_dataset=examples(VALIDATION),
    callbacks=[Callback()],
)
trainer.train()
torch.distributed.destroy_process_group()
