"""The rules of `machines=` for the optimizers of Keras. Translated and traced models follow them alike."""

from typing import Any

import keras

from dlnode._run._pooling import Pooling


def is_sgd(optimizer: Any) -> bool:
    return isinstance(optimizer, keras.optimizers.SGD)


def weight_decay(pooling: Pooling, optimizer: Any) -> float | None:
    decay: float | None = optimizer.weight_decay
    return decay and pooling.weight_decay(decay, is_sgd(optimizer))
