"""With the argument device=, fit traces each model."""

import keras
import numpy as np
import pytest
from common import fit, floats, hash_of, regression, stack
from dlnode.keras import Cluster, TranslationError
from keras import layers

NOTICE = "tracing the training step, because of device="


class Sine(layers.Layer):
    def call(self, x):
        return keras.ops.sin(x)


def is_traced(directory):
    return "\nprogram:" in (directory / "fit-1" / "job.yaml").read_text()


@pytest.mark.traced
def test_a_model_of_the_table_is_traced_and_fit_says_so(tmp_path, capsys):
    fit(*regression(), dir=tmp_path / "without")
    assert not is_traced(tmp_path / "without")
    assert NOTICE not in capsys.readouterr().err
    with Cluster(device="cpu", dir=tmp_path / "with"):
        model, x, y = regression()
        model.fit(x, y, verbose=0)
    assert is_traced(tmp_path / "with")
    assert NOTICE in capsys.readouterr().err


@pytest.mark.traced
def test_a_model_that_is_traced_anyway_keeps_its_hash(capsys):
    def train(**options):
        keras.utils.set_random_seed(1)
        return hash_of(fit(stack((3,), layers.Dense(2), Sine()), floats(8, 3), floats(8, 2), verbose=2, **options))

    assert train(device="cpu") == train()
    assert NOTICE not in capsys.readouterr().err


@pytest.mark.traced
def test_a_model_that_only_the_table_can_take_is_refused(monkeypatch):
    def refuse(*_):
        raise TranslationError("an operation without a rule")

    monkeypatch.setattr("dlnode.keras._choice.Tracing", refuse)
    with pytest.raises(TranslationError, match="without a rule\n  device= needs a traced step. Without that argument"):
        fit(*regression(), device="cuda")


def test_a_backend_that_cannot_trace_is_refused():
    model, x, y = regression()
    before = model.get_weights()[0]
    with pytest.raises(TranslationError, match="device= needs a traced step, and dlnode cannot trace with the backend"):
        fit(model, x, y, device="cpu")
    np.testing.assert_array_equal(model.get_weights()[0], before)
