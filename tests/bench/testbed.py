"""A lab (tests/lab) that is up for the duration of a benchmark."""

from __future__ import annotations

import contextlib
import os
import pathlib
import shlex
import subprocess
from collections.abc import Iterator

import yaml

LAB = str(pathlib.Path(__file__).resolve().parent.parent / "lab" / "lab")


class Testbed:
    """The files of a running lab, and the command prefixes that enter it."""

    def __init__(self, name: str) -> None:
        self.lab = [LAB, "--name", name]
        state = subprocess.check_output([*self.lab, "env"], text=True)
        variables = dict(word.split("=", 1) for word in shlex.split(state))
        self.hosts_file = variables["LAB_HOSTS"]
        self.ssh_config = variables["LAB_SSH_CONFIG"]
        hosts = yaml.safe_load(pathlib.Path(self.hosts_file).read_text())["hosts"]
        self.addresses: dict[str, str] = {name: host["address"] for name, host in hosts.items()}
        self.on_client = [*self.lab, "run", "--"]

    def on_host(self, host: str) -> list[str]:
        return [*self.lab, "exec", host]


@contextlib.contextmanager
def up(topology: pathlib.Path) -> Iterator[Testbed]:
    name = f"bench-{os.getpid()}"
    subprocess.run([LAB, "--name", name, "up", topology], check=True, stdout=subprocess.DEVNULL)
    try:
        yield Testbed(name)
    finally:
        subprocess.run([LAB, "down", name], check=True)
