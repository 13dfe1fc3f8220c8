"""The training protocol that PyTorch scripts and array scripts share."""

from __future__ import annotations

import os
import pickle
from collections.abc import Iterator, Sequence
from typing import Any, BinaryIO, NoReturn, SupportsFloat, SupportsInt, TypeVar

from .. import _messages as messages
from .._connection import WEIGHT, Link, notify
from . import checkpoint
from .kept import State, Stateful, warn_once
from .standalone import Standalone
from .worker import Worker

Keep = Sequence[Stateful]
T = TypeVar("T")
Reply = TypeVar("Reply", messages.Summed, messages.Gathered)

FOR_START, FOR_MEET, FOR_SCORE, FOR_MEAN, FOR_WEIGH = range(1, 6)  # enum peers_call
NOTHING = messages.Summed()  # no gradient has been summed in this step


class Run:
    """One rank of a training run: its position, its progress and its samples."""

    rank: int  # from 0
    world: int  # number of ranks
    step: int  # from 0
    steps: int  # total number of steps
    steps_per_epoch: int
    count = 0  # this rank's batch size in the current step
    test_loss: float | None = None  # of the latest evaluation, over all test samples
    test_accuracy: float | None = None
    stopped = False  # the run was stopped before training was complete
    _most = 0  # evaluation batch size; 0 selects the default
    _accuracy = True  # the score function counts correct predictions

    def __init__(self, link: Link | Standalone, about: dict[str, Any]) -> None:
        self.rank = int(os.environ.get("DSTRAIN_RANK", 0))
        self.world = int(os.environ.get("DSTRAIN_WORLD", 1))
        self.step = self._step = 0  # `step` advances earlier, with the update
        self.ended = False
        self._part = self._weight = 1.0  # this rank's fraction of the samples, and of the gradient
        self._loss: SupportsFloat | None = None
        self._right: SupportsInt = 0
        self._lr: float = about["lr"]
        self._summed = NOTHING  # the Summed message of the current step
        self._begun = False  # the worker has announced the current step
        self._keeps = False  # the gradient of the current step stays on the GPU
        self._stepped = False  # this process has completed a step
        self._looped = False  # the script has used batches()
        self._finished = 0  # the completed steps when the script ended early
        self._epoch_end = 0  # within epochs(): the step after the current epoch
        self._postponed: messages.Save | None = None
        self._worker = Worker(link, about)
        self.steps = self._worker.layout.steps
        self.steps_per_epoch = self._worker.mode.steps_per_epoch
        if isinstance(link, Link):
            link.on_exit = self.finish

    # Implemented by subclasses.

    def _take(self, block: int) -> None:
        """Switches the model to the weights in a block."""
        raise NotImplementedError

    def _fetch(self) -> None:
        """Writes the weights to their block."""
        raise NotImplementedError

    def _score(self, test: bool, samples: Sequence[int]) -> tuple[float, int]:
        raise NotImplementedError

    def _save(self, request: messages.Save, state: State, out: BinaryIO) -> None:
        """Completes the state and writes it."""
        raise NotImplementedError

    def _restore(self, file: BinaryIO) -> State:
        raise NotImplementedError

    def _close_step(self) -> None:
        """Ends the current step if it has computed a gradient."""
        raise NotImplementedError

    def _empty_pass(self) -> None:
        """Contributes a gradient of zeros."""
        raise NotImplementedError

    def _start(self) -> None:
        """Called once the initial or restored state is complete."""

    def _begin_step(self, changed: bool) -> None:
        """Called before each step, and at the end. The strategy may have changed the weights."""

    def _share_state(self) -> None:
        """Makes the optimizer state equal on all ranks."""

    def _meet(self, completed: int) -> int:
        """Returns the fewest steps of the ranks whose scripts have ended, or 0 if none has."""
        return min(filter(None, self._gather(FOR_MEET, self._finished)), default=0)

    # Messages from the worker.

    def _serve(self, *wanted: type[messages.Message]) -> messages.Message:
        """Handles the worker's requests until a message of a wanted type or End arrives."""
        with self._worker.link.lock:
            while True:
                message = self._worker.link.receive()
                if isinstance(message, messages.End):
                    self.ended = True
                    self.stopped = message.stopped
                    return message
                if isinstance(message, wanted):
                    return message
                self._handle(message)

    def _await(self, kind: type[Reply]) -> Reply:
        """Returns the next message of this type, or an empty message if training ends first."""
        message = self._serve(kind)
        return message if isinstance(message, kind) else kind()

    def _handle(self, message: messages.Message) -> None:
        if isinstance(message, messages.Evaluate):
            self._evaluate(message)
        elif isinstance(message, messages.Loss):
            samples = self.samples(message.step)
            loss, right = self._score_block(message.block, False, samples)
            self._worker.link.send(messages.Score(right, loss / max(len(samples), 1)))
        elif isinstance(message, messages.Fetch):
            self._fetch()
            self._worker.link.send(messages.Fetched())
        elif isinstance(message, messages.Save):
            state = {"test": (self.test_loss, self.test_accuracy)} if message.common else {}
            with checkpoint.writer(self._worker.link) as file:
                self._save(message, state, file)
        elif isinstance(message, messages.Restore):
            with checkpoint.reader(self._worker.link) as file:
                state = self._restore(file)
            if "test" in state:
                self.test_loss, self.test_accuracy = state["test"]
        elif isinstance(message, messages.Start):
            self._start()
            self._worker.link.send(messages.Initial())
        elif isinstance(message, messages.Meet):
            self._worker.link.send(messages.Met(fewest_steps=self._meet(message.completed_steps)))

    def _gather(self, purpose: int, value: T) -> list[T]:
        """Returns the values of all ranks, in rank order."""
        if self.world == 1 or isinstance(self._worker.link, Standalone):
            return [value]
        with self._worker.link.lock:
            self._worker.link.send(messages.Gather(purpose, pickle.dumps((purpose, value))))
            parts = unpack(self._await(messages.Gathered).text)
        if any(other != purpose for other, _ in parts):
            raise RuntimeError("only some of the ranks called run.mean(); every rank must call it")
        return [value for _, value in parts]

    def _score_block(self, block: int, test: bool, samples: Sequence[int]) -> tuple[float, int]:
        """Returns the sum of the losses and the correct predictions of the weights in a block."""
        size = self._most or max(self.count, 64)
        loss = 0.0
        right = 0
        self._take(block)
        for at in range(0, len(samples), size):
            batch_loss, batch_right = self._score(test, samples[at : at + size])
            loss += batch_loss
            right += batch_right
        self._take(WEIGHT)
        return loss, right

    def _evaluate(self, request: messages.Evaluate) -> None:
        samples = range(request.first_sample, request.first_sample + request.samples)
        loss, right = self._score_block(request.block, True, samples)
        if request.is_slice:
            parts = self._gather(FOR_SCORE, (loss, right, len(samples)))
            losses, rights, count = (sum(column) for column in zip(*parts))
            self.test_loss = losses / count
            self.test_accuracy = rights / count if self._accuracy else None
        self._worker.link.send(messages.Score(correct=right, loss=loss))

    # Steps.

    def _enter_step(self, step: int, count: int, part: float, changed: bool) -> None:
        self.step = self._step = step
        self.count = count
        self._part = self._weight = part
        self._begun = True
        self._begin_step(changed)

    def _await_step(self, postpones: bool = False) -> None:
        """Waits for the next step, or with `postpones` only until a checkpoint is due."""
        if self._begun or self.ended:
            return
        save, self._postponed = self._postponed, None
        if save:
            with self._worker.link.lock:
                self._handle(save)
        message = self._serve(messages.Step, *([messages.Save] if postpones else []))
        if isinstance(message, messages.Step):
            self._keeps = message.keeps_gradient
            if message.flags & messages.SHARES_STATE:
                self._share_state()
            self._enter_step(message.index, message.samples, message.fraction, bool(message.flags))
        elif isinstance(message, messages.Save):
            self._postponed = message
        else:
            self._begin_step(not self._worker.replicates)

    def _updated(self) -> None:
        """Ends the current step."""
        loss = float("nan")
        if self._loss is not None:
            loss = float(self._loss) if self._weight else 0.0
            if self._weight != self._part and self.count:  # see weigh()
                loss *= self._weight * self._batch_size() / self.count
        right = int(self._right) if self.count else 0
        self._worker.link.send(messages.Updated(correct=right, has_loss=self._loss is not None,
                                                mean_loss=loss, lr=self._lr, samples=self.count))
        summed, self._summed = self._summed, NOTHING
        self._loss = None
        self._right = 0
        self._begun = False
        self._stepped = True
        self._step += 1
        if summed.continues:
            self._enter_step(self._step, summed.next_samples, summed.next_fraction, False)
        else:
            # The code after an epoch belongs to its checkpoint.
            self._await_step(postpones=self._step == self._epoch_end)

    def _batch_size(self) -> int:
        """Returns the number of samples of all ranks in the current step."""
        return self._worker.mode.batch

    def _limit(self) -> float:
        """Returns the most steps of this rank. Asynchronous ranks take different numbers."""
        return float("inf") if self._worker.is_asynchronous else self.steps

    def _last_step(self) -> float:
        """Prepares for a loop over batches. Returns the step before which that loop stops."""
        if self._looped and self.ended and not self.stopped:
            warn_once("run.batches() was called again after training had ended, and yields "
                      "nothing; one loop over it covers all epochs, so use "
                      "`for epoch in run.epochs()` as the outer loop")
        self._looped = True
        self._close_step()
        if self._step != self._epoch_end:
            self._await_step()
        return self._epoch_end or float("inf")

    def _exit_loop(self) -> NoReturn:
        reason = "the run was stopped" if self.stopped else "training is complete"
        notify(f"{reason}; exiting from the script's training loop")
        raise SystemExit(0)

    # Public methods.

    def samples(self, step: int | None = None) -> list[int]:
        """Returns this rank's sample indices for a step, by default the current step."""
        return self._worker.positions(self.step if step is None else step)

    def sampler(self) -> Iterator[list[int]]:
        """Yields the sample indices of each step. Use it as a DataLoader's `batch_sampler`."""
        return Sampler(self)

    def epochs(self) -> Iterator[int]:
        """Yields the remaining epochs, from 0. Within each, batches() covers only that epoch."""
        try:
            while True:
                self._close_step()
                self._await_step()
                if self.ended:
                    return
                epoch = self._step // self.steps_per_epoch
                self._epoch_end = int(min((epoch + 1) * self.steps_per_epoch, self._limit()))
                yield epoch
        finally:
            self._epoch_end = 0

    def finish(self) -> None:
        """Completes the run now, as exiting would, and gives the model the final weights."""
        self._epoch_end = 0
        self._close_step()
        self._await_step()
        if self.ended or not self._stepped:
            return
        self._finished = self._step
        self._worker.link.send(messages.Finish())
        while not self.ended:  # until the ranks have agreed on a last step
            self._empty_pass()
            self._close_step()

    def log(self, loss: SupportsFloat, right: SupportsInt = 0) -> None:
        """Records this step's mean loss and, optionally, its number of correct predictions."""
        self._loss = loss.detach() if hasattr(loss, "detach") else loss
        self._right = right

    def mean(self, value: SupportsFloat, weight: float = 1.0) -> float:
        """Returns the weighted mean of a number over the ranks. Every rank must call it."""
        if self._worker.is_asynchronous:
            raise RuntimeError("run.mean() does not work with an asynchronous sync strategy; use "
                               "run.test_loss or a synchronous strategy")
        number = float(value.detach() if hasattr(value, "detach") else value)
        parts = [part for part in self._gather(FOR_MEAN, (number, float(weight))) if part[1]]
        total = sum(share for _, share in parts)
        return float(sum(term * share for term, share in parts) / total) if total else float("nan")

    def weigh(self, count: SupportsFloat) -> None:
        """Weights this rank's gradient by `count`, such as its tokens, instead of its samples.

        Every rank must call it, in each step, before the backward pass.
        """
        if not float(count) >= 0:
            raise ValueError(f"run.weigh() needs a count of zero or more, not {count}")
        if self._worker.sums and not self.ended:
            total = sum(self._gather(FOR_WEIGH, float(count)))
            self._weight = float(count) / total if total else 0.0


class Sampler:
    """The result of Run.sampler. Each loop over it continues at the current step."""

    def __init__(self, run: Run) -> None:
        self._run = run
        self._steps: Iterator[list[int]] = iter(())

    def __iter__(self) -> Iterator[list[int]]:
        run = self._run
        if run.ended:  # the script would loop over empty epochs forever
            run._exit_loop()
        step = run.step
        while not run.ended:
            yield run.samples(step)
            step += 1
            if step >= (run._epoch_end or run._limit()):
                return

    def __next__(self) -> list[int]:
        samples = next(self._steps, None)
        if samples is None:
            self._steps = iter(self)
            return next(self._steps)
        return samples


def unpack(text: bytes) -> list[Any]:
    """Decodes the values that the worker has gathered from the ranks."""
    parts = []
    rest = memoryview(text)
    while rest:
        end = 8 + int.from_bytes(rest[:8], "little")
        parts.append(pickle.loads(rest[8:end]))
        rest = rest[end:]
    return parts
