"""Fits that an earlier release has left unfinished. As a script with that release, this file records them.

testdata/fits-1.tar.gz has the first version of the translation, from the release 8097d6d.
"""

import json
import sys
import tarfile
import tempfile
from pathlib import Path

import keras
import numpy as np
import pytest
from common import fit, hash_of, stack
from keras import callbacks, layers

ARCHIVE = Path(__file__).parent / "testdata/fits-1.tar.gz"
SPLIT_ANEW = "heavy", "normalized"  # the fits whose batches are now divided in another way
KEPT = "kept", *SPLIT_ANEW

pytestmark = pytest.mark.skipif(keras.backend.backend() != "jax", reason="the fits were recorded with JAX")


def heavy(*more):
    """Return layers that compute enough for eight microbatches, with few weights."""
    return [layers.UpSampling2D(64), layers.Conv2D(16, 5, padding="same"), *more, layers.AveragePooling2D(256)]


def train(name, directory, on_epoch_end=lambda epoch, logs: None):
    keras.utils.set_random_seed(1)
    first = {
        "kept": lambda: [layers.RandomZoom(0.3, fill_mode="constant"), layers.Conv2D(2, 1, activation="leaky_relu")],
        "wrong": lambda: [layers.SpatialDropout2D(0.5)],
        "heavy": heavy,
        "normalized": lambda: heavy(layers.BatchNormalization()),
    }[name]()
    model = stack((4, 4, 1), *first, layers.LeakyReLU(), layers.Flatten(), layers.Dense(1))
    x = np.maximum(np.arange(128, dtype="float32").reshape(8, 4, 4, 1) * 37 % 11 - 5, 0)
    hooks = [callbacks.LambdaCallback(on_epoch_end=on_epoch_end), callbacks.EarlyStopping("loss", patience=9)]
    if name in SPLIT_ANEW:
        x = np.concatenate([x, x + 1, x + 2, x + 3])
        return fit(model, x, x[:, 1, 1], batch_size=32, epochs=3, callbacks=hooks, dir=directory)
    return fit(model, x, x[:, 1, 1], batch_size=4, epochs=8, callbacks=hooks, dir=directory)


@pytest.fixture
def stored(tmp_path):
    with tarfile.open(ARCHIVE) as archive:
        archive.extractall(tmp_path, filter="data")
    return tmp_path


@pytest.mark.parametrize("name", KEPT)
def test_a_run_resumes_with_the_rules_with_which_it_began(stored, name):
    wanted = json.loads((stored / f"{name}.json").read_text())
    assert hash_of(train(name, stored / name)) == wanted
    assert [path.name for path in stored.glob(f"{name}/fit-*")] == ["fit-1"]


def test_a_wrong_translation_starts_again_beside_its_run(stored, capsys):
    before = {path: path.read_bytes() for path in stored.glob("wrong/fit-1/**/*") if path.is_file()}
    train("wrong", stored / "wrong")
    assert "an earlier release began fit-1, and translated SpatialDropout2D wrongly" in capsys.readouterr().err
    assert {path: path.read_bytes() for path in before} == before
    assert (stored / "wrong/fit-2").exists()


def record(directory):
    for name in *KEPT, "wrong":
        with pytest.raises(ZeroDivisionError):
            train(name, directory / name, lambda epoch, logs: 1 / (1 - epoch))
    for name in KEPT:
        (directory / f"{name}.json").write_text(json.dumps(hash_of(train(name, None))))
    needed = ".json", ".npy", ".safetensors", ".yaml"
    with tarfile.open(sys.argv[1], "w:gz") as archive:
        for path in sorted(directory.rglob("*")):
            if path.suffix in needed and path.name != "about.json":
                archive.add(path, path.relative_to(directory))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        record(Path(scratch))
