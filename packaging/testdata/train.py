"""Trains a tiny CNN with the installed package, on the CPU and on a GPU, and compares the models."""

import sys

import dlnode.torch
import torch
from torch import nn


def train(device: str) -> str:
    torch.manual_seed(0)
    model = nn.Sequential(nn.Conv2d(1, 2, 3), nn.BatchNorm2d(2), nn.ReLU(), nn.Flatten(), nn.Linear(32, 3))
    optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
    batches = [(torch.randn(8, 1, 6, 6), torch.randint(3, (8,))) for _ in range(3)]

    def step(batch: tuple[torch.Tensor, torch.Tensor]) -> torch.Tensor:
        optimizer.zero_grad()
        loss = nn.functional.cross_entropy(model(batch[0]), batch[1])
        loss.backward()
        optimizer.step()
        return loss

    with dlnode.torch.Cluster(device=device) as cluster:
        list(cluster.train(step, batches))
        return cluster.model_sha256


assert dlnode.torch.__file__.startswith(sys.prefix), dlnode.torch.__file__
on_cpu, on_gpu = train("cpu"), train("cuda")
assert len(on_cpu) == 64 and on_gpu == on_cpu, (on_cpu, on_gpu)
