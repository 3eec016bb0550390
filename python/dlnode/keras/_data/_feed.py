"""Gives the feeder of a run the batches of Keras' data, and the learning rates of Keras' optimizer."""

import itertools
import math
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

import numpy as np

from dlnode._data._blocks import Position
from dlnode._data._encoding import Tensors
from dlnode._data._feeder import Batch, Feed
from dlnode._refusals import TranslationError, warn
from dlnode._run import _job_file
from dlnode._run._workspace import Run
from dlnode.keras import _optimizer, _schedules
from dlnode.keras._converted import Converted
from dlnode.keras._data._batches import to_batch
from dlnode.keras._data._differences import EMPTY_EPOCHS
from dlnode.keras._data._reader import Reader
from dlnode.keras._data._source import Source

_SCHEDULED_STEPS = 1000  # whose learning rates are computed at once

# Returns the block in which a source runs. It is told whether that is the one for validation.
type Lending = Callable[[bool], AbstractContextManager[None]]

_END = object()


def feed_of(t: Converted, run: Run, lending: Lending) -> Feed:
    job = _job_file.read(run.path / "job.yaml")
    largest = int(job["feed"]["largest_batch"])

    def batches(source: Source | None, is_training: bool) -> _Batches | None:
        return _Batches(t, source.fed.reader, is_training, largest, lending) if source and source.fed else None

    variables = [*t.model.optimizer.variables, *t.model.trainable_weights]
    return Feed(
        training=batches(t.training, is_training=True),
        validation=batches(t.validation, is_training=False),
        epochs=len(t.epochs.numbers),
        validates=lambda epoch: t.epochs.validates(t.epochs.numbers[epoch - 1]),
        rates=_Rates(t, run.optimizer_step).after,
        columns=t.column_names(),
        example=t.example_arrays(t.training.fed.example if t.training.fed else t.training.first),
        allows_nonfinite=t.ALLOWS_NONFINITE,
        microbatch=int(job["batch"].get("microbatch", job["batch"]["global"])),
        state_bytes=sum(4 * math.prod(variable.shape) for variable in variables),
        pooled=t.pooled_batches,
        local_steps=t.local_steps,
    )


class _Batches:
    def __init__(self, t: Converted, reader: Reader, is_training: bool, largest: int, lending: Lending) -> None:
        self.t, self.reader, self.is_training, self.largest = t, reader, is_training, largest
        self.lending = lambda: lending(not is_training)

    @property
    def is_last(self) -> bool | None:
        return self.reader.is_last

    def _elements(self) -> Iterator[Any]:
        elements = self.reader.epoch()
        while True:
            with self.lending():
                element = next(elements, _END)
            if element is _END:
                return
            yield element

    def epoch(self) -> Iterator[Batch | Tensors]:
        """Yield the batches of the next epoch. If that has none, yield those of the epoch after it."""
        for is_second in False, True:
            has_batches = False
            for element in self._elements():
                if is_second and not has_batches:
                    warn(EMPTY_EPOCHS)
                has_batches = True
                if batch := self._convert(element):
                    yield batch
                elif self.reader.backlog:
                    self.reader.backlog.forget_given()
            if has_batches:
                return

    def _convert(self, element: Any) -> Batch | Tensors | None:
        """Return an element of the data as the nodes take it, or None if it has no samples."""
        batch = to_batch(element)
        if (size := batch.size) > self.largest:
            remedy = "make the first batches as large as any"
            remedy += "" if self.t.pooling else ", or pass microbatch= with the size of the largest"
            raise TranslationError(f"it has {size} samples, but the run has room for {self.largest}; {remedy}")
        return self.t.for_feed(batch, self.is_training) if size else None

    def skip_epoch(self) -> None:
        with self.lending():
            self.reader.skip_epoch()

    def abandon_epoch(self) -> None:
        with self.lending():
            self.reader.abandon_epoch()

    def keep_last(self, count: int, steps: int) -> None:
        self.reader.used_steps = steps
        if self.reader.backlog:
            self.reader.backlog.keep_last(count)

    def continue_run(self, run: Path, steps: int, in_epoch: int) -> bool:
        return self.reader.continue_run(run, steps, in_epoch)


class _Rates:
    def __init__(self, t: Converted, first_step: int) -> None:
        self.t, self.first_step = t, first_step  # of the optimizer, at the start of the run
        self.chunk: tuple[int, Any] = -1, None  # the number of some scheduled steps, and their learning rates

    def after(self, at: Position) -> Iterator[float]:
        """Return the rates from a position to the end of its epoch."""
        optimizer = self.t.model.optimizer
        if _optimizer.has_schedule(optimizer):
            return map(self._scheduled, itertools.count(at.steps))
        rate = at.rate if at.in_epoch else _optimizer.current_rate(optimizer)
        if self.t.callbacks.plateau:  # the job lowers the first rate itself
            rate = at.rate or rate
        return itertools.repeat(float(rate or 0))

    def _scheduled(self, step: int) -> float:
        number, index = divmod(step, _SCHEDULED_STEPS)
        if number != self.chunk[0]:
            steps = self.first_step + number * _SCHEDULED_STEPS + np.arange(_SCHEDULED_STEPS)
            self.chunk = number, _schedules.scheduled_rates(self.t.model.optimizer, steps)
        return float(self.chunk[1][index])
