"""Generates the networks of `tests/bench/auto regret`. Rates are in Mbit/s, and times in ms."""

from __future__ import annotations

import csv
import dataclasses
import itertools
import math
import os
import pathlib
import random
from typing import Any

import yaml


@dataclasses.dataclass
class Network:
    summary: str
    rate: float  # of the slowest link
    round_trip: float  # the longest
    links: dict[str, Any] | str  # a topology, or the text of a table
    faults: list[str] = dataclasses.field(default_factory=list)  # settings for every contestant
    sharing: int = 1  # hosts behind the slowest link
    islands: int = 0  # groups of hosts with fast links inside; 0: there are none
    remainder: dict[str, Any] | None = None  # the topology without its one slow host


def write(links: dict[str, Any] | str, stem: pathlib.Path) -> str:
    path = stem.with_suffix(".csv" if isinstance(links, str) else ".yaml")
    path.write_text(links if isinstance(links, str) else yaml.safe_dump(links, sort_keys=False))
    return str(path)


def draw(rng: random.Random, low: float, high: float) -> float:
    """Returns a log-uniform number with two significant digits."""
    return float(f"{low * math.exp(rng.random() * math.log(high / low)):.2g}")


def kbit(rate: float) -> str:
    """Topologies accept only whole numbers."""
    return f"{1000 * rate:.0f}kbit"


def switch(hosts: int, rate: float = 1000, delay: float = 0.05) -> dict[str, Any]:
    return {"hosts": hosts, "nic": kbit(rate), "delay": f"{delay:g}ms"}


def home(rng: random.Random, hosts: int) -> Network:
    ups = [draw(rng, 10, 50) for _ in range(hosts)]
    delays = [draw(rng, 4, 15) for _ in range(hosts)]
    overrides = {
        f"h{i + 1}": {
            "nic": {"up": kbit(up), "down": kbit(draw(rng, 50, 300))},
            "delay": f"{delay:g}ms",
        }
        for i, (up, delay) in enumerate(zip(ups, delays))
    }
    round_trip = 2 * sum(sorted(delays)[-2:])
    summary = f"{min(ups):g} to {max(ups):g} Mbit/s up, round trips up to {round_trip:.0f} ms"
    return Network(summary, min(ups), round_trip, {"hosts": hosts, "overrides": overrides})


def regions(rng: random.Random, hosts: int) -> Network:
    with open(pathlib.Path(os.environ["DATA"], "wan", "dtfm_region_pairs.csv")) as table:
        heading, *rows = csv.reader(table)
    pairs = {frozenset((a, b)): (float(delay), float(gbps)) for a, b, delay, gbps in rows}
    chosen = rng.sample(sorted(set().union(*pairs)), rng.randint(3, hosts // 2 + 2))
    places = sorted(chosen + rng.choices(chosen, k=hosts - len(chosen)))
    links = [
        (f"{a}{i + 1}", f"{b}{j + 1}", *((1, 2) if a == b else pairs[frozenset((a, b))]))
        for (i, a), (j, b) in itertools.combinations(enumerate(places), 2)
    ]
    text = "".join(",".join(map(str, cells)) + "\n" for cells in [heading, *links])
    round_trip, rate = max(link[2] for link in links), 1000 * min(link[3] for link in links)
    summary = f"{', '.join(sorted(chosen))}; round trips up to {round_trip:.0f} ms"
    return Network(summary, rate, round_trip, text, islands=len(chosen) * (len(chosen) < hosts))


def racks(rng: random.Random, hosts: int) -> Network:
    cuts = sorted(rng.sample(range(1, hosts), rng.randint(1, hosts // 4)))
    sizes = [end - start for start, end in zip([0, *cuts], [*cuts, hosts])]
    uplinks = [draw(rng, 10, 60) for _ in sizes]
    names = (f"h{i + 1}" for i in range(hosts))
    links = {
        "nic": "1gbit",
        "delay": "0.05ms",
        "racks": {f"r{i + 1}": list(itertools.islice(names, size)) for i, size in enumerate(sizes)},
        "overrides": {
            f"r{i + 1}": {"uplink": kbit(rate), "delay": "0.5ms"} for i, rate in enumerate(uplinks)
        },
    }
    summary = ", ".join(f"{size} behind {rate:g} Mbit/s" for size, rate in zip(sizes, uplinks))
    sharing = sizes[uplinks.index(min(uplinks))]
    return Network(summary, min(uplinks), 2.2, links, sharing=sharing, islands=len(sizes))


def wifi(rng: random.Random, hosts: int) -> Network:
    host, rate, delay = f"h{rng.randint(1, hosts)}", draw(rng, 5, 40), draw(rng, 1, 8)
    links = {**switch(hosts), "overrides": {host: {"nic": kbit(rate), "delay": f"{delay}ms"}}}
    summary = f"{host} has {rate:g} Mbit/s and round trips of {2 * delay:g} ms"
    return Network(summary, rate, 2 * delay, links, islands=2, remainder=switch(hosts - 1))


def straggler(rng: random.Random, hosts: int) -> Network:
    rank, factor, rate = rng.randrange(hosts), draw(rng, 2, 6), draw(rng, 100, 1000)
    faults = [f"fault.straggle.permanent=[{rank}]", f"fault.straggle.factor={factor:g}"]
    summary = f"h{rank + 1} computes {factor:g} times as long; {rate:g} Mbit/s"
    return Network(
        summary, rate, 0.2, switch(hosts, rate), faults, remainder=switch(hosts - 1, rate)
    )


def degrading(rng: random.Random, hosts: int) -> Network:
    host, at = f"h{rng.randint(1, hosts)}", draw(rng, 4, 12)
    before, after, delay = draw(rng, 300, 1000), draw(rng, 3, 15), draw(rng, 0.1, 1)
    change = {"at": f"{at:g}s", "link": host, "rate": kbit(after)}
    summary = f"{host} drops from {before:g} to {after:g} Mbit/s after {at:g} s"
    return Network(summary, after, 4 * delay, {**switch(hosts, before, delay), "changes": [change]})


def office(rng: random.Random, hosts: int) -> Network:
    rate, delay = draw(rng, 5, 20), draw(rng, 0.1, 0.5)
    return Network(f"{rate:g} Mbit/s", rate, 4 * delay, switch(hosts, rate, delay))


SITUATIONS = {
    "home": ("home broadband", home),
    "regions": ("cloud regions", regions),
    "racks": ("unequal racks", racks),
    "wifi": ("one Wi-Fi host", wifi),
    "straggler": ("a straggler", straggler),
    "degrading": ("a link degrades", degrading),
    "office": ("one host fastest", office),
}
