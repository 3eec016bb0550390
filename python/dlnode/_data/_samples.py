"""Turns the batches of a tensor program, each a flat list of arrays, into the samples of its job.

The job has an input for each array, and the nodes hold its values as float32. So batches are stored only if they have
one shape, and if float32 holds them exactly. A feed has the arrays as they are, and its job stores only one example.
"""

import math
from typing import Any

import numpy as np

from dlnode._data._store import Unstorable
from dlnode._refusals import SeveralShapes, require

_LARGEST_INTEGER = 2**24  # up to which float32 has all integers

Batch = list[Any]  # arrays of any types and lengths
Form = tuple[tuple[tuple[int, ...], Any], ...]  # the shape and the type of each array of a batch


def form_of(batch: Batch) -> Form:
    return tuple((array.shape, array.dtype) for array in batch)


def size_of(batch: Batch) -> int:
    """Return the number of samples: the least length of an array that has any, such as the targets of graphs."""
    return min(filter(None, (array.shape[0] for array in batch)), default=0)


def is_even(batch: Batch) -> bool:
    """Report whether all arrays have one length."""
    return len({array.shape[0] for array in batch}) == 1


class Samples:
    """The inputs of the job, given a batch of each source as a step takes it."""

    def __init__(self, examples: list[Batch]) -> None:
        self.shapes = max(map(_shapes, examples), key=len)  # only one source may have weights
        self.names = [f"x{number}" for number in range(1, len(self.shapes) + 1)]
        self.size = sum(map(math.prod, self.shapes))

    def has_shapes_of(self, batch: Batch) -> bool:
        return is_even(batch) and _shapes(batch) == self.shapes[: len(batch)]

    def arrays(self, batch: Batch) -> dict[str, Any]:
        """Return the job's arrays for a batch that is stored. Raise SeveralShapes or Unstorable if it cannot be."""
        if not self.has_shapes_of(batch):
            shapes = [array.shape for array in batch]
            raise SeveralShapes(f"its arrays have the shapes {shapes}, but the first samples had {self.shapes}")
        if not all(map(_is_exact, batch)):
            raise Unstorable("it has large integers or float64 values, which only a feed carries exactly")
        return self.example(batch)

    def example(self, batch: Batch) -> dict[str, Any]:
        """Return the job's arrays for any batch, rounded. The nodes compute spot checks on them."""
        samples = size_of(batch)
        columns = [rows_of(array, samples) for array in batch]
        columns += [np.zeros((samples, math.prod(shape)), "uint8") for shape in self.shapes[len(columns) :]]
        return dict(zip(self.names, columns))


class InexactSamples(Samples):
    """Those of a run of an earlier release, whose feed has such samples too.

    If the shapes differ among the batches, its job has a single input, which has room for larger samples.
    """

    def __init__(self, inputs: dict[str, int], targets: list[str], values: int) -> None:
        """`inputs` has the number of values of each input, and `values` that of a first sample. Targets are zeros."""
        self.names, self.targets = [*inputs, *targets], targets
        self.shapes, self.size = [(width,) for width in inputs.values()], sum(inputs.values())
        self.is_padded = len(inputs) == 1 and self.size != values

    def arrays(self, batch: Batch) -> dict[str, Any]:
        remedy = "An earlier release began this run; pass another dir= for a new one"
        require(is_even(batch), f"its arrays have different numbers of samples. {remedy}")
        require(all(map(_is_exact, batch)), f"it has integers above {_LARGEST_INTEGER}. {remedy}")
        widths = [(math.prod(shape),) for shape in _shapes(batch)]
        fits = sum(width for (width,) in widths) <= self.size if self.is_padded else widths == self.shapes[: len(batch)]
        require(fits, f"the run has no room for samples of the shapes {_shapes(batch)}. {remedy}")
        return self.example(batch)

    def example(self, batch: Batch) -> dict[str, Any]:
        samples = size_of(batch)
        if self.is_padded:
            values = np.concatenate([rows_of(array, samples) for array in batch], axis=1, dtype="float32")
            batch = [np.pad(values, [(0, 0), (0, self.size - values.shape[1])])]
        return super().example(batch) | dict.fromkeys(self.targets, np.zeros(samples, "uint8"))


def _shapes(batch: Batch) -> list[tuple[int, ...]]:
    """Return the shape of a sample in each array. An array of another length is cut into equal rows."""
    samples = size_of(batch)
    return [array.shape[1:] if len(array) == samples else (_width(array, samples),) for array in batch]


def _width(array: Any, samples: int) -> int:
    return max(1, math.ceil(array.size / samples))


def _is_exact(array: Any) -> bool:
    """Report whether float32 holds the values of an array."""
    if array.dtype.kind in "iu" and array.dtype.itemsize > 2:
        return bool(-_LARGEST_INTEGER <= array.min(initial=0) and array.max(initial=0) <= _LARGEST_INTEGER)
    return bool(array.dtype != np.float64 or np.array_equal(array.astype("float32"), array, equal_nan=True))


def rows_of(array: Any, samples: int) -> Any:
    """Return an array as a matrix with a row for each sample, and with a type that the job reads."""
    if len(array) != samples:
        array = np.pad(array.ravel(), (0, samples * _width(array, samples) - array.size))
    if array.dtype == np.float64:
        array = array.astype("float32")
    return (array.view("uint8") if array.dtype == bool else array).reshape(samples, -1)
