"""Trains a network with batch normalisation with Lightning, and keeps its best checkpoint."""
import os

import lightning
import task
import torch
from lightning.pytorch.callbacks import ModelCheckpoint
from torch.utils.data import DataLoader


class Module(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.network = task.network(torch.nn.BatchNorm1d)
        self.losses = []

    def training_step(self, tokens, _):
        loss = task.loss_of(self.network, tokens)
        self.log("training_loss", loss, on_step=False, on_epoch=True, sync_dist=True)
        self.losses.append(loss.detach())
        return loss

    def validation_step(self, tokens, _):
        self.log("validation_loss", task.loss_of(self.network, tokens), sync_dist=True)

    def configure_optimizers(self):
        return torch.optim.AdamW(self.parameters(), 5e-4)

    def _register_sharded_tensor_state_dict_hooks_if_available(self):
        """Python 3.11 cannot import the sharded tensors of PyTorch 1.13."""


lightning.seed_everything(0)
ranks, module = int(os.environ["WORLD_SIZE"]), Module()
best = ModelCheckpoint("out", monitor="validation_loss")
trainer = lightning.Trainer(accelerator="cpu", strategy="ddp", devices=ranks, max_epochs=2,
                            callbacks=[best], logger=False, enable_progress_bar=False)
trainer.fit(module, DataLoader(task.sequences(4 * task.STEPS * ranks, 1), 8, shuffle=True),
            DataLoader(task.sequences(64, 2), 8))
saved = torch.load(best.best_model_path)["state_dict"]
task.report([*module.state_dict().values(), *saved.values()],
            module.all_gather(torch.stack(module.losses)).mean(),
            trainer.callback_metrics["validation_loss"])
