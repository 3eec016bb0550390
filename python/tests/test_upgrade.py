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
from common import fit, stack
from keras import callbacks, layers

ARCHIVE = Path(__file__).parent / "testdata/fits-1.tar.gz"

pytestmark = pytest.mark.skipif(keras.backend.backend() != "jax", reason="the fits were recorded with JAX")


def train(name, directory, on_epoch_end=lambda epoch, logs: None):
    keras.utils.set_random_seed(1)
    first = {
        "kept": lambda: [layers.RandomZoom(0.3, fill_mode="constant"), layers.Conv2D(2, 1, activation="leaky_relu")],
        "wrong": lambda: [layers.SpatialDropout2D(0.5)],
    }[name]()
    model = stack((4, 4, 1), *first, layers.LeakyReLU(), layers.Flatten(), layers.Dense(1))
    x = np.maximum(np.arange(128, dtype="float32").reshape(8, 4, 4, 1) * 37 % 11 - 5, 0)
    hooks = [callbacks.LambdaCallback(on_epoch_end=on_epoch_end), callbacks.EarlyStopping("loss", patience=9)]
    return fit(model, x, x[:, 1, 1], batch_size=4, epochs=8, callbacks=hooks, dir=directory)


@pytest.fixture
def stored(tmp_path):
    with tarfile.open(ARCHIVE) as archive:
        archive.extractall(tmp_path, filter="data")
    return tmp_path


def test_a_run_resumes_with_the_rules_with_which_it_began(stored):
    wanted = json.loads((stored / "kept.json").read_text())
    assert train("kept", stored / "kept").model_sha256 == wanted
    assert [path.name for path in stored.glob("kept/fit-*")] == ["fit-1"]


def test_a_wrong_translation_starts_again_beside_its_run(stored, capsys):
    before = {path: path.read_bytes() for path in stored.glob("wrong/fit-1/**/*") if path.is_file()}
    train("wrong", stored / "wrong")
    assert "an earlier release began fit-1, and translated SpatialDropout2D wrongly" in capsys.readouterr().err
    assert {path: path.read_bytes() for path in before} == before
    assert (stored / "wrong/fit-2").exists()


def record(directory):
    for name in "kept", "wrong":
        with pytest.raises(ZeroDivisionError):
            train(name, directory / name, lambda epoch, logs: 1 / (1 - epoch))
    (directory / "kept.json").write_text(json.dumps(train("kept", None).model_sha256))
    needed = ".json", ".npy", ".safetensors", ".yaml"
    with tarfile.open(sys.argv[1], "w:gz") as archive:
        for path in sorted(directory.rglob("*")):
            if path.suffix in needed and path.name != "about.json":
                archive.add(path, path.relative_to(directory))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        record(Path(scratch))
