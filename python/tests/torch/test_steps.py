"""What a step does, in PyTorch and in Python, is followed or refused."""

import collections
import copy
import io
import itertools
import math
import random
import time
from dataclasses import dataclass
from typing import Any

import numpy as np
import pytest
import torch
from dlnode.torch import Cluster, DifferenceWarning, ProgramError, TranslationError
from dlnode.torch._rules._table import RULES
from dlnode.torch._trace._batches import Batch
from loops import Trainer, assert_same, batches, compare, network, seed, trainer
from torch import nn, optim
from torch.nn import functional
from torch.optim import lr_scheduler, swa_utils
from torch.utils.checkpoint import checkpoint

DENSE = [kind for kind in vars(optim).values() if isinstance(kind, type) and issubclass(kind, optim.Optimizer)]
DENSE = [kind for kind in DENSE if kind.__name__ not in ("Optimizer", "LBFGS", "SparseAdam", "Muon")]


def test_all_optimizers() -> None:
    """RAdam takes another branch from its sixth step on."""

    def program(cluster: Any) -> Any:
        models = [nn.Linear(6, 3) for _ in DENSE]
        trainers = [Trainer(m, kind(m.parameters(), lr=0.01)) for m, kind in zip(models, DENSE)]
        losses = list(cluster.train(lambda batch: [each.step(batch) for each in trainers], batches(8)))
        return losses, [each.state for each in trainers]

    assert len(DENSE) >= 12
    compare(program)


def test_muon_trains_in_float32() -> None:
    def program(cluster: Any) -> Any:
        model = nn.Linear(6, 3, bias=False)
        own = Trainer(model, optim.Muon(model.parameters(), lr=0.01))
        return list(cluster.train(own.step, batches(3))), model.weight

    with pytest.warns(DifferenceWarning, match="float32"):
        compare(program, tolerance=1e-3)


def test_schedulers_before_and_after_their_optimizers() -> None:
    def program(cluster: Any) -> Any:
        first, second, third = trainer(), trainer(optim.AdamW, lr=0.01, fused=True), trainer()
        parts = lr_scheduler.LinearLR(first.optimizer, 0.1, total_iters=3), lr_scheduler.StepLR(first.optimizer, 2)
        schedulers = [
            lr_scheduler.SequentialLR(first.optimizer, list(parts), [3]),
            lr_scheduler.OneCycleLR(second.optimizer, 0.05, total_steps=30),
            lr_scheduler.CosineAnnealingWarmRestarts(third.optimizer, 2),
        ]

        def step(numbered: Any) -> Any:
            index, batch = numbered
            schedulers[2].step(index / 3)
            losses = [each.step(batch) for each in (first, second, third)]
            schedulers[0].step()
            schedulers[1].step()
            return losses, second.optimizer.param_groups[0]["lr"]

        seen = [(result, schedulers[0].get_last_lr()) for result in cluster.train(step, enumerate(batches(20)))]
        return seen, [each.state for each in (first, second, third)], [each.last_epoch for each in schedulers]

    compare(program)


@pytest.mark.parametrize("stepper", ["step", "source"])
def test_a_step_reads_the_numbers_of_its_scheduler(stepper: str) -> None:
    """The rate changes only after the batches that are traced."""

    def program(cluster: Any) -> Any:
        own = trainer()
        scheduler = lr_scheduler.StepLR(own.optimizer, 9, gamma=0.5)

        def step(batch: Any) -> Any:
            before = scheduler.get_last_lr()[0]
            own.step((batch[0] * (1 + before), batch[1]))
            if stepper == "step":
                scheduler.step()
            return before, scheduler.get_last_lr()[0]

        def source() -> Any:
            for batch in batches(20):
                yield batch
                if stepper == "source":
                    scheduler.step()

        def count(batch: Any) -> Any:
            own.step(batch)
            scheduler.step()
            return scheduler.last_epoch // 9

        rates = [(result, scheduler.get_last_lr()) for result in cluster.train(step, source())]
        return rates, list(cluster.train(count, batches(20))), own.state, scheduler.last_epoch

    compare(program)


def test_a_rate_that_is_an_integer_may_become_a_fraction() -> None:
    def program(cluster: Any) -> Any:
        own = trainer(lr=1)
        scheduler = lr_scheduler.StepLR(own.optimizer, 5, gamma=0.25)
        return list(cluster.train(lambda batch: (own.step(batch), scheduler.step())[0], batches(8))), own.state

    compare(program)


class Decay:
    def __init__(self) -> None:
        self.factor = 1.0

    def __call__(self, _: int) -> float:
        self.factor *= 0.9
        return self.factor


class Stages(lr_scheduler.LambdaLR):
    """Its function has a state, and its seventh step changes more than the rate."""

    def __init__(self, optimizer: Any) -> None:
        self.decay, self.is_early = Decay(), True
        super().__init__(optimizer, self.decay)

    def get_lr(self) -> Any:
        if self.last_epoch == 7:
            self.is_early, self.optimizer.param_groups[0]["weight_decay"] = False, 0.5
        return super().get_lr()


def staged(cluster: Any, last: int = 11) -> Any:
    own = trainer()
    scheduler = Stages(own.optimizer)

    def step(batch: Any) -> Any:
        scheduler.step()
        return own.step((batch[0] * (1 if scheduler.is_early else 2), batch[1]))

    losses = list(itertools.islice(cluster.train(step, batches(12)), last + 1))
    return losses, own.state, scheduler.decay.factor, scheduler.is_early


@pytest.mark.parametrize("last", [4, 11])
def test_all_that_a_scheduler_changes_is_followed(last: int) -> None:
    compare(lambda cluster: staged(cluster, last))


def test_with_machines_a_scheduler_may_change_only_numbers() -> None:
    seed()
    with pytest.raises(TranslationError, match="only numbers, and not scheduler.is_early"), Cluster(machines=2) as many:
        staged(many)


def test_a_step_reads_a_setting_of_a_dataset_through_its_loader() -> None:
    def program(cluster: Any) -> Any:
        own, samples = trainer(), torch.utils.data.TensorDataset(*batches(1, size=96)[0])
        loader = torch.utils.data.DataLoader(torch.utils.data.Subset(samples, range(96)), batch_size=8)

        def source() -> Any:
            for index, batch in enumerate(loader):
                samples.scale = np.float64(1 + index // 9)
                yield batch

        def step(batch: Any) -> Any:
            return own.step((batch[0] * loader.dataset.dataset.scale, batch[1]))

        return list(cluster.train(step, source())), own.state

    compare(program)


def test_numbers_of_python() -> None:
    """The step counts, sets its rate by a formula, and accumulates by the number of its batch."""

    def program(cluster: Any) -> Any:
        own, settings = trainer(), {"count": 0, "weight": 1.0}

        def step(numbered: Any) -> Any:
            index, (x, y) = numbered
            settings["count"] += 1
            own.optimizer.param_groups[0]["lr"] = 0.1 * min(1, settings["count"] / 4) / math.sqrt(settings["count"])
            loss = functional.cross_entropy(own.model(x), y) * settings["weight"]
            loss.backward()
            if (index + 1) % 3 == 0:
                own.optimizer.step()
                own.optimizer.zero_grad()
            return loss.item()

        def source() -> Any:
            for index, batch in enumerate(batches(40)):
                settings["weight"] = 1 + index / 40
                yield index, batch

        seen = [(loss, settings["count"], settings["weight"]) for loss in cluster.train(step, source())]
        return seen, own.state, settings, [parameter.grad for parameter in own.model.parameters()]

    compare(program)


def test_counters_in_tensors_select_branches() -> None:
    def program(cluster: Any) -> Any:
        own, count = trainer(), torch.zeros((), dtype=torch.int64)
        own.model[1].momentum = None
        means = [swa_utils.AveragedModel(own.model), swa_utils.AveragedModel(own.model, use_buffers=False)]
        means[1].multi_avg_fn = swa_utils.get_ema_multi_avg_fn(0.8)

        def step(batch: Any) -> Any:
            loss = own.step(batch)
            count.add_(1)
            for mean in means if count % 2 == 0 else ():
                mean.update_parameters(own.model)
            return loss

        return list(cluster.train(step, batches(20))), own.state, [mean.state_dict() for mean in means]

    compare(program)


@dataclass
class Sample:
    x: Any
    names: list[str]
    extra: Any


def test_any_nest_is_a_batch_or_a_result() -> None:
    pair = collections.namedtuple("pair", "loss labels")

    def program(cluster: Any) -> Any:
        own = trainer()

        def step(sample: Sample) -> Any:
            y = sample.extra["y"]
            loss = own.step((torch.from_numpy(sample.x) * sample.extra["scale"], y))
            numbers = len(y), float(loss.detach()), int(y.sum())
            return {"pair": pair(loss, y), "numbers": numbers, "finite": torch.isfinite(loss), "none": None}

        extras = ({"y": y, "scale": 1 + index / 4, "large": 2**40} for index, (_, y) in enumerate(batches()))
        samples = (Sample(x.numpy(), [str(x)] * 8, extra) for (x, _), extra in zip(batches(), extras))
        return list(cluster.train(step, samples)), own.state

    compare(program)


def test_a_later_batch_may_be_larger_and_use_more() -> None:
    def program(cluster: Any) -> Any:
        own, offset = trainer(), torch.randn(6)
        data = [(*batch, False) for batch in batches(18)] + [(*batch, True) for batch in batches(3, 16)]
        return list(cluster.train(lambda b: own.step((b[0] + offset if b[2] else b[0], b[1])), data)), own.state

    compare(program)


def test_a_step_without_a_batch() -> None:
    def program(cluster: Any) -> Any:
        own, (batch,) = trainer(), batches(1)
        return list(cluster.train(lambda _: own.step(batch), range(5))), own.state

    compare(program)


def test_mixed_precision_and_compiled_models_train_in_float32() -> None:
    seed()
    plain = trainer()
    wanted = list(map(plain.step, batches()))
    seed()
    own, scaler = trainer(), torch.amp.GradScaler("cpu")
    compiled = torch.compile(own.model)

    def step(batch: Any) -> Any:
        own.optimizer.zero_grad()
        with torch.autocast("cpu", torch.bfloat16):
            loss = functional.cross_entropy(compiled(batch[0]), batch[1])
        scaler.scale(loss).backward()
        scaler.step(own.optimizer)
        scaler.update()
        return loss

    with pytest.warns(DifferenceWarning, match="float32"), Cluster() as cluster:
        assert_same([list(cluster.train(step, batches())), own.state], [wanted, plain.state])
    assert scaler.is_enabled()


def test_a_checkpoint_of_activations_repeats_its_dropout() -> None:
    seed()
    weights = torch.ones(8, 200, requires_grad=True)

    def step(x: torch.Tensor) -> Any:
        weights.grad = None
        y = checkpoint(lambda weights: functional.dropout(weights * x), weights, use_reentrant=True)
        y.sum().backward()
        return (y == weights.grad).all(), (y > 0)[0, :40]

    with Cluster() as cluster:
        results = [result for _ in range(2) for result in cluster.train(step, [torch.ones(8, 200)] * 4)]
    assert all(is_same for is_same, _ in results)
    assert len({tuple(mask.tolist()) for _, mask in results}) == 8


def test_activations_that_a_step_leaves() -> None:
    seed()
    own = trainer()

    def step(batch: Any) -> Any:
        own.model.last, own.model.large = batch[0].mean(0), batch[0].repeat(1, 200)
        return own.step(batch)

    with Cluster() as cluster:
        list(cluster.train(step, batches()))
    assert_same(own.model.last, batches()[-1][0].mean(0))
    with pytest.raises(TranslationError, match="test_steps.py.*the activations in own.model.large"):
        own.model.large.sum()
    with pytest.raises(TranslationError, match="test_steps.py.*the gradient of own.model.0.weight"):
        nn.utils.clip_grad_norm_(own.model.parameters(), 1)
    torch.save(copy.deepcopy(own.model).double().cpu(), io.BytesIO())
    own.model.double().float()
    own.optimizer.zero_grad(set_to_none=False)
    assert not own.model[0].weight.grad.any()


def test_selections_by_a_mask_may_end_in_sums_and_losses() -> None:
    def program(cluster: Any) -> Any:
        layer, weights = nn.Linear(4, 3), torch.tensor([1.0, 2.0, 0.5])
        optimizer = torch.optim.SGD(layer.parameters(), lr=0.1)

        def step(batch: Any) -> Any:
            x, labels, aims = batch
            out, mask = layer(x), labels >= 0
            losses = [
                nn.functional.cross_entropy(out[mask], labels[labels >= 0], weight=weights),
                nn.functional.mse_loss(out[mask], aims[mask]),
                (layer.bias / aims[mask] - 2 * out[mask].softmax(1)).abs().sum(-1).mean(),
                out.masked_select(aims > 1).exp().sum() / 8,
                (1 - torch.log(aims[aims > 0])).mean(),
            ]
            optimizer.zero_grad()
            sum(losses).backward()
            optimizer.step()
            return losses, (out[mask].argmax(1) == labels[mask]).sum().item()

        def batch() -> Any:
            labels = torch.randint(-1, 3, (12,))
            return torch.randn(12, 4), labels, (torch.rand(12, 3) + 0.5) * (labels >= 0).unsqueeze(1)

        return list(cluster.train(step, [batch() for _ in range(6)])), layer.state_dict()

    compare(program)


def test_a_selection_is_no_result() -> None:
    with pytest.raises(TranslationError, match="test_steps.py.*depends on the data"), Cluster() as cluster:
        next(cluster.evaluate(lambda x: x[x > 0], [torch.randn(8)]))


def test_a_sparse_matrix_may_multiply_a_dense_one() -> None:
    def program(cluster: Any) -> Any:
        layer, edges = nn.Linear(4, 3), (torch.rand(9, 9) * (torch.rand(9, 9) < 0.3)).to_sparse()
        optimizer = torch.optim.SGD(layer.parameters(), lr=0.1)

        def step(x: Any) -> Any:
            optimizer.zero_grad()
            loss = (edges @ torch.sparse.mm(edges, torch.spmm(edges, layer(x)).tanh())).square().mean()
            loss.backward()
            optimizer.step()
            return loss

        losses = list(cluster.train(step, torch.randn(3, 9, 4)))
        edges.mul_(2)
        return losses, list(cluster.train(step, torch.randn(3, 9, 4))), layer.state_dict()

    compare(program)


class Obstacles:
    """Each method is a part of a step that the nodes cannot repeat. Its comment is a part of the error."""

    def __init__(self) -> None:
        self.total, self.losses, self.counter, self.sizes = 0.0, [], itertools.count(), []

    def branch(self, loss: Any) -> Any:
        return range(int(loss))  # needs the value

    def dropping(self, loss: Any) -> Any:
        return loss if torch.rand(()) > 0.5 else None  # random number

    def mask(self, loss: Any) -> Any:
        return loss.view(1)[loss.view(1) > 1].cumsum(0)  # depends on the data

    def numpy(self, loss: Any) -> Any:
        return loss.detach().numpy()  # NumPy

    def text(self, loss: Any) -> Any:
        return f"{loss.item():.3f}"  # into text

    def printing(self, loss: Any) -> Any:
        print("a step")  # prints

    def clock(self, loss: Any) -> Any:
        return loss * (time.time() > 0)  # clock

    def summing(self, loss: Any) -> Any:
        self.total += loss.item()  # keeps a number

    def appending(self, loss: Any) -> Any:
        self.losses.append(loss.item())  # keeps a number

    def growing(self, loss: Any) -> Any:
        self.sizes.append(1)  # changes the length

    def iterating(self, loss: Any) -> Any:
        return loss * (next(self.counter) == 100)  # advances

    def coin(self, loss: Any) -> Any:
        return loss * (random.random() < 1e-9)  # generator of random

    def mixing(self, loss: Any) -> Any:
        return loss * np.random.beta(2, 2)  # generator of np.random

    def operator(self, loss: Any) -> Any:
        return torch.special.airy_ai(loss.detach())  # cannot be traced

    def wrapper(self, loss: Any) -> Any:
        return nn.parallel.DistributedDataParallel.forward(None, loss)  # DistributedDataParallel


@pytest.mark.parametrize("name", [name for name in vars(Obstacles) if not name.startswith("_")])
def test_a_refusal_names_the_line_and_changes_nothing(name: str) -> None:
    seed()
    own, obstacles = trainer(), Obstacles()
    part, before = getattr(obstacles, name), own.state
    number = part.__code__.co_firstlineno + 1
    with open(__file__, encoding="utf-8") as file:
        cause = file.readlines()[number - 1].partition("# ")[2].strip()
    with pytest.raises(TranslationError) as caught, Cluster() as cluster:
        next(cluster.train(lambda batch: part(own.step(batch)), batches(20)))
    assert f"test_steps.py:{number}" in str(caught.value)
    assert cause in str(caught.value).rpartition("`: ")[2]  # without the quoted line, which has the comment
    assert_same(own.state, before, tolerance=0)
    assert (obstacles.total, obstacles.losses, obstacles.sizes) == (0, [], [])
    assert all(parameter.grad is None and type(parameter) is nn.Parameter for parameter in own.model.parameters())


def test_state_that_no_path_leads_to_is_noticed() -> None:
    seed()
    own, hidden = trainer(), itertools.count().__next__
    with pytest.raises(TranslationError, match="something else in each call"), Cluster() as cluster:
        next(cluster.train(lambda batch: own.step((batch[0] * hidden(), batch[1])), batches(20)))


@pytest.mark.parametrize("failing", ["label", "assertion"])
def test_a_failed_check_leaves_the_state_before_its_batch(failing: str) -> None:
    def program(cluster: Any) -> Any:
        own, data, losses = trainer(), batches(8), []
        data[5] = (data[5][0], data[5][1] + 5) if failing == "label" else (data[5][0] * 1000, data[5][1])

        def step(batch: Any) -> Any:
            assert failing == "label" or batch[0].abs().max() < 100
            functional.one_hot(batch[1], 3).sum()
            return own.step(batch)

        with pytest.raises(RuntimeError if failing == "label" else AssertionError) as caught:
            losses.extend(cluster.train(step, data))
        if isinstance(cluster, Cluster) and failing == "label":
            assert caught.type is ProgramError
            assert "test_steps.py" in str(caught.value)
        return losses, own.state

    compare(program)


@pytest.mark.parametrize("dtype", [torch.float32, torch.float16, torch.int64])
def test_a_large_tensor_of_a_batch_is_copied_in_its_layout(dtype: torch.dtype) -> None:
    source = torch.randint(100, (8, 64, 64, 64)).to(dtype).permute(0, 3, 1, 2)[:, 1:]
    wanted = source.clone()
    (copy,) = Batch(source, 0).tensors
    source.zero_()
    assert copy.stride() == wanted.stride()
    assert torch.equal(copy, wanted.float() if dtype.is_floating_point else wanted)


@pytest.mark.parametrize(
    ("name", "wrong", "found"),
    [
        ("tanh", lambda out, x: x, "result 0"),
        ("tanh_backward", lambda out, gradient, y: gradient, "gradient of self.model"),
        ("lerp", lambda out, x, y, weight: y, "next value of self"),
    ],
)
def test_the_check_finds_a_wrong_rule(name: str, wrong: Any, found: str, monkeypatch: Any) -> None:
    seed()
    monkeypatch.setitem(RULES, name, wrong)
    model = network()
    own = Trainer(model, optim.Adam(model.parameters()))
    before = own.state
    with pytest.raises(TranslationError, match=f"check on the first batch: .*{found}"), Cluster() as cluster:
        next(cluster.train(own.step, batches()))
    assert_same(own.state, before, tolerance=0)
