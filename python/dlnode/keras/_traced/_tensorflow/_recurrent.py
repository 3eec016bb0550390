"""Lets the loop of a recurrent layer use weights that were read before it.

For the gradient, TensorFlow keeps each tensor that a loop computes, once for each timestep. That includes a copy of
each variable that the loop reads.
"""

import contextlib
from collections.abc import Callable
from typing import Any

import keras
import tensorflow as tf

from dlnode.keras._private import all_layers, is_built_in
from dlnode.keras._traced import _private


def reading_once() -> contextlib.AbstractContextManager[None]:
    return _private.intercepted(keras.layers.RNN, "inner_loop", _inner_loop)


def _inner_loop(original: Callable[..., Any], layer: Any, /, *args: Any, **kwargs: Any) -> Any:
    if not all(is_built_in(type(part)) for part in all_layers(layer.cell)):  # another cell may assign to its weights
        return original(layer, *args, **kwargs)
    tensors = {id(weight): tf.convert_to_tensor(weight) for weight in layer.cell.weights}

    def value(read: Callable[[Any], Any], variable: Any) -> Any:
        return tensors[id(variable)] if id(variable) in tensors else read(variable)

    with _private.intercepted(_private.BaseVariable, "value", value):
        return original(layer, *args, **kwargs)
