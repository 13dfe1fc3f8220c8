"""Probes of emulated random networks, judged by the plans that follow from them."""

from __future__ import annotations

import argparse
import json
import os
import statistics
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import contest

GENERATOR = Path(contest.ROOT, "tests/lab/networks.py")
REGRET = "build/tests/bench/programs/regret"
TOLERANCE = 1.1


class Outcome(NamedTuple):
    hosts: int
    sure: bool
    bsp: float  # time to a given loss, relative to the plan for the true network
    ds_sync: float
    false_segments: int
    pairs: int  # measured
    seconds: float
    megabytes: float
    load: float


def output_of(*command: object) -> str:
    return subprocess.check_output([str(word) for word in command], text=True)


def sending_sides(links: dict) -> set[frozenset[str]]:
    hosts = frozenset(links["hosts"])
    return {
        hosts - set(segment["to"]) if segment["from"] == "others" else frozenset(segment["from"])
        for segment in links["segments"]
    }


def measure(seed: int, hosts: int, folder: Path) -> Outcome:
    truth = folder / f"{seed}.json"
    saved = folder / f"{seed}-probed.json"
    truth.write_text(output_of(GENERATOR, seed, "--hosts", hosts, "--json"))
    flags = ["--emulate", truth, "--save", saved, "--json", "--quiet"]
    found = json.loads(output_of(contest.DSTRAIN, "probe", *flags))
    bsp, ds_sync = map(float, output_of(Path(contest.ROOT, REGRET), truth, saved).split())
    it = Outcome(
        hosts=len(found["hosts"]),
        sure=found["segments_complete"],
        bsp=bsp,
        ds_sync=ds_sync,
        false_segments=len(sending_sides(found) - sending_sides(json.loads(truth.read_text()))),
        pairs=sum(streams > 0 for row in found["streams"] for streams in row),
        seconds=found["spent"]["seconds"],
        megabytes=found["spent"]["bytes"] / 1e6,
        load=os.getloadavg()[0],
    )
    print(
        f"{seed:5} {it.hosts:5} {'yes' if it.sure else 'no':>4} {bsp:5.2f} {ds_sync:7.2f}"
        f" {it.false_segments:5} {it.pairs:5} {it.seconds:7.1f} {it.megabytes:5.0f}",
        flush=True,
    )
    return it


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", required=True, metavar="FIRST..LAST")
    parser.add_argument("--hosts", type=int, default=0, help="default: 3 to 24")
    parser.add_argument("--jobs", type=int, default=4, help="concurrent probes")
    parser.add_argument("--keep", metavar="FOLDER", help="keep the networks and the results")
    flags = parser.parse_args()
    first, _, last = flags.seeds.partition("..")
    seeds = range(int(first), int(last or first) + 1)
    subprocess.run(["make", "-s", "all", REGRET], cwd=contest.ROOT, check=True)

    print(" seed hosts sure   bsp ds_sync false pairs seconds    MB", flush=True)
    with tempfile.TemporaryDirectory() as scratch, ThreadPoolExecutor(flags.jobs) as pool:
        folder = Path(flags.keep or scratch)
        folder.mkdir(parents=True, exist_ok=True)
        outcomes = list(pool.map(lambda seed: measure(seed, flags.hosts, folder), seeds))

    sure = [it for it in outcomes if it.sure]
    right = sum(max(it.bsp, it.ds_sync) <= TOLERANCE for it in sure)
    print(f"sure and within 10 %: {right}; sure but worse: {len(sure) - right}", end="; ")
    print(f"unsure: {len(outcomes) - len(sure)}")
    for key in "bsp", "ds_sync", "pairs", "seconds", "megabytes", "load":
        values = [getattr(it, key) for it in outcomes]
        print(f"{key}: median {statistics.median(values):.2f}, maximum {max(values):.2f}")
    if right < len(sure) or right < 0.95 * len(outcomes):
        sys.exit(1)
