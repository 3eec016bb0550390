"""Encodes and verifies the batches in a block of the feed. docs/reference/feed.md has the format."""

from __future__ import annotations

import enum
import functools
import hashlib
import math
import struct
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

import numpy as np

from dlnode._data._samples import Form, form_of

MAGIC = b"dlnfeed\x02"
_FIRST_MAGIC = b"dlnfeed\x01"  # of the blocks that an earlier release has left
HEADER = struct.Struct("<8s3Q")  # the magic, the first batch, the end, and the oldest batch that is kept
HASH_BYTES = 32

_LABEL = struct.Struct("<IId")  # the flags, the number of samples, and the learning rate
_COUNTS = struct.Struct("<IH")  # the samples in a part, and the tensors
_LENGTH = struct.Struct("<I")
_TYPES = [np.dtype(name) for name in "bool int8 int32 int64 uint8 uint32 uint64 float32 float64".split()]


class Flags(enum.IntEnum):  # combining these gives plain integers, which are faster than those of IntFlag
    VALIDATES = 1
    IS_LAST = 2
    SAVES = 4
    HAS_RATE = 8
    HAS_PROGRAM = 16
    IS_FOR_STEP = 32


@dataclass(frozen=True)
class Tensors:
    """A batch as the feed stores it."""

    arrays: Sequence[Any]  # contiguous, and not shared with a source
    samples: int
    program: bytes = b""  # with its step, if the job lacks that
    is_for_step: bool = False  # whether a traced step takes exactly these arrays; otherwise they are the job's columns

    @functools.cached_property
    def digest(self) -> bytes:
        """The hash of the values."""
        return hash_of(self.arrays)


class Entry(NamedTuple):
    """What a writer needs to know of a verified batch."""

    number: int
    previous: bytes
    hash: bytes
    flags: int
    rate: float
    program: bytes = b""  # the hash of the one that it names


def hash_of(parts: Iterable[Any]) -> bytes:
    digest = hashlib.sha256()
    for part in parts:
        digest.update(part)
    return digest.digest()


def encode(previous: bytes, batch: Tensors, flags: int, rate: float, program: bytes) -> tuple[bytes, list[Any]]:
    """Return the hash of a batch, and the pieces that a block has for it. All its samples form one part."""
    flags |= (Flags.HAS_PROGRAM if program else 0) | (Flags.IS_FOR_STEP if batch.is_for_step else 0)
    shapes = _shapes(batch.samples, form_of(list(batch.arrays)))
    parts = batch.digest if batch.samples else b""
    head = _LABEL.pack(flags, batch.samples, rate) + shapes + program + parts
    digest = hash_of([previous, head])
    return digest, [previous + digest + head, *batch.arrays]


@functools.lru_cache(maxsize=1024)
def _shapes(samples: int, form: Form) -> bytes:
    shapes = (struct.pack(f"<2B{len(shape)}I", _TYPES.index(dtype), len(shape), *shape) for shape, dtype in form)
    return _COUNTS.pack(max(1, samples), len(form)) + b"".join(shapes)


def list_of(programs: Sequence[bytes]) -> bytes:
    """Return the end of a block whose batches name some programs."""
    return b"".join(programs) + _LENGTH.pack(len(programs))


class _Fields:
    """Reads the fields of a block in turn."""

    def __init__(self, block: bytes) -> None:
        self.block, self.offset = memoryview(block), 0

    def take(self, count: int) -> memoryview:
        if count > len(self.block) - self.offset:
            raise ValueError("the block is truncated")
        self.offset += count
        return self.block[self.offset - count : self.offset]

    def hash(self) -> bytes:
        return bytes(self.take(HASH_BYTES))

    def unpack(self, layout: str) -> tuple[Any, ...]:
        return struct.unpack(layout, self.take(struct.calcsize(layout)))


def decode(block: bytes, widths: Sequence[int]) -> Iterator[Entry]:
    """Yield the batches of a block that this package has written. Raise ValueError if that is not intact.

    `widths` has the values of a sample in each column of the job.
    """
    fields = _Fields(block)
    programs: dict[bytes, None] = {}  # in the order in which the batches name them
    magic, first, end, _ = fields.unpack(HEADER.format)
    if magic not in (MAGIC, _FIRST_MAGIC):
        raise ValueError("it is not a block")
    for number in range(first, end):
        previous, digest, start = fields.hash(), fields.hash(), fields.offset
        flags, samples, rate = fields.unpack(_LABEL.format)
        if magic == MAGIC:
            hashed_end, program = _skip_tensors(fields, flags, samples)
        else:
            hashed_end, program = _skip_columns(fields, flags, samples, widths), b""
        if hash_of([previous, fields.block[start:hashed_end]]) != digest:
            raise ValueError("a batch does not match its hash")
        programs |= {program: None} if program else {}
        yield Entry(number, previous, digest, flags, rate, program)
    if block[fields.offset :] != (list_of(list(programs)) if magic == MAGIC else b""):
        raise ValueError("the block has another length than its batches")


def _skip_tensors(fields: _Fields, flags: int, samples: int) -> tuple[int, bytes]:
    """Verify the values of a batch. Return the end of what its hash covers, and the hash of its program."""
    size = 0
    for _ in range(fields.unpack(_COUNTS.format)[1]):
        code, rank = fields.unpack("2B")
        if code >= len(_TYPES):
            raise ValueError("a tensor has an unknown type")
        size += _TYPES[code].itemsize * math.prod(fields.unpack(f"<{rank}I"))
    program = fields.hash() if flags & Flags.HAS_PROGRAM else b""
    part = fields.hash() if samples else hash_of([])
    end = fields.offset
    if hash_of([fields.take(size)]) != part:
        raise ValueError("the values of a batch do not match their hash")
    return end, program


def _skip_columns(fields: _Fields, flags: int, samples: int, widths: Sequence[int]) -> int:
    """Return the end of a batch of version 1."""
    sizes = fields.take(len(widths))
    fields.take(samples * sum(width * size for width, size in zip(widths, sizes)))
    if flags & Flags.HAS_PROGRAM:
        fields.take(*fields.unpack(_LENGTH.format))
    return fields.offset
