"""An attached script for tests/bench/loans. The ranks share WORK_S seconds of sleep in each step.

One weight counts the updates, and rank 0 appends each count to the file LEDGER.
"""

import os
import time

import numpy as np

import dstrain

targets = np.linspace(0, 1, 1024)
run = dstrain.attach_arrays([np.zeros(1), np.zeros(1)], samples=len(targets))
for samples in run.batches():
    weight, updates = run.arrays
    time.sleep(float(os.environ["WORK_S"]) / run.world)
    errors = weight - targets[samples]
    run.log(np.mean(errors**2))
    gradient, _ = run.sum([2 * errors.mean(keepdims=True), np.zeros(1)])
    if run.rank == 0:  # before the update, in which a stopped run exits
        with open(os.environ["LEDGER"], "a", encoding="ascii") as ledger:
            print(int(updates[0]) + 1, file=ledger)
    run.update([weight - 0.1 * gradient, updates + 1], lr=0.1)
