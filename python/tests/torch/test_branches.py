"""A condition on tensors may change its outcome, as when a step skips a batch."""

from typing import Any

import pytest
import torch
from dlnode.torch import Cluster, ProgramError, TranslationError
from loops import Trainer, batches, compare, seed
from torch import nn, optim
from torch.nn import functional


def spoiled(count: int, *bad: int) -> list[Any]:
    data = batches(count)
    for index in bad:
        data[index][0][0, 0] = torch.nan
    return data


def without_statistics(kind: Any = optim.Adam, **settings: Any) -> Trainer:
    """A normalization would keep the NaN of a skipped batch."""
    model = nn.Sequential(nn.Linear(6, 8), nn.Tanh(), nn.Linear(8, 3))
    return Trainer(model, kind(model.parameters(), lr=0.01, **settings))


def scaled_step(own: Trainer, scaler: Any, batch: Any) -> Any:
    own.optimizer.zero_grad()
    scaler.scale(functional.cross_entropy(own.model(batch[0]), batch[1])).backward()
    scaler.unscale_(own.optimizer)
    nn.utils.clip_grad_norm_(own.model.parameters(), 0.5)
    scaler.step(own.optimizer)
    scaler.update()
    return scaler.state_dict()["scale"]


@pytest.mark.filterwarnings("error:the loop uses the model")
@pytest.mark.parametrize(("bad", "fused"), [((9, 20), False), ((0, 23), True)])
def test_a_scaler_skips_a_gradient_that_is_not_finite(bad: tuple[int, ...], fused: bool) -> None:
    def program(cluster: Any) -> Any:
        own, scaler = without_statistics(fused=fused), torch.amp.GradScaler("cpu", growth_interval=5)
        scheduler = optim.lr_scheduler.ExponentialLR(own.optimizer, 0.9)

        def step(batch: Any) -> Any:
            before = scaler.get_scale()
            scale = scaled_step(own, scaler, batch)
            if scale >= before:
                scheduler.step()
            return scale

        seen = [(x, scaler.get_scale(), scheduler.last_epoch) for x in cluster.train(step, spoiled(24, *bad))]
        return seen, own.state, scaler.state_dict()

    compare(program)


@pytest.mark.parametrize("tested", ["loss", "norm"])
def test_a_step_may_skip_its_batch(tested: str) -> None:
    """The source changes the rate meanwhile, and has run ahead of the skipped batch."""

    def program(cluster: Any) -> Any:
        own, skipped = without_statistics(), {"count": 0}

        def step(batch: Any) -> Any:
            loss = functional.cross_entropy(own.model(batch[0]), batch[1])
            if tested == "loss" and not loss.isfinite():
                skipped["count"] += 1
                return -1.0
            own.optimizer.zero_grad()
            loss.backward()
            if tested == "norm" and nn.utils.clip_grad_norm_(own.model.parameters(), 1).isnan():
                return -1.0
            own.optimizer.step()
            return loss.item()

        def source() -> Any:
            for batch in spoiled(24, 7):
                own.optimizer.param_groups[0]["lr"] *= 0.9
                yield batch

        return [(loss, skipped["count"]) for loss in cluster.train(step, source())], own.state

    compare(program)


def test_a_source_that_has_read_the_count_of_another_branch_is_refused() -> None:
    seed()
    own, counts = without_statistics(), {"updates": 0}

    def step(batch: Any) -> None:
        if batch[0].isfinite().all():
            own.step(batch)
            counts["updates"] += 1

    with pytest.raises(TranslationError, match=r"has used counts\['updates'\] ahead"), Cluster() as cluster:
        list(cluster.train(step, ((x / (1 + counts["updates"]), y) for x, y in spoiled(12, 5))))


def test_a_condition_may_change_for_good() -> None:
    def program(cluster: Any) -> Any:
        own, total = without_statistics(), torch.zeros(2)

        def step(batch: Any) -> Any:
            total.add_(batch[0].abs().mean())
            return own.step((batch[0] * (2 if total.sum() > 9 else 1), batch[1]))

        return list(cluster.train(step, batches(30))), own.state

    compare(program)


def test_a_condition_that_keeps_changing_is_refused(monkeypatch: Any) -> None:
    monkeypatch.setattr("dlnode.torch._trace._branches._FREE_CHANGES", 1)
    signs = torch.tensor([1.0, -1.0]).repeat(5).view(10, 1)
    with pytest.raises(TranslationError, match="test_branches.py.*keeps changing.*torch.where"), Cluster() as cluster:
        list(cluster.evaluate(lambda x: x if x.sum() > 0 else -x, signs))


def test_a_gradient_that_is_not_finite_and_not_skipped_ends_the_call() -> None:
    seed()
    own = without_statistics()

    def step(batch: Any) -> Any:
        assert batch[1].max() < 3
        return own.step(batch)

    with pytest.raises(ProgramError, match="not finite"), Cluster() as cluster:
        list(cluster.train(step, spoiled(8, 5)))
    assert own.optimizer.state[own.model[0].weight]["step"] == 5


def test_with_machines_a_scaler_skips_the_whole_update() -> None:
    seed()
    own, scaler = without_statistics(), torch.amp.GradScaler("cpu", init_scale=8)
    with Cluster(machines=2) as cluster:
        scales = list(cluster.train(lambda batch: scaled_step(own, scaler, batch), spoiled(12, 7)))
    assert scales == [8] * 6 + [4] * 6
    assert own.optimizer.state[own.model[0].weight]["step"] == 5
    assert all(parameter.isfinite().all() for parameter in own.model.parameters())


def test_with_machines_one_batch_cannot_be_skipped() -> None:
    seed()
    own = without_statistics()
    with pytest.raises(TranslationError, match="machines="), Cluster(machines=2) as cluster:
        list(cluster.train(lambda batch: None if batch[0].isnan().any() else own.step(batch), spoiled(12, 7)))
    assert own.optimizer.state[own.model[0].weight]["step"] == 3
