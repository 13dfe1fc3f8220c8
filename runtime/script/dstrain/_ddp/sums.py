"""Sums that bypass the sync strategy: of weights that a script evaluates, and of the gradients of
a script that --auto cannot follow."""

from __future__ import annotations

from typing import Any

from .._torch import loss_scale

BLOCK = 128  # values with a common scale
LEVELS = 127


class Sums:
    """Gives all ranks the same sum. Between hosts, it can send 8 bits per value."""

    def __init__(self, quantises: bool) -> None:
        self.quantises = quantises
        self._generators: dict[Any, Any] = {}  # by device; the script's own stay untouched

    def start(self, group: Any, buffer: Any) -> Any:
        """Begins to sum a vector in place. Returns its Work."""
        if not self.quantises or buffer.is_sparse or not buffer.is_floating_point():
            return group.allreduce([buffer])
        return group.submit(f"all_reduce({buffer.numel()} quantised values)",
                            lambda collective: self._sum(group, collective, buffer), None,
                            [buffer])

    def reduce(self, group: Any, buffer: Any) -> Any:
        """DDP's communication hook. Returns a future of the mean."""
        scale = loss_scale.current_scale()  # local steps may have left the ranks with different ones
        buffer /= group.size() * (scale or 1)
        return self.start(group, buffer).get_future().then(
            lambda done: done.value()[0].mul_(scale) if scale else done.value()[0])

    def _sum(self, group: Any, collective: Any, buffer: Any) -> None:
        """The ranks of a host sum exactly."""
        group.island.allreduce(collective, buffer, "SUM", lambda ranks, part: collective.among(
            ranks).reduce_by(self._sum_quantised, part, "SUM"))

    def _sum_quantised(self, collective: Any, buffer: Any) -> None:
        """Each member sums one slice, and sends the sum to all. Two members exchange everything at
        once instead, which takes the same bytes."""
        import torch

        index, count = collective.index, collective.count

        def exchange(parts: list[list[Any]]) -> list[Any]:
            received = [[torch.empty_like(tensor) for tensor in parts[0]] for _ in parts]
            collective.exchange(received, parts)
            return [codes * scales for codes, scales in received]

        padded = torch.nn.functional.pad(buffer.float(), (0, -len(buffer) % (count * BLOCK)))
        blocks = padded.view(count, -1, BLOCK)
        if count == 2:
            total = torch.add(*exchange([self._encode(blocks, index)] * 2))
        else:
            own = torch.stack(exchange([self._encode(part, index) for part in blocks])).sum(0)
            total = torch.stack(exchange([self._encode(own, index)] * count))
        buffer.copy_(total.view(-1)[: len(buffer)])

    def _encode(self, blocks: Any, seed: int) -> list[Any]:
        """Rounds at random, without bias. An overflow reaches all ranks through the scale."""
        import torch

        if blocks.device not in self._generators:
            self._generators[blocks.device] = torch.Generator(blocks.device).manual_seed(seed)
        scales = blocks.abs().amax(-1, keepdim=True) / LEVELS
        codes = torch.empty_like(blocks).uniform_(generator=self._generators[blocks.device])
        codes.addcdiv_(blocks, scales).floor_().nan_to_num_().clamp_(-LEVELS, LEVELS)
        return [codes.to(torch.int8), scales]
