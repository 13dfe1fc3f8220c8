"""The programs that a benchmark of allreduce sets side by side: building and running them.

Each function returns {bytes: microseconds}: of each iteration the slowest rank's time, and of
those the median. All warm up alike, and start their iterations from a barrier.
With `limit_s`, a peer stops when one allreduce takes longer; the remaining sizes are left out.
"""
import json
import os
import signal
import subprocess
import sys
import tempfile

ROOT = os.path.realpath(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", ".."))
BUILD = os.path.join(ROOT, "build", "bench")
DSTRAIN = os.path.realpath(os.environ.get("DSTRAIN", os.path.join(ROOT, "dstrain")))
LIMIT_S = 900
OVER_LIMIT = (-signal.SIGALRM, 128 + signal.SIGALRM)  # exit statuses of a peer
GLOO_ALGORITHMS = ("ring", "halving")

PROGRAMS = {
    "floors": ["gcc", "-std=gnu11", "-O2", "-I.", "tests/bench/programs/floors.c", "build/libdstrain.a",
               "-lcrypto", "-pthread", "-lm"],
    "peer_gloo": ["g++", "-O3", "-march=native", "-I.", "tests/bench/programs/peer_gloo.cc", "-lgloo",
                  "-pthread"],
    "peer_mpi": ["mpicxx", "-O3", "-march=native", "-I.", "tests/bench/programs/peer_mpi.cc"],
}


def build():
    subprocess.run(["tests/deps", "bench"], cwd=ROOT, check=True, stdout=sys.stderr)
    subprocess.run(["make", "-s", "all", "build/libdstrain.a"], cwd=ROOT, check=True, stdout=sys.stderr)
    os.makedirs(BUILD, exist_ok=True)
    for name, command in PROGRAMS.items():
        program = os.path.join(BUILD, name)
        inputs = [os.path.join(ROOT, word) for word in command + ["tests/bench/programs/peer.hh"] if "/" in word]
        if not os.path.exists(program) or os.path.getmtime(program) < max(map(os.path.getmtime, inputs)):
            subprocess.run(command + ["-o", program], cwd=ROOT, check=True)


def output_of(command):
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=LIMIT_S)
    if done.returncode != 0:
        sys.exit(f"{' '.join(command)}: exit status {done.returncode}")
    return done.stdout


def floors(*arguments):
    """[(name, value, unit)]"""
    return [line.split() for line in output_of([os.path.join(BUILD, "floors"), *arguments]).splitlines()]


def best_of(lines):
    """The faster algorithm for each size, of "NAME BYTES MICROSECONDS WRONG" lines."""
    best = {}
    for line in lines.splitlines():
        name, size, took, wrong = line.split()
        if wrong != "0":
            sys.exit(f"{name}: {wrong} wrong elements of {size} bytes")
        best[int(size)] = min(float(took), best.get(int(size), float("inf")))
    return best


def dstrain_command(hosts, sizes, iterations, settings=(), program=None):
    """`sizes` grow by one factor."""
    factor = sizes[1] // sizes[0] if len(sizes) > 1 else 2
    command = [program or DSTRAIN, "bench", "allreduce", "-H", hosts, "-b", str(sizes[0]),
               "-e", str(sizes[-1]), "-f", str(factor), "-n", str(iterations), "--json"]
    for setting in settings:
        command += ["--set", setting]
    return command


def dstrain(hosts, sizes, iterations, settings=(), prefix=(), program=None):
    command = list(prefix) + dstrain_command(hosts, sizes, iterations, settings, program)
    rows = json.loads(output_of(command))["rows"]
    assert [row["size"] for row in rows] == list(sizes) and not any(r["wrong"] for r in rows)
    return {row["size"]: row["time_us"] for row in rows}


def peer_output(commands):
    """Runs the commands at once; returns the output of the first."""
    ranks = [subprocess.Popen([str(word) for word in command], stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
             for command in commands]
    out = [rank.communicate(timeout=LIMIT_S) for rank in ranks]
    statuses = [rank.returncode for rank in ranks]
    if any(statuses) and not any(status in OVER_LIMIT for status in statuses):
        sys.exit("".join(errors for _, errors in out) + f"a peer failed with exit statuses {statuses}")
    return out[0][0]


def gloo(addresses, sizes, iterations, prefixes=None, algorithms=GLOO_ALGORITHMS, limit_s=0):
    """A rank at each address, started through its prefix."""
    program, lines = os.path.join(BUILD, "peer_gloo"), ""
    for algorithm in algorithms:
        with tempfile.TemporaryDirectory(dir=BUILD) as meeting:
            lines += peer_output([[*(prefixes[rank] if prefixes else []), program, rank, len(addresses),
                                   meeting, address, algorithm, iterations, limit_s, *sizes]
                                  for rank, address in enumerate(addresses)])
    return best_of(lines)


def mpi(world, sizes, iterations, transport, prefix=(), options=None, limit_s=0):
    """`options` of mpirun place the ranks on other hosts."""
    command = [*prefix, "mpirun", "--allow-run-as-root", "--oversubscribe", "--bind-to", "none",
               "--mca", "pml", "ob1", "--mca", "btl", f"{transport},self"]
    command += options or (["--mca", "btl_tcp_if_include", "lo"] if transport == "tcp" else [])
    command += ["-n", world, os.path.join(BUILD, "peer_mpi"), iterations, limit_s, *sizes]
    lines = peer_output([command]).splitlines(keepends=True)  # with mpirun's report of a time limit
    return best_of("".join(line for line in lines if line.startswith("mpi ")))
