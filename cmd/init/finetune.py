"""Fine-tunes a language model with LoRA and TRL, on conversations, preference pairs or text.

It takes the options of TRL's SFTConfig, or those of DPOConfig for preference pairs.
"""

from __future__ import annotations

import json
import os
import sys
from pathlib import Path
from typing import Any

import torch
import trl
from datasets import Dataset
from peft import LoraConfig
from transformers import AutoTokenizer, HfArgumentParser
from transformers.trainer_utils import get_last_checkpoint

Record = dict[str, Any]
warnings: set[str] = set()


def read(path: str) -> list[Record]:
    with open(path, encoding="utf-8") as file:
        return [json.loads(line) for line in file]


def verified(row: Record) -> Record:
    """Checks that the template renders the answer, and returns the row in TRL's layout."""
    if not tokenizer.chat_template:
        sys.exit("the model has no chat template; put one in chat_template.jinja")
    answer = row["chosen" if is_pairs else "completion"]
    row = {"tools": None, "chat_template_kwargs": {}, **row}
    for message in row["prompt"] + answer:
        message.setdefault("content", "")
    arguments = {"tools": row["tools"], "tokenize": False, **row["chat_template_kwargs"]}
    text = tokenizer.apply_chat_template(row["prompt"] + answer, **arguments)
    bare = [{**message, "tool_calls": []} for message in answer]
    if answer[-1].get("tool_calls") and text == tokenizer.apply_chat_template(
        row["prompt"] + bare, **arguments
    ):
        sys.exit("the chat template omits tool calls; put another one in chat_template.jinja")
    for key in ("content", "reasoning_content"):
        if not all(line.strip() in text for line in answer[-1].get(key, "").splitlines()):
            warnings.add(f"the chat template omits or changes the '{key}' of answers")
    if any(tool.get("function", tool)["name"] not in text for tool in row["tools"] or []):
        warnings.add("the chat template omits the definitions in 'tools'")
    if tokenizer.eos_token not in text[-80:]:
        warnings.add(f"answers do not end with {tokenizer.eos_token}, so the model may not stop")
    return {**row, "tools": json.dumps(row["tools"])}


def dataset(records: list[Record]) -> Dataset:
    """Makes each answer a sample of its own, so that only answers are trained on."""
    rows = []
    for record in records:
        messages = record.pop("messages", [])
        plain = "completion" in record and tokenizer.chat_template
        if plain and not any(token in record["prompt"] for token in tokenizer.all_special_tokens):
            messages = [
                {"role": "user", "content": record.pop("prompt")},
                {"role": "assistant", "content": record.pop("completion")},
            ]
        if not messages:
            rows.append(verified(record) if is_pairs else record)
        for i, message in enumerate(messages):
            if i and message["role"] == "assistant" and message.get("weight") != 0:
                rows.append(verified({**record, "prompt": messages[:i], "completion": [message]}))
    return Dataset.from_list(rows, on_mixed_types="use_json")


train, test = read("train.jsonl"), read("test.jsonl")
is_pairs = "chosen" in train[0]
gpu = torch.cuda.is_available()
bf16 = gpu and torch.cuda.is_bf16_supported(including_emulation=False)
parser = HfArgumentParser(trl.DPOConfig if is_pairs else trl.SFTConfig)
parser.add_argument("--model", required=True)
parser.add_argument("--rank", type=int, default=16, help="of the adapters")
parser.add_argument("--batch", type=int, default=16, help="samples per step, on all ranks together")
parser.set_defaults(output_dir="adapter", use_cpu=not gpu, bf16=bf16)
parser.set_defaults(ddp_find_unused_parameters=False)
parser.set_defaults(per_device_train_batch_size=1, per_device_eval_batch_size=1, disable_tqdm=True)
parser.set_defaults(gradient_accumulation_steps=0)  # 0: as many as --batch needs
if test:
    parser.set_defaults(eval_strategy="steps", eval_steps=0.2, eval_on_start=True)
config, options = parser.parse_args_into_dataclasses()
per_pass = config.per_device_train_batch_size * config.world_size
if not config.gradient_accumulation_steps:
    config.gradient_accumulation_steps = max(round(options.batch / per_pass), 1)
config.eval_on_start &= config.eval_strategy != "no"
saved = get_last_checkpoint(config.output_dir) if os.path.isdir(config.output_dir) else None
restarted = int(os.environ.get("TORCHELASTIC_RESTART_COUNT", 0)) > 0
if saved and not restarted and not config.resume_from_checkpoint:
    sys.exit(f"'{saved}' is from an earlier run; remove it, or pass another --output_dir")

tokenizer = AutoTokenizer.from_pretrained(options.model)
if os.path.exists("chat_template.jinja"):
    tokenizer.chat_template = Path("chat_template.jinja").read_text(encoding="utf-8")
lora = LoraConfig(
    r=options.rank, lora_alpha=2 * options.rank, target_modules="all-linear", task_type="CAUSAL_LM"
)
samples = dataset(train)
trainer = (trl.DPOTrainer if is_pairs else trl.SFTTrainer)(
    options.model,
    args=config,
    train_dataset=samples,
    eval_dataset=dataset(test) if test else None,
    processing_class=tokenizer,
    peft_config=lora,
)
if trainer.is_world_process_zero():
    kept = trainer.train_dataset
    tokens = [r["prompt_ids"] + r["chosen_ids"] if is_pairs else r["input_ids"] for r in kept]
    long = len(samples) - sum(len(ids) < config.max_length for ids in tokens)
    if long and not getattr(config, "packing", False):
        warnings.add(f"{long} of {len(samples)} samples are cut or skipped; raise --max_length")
    print(f"first sample:\n{tokenizer.decode(tokens[0])}")
    print("".join(f"warning: {text}\n" for text in sorted(warnings)), flush=True)
trainer.train(resume_from_checkpoint=config.resume_from_checkpoint or saved)
trainer.save_model()
