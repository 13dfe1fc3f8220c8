"""Claims about scheduling policies, simulated on Microsoft's Philly trace."""

from __future__ import annotations

import json
import subprocess

from claims.experiment import Outcome, Runs, claim, reaches
from runs import DSTRAIN, dataset

HOSTS = 'hosts:\n  "node[01-78]": {slots: 8}\n'
FLAGS = ["--elastic=0.2", "--roaming=0.2", "--lent=92"]


def gains(runs: Runs, policy: str) -> tuple[float, float]:
    """Returns the factors by which a policy shortens the mean wait and completion time of fifo."""
    hosts = runs.scratch / "hosts.yaml"
    hosts.write_text(HOSTS)
    command = [DSTRAIN, "simulate", dataset("traces/philly.csv"), "--hosts", str(hosts), *FLAGS]
    output = subprocess.check_output([*command, f"--policy=fifo,{policy}", "--json"])
    fifo, ours = json.loads(output)["policies"]
    wait, completion = (
        fifo[key]["mean"] / ours[key]["mean"] for key in ("queued_s", "completion_s")
    )
    return wait, completion


@claim(
    "Aryl (Li et al., 2022)",
    "Loaning and elastic scaling shorten queueing 1.53 times and completion 1.50 times",
    "FIFO without loaned hosts",
)
def aryl(runs: Runs) -> Outcome:
    wait, completion = gains(runs, "aryl")
    text = f"Philly trace: {wait:.2f} and {completion:.2f} times"
    verdicts = reaches(wait, 1.53), reaches(completion, 1.5)
    return text, verdicts[0] if verdicts[0] == verdicts[1] else None


@claim(
    "Tiresias (Gu et al., 2019)",
    "Least attained service shortens mean completion time up to 5.5 times",
    "a production FIFO scheduler",
)
def tiresias(runs: Runs) -> Outcome:
    completion = gains(runs, "least")[1]
    return f"Philly trace: {completion:.2f} times", reaches(completion, 5.5)
