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
import markdown_table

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
        file=sys.stderr,
    )
    return it


def summarise(outcomes: list[Outcome]) -> None:
    sure = [it for it in outcomes if it.sure]
    right = sum(max(it.bsp, it.ds_sync) <= TOLERANCE for it in sure)
    counts = {
        "networks": len(outcomes),
        "complete, within 10 %": right,
        "complete, but worse": len(sure) - right,
        "incomplete": len(outcomes) - len(sure),
        "complete, with a false segment": sum(it.false_segments > 0 for it in sure),
    }
    markdown_table.head(*counts)
    markdown_table.row(*counts.values())
    markdown_table.head("all probes", "minimum", "median", "maximum")
    for title, key, digits in [
        ("`bsp`, relative time", "bsp", 2),
        ("`ds_sync`, relative time", "ds_sync", 2),
        ("ordered pairs measured", "pairs", 0),
        ("probe time, s", "seconds", 0),
        ("sent, MB", "megabytes", 0),
        ("load of the machine", "load", 0),
    ]:
        values = [getattr(it, key) for it in outcomes]
        figures = min(values), statistics.median(values), max(values)
        markdown_table.row(title, *(f"{figure:,.{digits}f}" for figure in figures))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", required=True, metavar="FIRST..LAST")
    parser.add_argument("--hosts", type=int, default=0, help="default: 3 to 24")
    parser.add_argument("--jobs", type=int, default=3, help="concurrent probes")
    parser.add_argument("--keep", metavar="FOLDER", help="keep the networks and the results")
    flags = parser.parse_args()
    first, _, last = flags.seeds.partition("..")
    seeds = range(int(first), int(last or first) + 1)
    subprocess.run(["make", "-s", "all", REGRET], cwd=contest.ROOT, check=True)

    print(" seed hosts sure   bsp ds_sync false pairs seconds    MB", file=sys.stderr)
    with tempfile.TemporaryDirectory() as scratch, ThreadPoolExecutor(flags.jobs) as pool:
        folder = Path(flags.keep or scratch)
        folder.mkdir(parents=True, exist_ok=True)
        outcomes = list(pool.map(lambda seed: measure(seed, flags.hosts, folder), seeds))
    summarise(outcomes)
