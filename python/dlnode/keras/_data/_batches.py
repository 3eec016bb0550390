"""A batch of NumPy arrays, and its conversion from the types that Keras accepts."""

import math
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

import keras
import numpy as np

from dlnode._data._samples import is_even, size_of
from dlnode._refusals import SeveralShapes, require

FIRST_SAMPLES = 32  # that a source keeps as an example


class Batch(NamedTuple):
    x: Any  # an array, or a list or dict of them, with None for an absent input
    y: Any
    weight: Any  # an array, or None

    @property
    def size(self) -> int:
        return size_of(self.arrays)

    @property
    def is_even(self) -> bool:
        """Whether all arrays have one length. Otherwise it has no rows, and can only be used as a whole."""
        return is_even(self.arrays)

    @property
    def shapes(self) -> list[tuple[int, ...]]:
        """The shape of a sample in each array."""
        return [array.shape[1:] for array in self.arrays]

    @property
    def arrays(self) -> list[Any]:
        return [array for part in self for array in flatten(part) if array is not None]

    def map(self, function: Callable[[Any], Any]) -> Batch:
        def apply(leaf: Any) -> Any:
            return None if leaf is None else function(leaf)

        return Batch(*(None if part is None else keras.tree.map_structure(apply, part) for part in self))


def to_batch(element: Any) -> Batch:
    if type(element) is tuple and len(element) == 2 and all(map(_is_numeric, element)):  # the usual case, and faster
        return Batch(to_numpy(element[0]), to_numpy(element[1]), None)
    batch = Batch(*keras.utils.unpack_x_y_sample_weight(element)).map(to_numpy)
    has_strings = any(array.dtype == object for array in Batch(None, batch.y, None).arrays)
    require(not has_strings, "its targets are strings; encode the classes as integers")
    return batch


def for_layers(batch: Batch) -> Batch:
    """Return a batch as a model of dlnode's own layers takes it."""
    require(batch.y is not None, "data without targets is not supported")
    require(all(array is not None for array in flatten(batch.x) + flatten(batch.y)), "None is not supported in a batch")
    batch = without_bools(in_float32(batch))
    if batch.weight is None:
        return batch
    first, *others = keras.tree.flatten(batch.weight)
    is_per_sample = first.size == len(first) and all(np.array_equal(first, other) for other in others)
    require(is_per_sample, "sample weights are supported only as one number for each sample")
    require(not (first < 0).any(), "negative sample weights are not supported")
    return batch._replace(weight=first.ravel())


def in_float32(batch: Batch) -> Batch:
    """Round the arrays of float64."""
    return Batch(*map(_in_float32, batch))


def _in_float32(part: Any) -> Any:
    if type(part) is np.ndarray:
        return part.astype("float32") if part.dtype == np.float64 else part
    is_nested = part is not None and keras.tree.is_nested(part)
    return keras.tree.map_structure(_in_float32, part) if is_nested else part


def without_bools(batch: Batch) -> Batch:
    if not any(array is not None and array.dtype == bool for part in batch for array in flatten(part)):
        return batch
    return batch.map(lambda array: array.view("uint8") if array.dtype == bool else array)


def _is_numeric(part: Any) -> bool:
    return type(part) is np.ndarray and part.dtype.kind in "biuf"


def flatten(part: Any) -> list[Any]:
    """Return the arrays of a batch's inputs or targets."""
    return [part] if part is None or type(part) is np.ndarray else list(keras.tree.flatten(part))


def to_numpy(value: Any) -> Any:
    """Return a dense NumPy array of float32, float64, integers, bools, or strings as objects."""
    require(type(value).__name__ != "RaggedTensor", "a RaggedTensor is not supported")
    if hasattr(value, "iloc"):  # pandas; Keras gives a Series a second axis
        value = value.to_numpy().reshape(len(value), -1)
    elif hasattr(value, "toarray"):  # SciPy
        value = value.toarray()
    elif hasattr(value, "detach"):  # PyTorch
        value = value.detach().cpu().to_dense()
    elif is_sparse_tensor(value):
        value = value.todense() if hasattr(value, "todense") else _dense(value)
    array = np.asarray(value)
    if array.ndim == 0:
        raise ValueError("the dataset must yield batches of arrays; call batch() on it")
    if array.dtype.kind in "SUO" and all(isinstance(item, (str, bytes)) for item in array.flat):
        return array.astype(object)
    if array.dtype.kind in "biu" or array.dtype.kind == "f" and array.dtype.itemsize == 8:
        return array.astype(array.dtype.newbyteorder("="), copy=False)
    return array.astype("float32", copy=False)


def is_sparse_tensor(value: Any) -> bool:
    """Report whether a value is a sparse tensor of TensorFlow or JAX."""
    return type(value).__name__ in ("SparseTensor", "BCOO", "BCSR")


def _dense(sparse: Any) -> Any:
    """Convert a sparse tensor of TensorFlow."""
    values = np.asarray(sparse.values)
    require(values.dtype != object, "a SparseTensor of strings is not supported")
    array = np.zeros(np.asarray(sparse.dense_shape), values.dtype)
    np.add.at(array, tuple(np.asarray(sparse.indices).T), values)
    return array


def from_arrays(data: Batch) -> Batch:
    """Return some rows of the arrays that `fit` was given as a batch. Keras casts those, unlike a dataset's."""
    batch = to_batch(tuple(data))
    if keras.config.floatx() != "float64":
        return in_float32(batch)
    return batch.map(lambda array: array.astype("float64", copy=False) if array.dtype.kind == "f" else array)


def are_arrays(x: Any) -> bool:
    parts = [part for part in keras.tree.flatten(x) if part is not None]
    return bool(parts) and all(hasattr(part, "shape") and not isinstance(part, keras.utils.PyDataset) for part in parts)


def split(data: Batch, fraction: float) -> tuple[Batch, Batch]:
    """Hold out the last samples, as `validation_split` does."""
    if not are_arrays(data.x):
        raise ValueError("validation_split needs arrays; for a dataset, pass validation_data")
    count = count_samples(data)
    data = sliceable(data)
    kept = math.floor(count * (1.0 - fraction))
    if not 0 < kept < count:
        raise ValueError(f"validation_split={fraction} leaves {kept} of {count} samples for training")
    return rows(data, 0, kept), rows(data, kept, count)


def count_samples(data: Batch) -> int:
    parts = [part for part in keras.tree.flatten(tuple(data)) if part is not None]
    if not are_arrays(parts) or not all(len(part.shape) for part in parts):
        raise ValueError("x, y and sample_weight must be arrays, or lists or dicts of arrays")
    counts = sorted({int(part.shape[0]) for part in parts})
    if len(counts) != 1 or counts == [0]:
        raise ValueError(f"all arrays must have the same, positive number of samples, but they have {counts}")
    return counts[0]


def rows(data: Batch, start: int, stop: int) -> Batch:
    return data.map(lambda array: getattr(array, "iloc", array)[start:stop])


def sliceable(data: Batch) -> Batch:
    """Return the data in forms that have rows. It is the same object if it has only those."""
    parts = keras.tree.flatten(tuple(data))
    return data.map(with_rows) if any(is_sparse_tensor(part) or hasattr(part, "tocsr") for part in parts) else data


def with_rows(array: Any) -> Any:
    """A sparse tensor becomes a dense array. Of SciPy's formats, CSR is the one that gives rows cheaply."""
    if is_sparse_tensor(array):
        return to_numpy(array)
    return array.tocsr() if hasattr(array, "tocsr") else array


def joined(batches: Iterable[Batch]) -> Batch:
    """Return the samples of some batches as one."""

    def join(*arrays: Any) -> Any:
        return None if arrays[0] is None else np.concatenate(arrays)

    return Batch(*keras.tree.map_structure(join, *of_one_shape(batches)))


def of_one_shape(batches: Iterable[Batch]) -> Iterator[Batch]:
    """Yield some batches. Raise SeveralShapes at the first one with other shapes of samples, or several lengths."""
    shapes = None
    for batch in batches:
        shapes = shapes or batch.shapes
        if not batch.is_even:
            raise SeveralShapes(f"all arrays of a batch must have one length, not {list(map(len, batch.arrays))}")
        if batch.shapes != shapes:
            raise SeveralShapes(f"all samples must have the same shapes, but they have {shapes} and {batch.shapes}")
        yield batch


def are_equal(first: Batch, second: Batch) -> bool:
    one, other = keras.tree.flatten(tuple(first)), keras.tree.flatten(tuple(second))
    return len(one) == len(other) and all(map(_is_same_array, one, other))


def _is_same_array(one: Any, other: Any) -> bool:
    are_floats = all(array is not None and array.dtype.kind == "f" for array in (one, other))
    return bool(np.array_equal(one, other, equal_nan=are_floats))
