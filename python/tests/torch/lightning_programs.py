"""Small programs for Lightning, and all that a user can see of a fit."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import lightning
import torch
import torchmetrics
from lightning.pytorch.callbacks import EarlyStopping, LearningRateMonitor, ModelCheckpoint
from lightning.pytorch.loggers import Logger
from loops import SEED, copied, seed
from torch import nn
from torch.nn import functional
from torch.utils.data import DataLoader, TensorDataset

QUIET = {"enable_progress_bar": False, "enable_model_summary": False, "accelerator": "cpu"}


def loader(count: int, shuffle: bool = False, shift: int = 0) -> DataLoader[Any]:
    """The labels are the largest of three features, after a rotation by `shift`."""
    x = torch.randn(count, 8, generator=torch.Generator().manual_seed(SEED + count))
    return DataLoader(TensorDataset(x, (x[:, :3].argmax(1) + shift) % 3), batch_size=8, shuffle=shuffle)


class Rows(Logger):
    name, version = "rows", 0

    def __init__(self) -> None:
        super().__init__()
        self.rows: list[Any] = []

    def log_metrics(self, metrics: Any, step: int | None = None) -> None:
        self.rows.append((step, dict(metrics)))

    def log_hyperparams(self, *_: Any, **__: Any) -> None:
        pass


class Plain(lightning.LightningModule):
    def __init__(self, dropout: float = 0) -> None:
        super().__init__()
        self.network = nn.Sequential(nn.Linear(8, 8), nn.Tanh(), nn.Dropout(dropout), nn.Linear(8, 3))

    def training_step(self, batch: Any, batch_idx: int) -> Any:
        loss = functional.cross_entropy(self.network(batch[0]), batch[1])
        self.log("loss", loss)
        return loss

    def configure_optimizers(self) -> Any:
        return torch.optim.SGD(self.parameters(), 0.1, momentum=0.5)


class Classifier(Plain):
    def __init__(self, dropout: float = 0) -> None:
        super().__init__(dropout)
        self.accuracy = torchmetrics.Accuracy("multiclass", num_classes=3)
        kinds = torchmetrics.F1Score, torchmetrics.AUROC
        self.scores = torchmetrics.MetricCollection([kind("multiclass", num_classes=3) for kind in kinds])
        self.predictions: list[torch.Tensor] = []

    def training_step(self, batch: Any, batch_idx: int) -> Any:
        logits = self.network(batch[0])
        loss = functional.cross_entropy(logits, batch[1], label_smoothing=0.1) * (1 + self.current_epoch / 10)
        self.log("loss", loss, on_epoch=True)
        self.log("percent", 100 * self.accuracy(logits, batch[1]))
        self.log("accuracy", self.accuracy, on_step=False, on_epoch=True)
        return loss

    def validation_step(self, batch: Any, batch_idx: int) -> None:
        logits = self.network(batch[0])
        self.log("val_loss", functional.cross_entropy(logits, batch[1]))
        self.scores.update(logits, batch[1])
        self.log_dict(self.scores)
        self.predictions.append(logits.argmax(1))

    def on_validation_epoch_end(self) -> None:
        self.log("mean_class", torch.cat(self.predictions).float().mean())
        self.predictions.clear()

    def configure_optimizers(self) -> Any:
        optimizer = torch.optim.AdamW(self.parameters(), 0.05)
        by_step = {"scheduler": torch.optim.lr_scheduler.ExponentialLR(optimizer, 0.95), "interval": "step"}
        return [optimizer], [by_step, torch.optim.lr_scheduler.StepLR(optimizer, 1, 0.5)]


class Gan(lightning.LightningModule):
    """Unless it `draws`, its noise comes from the batch, since the nodes draw other numbers than PyTorch."""

    def __init__(self, draws: bool = False) -> None:
        super().__init__()
        self.automatic_optimization, self.draws = False, draws
        self.generator = nn.Sequential(nn.Linear(4, 8, bias=False), nn.BatchNorm1d(8), nn.Tanh(), nn.Linear(8, 4))
        self.critic = nn.Sequential(nn.Linear(4, 8), nn.LeakyReLU(0.2), nn.Linear(8, 1))

    def training_step(self, batch: Any, batch_idx: int) -> None:
        real, noise = batch[0].chunk(2, 1)
        of_generator, of_critic = self.optimizers()
        fake = self.generator(torch.randn_like(noise) if self.draws else noise)
        if batch_idx % 2 == 0:
            self._update(of_generator, "generator", lambda: functional.softplus(-self.critic(fake)).mean())
            self.lr_schedulers().step()
        self._update(of_critic, "critic", lambda: (self.critic(fake.detach()) - self.critic(real)).sigmoid().mean())

    def _update(self, optimizer: Any, name: str, loss_of: Callable[[], torch.Tensor]) -> None:
        self.toggle_optimizer(optimizer)
        self.manual_backward(loss := loss_of())
        self.clip_gradients(optimizer, gradient_clip_val=0.3, gradient_clip_algorithm="norm")
        optimizer.step()
        optimizer.zero_grad()
        self.untoggle_optimizer(optimizer)
        self.log_dict({name: loss, f"steps after {name}": self.global_step})

    def configure_optimizers(self) -> Any:
        optimizers = [torch.optim.SGD(part.parameters(), 0.2, momentum=0.5) for part in (self.generator, self.critic)]
        return optimizers, [torch.optim.lr_scheduler.ExponentialLR(optimizers[0], 0.9)]


def seen_of(trainer: Any, directory: Path) -> dict[str, Any]:
    """Return the logs, the counters and the state of a fit, and the same of each checkpoint."""
    trainer.save_checkpoint(directory / "final.ckpt")
    names = "epoch", "global_step", "state_dict", "loops"
    saved = {path.name: torch.load(path, weights_only=False) for path in directory.glob("*.ckpt")}
    files = {
        file: {
            **{name: each[name] for name in names},
            "moments": [state["state"] for state in each["optimizer_states"]],
            "rates": [group["lr"] for state in each["optimizer_states"] for group in state["param_groups"]],
            "schedulers": [state["last_epoch"] for state in each["lr_schedulers"]],
        }
        for file, each in saved.items()
    }
    return copied({"files": files, "rows": trainer.logger.rows, "metrics": trainer.callback_metrics})


def fit(module: Any, directory: Path, *data: Any, ckpt_path: Any = None, **options: Any) -> dict[str, Any]:
    """`module` is a function that makes one."""
    seed()
    defaults = {"logger": Rows(), "log_every_n_steps": 1, "max_epochs": 1, "enable_checkpointing": "callbacks" in options}
    trainer = lightning.Trainer(default_root_dir=directory, **QUIET | defaults | options)
    trainer.fit(module(), *data or [loader(48)], ckpt_path=ckpt_path)
    return seen_of(trainer, directory)


def classify(directory: Path, dropout: float = 0, further: Any = (), **options: Any) -> dict[str, Any]:
    """Its validation has other labels, so it gets worse, and the fit stops early."""
    best = ModelCheckpoint(directory, "best-{step}", monitor="val_loss", save_last=True)
    callbacks = [best, EarlyStopping("val_loss", patience=2), LearningRateMonitor("step"), *further]
    settings = {"max_epochs": 5, "val_check_interval": 5, "accumulate_grad_batches": 2, "gradient_clip_val": 0.2}
    data = loader(88, shuffle=True), loader(20, shift=1)
    return fit(lambda: Classifier(dropout), directory, *data, callbacks=callbacks, **settings | options)


def play(directory: Path, draws: bool = False, further: Any = (), **options: Any) -> dict[str, Any]:
    callbacks = [ModelCheckpoint(directory, every_n_train_steps=8, save_top_k=-1), *further]
    settings = {"max_epochs": -1, "max_steps": 19}
    return fit(lambda: Gan(draws), directory, loader(64, shuffle=True), callbacks=callbacks, **settings | options)
