"""Writes the blocks of a run's feed, within a bound on the disk. docs/reference/feed.md has the format."""

import collections
import contextlib
import functools
import io
import os
import shutil
import sys
import time
import weakref
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from dlnode._data import _encoding
from dlnode._data._encoding import HASH_BYTES, HEADER, MAGIC, Flags, Tensors, hash_of
from dlnode._data._waits import Disk
from dlnode._json import Json
from dlnode._run import _checkpoints

# A block ends when it has so many bytes, or when the last one has ended so long ago.
_BLOCK_BYTES = 4 << 20
_BLOCK_SECONDS = 0.01

# A batch asks for a checkpoint once so many bytes or batches follow the last that did. The feed is full when it has
# several such batches that no checkpoint covers.
LEAST_SAVE_BYTES = 256 << 20
_SAVE_BATCHES = 2000
_MOST_SAVES = 3

# The checkpoint of a large state takes about 5 ns for each byte. As far as the disk has room, the next one is asked for
# only after a hundred times as long.
_LARGE_STATE_BYTES = 16 << 20
_REST_SECONDS_PER_BYTE = 100 * 5e-9

_RELEASE_SECONDS = 0.1  # between two looks at the checkpoints
_HASHED_PROGRAMS = 16  # whose hashes are kept, since most batches bring the program of an earlier one


@dataclass(frozen=True)
class Position:
    """A place between two batches of a feed."""

    batches: int = 0  # before it, of both kinds
    hash: bytes = bytes(HASH_BYTES)  # of those
    steps: int = 0  # the training batches among them
    epoch: int = 1  # of the next batch
    is_validating: bool = False  # whether that is a validation batch
    in_epoch: int = 0  # the batches of its kind and its epoch before it
    rate: float | None = None  # of the last training batch


@dataclass(frozen=True)
class Layout:
    widths: Sequence[int]  # the values of a sample in each column
    has_training: bool
    has_validation: bool

    def after(self, before: Position, flags: int, rate: float, digest: bytes) -> Position:
        """Return the position after the next batch."""
        validates = bool(flags & Flags.VALIDATES)
        steps, last_rate = (before.steps, before.rate) if validates else (before.steps + 1, rate)
        at = Position(before.batches + 1, digest, steps, before.epoch, validates, before.in_epoch + 1, last_rate)
        if not flags & Flags.IS_LAST:
            return at
        if self.has_validation and not validates:
            return replace(at, is_validating=True, in_epoch=0)
        return replace(at, epoch=at.epoch + 1, is_validating=not self.has_training, in_epoch=0)

    def position_of(self, meta: Json) -> Position:
        """Return the position of a checkpoint's state."""
        feed, history = meta.get("feed", {}), meta["history"] or []
        is_evaluating = meta["next"] == "evaluate"
        at = Position(feed.get("batches", 0), steps=meta["step"], epoch=len(history) + 1, rate=feed.get("rate"))
        at = replace(at, hash=bytes.fromhex(feed.get("hash", at.hash.hex())))
        if is_evaluating and self.has_validation:
            return replace(at, epoch=len(history), is_validating=True, in_epoch=feed.get("validation_batches", 0))
        if not self.has_training:
            return replace(at, is_validating=True)
        return replace(at, in_epoch=meta["step"] - (history[-1]["step"] if history else 0))


def directory(run: Path) -> Path:
    return run / "checkpoints" / "feed"


def remove(run: Path) -> None:
    with contextlib.suppress(FileNotFoundError):
        shutil.rmtree(directory(run))


class Writer:
    """Appends batches to the feed of a run, after those that its newest checkpoint covers and those that it has.

    Between two checkpoints that it asks for lie `save_bytes`, and up to `most_bytes` if a large state needs a rest.
    """

    def __init__(self, run: Path, layout: Layout, save_bytes: int, state_bytes: int = 0, most_bytes: int = 0) -> None:
        self.run, self.layout, self.save_bytes, self.most_bytes = run, layout, save_bytes, max(save_bytes, most_bytes)
        self.rest_seconds = _REST_SECONDS_PER_BYTE * state_bytes if state_bytes >= _LARGE_STATE_BYTES else 0
        self.asked_at = time.monotonic()  # for the latest checkpoint
        self.directory = directory(run)
        self.directory.mkdir(parents=True, exist_ok=True)
        intact = (meta for path, meta in _checkpoints.newest_first(run) if _checkpoints.is_intact(path))
        saved = next(intact, None)
        self.position = layout.position_of(saved) if saved else Position(is_validating=not layout.has_training)
        self.saved_steps = self.position.steps
        self.blocks: collections.deque[int] = collections.deque()  # the first batch of each
        self.saves: collections.deque[int] = collections.deque()  # the ends of the batches that ask for checkpoints
        self.unsaved_bytes = self.unsaved_batches = 0  # since the last of those
        self.needed = 0.0  # the argument of the latest call of `is_full`
        self.disk = Disk(make_room=self._release)
        self.file: io.BufferedWriter | None = None  # of the block that is being written
        self.first = 0  # its first batch
        self.programs: set[bytes] = set()  # the hash of each program that this process has written
        self._hash_of_program = functools.lru_cache(_HASHED_PROGRAMS)(lambda program: hash_of([program]))
        self._partial = self.directory / "next.partial"
        self.sealed_at = self.released_at = 0.0
        self.first_kept = 0  # the feed had all batches from this one on when it was opened
        self.image_bytes = self.bytes = 0  # that this process has written: of float32 with several axes, and in all
        self._keep_blocks()
        _writers.add(self)

    def _path(self, first: int) -> str:
        """A Path would take as long to make as the block does."""
        return f"{self.directory}{os.sep}{first:012d}.block"

    def _program_path(self, name: bytes) -> Path:
        return self.directory / f"{name.hex()}.program"

    def _keep_blocks(self) -> None:
        """Advance the position through the blocks of an earlier process. Delete all that do not continue it."""
        paths = sorted(self.directory.glob("[0-9]*.block"))
        firsts = [int(path.stem) for path in paths]
        start = max((first for first in firsts if first <= self.position.batches), default=0)
        end = 0  # of the blocks that are kept so far
        for first, path in zip(firsts, paths):
            batches = self._verified(path)
            if batches and (first < start or self._continue(batches)):  # a rollback may need the earlier ones
                self.blocks.append(first)
                self.first_kept, end = self.first_kept if first == end else first, batches[-1].number + 1
            else:
                path.unlink()
        if end < self.position.batches:
            self.first_kept = self.position.batches

    def _verified(self, path: Path) -> list[_encoding.Entry]:
        """Return the batches of a block, or none unless it is intact."""
        try:
            batches = list(_encoding.decode(path.read_bytes(), self.layout.widths))
            names = {batch.program for batch in batches if batch.program}
            return batches if all(hash_of([self._program_path(name).read_bytes()]) == name for name in names) else []
        except (FileNotFoundError, ValueError):  # a power failure has truncated it, or has lost its program
            return []

    def _continue(self, batches: list[_encoding.Entry]) -> bool:
        """Advance the position through the batches of a block, if they continue it."""
        at, saves = self.position, []
        for batch in batches:
            if batch.number < at.batches:
                continue
            if (batch.number, batch.previous) != (at.batches, at.hash):
                return False
            at = self.layout.after(at, batch.flags, batch.rate, batch.hash)
            saves += [at.batches] if batch.flags & Flags.SAVES else []
        self.position = at
        self.saves += saves
        return True

    def is_full(self, needed: float) -> bool:
        """Report whether the next batch has to wait for a checkpoint.

        It deletes the blocks that one covers, as far as they precede the batch `needed`.
        """
        self.needed = needed
        if self.saves and time.monotonic() - self.released_at > _RELEASE_SECONDS:
            self._release()
        return len(self.saves) >= _MOST_SAVES

    def _release(self) -> None:
        """Delete the blocks up to a checkpoint that a batch has asked for. No rollback returns to an earlier state."""
        self.released_at = time.monotonic()
        _, meta = next(_checkpoints.newest_first(self.run), (self.run, dict[str, Any]()))
        while self.saves and self.saves[0] <= min(self.needed, meta.get("feed", {}).get("batches", 0)):
            end = self.saves.popleft()
            while self.blocks and self.blocks[0] < end:
                with contextlib.suppress(FileNotFoundError, PermissionError):  # on Windows, it may still be open
                    os.unlink(self._path(self.blocks.popleft()))

    def append(self, batch: Tensors, flags: int, rate: float = 0) -> None:
        """Append a result of `Tensors.divided`."""
        program = self._name_of(batch.program) if batch.program else b""
        for array in batch.arrays:
            self.unsaved_bytes += array.nbytes
            self.bytes += array.nbytes
            self.image_bytes += array.nbytes if array.ndim > 2 and array.dtype == "float32" else 0
        self.unsaved_batches += 1
        if self._is_save_due():
            flags |= Flags.SAVES
            self.asked_at = time.monotonic()
            self.unsaved_bytes = self.unsaved_batches = 0
        digest, pieces = _encoding.encode(self.position.hash, batch, flags, rate, program)

        file = self.file or self._begin_block()
        try:
            file.writelines(pieces)
        except BaseException:  # the block may end within this batch, so no later call may complete it
            self.close()
            raise
        self.position = self.layout.after(self.position, flags, rate, digest)
        if flags & Flags.SAVES:
            self.saves.append(self.position.batches)
        is_due = file.tell() >= _BLOCK_BYTES or time.monotonic() - self.sealed_at >= _BLOCK_SECONDS
        if is_due or flags & (Flags.SAVES | Flags.IS_LAST):
            self.seal()

    def _is_save_due(self) -> bool:
        if self.unsaved_bytes < self.save_bytes and self.unsaved_batches < _SAVE_BATCHES:
            return False
        return self.unsaved_bytes >= self.most_bytes or time.monotonic() - self.asked_at >= self.rest_seconds

    def _name_of(self, program: bytes) -> bytes:
        """Return the hash of a program, which is then on the disk."""
        name = self._hash_of_program(program)
        if name not in self.programs:
            partial = self.directory / "program.partial"
            partial.unlink(missing_ok=True)
            with self.disk.create(partial) as file:
                file.write(program)
                file.flush()
                os.fsync(file.fileno())
            partial.replace(self._program_path(name))
            self.programs.add(name)
        return name

    def _begin_block(self) -> io.BufferedWriter:
        self._partial.unlink(missing_ok=True)
        self.file, self.first = self.disk.create(self._partial), self.position.batches
        self.file.write(bytes(HEADER.size))
        return self.file

    def seal(self) -> None:
        """Give the nodes the batches that they cannot see yet."""
        if not self.file:
            return
        file, self.file = self.file, None
        with file:
            file.seek(0)
            file.write(HEADER.pack(MAGIC, self.first, self.position.batches))
        os.rename(self._partial, self._path(self.first))
        self.blocks.append(self.first)
        self.sealed_at = time.monotonic()

    def close(self) -> None:
        """Drop the batches that no node has seen."""
        file, self.file = self.file, None
        if file:
            file.raw.close()
            self._partial.unlink(missing_ok=True)


def _disown_blocks() -> None:
    """A fork that exits would otherwise write its copy of the buffer to the block of its parent."""
    for writer in _writers:
        file, writer.file = writer.file, None
        if file:
            file.raw.close()


_writers: weakref.WeakSet[Writer] = weakref.WeakSet()
if sys.platform != "win32":
    os.register_at_fork(after_in_child=_disown_blocks)
