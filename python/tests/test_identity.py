"""Which stored run a call of `fit` resumes or repeats, and `dlnode.keras.load`."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import dlnode.keras
import keras
import numpy as np
import pytest
import tensorflow as tf
from common import fit, flat, floats, hash_of, regression, stack
from dlnode._fingerprint import fingerprint
from keras import callbacks, layers


def interrupt(model: Any, *data: Any, **arguments: Any) -> None:
    failing = callbacks.LambdaCallback(on_epoch_end=lambda epoch, logs: 1 / (1 - epoch))
    with pytest.raises(ZeroDivisionError):
        fit(model, *data, epochs=9, callbacks=[failing], **arguments)


def count_runs(directory: Path) -> int:
    return len(list(directory.glob("fit-*")))


class Batches(keras.utils.PyDataset):  # type: ignore[misc]
    """Its noise has no seed, and it counts its epochs."""

    def __init__(self, x: Any, y: Any, noise: float = 0, sign: int = 1) -> None:
        super().__init__()
        self.x, self.y, self.noise, self.sign, self.epochs = x, y, noise, sign, 0

    def __len__(self) -> int:
        return 4

    def __getitem__(self, index: int) -> Any:
        noise = self.noise * np.random.default_rng().normal(size=(10, 3))
        return np.float32(self.x[index::4] + noise), self.sign * self.y[index::4]

    def on_epoch_end(self) -> None:
        self.epochs += 1


@pytest.mark.parametrize("noise", [0, 0.1])
def test_other_fed_data_begins_another_run(noise: float, tmp_path: Path, capsys: Any) -> None:
    model, x, y = regression()
    interrupt(model, Batches(x, y, noise), dir=tmp_path)
    corrected = np.concatenate([y[:-1], -y[-1:]])  # in its last batch
    for other in Batches(x, corrected, noise), Batches(x, y, noise, sign=-1):
        fit(regression()[0], other, epochs=9, dir=tmp_path)
        assert "fit-1 began with other data in x" in capsys.readouterr().err
    fit(regression()[0], Batches(x, y, noise), epochs=9, dir=tmp_path)
    assert count_runs(tmp_path) == 3


def test_the_objects_that_an_exception_has_left_resume_their_run(tmp_path: Path) -> None:
    model, x, y = regression()
    data = Batches(x, y, noise=0.1)
    interrupt(model, data, dir=tmp_path)
    fit(model, data, epochs=9, dir=tmp_path)
    assert count_runs(tmp_path) == 1


def test_an_opaque_source_is_resumed_only_on_the_word_of_the_user(tmp_path: Path) -> None:
    def batches() -> Iterator[Any]:
        while True:
            x = np.random.default_rng().normal(size=(4, 3)).astype("float32")
            yield x, x[:, :1]

    interrupt(regression()[0], batches(), steps_per_epoch=2, dir=tmp_path)
    with pytest.raises(dlnode.keras.TranslationError, match="same_data=True"):
        fit(regression()[0], batches(), steps_per_epoch=2, epochs=9, dir=tmp_path)
    fit(regression()[0], batches(), steps_per_epoch=2, epochs=9, dir=tmp_path, same_data=True)
    assert count_runs(tmp_path) == 1


@pytest.mark.parametrize("is_seeded", [True, False])
def test_loaded_weights_begin_another_run_and_random_ones_do_not(is_seeded: bool, tmp_path: Path, capsys: Any) -> None:
    def new_model() -> Any:
        if is_seeded:
            return regression()[0]
        keras.backend.clear_session(free_memory=False)  # it forgets the seed
        return stack((3,), layers.Dense(4), layers.Dense(1))

    _, x, y = regression()
    interrupt(new_model(), x, y, dir=tmp_path)
    loaded = new_model()
    loaded.layers[0].kernel.assign(floats(3, 4))
    fit(loaded, x, y, epochs=9, dir=tmp_path)
    assert "fit-1 began with other weights" in capsys.readouterr().err
    fit(new_model(), x, y, epochs=9, dir=tmp_path)
    assert count_runs(tmp_path) == 2


class Scale(callbacks.Callback):  # type: ignore[misc]
    def __init__(self, factor: float) -> None:
        super().__init__()
        self.factor = factor

    def on_train_end(self, logs: Any = None) -> None:
        self.model.set_weights([self.factor * weight for weight in self.model.get_weights()])


def test_a_finished_fit_is_repeated_only_with_other_callbacks(tmp_path: Path, capsys: Any) -> None:
    results = []
    for factor in 2, 2, 3:
        model, x, y = regression()
        history = fit(model, x, y, epochs=2, callbacks=[Scale(factor)], dir=tmp_path)
        results.append((history.history, history.model_sha256, flat(model.weights).tolist()))
    assert results[0] == results[1] != results[2]
    assert capsys.readouterr().err.count("has finished this fit") == 1
    assert count_runs(tmp_path) == 2
    dlnode.keras.load(model, tmp_path / "fit-1")
    assert flat(model.weights).tolist() == results[0][2]


@pytest.mark.parametrize("optimizer", ["adam", pytest.param("nadam", marks=pytest.mark.traced)])
def test_load_gives_the_state_of_an_unfinished_fit(optimizer: str, tmp_path: Path) -> None:
    def new_model(seed: int) -> Any:
        keras.utils.set_random_seed(seed)
        parts = layers.Dense(4, trainable=False), layers.BatchNormalization(), layers.Dense(1)
        return stack((3,), *parts, optimizer=optimizer)

    _, x, y = regression()
    other, model = new_model(2), new_model(1)
    interrupt(model, x, y, dir=tmp_path)
    dlnode.keras.load(other, tmp_path)
    assert np.array_equal(*(flat(each.weights + each.optimizer.variables) for each in (model, other)))
    with pytest.raises(ValueError, match="fit-1 has the weights of another model"):
        dlnode.keras.load(regression()[0], tmp_path)
    restarted = new_model(1)
    dlnode.keras.load(restarted, tmp_path)
    assert hash_of(fit(restarted, x, y, epochs=9, dir=tmp_path))
    assert count_runs(tmp_path) == 1


def test_a_fingerprint_has_the_arrays_and_the_files_of_a_source(tmp_path: Path) -> None:
    def dataset(rows: Any) -> Any:
        return tf.data.Dataset.from_tensor_slices(rows).shuffle(4, seed=np.random.randint(99)).map(tf.sin).batch(2)

    def lines() -> Iterator[str]:
        yield from path.read_text().split()

    x, path = floats(9, 2), tmp_path / "labels"
    assert fingerprint(dataset(x)) == fingerprint(dataset(x[::-1]))
    assert fingerprint(dataset(x)).contents != fingerprint(dataset(np.stack([x[:, 0], x[::-1, 1]], 1))).contents
    records = [("a.png", 0), ("b.png", 1)]
    assert fingerprint(records) == fingerprint(records[::-1]) != fingerprint([("a.png", 1), ("b.png", 0)])
    path.write_text("0 1")
    before = fingerprint(lines())
    assert before.contents
    assert before == fingerprint(lines())
    path.write_text("1 0")
    assert before != fingerprint(lines())
