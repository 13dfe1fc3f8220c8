"""Runs unittest files and prints TAP: python3 python_units.py FILE...

PyTorch is imported once. Each file then runs in a forked process, because the package patches other
libraries and keeps state in its modules.
"""
import gc
import multiprocessing
import sys
import unittest
from pathlib import Path

import torch

PACKAGE = Path(__file__).resolve().parents[2] / "runtime/script"


class Result(unittest.TestResult):
    """Prints a line for each test, and for each subtest or fixture that fails or is skipped."""

    def __init__(self):
        super().__init__()
        self.lines = 0

    def report(self, status, test, suffix=""):
        self.lines += 1
        print(f"\n{status} {self.lines} {test.id()}{suffix}", flush=True)

    def addSuccess(self, test):
        self.report("ok", test)

    def addSkip(self, test, reason):
        self.report("ok", test, f" # skip with PyTorch {torch.__version__}: {reason}")

    def addError(self, test, err):
        super().addError(test, err)
        trace = self.errors[-1][1]
        self.report("not ok", test, "".join(f"\n# {line}" for line in trace.splitlines()))

    addFailure = addError

    def addSubTest(self, test, subtest, err):
        if err:
            self.addError(subtest, err)

    def addUnexpectedSuccess(self, test):
        self.report("not ok", test)


def run_file(path):
    sys.path[:1] = [str(path.parent), str(PACKAGE)]
    result = Result()
    unittest.defaultTestLoader.discover(str(path.parent), path.name).run(result)
    print(f"1..{result.lines}")
    if not result.lines:
        sys.exit(f"# {path.name} has no tests")


def main():
    gc.freeze()  # a collection would copy every page in each child
    sys.dont_write_bytecode = True
    for file in sys.argv[1:]:
        context = multiprocessing.get_context("fork")
        process = context.Process(target=run_file, args=[Path(file).resolve()])
        process.start()
        process.join()
        if process.exitcode:
            print(f"\n1..1\nnot ok 1 {file} exited with status {process.exitcode}", flush=True)


if __name__ == "__main__":
    main()
