"""The preset llama, written from the equations, with the tensor names of Transformers."""
import math
import types

import torch
from torch import nn
from torch.nn import functional as f

DEFAULTS = {"layers": 4, "width": 128, "heads": 4, "kv_heads": 0, "head_dim": 0, "mlp_width": 0,
            "tie": "yes", "bias": "none", "qk_norm": "no", "eps": 1e-5, "theta": 10000,
            "scaling": "default", "factor": 1, "original_context": 0, "beta_slow": 1,
            "beta_fast": 32}


def rotations(c, length):
    """The complex factor of each position and pair of elements."""
    pair = torch.arange(c.head_dim // 2, dtype=torch.float64)
    frequency = c.theta ** (-2 * pair / c.head_dim)
    kept, size = 0, 1  # the share of the unscaled frequency, and the magnitude
    if c.scaling == "llama3":
        turns = c.original_context * frequency / math.tau
        kept = ((turns - c.beta_slow) / (c.beta_fast - c.beta_slow)).clamp(0, 1)
    if c.scaling == "yarn":
        low, high = (c.head_dim / 2 * math.log(c.original_context / math.tau / turns, c.theta)
                     for turns in (c.beta_fast, c.beta_slow))
        low, high = max(math.floor(low), 0), min(math.ceil(high), c.head_dim - 1)
        kept, size = ((high - pair) / (high - low)).clamp(0, 1), 1 + math.log(c.factor) / 10
    frequency = kept * frequency + (1 - kept) * frequency / c.factor
    return size * torch.exp(1j * torch.arange(length)[:, None] * frequency)


def rotate(c, x):
    z = torch.complex(*x.chunk(2, dim=-1)) * rotations(c, x.shape[-2])
    return torch.cat([z.real, z.imag], dim=-1).to(x.dtype)


class Norm(nn.Module):
    def __init__(self, width, eps):
        super().__init__()
        self.weight, self.eps = nn.Parameter(torch.ones(width)), eps

    def forward(self, x):
        return x / (x.square().mean(-1, keepdim=True) + self.eps).sqrt() * self.weight


class Attention(nn.Module):
    def __init__(self, c):
        super().__init__()
        self.c = c
        self.q_proj, self.k_proj, self.v_proj = (
            nn.Linear(c.width, heads * c.head_dim, bias=c.bias != "none")
            for heads in (c.heads, c.kv_heads, c.kv_heads))
        self.o_proj = nn.Linear(c.heads * c.head_dim, c.width, bias=c.bias == "all")
        self.q_norm, self.k_norm = (
            Norm(c.head_dim, c.eps) if c.qk_norm == "yes" else nn.Identity() for _ in range(2))

    def forward(self, x):
        c, (batch, length, _) = self.c, x.shape
        # [batch][key head][query head of its group][position][element]
        q, k, v = (p(x).view(batch, length, c.kv_heads, -1, c.head_dim).permute(0, 2, 3, 1, 4)
                   for p in (self.q_proj, self.k_proj, self.v_proj))
        score = rotate(c, self.q_norm(q)) @ rotate(c, self.k_norm(k)).mT / c.head_dim ** 0.5
        future = torch.ones(length, length, dtype=torch.bool).triu(1)
        y = score.masked_fill(future, -math.inf).softmax(-1) @ v
        return self.o_proj(y.permute(0, 3, 1, 2, 4).flatten(2))


class Block(nn.Module):
    def __init__(self, c):
        super().__init__()
        self.input_layernorm = Norm(c.width, c.eps)
        self.self_attn = Attention(c)
        self.post_attention_layernorm = Norm(c.width, c.eps)
        self.mlp = nn.ModuleDict({"gate_proj": nn.Linear(c.width, c.mlp_width, bias=False),
                                  "up_proj": nn.Linear(c.width, c.mlp_width, bias=False),
                                  "down_proj": nn.Linear(c.mlp_width, c.width, bias=False)})

    def forward(self, x):
        x = x + self.self_attn(self.input_layernorm(x))
        h = self.post_attention_layernorm(x)
        return x + self.mlp.down_proj(f.silu(self.mlp.gate_proj(h)) * self.mlp.up_proj(h))


class Llama(nn.Module):
    """Takes the preset's options, without the prefix "rope."."""

    def __init__(self, **options):
        super().__init__()
        c = types.SimpleNamespace(**{**DEFAULTS, **options})
        c.kv_heads = c.kv_heads or c.heads
        c.head_dim = c.head_dim or c.width // c.heads
        c.mlp_width = c.mlp_width or 8 * math.ceil(c.width / 3)
        self.model = nn.ModuleDict({"embed_tokens": nn.Embedding(c.vocabulary, c.width),
                                    "layers": nn.Sequential(*(Block(c) for _ in range(c.layers))),
                                    "norm": Norm(c.width, c.eps)})
        self.lm_head = None if c.tie == "yes" else nn.Linear(c.width, c.vocabulary, bias=False)

    def forward(self, x):
        x = self.model.norm(self.model.layers(self.model.embed_tokens(x)))
        return f.linear(x, (self.lm_head or self.model.embed_tokens).weight)
