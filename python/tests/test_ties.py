"""Where a function has no derivative, a fit has the gradient of the user's backend. `make keras` runs this with two."""

from typing import Any

import keras
import numpy as np
import pytest
from common import assert_same_training, floats, stack, tokens
from keras import layers

MAXIMA = {
    "sequence": lambda: [layers.GlobalMaxPooling1D()],
    "image": lambda: [layers.Reshape((2, 3, 2)), layers.GlobalMaxPooling2D()],
    "operation": lambda: [layers.Lambda(lambda x: keras.ops.max(x, axis=1))],
}


@pytest.mark.parametrize("name", MAXIMA)
def test_equal_maxima_share_the_gradient(name: str) -> None:
    def program() -> Any:
        zeros = layers.Conv1D(2, 1, kernel_initializer="zeros")
        model = stack((6, 3), zeros, *MAXIMA[name](), optimizer=keras.optimizers.SGD(0.5))
        return model, {"x": floats(12, 6, 3), "y": floats(12, 2)}

    assert_same_training(program)


@pytest.mark.traced
def test_equal_values_in_a_maximum_of_masked_sequences() -> None:
    def program() -> Any:
        ids = keras.Input((4,), dtype="int32")
        embedded = [layers.Embedding(9, 2, embeddings_initializer="zeros", mask_zero=True)(ids) for _ in range(2)]
        model = keras.Model(ids, layers.GlobalAveragePooling1D()(layers.Maximum()(embedded)))
        model.compile(keras.optimizers.SGD(0.5), "mse")
        return model, {"x": tokens(8, 4), "y": floats(8, 2)}

    assert_same_training(program)


@pytest.mark.traced
def test_leaky_relu_at_zero_in_a_recurrent_layer() -> None:
    def program() -> Any:
        model = stack((3, 2), layers.SimpleRNN(2, "leaky_relu"), optimizer=keras.optimizers.SGD(0.5))
        return model, {"x": np.zeros((8, 3, 2), "float32"), "y": floats(8, 2)}

    assert_same_training(program)
