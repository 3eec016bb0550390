"""A step may return tensors of any size and type."""

import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import test_kills
import torch
from dlnode._run._states import States
from dlnode.torch import Cluster, _nodes
from loops import Eager, assert_same, batches, compare, seed
from torch import nn

hosts = test_kills.hosts

CLASSES = 1000


class Interruption(Exception):
    pass


def training_step(model: nn.Module) -> Callable[[Any], Any]:
    optimizer = torch.optim.SGD(model.parameters(), 0.1)

    def step(batch: Any) -> Any:
        optimizer.zero_grad()
        logits = model(batch[0])
        loss = nn.functional.cross_entropy(logits, batch[1])
        loss.backward()
        optimizer.step()
        return logits, loss

    return step


def train_and_evaluate(cluster: Any) -> Any:
    model = nn.Linear(6, CLASSES)
    trained = list(cluster.train(training_step(model), batches(3)))
    return trained, list(cluster.evaluate(lambda batch: model(batch[0]), [*batches(2), *batches(1, 5)]))


@pytest.fixture
def only_nodes_compute(monkeypatch: Any) -> None:
    monkeypatch.setattr(States, "logs_after", lambda *_: pytest.fail("the results of the nodes have not arrived"))


@pytest.mark.usefixtures("only_nodes_compute")
def test_large_results_leave_no_large_files_in_the_run(tmp_path: Path) -> None:
    seed()
    wanted = train_and_evaluate(Eager())
    seed()
    with Cluster(dir=tmp_path, nodes=2) as cluster:
        assert_same(train_and_evaluate(cluster), wanted)
        lines = [*tmp_path.rglob("*.jsonl"), *tmp_path.rglob("call.results"), *tmp_path.rglob("meta.json")]
        assert lines and max(len(line) for path in lines for line in path.read_bytes().splitlines()) < 4 * CLASSES


@pytest.mark.usefixtures("only_nodes_compute")
@pytest.mark.parametrize("machines", [1, 2])
def test_each_type_is_exact_in_batches_of_other_shapes(machines: int) -> None:
    def step(ids: torch.Tensor) -> Any:
        wide = (ids << 40) - ids
        scalars = [ids[0, index] + 1 for index in range(20)]
        return wide, wide.double() / 3, ids / 4, ids > 0, ids.to(torch.int8), ids.int() * 2, scalars, table * 2

    seed()
    table, all_ids = torch.randn(30), [torch.randint(-(2**20), 2**20, (4, length)) for length in (20, 90, 33)]
    with Cluster(machines=machines) as cluster:
        assert_same(list(cluster.evaluate(step, all_ids)), list(map(step, all_ids)), tolerance=0)


def test_lost_results_are_computed_again(monkeypatch: Any) -> None:
    take, lost = _nodes.take_reported, list[Any]()

    def losing(run: Path, log: Any) -> Any:
        if log.get("results_file") and log["batch"] == 1:
            lost.append(next(run.rglob(log["results_file"])))
            lost[-1].write_bytes(b"corrupt")
        return take(run, log)

    monkeypatch.setattr(_nodes, "take_reported", losing)
    compare(train_and_evaluate)
    assert len(lost) == 2


def test_a_repeated_script_gets_the_stored_results(tmp_path: Path, monkeypatch: Any) -> None:
    seed()
    with pytest.raises(Interruption), Cluster(dir=tmp_path) as cluster:
        first = train_and_evaluate(cluster)
        raise Interruption
    monkeypatch.setattr(_nodes.Nodes, "launch", lambda _: pytest.fail("the nodes compute the calls again"))
    seed()
    with Cluster(dir=tmp_path) as cluster:
        assert_same(train_and_evaluate(cluster), first, tolerance=0)


@pytest.mark.long
@pytest.mark.skipif(sys.platform != "linux", reason="finds processes through /proc")
@pytest.mark.usefixtures("hosts", "only_nodes_compute")
def test_large_results_arrive_from_hosts() -> None:
    compare(train_and_evaluate, hosts=test_kills.HOSTS[:2])
