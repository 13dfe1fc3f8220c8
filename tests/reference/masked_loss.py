#!/usr/bin/python3
"""Helps tests/cli/model/masked_loss.bats: writes prompts and completions, and repeats runs in
PyTorch.

The numbers of targets of the samples are distinct powers of two, so the number of targets of a step
tells which samples it had.
"""

import json
import math
import struct
import sys
from pathlib import Path

import numpy as np
from personal import load

END, WORDS, WIDTH, HIDDEN, LR = 256, 260, 8, 12, 0.5
BLOCK = "model.layers.0."
LLAMA = {
    "model.embed_tokens.weight": (WORDS, WIDTH),
    BLOCK + "input_layernorm.weight": (WIDTH,),
    **{f"{BLOCK}self_attn.{x}_proj.weight": (WIDTH, WIDTH) for x in "qkvo"},
    BLOCK + "post_attention_layernorm.weight": (WIDTH,),
    BLOCK + "mlp.gate_proj.weight": (HIDDEN, WIDTH),
    BLOCK + "mlp.up_proj.weight": (HIDDEN, WIDTH),
    BLOCK + "mlp.down_proj.weight": (WIDTH, HIDDEN),
    "model.norm.weight": (WIDTH,),
}
MODELS = {
    "tied": LLAMA,
    "untied": LLAMA | {"lm_head.weight": (WORDS, WIDTH)},
    "bigram": {"in.weight": (END + 1, WIDTH), "out.weight": (END + 1, WIDTH)},
}
rng = np.random.default_rng(37)


def sample(prompt, targets):
    return tuple("".join(rng.choice(list("abc"), n)) for n in (prompt, targets - 1))


TRAIN = {2 << i: sample(prompt, 2 << i) for i, prompt in enumerate([90, 1, 33, 7, 60, 2, 11])}
TEST = [sample(5, 40), sample(70, 3), sample(1, 9)]


def write_weights(path, shapes):
    header, data = {}, b""
    for name, shape in shapes.items():
        value = rng.normal(len(shape) == 1, 0.3, shape).astype("<f4").tobytes()
        ends = [len(data), len(data) + len(value)]
        header[name] = {"dtype": "F32", "shape": shape, "data_offsets": ends}
        data += value
    text = json.dumps(header).encode()
    Path(path).write_bytes(struct.pack("<Q", len(text)) + text + data)


def write():
    """Each byte is a token, whose number is its value."""
    hidden = [*range(33), *range(127, 161), 173]
    vocab = {chr(256 + hidden.index(b) if b in hidden else b): b for b in range(256)}
    tokenizer = {
        "added_tokens": [{"id": END, "content": "<|endoftext|>", "special": True}],
        "pre_tokenizer": {"type": "ByteLevel", "add_prefix_space": False},
        "model": {"type": "BPE", "vocab": vocab, "merges": []},
    }
    Path("tokenizer.json").write_text(json.dumps(tokenizer))
    Path("tokenizer_config.json").write_text('{"eos_token": "<|endoftext|>"}')
    for path, samples in ("train.jsonl", TRAIN.values()), ("test.jsonl", TEST):
        lines = [json.dumps({"prompt": p, "completion": c}) + "\n" for p, c in samples]
        Path(path).write_text("".join(lines))
    for name, shapes in MODELS.items():
        write_weights(f"{name}.safetensors", shapes)


def logits(w, tokens):
    """Llama with one block and one head, or a bigram model."""
    if "in.weight" in w:
        return w["in.weight"][tokens] @ w["out.weight"].T

    def norm(x, name):
        return x * (x.square().mean(1, keepdim=True) + 1e-5).rsqrt() * w[name + ".weight"]

    def project(x, name):
        return x @ w[f"{BLOCK}{name}_proj.weight"].T

    def rotate(x):
        angle = torch.outer(torch.arange(len(x)), 1e4 ** (-torch.arange(0, WIDTH, 2) / WIDTH))
        a, b = x.chunk(2, 1)
        return torch.cat([a * angle.cos() - b * angle.sin(), b * angle.cos() + a * angle.sin()], 1)

    x = w["model.embed_tokens.weight"][tokens]
    q, k, v = (project(norm(x, BLOCK + "input_layernorm"), f"self_attn.{c}") for c in "qkv")
    mask = torch.full((len(x), len(x)), -math.inf).triu(1)
    x = x + project((rotate(q) @ rotate(k).T / WIDTH**0.5 + mask).softmax(1) @ v, "self_attn.o")
    h = norm(x, BLOCK + "post_attention_layernorm")
    x = x + project(F.silu(project(h, "mlp.gate")) * project(h, "mlp.up"), "mlp.down")
    return norm(x, "model.norm") @ w.get("lm_head.weight", w["model.embed_tokens.weight"]).T


def score(w, samples):
    """Returns the mean loss and the accuracy over all targets."""
    z = torch.cat([logits(w, list((p + c).encode())) for p, c in samples])
    y = torch.tensor([t for p, c in samples for t in [-1] * (len(p) - 1) + [*c.encode(), END]])
    return F.cross_entropy(z, y, ignore_index=-1), (z.argmax(1) == y)[y >= 0].double().mean().item()


def close(found, expected, what):
    assert math.isclose(found, expected, rel_tol=1e-4), (what, found, expected)


def check(run):
    """The name of a run starts with that of its model."""
    start = load(run.split("-")[0] + ".safetensors")
    w = {name: torch.tensor(x, dtype=torch.double, requires_grad=True) for name, x in start.items()}
    optimizer = torch.optim.SGD(w.values(), LR)
    rows = [json.loads(line) for line in Path(run, "metrics.jsonl").read_text().splitlines()]
    steps = [row for row in rows if row["kind"] == "step"]
    assert len(steps) == 4, run
    for before, row in zip([{}, *steps], steps):
        earlier = before["epoch_targets"] if before.get("epoch") == row["epoch"] else 0
        batch = [s for count, s in TRAIN.items() if count & (row["epoch_targets"] - earlier)]
        optimizer.zero_grad()
        loss = score(w, batch)[0]
        loss.backward()
        optimizer.step()
        close(row["loss"], loss.item(), (run, row))
        close(row["samples_per_s"] * row["step_s"], len(batch), (run, row))
        close(row["tokens_per_s"] * row["step_s"], sum(len(p + c) for p, c in batch), (run, row))
    for name, found in load(f"{run}/checkpoints/step-4/model.safetensors").items():
        expected = w[name].detach().numpy()
        error = np.linalg.norm(found - expected) / np.linalg.norm(expected - start[name])
        assert error < 1e-3, (run, name, error)
    loss, accuracy = score(w, TEST)
    result = json.loads(Path(run, "result.json").read_text())
    evaluated = [json.loads(path.read_text()) for path in Path().glob(f"{run}.json")]
    close(result["perplexity"], loss.exp().item(), run)
    for scores in [row for row in rows if row["kind"] == "eval"][-1], result["model"], *evaluated:
        close(scores["loss"], loss.item(), (run, scores))
        close(scores["perplexity"], loss.exp().item(), (run, scores))
        close(scores["accuracy"], accuracy, (run, scores))


if sys.argv[1] == "write":
    write()
else:
    import torch
    import torch.nn.functional as F

    for directory in sys.argv[2:]:
        check(directory)
