"""Finds the part of a DDP model that can be divided, and divides it while its trial holds."""

from __future__ import annotations

import contextlib
import enum
import functools
import time
from collections.abc import Iterator
from typing import NamedTuple

import torch
from torch import nn

from .._group.usage import usage
from .._patch import intercept
from . import trial
from .rows import Arguments, Division, Forward, Indivisible, Pass, Peers, divide, loans_for, slowest
from .state import state_of

GAIN = 1.04  # required of a new division
LIGHTER = 4  # an inner part is tried first if it sends this many times fewer bytes


class Phase(enum.Enum):
    EQUAL = enum.auto()
    OBSERVE = enum.auto()
    TRY = enum.auto()
    DIVIDE = enum.auto()


class Offer(NamedTuple):
    """A rank's message at the start of a pass."""

    rows: int  # 0: its call is not like that of the trial
    signature: int
    speed: float
    lr: str
    problem: str


def clock(device: torch.device) -> float:
    """Returns a time that stands still during collectives."""
    if device.type == "cuda":
        torch.cuda.synchronize(device)
    return time.monotonic() - usage.blocked_s


def _redirect(module: nn.Module, handler: Forward, undo: contextlib.ExitStack) -> None:
    def bound(call: Forward, owner: nn.Module, /, *args: object, **options: object) -> object:
        if not torch.is_grad_enabled():
            return call(owner, *args, **options)
        return handler(functools.partial(call, owner), *args, **options)

    undo.callback(intercept((module, "forward"), bound).remove)


class Lender:
    """All ranks have the same phase, division and refusal."""

    def __init__(self, peers: Peers) -> None:
        self._peers = peers
        self.phase = Phase.EQUAL
        self.division: Division | None = None
        self.refusal = ""  # why the batches must stay equal
        self.problem = ""  # the same, until the other ranks know it
        self.lr = ""
        self.speed = 0.0  # rows per second, if measured
        self.equal: tuple[int, ...] = ()  # each rank's own rows in the latest pass that they shared
        self.passes = 0  # that were like the trial, since the caller has reset this
        self.seconds: float | None = None  # if set, sums the time that whole batches would take
        self._observers: list[trial.Observer] = []
        self._untried: list[nn.Module] = []  # the first is being tried or divided
        self._state: list[object] = []
        self._signatures: set[int] = set()  # that have been tried
        self._has_offered = False

    def verify(self, model: nn.Module) -> None:
        self.phase = Phase.OBSERVE
        self._observers = list(map(trial.Observer, trial.candidates(model)))

    def stop(self, refusal: str = "") -> None:
        self.phase = Phase.EQUAL
        self.refusal = refusal
        self.division = None
        self._observers = []
        self._untried = []

    @contextlib.contextmanager
    def forward(self) -> Iterator[None]:
        self._has_offered = self.phase not in (Phase.TRY, Phase.DIVIDE)
        with contextlib.ExitStack() as undo:
            for observer in self._observers:
                _redirect(observer.module, observer.call, undo)
            if not self._has_offered:
                _redirect(self._untried[0], self._call, undo)
            yield
        if not self._has_offered:  # the model has skipped that part
            self._offer(None)

    @contextlib.contextmanager
    def backward(self, loss: object) -> Iterator[None]:
        with contextlib.ExitStack() as undo:
            for observer in self._observers:
                _redirect(observer.module, observer.call, undo)
                undo.enter_context(observer.backward(loss))
            yield

    def _offer(self, arguments: Arguments | None) -> bool:
        """Returns whether all ranks can divide this pass."""
        self._has_offered = True
        signature = arguments.signature() if arguments else 0
        is_like = ((self.phase is Phase.TRY or signature in self._signatures)
                   and self._state == state_of(self._untried[0]))
        own = Offer(arguments.rows if arguments and is_like else 0, signature, self.speed,
                    self.lr, self.problem if self.phase is Phase.DIVIDE else "")
        offers = [Offer(*reply) if reply else own._replace(problem="a rank is lost")
                  for reply in self._peers.gather(own)]
        if problem := max(offer.problem for offer in offers):
            self.stop(problem)
        elif any(offer.lr != own.lr for offer in offers):
            self.stop("the ranks have different learning rates")
        elif all(offer.rows and offer.signature == signature for offer in offers):
            self.equal = tuple(offer.rows for offer in offers)
            self._signatures.add(signature)
            self.passes += 1
            self._follow(tuple(offer.speed for offer in offers))
            return True
        return False

    def _follow(self, speeds: tuple[float, ...]) -> None:
        """The speed of a shared or virtual machine changes within seconds."""
        if self.division and all(speeds):
            best = self.division._replace(speeds=speeds)
            now_s = slowest(divide(self.equal, self.division), speeds)
            if now_s > GAIN * slowest(divide(self.equal, best), speeds):
                self.division = best

    def _call(self, forward: Forward, /, *args: object, **options: object) -> object:
        arguments = None
        with contextlib.suppress(Indivisible):
            arguments = Arguments(args, options)
        if self._has_offered or not self._offer(arguments) or not arguments:
            return forward(*args, **options)
        if self.phase is Phase.DIVIDE:
            return self._divide(forward, arguments)
        problem = trial.compare(self._peers, self._untried[0], forward, arguments)
        self.problem = self.problem or problem
        return forward(*args, **options)

    def _divide(self, forward: Forward, arguments: Arguments) -> object:
        def timed(*args: object, **options: object) -> object:
            began = clock(device)
            result = forward(*args, **options)
            self.seconds = (self.seconds or 0.0) + (clock(device) - began) / load
            return result

        device = self._peers.device
        sizes = divide(self.equal, self.division)
        load = sizes[self._peers.rank] / arguments.rows
        divided = Pass(self._peers, forward if self.seconds is None else timed, arguments)
        with trial.separate_draws(device):
            result = divided.run(loans_for(self.equal, sizes))
        self.problem = divided.problem
        return result

    def end_step(self) -> None:
        if self.phase is Phase.OBSERVE:
            self._choose()
        elif self.phase is Phase.TRY:
            if not self._signatures:
                self.problem = "the model's attributes or arguments vary between steps or ranks"
            if problem := max(reply or "" for reply in self._peers.gather(self.problem)):
                self._try(self._untried[1:], problem)
            else:
                self.phase = Phase.DIVIDE

    def _choose(self) -> None:
        replies = self._peers.gather([(o.problem, o.bytes) for o in self._observers])
        problems = []
        sizes = {}
        for observer, reports in zip(self._observers, zip(*filter(None, replies))):
            if problem := max(problem for problem, _ in reports):
                problems.append(problem)
            elif size := min(size for _, size in reports):
                sizes[observer.module] = size
        self._observers = []
        if trial.LOCAL_GRADIENTS in problems:
            self.stop(trial.LOCAL_GRADIENTS)
            return
        self._try(sorted(sizes, key=lambda module: sizes[module] > LIGHTER * min(sizes.values())),
                  problems[0] if problems else "dstrain cannot follow the model's forward pass")

    def _try(self, modules: list[nn.Module], refusal: str) -> None:
        if not modules:
            self.stop(refusal)
            return
        self.phase = Phase.TRY
        self.problem = ""
        self._untried = modules
        self._state = state_of(modules[0])
        self._signatures.clear()
