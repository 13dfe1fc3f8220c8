"""Trains with FSDP2. Halfway, it continues with a new model from a distributed checkpoint."""
import task
import torch
import torch.distributed as dist
from torch.distributed import checkpoint
from torch.distributed.checkpoint.state_dict import get_state_dict, set_state_dict
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard


def build(seed):
    torch.manual_seed(seed)
    model = task.network(torch.nn.LayerNorm)
    for module in model[1], model[4], model:
        fully_shard(module, mesh=mesh)
    return model, torch.optim.AdamW(model.parameters(), 5e-4)


def state_of(model, optimizer):
    return dict(zip(("model", "optimizer"), get_state_dict(model, optimizer)))


dist.init_process_group("gloo")
mesh = init_device_mesh("cpu", (dist.get_world_size(),))
model, optimizer = build(0)
total = torch.zeros(())
for step, tokens in enumerate(task.sequences(8 * task.STEPS, 10 + dist.get_rank()).split(8)):
    if step == task.STEPS // 2:
        checkpoint.save(state_of(model, optimizer), checkpoint_id="out")
        model, optimizer = build(1)
        state = state_of(model, optimizer)
        checkpoint.load(state, checkpoint_id="out")
        set_state_dict(model, optimizer, model_state_dict=state["model"],
                       optim_state_dict=state["optimizer"])
    loss = task.loss_of(model, tokens)
    loss.backward()
    torch.nn.utils.clip_grad_norm_(model.parameters(), 1.0)
    optimizer.step()
    optimizer.zero_grad()
    total += loss.detach()

dist.all_reduce(total)
weights = [tensor.full_tensor() for tensor in model.state_dict().values()]
with torch.no_grad():
    task.report(weights, total / task.STEPS / dist.get_world_size(),
                task.loss_of(model, task.sequences(64, 2)))
dist.destroy_process_group()
