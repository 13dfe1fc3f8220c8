"""Trains with a loss scaler that overflows on rank 1 in steps 2 and 3, in the bucket that is sent
last. MODE=plain leaves out the scaler and those steps; MODE=none only the scaler."""
import os

import torch
from torch import nn

import dstrain


def cpu_scaler():
    if hasattr(torch.amp, "GradScaler"):
        return torch.amp.GradScaler("cpu", growth_interval=2)

    class Scaler(torch.cuda.amp.GradScaler):
        """Before PyTorch 2.3, the scaler's kernels need a GPU."""

        def unscale_(self, optimizer):
            gradients = [p.grad.div_(self._scale) for p in optimizer.param_groups[0]["params"]]
            self.found = not all(gradient.isfinite().all() for gradient in gradients)
            state = self._per_optimizer_states[id(optimizer)]
            state["found_inf_per_device"] = {"cpu": torch.tensor(float(self.found))}

        def update(self):
            self._scale *= 0.5 if self.found else 2
            self._per_optimizer_states.clear()

    class OnGpu(torch.Tensor):
        is_cuda = True

    torch.cuda.amp.grad_scaler.amp_definitely_not_available = lambda: False
    scaler = Scaler()
    scaler.scale = lambda loss: Scaler.scale(scaler, loss.as_subclass(OnGpu))
    scaler._scale, scaler._growth_tracker = torch.tensor(65536.0), torch.tensor(0)
    return scaler


mode = os.environ["MODE"]
torch.manual_seed(0)
model = nn.Sequential(nn.Linear(8, 520), nn.Tanh(), nn.Linear(520, 520), nn.Linear(520, 16))
optimizer = torch.optim.AdamW(model.parameters())
scaler = cpu_scaler() if mode == "scaler" else None
run = dstrain.attach(model, optimizer, torch.utils.data.TensorDataset(torch.zeros(6)))
overflows = False
model[0].weight.register_hook(lambda gradient: gradient * float("inf") if overflows else gradient)
steps = [step for step in range(8) if mode != "plain" or step not in (2, 3)]
for _ in run.batches():
    step = steps[run.step]
    overflows = run.rank == 1 and step in (2, 3)
    x = torch.randn(4, 8, generator=torch.Generator().manual_seed(10 * step + run.rank))
    optimizer.zero_grad()
    loss = model(x).square().mean()
    if scaler:
        scaler.scale(loss).backward()
        scaler.step(optimizer)
        scaler.update()
    else:
        loss.backward()
        optimizer.step()
