"""Weights that a call does not change are no part of the state of its run."""

import sys
from pathlib import Path
from typing import Any

import pytest
import test_kills
import torch
from dlnode.torch import Cluster
from loops import SEED, Eager, assert_same, compare, seed
from torch import nn

hosts = test_kills.hosts

TOKENS, WIDTH = 8192, 32


class Interruption(Exception):
    pass


class Adapted(nn.Module):
    """An adapter between an embedding and a head, which share their frozen weights."""

    def __init__(self) -> None:
        super().__init__()
        self.base, self.adapter = nn.Embedding(TOKENS, WIDTH).requires_grad_(False), nn.Linear(WIDTH, WIDTH)
        self.optimizer = torch.optim.SGD(self.parameters(), 0.01, momentum=0.9)

    def forward(self, ids: torch.Tensor) -> torch.Tensor:
        logits = nn.functional.linear(self.adapter(self.base(ids)), self.base.weight)
        return nn.functional.cross_entropy(logits, ids)

    def step(self, ids: torch.Tensor) -> torch.Tensor:
        self.optimizer.zero_grad()
        loss = self(ids)
        loss.backward()
        self.optimizer.step()
        return loss


def texts(count: int = 3) -> list[torch.Tensor]:
    return list(torch.randint(TOKENS, (count, 4), generator=torch.Generator().manual_seed(SEED)))


def train_twice(cluster: Any) -> Any:
    model = Adapted()
    losses = [*cluster.train(model.step, texts()), *cluster.train(model.step, texts())]
    return losses, list(cluster.evaluate(model, texts(1))), model.state_dict()


def test_only_the_start_and_the_base_have_the_frozen_weights(tmp_path: Path) -> None:
    seed()
    wanted = train_twice(Eager())
    seed()
    with Cluster(dir=tmp_path) as cluster:
        assert_same(train_twice(cluster), wanted)
        (run,) = tmp_path.glob("fit-*")
        files = [*run.glob("*.safetensors"), *run.glob("checkpoints/base-*/*"), *tmp_path.glob("calls/*/state/*")]
        large = sorted(path.name for path in files if path.stat().st_size >= 4 * TOKENS * WIDTH)
    assert large == ["frozen.safetensors", "start.safetensors"]


def test_a_later_call_may_change_or_train_them() -> None:
    def program(cluster: Any) -> Any:
        model = Adapted()
        losses = list(cluster.train(model.step, texts()))
        model.base.weight.mul_(0.5)
        losses += cluster.train(model.step, texts())
        model.base.requires_grad_()
        losses += cluster.train(model.step, texts())
        return losses, model.state_dict()

    compare(program)


def test_the_hash_of_the_model_follows_them() -> None:
    def hash_of_model(unread: float) -> str:
        seed()
        table, scale = torch.randn(TOKENS, WIDTH), nn.Parameter(torch.ones(()))
        table[0, 0] = unread

        def step(ids: torch.Tensor) -> None:
            scale.data.add_(table[ids.clamp(1)].sum())

        with Cluster() as cluster:
            list(cluster.train(step, texts(1)))
            return cluster.model_sha256

    assert hash_of_model(1) != hash_of_model(2)


def test_an_interrupted_call_resumes_with_them(tmp_path: Path, capsys: Any) -> None:
    seed()
    with pytest.raises(Interruption), Cluster(dir=tmp_path) as cluster:
        for count, _ in enumerate(cluster.train(Adapted().step, texts(40))):
            if count == 2:
                raise Interruption

    def program(cluster: Any) -> Any:
        model = Adapted()
        return list(cluster.train(model.step, texts(40))), model.state_dict()

    compare(program, dir=tmp_path)
    assert "resuming the interrupted call" in capsys.readouterr().err


@pytest.mark.long
@pytest.mark.skipif(sys.platform != "linux", reason="finds processes through /proc")
@pytest.mark.parametrize("machines", [1, 2])
def test_a_run_may_have_no_other_variable_and_no_train_step(machines: int) -> None:
    seed()
    base = Adapted().base
    with Cluster(nodes=2, machines=machines) as cluster:
        for _ in range(2):
            assert_same(list(cluster.evaluate(lambda ids: base(ids), texts())), list(map(base, texts())), tolerance=0)


@pytest.mark.usefixtures("hosts")
def test_they_reach_hosts() -> None:
    compare(train_twice, hosts=test_kills.HOSTS[:2])


def test_pooled_batches_get_their_logits_from_a_frozen_base() -> None:
    seed()
    model = Adapted()
    with torch.no_grad():
        wanted = [nn.functional.linear(model.adapter(model.base(ids)), model.base.weight) for ids in texts(2)]
    (mean_gradient,) = torch.autograd.grad(model(torch.cat(texts(2))), model.adapter.weight)

    def step(ids: torch.Tensor) -> Any:
        logits = nn.functional.linear(model.adapter(model.base(ids)), model.base.weight)
        model.step(ids)
        return logits, model.adapter.weight.grad

    with Cluster(machines=2) as cluster:
        (first, gradient), (second, same_gradient) = cluster.train(step, texts(2))
    assert_same([first, second], wanted)
    assert_same([gradient, same_gradient], [mean_gradient] * 2)
