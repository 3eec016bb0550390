"""The package leaves the rest of a program, and the user's cache, as they are."""

import ast
import errno
import importlib
import random
import sys
import threading
import warnings
from pathlib import Path

import dlnode.keras
import keras
import numpy as np
import pytest
from common import fit, floats, regression, stack
from dlnode.keras import DifferenceWarning, _variables
from keras import callbacks, layers
from keras.src.legacy.preprocessing.image import ImageDataGenerator


def test_only_one_module_has_the_private_names_of_keras():
    own = {"_replace"}  # of a NamedTuple
    found = []
    package = Path(dlnode.keras.__file__).parent
    traced = set(package.glob("_traced/**/*.py"))  # test_capture.py checks these
    for path in set(package.rglob("*.py")) - traced - {package / "_private.py"}:
        for node in ast.walk(ast.parse(path.read_text())):
            is_self = isinstance(getattr(node, "value", None), ast.Name) and node.value.id == "self"
            names = [getattr(node, "attr", ""), getattr(node, "module", ""), getattr(node, "name", "")]
            names += [node.value] if isinstance(node, ast.Constant) and isinstance(node.value, str) else []
            found += [(path.name, name) for name in names if isinstance(name, str) and "keras.src" in name]
            is_lookup = isinstance(node, ast.Call) and getattr(node.func, "id", "") in ("getattr", "hasattr")
            name = getattr(node.args[1], "value", "") if is_lookup else "" if is_self else getattr(node, "attr", "")
            if isinstance(name, str) and name.startswith("_") and not name.endswith("__") and name not in own:
                found.append((path.name, name))
    assert found == []


def test_an_old_keras_fails_at_the_import(monkeypatch):
    monkeypatch.setattr(keras, "__version__", "3.9.2")
    monkeypatch.delitem(sys.modules, "dlnode.keras")
    with pytest.raises(ImportError, match='pip install --upgrade "keras>=3.10"'):
        importlib.import_module("dlnode.keras")


def test_an_untested_keras_gets_a_warning(monkeypatch):
    monkeypatch.setattr(keras, "__version__", "3.99.0")
    with pytest.warns(DifferenceWarning, match="tested up to"):
        fit(*regression())


def test_the_global_generators_keep_their_states():
    model = stack((4, 4, 1), layers.Dropout(0.1), layers.Flatten(), layers.Dense(1))
    images = ImageDataGenerator(horizontal_flip=True).flow(floats(8, 4, 4, 1), floats(8))
    keras.backend.clear_session(free_memory=False)  # Keras forgets its seed
    before = random.getstate(), np.random.get_state()[1].tolist(), np.random.get_state()[2]
    fit(model, images)
    assert (random.getstate(), np.random.get_state()[1].tolist(), np.random.get_state()[2]) == before


def test_another_thread_is_undisturbed_while_a_model_is_traced():
    seen = []

    def other():
        warnings.warn("of another thread", stacklevel=1)
        penalized = layers.ActivityRegularization(l1=1.0)
        penalized(np.ones((1, 2), "float32"))
        seen.append(float(penalized.losses[0]))

    def meanwhile(h):
        if isinstance(h, keras.KerasTensor):
            thread = threading.Thread(target=other)
            thread.start()
            thread.join()
        return h

    model = stack((3,), layers.Dense(1), layers.Lambda(meanwhile, output_shape=(1,)))
    with pytest.warns(UserWarning, match="of another thread"):
        fit(model, floats(8, 3), floats(8))
    assert set(seen) == {2}


def fail_with(error, **arguments):
    def fail(epoch, logs):
        raise error

    with pytest.raises(error):
        fit(*regression(), epochs=9, callbacks=[callbacks.LambdaCallback(on_epoch_end=fail)], **arguments)


def test_only_the_last_pruned_fits_are_kept(cache):
    created = []
    for size in 4, 5, 6, 7:
        fail_with(LookupError, batch_size=size)
        created += set(cache.iterdir()) - set(created)
    assert set(cache.iterdir()) == set(created[2:])


def test_a_pruned_fit_stays_once_it_is_passed_as_dir(cache):
    fail_with(LookupError)
    (kept,) = cache.iterdir()
    fit(*regression(), epochs=9, dir=kept)
    for size in 4, 5:
        fail_with(LookupError, batch_size=size)
    assert kept.exists()


def test_interrupted_fits_are_kept_with_one_copy_of_their_data(cache):
    for size in 4, 5:
        fail_with(KeyboardInterrupt, batch_size=size)
    copies = list(cache.glob("*/data-1/training/x1.npy"))
    assert len(copies) == 2 and copies[0].samefile(copies[1])


def test_a_full_cache_is_named_with_the_remedy(cache, monkeypatch):
    def full(path, tensors):
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(_variables, "save", full)
    with pytest.raises(OSError, match=f"cannot write to {cache}.*No space.*pass dir=") as caught:
        fit(*regression())
    assert caught.value.errno == errno.ENOSPC
    assert not list(cache.iterdir())
