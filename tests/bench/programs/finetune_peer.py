"""The parts of tests/bench/finetune that need Transformers and peft. Each prints one JSON value.

usage: finetune_peer.py download NAME
       finetune_peer.py random FOLDER
       finetune_peer.py train FOLDER TEXT STEPS CONTEXT RANK yes|no (recompute)
"""

from __future__ import annotations

import json
import sys
import time
from pathlib import Path

import huggingface_hub
import peft
import torch
import transformers


def download(name: str) -> dict[str, str]:
    files = ["config.json", "generation_config.json", "tokenizer*.json", "model.safetensors"]
    return {
        "folder": huggingface_hub.snapshot_download(name, allow_patterns=files),
        "versions": f"Transformers {transformers.__version__} and peft {peft.__version__}",
    }


def random(folder: str) -> int:
    """Writes a random bf16 model with the shape of Llama 3.2 1B, and returns its size."""
    config = transformers.LlamaConfig(
        vocab_size=128256, hidden_size=2048, intermediate_size=8192, num_hidden_layers=16,
        num_attention_heads=32, num_key_value_heads=8, tie_word_embeddings=True,
    )
    model = transformers.AutoModelForCausalLM.from_config(config, dtype=torch.bfloat16)
    model.save_pretrained(folder, max_shard_size="1GB")
    return model.num_parameters()


def train(
    folder: str, text: str, steps: str, context: str, rank: str, recompute: str
) -> list[float]:
    """Returns the seconds of each step. With rank 0, all weights are trained."""
    torch.set_num_threads(1)
    tokenizer = transformers.AutoTokenizer.from_pretrained(folder)
    tokens = tokenizer(Path(text).read_text(), verbose=False).input_ids
    model = transformers.AutoModelForCausalLM.from_pretrained(folder, dtype=torch.float32)
    if recompute == "yes":
        model.activation_checkpointing_enable()
    if int(rank):
        lora = peft.LoraConfig(r=int(rank), lora_alpha=2 * int(rank), target_modules="all-linear")
        model = peft.get_peft_model(model, lora)
    model.train()
    trained = [tensor for tensor in model.parameters() if tensor.requires_grad]
    optimizer = torch.optim.AdamW(trained, lr=1e-5, fused=True)
    seconds = []
    for batch in torch.tensor(tokens[: int(steps) * int(context)]).view(int(steps), 1, -1):
        began = time.monotonic()
        model(input_ids=batch, labels=batch, use_cache=False).loss.backward()
        optimizer.step()
        optimizer.zero_grad()
        seconds.append(time.monotonic() - began)
    return seconds


if __name__ == "__main__":
    transformers.logging.disable_progress_bar()
    action = {"download": download, "random": random, "train": train}[sys.argv[1]]
    print(json.dumps(action(*sys.argv[2:])))
