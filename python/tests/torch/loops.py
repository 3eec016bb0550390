"""Small PyTorch programs, and their comparison with the eager loop."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

import torch
from dlnode.torch import Cluster
from torch import nn
from torch.nn import functional

SEED = 1


class Eager:
    """What a cluster must compute."""

    def train(self, step: Callable[[Any], Any], batches: Iterable[Any], **_: Any) -> Iterable[Any]:
        return map(step, batches)

    evaluate = train


def seed() -> None:
    print("seed", SEED)
    torch.manual_seed(SEED)


def batches(count: int = 5, size: int = 8) -> list[tuple[torch.Tensor, torch.Tensor]]:
    x = torch.randn(count, size, 6, generator=torch.Generator().manual_seed(SEED))
    return list(zip(x, x[..., :3].argmax(-1)))


def network() -> nn.Sequential:
    return nn.Sequential(nn.Linear(6, 8, bias=False), nn.BatchNorm1d(8), nn.Tanh(), nn.Linear(8, 3))


@dataclass
class Trainer:
    model: nn.Module
    optimizer: torch.optim.Optimizer

    def step(self, batch: Any) -> torch.Tensor:
        self.optimizer.zero_grad()
        loss = functional.cross_entropy(self.model(batch[0]), batch[1])
        loss.backward()
        self.optimizer.step()
        return loss

    def count_correct(self, batch: Any) -> int:
        with torch.no_grad():
            return (self.model(batch[0]).argmax(1) == batch[1]).sum().item()

    @property
    def state(self) -> Any:
        """A copy of all that a user would save."""
        return copied({"model": self.model.state_dict(), "optimizer": self.optimizer.state_dict()["state"]})


def trainer(kind: Any = torch.optim.SGD, **settings: Any) -> Trainer:
    model = network()
    return Trainer(model, kind(model.parameters(), **settings or {"lr": 0.1, "momentum": 0.9}))


def copied(nest: Any) -> Any:
    if isinstance(nest, dict):
        return {key: copied(part) for key, part in nest.items()}
    if isinstance(nest, (list, tuple)):
        return list(map(copied, nest))
    return nest.detach().clone() if isinstance(nest, torch.Tensor) else nest


def assert_same(got: Any, wanted: Any, tolerance: float = 2e-5) -> None:
    torch.testing.assert_close(copied(got), copied(wanted), rtol=100 * tolerance, atol=tolerance)


def compare(program: Callable[[Any], Any], tolerance: float = 2e-5, **options: Any) -> None:
    """Run a program with the eager loop and on a cluster, and compare what it returns."""
    seed()
    wanted = program(Eager())
    seed()
    with Cluster(**options) as cluster:
        got = program(cluster)
    assert_same(got, wanted, tolerance)
