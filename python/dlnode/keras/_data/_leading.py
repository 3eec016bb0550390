"""Runs the leading layers of a model in Keras, on each batch, so that the nodes get their results."""

from __future__ import annotations

from typing import Any

import keras
import numpy as np


def to_backend(array: Any) -> Any:
    """Return an array in a form that layers accept. Only TensorFlow has tensors of strings."""
    if array.dtype != object:
        return keras.ops.convert_to_tensor(np.ascontiguousarray(array))
    return keras.ops.convert_to_tensor(array, "string") if keras.backend.backend() == "tensorflow" else array
