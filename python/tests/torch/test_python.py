"""The numbers, arrays and hidden state of a step mean what they do in the eager loop, or are refused."""

import functools
import importlib.metadata
import math
import multiprocessing
import weakref
from math import cos
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest
import torch
from dlnode.torch import Cluster, TranslationError
from dlnode.torch._rules._composites import COMPOSITES
from dlnode.torch._trace import _experience
from loops import assert_same, batches, compare, seed, trainer
from torch import nn, optim
from torch.nn import functional


def test_functions_of_numbers_run_in_python() -> None:
    """There are more batches than could each have a trace."""

    def program(cluster: Any) -> Any:
        own, rates, decays, stages = trainer(), np.geomspace(0.1, 0.01, 30), [i / 900 for i in range(30)], {7: 2.0}

        def step(numbered: Any) -> Any:
            i, (x, y) = numbered
            own.optimizer.param_groups[0].update(lr=rates[i], weight_decay=decays[i])
            factor = 10 ** -(i // 12) * np.interp(i, [0, 9], [1, 2]) * cos(i / 40) * stages.get(i, 1.0)
            try:
                inverse = 1 / (i % 15)
            except ZeroDivisionError:
                inverse = 0.0
            is_number = isinstance(factor, float) and not isinstance(i, torch.Tensor) and not torch.is_tensor(i)
            return own.step((x * factor, y)), inverse, math.atan2(i, 3), divmod(i, 4), i << 1, is_number

        return list(cluster.train(step, enumerate(batches(30)))), own.state, own.optimizer.param_groups[0]["lr"]

    compare(program)


def test_a_slice_may_move() -> None:
    """By the number of the batch, by a pointer into a queue, and by a tensor of the batch. The last one is short."""

    def program(cluster: Any) -> Any:
        own, ((x, y),) = trainer(), batches(1, 156)
        queue, pointer = torch.zeros(3, 40), torch.zeros(1, dtype=torch.long)

        def step(pair: Any) -> Any:
            i, starts = pair
            loss = own.step((x[8 * i : 8 * i + 8], y[8 * i : 8 * i + 8]))
            at = int(pointer)
            queue[:, at : at + 2] = own.model[3].weight.detach()[:, starts[0] : starts[0] + 2]
            pointer[0] = (at + 2) % 40
            return loss

        return list(cluster.train(step, enumerate(torch.arange(20).view(20, 1) % 7))), own.state, queue

    compare(program)


def test_numbers_of_the_nodes_raise_pythons_errors() -> None:
    def step(scores: torch.Tensor) -> Any:
        hits, predicted = (scores > 1).sum().item(), (scores > 0).sum().item()
        try:
            return hits / predicted, 2**-predicted
        except ZeroDivisionError:
            return 0.0, 1.0

    compare(lambda cluster: list(cluster.evaluate(step, [torch.tensor([2.0, 1.0])] * 4 + [torch.zeros(2)])))


def test_the_arrays_of_a_batch_are_numpys() -> None:
    def step(array: Any) -> Any:
        left, right = np.split(array.transpose(0, 2, 1).astype("float32"), 2, axis=1)
        x = torch.from_numpy((left - left.mean(0)) / left.std(0)) * torch.tensor(np.abs(right))
        return x.square().mean().item(), array.size, isinstance(array, np.ndarray), array[:, 0, 0].argsort()

    arrays = np.random.default_rng(1).normal(size=(16, 8, 3, 4))
    compare(lambda cluster: list(cluster.evaluate(step, arrays)))


def test_a_tensor_that_is_twice_in_a_batch_is_one() -> None:
    def pairs() -> Any:
        for x, _ in batches():
            yield (same := x.clone()), same

    compare(lambda cluster: list(cluster.evaluate(lambda pair: pair[0].mul_(2).sum() + pair[1].sum(), pairs())))


class Graph:
    """As in PyTorch Geometric, it can be called, and a part of it refers to it weakly."""

    def __init__(self, x: torch.Tensor) -> None:
        self.store = SimpleNamespace(x=x, owner=weakref.ref(self))

    def __call__(self) -> Any:
        return self.store.owner().store.x


def test_a_batch_may_be_callable() -> None:
    compare(lambda cluster: list(cluster.evaluate(lambda graph: graph().sum(), [Graph(x) for x, _ in batches()])))


@pytest.mark.parametrize("cause", ["leads through its batch", "whose memory another", "array of its batch in place"])
def test_a_batch_that_is_connected_to_more_is_refused(cause: str) -> None:
    seed()
    own, codes, tokens = trainer(), nn.Parameter(torch.zeros(40, 6)), torch.ones(5, 8, 7)
    step, source = {
        "leads through its batch": (own.step, ((x, y) for x, (_, y) in zip(codes.split(8), batches()))),
        "whose memory another": (lambda pair: pair[0].zero_() + pair[1], ((x[:, 1:], x[:, :-1]) for x in tokens)),
        "array of its batch in place": (lambda array: array.fill(0), iter(tokens.numpy())),
    }[cause]
    with pytest.raises(TranslationError, match=cause), Cluster() as cluster:
        next(cluster.train(step, source))


def test_a_write_to_a_batch_that_comes_again_is_refused() -> None:
    rows = torch.ones(3, 8)
    with Cluster() as cluster:
        assert list(cluster.evaluate(lambda x: x.mul_(2).sum().item(), iter(rows))) == [16] * 3
        with pytest.raises(TranslationError, match="in place, which the source keeps"):
            list(cluster.evaluate(lambda x: x.mul_(2).sum().item(), iter(rows)))


@pytest.mark.parametrize("machines", [1, 2])
def test_the_check_finds_a_wrong_replacement(machines: int, monkeypatch: Any) -> None:
    seed()
    own = trainer()
    before = own.state
    monkeypatch.setitem(COMPOSITES, functional.softsign, torch.tanh)
    with pytest.raises(TranslationError, match="result 0 differs .* plain call"), Cluster(machines=machines) as cluster:
        next(cluster.train(lambda batch: own.step((functional.softsign(batch[0]), batch[1])), batches()))
    assert_same(own.state, before, tolerance=0)


def test_the_check_leaves_frozen_weights_as_they_are(monkeypatch: Any) -> None:
    """A replacement that draws other numbers makes the check disturb the weights."""
    seed()
    own, frozen = trainer(), torch.randn(6)
    wanted = frozen.clone()
    monkeypatch.setitem(COMPOSITES, functional.dropout, lambda x, **_: x * (torch.rand(x.T.shape).T > 0.5) * 2)
    with Cluster() as cluster:
        list(cluster.train(lambda batch: own.step((functional.dropout(batch[0] * frozen), batch[1])), batches()))
    assert torch.equal(frozen, wanted)


def test_the_check_finds_a_test_of_a_type() -> None:
    with pytest.raises(TranslationError, match="plain call"), Cluster() as cluster:
        next(cluster.evaluate(lambda pair: pair[1].sum() * (type(pair[0]) is int), enumerate(torch.ones(3, 2))))


def test_hooks_are_followed() -> None:
    """One counts, one reads what the source sets through a weak reference, and one is for all modules."""

    class Settings:
        calls, factor, shift = 0, 0.0, 0.0

    def program(cluster: Any) -> Any:
        own, counted, settings, shifted = trainer(), Settings(), Settings(), Settings()
        weak = weakref.ref(settings)

        def gate(gradient: torch.Tensor) -> torch.Tensor:
            counted.calls += 1
            return gradient * (counted.calls > 10)

        def shift(module: Any, _: Any, y: torch.Tensor) -> Any:
            return y + shifted.shift if module is own.model[2] and not torch.compiler.is_compiling() else None

        def source() -> Any:
            for i, batch in enumerate(batches(24)):
                settings.factor, shifted.shift = float(i >= 6), float(i >= 12)
                yield batch

        own.model[0].weight.register_hook(gate)
        own.model[3].weight.register_hook(lambda gradient: gradient * weak().factor)
        with nn.modules.module.register_module_forward_hook(shift):
            return list(cluster.train(own.step, source())), own.state, counted.calls

    compare(program)


def test_a_step_may_unfreeze_a_layer_and_schedule_a_rate_in_a_tensor() -> None:
    def program(cluster: Any) -> Any:
        own = trainer(optim.Adam, lr=torch.tensor(0.05))
        scheduler = optim.lr_scheduler.MultiStepLR(own.optimizer, [5, 22], 0.5)
        own.model[0].requires_grad_(False)

        def step(numbered: Any) -> Any:
            if numbered[0] == 20:
                own.model[0].requires_grad_(True)
            return own.step(numbered[1]), scheduler.step()

        seen = [(loss, own.model[0].weight.requires_grad) for loss, _ in cluster.train(step, enumerate(batches(26)))]
        return seen, own.state, scheduler.get_last_lr()

    compare(program)


def test_the_body_sees_what_only_a_later_branch_changes() -> None:
    def program(cluster: Any) -> Any:
        own, counts = trainer(), SimpleNamespace(updates=0)
        scheduler = optim.lr_scheduler.LinearLR(own.optimizer, 0.1, total_iters=10)

        def update() -> None:
            own.optimizer.step()
            own.optimizer.zero_grad()
            scheduler.step()
            counts.updates += 1

        def step(numbered: Any) -> None:
            functional.cross_entropy(own.model(numbered[1][0]), numbered[1][1]).backward()
            if numbered[0] % 4 == 3:
                update()

        group = own.optimizer.param_groups[0]
        return [(group["lr"], counts.updates) for _ in cluster.train(step, enumerate(batches(12)))]

    compare(program)


@pytest.mark.parametrize("is_used", [False, True])
def test_the_body_may_change_a_number_that_the_step_only_passes_on(is_used: bool) -> None:
    def program(cluster: Any) -> Any:
        own, meter, scheduler, seen = trainer(), SimpleNamespace(mean=0), SimpleNamespace(metric=None), []

        def step(batch: Any) -> Any:
            scheduler.metric = meter.mean
            return own.step((batch[0] + meter.mean if is_used else batch[0], batch[1]))

        for loss in cluster.train(step, batches(40)):
            seen.append(scheduler.metric)
            meter.mean = 0.9 * meter.mean + 0.1 * loss.item()
        return seen, own.state, meter.mean

    if is_used:
        with pytest.raises(TranslationError, match="body of the loop changes meter.mean"):
            compare(program)
    else:
        compare(program)


@pytest.mark.parametrize(("first_audit", "kept"), [(256, 0), (4, 16)], ids=["at the end", "in between"])
def test_a_change_that_no_watch_sees_is_undone(first_audit: int, kept: int, monkeypatch: Any) -> None:
    seed()
    plain = trainer()
    list(map(plain.step, batches(40)[:kept]))
    seed()
    own, large = trainer(), [1.0] * 20_000
    experience = functools.partial(_experience.Experience, next_audit=first_audit)
    monkeypatch.setattr("dlnode.torch._cluster.Experience", experience)

    def step(batch: Any) -> Any:
        return own.step((batch[0] * large[7], batch[1]))

    line = step.__code__.co_firstlineno + 1
    with pytest.raises(TranslationError, match=f"(?s)test_python.py:{line}.*cannot watch.*before batch {kept} "):
        with Cluster() as cluster:
            for index, _ in enumerate(cluster.train(step, batches(40))):
                if index == 20:
                    large[7] = 2.0
    assert_same(own.state, plain.state)


def test_the_source_may_set_a_shared_value() -> None:
    def program(cluster: Any) -> Any:
        own, factor = trainer(), multiprocessing.RawValue("d", 1.0)

        def source() -> Any:
            for index, batch in enumerate(batches(24)):
                factor.value = 1.0 + (index > 19)
                yield batch

        results = cluster.train(lambda batch: own.step((batch[0] * factor.value, batch[1])), source())
        return [(loss, factor.value) for loss in results], own.state

    compare(program)


def test_a_step_may_look_up_the_version_of_a_package() -> None:
    """TRL's DPOTrainer does so through accelerate."""

    def program(cluster: Any) -> Any:
        own = trainer()
        return list(cluster.train(lambda batch: importlib.metadata.version("pytest") and own.step(batch), batches(2)))

    compare(program)
