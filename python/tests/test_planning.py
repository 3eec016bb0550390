"""What the plan for several machines chooses, and what fit says about their gain."""

import itertools
from pathlib import Path
from typing import Any

import keras
import pytest
from common import fit, flat, floats, hash_of, stack
from dlnode._data import _blocks
from dlnode._run import _job_file
from dlnode._run._gain import little_gain
from dlnode._run._process import Placement
from dlnode.keras._announcements import few_updates
from dlnode.keras._arguments import Epochs
from keras import callbacks, layers, ops

EIGHT_HOSTS = Placement(hosts=[f"{name}.invalid" for name in "abcdefgh"])  # only counted


def test_a_feed_never_waits_for_a_checkpoint_within_a_round(monkeypatch: Any, capsys: Any) -> None:
    monkeypatch.setattr(_blocks, "_SAVE_BATCHES", 5)  # a full feed then has fewer batches than a round

    def train(**where: Any) -> Any:
        keras.utils.set_random_seed(1)
        model = stack((30,), layers.Dense(300, "relu"), layers.Dropout(0.1), layers.Dense(1))
        data = (batch for batch in itertools.cycle([(floats(4, 30), floats(4, 1)) for _ in range(7)]))
        ends: list[int] = []
        recorder = callbacks.LambdaCallback(on_train_batch_end=lambda batch, logs: ends.append(batch + 1))
        plan = {"machines": 4, "link": "1Mbit"}
        history = fit(model, data, steps_per_epoch=170, epochs=3, callbacks=[recorder], **plan, **where)
        assert ends[:11] == [*range(16, 170, 16), 170]
        assert max(end - before for before, end in zip(ends, ends[1:])) > 16
        assert flat([model.optimizer.iterations]) == 510
        return hash_of(history)

    assert train() == train(nodes=3, flags=["--no-standby"])
    assert "4 workers take up to 43 steps each" in capsys.readouterr().err


def test_a_link_that_hides_8_bits_gets_them(tmp_path: Path, capsys: Any) -> None:
    model = stack((4096, 8), layers.Dense(32, "relu"), layers.Dense(1))
    fit(model, floats(8, 4096, 8), floats(8, 4096, 1), batch_size=4, machines=2, link="30Mbit", dir=tmp_path)
    assert "rounded to 8 bits" in capsys.readouterr().err
    assert _job_file.read(tmp_path / "fit-1" / "job.yaml")["sync"]["bits"] == 8


def own_mse(truth: Any, guess: Any) -> Any:
    return ops.mean(ops.square(truth - guess), axis=-1)


@pytest.mark.parametrize("loss", ["mse", pytest.param(own_mse, marks=pytest.mark.traced)])
def test_a_small_gain_is_announced_with_that_of_machines(loss: Any, tmp_path: Path) -> None:
    model = stack((1024, 64), layers.Dense(512, "relu"), layers.Dense(512), layers.Dense(1), loss=loss)
    fit(model, floats(8, 1024, 64), floats(8, 1024, 1), batch_size=8, dir=tmp_path)
    run = tmp_path / "fit-1"
    said = little_gain({}, run, EIGHT_HOSTS, 1)
    assert said.startswith("expect a speedup of only about 1.")
    assert "from 8 machines, because of the all-reduce of the gradient on 1 Gbit/s. With machines=8" in said
    assert not little_gain({}, run, Placement(nodes=8), 1)


def test_a_pooled_plan_is_announced_only_if_it_gains_little(tmp_path: Path) -> None:
    def said(gain: float) -> str:
        plan = {"nodes": 8, "gain": gain, "bound": "the link"}
        return little_gain(plan, tmp_path, EIGHT_HOSTS, 8)

    assert said(1.25) == "expect a speedup of only about 1.2 from 8 machines, because of the link"
    assert not said(5)


def test_a_pooled_fit_with_few_updates_is_announced() -> None:
    short, long = (Epochs(range(count), None, 1, samples=2000, batch_size=32) for count in (2, 25))
    assert "at most 16 updates" in few_updates(short, 8)
    assert not few_updates(short, 1)
    assert not few_updates(long, 8)
    assert not few_updates(Epochs(range(2), None, 1, is_fed=True), 8)
