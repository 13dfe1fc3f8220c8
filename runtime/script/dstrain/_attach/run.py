"""The training protocol that PyTorch scripts and array scripts share."""

from __future__ import annotations

import os
import pickle
from collections.abc import Iterator, Sequence
from typing import Any, BinaryIO, NoReturn, TypeVar

from .. import _messages as messages
from .._connection import ASYNC, BLOCKS, REPLICATED, SUMS, WEIGHT, Link, notify
from . import checkpoint
from .kept import warn_once
from .standalone import Standalone

Keep = Sequence[Any]  # objects with state_dict and load_state_dict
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
    count: int  # this rank's batch size in the current step
    test_loss: float | None = None  # of the latest evaluation, over all test samples
    test_accuracy: float | None = None
    stopped = False  # the run was stopped before training was complete
    _most = 0  # evaluation batch size; 0 selects the default
    _accuracy = True  # the score function counts correct predictions

    def __init__(self, link: Link | Standalone, about: dict[str, Any]) -> None:
        self.rank = int(os.environ.get("DSTRAIN_RANK", 0))
        self.world = int(os.environ.get("DSTRAIN_WORLD", 1))
        self.step, self.count, self.ended = 0, 0, False
        self._link, self._step = link, 0  # `step` advances earlier, with the update
        self._part = self._weight = 1.0  # this rank's fraction of the samples, and of the gradient
        self._known: list[list[int]] = []  # sample indices per step, starting at step _first
        self._first = 0
        self._loss: Any = None
        self._right: Any = 0
        self._lr: float = about["lr"]
        self._summed = NOTHING  # the Summed message of the current step
        self._begun = False  # the worker has announced the current step
        self._keeps = False  # the gradient of the current step stays on the GPU
        self._stepped = False  # this process has completed a step
        self._looped = False  # the script has used batches()
        self._finished = 0  # the completed steps when the script ended early
        self._epoch_end = 0  # within epochs(): the step after the current epoch
        self._postponed: messages.Save | None = None
        self._memory, layout = link.join(about, messages.Memory)
        self._block, self._leaves = layout.block_floats, layout.leaves_momentum
        self.steps = layout.steps
        mode = link.expect(messages.Mode)
        self._mode, self.steps_per_epoch, self._batch = mode.flags, mode.steps_per_epoch, mode.batch
        if isinstance(link, Link):
            link.on_exit = self._finish

    # Implemented by subclasses.

    def _take(self, block: int) -> None:
        """Switches the model to the weights in a block."""
        raise NotImplementedError

    def _fetch(self) -> None:
        """Writes the weights to their block."""
        raise NotImplementedError

    def _score(self, test: bool, samples: Sequence[int]) -> tuple[float, int]:
        raise NotImplementedError

    def _state(self, common: bool, own: bool, out: BinaryIO) -> None:
        raise NotImplementedError

    def _restore(self, file: BinaryIO) -> None:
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

    def _summarise(self) -> Any:
        """Returns this rank's input to _compare."""

    def _compare(self, summaries: list[Any], completed: int, finished: bool) -> None:
        """Checks that the ranks agree."""

    # Messages from the worker.

    def _serve(self, *wanted: type[messages.Message]) -> messages.Message:
        """Handles the worker's requests until a message of a wanted type or End arrives."""
        with self._link.lock:
            while True:
                message = self._link.receive()
                if isinstance(message, messages.End):
                    self.ended, self.stopped = True, message.stopped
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
            self._link.send(messages.Score(correct=right, loss=loss / max(len(samples), 1)))
        elif isinstance(message, messages.Fetch):
            self._fetch()
            self._link.send(messages.Fetched())
        elif isinstance(message, messages.Save):
            with checkpoint.writer(self._link) as file:
                self._state(message.common, message.own, file)
        elif isinstance(message, messages.Restore):
            with checkpoint.reader(self._link) as file:
                self._restore(file)
        elif isinstance(message, messages.Start):
            self._start()
            self._link.send(messages.Initial())
        elif isinstance(message, messages.Meet):
            parts = self._gather(FOR_MEET, (self._finished, self._summarise()))
            finished = min((steps for steps, _ in parts if steps), default=0)
            self._compare([summary for _, summary in parts], finished or message.completed_steps,
                          bool(finished))
            self._link.send(messages.Met(fewest_steps=finished))

    def _gather(self, purpose: int, value: Any) -> list[Any]:
        """Returns the values of all ranks, in rank order."""
        if self.world == 1 or isinstance(self._link, Standalone):
            return [value]
        with self._link.lock:
            self._link.send(messages.Gather(purpose, pickle.dumps((purpose, value))))
            parts = unpack(self._await(messages.Gathered).text)
        if any(other != purpose for other, _ in parts):
            raise RuntimeError("only some of the ranks called run.mean(); every rank must call it")
        return [value for _, value in parts]

    def _score_block(self, block: int, test: bool, samples: Sequence[int]) -> tuple[float, int]:
        """Returns the sum of the losses and the correct predictions of the weights in a block."""
        loss, right, many = 0.0, 0, self._most or max(self.count, 64)
        self._take(block)
        for at in range(0, len(samples), many):
            part = self._score(test, samples[at : at + many])
            loss, right = loss + part[0], right + part[1]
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
        self._link.send(messages.Score(correct=right, loss=loss))

    # Steps.

    def _enter_step(self, step: int, count: int, part: float, changed: bool) -> None:
        self.step = self._step = step
        self.count, self._part, self._weight, self._begun = count, part, part, True
        self._begin_step(changed)

    def _await_step(self, postpones: bool = False) -> None:
        """Waits for the next step, or with `postpones` only until a checkpoint is due."""
        if self._begun or self.ended:
            return
        save, self._postponed = self._postponed, None
        if save:
            with self._link.lock:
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
            self._begin_step(not self._mode & REPLICATED)

    def _updated(self) -> None:
        """Ends the current step."""
        logged, loss = self._loss is not None, float("nan")
        if logged:
            loss = float(self._loss) if self._weight else 0.0
            if self._weight != self._part and self.count:  # see weigh()
                loss *= self._weight * self._batch_size() / self.count
        right = int(self._right) if self.count else 0
        self._link.send(messages.Updated(correct=right, has_loss=logged, mean_loss=loss,
                                         lr=self._lr, samples=self.count))
        summed, self._summed = self._summed, NOTHING
        self._loss, self._right, self._begun, self._stepped = None, 0, False, True
        self._step += 1
        if summed.continues:
            self._enter_step(self._step, summed.next_samples, summed.next_fraction, False)
        else:
            # The code after an epoch belongs to its checkpoint.
            self._await_step(postpones=self._step == self._epoch_end)

    def _batch_size(self) -> int:
        """Returns the number of samples of all ranks in the current step."""
        return self._batch

    def _limit(self) -> float:
        """Returns the most steps of this rank. Asynchronous ranks take different numbers."""
        return float("inf") if self._mode & ASYNC else self.steps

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

    def _finish(self) -> None:
        """Completes the run after the script has ended by itself."""
        self._epoch_end = 0
        self._close_step()
        self._await_step()
        if self.ended or not self._stepped:
            return
        self._finished = self._step
        self._link.send(messages.Finish())
        while not self.ended:  # until the ranks have agreed on a last step
            self._empty_pass()
            self._close_step()

    def _exit_loop(self) -> NoReturn:
        reason = "the run was stopped" if self.stopped else "training is complete"
        notify(f"{reason}; exiting from the script's training loop")
        raise SystemExit(0)

    def _positions(self, step: int) -> list[int]:
        with self._link.lock:
            if not self._first <= step < self._first + len(self._known):
                self._link.send(messages.Order(first_step=step))
                self._take_order(self._link.expect(messages.Ordered))
            return self._known[step - self._first]

    def _take_order(self, ordered: messages.Ordered) -> None:
        order = memoryview(self._memory)[4 * BLOCKS * self._block :].cast("I")
        self._first, self._known, at = ordered.first_step, [], 0
        for _ in range(ordered.steps):
            end = at + 1 + order[at]
            self._known.append(order[at + 1 : end].tolist())
            at = end

    # Public methods.

    def samples(self, step: int | None = None) -> list[int]:
        """Returns this rank's sample indices for a step, by default the current step."""
        return self._positions(self.step if step is None else step)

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
        self._finish()

    def log(self, loss: Any, right: Any = 0) -> None:
        """Records this step's mean loss and, optionally, its number of correct predictions."""
        self._loss, self._right = loss.detach() if hasattr(loss, "detach") else loss, right

    def mean(self, value: Any, weight: float = 1.0) -> float:
        """Returns the weighted mean of a number over the ranks. Every rank must call it."""
        if self._mode & ASYNC:
            raise RuntimeError("run.mean() does not work with an asynchronous sync strategy; use "
                               "run.test_loss or a synchronous strategy")
        number = float(value.detach() if hasattr(value, "detach") else value)
        parts = [part for part in self._gather(FOR_MEAN, (number, float(weight))) if part[1]]
        total = sum(share for _, share in parts)
        return float(sum(term * share for term, share in parts) / total) if total else float("nan")

    def weigh(self, count: Any) -> None:
        """Weights this rank's gradient by `count`, such as its tokens, instead of its samples.

        Every rank must call it, in each step, before the backward pass.
        """
        if not float(count) >= 0:
            raise ValueError(f"run.weigh() needs a count of zero or more, not {count}")
        if self._mode & SUMS and not self.ended:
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
    parts, at, view = [], 0, memoryview(text)
    while at < len(text):
        end = at + 8 + int.from_bytes(view[at : at + 8], "little")
        parts.append(pickle.loads(view[at + 8 : end]))
        at = end
    return parts
