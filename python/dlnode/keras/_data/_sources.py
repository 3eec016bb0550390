"""Opens the kinds of data that `fit` accepts, and decides whether each is stored or fed.

Data is stored once if all its passes have the same samples, if nothing can change that, and if it could have given the
batches that the nodes form. The nodes then need no Python.
All other data is fed: Python reads it while they train. Some data shows only later that it cannot be stored, and
`NeedsFeed` then makes `fit` open it again.
"""

import contextlib
import itertools
import math
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import keras
import numpy as np

from dlnode._refusals import NeedsFeed, SeveralShapes
from dlnode.keras._data import _images, _order, _tf_data
from dlnode.keras._data._batches import (
    FIRST_SAMPLES,
    Batch,
    are_arrays,
    are_equal,
    count_samples,
    from_arrays,
    joined,
    of_one_shape,
    rows,
    sliceable,
    to_batch,
    to_numpy,
)
from dlnode.keras._data._reader import ArrayBatches, Reader, has_epoch_hooks
from dlnode.keras._data._source import SEVERAL_SHAPES, Fed, Reading, Source

_DEFAULT_BATCH_SIZE = 32
_SURPLUS = 3  # how much longer than needed a stored dataset of unknown length may be
_PROBED_BATCHES = 4  # whose sizes decide the microbatches of a feed
_PEEKED_BATCHES = 2  # that Keras reads before training; no more are read if a callback could change them

_FROZEN = "the {} data is stored once, although {}; for the run of an earlier release, it has to be"
_MIXED = (
    "for the run of an earlier release, all training samples are shuffled into new batches. "
    "Otherwise x would be fed, because {}"
)

_SURVEY_SECONDS = 10
_SURVEYED_ROWS = 256  # of arrays, at once


def open_source(data: Batch, reading: Reading) -> Source:
    """Return the data as a stored source, if that seems possible, and otherwise as a fed one."""
    x = data.x
    if are_arrays(x):
        return _arrays(data, reading)
    if data.y is not None or data.weight is not None:
        raise ValueError("y and sample_weight must be None if x is a dataset")
    try:
        return _stored(x, reading)
    except NeedsFeed as need:
        return open_fed(data, reading, need.reason)
    except SeveralShapes:
        return open_fed(data, reading, SEVERAL_SHAPES)


def open_fed(data: Batch, reading: Reading, reason: str) -> Source:
    """Return the data as a source that Python reads while the nodes train."""
    x, shuffle = data.x, bool(reading.shuffle)
    if are_arrays(x):
        x, shuffle = ArrayBatches(data, _batch_size(data, reading), _shuffles_arrays(reading)), False
    reader = Reader(x, reading.steps, shuffle, reading.is_validation)
    count = _PEEKED_BATCHES if reading.may_change or reading.shares_state else _PROBED_BATCHES
    if reading.shares_state and not (reader.is_iterator or reader.is_indexed):  # Keras would not keep a second one
        count = 1
    probed = list(map(to_batch, reader.probe(count, reading.may_change, reading.is_building)))
    if not probed:
        raise ValueError("the dataset is empty")
    example = max(probed, key=lambda batch: (batch.size, sum(array.size for array in batch.arrays)))
    alike = [batch for batch in probed if batch.is_even and batch.shapes == example.shapes]
    is_uneven = len({batch.size for batch in probed}) > 1
    fed = Fed(reader, reason, probed[0], example, is_uneven, len(alike) < len(probed) or reason == SEVERAL_SHAPES)
    first = rows(joined(alike), 0, FIRST_SAMPLES) if example.is_even else example
    return Source(lambda _: (), first, example.size, shuffle, fed)


def _stored(x: Any, reading: Reading) -> Source:
    """Return a dataset as a stored source, or raise NeedsFeed."""
    order = _order.of(x, reading)
    if order.obstacle and not reading.may_mix:
        raise NeedsFeed(order.obstacle, reading.is_validation)
    source = _images.open_images(x, reading) if _images.is_image_iterator(x) else _stored_stream(x, reading, order)
    if order.obstacle and not reading.is_validation:
        source.notes.append(_MIXED.format(order.obstacle))
    return source


def _stored_stream(x: Any, reading: Reading, order: _order.Order) -> Source:
    def require_storable(condition: object, reason: str) -> None:
        if not condition:
            raise NeedsFeed(reason, reading.is_validation)

    classes = {base.__name__ for base in type(x).__mro__}
    elements: Callable[[], Iterable[Any]]
    if isinstance(x, keras.utils.PyDataset):
        require_storable(x.num_batches is not None, "it is endless")
        elements, has_length, shuffle = lambda: _py_dataset(x), True, bool(reading.shuffle)
        doubt = "it has an epoch hook" if has_epoch_hooks(x) else _doubt_of_items(x, reading)
    elif _tf_data.is_dataset(x):
        require_storable(not _tf_data.is_endless(x), "it is endless")
        elements, has_length, shuffle = lambda: x, _tf_data.has_length(x), False
        doubt = _tf_data.why_changing(x)
    elif "DataLoader" in classes and hasattr(x, "dataset"):
        elements, has_length, shuffle = lambda: x, hasattr(x.dataset, "__len__"), False
        is_indexed = not any(base.__name__ == "IterableDataset" for base in type(x.dataset).__mro__)
        doubt = _doubt_of_items(x.dataset, reading) if is_indexed else "it iterates over Python code"
    else:
        raise NeedsFeed(f"it is a {type(x).__name__}", reading.is_validation)
    require_storable(not doubt or reading.may_freeze, doubt)

    needed = (reading.steps or 0) * reading.epochs
    if needed and not has_length:
        has_ended = next(itertools.islice(x, _SURPLUS * needed, None), None) is None
        require_storable(has_ended, "it is much longer than the steps that are needed")
    source = _stream(elements, shuffle if reading.may_mix else order.is_any)
    source.has_length, source.may_mix = has_length, reading.may_mix
    if doubt:
        source.differences.append(_FROZEN.format("validation" if reading.is_validation else "training", doubt))
    return source


def _doubt_of_items(dataset: Any, reading: Reading) -> str:
    """Say why a dataset with indices may give other samples in a later epoch, or return an empty text."""
    if reading.may_change:
        return "a callback could change it"
    first, again = (Batch(keras.tree.map_structure(np.array, _on_host(dataset[0])), None, None) for _ in range(2))
    return "" if are_equal(first, again) else "it is random"


def _on_host(item: Any) -> Any:
    return keras.tree.map_structure(lambda part: part.detach().cpu() if hasattr(part, "detach") else part, item)


def stand_in(data: Batch, model: Any) -> Source | None:
    """Return a first batch in place of refused data, with which the obstacles of the model can still be found.

    A generator would lose that batch, so it is replaced by zeros in the shapes of the model's inputs, without targets.
    """
    x = data.x
    with contextlib.suppress(Exception):  # the data has its own error already
        if are_arrays(x):
            element: Any = tuple(rows(sliceable(data._replace(weight=None)), 0, FIRST_SAMPLES))
        else:
            element = x[0] if isinstance(x, keras.utils.PyDataset) else None if iter(x) is x else next(iter(x))
        inputs, targets, _ = keras.utils.unpack_x_y_sample_weight(element)
        if inputs is not None:
            return Source(lambda _: (), Batch(inputs, targets, None).map(to_numpy), 1, False, is_readable=False)
    with contextlib.suppress(AttributeError, TypeError, ValueError):  # the model does not know all its input shapes
        inputs = keras.tree.map_structure(_zeros, model.inputs[0] if len(model.inputs) == 1 else model.input)
        return Source(lambda _: (), Batch(inputs, None, None), 1, False, is_readable=False)
    return None


def _zeros(tensor: Any) -> Any:
    return np.zeros((1, *tensor.shape[1:]), object if tensor.dtype == "string" else tensor.dtype)


def _batch_size(data: Batch, reading: Reading) -> int:
    by_steps = math.ceil(count_samples(data) / reading.steps) if reading.steps else _DEFAULT_BATCH_SIZE
    return reading.batch_size or by_steps


def _shuffles_arrays(reading: Reading) -> bool:
    """With shuffle="batch", Keras shuffles only within each batch, so the given order is one of its own."""
    return bool(reading.shuffle) and (reading.shuffle != "batch" or reading.is_inexact)


def _arrays(data: Batch, reading: Reading) -> Source:
    if data.y is None and not reading.is_inexact:  # Keras then ignores sample_weight, but an earlier release stored it
        data = data._replace(weight=None)
    count, batch_size, arrays = count_samples(data), _batch_size(data, reading), sliceable(data)

    def read(size: int) -> Iterator[Batch]:
        for start in range(0, count, size):
            yield from_arrays(rows(arrays, start, start + size))

    source = Source(read, next(read(FIRST_SAMPLES)), batch_size, _shuffles_arrays(reading))
    source.is_sized_by_steps = not reading.batch_size and batch_size != _DEFAULT_BATCH_SIZE
    source.parts = lambda: keras.tree.flatten(tuple(data))
    return source


def _stream(elements: Callable[[], Iterable[Any]], shuffle: bool) -> Source:
    batches = map(to_batch, elements())
    first = next(batches, None)
    if first is None:
        raise ValueError("the dataset is empty")
    checked = joined([first, *itertools.islice(batches, (FIRST_SAMPLES - 1) // first.size)])
    return Source(lambda _: of_one_shape(map(to_batch, elements())), checked, first.size, shuffle, is_stream=True)


def _py_dataset(dataset: Any) -> Iterator[Any]:
    dataset.on_epoch_begin()
    for index in range(dataset.num_batches):
        yield dataset[index]
    dataset.on_epoch_end()


def survey(source: Source, convert: Callable[[Batch], Batch]) -> None:
    """Raise the obstacles that only a pass over the data shows, as far as some seconds suffice. Nothing is written."""
    deadline = time.monotonic() + _SURVEY_SECONDS
    for batch in source.read(_SURVEYED_ROWS):
        convert(batch)
        if time.monotonic() > deadline:
            return
