"""The parts of tests/bench/auto that compare unchanged scripts with PyTorch, on lab hosts."""

from __future__ import annotations

import argparse
import concurrent.futures
import math
import os
import pathlib
import shutil
import subprocess
import sys
from collections.abc import Callable

import auto_runs
import testbed
from markdown_table import head, row
from runs import Record, dataset
from unchanged_runs import bytes_sent, dstrain, hosts, torchrun, warm_up

DDP, ALONE, AUTO = "DDP (estimate)", "torchrun, one host", "dstrain, `--auto`"
BATCH = 4  # of each host; a host that trains alone takes the batches of all
EXTRA_STEPS = 4  # a row may take this many times DDP's steps
SAME_LOSS = 0.002
SAMPLE_S = 1  # reading the page tables takes CPU time from the hosts


def stored(
    args: argparse.Namespace, key: Record, measure: Callable[[], Record], needed: bool = False
) -> Record | None:
    """Returns a run of PyTorch, which is measured only once for each directory."""
    results = auto_runs.Results(args.directory)
    if results.of(**key):
        print(f"The figures of {key['contestant']} come from an earlier run of this command.")
    elif needed or args.only != "auto":
        results.add(key, measure())
    return (results.of(**key) or [None])[-1]


def launch(
    args: argparse.Namespace, lab: testbed.Testbed, name: str, script: str, words: list[str]
) -> Record:
    if name != AUTO:
        return {"results": torchrun(lab, args.torch, script, words, alone=name == ALONE).results}
    run_dir = args.directory / f"{args.function.__name__}-auto"
    shutil.rmtree(run_dir, ignore_errors=True)
    run = dstrain(lab, args.torch, script, words, ["--auto", *args.set], keep=run_dir)
    return {"results": run.results, "decisions": auto_runs.decisions(run_dir)}


def show_decisions(run: Record) -> None:
    print(f"\nAuto's decisions: {'; '.join(run['decisions']) or 'none'}.")


class Trial:
    """One method's results in a run of the Trainer script, up to the target."""

    def __init__(self, run: Record, target: float, method: str = "plain") -> None:
        begin, *points, end = (each for each in run["results"] if each["method"] == method)
        last = next((point for point in points if point["loss"] <= target), points[-1])
        self.curve = [point["loss"] for point in points[: points.index(last) + 1]]
        self.startup_s = run["results"][0]["time"]
        self.steps = last["step"]
        self.step_s = (last["time"] - begin["time"]) / self.steps
        self.step_bytes = end["sent"] / points[-1]["step"]
        self.least_s = last["least_s"]
        self.reached = last["loss"] <= target

    def extrapolate(self, exact: Trial) -> None:
        if not abs(self.curve[0] - exact.curve[0]) <= SAME_LOSS:
            sys.exit(f"auto: DDP's loss is {self.curve[0]}, but one host's is {exact.curve[0]}")
        self.curve = exact.curve
        self.steps = exact.steps
        self.reached = True

    @property
    def seconds(self) -> float:
        return self.steps * self.step_s if self.reached else math.inf

    def show(self, name: str) -> None:
        time = f"{self.seconds:.1f}" if self.reached else f"more than {self.least_s:.0f}"
        if math.isnan(self.curve[-1]):
            time = "diverged"
        cells = [time, f"{self.startup_s:.1f}", f"{1e3 * self.step_s:.0f}", self.steps]
        row(name, *cells, f"{self.curve[-1]:.3f}", f"{self.steps * self.step_bytes / 1e6:.1f}")

    def speedups(self, other: Trial) -> list[str]:
        if not self.reached or not other.reached:
            return ["unknown" if self.reached else "never", ""]
        total = (other.startup_s + other.seconds) / (self.startup_s + self.seconds)
        return [f"{other.seconds / self.seconds:.2f}", f"{total:.2f}"]


def train(args: argparse.Namespace, name: str, words: list[str]) -> Record:
    """Runs the Trainer script on new hosts, so that dstrain has nothing cached on them."""
    batch = BATCH * args.hosts if name == ALONE else BATCH
    words = [f"--width={args.width}", f"--seed={args.seed}", f"--batch={batch}", *words]
    with hosts(args.topology, args.torch, hosts=args.hosts) as lab:
        return launch(args, lab, name, "unchanged_trainer.py", words)


def ddp(args: argparse.Namespace) -> None:
    """One host computes the same steps as DDP, so it finds the target without the slow links."""
    warm_up(args.torch, "from transformers import LlamaForCausalLM, Trainer")
    case = {key: vars(args)[key] for key in ("topology", "hosts", "width", "steps", "seed")}

    def pytorch(name: str, words: list[str]) -> Record | None:
        key = {**case, "contestant": name, "words": words}
        return stored(args, key, lambda: train(args, name, words), needed=name == ALONE)

    run = pytorch(ALONE, [f"--steps={args.steps}"])
    target = math.ceil(100 * min(Trial(run, -math.inf).curve)) / 100
    trials = {ALONE: Trial(run, target)}
    words = [f"--steps={EXTRA_STEPS * args.steps}", f"--target={target}"]
    peers = {f"post-local SGD, period {n}": f"local:{n}" for n in args.periods}
    peers |= {f"PowerSGD hook, rank {n}": f"hook:{n}" for n in args.hook_ranks}
    peers |= {f"PowerSGD hook in fp16, rank {n}": f"hook16:{n}" for n in args.fp16_ranks}
    methods = {DDP: "sample", **peers}
    flags = ["--curve", *map(str, trials[ALONE].curve), "--methods", *methods.values()]
    if run := pytorch("torchrun", words + flags):
        trials |= {name: Trial(run, target, method) for name, method in methods.items()}
        trials[DDP].extrapolate(trials[ALONE])
    if args.only != "peers":
        run = train(args, AUTO, words)
        trials[AUTO] = Trial(run, target)
    print(f"The target loss is {target:.2f}.")
    head(
        *("contestant", "training to target, s", "startup, s", "step time, ms", "steps"),
        *("last loss", "sent per host, MB"),
    )
    for name, trial in trials.items():
        trial.show(name)
    if AUTO in trials:
        best = min(filter(trials.get, peers), key=lambda name: trials[name].seconds, default=None)
        head("auto, compared with", "speedup without startup", "speedup with startup")
        for name in filter(trials.get, [DDP, best, ALONE]):
            row(name, *trials[AUTO].speedups(trials[name]))
        show_decisions(run)


def download(python: str, model: str) -> pathlib.Path:
    """Returns the model's snapshot in the Hugging Face cache."""
    code = f"""
import huggingface_hub as hub
for file in "config.json", "tokenizer.json", "tokenizer_config.json", "model.safetensors":
    path = hub.try_to_load_from_cache({model!r}, file) or hub.hf_hub_download({model!r}, file)
print(path)"""
    return pathlib.Path(subprocess.check_output([python, "-c", code], text=True).strip()).parent


def fine_tune(args: argparse.Namespace, name: str, words: list[str], **links: str) -> Record:
    peak = 0
    with hosts("pair", args.torch, **links) as lab, concurrent.futures.ThreadPoolExecutor() as pool:
        run = pool.submit(launch, args, lab, name, "unchanged_pretrained.py", words)
        while concurrent.futures.wait([run], SAMPLE_S).not_done:
            peak = max(peak, *map(lab.memory_bytes, lab.addresses))
        return {**run.result(), "peak": peak, "sent": bytes_sent(lab)}


def pretrained(args: argparse.Namespace) -> None:
    text = pathlib.Path(dataset("tinyshakespeare/input.txt"))
    snapshot = download(args.torch, args.model)
    os.environ["LAB_SHARED"] = f"{snapshot.parents[1]}:{text.parent}"
    words = [str(word) for word in (snapshot, text, args.steps, args.seed)]
    key = {"contestant": "torchrun", "words": words}
    rows = []
    if run := stored(args, key, lambda: fine_tune(args, "torchrun", words)):
        rows.append(("torchrun", "unlimited", run))
    if args.only != "peers":
        run = fine_tune(args, AUTO, words, nic=f"{args.rate}mbit")
        rows.append((AUTO, f"{args.rate} Mbit/s", run))
    print(f"`{args.model}` has {run['results'][0]['parameters']:,} parameters.")
    head(
        *("launcher", "links", "loss before", f"loss after {args.steps} steps", "step time, s"),
        *("sent per host, MB", "peak memory of a host, MB"),
    )
    for name, links, each in rows:
        before, after = each["results"]
        cells = [f"{before['loss']:.3f}", f"{after['loss']:.3f}", f"{after['step_s']:.1f}"]
        row(name, links, *cells, *(f"{each[key] / 1e6:,.0f}" for key in ("sent", "peak")))
    if args.only != "peers":
        show_decisions(run)
