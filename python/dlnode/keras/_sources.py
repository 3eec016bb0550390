"""Reads the kinds of data that `fit` accepts, as batches of NumPy arrays."""

from __future__ import annotations

import contextlib
import copy
import itertools
import math
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import keras
import numpy as np

from dlnode._program import Json
from dlnode.keras import _augment, _private
from dlnode.keras._private import legacy_image as image
from dlnode.keras._refusals import require

FIRST_SAMPLES = 32  # on which the translation is checked
_DEFAULT_BATCH_SIZE = 32
_SURPLUS = 3  # how much longer than needed a dataset of unknown length may be
_INFINITE, _UNKNOWN = -1, -2  # cardinalities in tf.data
_IMAGE_ITERATORS = (image.DataFrameIterator, image.DirectoryIterator, image.NumpyArrayIterator)


class Batch(NamedTuple):
    x: Any  # an array, or a list or dict of them
    y: Any
    weight: Any  # an array, or None

    @property
    def size(self) -> int:
        return len(keras.tree.flatten(self.x)[0])

    def map(self, function: Callable[[Any], Any]) -> Batch:
        return Batch(*(None if part is None else keras.tree.map_structure(function, part) for part in self))


@dataclass
class Source:
    read: Callable[[int], Iterable[Batch]]  # makes a pass; arrays come in batches of the given size
    first: Batch
    batch_size: int
    shuffle: bool
    is_stream: bool = False  # whether each pass may give other samples, or another order
    augment: Json = field(default_factory=dict)
    scale: float = 1  # `read` gives the inputs times this number, so that pixels take one byte
    has_length: bool = True  # whether Keras knows the number of batches before it has read them
    is_sized_by_steps: bool = False  # whether the batch size is derived from a number of steps
    is_readable: bool = True  # False for a stand-in, which has only a first batch
    differences: list[str] = field(default_factory=list)  # from Keras, as warnings


@dataclass
class Reading:
    """How a program reads its training or validation data."""

    batch_size: int | None
    steps: int | None  # in each epoch
    epochs: int
    shuffle: bool = False
    is_validation: bool = False


def open_source(data: Batch, reading: Reading) -> Source:
    x, shuffle = data.x, reading.shuffle
    if are_arrays(x):
        return _arrays(data, reading)
    classes = {base.__name__ for base in type(x).__mro__}
    is_dataset = isinstance(x, keras.utils.PyDataset) or classes & {"DatasetV2", "DataLoader"}
    require(is_dataset, f"a {type(x).__name__} is not supported (want arrays, a finite tf.data.Dataset or a PyDataset)")
    if data.y is not None or data.weight is not None:
        raise ValueError("y and sample_weight must be None if x is a dataset")
    if type(x) in _IMAGE_ITERATORS and type(x.image_data_generator) is image.ImageDataGenerator:
        return _images(x, shuffle, reading.is_validation)
    if isinstance(x, keras.utils.PyDataset):
        require(x.num_batches is not None, "an infinite PyDataset is not supported")
        return _stream(lambda: _py_dataset(x), shuffle)
    length = int(x.cardinality()) if "DatasetV2" in classes else 0 if hasattr(x.dataset, "__len__") else _UNKNOWN
    require(length != _INFINITE, "an infinite dataset is not supported; remove repeat() and the number of steps")
    needed = (reading.steps or 0) * reading.epochs
    if length == _UNKNOWN and needed:
        has_ended = next(itertools.islice(x, _SURPLUS * needed, None), None) is None
        require(has_ended, f"the dataset has not ended after {_SURPLUS * needed} batches; limit it with take()")
    source = _stream(lambda: x, shuffle=False)
    source.has_length = length != _UNKNOWN
    return source


def stand_in(data: Batch, model: Any) -> Source | None:
    """Return a first batch in place of refused data, with which the obstacles of the model can still be found.

    A generator would lose that batch, so it is replaced by zeros in the shapes of the model's inputs, without targets.
    """
    x = data.x
    with contextlib.suppress(Exception):  # the data has its own error already
        if are_arrays(x):
            element: Any = tuple(_rows(data._replace(weight=None), 0, FIRST_SAMPLES))
        else:
            element = x[0] if isinstance(x, keras.utils.PyDataset) else None if iter(x) is x else next(iter(x))
        inputs, targets, _ = keras.utils.unpack_x_y_sample_weight(element)
        if inputs is not None:
            return Source(lambda _: (), Batch(inputs, targets, None).map(_numpy), 1, False, is_readable=False)
    with contextlib.suppress(AttributeError, TypeError, ValueError):  # the model does not know all its input shapes
        inputs = keras.tree.map_structure(_zeros, model.inputs[0] if len(model.inputs) == 1 else model.input)
        return Source(lambda _: (), Batch(inputs, None, None), 1, False, is_readable=False)
    return None


def _zeros(tensor: Any) -> Any:
    return np.zeros((1, *tensor.shape[1:]), object if tensor.dtype == "string" else tensor.dtype)


def are_arrays(x: Any) -> bool:
    return all(hasattr(part, "shape") and not isinstance(part, keras.utils.PyDataset) for part in keras.tree.flatten(x))


def split(data: Batch, fraction: float) -> tuple[Batch, Batch]:
    """Hold out the last samples, as `validation_split` does."""
    if not are_arrays(data.x):
        raise ValueError("validation_split needs arrays; for a dataset, pass validation_data")
    count = _count(data)
    kept = math.floor(count * (1.0 - fraction))
    if not 0 < kept < count:
        raise ValueError(f"validation_split={fraction} leaves {kept} of {count} samples for training")
    return _rows(data, 0, kept), _rows(data, kept, count)


def _count(data: Batch) -> int:
    parts = [part for part in keras.tree.flatten(tuple(data)) if part is not None]
    if not are_arrays(parts) or not all(len(part.shape) for part in parts):
        raise ValueError("x, y and sample_weight must be arrays, or lists or dicts of arrays")
    counts = sorted({int(part.shape[0]) for part in parts})
    if len(counts) != 1 or counts == [0]:
        raise ValueError(f"all arrays must have the same, positive number of samples, but they have {counts}")
    return counts[0]


def _rows(data: Batch, start: int, stop: int) -> Batch:
    return data.map(lambda array: getattr(array, "iloc", array)[start:stop])


def _arrays(data: Batch, reading: Reading) -> Source:
    count = _count(data)
    batch_size = reading.batch_size or (math.ceil(count / reading.steps) if reading.steps else _DEFAULT_BATCH_SIZE)

    def read(size: int) -> Iterator[Batch]:
        for start in range(0, count, size):
            yield _batch(tuple(_rows(data, start, start + size)))

    source = Source(read, next(read(FIRST_SAMPLES)), batch_size, reading.shuffle)
    source.is_sized_by_steps = not reading.batch_size and batch_size != _DEFAULT_BATCH_SIZE
    return source


def _stream(elements: Callable[[], Iterable[Any]], shuffle: bool) -> Source:
    batches = map(_batch, elements())
    first = next(batches, None)
    if first is None:
        raise ValueError("the dataset is empty")
    return Source(lambda _: map(_batch, elements()), _extended(first, batches), first.size, shuffle, is_stream=True)


def _extended(first: Batch, others: Iterator[Batch]) -> Batch:
    """Add further batches to a small one, so that the check has enough samples."""

    def join(*arrays: Any) -> Any:
        if arrays[0] is None:
            return None
        shapes = sorted({array.shape[1:] for array in arrays})
        require(len(shapes) == 1, f"all samples must have one shape, but they have {shapes}")
        return np.concatenate(arrays)

    more = itertools.islice(others, (FIRST_SAMPLES - 1) // first.size)
    return Batch(*keras.tree.map_structure(join, first, *more))


def _py_dataset(dataset: Any) -> Iterator[Any]:
    dataset.on_epoch_begin()
    for index in range(dataset.num_batches):
        yield dataset[index]
    dataset.on_epoch_end()


def _batch(element: Any) -> Batch:
    batch = Batch(*keras.utils.unpack_x_y_sample_weight(element))
    require(batch.y is not None, "data without targets is not supported")
    batch = batch.map(_numpy)
    has_strings = any(array.dtype == object for array in keras.tree.flatten(batch.y))
    require(not has_strings, "its targets are strings; encode the classes as integers")
    if batch.weight is None:
        return batch
    first, *others = keras.tree.flatten(batch.weight)
    is_per_sample = first.size == len(first) and all(np.array_equal(first, other) for other in others)
    require(is_per_sample, "sample weights are supported only as one number for each sample")
    require(not (first < 0).any(), "negative sample weights are not supported")
    return batch._replace(weight=first.ravel())


def _numpy(value: Any) -> Any:
    """Return a NumPy array of float32, integers, or strings as objects."""
    require(type(value).__name__ not in ("RaggedTensor", "SparseTensor"), f"a {type(value).__name__} is not supported")
    if hasattr(value, "iloc"):  # pandas; Keras gives a Series a second axis
        value = value.to_numpy().reshape(len(value), -1)
    elif hasattr(value, "toarray"):  # SciPy
        value = value.toarray()
    elif hasattr(value, "detach"):  # PyTorch
        value = value.detach().cpu()
    array = np.asarray(value)
    if array.ndim == 0:
        raise ValueError("the dataset must yield batches of arrays; call batch() on it")
    if array.dtype.kind in "SUO" and all(isinstance(item, (str, bytes)) for item in array.flat):
        return array.astype(object)
    if array.dtype.kind in "iu":
        return array.astype(array.dtype.newbyteorder("="), copy=False)
    return array.astype("uint8" if array.dtype == bool else "float32", copy=False)


def _images(iterator: Any, shuffle: bool, is_validation: bool) -> Source:
    """Read the images of an ImageDataGenerator without its random transformations, which the job applies."""
    generator = iterator.image_data_generator
    require(iterator.n, "the generator has found no images")
    require(generator.data_format == "channels_last", "channels_first is not supported")
    require(not iterator.save_to_dir, "save_to_dir is not supported")
    raw = copy.copy(iterator)
    raw.image_data_generator = _plain_generator()
    standardized = copy.copy(iterator)
    standardized.image_data_generator = _plain_generator()
    standardized.image_data_generator.standardize = generator.standardize
    order = np.random.RandomState(0).permutation(iterator.n) if iterator.shuffle else np.arange(iterator.n)

    def read(images: Any) -> Iterator[Batch]:
        for start in range(0, iterator.n, iterator.batch_size):
            yield _batch(_private.read_images(images, order[start : start + iterator.batch_size]))

    first = _batch(_private.read_images(standardized, order[:FIRST_SAMPLES]))
    pixels = _batch(_private.read_images(raw, order[:FIRST_SAMPLES])).x
    require(isinstance(pixels, np.ndarray), "a generator with several inputs is not supported")
    source = Source(lambda _: read(standardized), first, iterator.batch_size, shuffle or iterator.shuffle)
    source.is_stream = generator.preprocessing_function is not None  # which may draw random numbers
    augment = _augment.of_generator(generator, *pixels.shape[1:3])
    if is_validation:
        if augment:
            source.differences.append(
                "the generator of validation_data augments its images, but dlnode validates on the original ones"
            )
        return source

    if pixels.shape[1] != pixels.shape[2] and augment.keys() & {"rotation_range", "shear_range", "zoom_range"}:
        source.differences.append(
            "ImageDataGenerator rotates, shears and zooms an image that is not square around a point beside its "
            "center, but dlnode around the center. Square images, or layers such as RandomRotation, give equal results"
        )
    is_autoencoder = getattr(iterator, "class_mode", None) == "input"
    require(not (augment and is_autoencoder), 'augmentation is not supported with class_mode="input"')
    factor = generator.rescale or 1
    only_rescales = not source.is_stream and np.allclose(first.x, pixels * factor)
    if "brightness_range" in augment:
        require(only_rescales and math.isclose(factor, 1 / 255), "brightness_range needs rescale=1/255, and only that")
    if augment and not only_rescales:
        _require_order_is_irrelevant(generator, pixels[0])
    if "cval" in augment:
        require(only_rescales, 'fill_mode="constant" supports no preprocessing other than rescale')
        augment["cval"] *= factor
    if only_rescales and not is_autoencoder and type(iterator) is not image.NumpyArrayIterator and pixels.max() < 256:
        source.scale = 1 / factor
        source.read = lambda _: (batch._replace(x=_bytes(batch.x)) for batch in read(raw))
    source.augment = augment
    return source


def _plain_generator() -> Any:
    """Return an ImageDataGenerator that changes no image, and draws nothing from NumPy's global generator."""
    generator = image.ImageDataGenerator()
    generator.get_random_transform = lambda shape: {}
    return generator


def _bytes(pixels: Any) -> Any:
    require(pixels.max() < 256, "images with 8 bits and images with 16 bits cannot be mixed")
    return pixels.astype("uint8")


def _require_order_is_irrelevant(generator: Any, pixels: Any) -> None:
    """Keras standardizes an image after its random transformation, and dlnode before it."""

    def transform(x: Any) -> Any:  # moves, repeats and interpolates pixels
        return 0.75 * x[::-1, ::-1] + 0.25 * x[:1]

    after, before = generator.standardize(transform(pixels)), transform(generator.standardize(pixels.copy()))
    is_same = np.allclose(after, before, atol=1e-4 * np.abs(after).max())
    require(is_same, "with augmentation, its preprocessing must scale and shift all pixels of all images alike")
