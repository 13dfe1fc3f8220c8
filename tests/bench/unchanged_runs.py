"""Runs an unchanged PyTorch script with torchrun or dstrain, locally or on a lab."""

from __future__ import annotations

import contextlib
import dataclasses
import json
import pathlib
import shlex
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

import testbed
import yaml
from runs import DSTRAIN, ROOT

HERE = pathlib.Path(__file__).resolve().parent
TOPOLOGIES = HERE.parent / "lab" / "topologies"
ENVIRONMENT = ["env", "-u", "PYTHONDONTWRITEBYTECODE", "OMP_NUM_THREADS=1"]
KEPT_HEAP = f"MALLOC_MMAP_THRESHOLD_={32 << 20}", f"MALLOC_TRIM_THRESHOLD_={512 << 20}"
LIMIT_S = 3600


@dataclasses.dataclass
class Run:
    results: list[dict[str, Any]]  # printed by rank 0; "time" is in seconds since the command
    seconds: float  # until the command has exited
    output: str = ""  # of the launcher
    start: float = 0  # time of the command


def execute(commands: list[list[str]], directory: pathlib.Path, log: str) -> Run:
    """Runs the commands in parallel, and reads rank 0's results from the file `log`."""
    start = time.time()
    with open(directory.parent / "output", "wb") as output:
        processes = [
            subprocess.Popen(
                command, cwd=directory, stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )
            for command in commands
        ]
    try:
        while None in (statuses := [process.poll() for process in processes]):
            if any(statuses) or time.time() > start + LIMIT_S:
                break
            time.sleep(0.05)
        seconds = time.time() - start
    finally:
        for process in processes:
            process.terminate()
            process.wait()
    text = (directory.parent / "output").read_text("utf-8", "replace")
    if set(statuses) != {0}:
        sys.exit(f"{text}unchanged: '{shlex.join(commands[0])}' failed")
    lines = (directory.parent / log).read_text("utf-8", "replace").splitlines()
    decode = json.JSONDecoder().raw_decode  # another rank's output may follow on the same line
    results = [decode(line.partition("result ")[2])[0] for line in lines if 'result {"' in line]
    results = [{**result, "time": result["time"] - start} for result in results]
    return Run(results, seconds, text, start)


@contextlib.contextmanager
def project(script: str) -> Iterator[pathlib.Path]:
    """Yields a directory that contains only the script, as train.py."""
    with tempfile.TemporaryDirectory(prefix="unchanged-") as scratch:
        directory = pathlib.Path(scratch, "project")
        directory.mkdir()
        shutil.copy(HERE / "programs" / script, directory / "train.py")
        yield directory


@contextlib.contextmanager
def new_folder() -> Iterator[pathlib.Path]:
    """Lab hosts have their own /tmp."""
    (ROOT / "build/bench").mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=ROOT / "build/bench") as path:
        yield pathlib.Path(path)


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


def torchrun(
    lab: testbed.Testbed | None,
    python: str,
    script: str,
    words: list[str],
    slots: int = 1,
    alone: bool = False,
    variables: tuple[str, ...] = (),
) -> Run:
    """Starts torchrun by SSH on every host, or the first alone. Copying the script is not timed."""
    launcher = [*variables, python, "-m", "torch.distributed.run"]
    with project(script) as directory:
        if not lab:
            flags = ["--nproc_per_node=2", f"--master_port={free_port()}"]
            command = [*ENVIRONMENT, "GLOO_SOCKET_IFNAME=lo", *launcher, *flags, "train.py", *words]
            return execute([command], directory, "output")
        commands, master = [], next(iter(lab.addresses.values()))
        nodes = list(lab.addresses)[: 1 if alone else None]
        port = free_port()  # several runs may share a lab
        for rank, host in enumerate(nodes):
            copy = [*lab.on_host(host), "sh", "-c", "cat >train.py"]
            subprocess.run(copy, input=(HERE / "programs" / script).read_bytes(), check=True)
            flags = [f"--nnodes={len(nodes)}", f"--node_rank={rank}", f"--master_port={port}"]
            flags += [f"--nproc_per_node={slots}", f"--master_addr={master}", "train.py", *words]
            command = shlex.join([*ENVIRONMENT, "GLOO_SOCKET_IFNAME=eth0", *launcher, *flags])
            commands.append([*lab.on_client, "ssh", "-F", lab.ssh_config, host, command])
        return execute(commands, directory, "output")


def dstrain(
    lab: testbed.Testbed | None,
    python: str,
    script: str,
    words: list[str],
    keys: list[str],
    keep: pathlib.Path | None = None,
    program: str = DSTRAIN,
) -> Run:
    """`keys` are settings or flags. The cache is empty, because labs reuse their addresses."""
    flags = ["--run-dir", "../run", "--hosts", lab.hosts_file if lab else "local:2"]
    flags += [key if key.startswith("--") else f"--set={key}" for key in keys]
    with project(script) as directory:
        command = [*(lab.on_client if lab else []), "env", f"XDG_CACHE_HOME={directory.parent}"]
        command += [program, "run", *flags, "--", *ENVIRONMENT, python, "train.py", *words]
        run = execute([command], directory, "run/logs/rank-0.log")
        if keep:
            shutil.copytree(directory.parent / "run", keep, dirs_exist_ok=True)
        return run


def warm_up(python: str, code: str) -> None:
    """Fills the page cache and Python's bytecode cache, so that the first row does not pay."""
    if not shutil.which(python) or subprocess.run([*ENVIRONMENT, python, "-c", code]).returncode:
        sys.exit(f"unchanged: '{python}' cannot run '{code}'; see tests/bench/torch-current")


@contextlib.contextmanager
def hosts(topology: str, python: str, **changes: object) -> Iterator[testbed.Testbed | None]:
    """`changes` replace keys of the topology's file."""
    if topology == "local":
        yield None
        return
    keys = yaml.safe_load((TOPOLOGIES / f"{topology}.yaml").read_text())
    with testbed.up(yaml.safe_dump({**keys, **changes}, sort_keys=False)) as lab:
        if subprocess.run([*lab.on_host("h1"), "test", "-x", python]).returncode:
            sys.exit(f"unchanged: lab hosts cannot see '{python}'; move it out of /tmp and /root")
        yield lab


def bytes_sent(lab: testbed.Testbed) -> float:
    """Returns the mean over the hosts, including packet headers."""
    tables = [
        subprocess.check_output([*lab.on_host(host), "cat", "/proc/net/dev"], text=True)
        for host in lab.addresses
    ]
    return statistics.mean(int(table.partition("eth0:")[2].split()[8]) for table in tables)
