"""The peak resident memory of the largest rank, compared with the prediction of `dstrain check`.

A GPT with 25 million parameters trains with AdamW for a few steps, and writes its last checkpoint.
Strategies that cannot train it get an MLP or a linear model.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import summaries
from markdown_table import head, row
from runs import DSTRAIN

GPT = """\
data: {format: text, train: text.txt, test_share: 0.02, context: 4}
model: {preset: gpt, layers: 8, width: 512, heads: 8}
train: {steps: 4, batch: 6, optimizer: {name: adamw, lr: 1e-4}}
"""
MLP = """\
data: {format: synthetic, features: 2048, classes: 4, samples: 24, test_samples: 6}
model: {preset: mlp, hidden: [4096, 4096]}
train: {steps: 4, batch: 6, optimizer: {name: adamw, lr: 1e-4}}
"""
LINEAR = """\
data: {format: libsvm, train: rows.txt}
model: softmax
train: {steps: 2}
"""
COLUMNS = 400_000

ROUNDS = ("local_sgd", "diloco", "sparseloco", "fedavg", "fedprox", "scaffold", "fedchain")
OTHERS = ("bsp", "ds_sync", "robust", "asp", "ssp", "bsp_ps", "kardam", "dpsgd", "sgp", "choco",
          "push_sum_compressed", "adpsgd", "agp", "prague", "dsgd_aau", "coded_reduce", "auto")
SOLVERS = ("auq_admm", "gadmm", "mspd", "drs", "ds_lsr1")
SCHEMES = ("bf16", "int8", "topk", "dgc", "onebit", "powersgd")

Case = tuple[str, int, str]  # the recipe, the number of ranks, and the settings


def cases() -> list[Case]:
    methods = [
        *((GPT, f"sync.strategy={name}") for name in OTHERS),
        *((GPT, f"sync.strategy={name} sync.period=2") for name in ROUNDS),
        (GPT, "sync.strategy=diloco sync.period=2 sync.fragments=2"),
        (GPT, "sync.strategy=diloco sync.period=2 compress.scheme=int8"),
        (GPT, "sync.strategy=ds_sync compress.scheme=int8"),
        (GPT, "sync.strategy=asp compress.scheme=int8"),
        (GPT, "sync.strategy=robust sync.rule=krum"),
        *((GPT, f"compress.scheme={name}") for name in SCHEMES),
        *((MLP, f"sync.strategy={name} sync.period=2") for name in ("fedgen", "ist")),
        *((LINEAR, f"sync.strategy={name}") for name in SOLVERS),
    ]
    return [
        *((recipe, 3, settings) for recipe, settings in methods),
        (GPT, 2, "checkpoint.every=2"),
        (GPT, 2, "sync.strategy=diloco sync.period=2 checkpoint.every=2"),
        (GPT, 4, "parallel.stages=4"),
        (GPT, 4, "parallel.shard=optimizer"),
        (GPT, 2, "parallel.tensor=2"),
    ]


def worker_peak(parent: int) -> int:
    """Returns the largest peak of the parent's children so far, in bytes."""
    peaks = [0]
    try:
        for child in Path(f"/proc/{parent}/task/{parent}/children").read_text().split():
            status = Path(f"/proc/{child}/status").read_text()
            peaks += map(int, re.findall(r"VmHWM:\s*(\d+)", status))
    except OSError:
        pass
    return max(peaks) * 1024


def measure(flags: list[str]) -> int:
    peak = 0
    with subprocess.Popen([DSTRAIN, "run", *flags, "--run-dir", "run", "-q"],
                          stdout=subprocess.DEVNULL) as run:
        while run.poll() is None:
            peak = max(peak, worker_peak(run.pid))
            time.sleep(0.01)
    if run.returncode:
        sys.exit(f"parallel: dstrain failed with status {run.returncode}")
    shutil.rmtree("run")
    return peak


def compare(recipe: str, ranks: int, settings: str) -> None:
    """A checkpoint during training adds its copy, as an idle machine has room for it."""
    Path("recipe.yaml").write_text(recipe)
    flags = ["recipe.yaml", "--hosts", f"local:{ranks}", "--set", "train.threads=1",
             *(word for setting in settings.split() for word in ("--set", setting))]
    model = json.loads(subprocess.check_output([DSTRAIN, "check", *flags, "--json"]))["model"]
    predicted = model["memory"]["all"]
    if "checkpoint.every" in settings:
        predicted += model["memory"]["checkpoint"]
    measured = measure(flags)
    row(f"`{settings}`", str(ranks), f"{predicted / model['parameters']:.1f}",
        f"{measured / model['parameters']:.1f}", f"{100 * (predicted / measured - 1):+.0f} %")
    sys.stdout.flush()


@summaries.summarised(summaries.memory)
def report(args: argparse.Namespace) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        Path("text.txt").write_text("the quick brown fox jumps over the lazy dog. " * 20)
        Path("rows.txt").write_text(
            "".join(f"{i % 10} {i + 1}:1 {COLUMNS}:0.5\n" for i in range(30)))
        head("settings", "ranks", "predicted, bytes per parameter", "measured", "error")
        for recipe, ranks, settings in cases():
            if re.search(args.match, settings) and args.ranks in (None, ranks):
                compare(recipe.replace("layers: 8", f"layers: {args.layers}"), ranks, settings)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--match", default="", help="run only settings that match this expression")
    parser.add_argument("--ranks", type=int, help="run only cases with this number of ranks")
    parser.add_argument("--layers", type=int, default=8, help="blocks of the GPT")
    args = parser.parse_args()
    report(args)
