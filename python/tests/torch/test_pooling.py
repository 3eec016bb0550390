"""`machines=` follows its rules for each kind of variable, or refuses."""

import copy
import json
import os
import random
from typing import Any

import pytest
import torch
from dlnode._run import _plans, _stability
from dlnode.torch import Cluster, TranslationError
from loops import assert_same, batches, seed, trainer
from pooled_loops import CLASSES, OPTIMIZERS, PARTS, SAMPLES, WIDTH, Limit, Loop
from torch import nn, optim
from torch.nn import functional

DRAWN_LOOPS = int(os.environ.get("DLNODE_POOLED_LOOPS", "4"))


def many(machines: int) -> Cluster:
    return Cluster(machines=machines, link="100Gbit")  # for exact gradients


@pytest.mark.parametrize("number", range(DRAWN_LOOPS))
@pytest.mark.long
def test_drawn_loops_follow_the_rules(number: int) -> None:
    """The first six loops have each part and each optimizer."""
    draw = random.Random(number)
    is_covering = number < 6
    parts = [group[number % len(group)] if is_covering else draw.choice(group) for group in PARTS]
    parts = draw.sample(parts, len(parts) if is_covering else draw.randint(1, len(parts)))
    optimizer = list(OPTIMIZERS)[number % len(OPTIMIZERS)]
    machines, alone, done = draw.randint(2, 4), draw.choice([0, 3]), draw.choice([0, 10_000])
    sizes = [SAMPLES] * draw.randint(5, 7)
    sizes[-1] -= not any(part.needs_equal_sizes for part in parts)
    print("seed", number, [part.__name__ for part in parts], optimizer, machines, alone, done, sizes)

    def run(train: Any) -> Any:
        torch.manual_seed(number)
        loop, tasks = Loop(parts, optimizer, done), random.Random(number)
        data = [(torch.randn(size, WIDTH), torch.randint(CLASSES, (size,)), tasks.choice("ab")) for size in sizes]
        losses = list(map(loop.step, data[:alone]))
        losses += [loss for _ in range(2) for loss in train(loop, data)]
        return losses, loop.state

    wanted = run(lambda loop, data: loop.pooled(data, machines))
    with many(machines) as cluster:
        assert_same(run(lambda loop, data: cluster.train(loop.step, data)), wanted)


def test_an_average_that_begins_ends_its_update_early() -> None:
    def program(train: Any) -> Any:
        weight, average = nn.Linear(1, 1, bias=False), optim.swa_utils.AveragedModel(nn.Linear(1, 1, bias=False))
        optimizer, total = optim.SGD(weight.parameters(), 0.0), torch.zeros(())

        def step(x: Any) -> Any:
            optimizer.zero_grad()
            weight(x).sum().backward()
            optimizer.step()
            average.update_parameters(weight)
            return total.add_(x.sum()).clone()

        return list(train(step, torch.randn(9, 2, 1))), average.state_dict()

    seed()
    wanted = program(map)
    seed()
    with many(3) as cluster:
        assert_same(program(cluster.train), wanted)


def test_hooks_of_an_optimizer_see_and_change_its_own_settings() -> None:
    seed()
    own = trainer(lr=0.1)
    scheduler = optim.lr_scheduler.ExponentialLR(own.optimizer, 0.9)
    own.optimizer.register_step_post_hook(lambda *_: scheduler.step())
    with many(4) as cluster:
        list(cluster.train(own.step, batches(10)))
    assert own.optimizer.param_groups[0]["lr"] == pytest.approx(0.1 * 0.9**10)


class Valley:
    """A parabola on which the rate is stable, but not twice the rate. The warm-up is over."""

    RATE, START = 1.2, (1.0, -2.0)

    def __init__(self) -> None:
        self.weight = nn.Parameter(torch.tensor(self.START))
        self.optimizer = optim.SGD([{"params": [self.weight], "pooled_batches": 10_000}], self.RATE)

    def loss(self, x: Any) -> Any:
        self.optimizer.zero_grad()
        loss = (self.weight - x).square().sum() / 2
        loss.backward()
        return loss.detach()

    def step(self, x: Any) -> None:
        self.loss(x)
        self.optimizer.step()

    def step_with_closure(self, x: Any) -> None:
        self.optimizer.step(lambda: self.loss(x))


@pytest.mark.long
@pytest.mark.parametrize("step", ["step", "step_with_closure"])
def test_steps_that_overshoot_lower_the_factor(step: str) -> None:
    """A second optimizer continues from the state_dict of the first."""
    seed()
    data, first, second = torch.randn(24, 4, 2) / 100, Valley(), Valley()
    wanted, limit = torch.tensor(Valley.START), Limit()
    for update in data:
        gradient = wanted - update.mean(0)
        wanted = wanted - Valley.RATE * min(4, limit.value) * gradient
        limit.follow(gradient, 2500, 4)
    assert wanted.norm() < 0.1, "with the factor 4, each update would multiply it by 3.8"

    with many(4) as cluster:
        list(cluster.train(getattr(first, step), data[:3].flatten(0, 1)))
        second.weight.data.copy_(first.weight)
        second.optimizer.load_state_dict(copy.deepcopy(first.optimizer.state_dict()))
        list(cluster.train(getattr(second, step), data[3:].flatten(0, 1)))
    torch.testing.assert_close(second.weight.data, wanted, rtol=0, atol=1e-3)
    assert second.optimizer.param_groups[0]["pooled_stability"][0].item() == pytest.approx(limit.value, rel=1e-3)
    assert second.optimizer.param_groups[0]["lr"] == Valley.RATE


def test_noise_in_one_direction_does_not_lower_the_factor_for_long() -> None:
    seed()
    memory = torch.zeros(_stability.MEMORY)
    for done, gradient in enumerate(torch.randn(1500, 1)):
        memory = _stability.remembered(torch, memory, gradient, torch.tensor(done), torch.tensor(8.0), 8)
    assert memory[0] == 8


@pytest.mark.long
def test_the_limit_costs_no_pass_over_the_gradient(monkeypatch: pytest.MonkeyPatch) -> None:
    """A test for NaN would, and so would a slice of the mean, which the nodes otherwise never store."""
    functions, plan_step = [], _plans.plan_step

    def planning(directory: Any, file: bytes, *flags: str) -> Any:
        functions.append(json.loads(file)["steps"][0]["function"])
        return plan_step(directory, file, *flags)

    monkeypatch.setattr(_plans, "plan_step", planning)
    weight = nn.Parameter(torch.ones(3000))
    optimizer = optim.SGD([weight], 0.1)

    def step(x: Any) -> None:
        optimizer.zero_grad()
        (weight @ x).sum().backward()
        optimizer.step()

    with many(2) as cluster:
        list(cluster.train(step, torch.ones(2, 3000, 2)))
    (function,) = functions
    makers = [{"op": "input"}] * len(function["inputs"]) + [op for op in function["ops"] for _ in op["results"]]
    (sample,) = (op for op in function["ops"] if op["op"] == "slice" and op["ranges"][0]["stride"] > 1)
    assert makers[sample["args"][0]]["op"] != "multiply"
    tests = (op for op in function["ops"] if op["op"] in ("is_finite", "equal", "not_equal"))
    assert not [op for op in tests if len(set(op["args"])) == 1]


@pytest.mark.long
def test_two_nodes_forecast_the_gain_once(capfd: pytest.CaptureFixture[str]) -> None:
    """The gradients have the mean 1 and the variance 2, so a batch has twice the squared norm of the mean of four."""
    seed()
    weight = nn.Parameter(torch.zeros(200))
    optimizer = optim.SGD([weight], 0.1)

    def step(x: Any) -> None:
        optimizer.zero_grad()
        (x @ weight).sum().backward()
        optimizer.step()

    with Cluster(nodes=2, machines=4, link="100Gbit") as cluster:
        list(cluster.train(step, 1 + 2**0.5 * torch.randn(4 * 520, 1, 200)))
    assert capfd.readouterr().err.count(f"4 batches to be worth about {4 * (2 / 4) ** 0.6:.1f} updates") == 1


class Refused:
    def __init__(self) -> None:
        self.heads, self.layer = nn.ModuleList(nn.Linear(6, 3) for _ in range(2)), nn.GRU(6, 6)
        self.optimizer = optim.Adam(self.heads.parameters())
        self.hidden, self.count = torch.zeros(1, 6), torch.tensor(0)

    def train(self, loss: Any, before_update: Any = lambda: None) -> None:
        self.optimizer.zero_grad()
        loss.backward()
        before_update()
        self.optimizer.step()

    def recurrent(self, batch: Any) -> None:
        x, hidden = self.layer(batch[0], self.hidden)
        self.hidden = hidden.detach()
        self.train(self.heads[0](x.detach()).sum())

    def one_head(self, batch: Any) -> None:
        self.train(functional.cross_entropy(self.heads[batch[2]](batch[0]), batch[1]))

    def scaled_by_batch(self, batch: Any) -> None:
        self.train(self.heads[0](batch[0]).sum(), lambda: self.heads[0].bias.grad.div_(batch[1].sum()))

    def scaled_by_counter(self, batch: Any) -> None:
        self.count += 1
        self.train(self.heads[0](batch[0]).sum(), lambda: self.heads[0].bias.grad.mul_(self.count % 2 == 0))


REFUSALS = {
    "recurrent": r"test_pooling.py:\d+.*hidden cannot be pooled, because each batch needs the value",
    "one_head": r"test_pooling.py:\d+.*Add 0 \* parameter.sum\(\) to the loss",
    "scaled_by_batch": r"test_pooling.py:\d+.*each batch would also change it in a way of its own",
    "scaled_by_counter": r"test_pooling.py:\d+.*tests a counter that differs between batches",
}


@pytest.mark.parametrize("name", REFUSALS)
def test_what_has_no_rule_is_refused(name: str) -> None:
    seed()
    data = [(*batch, index % 2 == 1) for index, batch in enumerate(batches(8))]
    with pytest.raises(TranslationError, match=REFUSALS[name]), many(2) as cluster:
        list(cluster.train(getattr(Refused(), name), data))
