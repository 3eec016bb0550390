"""Turns the batches of a traced model into the arrays of its job.

A step reads its tensors one after the other from the values of a sample, and ignores the rest. Usually the job has an
input for each tensor. If the shapes differ among the batches, it has a single one, which has room for larger samples.
"""

from __future__ import annotations

import math
from typing import Any

import numpy as np

from dlnode._refusals import SeveralShapes, require
from dlnode.keras._data._batches import Batch
from dlnode.keras._traced._front import Front

_LARGEST_INTEGER = 2**24  # samples are float32 in the engine

# With several shapes, a sample has room for so many times the values of the first ones, and for at least so many.
_GROWTH = 4
_LEAST_ROOM = 4096

_STRINGS = (
    "a traced step cannot take strings. Convert them to numbers in the data, "
    "or by the first layers of a functional or sequential model that has no step or compute_loss of its own"
)

Form = tuple[tuple[tuple[int, ...], str], ...]  # the shape of a sample and the type, for each array of a batch


def form_of(batch: Batch) -> Form:
    return tuple((array.shape[1:], array.dtype.name) for array in batch.arrays)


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


class Samples:
    """The inputs of the job, given a batch of each source as a step takes it."""

    TARGET = "unused"  # a dataset needs a target

    def __init__(self, examples: list[Batch], has_several_shapes: bool) -> None:
        self.shapes = max((batch.shapes for batch in examples), key=len)  # only one source may have weights
        self.is_padded = has_several_shapes or not all(map(self._has_the_shapes, examples))
        if self.is_padded:
            largest = max(sum(map(math.prod, batch.shapes)) for batch in examples)
            self.shapes = [(max(_GROWTH * largest, _LEAST_ROOM),)]
        self.names = [f"x{number}" for number in range(1, len(self.shapes) + 1)]
        self.size = sum(map(math.prod, self.shapes))

    def _has_the_shapes(self, batch: Batch) -> bool:
        return batch.shapes == self.shapes[: len(batch.shapes)]

    def arrays(self, batch: Batch) -> dict[str, Any]:
        """Return the job's arrays for a batch as a step takes it."""
        columns = list(map(_column, batch.arrays))
        if self.is_padded:
            columns = [self._padded(columns)]
        elif not self._has_the_shapes(batch):
            raise SeveralShapes(f"its samples have the shapes {batch.shapes}, but the first ones had {self.shapes}")
        columns += [np.zeros((batch.size, math.prod(shape)), "uint8") for shape in self.shapes[len(columns) :]]
        return dict(zip(self.names, columns)) | {self.TARGET: np.zeros(batch.size, "uint8")}

    def _padded(self, columns: list[Any]) -> Any:
        require(len(set(map(len, columns))) == 1, "its arrays have different numbers of samples")
        width = sum(column.shape[1] for column in columns)
        remedy = "Make one of the first batches as long as any, or pad all to one length"
        require(width <= self.size, f"a sample has {width} values, but the run has room for {self.size}. {remedy}")
        return np.pad(np.concatenate(columns, axis=1, dtype="float32"), [(0, 0), (0, self.size - width)])


def _column(array: Any) -> Any:
    """Return an array as a matrix with a row for each sample."""
    if array.dtype.kind in "iu" and array.dtype.itemsize > 2:
        is_exact = np.abs(array).max(initial=0) <= _LARGEST_INTEGER
        require(is_exact, f"a traced step takes integers of at most {_LARGEST_INTEGER}")
    return (array.view("uint8") if array.dtype == bool else array).reshape(len(array), -1)
