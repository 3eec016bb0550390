"""Cross-entropies after any activation, which each backend computes in its own way. `make keras` runs two backends."""

import keras
import numpy as np
import pytest
from common import assert_same_training, floats, stack
from keras import layers, losses


@pytest.mark.filterwarnings("ignore:.*from_logits=True")
@pytest.mark.parametrize(
    ("activation", "loss", "scale"),
    [
        ("sigmoid", losses.CategoricalCrossentropy(), 1),
        ("softmax", losses.BinaryCrossentropy(), 1),
        ("softmax", losses.CategoricalCrossentropy(from_logits=True), 1),
        ("softmax", losses.CategoricalCrossentropy(), 30),
    ],
)
def test_mismatched_and_saturated_outputs(activation, loss, scale):
    def program():
        dense = layers.Dense(3, activation, kernel_regularizer="l2")
        model = stack((4,), dense, optimizer=keras.optimizers.SGD(0.01), loss=loss, metrics=["accuracy"])
        return model, {"x": scale * floats(9, 4), "y": np.eye(3)[np.arange(9) % 3]}

    assert_same_training(program)
