#!/usr/bin/python3
"""A small GPT-2 with random weights, in the layouts of programs that know the large one.

gpt2.py write        into the current directory: hub.safetensors as Hugging Face has GPT-2,
                     head.safetensors as its transformers save it today, nanogpt.safetensors,
                     llmc.bin and llmc-bf16.bin as llm.c does, tokens.bin, and the state that is
                     expected of one step of gradient descent, expected.pt
gpt2.py check RUN... compares the first losses and the checkpoints of runs with that
"""
import glob
import json
import struct
import sys

import torch

import modules
from safetensors import load

WORDS, PADDED, POSITIONS, CONTEXT, SAMPLES = 50, 64, 24, 16, 6
LAYERS, WIDTH, HEADS = 2, 32, 4
RATE = 10.0
MATRICES = ("c_attn.weight", "c_proj.weight", "c_fc.weight")
IN_BLOCKS = ["ln_1.weight", "ln_1.bias", "attn.c_attn.weight", "attn.c_attn.bias",
             "attn.c_proj.weight", "attn.c_proj.bias", "ln_2.weight", "ln_2.bias",
             "mlp.c_fc.weight", "mlp.c_fc.bias", "mlp.c_proj.weight", "mlp.c_proj.bias"]


def write_safetensors(name, state):
    header, data = {"__metadata__": {"format": "pt"}}, b""
    for key, tensor in state.items():
        raw = tensor.contiguous().numpy().tobytes()
        header[key] = {"dtype": "F32", "shape": list(tensor.shape),
                       "data_offsets": [len(data), len(data) + len(raw)]}
        data += raw
    text = json.dumps(header).encode()
    with open(name, "wb") as out:
        out.write(struct.pack("<Q", len(text)) + text + data)


def conv1d(state):
    return {key: value.t() if key.endswith(MATRICES) else value for key, value in state.items()}


def masks(size):
    mask = torch.ones(size, size).tril().view(1, 1, size, size)
    return {f"h.{i}.attn.bias": mask for i in range(LAYERS)}


def prefixed(prefix, state):
    return {prefix + key: value for key, value in state.items()}


def write_llmc(name, state, version):
    dtype = torch.float32 if version == 3 else torch.bfloat16
    padding = torch.zeros(PADDED - WORDS, WIDTH)
    arrays = [state["wte.weight"], padding, state["wpe.weight"]]
    arrays += [state[f"h.{i}.{key}"] for key in IN_BLOCKS for i in range(LAYERS)]
    arrays += [state["ln_f.weight"], state["ln_f.bias"]]
    header = [20240326, version, POSITIONS, WORDS, LAYERS, HEADS, WIDTH, PADDED]
    with open(name, "wb") as out:
        out.write(struct.pack("<256i", *header, *[0] * (256 - len(header))))
        for array in arrays:
            array = array.to(dtype).contiguous()
            out.write((array.view(torch.int16) if version == 5 else array).numpy().tobytes())


def write_tokens(name, tokens):
    with open(name, "wb") as out:
        out.write(struct.pack("<256i", 20240520, 1, len(tokens), *[0] * 253))
        out.write(struct.pack(f"<{len(tokens)}H", *tokens))


def expected(state, tokens):
    """The loss, and the weights after a step, for a context that is shorter than the positions."""
    model = modules.make("gpt", vocabulary=WORDS, context=POSITIONS, layers=LAYERS, width=WIDTH,
                         heads=HEADS, gelu="tanh").double()
    model.load_state_dict(state)
    x = torch.tensor(tokens[:-1]).view(SAMPLES, CONTEXT)
    y = torch.tensor(tokens[1:]).view(SAMPLES, CONTEXT)
    loss = torch.nn.functional.cross_entropy(model(x).flatten(0, 1), y.flatten())
    loss.backward()
    after = {key: value.detach() - RATE * value.grad for key, value in model.named_parameters()}
    after["wpe.weight"] = after["wpe.weight"][:CONTEXT]
    return {"loss": loss.item(), "after": after}


def write():
    torch.manual_seed(5)
    model = modules.make("gpt", vocabulary=WORDS, context=POSITIONS, layers=LAYERS, width=WIDTH,
                         heads=HEADS)
    # of bfloat16's precision, so that every file has the same
    state = {key: (torch.randn_like(value) * 0.3).bfloat16().float()
             for key, value in model.state_dict().items()}
    head = {"lm_head.weight": state["wte.weight"]}
    write_safetensors("hub.safetensors", {**conv1d(state), **masks(POSITIONS)})
    write_safetensors("head.safetensors", {**prefixed("transformer.", conv1d(state)), **head})
    write_safetensors("nanogpt.safetensors",
                      prefixed("_orig_mod.", {**prefixed("transformer.", {**state, **masks(8)}), **head}))
    write_safetensors("untied.safetensors", {**state, "lm_head.weight": state["wte.weight"] + 1})
    write_safetensors("twice.safetensors", {**state, "transformer.ln_f.bias": state["ln_f.bias"]})
    write_llmc("llmc.bin", state, 3)
    write_llmc("llmc-bf16.bin", state, 5)
    # the last words do not occur
    tokens = torch.randint(0, WORDS - 9, (SAMPLES * CONTEXT + 1,)).tolist()
    write_tokens("tokens.bin", tokens)
    torch.save(expected(state, tokens), "expected.pt")


def check(run):
    wanted = torch.load("expected.pt")
    got = load(glob.glob(f"{run}/checkpoints/step-1/model.safetensors")[0])
    with open(f"{run}/metrics.jsonl", encoding="utf-8") as lines:
        loss = json.loads(next(lines))["loss"]
    if abs(loss - wanted["loss"]) > 1e-5:
        sys.exit(f"{run}: the loss is {loss} instead of {wanted['loss']}")
    if set(got) != set(wanted["after"]):
        sys.exit(f"{run}: other tensors: {set(got) ^ set(wanted['after'])}")
    for key, value in wanted["after"].items():
        miss = (got[key].double() - value).abs().max().item()
        if miss > 2e-5:
            sys.exit(f"{run}: '{key}' differs by {miss}")


if __name__ == "__main__":
    if sys.argv[1:] == ["write"]:
        write()
    elif len(sys.argv) > 2 and sys.argv[1] == "check":
        for directory in sys.argv[2:]:
            check(directory)
    else:
        sys.exit(__doc__)
