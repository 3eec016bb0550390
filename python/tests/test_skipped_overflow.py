"""A huge gradient does not round the later ones away."""

from typing import Any

import keras
import numpy as np
import pytest
from common import fit, floats, stack
from keras import layers

pytestmark = pytest.mark.traced


def test_the_steps_after_a_skipped_overflow() -> None:
    results: list[Any] = []
    for function in keras.Model.fit, fit:
        keras.utils.set_random_seed(1)
        x, y = floats(32, 4), floats(32, 1)
        model = stack((4,), layers.Dense(1), optimizer=keras.optimizers.LossScaleOptimizer(keras.optimizers.SGD(0.1)))
        x[12, 0] = 1e25  # the gradient of the kernel overflows, and that of the bias is huge
        function(model, x, y, batch_size=8, epochs=2, shuffle=False, verbose=0)
        results.append(np.concatenate([weight.ravel() for weight in model.get_weights()]))
    np.testing.assert_allclose(results[1], results[0], rtol=1e-4, atol=1e-6, equal_nan=False)
