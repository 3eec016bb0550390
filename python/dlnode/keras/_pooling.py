"""The rules of `machines=` for the optimizers of Keras. Translated and traced models follow them alike."""

from numbers import Real
from typing import Any

import keras

from dlnode._run._pooling import Pooling


def is_sgd(optimizer: Any) -> bool:
    return isinstance(optimizer, keras.optimizers.SGD)


def settings(pooling: Pooling, optimizer: Any) -> dict[str, float]:
    """Return the attributes that an optimizer has during a pooled update, apart from its rate and its average."""
    changed = {}
    if optimizer.weight_decay:
        changed["weight_decay"] = pooling.weight_decay(optimizer.weight_decay, is_sgd(optimizer))
    if isinstance(optimizer, keras.optimizers.Adam | keras.optimizers.Lamb) and isinstance(optimizer.beta_2, Real):
        changed["beta_2"] = pooling.beta_2(float(optimizer.beta_2))
    return changed
