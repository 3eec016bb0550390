"""Lets XLA compile RandomCrop."""

import contextlib
from collections.abc import Callable
from typing import Any

import keras
from keras import ops

from dlnode.keras._traced import _private


def static_size() -> contextlib.AbstractContextManager[None]:
    """RandomCrop slices by `start : start + size`, which hides from XLA that the size is constant."""
    return _private.intercepted(keras.layers.RandomCrop, "transform_images", _crop)


def _crop(original: Callable[..., Any], layer: Any, images: Any, transformation: Any, training: bool = True) -> Any:
    if not training or not all(map(ops.is_tensor, transformation)):
        return original(layer, images, transformation, training)
    images = ops.cast(images, layer.compute_dtype)
    for axis, start, size in zip((layer.height_axis, layer.width_axis), transformation, (layer.height, layer.width)):
        images = ops.take(images, start + ops.arange(size, dtype="int32"), axis=axis)
    return images
