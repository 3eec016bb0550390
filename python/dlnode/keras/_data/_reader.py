"""Reads data epoch by epoch with Keras' own iterator, so that workers and epoch hooks run as in `model.fit`."""

import itertools
import math
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import keras
import numpy as np

from dlnode._refusals import TranslationError
from dlnode.keras import _private
from dlnode.keras._data import _tf_data
from dlnode.keras._data._backlog import Backlog, copied
from dlnode.keras._data._batches import Batch, count_samples, from_arrays, with_rows
from dlnode.keras._objects import overrides


def has_epoch_hooks(dataset: Any) -> bool:
    return any(overrides(dataset, keras.utils.PyDataset, hook) for hook in ("on_epoch_begin", "on_epoch_end"))


def _first_copied(elements: Iterator[Any], count: int) -> Iterator[Any]:
    """Yield all elements, and the first ones as copies. Those are read early, and a source may reuse its arrays."""
    for index, element in enumerate(elements):
        yield copied(element) if index < count else element


class ArrayBatches(keras.utils.PyDataset):
    """The batches of some arrays. It copies no array, so it follows a callback that changes one."""

    def __init__(self, data: Batch, batch_size: int, shuffle: bool) -> None:
        super().__init__()
        self.data, self.batch_size, self.shuffle = data.map(indexable), batch_size, shuffle
        self.order = np.arange(count_samples(data))
        self.random = np.random.default_rng(_private.seed())

    def __len__(self) -> int:
        return math.ceil(len(self.order) / self.batch_size)

    def __getitem__(self, index: int) -> Any:
        if self.shuffle and index == 0:  # a pass may span several epochs
            self.random.shuffle(self.order)
        chosen = self.order[index * self.batch_size : (index + 1) * self.batch_size]
        batch = from_arrays(self.data.map(lambda array: _take(array, chosen)))
        return keras.utils.pack_x_y_sample_weight(*batch)


def indexable(array: Any) -> Any:
    array = with_rows(array)
    is_tensor = keras.ops.is_tensor(array) or type(array).__module__.startswith(("tensorflow", "jax"))
    return np.asarray(array.detach().cpu() if hasattr(array, "detach") else array) if is_tensor else array


def _take(array: Any, chosen: Any) -> Any:
    if type(array).__module__.startswith("h5py"):  # it takes only ascending indices
        return array[np.sort(chosen)][np.argsort(np.argsort(chosen))]
    return getattr(array, "iloc", array)[chosen]


class Reader:
    """The elements of a dataset, a generator or anything else that Keras iterates over."""

    def __init__(self, x: Any, steps: int | None, shuffle: bool, is_validation: bool) -> None:
        self.x, self.is_validation = x, is_validation
        self.unread: Iterator[Any] | None = None  # all elements of an iterator, until its first epoch begins
        self.is_iterator = isinstance(x, Iterator) and not isinstance(x, keras.utils.PyDataset)
        self.is_last: bool | None = None  # whether the latest element ends its epoch, if that is known
        self.backlog = Backlog(x) if self.is_iterator else None
        self.run: Path | None = None  # the latest one that was fed from here
        self.used_steps = 0  # that it has surely trained
        if self.backlog:  # Keras takes only generators
            x = self.backlog.elements()
        self.is_indexed = isinstance(x, keras.utils.PyDataset)
        shuffle = shuffle and self.is_indexed and x.num_batches is not None  # Keras ignores it otherwise
        try:
            self.iterator = _private.EpochIterator(x, steps_per_epoch=steps, shuffle=shuffle)
        except ValueError as error:
            if not str(error).startswith("Unrecognized data type"):
                raise
            wanted = "arrays, a generator, a tf.data.Dataset, a PyDataset or a DataLoader"
            raise TranslationError(f"a {type(x).__name__} is not supported (want {wanted})") from None

    @property
    def steps(self) -> int | None:
        """The number of batches in an epoch, if it is known."""
        steps: int | None = self.iterator.num_batches
        return steps

    def probe(self, count: int, may_change: bool, is_building: bool) -> list[Any]:
        """Return the first elements, and prepare the first epoch. It calls no epoch hook that Keras would not call.

        They are trained on later, unless the data can give them again and may have changed by then.
        """
        x = self.x
        is_plain = self.is_indexed and not (has_epoch_hooks(x) or x.workers > 1 or x.use_multiprocessing or may_change)
        if self.is_indexed and not (is_plain and x.num_batches is None):
            probed = self._probe_by_index(count if is_plain else 2, is_building)
        else:
            _private.seed_first_epoch(self.iterator)
            elements = _private.iterate(self.iterator)
            probed = list(itertools.islice(_first_copied(elements, count), count))
            is_repeatable = hasattr(x, "cardinality") and not _tf_data.runs_python(x)
            if not (may_change and is_repeatable):
                self.unread = itertools.chain(probed, elements)
                _private.continue_with(self.iterator, self.unread)
        if not self.is_validation:
            self.iterator.reset()
        return probed

    def _probe_by_index(self, count: int, is_building: bool) -> list[Any]:
        indices = range(min(count, self.x.num_batches or (count if self.x.num_batches is None else 0)))
        if not is_building:
            try:
                return [self.x[index] for index in indices]
            except Exception:  # it may have no batches before its first epoch begins; any other error recurs
                if not overrides(self.x, keras.utils.PyDataset, "on_epoch_begin"):
                    raise
        self.x.on_epoch_begin()
        return [self.x[index] for index in indices]

    def epoch(self) -> Iterator[Any]:
        """Yield the elements of the next epoch."""
        self.unread = None
        is_continued = self.is_iterator and self.iterator.steps_per_epoch  # a reset would repeat its first elements
        if self.is_validation and not is_continued:
            self.iterator.reset()
        for count, (*_, elements) in enumerate(self.iterator, 1):
            self.is_last = count == self.steps or _private.has_ended_pass(self.iterator) if self.steps else None
            if self.backlog:
                self.backlog.give()
            yield elements[0]

    def continue_run(self, run: Path, steps: int, in_epoch: int) -> bool:
        """Report whether this is the iterator that an earlier fit has left when it interrupted a run.

        Its next epoch then continues the run's feed, which has so many steps. That epoch begins with a stand-in for
        each of the `in_epoch` batches that the feed has of it.
        """
        self.run, backlog = run, self.backlog
        if not backlog or not self.unread or backlog.left.run != run:
            return False
        stand_ins = [backlog.taken[0]] * in_epoch
        known = backlog.left.given if self.is_validation else max(0, steps - backlog.left.first_step)
        for _ in itertools.islice(self.unread, known):
            backlog.give()
        backlog.keep_last(0)
        backlog.given = -in_epoch
        _private.continue_with(self.iterator, itertools.chain(stand_ins, self.unread))
        return True

    def skip_epoch(self) -> None:
        """Call the hooks of an epoch without reading it."""
        if self.is_indexed:
            self.x.on_epoch_begin()
            self.x.on_epoch_end()
        _private.count_epoch(self.iterator)

    def abandon_epoch(self) -> None:
        """End the running epoch early, with its hook."""
        self.iterator.reset()

    def close(self) -> None:
        """End the workers, if an epoch is still running. Keep the unused elements of an iterator."""
        if self.backlog:
            self.backlog.leave(self.run, self.used_steps)
        _private.stop_workers(self.iterator)
