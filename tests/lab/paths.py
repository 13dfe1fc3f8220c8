"""Delay, jitter and loss between the hosts of a lab: netem if the kernel has it, else wire.c.

A packet is delayed once, in front of its receiver, by the sum over the links of its path. The
receiver's cable is cut in two for this, within the switch's namespace:

    bridge - HOST = HOST.n   (netem or the TAP device HOST.t)   HOST.h = eth0

ARP is not delayed, because it does not cross real wide-area links.
"""

from __future__ import annotations

import pathlib
import subprocess
from typing import Callable

from topology import Impairment, LabError

# For each receiver, the impairment of the path from each sender, by the sender's number.
Paths = dict[str, dict[int, Impairment]]
Call = Callable[..., str]

REDIRECT = "u32 match u32 0 0 action mirred egress redirect dev"


def mac(number: int) -> str:
    return f"02:00:00:00:00:{number:02x}"


def cable(host: str, bridge: str, namespace: str, number: int) -> list[str]:
    """Return the `ip` commands for a cable in two parts."""
    return [
        f"link add name {host} up master {bridge} type veth peer name {host}.n",
        f"link set dev {host}.n up",
        f"link add name {host}.h up type veth peer name eth0 address {mac(number)} "
        f"netns {namespace}",
    ]


def redirect(source: str, target: str, protocol: str = "all") -> str:
    prio = 2 if protocol == "all" else 1
    return f"filter add dev {source} ingress prio {prio} protocol {protocol} {REDIRECT} {target}"


def has_netem(call: Call, switch: str) -> bool:
    try:
        call("tc", "-n", switch, "qdisc", "add", "dev", "lo", "root", "netem")
    except LabError:
        return False
    return True


def netem_commands(host: str, senders: dict[int, Impairment]) -> list[str]:
    device = f"dev {host}.h"
    commands = [f"qdisc add {device} root handle 1: htb"]
    for number, path in senders.items():
        # With a rate, netem keeps packets in order in spite of jitter.
        commands += [
            f"class add {device} parent 1: classid 1:{number:x} htb rate 30gbit quantum 65536 "
            "burst 4mb cburst 4mb",
            f"qdisc add {device} parent 1:{number:x} netem limit 1000000 rate 30gbit "
            f"delay {path.delay * 1e6:.0f}us {path.jitter * 1e6:.0f}us loss {path.loss * 100:f}%",
            f"filter add {device} parent 1: prio 1 protocol ip u32 match ether src {mac(number)} "
            f"flowid 1:{number:x}",
        ]
    return commands


def start_wire(call: Call, switch: str, paths: Paths, directory: pathlib.Path) -> None:
    """Start the relay. It ends with the other processes of the lab's namespaces."""
    program, log = directory / "wire", directory / "wire.log"
    call("cc", "-O2", "-o", str(program), str(pathlib.Path(__file__).with_name("wire.c")), "-lm")
    lines = "".join(
        f"{host}.t {number} {path.delay} {path.jitter} {path.loss}\n"
        for host, senders in paths.items()
        for number, path in senders.items()
    )
    with log.open("w") as errors:
        wire = subprocess.Popen(
            ["ip", "netns", "exec", switch, program],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=errors,
            text=True,
            start_new_session=True,
        )
    assert wire.stdin and wire.stdout
    with wire.stdin:
        wire.stdin.write(lines)
    if wire.stdout.readline() != "ready\n":
        raise LabError(log.read_text().strip() or "the delay relay did not start")


def impair(call: Call, switch: str, paths: Paths, directory: pathlib.Path) -> bool:
    """Join the parts of each cable through the impairments. Return True if netem is used."""
    netem = has_netem(call, switch)
    commands = []
    for host, senders in paths.items():
        near, far, tap = f"{host}.n", f"{host}.h", f"{host}.t"
        commands += [f"qdisc add dev {near} ingress", f"qdisc add dev {far} ingress"]
        commands += [redirect(far, near), redirect(near, far)]
        if netem:
            commands += netem_commands(host, senders)
            continue
        create = f"tuntap add dev {tap} mode tap vnet_hdr\nlink set dev {tap} up txqueuelen 16384"
        call("ip", "-n", switch, "-batch", "-", text=create)
        commands += [f"qdisc replace dev {tap} root noqueue", f"qdisc add dev {tap} ingress"]
        commands += [redirect(near, tap, "ip"), redirect(tap, far)]
    call("tc", "-n", switch, "-batch", "-", text="\n".join(commands))
    if not netem:
        start_wire(call, switch, paths, directory)
    return netem
