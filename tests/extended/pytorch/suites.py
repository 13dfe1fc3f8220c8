"""Runs PyTorch's and Accelerate's own tests on gloo and on dstrain, and compares the outcomes."""
import collections
import re
import shutil
import subprocess
from pathlib import Path

RANKS = {"accelerate": 2, "distributed_test": 3, "ddp_under_dist_autograd": 2}
MORE_RANKS = 8  # for the tests that skip themselves because of the world size
OUTCOMES = "passed", "failed", "skipped"

# Tests that pass on gloo and are expected to fail on dstrain, as patterns with their reasons.
KNOWN_DIFFERENCES = {
    "test_ddp_logging_data_cpu": "expects 'gloo' as the backend's name in DDP's log",
    "test_ddp_comparison": "DDP under RPC's distributed autograd hangs with the current PyTorch",
}


def outcome_of(directory, ranks):
    """A rank that crashed or hung has left no outcome, or a stack dump."""
    texts = [file.read_text() for file in directory.glob("rank-*")]
    words = {text.partition("\n")[0] for text in texts}
    if words - {"passed", "skipped"} or len(list(directory.glob("closed-*"))) < ranks:
        return "failed"
    return "skipped" if "skipped" in words else "passed"


def run_remaining(command, ranks, root, outcomes):
    """Adds the tests that `outcomes` lacks, and restarts the ranks after a crash or a timeout."""
    (root / "complete").unlink(missing_ok=True)
    while not (root / "complete").exists():
        (root / "done").write_text("\n".join(outcomes))
        flags = ["--quiet", "--grace", "1s", "--hosts", f"local:{ranks}",
                 "--run-dir", root / f"run-{ranks}-{len(outcomes)}"]
        run = subprocess.run([*command[:2], *flags, *command[2:]], cwd=root / "work", text=True,
                             stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
        new = [test for test in root.glob("*test_*") if test.name not in outcomes]
        outcomes.update((test.name, outcome_of(test, ranks)) for test in new)
        if run.returncode and (not new or (root / "complete").exists()):
            raise RuntimeError(f"the run failed outside its tests; see {root}\n{run.stderr}")


def run_suite(dstrain, python, suite, root, pattern):
    """Returns the outcome of each test. The name of `root` selects the backend."""
    shutil.rmtree(root, ignore_errors=True)
    (root / "work").mkdir(parents=True)
    shutil.copy(Path(__file__).with_name("suite_rank.py"), root / "work")
    command = [dstrain, "run", *(["--launch"] if root.name == "gloo" else []), "--",
               python, "suite_rank.py", suite, root, pattern]
    outcomes = {}
    run_remaining(command, RANKS[suite], root, outcomes)
    larger = [name for name in outcomes
              if re.match(r"skipped\n.*world.size", (root / name / "rank-0").read_text(), re.I)]
    for name in larger:
        shutil.rmtree(root / name)
        del outcomes[name]
    if larger:
        run_remaining(command, MORE_RANKS, root, outcomes)
    return outcomes


def check(dstrain, python, root, suite, pattern):
    """Prints the suite's counts. Yields a name and a problem, or None, for each test that passes
    on gloo."""
    results = {backend: run_suite(dstrain, python, suite, root / backend, pattern)
               for backend in ("gloo", "dstrain")}
    for backend, outcomes in results.items():
        counts = collections.Counter(outcomes.values())
        print(f"{suite:24} {backend:8}", ", ".join(f"{counts[o]:3} {o}" for o in OUTCOMES))
    passed = sorted(name for name, outcome in results["gloo"].items() if outcome == "passed")
    for name in passed:
        outcome = results["dstrain"].get(name)
        reasons = [why for known, why in KNOWN_DIFFERENCES.items() if re.fullmatch(known, name)]
        if outcome == "passed":
            yield name, None
        elif reasons:
            print(f"  known difference: {name}: {reasons[0]}")
        else:
            yield name, f"passed on gloo, {outcome} on dstrain; see {root / 'dstrain' / name}"
