"""Unfinished fits of the release 2e9b390, which padded and mixed batches. As a script, this file records them:

python test_upgrade_batches.py ARCHIVE
"""

import itertools
import json
import random
import sys
import tarfile
import tempfile
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import keras
import numpy as np
import pytest
import tensorflow as tf
from common import fit, hash_of, stack
from keras import callbacks, layers

BACKEND = keras.backend.backend()
ARCHIVE = Path(__file__).parent / f"testdata/fits-2-batches{'' if BACKEND == 'jax' else '-' + BACKEND}.tar.gz"
NAMES = ("padded", "mixed", "enlarged", "divided") if BACKEND == "jax" else ("float64", "interpolated")

pytestmark = [pytest.mark.traced, pytest.mark.filterwarnings("ignore:.*shuffle")]


class Rows(keras.utils.PyDataset):  # type: ignore[misc]
    def __init__(self, x: Any) -> None:
        super().__init__()
        self.x = x

    def __len__(self) -> int:
        return 3

    def __getitem__(self, index: int) -> Any:
        return self.x[index::3], self.x[index::3, 1]


def train(name: str, directory: Path | None, on_epoch_end: Callable[..., Any] = lambda *_: None) -> Any:
    keras.utils.set_random_seed(1)
    x = np.arange(60, dtype="float32").reshape(12, 5) * 37 % 11
    arguments = {"epochs": 6, "callbacks": [callbacks.LambdaCallback(on_epoch_end=on_epoch_end)], "dir": directory}
    if name == "mixed":
        data = tf.data.Dataset.from_tensor_slices((x, x[:, 1])).shuffle(4).batch(4)
        return fit(stack((5,), layers.Dense(1)), data, **arguments)
    if name == "enlarged":  # machines= planned a larger batch for layers, and only divided that of a traced step
        optimizer = keras.optimizers.Adam(keras.optimizers.schedules.CosineDecay(0.01, 36))
        return fit(stack((5,), layers.Dense(1), optimizer=optimizer), x, x[:, 1], 2, machines=3, **arguments)
    if name == "divided":
        return fit(stack((5,), layers.Dense(1), optimizer="nadam"), x, x[:, 1], 6, machines=3, **arguments)
    if name == "float64":  # the table lacks the optimizer
        return fit(stack((5,), layers.Dense(1), optimizer="nadam"), Rows(x.astype("float64") / 7), **arguments)
    if name == "interpolated":
        parts = layers.RandomRotation(0.1), layers.RandomZoom(0.2), layers.Flatten(), layers.Dense(1)
        return fit(stack((3, 5, 1), *parts), x.reshape(4, 3, 5, 1), x[:4, 1], **arguments)
    model = stack((None,), layers.Embedding(11, 2), layers.GlobalAveragePooling1D())
    batches = ((x[i % 9 :][:3, : 4 + i % 2].astype("int64"), x[i % 7 :][:3, :2]) for i in itertools.count())
    return fit(model, batches, steps_per_epoch=3, **arguments)


@pytest.fixture
def stored(tmp_path: Path) -> Path:
    with tarfile.open(ARCHIVE) as archive:
        archive.extractall(tmp_path, filter="data")
    return tmp_path


@pytest.mark.parametrize("name", NAMES)
def test_a_run_resumes_with_the_batches_with_which_it_began(stored: Path, name: str, monkeypatch: Any) -> None:
    as_recorded = SimpleNamespace(shuffle=random.shuffle, Random=lambda _: random)  # Keras 3.16 shuffles differently
    monkeypatch.setattr("keras.src.trainers.data_adapters.py_dataset_adapter.random", as_recorded)
    assert hash_of(train(name, stored / name)) == json.loads((stored / f"{name}.json").read_text())
    assert [path.name for path in stored.glob(f"{name}/fit-*")] == ["fit-1"]


@pytest.mark.skipif(BACKEND != "jax", reason="its fits were recorded with JAX")
def test_a_new_run_beside_it_keeps_its_batches(stored: Path) -> None:
    train("mixed", stored / "padded")
    assert "\nfeed:" in (stored / "padded/fit-2/job.yaml").read_text()


def record(directory: Path) -> None:
    for name in NAMES:
        with pytest.raises(ZeroDivisionError):
            train(name, directory / name, lambda epoch, logs: 1 / (1 - epoch))
        (directory / f"{name}.json").write_text(json.dumps(hash_of(train(name, None))))
    needed = ".block", ".json", ".npy", ".safetensors", ".yaml"
    with tarfile.open(sys.argv[1], "w:gz") as archive:
        for path in sorted(directory.rglob("*")):
            if path.suffix in needed and path.name != "about.json" or path.name == "first-batch":
                archive.add(path, path.relative_to(directory))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        record(Path(scratch))
