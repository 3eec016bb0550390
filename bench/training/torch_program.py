"""An ordinary PyTorch loop that trains resnet18 on random images, for `go run . cluster-keras`, which stops it.

    torch_program.py [--batch N] [--size PIXELS]

The batches are ready, so no loader bounds the loop. Their pixels are bytes that were normalized to float32.
"""

import argparse
import importlib
import itertools
from collections.abc import Callable
from typing import Any

import torch

BATCH, CLASSES = 32, 1000
POOL = 11  # batches; a prime, so that consecutive updates differ
STEPS = 100_000
MEAN, DEVIATION = (0.485, 0.456, 0.406), (0.229, 0.224, 0.225)  # of ImageNet's channels

Batch = tuple[torch.Tensor, torch.Tensor]


def network() -> Any:
    torch.manual_seed(1)
    return importlib.import_module("torchvision.models").resnet18(num_classes=CLASSES)


def batches(samples: int, size: int) -> list[Batch]:
    """Return what ToTensor and Normalize make of random images, with random labels."""
    mean, deviation = (torch.tensor(values).view(3, 1, 1) for values in (MEAN, DEVIATION))
    pixels = (torch.randint(256, (samples, 3, size, size), dtype=torch.uint8) for _ in range(POOL))
    return [((x / 255 - mean) / deviation, torch.randint(CLASSES, (samples,))) for x in pixels]


def step_of(model: Any) -> Callable[[Batch], Any]:
    optimizer = torch.optim.SGD(model.parameters(), lr=0.01, momentum=0.9)

    def step(batch: Batch) -> Any:
        x, y = batch
        optimizer.zero_grad()
        loss: Any = torch.nn.functional.cross_entropy(model(x), y)
        loss.backward()
        optimizer.step()
        return loss

    return step


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--batch", type=int, default=BATCH)
    parser.add_argument("--size", type=int, default=224)
    given = parser.parse_args()
    step, pool = step_of(network()), batches(given.batch, given.size)
    with importlib.import_module("dlnode.torch").Cluster() as cluster:
        for loss in cluster.train(step, itertools.islice(itertools.cycle(pool), STEPS)):
            print(loss.item())


if __name__ == "__main__":
    main()
