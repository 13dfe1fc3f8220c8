"""An ordinary Transformers Trainer script for tests/bench/auto. It does not import dstrain.

It trains a small Llama from scratch on the bytes of Debian's licence texts, and validates it on a
licence that it has not seen. Rank 0 prints a line of JSON for each result.

Several of PyTorch's methods can train in turn, to share the startup. Each is ended when it can no
longer be the fastest.
"""

from __future__ import annotations

import argparse
import json
import math
import os
import pathlib
import time
from typing import Any

import torch
import torch.distributed as dist
import transformers
from torch.distributed.algorithms.ddp_comm_hooks import post_localSGD_hook, powerSGD_hook
from torch.distributed.algorithms.ddp_comm_hooks.default_hooks import fp16_compress_wrapper
from torch.distributed.algorithms.model_averaging.averagers import PeriodicModelAverager

LICENCES = pathlib.Path("/usr/share/common-licenses")
TRAINING = ("GPL-3", "LGPL-2.1", "GFDL-1.3", "MPL-1.1", "MPL-2.0", "Artistic", "CC0-1.0")
VALIDATION = ("Apache-2.0",)
CONTEXT, VOCABULARY = 64, 128
EVAL_STEPS = 8
EXACT_STEPS = 2  # the fewest that the PowerSGD hook allows; its default is 1000


def examples(names: tuple[str, ...]) -> list[dict[str, torch.Tensor]]:
    """Returns a multiple of 32, so that no batch is padded, whatever the number of ranks."""
    words = [word for name in names for word in (LICENCES / name).read_text("utf-8").split()]
    tokens = torch.tensor(list(" ".join(words).encode("ascii", "ignore")))
    rows = tokens.unfold(0, CONTEXT, CONTEXT)
    return [{"input_ids": row, "labels": row} for row in rows[: len(rows) // 32 * 32]]


def bytes_sent() -> int:
    counters = pathlib.Path("/proc/net/dev").read_text().partition("eth0:")[2].split()
    return int(counters[8]) if counters else 0


class Trial(transformers.TrainerCallback):
    """Applies a method, and reports its results."""

    def __init__(self, trainer: transformers.Trainer, method: str, best_s: float) -> None:
        self.trainer = trainer
        self.method = method
        self.kind, _, number = method.partition(":")
        self.number = int(number or 0)
        self.best_s = best_s
        self.seconds = math.inf  # to the target
        self.times: list[float] = []  # of the start, and of the end of each step
        self.lost = torch.zeros(1)
        self.broadcast: dist.Work | None = None

    def report(self, **values: float) -> None:
        if self.trainer.is_world_process_zero():
            result = {"time": time.time(), "method": self.method, **values}
            print("result", json.dumps(result), flush=True)

    def on_train_begin(self, *_: Any, **__: Any) -> None:
        ddp = self.trainer.model_wrapped
        if self.kind in ("hook", "hook16"):
            state = powerSGD_hook.PowerSGDState(None, self.number, EXACT_STEPS)
            hook = powerSGD_hook.powerSGD_hook
            if self.kind == "hook16":
                state.orthogonalization_epsilon = 1e-7
                hook = fp16_compress_wrapper(hook)
            ddp.register_comm_hook(state, hook)
        if self.kind == "local":  # averages just before evaluations, which helps it
            state = post_localSGD_hook.PostLocalSGDState(None, None, 0, False)
            ddp.register_comm_hook(state, post_localSGD_hook.post_localSGD_hook)
            self.averager = PeriodicModelAverager(self.number, self.number - 1)
        dist.barrier()  # the initial broadcast belongs to the startup
        self.sent_before = bytes_sent()
        self.times.append(time.time())
        self.report()

    def on_optimizer_step(self, *_: Any, **__: Any) -> None:
        if self.kind == "local":
            self.averager.average_parameters(self.trainer.model.parameters())

    def on_step_end(self, _: Any, __: Any, control: Any, **___: Any) -> None:
        self.times.append(time.time())
        if self.broadcast:
            self.broadcast.wait()
            control.should_training_stop |= bool(self.lost)

    def least_remaining_s(self, loss: float) -> float:
        """Assumes that the hook needs no more steps from this loss than DDP did."""
        if self.kind == "local":  # its loss jumps at the next average
            return 0
        position = next((i for i, exact in enumerate(args.curve, 1) if exact <= loss), math.inf)
        steps = EVAL_STEPS * max(1, len(args.curve) - position)
        times = self.times[EXACT_STEPS:]
        return steps * (times[-1] - times[0]) / (len(times) - 1)

    def on_evaluate(self, _: Any, state: Any, control: Any, metrics: Any, **__: Any) -> None:
        if control.should_training_stop and state.global_step % EVAL_STEPS:
            return
        loss = metrics["eval_loss"]
        seconds = time.time() - self.times[0]
        least_s = seconds + self.least_remaining_s(loss)
        self.sent = bytes_sent() - self.sent_before
        self.report(step=state.global_step, loss=loss, least_s=least_s)
        if loss <= args.target:
            self.seconds = seconds
        if loss <= args.target or math.isnan(loss) or self.kind == "sample":
            control.should_training_stop = True
        elif self.best_s < math.inf:  # rank 0's decision travels during the next step
            self.lost.fill_(least_s > self.best_s)
            self.broadcast = dist.broadcast(self.lost, 0, async_op=True)

    def on_train_end(self, *_: Any, **__: Any) -> None:
        total = torch.tensor(self.sent)
        dist.all_reduce(total)
        self.report(sent=int(total) / dist.get_world_size())


def new_trainer() -> transformers.Trainer:
    transformers.set_seed(args.seed)
    config = transformers.LlamaConfig(
        vocab_size=VOCABULARY,
        hidden_size=args.width,
        intermediate_size=3 * args.width,
        num_hidden_layers=2,
        num_attention_heads=4,
        max_position_embeddings=CONTEXT,
        use_cache=False,
    )
    validation = examples(VALIDATION)
    return transformers.Trainer(
        transformers.LlamaForCausalLM(config),
        transformers.TrainingArguments(
            output_dir="out",
            seed=args.seed,
            use_cpu=True,
            ddp_backend="gloo",
            ddp_find_unused_parameters=False,
            ddp_broadcast_buffers=False,  # they are constant, and would delay post-local SGD
            ddp_bucket_cap_mb=1024,  # with gloo, the PowerSGD hook needs a single bucket
            average_tokens_across_devices=False,  # the counts are equal, and need no collective
            max_steps=args.steps,
            per_device_train_batch_size=args.batch,
            per_device_eval_batch_size=len(validation) // max(4, int(os.environ["WORLD_SIZE"])),
            learning_rate=args.lr,
            lr_scheduler_type="constant_with_warmup",
            warmup_steps=8,
            eval_strategy="steps",
            eval_steps=EVAL_STEPS,
            save_strategy="no",
            report_to="none",
            disable_tqdm=True,
        ),
        train_dataset=examples(TRAINING),
        eval_dataset=validation,
    )


def main() -> None:
    torch.set_num_threads(1)
    best_s = math.inf
    for method in args.methods:
        trainer = new_trainer()
        trial = Trial(trainer, method, best_s)
        trainer.add_callback(trial)
        trainer.train()
        best_s = min(best_s, trial.seconds)
    dist.destroy_process_group()


parser = argparse.ArgumentParser()
parser.add_argument("--width", type=int, default=128)
parser.add_argument("--steps", type=int, default=96)
parser.add_argument("--batch", type=int, default=4, help="of a rank")
parser.add_argument("--lr", type=float, default=1.5e-3)
parser.add_argument("--seed", type=int, default=1)
parser.add_argument("--target", type=float, default=-math.inf, help="stop at this validation loss")
parser.add_argument("--curve", type=float, nargs="+", default=[], help="DDP's validation losses")
parser.add_argument(
    "--methods",
    nargs="+",
    default=["plain"],
    help="plain, sample (plain, until the first evaluation), local:PERIOD, hook:RANK, hook16:RANK",
)
args = parser.parse_args()
main()
