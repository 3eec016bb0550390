"""rate_factor.py MNIST [UPDATES [SEED]]: the held-out loss of a small MLP with machines=8, at rates up to the highest.

    alone    PyTorch, with one batch in each update, after as many updates
    fixed    PyTorch, with eight batches in each update, and the factor of the rate that has no limit
    dlnode   machines=8 on the same batches, with exact gradients
    limit    of dlnode's factor at the end; the fixed factor ends at 8 for SGD, and at 2.83 for Adam

MNIST is the directory with its four files. Each image is reduced to 8 x 8 pixels.
"""

import gzip
import math
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import dlnode.torch
import torch
from torch import Tensor, nn, optim
from torch.nn import functional

MACHINES, BATCH = 8, 32
RATES = {"SGD": (0.003, 0.01, 0.03, 0.1, 0.2, 0.4), "Adam": (0.0003, 0.001, 0.003, 0.01, 0.03, 0.1)}

Batch = tuple[Tensor, Tensor]


def read(directory: Path, split: str) -> Batch:
    def values(name: str, header: int) -> Tensor:
        content = bytearray(gzip.decompress((directory / f"{split}-{name}-ubyte.gz").read_bytes()))
        return torch.frombuffer(content, dtype=torch.uint8, offset=header)

    images = values("images-idx3", 16).view(-1, 1, 28, 28)[..., 2:26, 2:26] / 255
    return functional.avg_pool2d(images, 3).flatten(1), values("labels-idx1", 8).long()


def program(kind: str, rate: float, seed: int) -> tuple[nn.Module, Any, Callable[[Batch], None]]:
    torch.manual_seed(seed)
    model = nn.Sequential(nn.Linear(64, 32), nn.ReLU(), nn.Linear(32, 10))
    optimizer = optim.SGD(model.parameters(), rate, 0.9) if kind == "SGD" else optim.Adam(model.parameters(), rate)

    def step(batch: Batch) -> None:
        optimizer.zero_grad()
        functional.cross_entropy(model(batch[0]), batch[1]).backward()
        optimizer.step()

    return model, optimizer.param_groups[0], step


def alone(kind: str, rate: float, seed: int, batches: list[Batch]) -> nn.Module:
    model, _, step = program(kind, rate, seed)
    for batch in batches[: len(batches) // MACHINES]:
        step(batch)
    return model


def fixed(kind: str, rate: float, seed: int, batches: list[Batch]) -> nn.Module:
    model, group, step = program(kind, rate, seed)
    factor, warmup = (MACHINES, 250) if kind == "SGD" else (math.sqrt(MACHINES), 50)
    if kind == "Adam":
        group["betas"] = 0.9, 0.999**MACHINES
    for update in range(len(batches) // MACHINES):
        group["lr"] = rate * (1 + (factor - 1) * min(1, (update + 0.9375) / warmup))  # at the mean of its batches
        x, y = zip(*batches[update * MACHINES : (update + 1) * MACHINES])
        step((torch.cat(x), torch.cat(y)))
    return model


def main(directory: str, updates: int = 400, seed: int = 0) -> None:
    torch.set_num_threads(1)
    (x, y), (test_x, test_y) = read(Path(directory), "train"), read(Path(directory), "t10k")
    order = torch.randint(len(x), (updates * MACHINES, BATCH), generator=torch.Generator().manual_seed(seed))
    batches = [(x[rows], y[rows]) for rows in order]
    print("optimizer rate alone fixed dlnode limit")
    with dlnode.torch.Cluster(machines=MACHINES, link="100Gbit", flags=["--http=off"]) as cluster:
        for kind, rates in RATES.items():
            for rate in rates:
                model, group, step = program(kind, rate, seed)
                list(cluster.train(step, batches))
                models = alone(kind, rate, seed, batches), fixed(kind, rate, seed, batches), model
                losses = (f"{functional.cross_entropy(one(test_x), test_y).item():.3f}" for one in models)
                print(kind, rate, *losses, f"{group['pooled_stability'][0].item():.2f}", flush=True)


if __name__ == "__main__":
    main(sys.argv[1], *map(int, sys.argv[2:]))
