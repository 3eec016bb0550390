"""Reads the fed data of a run in the order in which the nodes consume it, and writes it to the run's feed.

It works one batch at a time, between the calls of the callbacks and on their thread. So no code of the user runs beside
other code of the user, and Ctrl-C interrupts any of it.
"""

import collections
import itertools
import math
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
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

_ENDED_UNANNOUNCED = (
    "{} has ended within epoch {}, after {} batches. It shares state with the model or with the callbacks, so dlnode "
    "must know its last batch in advance. Pass {} with a number of batches that it has in each epoch"
)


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

    @property
    def is_last(self) -> bool | None:
        """Whether the latest batch ends its epoch, or None if only reading further would show that."""

    def keep_last(self, count: int, steps: int) -> None:
        """Note that a run has done so many steps, and has used all batches but the last `count` ones."""

    def continue_run(self, run: Path, steps: int, in_epoch: int) -> bool:
        """Report whether the source is still where an interrupted run has left it, and so need not catch up.

        The run's feed has so many training batches, and `in_epoch` batches of this source's next epoch.
        """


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


@dataclass
class _Phase:
    """The training or the validation of an epoch, while it is written."""

    epoch: int
    validates: bool
    rates: Iterator[float]
    held: Tensors | None = None  # it is not written yet, since only the next batch may show whether it is the last
    is_last: bool | None = None  # what the source has said of that batch
    has_ended: bool = False  # whether a batch was written as the last one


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
        self.may_read: Callable[[], bool] | None = None  # if it is set, it allows each further training batch

        self.error: Exception | None = None  # with which a source has failed
        self.is_exhausted = False  # whether the training data has ended for good
        self.samples, self.seconds = 0, 0.0  # that were read, and the time for that
        self.programs: set[bytes] = set()  # the hashes of those that the batches have brought
        self.tracing_seconds = 0.0  # for the batches that were the first to bring one; `seconds` leaves them out
        self.has_been_full = False  # whether it has waited for a checkpoint
        self._phase: _Phase | None = None
        self._unended: tuple[int, Iterator[Tensors]] | None = None  # an epoch, and the empty rest of its training
        self._is_continued = False  # whether the sources need not catch up
        self._read_steps = 0  # the number of the step after the latest training batch that was read
        self._validations: collections.Counter[int] = collections.Counter()  # the batches that were read, by epoch
        self._reminder = Reminder()
        self._hashing: ThreadPoolExecutor | None = None  # while the feed is open
        self._first_batch = run.path / "first-batch"  # it has the hash of the values in that batch

    def open(self) -> None:
        """Continue the feed of the run."""
        state_bytes = self.feed.state_bytes
        self.writer = Writer(self.run.path, self.layout, max(_blocks.LEAST_SAVE_BYTES, 2 * state_bytes), state_bytes)
        self.position, self.saved_steps = self.writer.position, self.writer.saved_steps
        at = self.position
        for validates, reader in (False, self.training), (True, self.validation):
            in_epoch = at.in_epoch if at.is_validating == validates else 0
            self._is_continued |= bool(reader and reader.continue_run(self.run.path, at.steps, in_epoch))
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

    @property
    def trainable_steps(self) -> int:
        """The number of steps for which the feed has all batches."""
        return self.written.steps - (0 if self.written.is_validating else self._unpooled)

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
        return steps >= self.trainable_steps and epochs >= self.written.epoch - 1

    def write_held(self, may_guess: bool) -> None:
        """Give the nodes all batches that were read. With `may_guess`, a source of unknown length has to continue."""
        if self._phase and (may_guess or self._phase.is_last is not None):
            self._write_held(self._phase, bool(self._phase.is_last))
        if self.writer:
            self.writer.seal()

    def end_training(self, epoch: int) -> None:
        """Let a source that is read in step end an epoch, and call its hook for that."""
        if not self._unended or self._unended[0] > epoch:
            return
        (_, rest), self._unended = self._unended, None
        try:
            next(rest, None)
        except _SourceError as failure:
            raise failure.error from None

    def note_used(self, steps: int, epochs: int) -> None:
        """Tell the sources how many steps and whole epochs have surely been done. They keep their later batches."""
        if self.training:
            self.training.keep_last(self._read_steps - steps, steps)
        if self.validation:
            self._validations = collections.Counter({e: n for e, n in self._validations.items() if e > epochs})
            self.validation.keep_last(self._validations.total(), steps)

    def skip(self, epochs: int, steps: int) -> None:
        """Bring the sources past the epochs of a run that an earlier process has finished after so many steps."""
        self.position = Position(batches=1, epoch=epochs + 1, is_validating=not self.training)
        self.saved_steps = steps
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
        at, is_repeating = self.position, False if self._is_continued else None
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
                self._read_steps += not validates
                self.note_used(self.saved_steps, epoch)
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
        if validates and not self.feed.validates(epoch):
            writer.append(Tensors([], 0).divided(1), Flags.VALIDATES | Flags.IS_LAST)
            return
        skipped = writer.position.in_epoch
        first_step = writer.position.steps - skipped
        rates = itertools.repeat(0.0) if validates else self.feed.rates(writer.position)
        phase = self._phase = _Phase(epoch, validates, rates)
        batches, latest = self._read(reader, validates), None
        try:
            if not validates and not skipped:
                yield from self._awaiting_turn()
            for index, latest in enumerate(batches):
                if validates:
                    self._validations[epoch] += 1
                else:
                    self._read_steps = first_step + index + 1
                while phase.held and not validates and self._is_far_ahead():
                    yield False
                self._write_held(phase, is_last=False)
                phase.held, phase.is_last = latest if index >= skipped else None, reader.is_last
                yield True
                if validates or not self.may_read or phase.is_last is None or index + 1 < skipped:
                    continue
                self._write_held(phase, phase.is_last)
                if phase.has_ended:
                    self._unended = epoch, batches
                    return
                yield from self._awaiting_turn()
        except _SourceError:
            self._write_held(phase, is_last=False)
            raise
        self._end_phase(phase, latest, has_new_batches=writer.position.in_epoch > skipped)

    def _awaiting_turn(self) -> Iterator[bool]:
        while self.may_read and not self.may_read():
            yield False

    def _is_far_ahead(self) -> bool:
        return self.last_step is not None and self.written.steps >= self.last_step

    def _end_phase(self, phase: _Phase, latest: Tensors | None, has_new_batches: bool) -> None:
        """`latest` is the last batch that the source had."""
        if phase.has_ended:
            return
        if has_new_batches and not phase.held:
            name, remedy = ("validation_data", "validation_steps") if phase.validates else ("x", "steps_per_epoch")
            raise _SourceError(ValueError(_ENDED_UNANNOUNCED.format(name, phase.epoch, self.written.in_epoch, remedy)))
        if latest:
            phase.held = latest
            self._write_held(phase, is_last=True)
        elif phase.validates:
            raise _SourceError(ValueError(f"validation_data has no batches left in epoch {phase.epoch}"))
        else:
            self.is_exhausted = True

    def _write_held(self, phase: _Phase, is_last: bool) -> None:
        assert self.writer, "the feed is open"
        batch, phase.held, at = phase.held, None, self.writer.position
        if not batch:
            return
        if at.batches == 0 or phase.validates and not self.training and not self._first_batch.exists():
            replace_file(self._first_batch, batch.digest.hex())
        if not 0 <= (rate := next(phase.rates)) < math.inf:
            raise ValueError(f"the learning rate of step {at.steps} is {rate} (want a finite number of at least 0)")
        kind = Flags.VALIDATES if phase.validates else Flags.HAS_RATE
        self.writer.append(batch, kind | (Flags.IS_LAST if is_last else 0), rate)
        phase.has_ended = is_last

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
