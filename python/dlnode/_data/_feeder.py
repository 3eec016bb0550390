"""Reads the fed data of a run in the order in which the nodes consume it, and writes it to the run's feed.

It works one batch at a time, between the calls of the callbacks and on their thread. So no code of the user runs beside
other code of the user, and Ctrl-C interrupts any of it.
"""

import itertools
import math
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any, NamedTuple, Protocol

import numpy as np

from dlnode._data import _blocks
from dlnode._data._blocks import Layout, Position, Writer
from dlnode._data._encoding import Flags, Tensors, hash_of
from dlnode._data._waits import Reminder
from dlnode._json import Json
from dlnode._messages import say
from dlnode._refusals import TranslationError, require
from dlnode._run._workspace import Run, replace_file

_LEAD_STEPS = 100  # by which the feed may be ahead of the callbacks for batches
_SHORTEST_ROUND, _RAMP_STEPS = 4, 16  # as in docs/reference/feed.md
_HASHING_THREADS = 4  # they outpace the one that reads and writes


class Batch(NamedTuple):
    """The columns of a batch, as a front end gives them."""

    arrays: dict[str, Any]  # by their names in the job
    program: bytes = b""  # with its step, if the job lacks that


class Batches(Protocol):
    """The training or the validation data."""

    def epoch(self) -> Iterator[Batch | Tensors]:
        """Yield the batches of the next epoch. A TranslationError says what is wrong with one."""

    def skip_epoch(self) -> None:
        """Pass over an epoch without reading it."""

    def abandon_epoch(self) -> None:
        """End the running epoch early."""


@dataclass
class Feed:
    """What a front end feeds to a run."""

    training: Batches | None  # None if the job reads stored data
    validation: Batches | None
    epochs: int
    validates: Callable[[int], bool]  # whether an epoch has a validation
    rates: Callable[[Position], Iterator[float]]  # of the steps from a position to the end of its epoch
    columns: list[list[str]]  # the names of the arrays in each column
    example: dict[str, Any]  # the arrays of any batch
    allows_nonfinite: bool
    microbatch: int  # the samples in a unit of work
    state_bytes: int  # that a checkpoint writes
    pooled: int = 1  # the most batches of an update, which cannot begin before it has all of them
    local_steps: int = 1  # if there are several, an update is a round, and has up to so many times as many

    def update_batches(self, step: int) -> int:
        """Return the batches of the update that begins with a step, unless its epoch ends first."""
        return self.pooled * min(self.local_steps, max(_SHORTEST_ROUND, step // self.pooled // _RAMP_STEPS))


class Feeder:
    """Epochs count from 1, as in the job."""

    def __init__(self, feed: Feed, run: Run) -> None:
        self.feed, self.run = feed, run
        self.training, self.validation = feed.training, feed.validation
        widths = [column.shape[1] for column in self._columns(feed.example)]
        self.layout = Layout(widths, bool(self.training), bool(self.validation))
        self.writer: Writer | None = None  # until `open`
        self.position = Position()  # up to which the sources were read by an earlier process
        self.saved_steps = 0  # of the checkpoint from which this process has resumed
        self.items: Iterator[bool] = iter(())

        # The follower of the run sets these.
        self.open_epoch = 0  # the latest epoch that may be read
        self.last_step: int | None = None  # the number of steps that may be written, if it is limited
        self.note_batch: Callable[[str, bytes], None] = lambda source, digest: None  # for each one that is read
        self.needed_batch = math.inf  # the first one that stays in the feed, even if a checkpoint covers it

        self.error: Exception | None = None  # with which a source has failed
        self.is_exhausted = False  # whether the training data has ended for good
        self.samples, self.seconds = 0, 0.0  # that were read, and the time for that
        self.programs: set[bytes] = set()  # the hashes of those that the batches have brought
        self.tracing_seconds = 0.0  # for the batches that were the first to bring one; `seconds` leaves them out
        self.has_been_full = False  # whether it has waited for a checkpoint
        self._reminder = Reminder()
        self._hashing: ThreadPoolExecutor | None = None  # while the feed is open
        self._first_batch = run.path / "first-batch"  # it has the hash of the values in that batch

    def open(self) -> None:
        """Continue the feed of the run."""
        self.writer = Writer(self.run.path, self.layout, max(_blocks.LEAST_SAVE_BYTES, 2 * self.feed.state_bytes))
        self.position, self.saved_steps = self.writer.position, self.writer.saved_steps
        self.items = self._write_all(self.writer)
        self._reminder.start()
        self._hashing = ThreadPoolExecutor(_HASHING_THREADS)

    def close(self) -> None:
        self._reminder.close()
        hashing, self._hashing = self._hashing, None
        if hashing:
            hashing.shutdown()
        if self.writer:
            self.writer.close()

    @property
    def written(self) -> Position:
        return self.writer.position if self.writer else self.position

    @property
    def has_lacked_space(self) -> bool:
        return bool(self.writer and self.writer.disk.has_been_full)

    @property
    def _unpooled(self) -> int:
        """The number of written batches whose update or evaluation still lacks others."""
        at = self.written
        if at.is_validating or self.feed.local_steps == 1:
            return at.in_epoch % self.feed.pooled
        first = at.steps - at.in_epoch
        while (end := first + self.feed.update_batches(first)) <= at.steps:
            first = end
        return at.steps - first

    def advance(self) -> bool:
        """Read the next batch, if that is allowed now. Report whether it was."""
        assert self.writer, "the feed is open"
        began, programs = time.monotonic(), len(self.programs)
        is_full = self.writer.is_full(self.needed_batch) and not self._unpooled
        self.has_been_full |= is_full
        has_read = not is_full and next(self.items, False)
        if len(self.programs) > programs:
            self.tracing_seconds += time.monotonic() - began
        elif has_read:
            self.seconds += time.monotonic() - began
        else:
            self.writer.seal()
        return has_read

    def allow_steps_after(self, shown: int) -> None:
        """Keep the feed close to the batches that callbacks have seen, so that little is read after their stop."""
        lead = max(_LEAD_STEPS, 2 * self.feed.pooled * self.feed.local_steps)
        self.last_step = max(self.last_step or 0, shown + lead)

    def has_run_dry(self, steps: int, epochs: int) -> bool:
        """Report whether the data has ended or failed, and so many steps and whole epochs are all that it had."""
        if not (self.error or self.is_exhausted):
            return False
        trainable = self.written.steps - (0 if self.written.is_validating else self._unpooled)
        return steps >= trainable and epochs >= self.written.epoch - 1

    def skip(self, epochs: int) -> None:
        """Bring the sources past the epochs of a run that an earlier process has finished."""
        self.position = Position(batches=1, epoch=epochs + 1, is_validating=not self.training)
        for _ in self._catch_up():
            pass

    # Resuming

    def _phases(self) -> Iterator[tuple[int, bool, Batches]]:
        """Yield each epoch with each of its fed sources, and whether that is the one for validation."""
        for epoch in range(1, self.feed.epochs + 1):
            if self.training:
                yield epoch, False, self.training
            if self.validation:
                yield epoch, True, self.validation

    def _catch_up(self) -> Iterator[bool]:
        """Bring the sources to the epoch of the position. They are read only if they repeat the run's first batch."""
        at, is_repeating = self.position, None
        for epoch, validates, reader in self._phases():
            if (epoch, validates) >= (at.epoch, at.is_validating):
                return
            if validates and not self.feed.validates(epoch):
                continue
            if is_repeating is False:
                reader.skip_epoch()
                continue
            for batch in self._read(reader, validates):
                if is_repeating is None and not (is_repeating := self._is_first_batch(batch)):
                    reader.abandon_epoch()
                    break
                yield True

    def _is_first_batch(self, batch: Tensors) -> bool:
        """Compare a batch with the one with which the run began, and say what follows from that."""
        is_same = self._first_batch.exists() and self._first_batch.read_text(encoding="utf-8") == batch.digest.hex()
        if is_same:
            say("the data begins as it did in this run, so it is read again up to where the run was")
        else:
            say("the data begins with another batch than it did in this run, so its earlier epochs are not read again")
        return is_same

    # Writing

    def _write_all(self, writer: Writer) -> Iterator[bool]:
        """Yield True after each batch that was read, and False while the next one has to wait."""
        try:
            yield from self._catch_up()
            start = self.position
            for epoch, validates, reader in self._phases():
                if (epoch, validates) < (start.epoch, start.is_validating):
                    continue
                while epoch > self.open_epoch:
                    yield False
                yield from self._write_phase(writer, epoch, validates, reader)
                if self.is_exhausted:
                    return
        except _SourceError as failure:
            self.error = failure.error

    def _write_phase(self, writer: Writer, epoch: int, validates: bool, reader: Batches) -> Iterator[bool]:
        """Write the training or the validation batches of an epoch, apart from those that the feed has already."""
        kind = Flags.VALIDATES if validates else Flags.HAS_RATE
        if validates and not self.feed.validates(epoch):
            writer.append(Tensors([], 0).divided(1), kind | Flags.IS_LAST)
            return
        skipped = writer.position.in_epoch
        rates = itertools.repeat(0.0) if validates else self.feed.rates(writer.position)

        def write(batch: Tensors, flags: int = 0) -> None:
            if writer.position.batches == 0 or validates and not self.training and not self._first_batch.exists():
                replace_file(self._first_batch, batch.digest.hex())
            if not 0 <= (rate := next(rates)) < math.inf:
                step = writer.position.steps
                raise ValueError(f"the learning rate of step {step} is {rate} (want a finite number of at least 0)")
            writer.append(batch, kind | flags, rate)

        held = None  # only the next batch shows whether this one is the last
        try:
            for index, batch in enumerate(self._read(reader, validates)):
                if held and index > skipped:
                    while not validates and self.last_step is not None and writer.position.steps >= self.last_step:
                        yield False
                    write(held)
                held = batch
                yield True
        except _SourceError:
            if held and index >= skipped:
                write(held)
            raise
        if held:
            write(held, Flags.IS_LAST)
        elif validates:
            raise _SourceError(ValueError(f"validation_data has no batches left in epoch {epoch}"))
        else:
            self.is_exhausted = True

    # Reading

    def _read(self, reader: Batches, validates: bool) -> Iterator[Tensors]:
        """Yield the batches of a source's next epoch."""
        name = "validation_data" if validates else "x"
        try:
            for batch in self._reminder.watching(name, reader.epoch()):
                tensors = self._convert(batch, validates)
                self.note_batch(name, hash_of([tensors.part_hashes]))
                yield tensors
        except TranslationError as error:
            raise _SourceError(ValueError(f"a later batch of {name}: {error.parts[0]}")) from None
        except Exception as error:
            raise _SourceError(error) from None

    def _convert(self, batch: Batch | Tensors, validates: bool) -> Tensors:
        if isinstance(batch, Batch):
            columns = self._columns(batch.arrays)
            require(len(set(map(len, columns))) == 1, "its arrays have different numbers of samples")
            batch = Tensors(columns, len(columns[0]), batch.program)
        self.samples += 0 if validates else batch.samples
        if batch.program:
            self.programs.add(hash_of([batch.program]))
        return batch.divided(self.feed.microbatch, self._hashing.map if self._hashing else map)

    def _columns(self, arrays: Json) -> list[Any]:
        parts = ([_column(arrays[name], self.feed.allows_nonfinite) for name in names] for names in self.feed.columns)
        return [some[0] if len(some) == 1 else np.concatenate(some, axis=1, dtype="float32") for some in parts]


class _SourceError(Exception):
    """Separates an error of the user's data from one of the feed, such as a full disk."""

    def __init__(self, error: Exception) -> None:
        super().__init__(error)
        self.error = error


def _column(array: Any, allows_nonfinite: bool) -> Any:
    """Return an array as a matrix with one of the two types of a feed. It is a copy: a source may reuse its arrays."""
    column = np.array(array.reshape(len(array), -1), "uint8" if array.dtype == np.uint8 else "<f4", order="C")
    if not allows_nonfinite and column.dtype != np.uint8 and not np.isfinite(column).all():
        sample = np.flatnonzero(~np.isfinite(column).all(axis=1))[0]
        raise TranslationError(f"its sample {sample} has a value that is not finite")
    return column
