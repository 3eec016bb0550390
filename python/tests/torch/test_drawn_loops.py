"""Loops that are drawn from a seed end as the eager loop does, or are refused."""

import contextlib
import math
import random
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
import pytest
import torch
from dlnode.torch import Cluster, TranslationError
from loops import Eager, assert_same, copied
from torch import nn, optim
from torch.nn import functional

BATCHES = 22
TABLE = np.linspace(0.5, 1.5, BATCHES)

FORMULAS: list[Callable[[Any], Any]] = [
    lambda i: 10 ** -(i // 8),
    lambda i: TABLE[i],
    lambda i: min(1, (i + 1) / 6),
    lambda i: 1 + math.cos(i / 3) / 2,
    lambda i: (-i) % 3 + (i > 9),
    lambda i: 0.5 if isinstance(i, int) else 2.0,
    lambda i: np.clip(i - 4, 1, 2),
]


class Interruption(Exception):
    """An error of the body or of the source."""


class Gate:
    """A hook that only its parameter leads to."""

    calls = 0

    def __call__(self, gradient: torch.Tensor) -> torch.Tensor:
        self.calls += 1
        return gradient * (self.calls > 5)


class Loop:
    """Each choice is made at once, so that two loops with one seed are the same program."""

    def __init__(self, seed: int) -> None:
        draw = random.Random(seed)
        torch.manual_seed(seed)
        self.formulas = draw.sample(FORMULAS, draw.randint(0, 2))
        self.masks, self.has_noise, self.has_hook, self.has_scheduler = (draw.random() < 0.5 for _ in range(4))
        self.accumulated = draw.choice([1, 1, 3])
        self.skipping = draw.choice([None, None, "test", "scaler"])
        self.ending = draw.choice([None, "break", "error in the body", "error in the source"])
        self.is_read_by_the_body = draw.random() < 0.25
        self.changes_rate = draw.random() < 0.1  # in the body, which must be refused
        self.bad, self.last = draw.randrange(2, BATCHES), draw.randrange(1, BATCHES - 2)
        print(seed, {name: value for name, value in vars(self).items() if name != "formulas"}, len(self.formulas))

        self.model = nn.Sequential(nn.Linear(6, 8), nn.Tanh(), nn.Linear(8, 3))
        self.optimizer = draw.choice([optim.SGD, optim.Adam, optim.RMSprop])(self.model.parameters(), lr=0.01)
        self.scheduler = optim.lr_scheduler.ExponentialLR(self.optimizer, 0.9)
        self.scaler = torch.amp.GradScaler("cpu", growth_interval=4, enabled=self.skipping == "scaler")
        self.generator, self.data = torch.Generator(), torch.randn(BATCHES, 8, 6)
        self.gate, self.given = Gate(), 0
        if self.skipping:
            self.data[self.bad, 0, 0] = torch.nan
        if self.has_hook:
            self.model[0].weight.register_hook(self.gate)

    def source(self) -> Iterator[Any]:
        for i, x in enumerate(self.data):
            if self.ending == "error in the source" and i == self.last:
                raise Interruption
            self.given += 1
            yield i, x.clone()

    def loss(self, i: int, x: torch.Tensor) -> torch.Tensor:
        if self.has_noise:  # a generator that the step seeds has PyTorch's own numbers
            x = x + torch.randn(x.shape, generator=self.generator.manual_seed(7)) / 10
        if not self.masks:
            return functional.cross_entropy(self.model(x), x[:, :3].argmax(1))
        mask = (x[:, 3] > 0) | (torch.arange(8) == 0)
        labels = x[:, :3].argmax(1)
        chosen = labels[mask]
        labels[mask] = 0
        return functional.cross_entropy(self.model(x + labels.unsqueeze(1))[mask], chosen)

    def step(self, numbered: Any) -> Any:
        loss = self.loss(*numbered) * math.prod(formula(numbered[0]) for formula in self.formulas)
        if self.skipping == "test" and loss.isnan():
            return -1.0
        self.scaler.scale(loss).backward()
        if (numbered[0] + 1) % self.accumulated == 0:
            self.scaler.step(self.optimizer)
            self.scaler.update()
            self.optimizer.zero_grad()
            if self.has_scheduler:
                self.scheduler.step()
        return loss.nan_to_num(-1).item()

    def run(self, cluster: Any) -> Any:
        """The second call continues the iterator of the first."""
        seen, stream = [], self.source()
        for _ in range(2):
            with contextlib.suppress(Interruption):
                loop = self.counting if self.is_read_by_the_body else self.plain
                loop(cluster.train(self.step, stream), seen)
            seen.append(copied([self.model.state_dict(), self.optimizer.state_dict()["state"], self.gate.calls]))
        return seen

    def plain(self, results: Any, seen: list[Any]) -> None:
        for result in results:
            if self.body(result, seen):
                return

    def counting(self, results: Any, seen: list[Any]) -> None:
        for result in results:
            if self.body((result, self.given), seen):
                return

    def body(self, result: Any, seen: list[Any]) -> bool:
        seen.append((result, self.optimizer.param_groups[0]["lr"], self.gate.calls))
        if self.changes_rate:
            self.optimizer.param_groups[0]["lr"] /= 2
        if self.ending == "error in the body" and len(seen) == self.last:
            raise Interruption
        return self.ending == "break" and len(seen) == self.last


@pytest.mark.filterwarnings("ignore:Detected call of `lr_scheduler.step")
def test_a_drawn_loop(costly_seed: int) -> None:
    wanted = Loop(costly_seed).run(Eager())
    loop = Loop(costly_seed)
    try:
        with Cluster() as cluster:
            got = loop.run(cluster)
    except TranslationError:
        if loop.changes_rate:
            return
        raise
    assert_same(got, wanted, tolerance=1e-4)
