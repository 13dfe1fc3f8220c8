"""Warns if the strategy is not doing what the user expects."""

from __future__ import annotations

import json
import sys
import time

import torch.distributed as dist

from .._connection import Warnings
from .._group import process_group
from .._torch.tensors import Digests, digests, first_difference
from .replica import Replica, Tensors

FIRST_CHECK = 10  # the step
CHECK_EVERY = 200  # minimum steps between later checks
WAIT_SHARE = 0.1  # of the training time, above which a collective of the script is reported
VIEW_SHARE = 0.25  # likewise, for the averages that evaluating and saving need


class Checks:
    """Gives each warning once."""

    def __init__(self) -> None:
        self.began = time.monotonic()
        self.averaged_s = 0.0  # time that the script has waited for averages
        self.buffers: Digests | None = None  # the initial values of those that are not exchanged
        self._next = FIRST_CHECK
        self._warn = Warnings()

    def are_due(self, steps: int) -> bool:
        if steps != self._next:
            return False
        self._next += max(CHECK_EVERY, steps // 8)
        return True

    def compare_weights(self, replica: Replica, steps: int) -> None:
        """The first rank to reach this step stores its digests, so that no rank has to wait."""
        if (replica.is_sharded or not replica.group or not dist.is_initialized()
                or not 1 < replica.group.size() == dist.get_world_size()):
            return
        own = digests(replica.weights())
        first = process_group.store().compare_set(f"digests/{steps}", "", json.dumps(own))
        if name := first_difference(own, json.loads(first)):
            self._warn("weights", f"the ranks have different values of '{name}' after step "
                       f"{steps}, although they apply the same gradients; check that all ranks use "
                       "the same learning rate and skip the same updates")

    def local_steps(self, tensors: Tensors | None, steps: int) -> None:
        if tensors and self.buffers and (name := first_difference(
                self.buffers, tensors.digest_buffers(self.buffers["tensors"]))):
            self._warn("buffers", f"buffer '{name}' changes during training, but this sync "
                       "strategy averages only parameters and the running statistics of "
                       "normalisation layers; each rank keeps its own value")
        seconds, line = process_group.longest_wait()
        if steps <= FIRST_CHECK or seconds <= WAIT_SHARE * (time.monotonic() - self.began):
            return
        remedy = "call it less often"
        if "accelerate" in line and "transformers.trainer" in sys.modules:
            remedy = "with the Transformers Trainer, set average_tokens_across_devices=False"
        elif "loops/training_epoch_loop.py" in line:
            remedy = "Lightning calls it in every step, so no rank can run ahead of rank 0"
        self._warn("time", f"the script's own collective at {line} takes more than "
                   f"{WAIT_SHARE * 100:.0f} % of the training time, because it makes the ranks "
                   f"wait for each other whatever the sync strategy; {remedy}")

    def averages(self, line: str, steps: int) -> None:
        if steps > FIRST_CHECK and self.averaged_s > VIEW_SHARE * (time.monotonic() - self.began):
            self._warn("averages", f"averaging the weights for {line} takes more than "
                       f"{VIEW_SHARE * 100:.0f} % of the training time; evaluate and save less "
                       "often")
