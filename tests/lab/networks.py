#!/usr/bin/env python3
"""Print a random network for a seed, as a topology file or as a links file."""

from __future__ import annotations

import argparse
import itertools
import json
import random
from collections.abc import Iterator
from dataclasses import dataclass, field

PAYLOAD = 1448 / 1514  # of an Ethernet frame
SLOWEST_KBIT = 2000


@dataclass
class Node:
    """A host, a rack or the core, and the rates of its link towards the core in kbit/s."""

    name: str
    up: int = 0
    down: int = 0
    members: list[Node] = field(default_factory=list)

    def below(self) -> Iterator[Node]:
        for member in self.members:
            yield member
            yield from member.below()

    def hosts(self) -> list[str]:
        return [node.name for node in [self, *self.below()] if not node.members]


class Generator:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.nic = self.random.choice([20000, 30000, 40000, 50000])
        self.numbers = itertools.count(1)

    def slower(self, rate: int, least: float, most: float) -> int:
        factor = least * (most / least) ** self.random.random()
        return max(SLOWEST_KBIT, int(round(rate / factor, -2)))

    def link(self, name: str, rate: int, asymmetric: float) -> Node:
        rates = [rate, rate]
        if self.random.random() < asymmetric:
            rates[self.random.randrange(2)] = self.slower(rate, 2, 4)
        return Node(name, *rates)

    def host(self, name: str) -> Node:
        slow = self.random.random() < 0.07
        return self.link(name, self.slower(self.nic, 2, 10) if slow else self.nic, 0.05)

    def rack(self, names: list[str], levels: int) -> Node:
        fast = self.random.random() < 0.2
        rate = self.nic if fast else self.slower(self.nic, 2, 10)
        rack = self.link(f"r{next(self.numbers)}", rate, 0.2)
        rack.members = self.members(names, levels)
        return rack

    def members(self, names: list[str], levels: int) -> list[Node]:
        if levels == 1 or len(names) < 3:
            return [self.host(name) for name in names]
        count = self.random.randint(1, min(len(names) - 2, max(3, len(names) // 8)))
        cuts = [0, *sorted(self.random.sample(range(1, len(names)), count)), len(names)]
        return [
            self.rack(names[start:end], levels - 1 if self.random.random() < 0.7 else 1)
            for start, end in zip(cuts, cuts[1:])
        ]


def generate(seed: int, hosts: int | None = None) -> Node:
    """Return the core of a network with the hosts h1 to hN in random places."""
    generator = Generator(seed)
    drawn = generator.random.randint(3, 24)
    names = [f"h{number + 1}" for number in range(hosts or drawn)]
    generator.random.shuffle(names)
    levels = generator.random.choice([1, 2, 2, 2, 3, 3, 3])
    return Node("core", members=generator.members(names, levels))


def nested(rack: Node) -> str:
    if not rack.members[0].members:
        return "[" + ", ".join(rack.hosts()) + "]"
    return "{" + ", ".join(f"{inner.name}: {nested(inner)}" for inner in rack.members) + "}"


def topology(core: Node) -> str:
    """Return a topology file, which lists the hosts rack by rack."""
    key = "racks" if core.members[0].members else "hosts"
    lines = [f"{key}: {nested(core)}", "overrides:"]
    for node in core.below():
        key = "uplink" if node.members else "nic"
        lines.append(f"  {node.name}: {{{key}: {{up: {node.up}kbit, down: {node.down}kbit}}}}")
    return "\n".join(lines) + "\n"


def links(core: Node) -> str:
    """Return a links file, which lists the hosts by number, regardless of their racks."""
    segments = []
    for node in sorted(core.below(), key=lambda node: bool(node.members)):
        for way, kbit, senders, receivers in [
            ("up", node.up, node.hosts(), "others"),
            ("down", node.down, "others", node.hosts()),
        ]:
            segment = {"name": f"{node.name}.{way}", "bytes_per_s": kbit * 125 * PAYLOAD}
            segments.append({**segment, "from": senders, "to": receivers})
    hosts = sorted(core.hosts(), key=lambda name: int(name[1:]))
    return json.dumps({"hosts": hosts, "segments": segments}) + "\n"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seed", type=int)
    parser.add_argument("--hosts", type=int, help="number of hosts (default: 3 to 24)")
    parser.add_argument("--json", action="store_true", help="print a links file")
    flags = parser.parse_args()
    core = generate(flags.seed, flags.hosts)
    print(links(core) if flags.json else topology(core), end="")


if __name__ == "__main__":
    main()
