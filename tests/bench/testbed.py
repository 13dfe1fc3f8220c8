"""A lab (tests/lab) that is up for the duration of a benchmark."""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator

import yaml

LAB = str(pathlib.Path(__file__).resolve().parent.parent / "lab" / "lab")
sys.path.append(os.path.dirname(LAB))
import cluster  # noqa: E402
import processes  # noqa: E402

CPU_PERIOD_US = 20_000
os.environ.setdefault("LAB_TMPFS", "0")  # all hosts must write at the same speed


class Testbed:
    """The files of a running lab, and the command prefixes that enter it."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.lab = [LAB, "--name", name]
        state = subprocess.check_output([*self.lab, "env"], text=True)
        variables = dict(word.split("=", 1) for word in shlex.split(state))
        self.hosts_file = variables["LAB_HOSTS"]
        self.ssh_config = variables["LAB_SSH_CONFIG"]
        hosts = yaml.safe_load(pathlib.Path(self.hosts_file).read_text())["hosts"]
        self.addresses: dict[str, str] = {name: host["address"] for name, host in hosts.items()}
        self.on_client = [*self.lab, "run", "--"]
        self._cluster = cluster.Cluster(name).load()

    def on_host(self, host: str) -> list[str]:
        return [*self.lab, "exec", host]

    def confine(self, host: str, group: pathlib.Path) -> None:
        """Moves a host's processes to a group of cpu_quota, which must outlive the lab."""
        for pid in self.processes(host):
            with contextlib.suppress(ProcessLookupError):
                group.write_text(str(pid))

    def processes(self, *hosts: str) -> list[int]:
        paths = (cluster.NETNS / self._cluster.netns(host) for host in hosts)
        return processes.inside(set(map(processes.netns_id, paths)))

    def memory_bytes(self, host: str) -> int:
        """Returns the anonymous and shared memory of a host's processes, without mapped files."""
        lines = []
        for pid in self.processes(host):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                lines += pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
        kinds = ("Pss_Anon:", "Pss_Shmem:")
        return 1024 * sum(int(line.split()[1]) for line in lines if line.startswith(kinds))

    def crash(self, host: str) -> None:
        for pid in self.processes(host):
            with contextlib.suppress(ProcessLookupError):  # it ended with another one
                os.kill(pid, signal.SIGKILL)

    def reboot(self, host: str) -> None:
        """Starts a host whose processes have ended."""
        lab = cluster.Cluster(self.name).load()
        shutil.rmtree(lab.dir / "hosts" / host / "tmp", ignore_errors=True)
        lab.start_host(host)

    def link_bytes(self, link: str) -> int:
        """Returns the bytes that the link of a host or rack has carried, in both directions."""
        namespace, interface = self._cluster.end(link, "up")
        command = ["ip", "-n", namespace, "-s", "-j", "link", "show", "dev", interface]
        counters = json.loads(subprocess.check_output(command))[0]["stats64"]
        return counters["tx"]["bytes"] + counters["rx"]["bytes"]

    def client_bytes_sent(self) -> int:
        command = [*self.on_client, "ip", "-s", "-j", "link", "show", "eth0"]
        return json.loads(subprocess.check_output(command))[0]["stats64"]["tx"]["bytes"]


@contextlib.contextmanager
def up(topology: pathlib.Path | str, suffix: str = "") -> Iterator[Testbed]:
    """`topology` is a file, or its text. Labs that are up at once need different suffixes."""
    name = f"bench-{os.getpid()}{suffix}"
    with tempfile.TemporaryDirectory() as scratch:
        if isinstance(topology, str):
            text, topology = topology, pathlib.Path(scratch, "topology.yaml")
            topology.write_text(text)
        subprocess.run([LAB, "--name", name, "up", topology], check=True, stdout=subprocess.DEVNULL)
    try:
        yield Testbed(name)
    finally:
        subprocess.run([LAB, "down", name], check=True)


@contextlib.contextmanager
def cpu_quota(name: str, share: float) -> Iterator[pathlib.Path]:
    """Yields the file through which processes join a new cgroup with a share of one core."""
    root, quota_us = pathlib.Path("/sys/fs/cgroup"), round(share * CPU_PERIOD_US)
    nice = os.nice(0)  # a cgroup would otherwise compete with the default priority
    limits = {"cpu.max": f"{quota_us} {CPU_PERIOD_US}", "cpu.weight.nice": nice}
    if (root / "cpu/cpu.cfs_quota_us").exists():
        root /= "cpu"
        limits = {"cpu.cfs_period_us": CPU_PERIOD_US, "cpu.cfs_quota_us": quota_us}
        limits["cpu.shares"] = round(share * 1024 / 1.25**nice)
    group = root / f"dstrain-bench-{os.getpid()}-{name}"
    group.mkdir()
    try:
        for file, value in limits.items():
            (group / file).write_text(str(value))
        yield group / "cgroup.procs"
    finally:
        group.rmdir()
