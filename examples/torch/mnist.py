"""Classifies MNIST's digits with a small convolutional network.

    python mnist.py [--data DIR] [--epochs N] [--device cuda] [--hosts a,b,c | --nodes N | --eager] [--dir DIR]

torchvision downloads the data, unless DIR has it in MNIST/raw. With --eager, PyTorch runs the same loops itself.
The model is the same for each --device: cpu, cuda, cuda:N or auto.
"""

import argparse

import dlnode.torch
import torch
import torchvision
from torch import nn
from torch.utils.data import DataLoader, TensorDataset

parser = argparse.ArgumentParser()
parser.add_argument("--data", default="data")
parser.add_argument("--epochs", type=int, default=3)
parser.add_argument("--device", default="cpu")
parser.add_argument("--hosts", type=lambda text: text.split(","))
parser.add_argument("--nodes", type=int)
parser.add_argument("--dir")
parser.add_argument("--eager", action="store_true")
arguments = parser.parse_args()
if arguments.eager and arguments.device != "cpu":
    parser.error("--eager runs only on the CPU")


def digits(*, train: bool) -> TensorDataset:
    data = torchvision.datasets.MNIST(arguments.data, train=train, download=True)
    return TensorDataset(data.data.unsqueeze(1), data.targets)


torch.manual_seed(1)
train_loader = DataLoader(digits(train=True), batch_size=64, shuffle=True)
test_set = digits(train=False)
model = nn.Sequential(
    nn.Conv2d(1, 32, 3), nn.ReLU(), nn.MaxPool2d(2),
    nn.Conv2d(32, 64, 3), nn.ReLU(), nn.MaxPool2d(2),
    nn.Flatten(), nn.Dropout(0.5), nn.Linear(64 * 5 * 5, 10),
)
optimizer = torch.optim.AdamW(model.parameters(), lr=2e-3)
scheduler = torch.optim.lr_scheduler.StepLR(optimizer, step_size=1, gamma=0.5)


def step(batch: list[torch.Tensor]) -> torch.Tensor:
    pixels, labels = batch
    optimizer.zero_grad()
    loss = nn.functional.cross_entropy(model(pixels / 255), labels)
    loss.backward()
    optimizer.step()
    return loss


@torch.no_grad()
def count_correct(batch: list[torch.Tensor]) -> int:
    pixels, labels = batch
    correct: int = (model(pixels / 255).argmax(1) == labels).sum().item()
    return correct


placement = {name: getattr(arguments, name) for name in ("device", "hosts", "nodes", "dir")}
with dlnode.torch.Cluster(**placement) as cluster:
    train, evaluate = (map, map) if arguments.eager else (cluster.train, cluster.evaluate)
    for epoch in range(arguments.epochs):
        model.train()
        losses = [loss.item() for loss in train(step, train_loader)]
        model.eval()
        correct = sum(evaluate(count_correct, DataLoader(test_set, batch_size=1000)))
        print(f"epoch {epoch + 1}: loss {sum(losses) / len(losses):.4f}, test accuracy {correct / len(test_set):.4f}")
        scheduler.step()
if not arguments.eager:
    print("model SHA-256", cluster.model_sha256)
