"""updates.py attach|ddp: trains with AdamW and `topk`, and compares this rank's weights in every
step with a simulation of all ranks. FAIL is the step that fails."""
import copy
import os
import sys

import torch
import torch.nn.functional as F
from torch import nn

STEPS, WORLD, CHOSEN = 12, 3, 3
LR, EPS, DECAY = 0.01, 0.01, 0.1
torch.manual_seed(0)
X, Y = torch.randn(STEPS, WORLD, 4, 8), torch.randn(STEPS, WORLD, 4, 5)
START = nn.Sequential(nn.Linear(8, 16), nn.Tanh(), nn.Linear(16, 5))


class AdamW:
    """Does not use torch.optim, whose steps dstrain would observe."""

    def __init__(self, model):
        self.zero_grad, self.steps = model.zero_grad, 0
        self.state = [(w, torch.zeros_like(w), torch.zeros_like(w)) for w in model.parameters()]

    @torch.no_grad()
    def step(self):
        self.steps += 1
        for weight, mean, square in self.state:
            mean.lerp_(weight.grad, 0.1)
            square.lerp_(weight.grad**2, 0.001)
            size = (square / (1 - 0.999**self.steps)).sqrt() + EPS
            weight -= LR * (DECAY * weight + mean / (1 - 0.9**self.steps) / size)


def train(model, optimizer, step, rank):
    optimizer.zero_grad()
    F.mse_loss(model(X[step, rank]), Y[step, rank]).backward()
    optimizer.step()


def flat(model):
    return nn.utils.parameters_to_vector(model.parameters()).detach()


def largest(x):
    indices = x.flatten().abs().topk(CHOSEN).indices
    return torch.zeros(x.numel()).index_copy(0, indices, x.flatten()[indices]).view_as(x)


def simulate():
    """Returns the weights of each rank before each step."""
    shared, models = copy.deepcopy(START), [copy.deepcopy(START) for _ in range(WORLD)]
    optimizers, history = [AdamW(model) for model in models], []
    for step in range(STEPS):
        history.append([flat(model) for model in models])
        for rank in range(WORLD):
            train(models[rank], optimizers[rank], step, rank)
        with torch.no_grad():
            for common, *own in zip(*(model.parameters() for model in [shared, *models])):
                differences = [weight - common for weight in own]
                common += sum(map(largest, differences)) / WORLD
                for weight, difference in zip(own, differences):
                    weight.copy_(common + difference - largest(difference))
    return history


expected = simulate()
model = copy.deepcopy(START)
optimizer = torch.optim.AdamW(model.parameters(), LR, eps=EPS, weight_decay=DECAY)
if sys.argv[1] == "attach":
    import dstrain

    run = dstrain.attach(model, optimizer)
    rank, first = run.rank, run.step
else:
    torch.distributed.init_process_group("gloo")
    model = nn.parallel.DistributedDataParallel(model)
    rank, first = torch.distributed.get_rank(), 0
for step in range(first, STEPS):
    assert str(step) != os.environ.get("FAIL")
    assert torch.allclose(flat(model), expected[step][rank], atol=1e-5), step
    train(model, optimizer, step, rank)
print("passed")
