"""The live page shows all calls of a cluster as one run, with the results that the script has got."""

import collections
import dataclasses
import functools
import itertools
import shutil
from pathlib import Path
from typing import Any

import pytest
import torch
from dlnode.torch import Cluster
from dlnode.torch._page._results import scalars_of
from loops import Trainer, batches
from pages import link_in, shown, viewed
from test_kills import HOSTS, hosts  # noqa: F401
from torch import nn


def trainer() -> Trainer:
    torch.manual_seed(1)
    model = nn.Sequential(collections.OrderedDict(hidden=nn.Linear(6, 8), bend=nn.Tanh(), head=nn.Linear(8, 3)))
    return Trainer(model, torch.optim.SGD(model.parameters(), 0.05, momentum=0.9))


def test_the_calls_of_a_cluster_are_one_run(tmp_path: Path, capsys: Any) -> None:
    own, data, losses, correct = trainer(), list(batches(3)), [], []
    with Cluster(dir=tmp_path) as cluster:
        for _ in range(2):
            losses += [loss.item() for loss in cluster.train(own.step, data)]
            correct.append(float(sum(cluster.evaluate(own.count_correct, data))))
            own.optimizer.param_groups[0]["lr"] /= 2
        idle = shown(link_in(capsys.readouterr().err), lambda run: run["state"] == "waiting")
        assert (idle["progress"]["epoch"], idle["progress"]["epochs"]) == (2, 0)
    run = viewed(tmp_path)
    assert (run["state"], run["steps"]["loss"], len(run["nodes"])) == ("finished", losses, 1)
    assert run["scalars"] == ["loss", "count_correct per sample"]
    samples = sum(len(y) for _, y in data)
    assert [e["values"]["val_count_correct per sample"] * samples for e in run["epochs"]] == pytest.approx(correct)
    assert [e["learning_rate"] for e in run["epochs"]] == [0.05, 0.025]
    layers = [(layer["name"], layer["kind"], layer["parameters"]) for layer in run["layers"]]
    assert layers == [("hidden", "Linear", 56), ("bend", "Tanh", 0), ("head", "Linear", 27)]
    wanted = {"optimizer": "sgd", "optimizer.learning_rate": 0.05, "optimizer.momentum": 0.9}
    assert run["settings"] == wanted | {"batch.global": len(data[0][1])}


def test_a_restarted_script_continues_its_run(tmp_path: Path, capsys: Any) -> None:
    def script(calls: int) -> None:
        own, data = trainer(), iter(batches(6))
        with Cluster(dir=tmp_path, flags=["--http=off"]) as cluster:
            for _ in range(calls):
                list(cluster.train(own.step, itertools.islice(data, 2)))
            raise KeyError(calls)

    runs = []
    for calls in 1, 3:
        with pytest.raises(KeyError):
            script(calls)
        runs.append(viewed(tmp_path))
    first, second = runs
    assert (second["state"], second["error"], second["legend"]["terms"]["epoch"]) == ("stopped", "KeyError: 3", "call")
    assert second["steps"]["step"] == [1, 2, 3, 4, 5, 6]
    assert second["steps"]["at"][0] == pytest.approx(first["steps"]["at"][0], abs=0.25)
    assert "live page" not in capsys.readouterr().err


def test_a_second_experiment_keeps_the_curves_of_the_first(tmp_path: Path) -> None:
    for calls in 2, 1:
        own = trainer()
        with Cluster(dir=tmp_path, flags=["--http=off"]) as cluster:
            for _ in range(calls):
                list(cluster.train(own.step, batches(2)))
        shutil.rmtree(tmp_path / "calls")  # as when Python exits
    assert [viewed(tmp_path / f"cluster-{number}")["progress"]["step"] for number in (1, 2)] == [4, 2]


@pytest.mark.long
def test_the_page_of_a_cluster_on_hosts_has_their_nodes(hosts: Path, tmp_path: Path, capsys: Any) -> None:  # noqa: F811
    own, names = trainer(), HOSTS[:2]
    flags = ["--no-standby", "--bind=127.0.0.1:0"]
    with Cluster(hosts=names, microbatch=2, dir=tmp_path / "runs", flags=flags) as cluster:
        losses = [loss.item() for loss in cluster.train(own.step, batches(4))]
        live = shown(link_in(capsys.readouterr().err), lambda run: len(run.get("nodes", ())) == len(names))
    for run in live, viewed(tmp_path / "runs"):
        assert (sorted(node["name"] for node in run["nodes"]), run["steps"]["loss"]) == (names, losses)


def test_results_have_the_names_that_the_step_gives_them() -> None:
    one, count, many = torch.ones(()), torch.ones((), dtype=torch.int64), torch.ones(3)

    @dataclasses.dataclass
    class Output:
        error: Any
        logits: Any

    @torch.no_grad()
    def listing(output: Any, d_loss: Any, correct: Any) -> Any:
        return d_loss.detach(), output.error, float(correct.sum()), d_loss + 1, many, 7

    def names(returned: Any, step: Any = lambda batch: None, is_training: bool = True) -> list[str]:
        return [scalar.name for scalar in scalars_of(returned, step, is_training)]

    listed = one, one, count, one, many, 7
    assert names(listed, functools.partial(listing)) == ["d_loss", "error", "correct per sample", "listing[3]"]
    assert names({"total": one, "parts": {"kl": one, "pixels": many}}) == ["total", "parts.kl"]
    assert names(Output(one, many)) == ["error"]
    assert names(collections.namedtuple("Pair", "left right")(one, one)) == ["left", "right"]
    assert (names(one), names(one, is_training=False), names(None)) == (["loss"], ["result"], [])

    listing.shown_results = lambda report: {"loss": report[1]}
    (scalar,) = scalars_of(listed, listing, is_training=True)
    assert (scalar.name, scalar.of((1.0, 2.0), samples=8)) == ("loss", 2.0)
