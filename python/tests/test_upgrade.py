"""Fits that an earlier release has left unfinished. As a script with that release, this file records them:

    python test_upgrade.py translated|traced ARCHIVE

testdata/fits-1.tar.gz has the first version of the translation, from the release 8097d6d.
testdata/fits-2.tar.gz has traced fits of the release 2e9b390.
"""

import dataclasses
import itertools
import json
import sys
import tarfile
import tempfile
from pathlib import Path

import dlnode.keras
import keras
import numpy as np
import pytest
from common import fit, flat, hash_of, stack
from keras import callbacks, layers

ARCHIVE = Path(__file__).parent / "testdata/fits-1.tar.gz"
TRACED_ARCHIVE = Path(__file__).parent / "testdata/fits-2.tar.gz"
TRACED = "stored", "fed"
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


def train_traced(name, directory, on_epoch_end=lambda epoch, logs: None, activation="sin", decay_steps=50, **more):
    """The stored data has a validation and a short last batch. The fed batches have several sizes."""
    keras.utils.set_random_seed(1)
    optimizer = keras.optimizers.Lion(keras.optimizers.schedules.CosineDecay(0.01, decay_steps))
    parts = layers.Dense(3, getattr(keras.ops, activation)), layers.Dropout(0.25), layers.Dense(1)
    model = stack((2,), *parts, optimizer=optimizer if name == "stored" else keras.optimizers.Adamax(0.01))
    x = np.arange(26, dtype="float32").reshape(13, 2) * 37 % 11 / 4 - 1
    arguments = {"epochs": 4, "callbacks": [callbacks.LambdaCallback(on_epoch_end=on_epoch_end)], "dir": directory}
    if name == "stored":
        return fit(model, x, x[:, 1], batch_size=4, validation_split=0.2, **arguments | more)
    batches = ((x[i % 8 :][: 3 + i % 2], x[i % 8 :][: 3 + i % 2, 1]) for i in itertools.count())
    return fit(model, batches, steps_per_epoch=4, **arguments | more)


@pytest.fixture
def stored(tmp_path):
    for path in ARCHIVE, TRACED_ARCHIVE:
        with tarfile.open(path) as archive:
            archive.extractall(tmp_path, filter="data")
    return tmp_path


@pytest.fixture
def another_converter(monkeypatch):
    """Rewords the origins, and puts the operations without arguments first."""
    from dlnode._graph import _file  # the recorded releases lack these modules
    from dlnode.keras import _versions
    from dlnode.keras._traced import _origins

    encode = _file._function

    def reordered(function):
        return encode(dataclasses.replace(function, ops=sorted(function.ops, key=lambda op: bool(op.args))))

    monkeypatch.setattr(_versions, "converter", lambda: "another")
    monkeypatch.setattr(_file, "_function", reordered)
    monkeypatch.setattr(_origins, "_describe", lambda part: f"a {type(part).__name__}")


@pytest.mark.parametrize("name", ["kept", *(pytest.param(name, marks=pytest.mark.long) for name in SPLIT_ANEW)])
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


@pytest.mark.traced
@pytest.mark.parametrize(("function", "name"), [(train, "kept"), (train_traced, "stored")])
def test_load_opens_the_run_of_an_earlier_release(stored, function, name, monkeypatch):
    with monkeypatch.context() as untrained:
        untrained.setattr(sys.modules[__name__], "fit", lambda model, *args, **kwargs: model)
        model, other = function(name, None), function(name, None)
    dlnode.keras.load(model, stored / name)
    assert flat([model.optimizer.iterations]) > 0

    def fail(events, *arguments, **options):
        raise KeyError

    monkeypatch.setattr("dlnode._run._events.Events.__init__", fail)
    with pytest.raises(KeyError):  # before the nodes start, but after the run has got its file of variables
        function(name, stored / name)
    dlnode.keras.load(other, stored / name)
    assert np.array_equal(*(flat(each.weights + each.optimizer.variables) for each in (model, other)))


def runs(directory):
    return sorted(path.name for path in directory.glob("fit-*"))


def interrupt(function, name, directory, **more):
    with pytest.raises(ZeroDivisionError):
        function(name, directory, lambda epoch, logs: 1 / (1 - epoch), **more)


@pytest.mark.traced
@pytest.mark.parametrize("name", TRACED)
def test_a_traced_run_resumes_with_another_converter(stored, name, another_converter):
    assert hash_of(train_traced(name, stored / name)) == json.loads((stored / f"{name}.json").read_text())
    assert runs(stored / name) == ["fit-1"]


@pytest.mark.traced
def test_a_new_traced_run_resumes_with_another_converter(tmp_path, request):
    interrupt(train_traced, "stored", tmp_path)
    request.getfixturevalue("another_converter")
    assert len(train_traced("stored", tmp_path).epoch) == 4
    assert runs(tmp_path) == ["fit-1"]


@pytest.mark.traced
@pytest.mark.parametrize(
    ("edit", "reason"),
    [
        ({"activation": "cos"}, "computes other steps"),  # only the first batch shows it
        ({"decay_steps": 60}, "computes other steps"),  # only a constant shows it
        ({"shuffle": False}, "another job or other data"),
    ],
)
def test_an_edited_fit_does_not_resume_a_traced_run(stored, edit, reason, capsys):
    interrupt(train_traced, "stored", stored / "stored", **edit)
    assert reason in capsys.readouterr().err
    assert runs(stored / "stored") == ["fit-1", "fit-2"]


def train_with(optimizer, directory, on_epoch_end):
    keras.utils.set_random_seed(1)
    x = np.arange(16, dtype="float32").reshape(8, 2) / 100  # so small that no gradient is clipped
    model = stack((2,), layers.Dense(1), optimizer=optimizer)
    hooks = [callbacks.LambdaCallback(on_epoch_end=on_epoch_end)]
    return fit(model, x, x[:, 1], batch_size=4, epochs=3, callbacks=hooks, dir=directory)


@pytest.mark.traced
def test_an_edit_that_no_step_shows_begins_a_new_run(tmp_path):
    interrupt(train_with, keras.optimizers.Nadam(), tmp_path)
    interrupt(train_with, keras.optimizers.Nadam(clipnorm=1.0), tmp_path)
    assert runs(tmp_path) == ["fit-1", "fit-2"]


@pytest.mark.traced
def test_an_edit_that_a_later_step_shows_begins_a_new_run_with_another_converter(tmp_path, request):
    def optimizer(staircase):
        return keras.optimizers.Nadam(keras.optimizers.schedules.ExponentialDecay(0.01, 100, 0.1, staircase))

    interrupt(train_with, optimizer(staircase=False), tmp_path)
    request.getfixturevalue("another_converter")
    interrupt(train_with, optimizer(staircase=True), tmp_path)
    assert runs(tmp_path) == ["fit-1", "fit-2"]


def record(directory):
    function, kept, wrong = (train_traced, TRACED, []) if sys.argv[1] == "traced" else (train, KEPT, ["wrong"])
    for name in *kept, *wrong:
        interrupt(function, name, directory / name)
    for name in kept:
        (directory / f"{name}.json").write_text(json.dumps(hash_of(function(name, None))))
    needed = ".block", ".json", ".npy", ".safetensors", ".yaml"
    with tarfile.open(sys.argv[2], "w:gz") as archive:
        for path in sorted(directory.rglob("*")):
            if path.suffix in needed and path.name != "about.json" or path.name == "first-batch":
                archive.add(path, path.relative_to(directory))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        record(Path(scratch))
