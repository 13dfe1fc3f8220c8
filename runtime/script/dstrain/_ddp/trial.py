"""Checks that rows.py can divide a module, without changing the script's training.

One step is only observed, to show that a call has no effect other than its outputs. In the next,
the module can therefore be called twice more, whole and divided, to compare the results.
"""

from __future__ import annotations

import contextlib
import functools
import math
import random
import sys
import zlib
from collections.abc import Iterable, Iterator
from typing import Any

import torch
from torch import Tensor, nn
from torch.utils import _pytree

from .._group.usage import usage
from .._patch import intercept
from .._torch.tensors import Digests, digests
from .rows import (
    Arguments,
    Forward,
    Indivisible,
    Loan,
    Pass,
    Peers,
    check_types,
    has_gradient,
    tensors_in,
    weight_of,
)
from .state import has_hooks, state_of

TOLERANCE = 1e-4  # relative error in float32 on CPUs
ROUGH_TOLERANCE = 2e-2  # with 16 bits, and on GPUs, which may use TF32
LOCAL_GRADIENTS = "the script uses a rank's own gradients before they are summed"


def candidates(model: nn.Module) -> list[nn.Module]:
    """Returns the model, and then its nested parts that have most of its parameters."""
    sizes = {part: sum(map(torch.numel, part.parameters())) for part in model.modules()}
    return [part for part, size in sizes.items()
            if 2 * size > sizes[model] and not isinstance(part, torch.jit.ScriptModule)]


def _contents(module: nn.Module, arguments: Arguments) -> Digests:
    held = (value for layer in module.modules() for value in vars(layer).values())
    tensors = tensors_in([*module.buffers(), *held, *arguments.values])
    return digests((str(i), t) for i, t in enumerate(tensors) if t.layout == torch.strided)


def _gradients(module: nn.Module) -> Digests:
    return digests((name, weight.grad.to_dense()) for name, weight in module.named_parameters()
                   if weight.grad is not None)


def _graph(tensors: Iterable[Tensor], ends: set[object]) -> set[Any]:
    """Returns the nodes of autograd's graph that can be reached without passing `ends`."""
    found = set()
    pending = [tensor.grad_fn for tensor in tensors]
    while pending:
        node = pending.pop()
        if node is not None and node not in found and node not in ends:
            found.add(node)
            pending += [child for child, _ in node.next_functions]
    return found


class Observer:
    """Watches the calls of a module during one step."""

    def __init__(self, module: nn.Module) -> None:
        self.module = module
        self.problem = ""
        self.bytes = 0  # of the inputs and outputs; 0: the module was not called
        self._inner: set[Any] = set()  # nodes that the calls have created
        self._outputs: set[object] = set()  # nodes of their results
        self._accumulated: Digests | None = None

    def _check_gradient(self, _: Tensor) -> None:
        if not usage.in_backward:
            self.problem = LOCAL_GRADIENTS

    def call(self, forward: Forward, /, *args: object, **options: object) -> object:
        try:
            arguments = Arguments(args, options)
        except Indivisible as reason:
            self.problem = str(reason)
            return forward(*args, **options)
        state, contents = state_of(self.module), _contents(self.module, arguments)
        sent = usage.bytes
        result = forward(*args, **options)
        if usage.in_backward:
            self.problem = "the backward pass repeats the whole model"
        elif self._accumulated and self._accumulated != _gradients(self.module):
            self.problem = LOCAL_GRADIENTS
        elif sent != usage.bytes or has_hooks(self.module):
            self.problem = "the model's layers have hooks, or call collectives"
        elif state != state_of(self.module) or contents != _contents(self.module, arguments):
            self.problem = "a forward pass changes the model's state, as batch normalisation does"
        outputs, _ = _pytree.tree_flatten(result)
        try:
            check_types(outputs, "returns")
            for output in outputs:
                weight_of(output, arguments.rows)
        except Indivisible as reason:
            self.problem = self.problem or str(reason)
        self.bytes += sum(t.numel() * t.element_size()
                          for t in tensors_in([*arguments.values, *outputs]))
        return result if self.problem else self._mark(result)

    def _mark(self, result: object) -> object:
        """Copies the rows, to tell the caller's uses of them from the module's. A mean stays as it
        is, because the observer of an enclosing module must recognise it."""
        outputs, tree = _pytree.tree_flatten(result)
        self._inner |= _graph(tensors_in(outputs), set())
        outputs = [v.clone() if has_gradient(v) and v.dim() else v for v in outputs]
        for output in filter(has_gradient, outputs):
            self._outputs.add(output.grad_fn)
            output.register_hook(self._check_gradient)
        return _pytree.tree_unflatten(outputs, tree)

    @contextlib.contextmanager
    def backward(self, loss: object) -> Iterator[None]:
        """Weights, and autocast's copies of them, may be used anywhere."""
        shared = _graph(tensors_in(_pytree.tree_flatten(loss)[0]), self._outputs) & self._inner
        if any(node.next_functions and "ToCopy" not in node.name() for node in shared):
            self.problem = "the loss uses values that the model does not return"
        self._inner.clear()
        self._outputs.clear()
        yield
        self._accumulated = _gradients(self.module)


def _generators(device: torch.device) -> list[torch.Generator]:
    if device.type == "cuda":
        return [torch.default_generator, torch.cuda.default_generators[device.index]]
    return [torch.default_generator]


@contextlib.contextmanager
def separate_draws(device: torch.device) -> Iterator[None]:
    """Dropout draws more numbers on a rank with more rows. Advancing each generator by one draw
    instead keeps ranks with one seed in step."""
    saved = []
    for generator in _generators(device):
        state = generator.get_state()
        generator.manual_seed(zlib.crc32(bytes(state.tolist())))
        saved.append((generator, state, generator.get_state()))
    try:
        yield
    finally:
        for generator, state, seeded in saved:
            has_drawn = not torch.equal(seeded, generator.get_state())
            generator.set_state(state)
            if has_drawn:
                torch.rand(1, generator=generator, device=generator.device)


def _without_dropout(module: nn.Module, undo: contextlib.ExitStack) -> None:
    """Evaluation mode would also hide whatever else the module does only in training."""
    def skip(_: Forward, /, input: Tensor, *__: object, **___: object) -> Tensor:
        return input

    for name in "dropout", "dropout1d", "dropout2d", "dropout3d", "alpha_dropout":
        undo.callback(intercept((nn.functional, name), skip, aliases=False).remove)
    for layer in module.modules():
        for name, value in vars(layer).items():
            if type(value) is float and ("drop" in name or isinstance(layer, nn.Dropout)):
                undo.callback(setattr, layer, name, value)
                setattr(layer, name, 0.0)


def _random_states(device: torch.device, undo: contextlib.ExitStack) -> list[object]:
    """Returns the states of the global generators, which `undo` will restore."""
    states: list[object] = [random.getstate()]
    undo.callback(random.setstate, random.getstate())
    if numpy := sys.modules.get("numpy.random"):
        states.append(repr(numpy.get_state()))
        undo.callback(numpy.set_state, numpy.get_state())
    for generator in _generators(device):
        states.append(generator.get_state().tolist())
        undo.callback(generator.set_state, generator.get_state())
    return states


def _probe(module: nn.Module, result: object) -> tuple[list[Tensor], Tensor]:
    """Returns the outputs, and a few sums of the gradient of a fixed random function of them."""
    outputs = tensors_in(_pytree.tree_flatten(result)[0])
    varying = list(filter(has_gradient, outputs))
    draw = functools.partial(torch.randn, generator=torch.Generator().manual_seed(0), device="cpu")
    gradients = torch.autograd.grad(
        varying, list(filter(has_gradient, module.parameters())),
        [(draw(t.shape) / math.sqrt(t.numel())).to(t) for t in varying], allow_unused=True)
    summary = digests((str(i), g.to_dense()) for i, g in enumerate(tensors_in(gradients)))
    sums = torch.tensor([digest[2:] for digest in summary["tensors"].values()], device="cpu")
    return [output.detach() for output in outputs], sums.sum(0)


def _error(expected: Tensor, found: Tensor) -> float:
    if expected.shape != found.shape:
        return math.inf
    expected, found = (tensor.float().nan_to_num(0, 0, 0) for tensor in (expected, found))
    return float((expected - found).norm() / expected.norm().clamp(min=1e-30))


def compare(peers: Peers, module: nn.Module, forward: Forward, arguments: Arguments) -> str:
    """Returns why the module cannot be divided, or "". Each rank lends rows to the next, and keeps
    an odd number, which separates rows that belong together in pairs."""
    product = torch.ones(1, 1, device="cpu") @ torch.ones(1, 1, device="cpu")  # reveals autocast
    is_rough = (peers.device.type != "cpu"
                or any(tensor.element_size() < 4 for tensor in (product, *module.parameters())))
    with contextlib.ExitStack() as undo:
        _without_dropout(module, undo)
        states = _random_states(peers.device, undo)
        problem = "" if arguments.rows > 1 else "a batch has only one sample"
        try:
            expected, sums = _probe(module, arguments.call(forward, arguments.values))
        except Exception as error:
            problem = f"dstrain cannot test the model's gradients ({error!r:.200})"
        if states != _random_states(peers.device, contextlib.ExitStack()):
            problem = "the model draws random numbers other than for dropout"
        replies = [reply or ("a rank is lost", 0)
                   for reply in peers.gather((problem, arguments.rows))]
        if problem := max(text for text, _ in replies):
            return problem
        divided = Pass(peers, forward, arguments)
        found, found_sums = _probe(module, divided.run([
            Loan(rank, (rank + 1) % len(replies), rows - (rows // 2 | 1))
            for rank, (_, rows) in enumerate(replies)]))
    parts = list(filter(None, peers.gather([sums.tolist(), found_sums.tolist()])))
    errors = [*map(_error, expected, found), _error(*torch.tensor(parts, device="cpu").sum(0))]
    if all(error <= (ROUGH_TOLERANCE if is_rough else TOLERANCE) for error in errors):
        return divided.problem
    return "the model's result for a sample depends on the other samples, or on the rank"
