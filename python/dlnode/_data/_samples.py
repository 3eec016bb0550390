"""Turns the batches of a tensor program, each a flat list of arrays, into the arrays of its job.

A step reads its tensors one after the other from the values of a sample, and ignores the rest. Usually the job has an
input for each tensor. If the shapes differ among the batches, it has a single one, which has room for larger samples.
"""

from __future__ import annotations

import math
from typing import Any

import numpy as np

from dlnode._refusals import SeveralShapes, require

_LARGEST_INTEGER = 2**24  # samples are float32 in the engine

# With several shapes, a sample has room for so many times the values of the first ones, and for at least so many.
_GROWTH = 4
_LEAST_ROOM = 4096

Batch = list[Any]  # arrays whose first axis has the samples
Form = tuple[tuple[tuple[int, ...], str], ...]  # the shape of a sample and the type, for each array of a batch


def form_of(batch: Batch) -> Form:
    return tuple((array.shape[1:], array.dtype.name) for array in batch)


class Samples:
    """The inputs of the job, given a batch of each source as a step takes it."""

    def __init__(self, examples: list[Batch], has_several_shapes: bool) -> None:
        self.shapes = max(map(_shapes, examples), key=len)  # only one source may have weights
        self.is_padded = has_several_shapes or not all(map(self._has_the_shapes, examples))
        if self.is_padded:
            largest = max(sum(map(math.prod, _shapes(batch))) for batch in examples)
            self.shapes = [(max(_GROWTH * largest, _LEAST_ROOM),)]
        self.names = [f"x{number}" for number in range(1, len(self.shapes) + 1)]
        self.targets: list[str] = []  # columns of zeros, which only the job of a stored run may ask for
        self.size = sum(map(math.prod, self.shapes))

    def _has_the_shapes(self, batch: Batch) -> bool:
        return _shapes(batch) == self.shapes[: len(batch)]

    def arrays(self, batch: Batch) -> dict[str, Any]:
        """Return the job's arrays for a batch as a step takes it."""
        columns = list(map(_column, batch))
        if self.is_padded:
            columns = [self._padded(columns)]
        elif not self._has_the_shapes(batch):
            raise SeveralShapes(f"its samples have the shapes {_shapes(batch)}, but the first ones had {self.shapes}")
        columns += [np.zeros((len(batch[0]), math.prod(shape)), "uint8") for shape in self.shapes[len(columns) :]]
        return dict(zip(self.names, columns)) | dict.fromkeys(self.targets, np.zeros(len(batch[0]), "uint8"))

    def _padded(self, columns: list[Any]) -> Any:
        require(len(set(map(len, columns))) == 1, "its arrays have different numbers of samples")
        width = sum(column.shape[1] for column in columns)
        remedy = "Make one of the first batches as long as any, or pad all to one length"
        require(width <= self.size, f"a sample has {width} values, but the run has room for {self.size}. {remedy}")
        return np.pad(np.concatenate(columns, axis=1, dtype="float32"), [(0, 0), (0, self.size - width)])


def _shapes(batch: Batch) -> list[tuple[int, ...]]:
    return [array.shape[1:] for array in batch]


def _column(array: Any) -> Any:
    """Return an array as a matrix with a row for each sample."""
    if array.dtype.kind in "iu" and array.dtype.itemsize > 2:
        is_exact = np.abs(array).max(initial=0) <= _LARGEST_INTEGER
        require(is_exact, f"a traced step takes integers of at most {_LARGEST_INTEGER}")
    return (array.view("uint8") if array.dtype == bool else array).reshape(len(array), -1)
