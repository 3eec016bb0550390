"""The warnings and layers that only the TensorFlow backend has. `make keras` runs these with it."""

import warnings
from typing import Any

import keras
import numpy as np
import pytest
import tensorflow as tf
from common import assert_same_training, fit, flat, floats, regression, stack, tokens
from dlnode.keras import DifferenceWarning, TranslationError, _schedules
from keras import layers

pytestmark = pytest.mark.skipif(keras.backend.backend() != "tensorflow", reason="JAX is the reference")


def assert_silent(*args, **kwargs):
    with warnings.catch_warnings():
        warnings.simplefilter("error", DifferenceWarning)
        fit(*args, **kwargs)


@pytest.mark.parametrize("first", [keras.Model.fit, fit])
def test_freezing_without_compile(first):
    model, x, y = regression()
    first(model, x, y, verbose=0)
    model.layers[0].trainable = False
    with pytest.raises(TranslationError, match="Call compile"):
        fit(model, x, y)
    model.compile(model.optimizer, "mse")
    assert_silent(model, x, y)


def test_the_losses_of_several_outputs_with_a_short_batch():
    features = keras.Input((3,))
    model, x = keras.Model(features, [layers.Dense(1)(features), layers.Dense(1)(features)]), floats(10, 3)
    model.compile("sgd", ["mse", "mse"])
    with pytest.warns(DifferenceWarning, match="short last batch"):
        fit(model, x, [x[:, 0], x[:, 1]], batch_size=4)
    assert_silent(model, x, [x[:, 0], x[:, 1]], batch_size=5)


def test_an_absolute_error_of_zero():
    def program():
        x = floats(8, 3) * (np.arange(8) > 3)[:, None]
        return stack((3,), layers.Dense(3), optimizer="sgd", loss="mae"), {"x": x, "y": x}

    assert_same_training(program)


def test_training_metrics_omit_the_padding() -> None:
    def program() -> Any:
        ids, parts = tokens(20, 6), [layers.Embedding(9, 4, mask_zero=True), layers.Dense(3, "softmax")]
        model = stack((6,), *parts, optimizer="sgd", loss="sparse_categorical_crossentropy", metrics=["accuracy"])
        return model, {"x": ids, "y": ids % 3, "batch_size": 8, "validation_split": 0.2}

    assert_same_training(program)


def test_an_input_of_floats_rounds_large_integers():
    known = np.r_[1:5, 2**24 + 1 : 2**24 + 9 : 2]
    ids = np.r_[np.tile(known[:4], 8), known[4:]][:, None]
    model = stack((1,), layers.IntegerLookup(vocabulary=known), layers.Embedding(9, 1), layers.Flatten())
    start = flat(model.weights)
    fit(model, ids, np.ones(len(ids)))
    assert np.flatnonzero(flat(model.weights) != start).tolist() == [0, 1, 2, 3, 4]  # the row 0 is out of vocabulary


def test_a_cast_in_another_branch_rounds_no_integers():
    ids, known = keras.Input((1,), dtype="int64"), 2**24 + np.array([1, 3])
    table = layers.Embedding(3, 1)
    found = layers.Flatten()(table(layers.IntegerLookup(vocabulary=known)(ids)))
    model = keras.Model(ids, found + keras.ops.cast(ids, "float32") * 1e-9)
    model.compile("sgd", "mse")
    start = flat(table.weights)
    fit(model, known[:, None], np.ones(2))
    assert np.flatnonzero(flat(table.weights) != start).tolist() == [1, 2]


def test_a_layer_that_asks_for_it_is_synchronized_in_any_microbatches():
    def program():
        model = stack((3,), layers.Dense(4, "tanh"), layers.BatchNormalization(synchronized=True), layers.Dense(1))
        return model, {"x": floats(20, 3), "y": floats(20, 1), "batch_size": 8}

    assert_same_training(program, microbatch=2)


@pytest.mark.traced
@pytest.mark.parametrize(("optimizer", "is_in_scope"), [("adam", False), ("nadam", False), ("nadam", True)])
def test_a_model_of_a_strategy_trains_and_continues_in_keras(optimizer: str, is_in_scope: bool) -> None:
    def program() -> Any:
        with tf.distribute.MirroredStrategy(["/cpu:0"]).scope():
            model, x, y = regression(optimizer)
        return model, {"x": x, "y": y, "validation_split": 0.2}

    def in_keras(model: Any, **arguments: Any) -> Any:
        if is_in_scope:
            with model.distribute_strategy.scope():
                return fit(model, **arguments)
        return model.fit(**arguments)

    assert_same_training(program, second=in_keras)


def test_evaluating_a_schedule_often_logs_no_retracing(caplog: Any) -> None:
    optimizer = keras.optimizers.SGD(keras.optimizers.schedules.CosineDecay(0.1, 10))
    logger = tf.get_logger()
    logger.addHandler(caplog.handler)
    try:
        rates = [_schedules.rate_at(optimizer, step) for step in range(11)]
    finally:
        logger.removeHandler(caplog.handler)
    np.testing.assert_allclose(rates[::5], [0.1, 0.05, 0], atol=1e-7)
    assert "retracing" not in caplog.text
