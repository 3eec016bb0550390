"""Nodes on emulated cards give the bits of the CPU."""

from pathlib import Path
from typing import Any

import pytest
import torch
from cuda_scripts import assert_equal, classifier, cnn, images, run
from dlnode.torch import Cluster, ProgramError
from loops import Trainer, batches, seed, trainer
from torch.utils.data import DataLoader

ON_CARD = "cuda:0"  # in the message of a node that takes a card


@pytest.fixture(autouse=True)
def one_card(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DLNODE_EMULATED_GPUS", "ok")


@pytest.fixture
def no_card(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("DLNODE_EMULATED_GPUS")
    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", "-1")


@pytest.mark.parametrize("options", [{"microbatch": 2}, {"machines": 4, "link": "1Mbit"}], ids=["exact", "quantized"])
def test_a_cnn_with_evaluation_and_two_shapes(options: dict[str, Any], capsys: pytest.CaptureFixture[str]) -> None:
    wanted = run(classifier, "cpu", device="cpu", **options)
    assert ON_CARD not in capsys.readouterr().err
    assert_equal(run(classifier, "cuda", device="cuda", **options), wanted)
    said = capsys.readouterr().err
    assert ON_CARD in said
    assert ("rounded to 4 bits" in said) == ("link" in options)


@pytest.mark.parametrize("where", [{}, {"nodes": 2, "flags": ["--min-nodes=2"]}], ids=["train", "launch"])
def test_two_cards(where: dict[str, Any], monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    def train(**options: Any) -> str:
        seed()
        with Cluster(microbatch=4, **options) as cluster:
            list(cluster.train(trainer().step, batches(3)))
        return cluster.model_sha256

    monkeypatch.setenv("DLNODE_EMULATED_GPUS", "ok,ok")
    assert train(device="cuda", **where) == train() != ""
    said = capsys.readouterr().err
    assert "cuda:0" in said
    assert "cuda:1" in said or not where  # without --min-nodes, the first card may finish alone


def test_a_call_outlasts_its_first_card(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    """The states that the loop reads are recomputed too, and that first tries the same card."""

    def train(device: str) -> tuple[list[float], str]:
        seed()
        own, sums = trainer(), []
        with Cluster(device=device) as cluster:
            for _ in cluster.train(own.step, batches(10)):
                sums.append(next(own.model.parameters()).sum().item())
        return sums, cluster.model_sha256

    monkeypatch.setenv("DLNODE_EMULATED_GPUS", "gone:60,ok")
    assert train("cuda") == train("cpu")
    assert "fallen off the bus" in capsys.readouterr().err


@pytest.mark.long
def test_a_call_resumes_on_the_other_kind(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    def train(device: str, last: int = -1) -> tuple[list[float], str]:
        seed()
        model, losses = cnn(), []
        own = Trainer(model, torch.optim.Adam(model.parameters(), 0.01))
        with Cluster(device=device, dir=tmp_path) as cluster:
            for loss in cluster.train(own.step, DataLoader(images(2 * 24), batch_size=2)):
                losses.append(loss.item())
                if len(losses) == last:
                    raise KeyboardInterrupt
        return losses, cluster.model_sha256

    wanted = train("cpu")
    for first, second in ("cpu", "cuda"), ("cuda", "cpu"):
        with pytest.raises(KeyboardInterrupt):
            train(first, last=2)  # the nodes have not got the last batches
        capsys.readouterr()
        assert train(second) == wanted
        said = capsys.readouterr().err
        assert "resuming the interrupted call" in said
        assert (ON_CARD in said) == (second == "cuda")


@pytest.mark.usefixtures("no_card")
def test_a_machine_without_a_card(capsys: pytest.CaptureFixture[str]) -> None:
    seed()
    own = trainer()
    with Cluster(device="cuda") as cluster, pytest.raises(ProgramError, match="has no usable GPU"):
        list(cluster.train(own.step, batches()))
    capsys.readouterr()
    with Cluster(device="auto") as cluster:
        assert len(list(cluster.train(own.step, batches()))) == len(batches())
    assert "has no usable GPU" in capsys.readouterr().err
