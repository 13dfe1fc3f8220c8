"""Sums that bypass the sync strategy: of optimizer states, of weights that a script evaluates, and
of the gradients of a script that --auto cannot follow."""

from __future__ import annotations

from collections.abc import Sequence

import torch
from torch import Tensor
from torch.futures import Future
from torch.optim import Optimizer

from .._group import process_group
from .._group.backend import Group
from .._group.collectives import Collective
from .._group.work import Job
from .._torch import loss_scale
from .._torch.optimizer_state import share_state
from .._torch.optimizer_trial import keeps_average
from .._torch.tensors import real
from .broadcast import fingerprint

BLOCK = 128  # values with a common scale
LEVELS = 127
COMPARED = 4096  # elements of each tensor of an optimizer's state


def share_states(ranks: Sequence[int] | None, optimizers: list[Optimizer],
                 weights: Sequence[Tensor] = (), tensors: Sequence[Tensor] = (),
                 copies: bool = False) -> None:
    """Also averages the gradients of `weights`, and `tensors`. With `copies`, all take the first
    rank's values instead. The script's groups may be busy, or destroyed."""

    def share(collective: Collective) -> None:
        def add_up(tensor: Tensor) -> Tensor:
            if copies:
                group.island.broadcast(collective, tensor, 0)
                return tensor.mul_(collective.count)
            group.island.allreduce(collective, tensor, "SUM")
            return tensor

        counts = collective.gather_values([len(optimizers), len(weights)])
        for tensor in tensors:
            tensor.copy_(add_up(tensor.float().clone()) / len(counts))
        if all(count in (counts[0], None) for count in counts):  # or some rank has freed them
            share_state(optimizers, collective.gather_values, add_up)
            dense = [flags for flags in collective.gather_values(
                [w.grad is not None and not w.grad.is_sparse for w in weights]) if flags]
            scale = loss_scale.current_scale() or 1
            for grad in (real(w.grad) for w, *present in zip(weights, *dense) if all(present)):
                grad.copy_(add_up(grad.float() / scale) * (scale / len(counts)))

    group = process_group.private_group(ranks)
    group.island.devices = process_group.nccl_devices()
    group.island.local = None if ranks else process_group.host_group(None)
    call = "averaging the weights" if tensors else "averaging the optimizer states"
    group.submit(call, share, None, inline=True).wait()
    group.shutdown()


def states_differ(optimizers: list[Optimizer], device: torch.device) -> bool:
    """Each rank may have saved its own state during local steps, and sums need equal ones."""
    own = [fingerprint(value.flatten()[:COMPARED], 0)[0] for optimizer in optimizers
           if optimizer.state and keeps_average(optimizer, device)
           for state in optimizer.state.values() for value in state.values()
           if type(value) is Tensor and not value.is_sparse]
    return len(set(process_group.gather_values("comparing optimizers", sum(own))) - {None}) > 1


class Sums:
    """Gives all ranks the same sum. Between hosts, it can send 8 bits per value."""

    def __init__(self, quantises: bool) -> None:
        self.quantises = quantises
        self._generators: dict[torch.device, torch.Generator] = {}  # apart from the script's

    def start(self, group: Group, buffer: Tensor) -> Job | torch.distributed.Work:
        """Begins to sum a vector in place."""
        if not self.quantises or buffer.is_sparse or not buffer.is_floating_point():
            return group.allreduce([buffer])
        return group.submit(f"all_reduce({buffer.numel()} quantised values)",
                            lambda collective: self._sum(group, collective, buffer), None,
                            [buffer])

    def reduce(self, group: Group, buffer: Tensor) -> Future[Tensor]:
        """DDP's communication hook. Returns a future of the mean."""
        scale = loss_scale.current_scale()  # may differ between ranks after local steps
        buffer /= group.size() * (scale or 1)
        return self.start(group, buffer).get_future().then(
            lambda done: done.value()[0].mul_(scale) if scale else done.value()[0])

    def _sum(self, group: Group, collective: Collective, buffer: Tensor) -> None:
        """The ranks of a host sum exactly."""
        group.island.allreduce(collective, buffer, "SUM", lambda ranks, part: collective.among(
            ranks).reduce_by(self._sum_quantised, part, "SUM"))

    def _sum_quantised(self, collective: Collective, buffer: Tensor) -> None:
        """Each member sums one slice, and sends the sum to all. Two members exchange everything at
        once instead, which takes the same bytes."""
        index, count = collective.index, collective.count

        def exchange(parts: list[list[Tensor]]) -> list[Tensor]:
            received = [[torch.empty_like(tensor) for tensor in parts[0]] for _ in parts]
            collective.exchange(received, parts)
            return [codes.float().mul_(scales) for codes, scales in received]

        padded = torch.nn.functional.pad(buffer.float(), (0, -len(buffer) % (count * BLOCK)))
        blocks = padded.view(count, -1, BLOCK)
        if count == 2:
            total = Tensor.add_(*exchange([self._encode(blocks, index)] * 2))
        else:
            own = torch.stack(exchange([self._encode(part, index) for part in blocks])).sum(0)
            total = torch.stack(exchange([self._encode(own, index)] * count))
        buffer.copy_(total.view(-1)[: len(buffer)])

    def _encode(self, blocks: Tensor, seed: int) -> list[Tensor]:
        """Rounds at random, without bias. An overflow reaches all ranks through the scale."""
        if blocks.device not in self._generators:
            self._generators[blocks.device] = torch.Generator(blocks.device).manual_seed(seed)
        scales = torch.maximum(blocks.amax(-1), -blocks.amin(-1))[..., None] / LEVELS
        codes = torch.empty_like(blocks).uniform_(generator=self._generators[blocks.device])
        codes.addcdiv_(blocks, scales).floor_().nan_to_num_().clamp_(-LEVELS, LEVELS)
        return [codes.to(torch.int8), scales]
