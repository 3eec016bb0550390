"""Writes a source of data to a directory of .npy files, without holding it in memory."""

import contextlib
import hashlib
import itertools
import math
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol

import numpy as np

from dlnode._messages import say
from dlnode._refusals import require

Arrays = dict[str, Any]  # the job's inputs, targets and weights for some samples

_REPORT_SECONDS = 10
_KEY = np.dtype("S16")  # the hash of a sample

_CHANGING = "each pass gives other samples"
_WHOLE_BATCHES = "it shuffles whole batches, whose samples a traced step may couple"


class Unstorable(Exception):
    """The passes over a source show that it has to be fed. The text says why."""


def _require_storable(condition: object, reason: str) -> None:
    if not condition:
        raise Unstorable(reason)


class Source(Protocol):
    """What a front end knows of the batches that it stores."""

    batch_size: int
    shuffle: bool  # whether any order of the samples may occur
    is_stream: bool  # whether each pass may give other samples, or another order
    may_mix: bool  # whether a stream is shuffled by sample even if it could not give such an order
    keeps_batches: bool  # whether, even then, one that shuffles whole batches is not stored
    notes: list[str]  # on how its batches are changed; storing may add to them


@dataclass
class Stored:
    samples: int
    batch_size: int
    shuffle: bool
    in_a_pass: int  # fewer than `samples` if each pass drops other ones

    @property
    def has_short_batch(self) -> bool:
        return self.samples > self.batch_size and self.samples % self.batch_size > 0


class _Column:
    """An .npy file that grows by rows."""

    def __init__(self, path: Path, like: Any) -> None:
        self.path = path
        self.shape, self.dtype = like.shape[1:], like.dtype
        self.row_bytes = math.prod(self.shape) * self.dtype.itemsize
        self.file = path.open("w+b")
        self._write_header(rows=0)
        self.header_bytes = self.file.tell()  # NumPy leaves room for any number of rows

    def _write_header(self, rows: int) -> None:
        header = {"descr": self.dtype.str, "fortran_order": False, "shape": (int(rows), *self.shape)}
        np.lib.format.write_array_header_1_0(self.file, header)

    def append(self, rows: Any) -> None:
        require(rows.dtype != object, "strings need a layer such as TextVectorization or StringLookup")
        require(rows.shape[1:] == self.shape, f"all samples must have one shape, not {self.shape} and {rows.shape[1:]}")
        _require_storable(rows.dtype == self.dtype, f"its batches have the types {self.dtype} and {rows.dtype}")
        self.file.write(np.ascontiguousarray(rows).data)

    def reorder(self, order: Any) -> None:
        with self.file as old:
            self.file = self.path.with_suffix(".sorted").open("w+b")
            self.file.seek(self.header_bytes)
            for row in order:
                old.seek(self.header_bytes + int(row) * self.row_bytes)
                self.file.write(old.read(self.row_bytes))

    def finish(self, rows: int) -> None:
        """Keep the first rows, and write the header."""
        with self.file:
            self.file.truncate(self.header_bytes + rows * self.row_bytes)
            self.file.seek(0)
            self._write_header(rows)
        Path(self.file.name).replace(self.path)


class _Table:
    """Columns in a directory."""

    def __init__(self, directory: Path) -> None:
        directory.mkdir(mode=0o700, parents=True)
        self.directory = directory
        self.columns: dict[str, _Column] = {}
        self.rows = 0

    def append(self, arrays: Arrays) -> None:
        self.rows += _length(arrays)
        for name, rows in arrays.items():
            if name not in self.columns:
                self.columns[name] = _Column(self.directory / f"{name}.npy", rows)
            self.columns[name].append(rows)

    def close(self) -> None:
        for column in self.columns.values():
            column.file.close()


def store(directory: Path, source: Source, read: Callable[[], Iterable[Arrays]], batches: int | None = None) -> Stored:
    """Write the samples that a call of `read` gives, or only so many batches of them."""
    with contextlib.closing(_Table(directory)) as table:
        if source.is_stream:
            stored = _store_stream(table, lambda: _reporting(read(), directory.name), source)
        else:
            for arrays in _reporting(read(), directory.name):
                table.append(arrays)
            stored = Stored(table.rows, source.batch_size, source.shuffle, table.rows)
        if stored.in_a_pass < stored.samples:
            source.notes.append(
                f"a pass over the dataset has {stored.in_a_pass} of {stored.samples} samples, "
                "but each epoch of dlnode has all"
            )
        if batches:
            stored.samples = min(stored.samples, batches * stored.batch_size)
        for column in table.columns.values():
            column.finish(stored.samples)
    return stored


def store_batch(directory: Path, arrays: Arrays) -> None:
    """Write the arrays of one batch."""
    directory.mkdir(exist_ok=True)
    for name, array in arrays.items():
        require(array.dtype != object, "strings need a layer such as TextVectorization or StringLookup")
        np.save(directory / f"{name}.npy", np.ascontiguousarray(array))


def _store_stream(table: _Table, read: Callable[[], Iterable[Arrays]], source: Source) -> Stored:
    """Write one pass. A second one shows whether the stream shuffles its samples, or changes them."""
    batches = []
    for arrays in read():
        table.append(arrays)
        batches.append(_keys(arrays))
        _require_storable(not (source.keeps_batches and source.shuffle and len(batches) > 1), _WHOLE_BATCHES)
    sizes = [len(batch) for batch in batches]
    size = max(sizes)
    keys = first = np.concatenate(batches)

    # A stream that shuffles, and drops its short last batch, lacks a few other samples in each pass.
    most_dropped = size - 1 if source.may_mix and min(sizes) == size and len(sizes) >= 4 else 0
    is_reordered = False
    for attempt in itertools.count():
        known, seen = np.sort(keys), []
        for arrays in read():
            seen.append(_keys(arrays))
            is_new = known[np.searchsorted(known, seen[-1]) % len(known)] != seen[-1]
            if is_new.any():
                table.append({name: rows[is_new] for name, rows in arrays.items()})
                keys = np.concatenate([keys, seen[-1][is_new]])
                _require_storable(len(keys) - len(first) <= most_dropped, _CHANGING)
        _require_storable(sum(map(len, seen)) == len(first), _CHANGING)
        moved = np.count_nonzero(np.concatenate(seen) != first)
        is_reordered |= bool(moved)
        if len(keys) == len(first) or len(keys) == len(known) and attempt > 2:
            break
        _require_storable(moved > len(keys) - len(first), _CHANGING)

    if source.keeps_batches and is_reordered:
        _require_storable(len(batches) == 1 or _sets(seen) != _sets(batches), _WHOLE_BATCHES)
    _require_storable(not is_reordered or source.shuffle or source.may_mix, "each pass has another order")
    if is_reordered or source.shuffle and not source.may_mix:
        order = np.argsort(keys)  # the files, and with them the model, must not depend on the order of this pass
        for column in table.columns.values():
            column.reorder(order)
    shuffle = source.shuffle or is_reordered
    full = sorted(sizes)[1:] if shuffle else sizes[:-1]
    _require_storable(set(full) <= {size}, "its batches have several sizes")
    return Stored(table.rows, size, shuffle, len(first))


def _sets(batches: list[Any]) -> set[bytes]:
    """Return which samples share a batch, given their keys."""
    return {np.sort(keys).tobytes() for keys in batches}


def _keys(arrays: Arrays) -> Any:
    samples = (b"".join(part.tobytes() for part in parts) for parts in zip(*arrays.values()))
    return np.array([hashlib.blake2b(sample, digest_size=_KEY.itemsize).digest() for sample in samples], _KEY)


def _length(arrays: Arrays) -> int:
    return len(next(iter(arrays.values())))


def _reporting(batches: Iterable[Arrays], name: str) -> Iterator[Arrays]:
    """Say what a long pass is doing."""
    samples, reported = 0, time.monotonic()
    for arrays in batches:
        yield arrays
        samples += _length(arrays)
        if time.monotonic() - reported > _REPORT_SECONDS:
            say(f"reading the {name} data: {samples:,} samples in this pass")
            reported = time.monotonic()
