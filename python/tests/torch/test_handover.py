"""Between two calls, the user's tensors have the state. Getting it there takes no SHA-256, and hides no change."""

import ctypes
import hashlib
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import torch
from dlnode._run import _checkpoints
from dlnode.torch import Cluster, _nodes
from dlnode.torch._runs import _hashes
from loops import Trainer, batches, compare, seed
from torch import nn

WIDTH = 520  # so that the weights exceed the size from which a file gets a checksum


def large_trainer() -> Trainer:
    model = nn.Sequential(nn.Linear(6, WIDTH), nn.Linear(WIDTH, WIDTH), nn.Linear(WIDTH, 3))
    return Trainer(model, torch.optim.SGD(model.parameters(), 0.01, momentum=0.9))


def sha256_of(model: nn.Module) -> str:
    """Return the hash as release 785c273 has defined it."""
    parts = (hashlib.sha256(x.numpy()).hexdigest() for _, x in sorted(model.state_dict().items()))
    return hashlib.sha256("".join(parts).encode()).hexdigest()


def test_the_model_is_hashed_only_when_asked_and_as_the_call_has_left_it(monkeypatch: Any) -> None:
    seed()
    own, sizes, sha256, bytes_of = large_trainer(), [], _checkpoints.sha256, _hashes._sha256_of
    monkeypatch.setattr(_checkpoints, "sha256", lambda path: sizes.append(path.stat().st_size) or sha256(path))
    monkeypatch.setattr(_hashes, "_sha256_of", lambda xs: sizes.extend(x.nbytes for x in xs.values()) or bytes_of(xs))
    with Cluster() as cluster:
        list(cluster.train(own.step, batches(2)))
        sizes.clear()
        list(cluster.train(own.step, batches(2)))
        list(cluster.evaluate(own.count_correct, batches(2)))
        assert 0 < max(sizes) < WIDTH**2
        wanted = sha256_of(own.model)
        own.model[1].weight.data.zero_()
        assert cluster.model_sha256 == wanted
    assert cluster.model_sha256 == wanted


def test_reads_and_writes_that_bypass_pytorch_are_right_between_calls() -> None:
    def program(cluster: Any) -> Any:
        own, seen = large_trainer(), []
        weight = own.model[1].weight
        element = ctypes.c_float.from_address(weight.data_ptr() + weight.nbytes // 2)
        for _ in range(2):
            seen += cluster.train(own.step, batches(2))
            seen += torch.as_tensor(weight, dtype=torch.float64), element.value
            element.value += 1
        return seen, own.state

    compare(program)


def flip_last_bit(path: Path) -> None:
    data = path.read_bytes()
    path.write_bytes(data[:-1] + bytes([data[-1] ^ 1]))


def replace_sum_of_model(path: Path) -> None:
    path.write_text(path.read_text().replace(_checkpoints.model_sha256(path.parent), "0" * 64))


def test_a_checksum_vouches_only_for_an_intact_state(monkeypatch: Any) -> None:
    take, verdicts = _nodes.Nodes._take_state, {}
    corruptions: dict[str, Callable[[Path], None]] = {
        "model.safetensors": flip_last_bit,
        "state.safetensors": flip_last_bit,
        "manifest.json": replace_sum_of_model,
        "model.safetensors.xxh64": flip_last_bit,
    }

    def trying_each(nodes: Any, state: Path) -> None:
        for name, corrupt in corruptions.items():
            intact = (state / name).read_bytes()
            corrupt(state / name)
            verdicts[name] = _hashes.is_intact(state)
            (state / name).write_bytes(intact)
        take(nodes, state)

    monkeypatch.setattr(_nodes.Nodes, "_take_state", trying_each)
    seed()
    with Cluster() as cluster:
        list(cluster.train(large_trainer().step, batches(1)))
    assert verdicts == {name: name.endswith(".xxh64") for name in corruptions}


@pytest.mark.long
def test_a_repeated_script_gets_the_hashes_of_calls_whose_states_are_not_kept(tmp_path: Path, capsys: Any) -> None:
    def script(hashes: list[str]) -> None:
        seed()
        model = nn.Sequential(nn.Linear(6, 6), nn.Linear(6, 3))
        trainers = [Trainer(model, torch.optim.SGD(part.parameters(), 0.1)) for part in (model, model[0], model[1])]
        with Cluster(dir=tmp_path) as cluster:
            for own in trainers:
                list(cluster.train(own.step, batches(2)))
                hashes.append(cluster.model_sha256)
            raise InterruptedError(sha256_of(model))

    first, repeated = list[str](), list[str]()
    for hashes in first, repeated:
        with pytest.raises(InterruptedError) as error:
            script(hashes)
    assert first == repeated
    assert first[-1] == str(error.value)
    assert "taking the results" in capsys.readouterr().err


@pytest.mark.filterwarnings("ignore:To copy construct")
def test_a_repeated_script_gets_no_outdated_value_by_a_use_that_pytorch_does_not_report(tmp_path: Path) -> None:
    def script() -> None:
        seed()
        model = nn.Linear(6, 3)
        own = Trainer(model, torch.optim.SGD(model.parameters(), 0.1))
        with Cluster(dir=tmp_path) as cluster:
            list(cluster.train(own.step, batches(2)))
            torch.tensor(model.weight)
            list(cluster.train(own.step, batches(2)))
            raise InterruptedError

    with pytest.raises(InterruptedError):
        script()
    with pytest.raises(RuntimeError, match="cannot notice this use"):
        script()
