"""Brings a batch into the form in which a traced step takes it."""

import numpy as np

from dlnode._refusals import require
from dlnode.keras._data._batches import Batch
from dlnode.keras._traced._front import Front

_STRINGS = (
    "a traced step cannot take strings. Convert them to numbers in the data, "
    "or by the first layers of a functional or sequential model that has no step or compute_loss of its own"
)


def for_step(batch: Batch, front: Front | None, class_weight: dict[int, float] | None, is_training: bool) -> Batch:
    """Return a batch as a step takes it."""
    if front:
        batch = batch._replace(x=front.apply(batch.x, is_training))
    require(all(array.dtype != object for array in batch.arrays), _STRINGS)
    return _weighted(batch, class_weight) if class_weight and is_training else batch


def _weighted(batch: Batch, class_weight: dict[int, float]) -> Batch:
    """Turn the weights of the classes into those of the samples."""
    require(batch.weight is None, "class_weight cannot be combined with sample weights")
    require(isinstance(batch.y, np.ndarray), "class_weight needs a model with one output")
    is_one_hot = batch.y.ndim > 1 and batch.y.shape[-1] > 1
    classes = batch.y.argmax(-1) if is_one_hot else np.round(batch.y[..., 0] if batch.y.ndim > 1 else batch.y)
    weights = np.ones(classes.shape, "float32")
    for number, weight in class_weight.items():
        weights[classes == number] = weight
    return batch._replace(weight=weights)
