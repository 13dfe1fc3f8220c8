"""Training of NumPy or JAX arrays: dstrain.attach_arrays."""

from __future__ import annotations

import pickle
import random
import sys
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, BinaryIO, SupportsFloat, SupportsInt

import numpy

from .._connection import BLOCKS, GRADIENT, WEIGHT, Link
from .._messages import Initial, Ready, Save, Summed
from .kept import Kept, State
from .run import NOTHING, Keep, Run
from .standalone import Standalone

if TYPE_CHECKING:  # older versions of NumPy lack these types
    from numpy.typing import ArrayLike, NDArray

    Floats = NDArray[numpy.float32]
    ArrayScore = Callable[[list[Floats], Sequence[int], bool], tuple[SupportsFloat, SupportsInt]]


class Arrays(Run):
    """A run over float arrays, whose gradients any framework may compute."""

    def __init__(self, link: Link | Standalone, arrays: Sequence[ArrayLike], samples: int,
                 test: tuple[int, ArrayScore] | None, keep: Keep) -> None:
        self._test = test
        self._keep = Kept(keep)
        first = [numpy.asarray(array, dtype=numpy.float32) for array in arrays]
        super().__init__(link, {
            "tensors": [(f"array.{i}", False, list(a.shape)) for i, a in enumerate(first)],
            "samples": samples, "test": test[0] if test else 0, "accuracy": bool(test),
            "software": f"Python {sys.version.split()[0]}, NumPy {numpy.__version__}", "lr": 0.0,
            "hides_state": True,
        })
        floats = numpy.frombuffer(self._worker.memory, dtype=numpy.float32)
        self._at: list[list[Floats]] = [[] for _ in range(BLOCKS)]
        for block, views in enumerate(self._at):
            offset = block * self._worker.layout.block_floats
            for array in first:
                views.append(floats[offset : offset + array.size].reshape(array.shape))
                offset += array.size
        for at, array in zip(self._at[WEIGHT], first):
            at[...] = array
        self.arrays = self._at[WEIGHT]
        self._worker.link.send(Initial())
        self._await_step()

    def sum(self, gradients: Sequence[ArrayLike]) -> list[Floats]:
        """Combines this rank's gradients with the others'. Returns the global batch's mean."""
        self._await_step()
        if self.ended:
            self._exit_loop()
        for at, gradient in zip(self._at[GRADIENT], gradients):
            numpy.multiply(gradient, self._weight, out=at)
        self._worker.link.send(Ready())
        self._summed = self._await(Summed)
        return self._at[GRADIENT]

    def update(self, arrays: Sequence[ArrayLike], lr: float = 0.0) -> list[Floats]:
        """Ends a step with these weights. Returns the next step's, which may have been averaged."""
        for at, array in zip(self._at[WEIGHT], arrays):
            if at is not array:
                at[...] = array
        self._lr = lr
        self._updated()
        return self.arrays

    def batches(self) -> Iterator[list[int]]:
        """Yields this rank's sample indices, one batch per step, until training ends."""
        end = self._last_step()
        while not self.ended and self._step < end:
            yield self.samples()

    def _close_step(self) -> None:
        if self._summed is not NOTHING:
            self._updated()

    def _empty_pass(self) -> None:
        self.sum([0.0] * len(self.arrays))

    def _take(self, block: int) -> None:
        self.arrays = self._at[block]

    def _fetch(self) -> None:
        pass  # update() has already written them

    def _score(self, test: bool, samples: Sequence[int]) -> tuple[float, int]:
        if not self._test:
            raise RuntimeError("this sync strategy needs to evaluate the loss; call "
                               "dstrain.attach_arrays with test=(samples, score)")
        loss, right = self._test[1](self.arrays, samples, test)
        return float(loss), int(right)

    def _save(self, request: Save, state: State, out: BinaryIO) -> None:
        if request.common:
            state.update(self._keep.save())
        if request.own:
            state["random"] = [random.getstate(), numpy.random.get_state()]
        pickle.dump(state, out, protocol=5)  # earlier protocols copy arrays

    def _restore(self, file: BinaryIO) -> State:
        state: State = pickle.load(file)
        self._keep.restore(state)
        if "random" in state:
            random.setstate(state["random"][0])
            numpy.random.set_state(state["random"][1])
        return state
