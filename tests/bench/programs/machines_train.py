"""Trains a character-level transformer on padded text, for tests/bench/machines.

Each process appends its steps to a file in --folder. Only the torchft variant is written for its
launcher; none imports dstrain.
"""
import argparse
import datetime
import fcntl
import json
import os
import socket
import time
from pathlib import Path

import torch
import torch.distributed as dist
from torch import nn
from torch.utils.data import DataLoader, DistributedSampler

parser = argparse.ArgumentParser()
parser.add_argument("framework", choices=["ddp", "trainer", "lightning", "fsdp", "torchft"])
parser.add_argument("--text", required=True)
parser.add_argument("--folder", type=Path, required=True)
parser.add_argument("--steps", type=int, required=True)
parser.add_argument("--batch", type=int, default=24)
parser.add_argument("--width", type=int, default=96)
parser.add_argument("--seed", type=int, default=0)
parser.add_argument("--pause", type=float, default=0, help="seconds in each step, as for a GPU")
parser.add_argument("--turn", type=int, default=0, help="steps between waits for the benchmark")
parser.add_argument("--save-every", type=int, default=0)
parser.add_argument("--until", type=float, default=0, help="validation loss at which FSDP ends")
args = parser.parse_args()
LENGTH, WORDS, LR = 64, 128, 1e-3
world = int(os.environ.get("WORLD_SIZE", 1))
journal = open(args.folder / f"steps-{socket.gethostname()}-{time.time_ns()}", "w", 1)  # noqa: SIM115


def examples(count, seed):
    """Returns pieces of the text with 16 to 64 characters. Seed 0 reads its last tenth."""
    text = torch.frombuffer(bytearray(Path(args.text).read_bytes()), dtype=torch.uint8).long()
    text = text[: len(text) * 9 // 10] if seed else text[len(text) * 9 // 10 :]
    generator, places = torch.Generator().manual_seed(seed), torch.arange(LENGTH)
    tokens = text[torch.randint(len(text) - LENGTH, (count, 1), generator=generator) + places]
    padding = places >= torch.randint(16, LENGTH + 1, (count, 1), generator=generator)
    return [{"input_ids": row, "labels": labels}
            for row, labels in zip(tokens, tokens.masked_fill(padding, -100))]


class Network(nn.Module):
    def __init__(self):
        super().__init__()
        self.words, self.places = nn.Embedding(WORDS, args.width), nn.Embedding(LENGTH, args.width)
        self.blocks = nn.ModuleList(nn.TransformerEncoderLayer(
            args.width, 4, 4 * args.width, 0, "gelu", batch_first=True, norm_first=True)
            for _ in range(2))
        self.head = nn.Sequential(nn.LayerNorm(args.width), nn.Linear(args.width, WORDS))

    def forward(self, input_ids, labels):
        x = self.words(input_ids) + self.places.weight
        for block in self.blocks:
            x = block(x, nn.Transformer.generate_square_subsequent_mask(LENGTH), is_causal=True)
        return nn.functional.cross_entropy(self.head(x)[:, :-1].flatten(0, 1),
                                           labels[:, 1:].flatten())


def await_turn(step):
    if args.turn and step % args.turn == 0:
        (args.folder / f"ready-{step}-{socket.gethostname()}").touch()
        with open(args.folder / f"turn-{step}") as lock:
            fcntl.flock(lock, fcntl.LOCK_SH)


def record(step, loss):
    journal.write(f"{time.time()} {step} {float(loss)}\n")
    time.sleep(args.pause)
    await_turn(step)


def finish(net):
    if os.environ["RANK"] == "0":
        torch.save(net.state_dict(), args.folder / "weights.pt")


def loader(replicas=world, rank=None):
    return DataLoader(data, args.batch, sampler=DistributedSampler(data, replicas, rank))


def train_ddp():
    dist.init_process_group("gloo")
    net, step = Network(), 0
    optimizer, path = torch.optim.AdamW(net.parameters(), LR), Path("checkpoint.pt")
    if "TORCHRUN" in os.environ:  # it moves no files between hosts
        path = args.folder / path
    if path.exists():
        saved = torch.load(path)
        net.load_state_dict(saved["net"])
        optimizer.load_state_dict(saved["optimizer"])
        step = saved["step"]
    model, batches = nn.parallel.DistributedDataParallel(net), loader()
    batches.sampler.set_epoch(step)
    await_turn(0)
    for batch in batches:
        optimizer.zero_grad()
        loss = model(**batch)
        loss.backward()
        optimizer.step()
        step += 1
        record(step, loss.detach())
        if args.save_every and step % args.save_every == 0 and dist.get_rank() == 0:
            torch.save({"net": net.state_dict(), "optimizer": optimizer.state_dict(), "step": step},
                       path.with_suffix(".new"))
            path.with_suffix(".new").replace(path)
    finish(net)


def gpt2():
    import transformers

    return transformers.GPT2LMHeadModel(transformers.GPT2Config(
        vocab_size=WORDS, n_positions=LENGTH, n_embd=args.width, n_layer=2, n_head=4, resid_pdrop=0,
        embd_pdrop=0, attn_pdrop=0, bos_token_id=0, eos_token_id=0, use_cache=False))


def train_trainer():
    import transformers
    from transformers.trainer_utils import get_last_checkpoint

    class Journal(transformers.TrainerCallback):
        def on_train_begin(self, *_, **__):
            await_turn(0)

        def on_log(self, _, state, __, logs, **___):
            if "loss" in logs:
                record(state.global_step, logs["loss"])

    net = gpt2()
    options = transformers.TrainingArguments(
        "out", use_cpu=True, ddp_backend="gloo", num_train_epochs=1, learning_rate=LR,
        lr_scheduler_type="constant", per_device_train_batch_size=args.batch, logging_steps=1,
        save_strategy="steps" if args.save_every else "no", save_steps=args.save_every,
        save_total_limit=2, ddp_find_unused_parameters=False, report_to="none", disable_tqdm=True)
    trainer = transformers.Trainer(net, options, train_dataset=data, callbacks=[Journal()])
    trainer.remove_callback(transformers.PrinterCallback)
    trainer.train(get_last_checkpoint("out") if os.path.isdir("out") else None)
    finish(net)


def train_lightning():
    import lightning

    class Module(lightning.LightningModule):
        def __init__(self):
            super().__init__()
            self.net = Network()

        def on_train_start(self):
            await_turn(0)

        def training_step(self, batch, _):
            return self.net(**batch)

        def on_train_batch_end(self, outputs, *_):
            record(self.global_step, outputs["loss"])

        def configure_optimizers(self):
            return torch.optim.AdamW(self.parameters(), LR)

    module = Module()
    saver = lightning.pytorch.callbacks.ModelCheckpoint(
        "out", "last", every_n_train_steps=args.save_every, enable_version_counter=False)
    trainer = lightning.Trainer(
        accelerator="cpu", strategy="ddp", devices=1, num_nodes=world, max_epochs=1, logger=False,
        callbacks=[saver], enable_progress_bar=False, enable_model_summary=False)
    trainer.fit(module, DataLoader(data, args.batch, shuffle=True),
                ckpt_path="out/last.ckpt" if os.path.exists("out/last.ckpt") else None)
    finish(module.net)


def train_fsdp():
    from torch.distributed.device_mesh import init_device_mesh
    from torch.distributed.fsdp import fully_shard

    dist.init_process_group("gloo")
    slots = int(os.environ["LOCAL_WORLD_SIZE"])
    mesh = init_device_mesh("cpu", (world // slots, slots), mesh_dim_names=("replicate", "shard"))
    net, test = Network(), next(iter(DataLoader(examples(128, 0), 128)))
    for module in *net.blocks, net:
        fully_shard(module, mesh=mesh)
    optimizer = torch.optim.AdamW(net.parameters(), LR)
    for step, batch in enumerate(loader(), 1):
        net(**batch).backward()
        optimizer.step()
        optimizer.zero_grad()
        if step % 25:
            continue
        with torch.no_grad():
            loss = net(**test).item()
        held = [entry["exp_avg"] for entry in optimizer.state.values()]
        part = sum(t.to_local().numel() for t in held) / sum(t.numel() for t in held)
        if dist.get_rank() == 0:
            print("result", json.dumps({"time": time.time(), "step": step, "loss": loss,
                                        "held": part}), flush=True)
        if loss <= args.until:
            break


def train_torchft():
    import torchft

    net, limit = Network(), datetime.timedelta(seconds=10)
    inner = torch.optim.AdamW(net.parameters(), LR)

    def load(state):
        net.load_state_dict(state["net"])
        inner.load_state_dict(state["optimizer"])

    store = dist.TCPStore("localhost", 0, is_master=True, wait_for_workers=False)
    manager = torchft.Manager(
        torchft.ProcessGroupGloo(limit), load,
        lambda: {"net": net.state_dict(), "optimizer": inner.state_dict()}, 1, timeout=limit,
        rank=0, world_size=1, store_addr=socket.gethostname(), store_port=store.port,
        replica_id=socket.gethostname())
    model = torchft.DistributedDataParallel(manager, net)
    optimizer = torchft.Optimizer(manager, inner)
    batches = loader(int(os.environ["REPLICAS"]), int(os.environ["REPLICA"]))
    batches.sampler.set_epoch(time.time_ns() % 1000)
    for batch in batches:
        before = manager.current_step()
        optimizer.zero_grad()
        loss = model(**batch)
        loss.backward()
        optimizer.step()
        if manager.current_step() == before + 1:
            record(manager.current_step(), loss.detach())


torch.manual_seed(args.seed)
data = examples(args.steps * args.batch * int(os.environ.get("REPLICAS", world)), 1 + args.seed)
globals()[f"train_{args.framework}"]()
if dist.is_initialized():  # otherwise, a thread of gloo can abort the process at its exit
    dist.destroy_process_group()
