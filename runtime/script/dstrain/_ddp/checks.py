"""Warns if the strategy is not doing what the user expects."""

from __future__ import annotations

import contextlib
import json
import sys
import time
import weakref
from collections.abc import Mapping

from torch import Tensor
from torch.optim import Optimizer

from .._connection import Warnings
from .._group import process_group
from .._group.usage import usage
from .._group.work import pool
from .._torch.optimizer_trial import keeps_average
from .._torch.tensors import Digests, digests, first_difference, real
from .replica import Replica, Tensors
from .status import Mode

FIRST_CHECK = 10  # the step
CHECK_EVERY = 200  # minimum steps between later checks
COMPARE_EVERY = 100  # maximum steps between comparisons of the weights
SAMPLE = 1024  # compared elements of a tensor, roughly
WAIT_SHARE = 0.1  # of the training time, above which a collective of the script is reported
VIEW_SHARE = 0.25  # likewise, for the averages that evaluating and saving need


def _sample(weight: Tensor, offset: int) -> Tensor:
    flat = real(weight.detach()).reshape(-1)
    stride = len(flat) // SAMPLE | 1  # odd, so that it crosses the columns
    return flat[offset % stride :: stride]


class Checks:
    """Gives each warning once."""

    def __init__(self) -> None:
        self.began = time.monotonic()
        self.averaged_s = 0.0  # time that the script has waited for averages
        self._next = FIRST_CHECK
        self.compares_at = FIRST_CHECK
        self._keys: list[str] = []  # of the last comparison, in the store
        self._keeps: weakref.WeakKeyDictionary[Optimizer, bool | None] = weakref.WeakKeyDictionary()
        self._warn = Warnings()

    def are_due(self, steps: int) -> bool:
        if steps != self._next:
            return False
        self._next += max(CHECK_EVERY, steps // 8)
        return True

    def compare_weights(self, replicas: Mapping[Replica, int], steps: int, differ: bool,
                        mode: Mode) -> None:
        """Compares other elements each time. If hosts `differ`, each host's ranks may be equal. The
        first rank stores its digests. Only a background thread waits for the store."""
        self.compares_at = steps + min(max(FIRST_CHECK, steps // 8), COMPARE_EVERY)
        found = {}
        for replica, number in replicas.items():
            mail = process_group.mail()
            ranks = [rank for rank in getattr(replica.group, "ranks", ())
                     if not differ or mail.hosts[rank] == mail.hosts[mail.rank]]
            if len(ranks) > 1 and not replica.joins() and (
                    not differ or (mode & Mode.HOST_SUMS and not replica.is_sharded)):
                found[f"digests/{steps}/{number}/{hash(tuple(ranks))}"] = digests(
                    (name, _sample(weight, steps)) for name, weight in replica.weights())
        outdated, self._keys = self._keys, list(found)
        pool.start(lambda: self._compare(found, outdated, steps))

    def _compare(self, found: dict[str, Digests], outdated: list[str], steps: int) -> None:
        with contextlib.suppress(OSError, RuntimeError):  # rank 0 may have ended
            for key, own in found.items():
                first = process_group.store().compare_set(key, "", json.dumps(own))
                if name := first_difference(own, json.loads(first)):
                    self._warn("weights", f"the ranks have different values of '{name}' after step "
                               f"{steps}, although they apply the same gradients; check that all "
                               "ranks use the same learning rate and skip the same updates")
            for key in outdated:
                process_group.store().delete_key(key)

    def may_average(self, tensors: Tensors, optimizers: list[Optimizer], differ: bool) -> bool:
        """Returns whether averages are known to survive the updates. If the weights `differ`
        already, warns about updates that undo them."""
        owners = tensors.optimizers(optimizers)
        problem = ""
        for optimizer in owners:
            if optimizer not in self._keeps:
                self._keeps[optimizer] = keeps_average(optimizer, tensors.device)
            if self._keeps[optimizer] is False:
                problem = (f"{type(optimizer).__name__} computes the weights from its own state or "
                           "from other ranks")
        held = {id(p) for o in optimizers for group in o.param_groups for p in group["params"]}
        if tensors.ids - held and held - tensors.ids:
            problem = "the optimizer updates other tensors than the model's, such as master weights"
        if problem and differ:
            self._warn("undone", f"{problem}, which undoes the averages of this sync strategy; "
                       "use sync=bsp, with compress.target=gradients if you compress")
        addresses = [tensor.data_ptr() for _, tensor in tensors.data() if tensor.numel()]
        return (bool(owners) and not problem and all(map(self._keeps.get, owners))
                and len(set(addresses)) == len(addresses))  # or a GPU would add a change twice

    def buffers(self, changed: list[str], tensors: Tensors) -> None:
        for name in changed:
            if name not in tensors.statistics:
                self._warn("buffers", f"buffer '{name}' changes during training, and each rank "
                           "keeps its own value under this sync strategy; for DDP's broadcast, use "
                           "--auto, or sync=bsp with compress.target=gradients if you compress")

    def local_steps(self, steps: int) -> None:
        seconds, line = max(usage.frequent_waits(), default=(0.0, ""))
        if steps <= FIRST_CHECK or seconds <= WAIT_SHARE * (time.monotonic() - self.began):
            return
        remedy = "call it less often"
        if "accelerate" in line and "transformers.trainer" in sys.modules:
            remedy = "with the Transformers Trainer, set average_tokens_across_devices=False"
        elif "loops/training_epoch_loop.py" in line:
            remedy = "Lightning calls it in every step, so no rank can run ahead of rank 0"
        elif "-packages/" in line:
            return  # the user cannot change a library's call
        self._warn("time", f"the script's own collective at {line} takes more than "
                   f"{WAIT_SHARE * 100:.0f} % of the training time, because it makes the ranks "
                   f"wait for each other whatever the sync strategy; {remedy}")

    def averages(self, line: str, steps: int) -> None:
        if steps > FIRST_CHECK and self.averaged_s > VIEW_SHARE * (time.monotonic() - self.began):
            self._warn("averages", f"averaging the weights for {line} takes more than "
                       f"{VIEW_SHARE * 100:.0f} % of the training time; evaluate and save less "
                       "often")
