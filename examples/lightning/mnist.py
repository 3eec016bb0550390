"""Classifies MNIST's digits with Lightning, stops early, and tests the best model.

    python mnist.py [--data DIR] [--epochs N] [--fraction F] [--device cuda] [--hosts a,b,c | --nodes N | --eager]
                    [--dir DIR]

torchvision downloads the data, unless DIR has it in MNIST/raw. An epoch takes the fraction F of the training batches.
Only the argument `strategy` names dlnode. With --eager, Lightning trains by itself.
"""

import argparse

import dlnode.lightning
import lightning
import torch
import torchmetrics
import torchvision
from lightning.pytorch.callbacks import EarlyStopping, ModelCheckpoint
from torch import nn
from torch.utils.data import DataLoader, TensorDataset, random_split

parser = argparse.ArgumentParser()
parser.add_argument("--data", default="data")
parser.add_argument("--epochs", type=int, default=10)
parser.add_argument("--fraction", type=float, default=1.0)
parser.add_argument("--device")
parser.add_argument("--hosts", type=lambda text: text.split(","))
parser.add_argument("--nodes", type=int)
parser.add_argument("--dir")
parser.add_argument("--eager", action="store_true")
arguments = parser.parse_args()


class Classifier(lightning.LightningModule):
    def __init__(self) -> None:
        super().__init__()
        self.network = nn.Sequential(
            nn.Conv2d(1, 16, 3), nn.ReLU(), nn.MaxPool2d(2),
            nn.Conv2d(16, 32, 3), nn.ReLU(), nn.MaxPool2d(2),
            nn.Flatten(), nn.Dropout(0.25), nn.Linear(32 * 5 * 5, 10),
        )
        self.accuracy = torchmetrics.Accuracy("multiclass", num_classes=10)

    def training_step(self, batch: list[torch.Tensor]) -> torch.Tensor:
        pixels, labels = batch
        loss = nn.functional.cross_entropy(self.network(pixels / 255), labels)
        self.log("loss", loss, prog_bar=True)
        return loss

    def validation_step(self, batch: list[torch.Tensor]) -> None:
        self.score(batch, "val_accuracy")

    def test_step(self, batch: list[torch.Tensor]) -> None:
        self.score(batch, "test_accuracy")

    def score(self, batch: list[torch.Tensor], name: str) -> None:
        pixels, labels = batch
        self.accuracy.update(self.network(pixels / 255), labels)
        self.log(name, self.accuracy, prog_bar=True)

    def configure_optimizers(self) -> dict[str, object]:
        optimizer = torch.optim.AdamW(self.parameters(), lr=2e-3)
        return {"optimizer": optimizer, "lr_scheduler": torch.optim.lr_scheduler.ExponentialLR(optimizer, 0.7)}


def digits(*, train: bool) -> TensorDataset:
    data = torchvision.datasets.MNIST(arguments.data, train=train, download=True)
    return TensorDataset(data.data.unsqueeze(1), data.targets)


lightning.seed_everything(1)
train_set, validation_set = random_split(digits(train=True), [55_000, 5_000])
cluster = dlnode.lightning.Cluster(**{name: getattr(arguments, name) for name in ("device", "hosts", "nodes", "dir")})
trainer = lightning.Trainer(
    strategy="auto" if arguments.eager else dlnode.lightning.Strategy(cluster=cluster),
    max_epochs=arguments.epochs,
    limit_train_batches=arguments.fraction,
    callbacks=[ModelCheckpoint(monitor="val_accuracy", mode="max"), EarlyStopping("val_accuracy", mode="max")],
)
model = Classifier()
trainer.fit(model, DataLoader(train_set, batch_size=64, shuffle=True), DataLoader(validation_set, batch_size=250))
trainer.test(model, DataLoader(digits(train=False), batch_size=250), ckpt_path="best")
if not arguments.eager:
    print("model SHA-256", cluster.model_sha256)
