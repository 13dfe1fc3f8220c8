"""Trains your own script on any machines: see dstrain-script(7).

    run = dstrain.attach(model, optimizer, dataset)
    for x, y in run.batches():
        optimizer.zero_grad()
        loss = loss_function(model(x), y)
        loss.backward()        # gradients leave while it runs, and are those of all ranks after it
        run.log(loss)
        optimizer.step()       # weights leave after it, if the strategy averages them

`dstrain run` starts the script once for each rank, with this module at hand. Started by itself, the
script trains in one process. The other end is runtime/script/ of dstrain's source: both share
memory with weights and gradients, and tell each other by notes what is next.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from . import _connection
from ._arrays import Arrays as Arrays
from ._process_group import init_process_group
from ._pytorch import Script as Script
from ._run import Keep as Keep
from ._run import Run as Run
from ._standalone import Alone

if TYPE_CHECKING:
    import torch

__version__ = "0.1.0"
__all__ = ["attach", "attach_arrays", "init_process_group"]


def attach(model: torch.nn.Module, optimizer: torch.optim.Optimizer, data: Any = None,
           test: tuple[Any, Callable[[Any], Any]] | None = None, keep: Keep = ()) -> Script:
    """Joins the run with a PyTorch model. data: a dataset with numbered samples, or a loader of
    one, for batches(). test: the same of test samples, and a function that gets a batch of them,
    and returns the sum of the losses, or that and the number of right predictions. keep: what else
    has a state_dict that checkpoints should hold, such as a scheduler."""
    return Script(_connection.current or Alone(), model, optimizer, data, test, keep)


def attach_arrays(arrays: Sequence[Any], samples: int = 0, test: Any = None,
                  keep: Keep = ()) -> Arrays:
    """Joins the run with arrays of floats, as NumPy and JAX have them. samples: the number of
    training samples. test: the number of test samples, and a function that gets the arrays, numbers
    of samples, and whether these are test samples (strategies may compare training losses); it
    returns the sum of the losses and the number of right predictions."""
    return Arrays(_connection.current or Alone(), arrays, samples, test, keep)
