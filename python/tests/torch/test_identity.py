"""A call gives the same bits on any nodes, in any run, and after any failure."""

import io
import itertools
import os
import re
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import torch
from dlnode._data import _blocks
from dlnode.torch import Cluster, TranslationError, _nodes
from loops import Trainer, batches, network, seed
from processes import descendants
from torch import nn

BATCHES = 150  # more than are read ahead


def noisy_trainer() -> Trainer:
    seed()
    model = nn.Sequential(nn.Linear(6, 64), nn.Dropout(), nn.Linear(64, 6), *network())
    return Trainer(model, torch.optim.AdamW(model.parameters()))


def hash_of(cluster: Cluster) -> str:
    """Two calls without a hash must not count as equal."""
    assert re.fullmatch("[0-9a-f]{64}", cluster.model_sha256)
    return cluster.model_sha256


def test_the_hash_follows_one_weight() -> None:
    def train(change: float) -> str:
        seed()
        model = network()
        with torch.no_grad():
            model[0].weight[3, 2] += change
        own = Trainer(model, torch.optim.SGD(model[3].parameters(), lr=0.1))
        silent = [(x * (torch.arange(6) != 2), labels) for x, labels in batches()]  # it affects no other weight
        list(cluster.train(own.step, silent))
        return hash_of(cluster)

    with Cluster() as cluster:
        assert train(0) == train(0) != train(1e-6)


def second_epoch(own: Trainer, cluster: Cluster) -> tuple[list[float], str]:
    torch.manual_seed(2)
    return [loss.item() for loss in cluster.train(own.step, batches(BATCHES))], hash_of(cluster)


@pytest.mark.parametrize("options", [{"microbatch": 2}, {"machines": 3, "link": "1Mbit"}], ids=["exact", "quantized"])
@pytest.mark.long
def test_a_script_that_restarts_from_its_own_checkpoint_gets_the_same_bits(options: Any, capsys: Any) -> None:
    own = noisy_trainer()
    with Cluster(**options) as cluster:
        list(cluster.train(own.step, batches()))
        torch.save([own.model.state_dict(), own.optimizer.state_dict()], file := io.BytesIO())
        list(cluster.evaluate(lambda batch: own.model[0](batch[0]).sum(), batches(2, 100)))
        wanted = second_epoch(own, cluster)
    assert ("rounded to 4 bits" in capsys.readouterr().err) == ("link" in options)

    own = noisy_trainer()
    for part, state in zip((own.model, own.optimizer), torch.load(io.BytesIO(file.getvalue()))):
        part.load_state_dict(state)
    with Cluster(nodes=2, flags=["--no-standby", "--min-nodes=2"], **options) as cluster:
        assert second_epoch(own, cluster) == wanted


@pytest.fixture(scope="module")
def uninterrupted() -> tuple[list[float], str]:
    own = noisy_trainer()
    with Cluster() as cluster:
        list(cluster.train(own.step, batches()))
        return second_epoch(own, cluster)


def script(directory: str, last: int) -> tuple[list[float], str]:
    """Train two epochs, unless the process kills itself at a batch of the second."""
    own, losses = noisy_trainer(), []
    with Cluster(dir=directory) as cluster:
        list(cluster.train(own.step, batches()))
        torch.manual_seed(2)
        for loss in cluster.train(own.step, batches(BATCHES)):
            losses.append(loss.item())
            if len(losses) == last:
                os.kill(os.getpid(), signal.SIGKILL)
        return losses, hash_of(cluster)


def test_a_killed_script_resumes_within_its_call(uninterrupted: Any, tmp_path: Path, capsys: Any) -> None:
    code = f"import sys; sys.path.append('..'); import test_identity; test_identity.script({str(tmp_path)!r}, 40)"
    assert subprocess.run([sys.executable, "-c", code], cwd=Path(__file__).parent).returncode == -signal.SIGKILL
    assert script(str(tmp_path), 0) == uninterrupted
    assert "resuming the interrupted call" in capsys.readouterr().err
    assert not list(tmp_path.glob("fit-*"))


@pytest.mark.skipif(sys.platform != "linux", reason="finds processes through /proc")
def test_a_call_outlives_a_killed_node(capsys: Any) -> None:
    own = noisy_trainer()
    with Cluster(microbatch=4) as cluster:
        wanted = second_epoch(own, cluster)

    own, losses = noisy_trainer(), []
    with Cluster(microbatch=4, nodes=2, flags=["--no-standby", "--min-nodes=2", "--http=off"]) as cluster:
        torch.manual_seed(2)
        for loss in cluster.train(own.step, batches(BATCHES)):
            losses.append(loss.item())
            if len(losses) == 10:  # the nodes have not yet got the last batches
                _launcher, victim, _other = descendants(os.getpid())
                os.kill(victim, signal.SIGKILL)
        assert (losses, hash_of(cluster)) == wanted
    said = capsys.readouterr().err
    assert " lost at step " in said
    assert "has work for only" not in said


@pytest.mark.long
def test_an_interrupted_call_resumes_only_with_its_data(tmp_path: Path, capsys: Any) -> None:
    def run(data: Any, last: int, rate: float = 0.001, **options: Any) -> None:
        own = noisy_trainer()
        own.optimizer.param_groups[0]["lr"] = rate
        with Cluster(dir=tmp_path, **options) as cluster:
            for index, _ in enumerate(cluster.train(own.step, data)):
                if index == last:
                    raise KeyboardInterrupt

    data = batches(60)
    with pytest.raises(KeyboardInterrupt):
        run(data, 20)
    run(data[1:], -1)
    assert "another first batch" in capsys.readouterr().err
    run(data, -1, rate=0.1, same_data=True)
    assert "resuming" not in capsys.readouterr().err
    with pytest.raises(ValueError, match="another number of batches"):
        run(data[:10], -1, same_data=True)
    with pytest.raises(ValueError, match="batch 30 differs"):
        run([*data[:30], *data[31:]], -1)
    run(data, -1)
    assert not list(tmp_path.glob("fit-*"))


def test_a_loop_that_leaves_a_resumed_call_too_early_cannot_go_on(tmp_path: Path) -> None:
    def run(last: int, is_interrupted: bool) -> None:
        own = noisy_trainer()
        with Cluster(dir=tmp_path) as cluster:
            for index, _ in enumerate(cluster.train(own.step, batches(BATCHES))):
                if index == last and is_interrupted:
                    raise KeyboardInterrupt
                if index == last:
                    break
            own.model.state_dict()
            pytest.fail("the script goes on with an untrained model")

    for last in 5, 100, 1:
        with pytest.raises(KeyboardInterrupt):
            run(last, is_interrupted=True)
    with pytest.raises(TranslationError, match="the resumed call has passed"):
        run(2, is_interrupted=False)
    assert not list(tmp_path.glob("fit-*"))


def test_an_evaluation_may_be_longer_than_the_feed_keeps(monkeypatch: Any) -> None:
    monkeypatch.setattr(_blocks, "_SAVE_BATCHES", 8)
    data = batches(BATCHES)
    with Cluster() as cluster:
        results = list(cluster.evaluate(lambda batch: batch[1].sum().item(), data))
    assert results == [labels.sum().item() for _, labels in data]


def test_results_that_a_node_has_lost_are_computed_again(monkeypatch: Any) -> None:
    def program() -> Any:
        own = noisy_trainer()
        with Cluster() as cluster:
            first = [loss.item() for loss in cluster.train(own.step, batches())]
            noisy = list(cluster.evaluate(lambda batch: own.model[:3](batch[0]).sum().item(), batches(9)))
            return first, noisy, torch.rand(()), second_epoch(own, cluster)

    wanted = program()
    take, numbers = _nodes.Nodes._take_logs, itertools.count()

    def losing(nodes: Any, logs: list[Any]) -> None:
        take(nodes, [log for log in logs if next(numbers) % 3])

    monkeypatch.setattr(_nodes.Nodes, "_take_logs", losing)
    assert program() == wanted
