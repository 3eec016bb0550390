"""Training loops made of parts, and a plain statement of what `machines=` computes for them."""

import copy
import math
from typing import Any

import torch
from torch import Tensor, nn, optim
from torch.nn import functional
from torch.optim import swa_utils

WIDTH, CLASSES, SAMPLES = 5, 3, 4


class Part:
    """Something that a step does besides training. `state` has what a user would look at afterwards."""

    needs_equal_sizes = False  # of the batches

    def __init__(self, model: nn.Module) -> None:
        self.model = model
        self.state: dict[str, Any] = {}

    def forward(self, x: Tensor, y: Tensor) -> Tensor:
        """Return the features from which the loss is computed."""
        return x

    def after(self) -> None:
        """It follows the optimizer."""


class PeriodicPenalty(Part):
    def __init__(self, model: nn.Module) -> None:
        super().__init__(model)
        self.state = {"count": torch.tensor(0), "samples": torch.tensor(0.0)}

    def forward(self, x: Tensor, y: Tensor) -> Tensor:
        scale = torch.where(self.state["count"] % 3 == 2, 3.0, 1.0) + self.state["samples"] / 50
        self.state["count"] += 1
        self.state["samples"] += len(x)
        return x * scale


class Temperature(Part):
    def __init__(self, model: nn.Module) -> None:
        super().__init__(model)
        self.state = {"temperature": torch.tensor(2.0)}

    def forward(self, x: Tensor, y: Tensor) -> Tensor:
        return x / self.state["temperature"].clone()

    def after(self) -> None:
        self.state["temperature"].mul_(0.9).clamp_(min=0.7)


class Toggle(Part):
    def __init__(self, model: nn.Module) -> None:
        super().__init__(model)
        self.state = {"is_odd": False}

    def forward(self, x: Tensor, y: Tensor) -> Tensor:
        self.state["is_odd"] = not self.state["is_odd"]
        return x.flip(1) if self.state["is_odd"] else x


class Counts(Part):
    def __init__(self, model: nn.Module) -> None:
        super().__init__(model)
        self.state = {"classes": torch.zeros(CLASSES), "largest": torch.zeros(WIDTH), "last": torch.zeros(WIDTH)}

    def forward(self, x: Tensor, y: Tensor) -> Tensor:
        self.state["classes"].index_add_(0, y, torch.ones(len(y)))
        self.state["largest"].copy_(torch.maximum(self.state["largest"], x.detach().amax(0)))
        self.state["last"].copy_(x.detach().mean(0))
        return x


class Baseline(Part):
    def __init__(self, model: nn.Module) -> None:
        super().__init__(model)
        self.state = {"baseline": torch.tensor(0.0)}

    def forward(self, x: Tensor, y: Tensor) -> Tensor:
        self.state["baseline"] = 0.7 * self.state["baseline"] + 0.3 * x.detach().abs().mean()
        return x - self.state["baseline"]


class Queue(Part):
    needs_equal_sizes = True

    def __init__(self, model: nn.Module) -> None:
        super().__init__(model)
        self.state = {"queue": torch.zeros(2 * SAMPLES, WIDTH)}

    def forward(self, x: Tensor, y: Tensor) -> Tensor:
        queue = self.state["queue"]
        self.state["queue"] = torch.cat([x.detach(), queue[:SAMPLES]])
        return x + (x @ queue.T).softmax(1) @ queue


class Recurrence(Part):
    needs_equal_sizes = True

    def __init__(self, model: nn.Module) -> None:
        super().__init__(model)
        self.cell = nn.GRUCell(WIDTH, WIDTH).requires_grad_(False)
        self.state = {"hidden": torch.zeros(SAMPLES, WIDTH)}

    def forward(self, x: Tensor, y: Tensor) -> Tensor:
        hidden: Tensor = self.cell(x, self.state["hidden"])
        self.state["hidden"] = hidden.detach()
        return hidden


class CumulativeNormalization(Part):
    def __init__(self, model: nn.Module) -> None:
        super().__init__(model)
        self.layer = nn.BatchNorm1d(WIDTH, momentum=None, affine=False)
        self.state = dict(self.layer.named_buffers())

    def forward(self, x: Tensor, y: Tensor) -> Tensor:
        return x + self.layer(x) / 10


class Normalization(CumulativeNormalization):
    def __init__(self, model: nn.Module) -> None:
        super().__init__(model)
        self.layer.momentum = 0.2


class MovingAverage(Part):
    options: Any = {"multi_avg_fn": swa_utils.get_ema_multi_avg_fn(0.8)}  # noqa: RUF012

    def __init__(self, model: nn.Module) -> None:
        super().__init__(model)
        self.average = swa_utils.AveragedModel(model, **self.options)
        self.average.update_parameters(model)
        self.state = self.average.state_dict()

    def after(self) -> None:
        self.average.update_parameters(self.model)


class EqualAverage(MovingAverage):
    options: Any = {}  # noqa: RUF012


class WarmedAverage(Part):
    def __init__(self, model: nn.Module) -> None:
        super().__init__(model)
        self.count = 0
        self.state = copy.deepcopy(model.state_dict())

    def after(self) -> None:
        self.count += 1
        decay = (1 + self.count) / (10 + self.count)
        for name, weight in self.model.state_dict().items():
            self.state[name].mul_(decay).add_(weight * (1 - decay))


class DecayByHand(Part):
    def after(self) -> None:
        with torch.no_grad():
            self.model.body.weight.mul_(0.98).clamp_(-0.4, 0.4)


# A loop has at most one of each group. The nodes' averages see the weights after the first repetition of a decay.
PARTS: list[list[type[Part]]] = [
    [PeriodicPenalty, Temperature],
    [Toggle, Counts],
    [Baseline, Queue, Recurrence],
    [Normalization, CumulativeNormalization],
    [MovingAverage, EqualAverage, WarmedAverage, DecayByHand],
]


class Signs(optim.Optimizer):
    """It counts in Python, and its decay does not follow the rate."""

    def __init__(self, parameters: Any) -> None:
        super().__init__(parameters, {"lr": 0.05, "weight_decay": 0.01})

    @torch.no_grad()
    def step(self) -> None:
        for group in self.param_groups:
            for weight in group["params"]:
                state = self.state[weight]
                state["step"] = state.get("step", 0) + 1
                weight.mul_(1 - group["weight_decay"]).sub_(weight.grad.tanh() * (group["lr"] / state["step"]))


# Each has the power of the number of machines by which its weight decay is multiplied.
OPTIMIZERS: dict[str, tuple[Any, float]] = {
    "SGD": (lambda weights: optim.SGD(weights, 0.05, momentum=0.5, weight_decay=0.2), 0),
    "Adam": (lambda weights: optim.Adam(weights, 0.02, (0.8, 0.97), 1e-3, weight_decay=0.1, amsgrad=True), 0),
    "AdamW": (lambda weights: optim.AdamW(weights, 0.02, eps=1e-3, weight_decay=1.0), 0.5),
    "Adafactor": (lambda weights: optim.Adafactor(weights, 0.02, eps=(1e-3, 1e-3), weight_decay=1.0), 0.5),
    "ASGD": (lambda weights: optim.ASGD(weights, 0.05, lambd=0, weight_decay=0.3), 0.5),
    "Signs": (Signs, 1),
}


class Limit:
    """That of the factor of the rate. The models are so small that the sample is the whole gradient."""

    def __init__(self) -> None:
        self.value, self.usual, self.recent = math.inf, 0.0, torch.zeros(())
        self.trend = self.variance = 0.0

    def follow(self, gradient: Tensor, updates: float, factor: float) -> None:
        square = float(gradient.square().sum())
        self.usual = self.usual or square
        against = -float((gradient * self.recent).sum() / self.recent.norm()) if self.recent.any() else 0
        excess = against and against / math.sqrt(self.usual)
        surprise, deviation = max(-1.5, min(excess, 1.5)) - self.trend, math.sqrt(self.variance)
        self.trend, self.variance = self.trend + surprise / 5, 0.995 * self.variance + 0.005 * surprise**2
        if updates >= 10 and excess > 1 and (excess > 6 * deviation or self.trend > 1.5 * deviation):
            self.value = max(1, min(self.value, factor) / min(excess, 2))
        else:
            self.value *= 1.002
        self.usual = 0.9 * self.usual + 0.1 * min(square, 4 * self.usual)
        self.recent = 0.9 * self.recent + gradient


class Loop:
    """A model with a head for each of two tasks."""

    def __init__(self, parts: list[type[Part]], optimizer: str, done: int) -> None:
        heads = {task: nn.Linear(WIDTH, CLASSES) for task in "ab"}
        self.model: Any = nn.ModuleDict({"body": nn.Linear(WIDTH, WIDTH), **heads})
        self.parts = [part(self.model) for part in parts]
        build, self.decay_power = OPTIMIZERS[optimizer]
        self.optimizer = build(self.model.parameters())
        self.group = self.optimizer.param_groups[0]
        self.group["pooled_batches"] = done
        self.limit = Limit()

    def loss(self, batch: Any) -> Tensor:
        x, y, task = batch
        x = self.model.body(x).tanh()
        for part in self.parts:
            x = part.forward(x, y)
        unused = 0 * sum(weight.sum() for weight in self.model.parameters())
        return functional.cross_entropy(self.model[task](x), y) + unused

    def step(self, batch: Any) -> Tensor:
        self.optimizer.zero_grad()
        loss = self.loss(batch)
        loss.backward()
        self.optimizer.step()
        for part in self.parts:
            part.after()
        return loss.detach()

    @property
    def state(self) -> Any:
        return [self.model.state_dict(), self.optimizer.state_dict()["state"], [part.state for part in self.parts]]

    # The rules

    def pooled(self, batches: list[Any], machines: int) -> list[Tensor]:
        updates = (batches[first : first + machines] for first in range(0, len(batches), machines))
        return [loss for update in updates for loss in self._update(update, machines)]

    def _update(self, batches: list[Any], machines: int) -> list[Tensor]:
        """The optimizer runs once, on the mean gradient. All else happens for each batch, in their order."""
        statistics = [x for part in self.parts if type(part) is Normalization for x in part.state.values() if x.ndim]
        starts, changes = [x.clone() for x in statistics], [torch.zeros_like(x) for x in statistics]
        self.optimizer.zero_grad()
        losses = []
        for batch in batches:
            losses.append(loss := self.loss(batch))
            (loss / machines).backward()
            for x, start, change in zip(statistics, starts, changes):
                change += (x - start) / len(batches)
                x.copy_(start)
            for part in self.parts:
                if type(part) is Temperature:
                    part.after()
        for x, change in zip(statistics, changes):  # an average decays for each batch, towards the mean of their terms
            x += change * sum(0.8**batch for batch in range(len(batches)))
        self._optimize(len(batches), machines)
        for _ in batches:
            for part in self.parts:
                if type(part) is not Temperature:
                    part.after()
        return losses

    def _optimize(self, count: int, machines: int) -> None:
        group, own = self.group, dict(self.group)
        factor, warmup = (machines, 250) if type(self.optimizer) is optim.SGD else (math.sqrt(machines), 50)
        updates = (group["pooled_batches"] + (count - 1) / 2) / machines
        factor = 1 + (factor - 1) * min(1, (updates + 0.5) / warmup)
        group["lr"] *= min(factor, self.limit.value)
        self.limit.follow(torch.cat([weight.grad.flatten() for weight in group["params"]]), updates, factor)
        group["weight_decay"] *= machines**self.decay_power * count / machines
        if is_adam := isinstance(self.optimizer, optim.Adam):
            self._set_beta_2(max(group["betas"][1] ** machines, 0.95))
        self.optimizer.step()
        if is_adam:
            self._set_beta_2(own["betas"][1])
        group.update(own, pooled_batches=own["pooled_batches"] + count)

    def _set_beta_2(self, new: float) -> None:
        """The corrected second moment stays as it is."""
        beta_1, old = self.group["betas"]
        self.group["betas"] = beta_1, new
        for state in self.optimizer.state.values():
            for name in {"exp_avg_sq", "max_exp_avg_sq"} & state.keys():
                state[name] *= (1 - new ** state["step"].item()) / (1 - old ** state["step"].item())
