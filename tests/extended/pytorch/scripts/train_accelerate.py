"""Trains with Accelerate, gradient accumulation, clipping and a learning rate schedule."""
import task
import torch
from accelerate import Accelerator
from accelerate.utils import set_seed
from torch.utils.data import DataLoader

accelerator = Accelerator(cpu=True, gradient_accumulation_steps=2)
set_seed(0)
model = task.network(torch.nn.LayerNorm)
optimizer = torch.optim.AdamW(model.parameters(), 1e-3)
samples = 8 * task.STEPS * accelerator.num_processes
model, optimizer, scheduler, training, validation = accelerator.prepare(
    model, optimizer, torch.optim.lr_scheduler.ExponentialLR(optimizer, 0.99),
    DataLoader(task.sequences(samples, 1), 4, shuffle=True), DataLoader(task.sequences(64, 2), 8))

losses = []
for tokens in training:
    with accelerator.accumulate(model):
        loss = task.loss_of(model, tokens)
        accelerator.backward(loss)
        if accelerator.sync_gradients:
            accelerator.clip_grad_norm_(model.parameters(), 1.0)
        optimizer.step()
        scheduler.step()
        optimizer.zero_grad()
    losses.append(loss.detach())
accelerator.save_state("out")

model.eval()
with torch.no_grad():
    validation_losses = torch.stack([task.loss_of(model, tokens) for tokens in validation])
task.report(model.state_dict().values(), accelerator.gather(torch.stack(losses)).mean(),
            accelerator.gather(validation_losses).mean())
accelerator.end_training()
