"""Distributed training for your own script. See dstrain-script(7).

    run = dstrain.attach(model, optimizer, dataset)
    for x, y in run.batches():
        optimizer.zero_grad()
        loss = loss_function(model(x), y)
        loss.backward()        # sends gradients as they are computed, and averages them over ranks
        run.log(loss)
        optimizer.step()       # the strategy may average the weights before the next batch

`dstrain run` starts the script once per rank and provides this package. The script exchanges
weights and gradients with its worker through shared memory. When you start the script directly, it
trains in a single process.
"""

from __future__ import annotations

# Every Python process of a run imports this module, so it imports nothing else until it is used.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from typing import Any

    import torch
    from numpy.typing import ArrayLike

    from ._attach.arrays import Arrays as Arrays
    from ._attach.arrays import ArrayScore
    from ._attach.pytorch import Script as Script
    from ._attach.run import Keep as Keep
    from ._attach.run import Run as Run

__version__ = "0.5.0"
__all__ = ["attach", "attach_arrays", "init_process_group"]
_MODULES = {"Arrays": "arrays", "Keep": "run", "Run": "run", "Script": "pytorch"}


def __getattr__(name: str) -> object:
    if name not in _MODULES:
        raise AttributeError(f"module 'dstrain' has no attribute '{name}'")
    from importlib import import_module

    return getattr(import_module(f"._attach.{_MODULES[name]}", __name__), name)


def attach(model: torch.nn.Module | Sequence[torch.nn.Module] | Mapping[str, torch.nn.Module],
           optimizer: torch.optim.Optimizer | Sequence[torch.optim.Optimizer], data: Any = None,
           test: tuple[Any, Callable[[Any], Any]] | None = None, keep: Keep = ()) -> Script:
    """Joins the run with a PyTorch model.

    Args:
        model: The model, already on its device, or a list or dictionary of models.
        optimizer: The optimizer of the model's parameters, or a list of optimizers.
        data: A map-style dataset, or a DataLoader over one, for `batches()`.
        test: A pair of a test dataset (or DataLoader) and a function. The function takes a batch
            and returns the sum of its losses, or that sum and the number of correct predictions.
        keep: Other objects whose `state_dict()` checkpoints should include, such as a scheduler.
    """
    from ._attach.pytorch import Script
    from ._attach.standalone import find_worker

    return Script(find_worker(), model, optimizer, data, test, keep)


def attach_arrays(arrays: Sequence[ArrayLike], samples: int = 0,
                  test: tuple[int, ArrayScore] | None = None, keep: Keep = ()) -> Arrays:
    """Joins the run with NumPy or JAX arrays.

    Args:
        arrays: The initial weights.
        samples: The number of training samples.
        test: A pair of the number of test samples and a function. The function takes the arrays,
            a list of sample indices, and whether they index the test set (some strategies compare
            training losses). It returns the sum of the losses and the number of correct
            predictions.
        keep: Other objects whose `state_dict()` checkpoints should include.
    """
    from ._attach.arrays import Arrays
    from ._attach.standalone import find_worker

    return Arrays(find_worker(), arrays, samples, test, keep)


def init_process_group(backend: str | None = None, **options: Any) -> None:
    """Replaces torch.distributed.init_process_group, so that collectives use dstrain's connections.
    Use it with DistributedDataParallel and the libraries that build on it.

    Args:
        backend: "nccl" keeps NCCL among the GPUs of one host. See dstrain-group(7).
        options: Other arguments of PyTorch's function, such as `timeout`.
    """
    __import__("torch")  # first, because its import hook loads the following modules
    from ._torch import private

    private.require("group")
    from ._group import script

    script.init_process_group(backend, **options)
