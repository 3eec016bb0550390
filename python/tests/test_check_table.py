"""The check of a translated model finds an error in each part of its steps."""

from collections.abc import Callable
from typing import Any

import keras
import numpy as np
import pytest
from common import fit, flat, floats, stack
from dlnode.keras import TranslationError
from dlnode.keras._table import _check_step, _layers, _objectives, _optimizers
from keras import layers


def program() -> tuple[Any, dict[str, Any]]:
    """Return a model with noise, statistics and a regularizer, whose last bias has nearly all of the gradient."""
    body = [
        layers.Dense(4, kernel_regularizer=keras.regularizers.L2(1e-4)),
        layers.BatchNormalization(momentum=0.5, epsilon=0.1),
        layers.Dropout(0.5),
        layers.Dense(4),
        layers.Rescaling(1e-3),
        layers.Dense(2),
    ]
    model = stack((3,), *body, optimizer=keras.optimizers.Adam(0.01, beta_1=0.5), metrics=["mae"])
    return model, {"x": floats(8, 3), "y": floats(8, 2) + 3, "batch_size": 8}


def in_the_optimizer(patch: pytest.MonkeyPatch) -> None:
    fields = _optimizers.fields
    patch.setattr(_optimizers, "fields", lambda *args: fields(*args) | {"optimizer": {"adam": {"epsilon": 1e-7}}})


def in_a_log(patch: pytest.MonkeyPatch) -> None:
    patch.setitem(_objectives.METRICS, keras.metrics.MeanAbsoluteError, ("mean_squared_error", ""))


def in_the_statistics(patch: pytest.MonkeyPatch) -> None:
    fields = _layers._fields
    patch.setattr(_layers, "_fields", lambda *args: {k: v for k, v in fields(*args).items() if k != "momentum"})


def in_the_sign_of_a_small_gradient(patch: pytest.MonkeyPatch) -> None:
    load = _check_step.load_arrays

    def negated(path: Any) -> dict[str, Any]:
        arrays = load(path)
        name = next(name for name in arrays if name.startswith("gradient:") and name.endswith("/beta"))
        assert np.linalg.norm(arrays[name]) < 1e-3 * max(map(np.linalg.norm, arrays.values()))
        return arrays | {name: -arrays[name]}

    patch.setattr(_check_step, "load_arrays", negated)


@pytest.mark.parametrize(
    ("corrupt", "message"),
    [
        (in_the_optimizer, "the next value of .* train_step"),
        (in_a_log, "the log (mae|mean_absolute_error) .* test_step"),
        (in_the_statistics, "the next value of .*moving_.* train_step"),
        (in_the_sign_of_a_small_gradient, "the gradient of .*beta.* train_step"),
    ],
)
def test_a_wrong_translation_fails_the_check(
    corrupt: Callable[[pytest.MonkeyPatch], None], message: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    model, arguments = program()
    start = flat(model.weights)
    corrupt(monkeypatch)
    with pytest.raises(TranslationError, match=f"the check on the first batch: {message}"):
        fit(model, **arguments)
    assert np.array_equal(flat(model.weights), start)
    assert not flat(model.optimizer.variables[2:]).any() and model.optimizer.iterations.numpy() == 0


def test_an_r2_score_of_targets_that_hardly_vary_passes_the_check() -> None:
    model = stack((3,), layers.Dense(1), metrics=[keras.metrics.R2Score()])
    assert "r2_score" in fit(model, floats(8, 3), floats(8, 1) / 1000 + 5).history


def test_a_right_translation_passes_the_check_also_with_an_optimizer_state() -> None:
    model, arguments = program()
    fit(model, **arguments)
    fit(model, **arguments)
    assert model.optimizer.iterations.numpy() == 2
