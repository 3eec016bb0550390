"""The gradients after a huge one, and tiny ones, have PyTorch's values."""

from typing import Any

import torch
from loops import compare
from torch import nn, optim
from torch.nn import functional


def test_gradients_after_a_spike() -> None:
    def program(cluster: Any) -> Any:
        model = nn.Linear(4, 1)
        optimizer = optim.SGD(model.parameters(), 0.1)
        x = torch.randn(6, 32, 4)
        y = x[..., :1] + x[..., 1:2]
        x[2, 5, 0] = 1e9

        def step(batch: Any) -> torch.Tensor:
            optimizer.zero_grad()
            functional.mse_loss(model(batch[0]), batch[1]).backward()
            norm = nn.utils.clip_grad_norm_(model.parameters(), 1.0)
            optimizer.step()
            return norm.log()

        return list(cluster.train(step, list(zip(x, y, strict=True)))), model.weight

    compare(program)


def test_a_tiny_gradient_in_the_first_step_of_each_call() -> None:
    def program(cluster: Any) -> Any:
        usual, faint = nn.Linear(4, 1), nn.Linear(4, 1)
        optimizer = optim.Adam([*usual.parameters(), *faint.parameters()], 0.1, eps=1e-20)

        def step(x: torch.Tensor) -> torch.Tensor:
            optimizer.zero_grad()
            loss = usual(x).square().mean() + 1e-15 * faint(x).square().mean()
            loss.backward()
            optimizer.step()
            return loss.detach()

        return [list(cluster.train(step, [x])) for x in torch.randn(3, 32, 4)], faint.weight

    compare(program)
