"""Encodes and verifies the batches in a block of the feed. docs/reference/feed.md has the format."""

import enum
import functools
import hashlib
import math
import struct
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

import numpy as np
from blake3 import blake3

from dlnode._data._samples import Form, form_of

MAGIC = b"dlnfeed\x02"
_FIRST_MAGIC = b"dlnfeed\x01"  # of the blocks that an earlier release has left
HEADER = struct.Struct("<8s2Q8x")  # the magic, the first batch, and the end
HASH_BYTES = 32

_LENGTHS = struct.Struct("<IQ")  # of the head of a batch, and of its values
_LABEL = struct.Struct("<IId")  # the flags, the number of samples, and the learning rate
_COUNTS = struct.Struct("<IH")  # the samples in a part, and the tensors
_LENGTH = struct.Struct("<I")
_TYPES = [np.dtype(name) for name in "bool int8 int32 int64 uint8 uint32 uint64 float32 float64".split()]

_LEAST_PART_BYTES = 1 << 20  # for which a microbatch is divided further, and a thread pays

Map = Callable[[Callable[[int], bytes], Iterable[int]], Iterable[bytes]]


class Flags(enum.IntEnum):  # combining these gives plain integers, which are faster than those of IntFlag
    VALIDATES = 1
    IS_LAST = 2
    SAVES = 4
    HAS_RATE = 8
    HAS_PROGRAM = 16
    IS_FOR_STEP = 32
    USES_BLAKE3 = 64


@dataclass(frozen=True)
class Tensors:
    """A batch as the feed stores it."""

    arrays: Sequence[Any]  # contiguous, and not shared with a source
    samples: int
    program: bytes = b""  # with its step, if the job lacks that
    is_for_step: bool = False  # whether a traced step takes exactly these arrays; otherwise they are the job's columns
    uses_blake3: bool = False  # for its parts, in place of SHA-256

    # `divided` sets these.
    part_samples: int = 0
    part_hashes: bytes = b""

    @property
    def digest(self) -> bytes:
        """The hash of the values."""
        return hash_of(self.arrays)

    def divided(self, microbatch: int, parallel_map: Map = map) -> Tensors:
        """Return the batch with parts of which each lies in one microbatch, so that a node needs no other samples."""
        if not self.samples:
            return replace(self, part_samples=1)
        size = sum(array.nbytes for array in self.arrays)
        count = _part_samples(microbatch, size // self.samples)
        values = [array.reshape(-1) for array in self.arrays]
        each = parallel_map if size >= 2 * _LEAST_PART_BYTES else map
        hash_from = functools.partial(_hash_of_part, self.uses_blake3, values, self.samples, count)
        hashes = b"".join(each(hash_from, range(0, self.samples, count)))
        return Tensors(self.arrays, self.samples, self.program, self.is_for_step, self.uses_blake3, count, hashes)


@functools.lru_cache(maxsize=1024)
def _part_samples(microbatch: int, sample_bytes: int) -> int:
    divisors = (count for count in range(1, microbatch) if microbatch % count == 0)
    return next((count for count in divisors if count * sample_bytes >= _LEAST_PART_BYTES), microbatch)


def _hash_of_part(uses_blake3: bool, values: Sequence[Any], samples: int, count: int, first: int) -> bytes:
    """Return the hash of some samples, of which each has an equal share of each vector, rounded up."""
    digest = blake3() if uses_blake3 else hashlib.sha256()
    for vector in values:
        share = -(-len(vector) // samples)
        digest.update(vector[first * share : (first + count) * share].view(np.uint8).data)
    return bytes(digest.digest())


class Entry(NamedTuple):
    """What a writer needs to know of a verified batch."""

    number: int
    previous: bytes
    hash: bytes
    flags: int
    rate: float
    program: bytes = b""  # the hash of the one that it names
    vectors: Sequence[Any] = ()  # the values of each tensor


def hash_of(parts: Iterable[Any]) -> bytes:
    digest = hashlib.sha256()
    for part in parts:
        digest.update(part)
    return digest.digest()


def short_hash(*parts: Any) -> str:
    return hash_of(parts)[: HASH_BYTES // 2].hex()


def encode(previous: bytes, batch: Tensors, flags: int, rate: float, program: bytes) -> tuple[bytes, list[Any]]:
    """Return the hash of a divided batch, and the pieces that a block has for it."""
    flags |= (Flags.HAS_PROGRAM if program else 0) | (Flags.IS_FOR_STEP if batch.is_for_step else 0)
    flags |= Flags.USES_BLAKE3 if batch.uses_blake3 else 0
    shapes = _shapes(batch.part_samples, form_of(list(batch.arrays)))
    hashed = _LABEL.pack(flags, batch.samples, rate) + shapes + program + batch.part_hashes
    digest = hash_of([previous, hashed])
    head = previous + digest + hashed
    return digest, [_LENGTHS.pack(len(head), sum(array.nbytes for array in batch.arrays)) + head, *batch.arrays]


@functools.lru_cache(maxsize=1024)
def _shapes(part_samples: int, form: Form) -> bytes:
    shapes = (struct.pack(f"<2B{len(shape)}I", _TYPES.index(dtype), len(shape), *shape) for shape, dtype in form)
    return _COUNTS.pack(part_samples, len(form)) + b"".join(shapes)


class _Fields:
    """Reads the fields of a block in turn."""

    def __init__(self, block: bytes | memoryview) -> None:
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
    magic, first, end = fields.unpack(HEADER.format)
    if magic not in (MAGIC, _FIRST_MAGIC):
        raise ValueError("it is not a block")
    for number in range(first, end):
        yield _read_tensors(fields, number) if magic == MAGIC else _read_columns(fields, number, widths)
    if fields.offset != len(block):
        raise ValueError("the block has another length than its batches")


def _read_tensors(fields: _Fields, number: int) -> Entry:
    head_bytes, value_bytes = fields.unpack(_LENGTHS.format)
    head, values = _Fields(fields.take(head_bytes)), _Fields(fields.take(value_bytes))
    previous, digest = head.hash(), head.hash()
    _verify([previous, head.block[head.offset :]], digest)
    flags, samples, rate = head.unpack(_LABEL.format)
    part_samples, tensors = head.unpack(_COUNTS.format)
    vectors = []
    for _ in range(tensors):
        code, rank = head.unpack("2B")
        size = _TYPES[code].itemsize * math.prod(head.unpack(f"<{rank}I"))
        vectors.append(np.frombuffer(values.take(size), _TYPES[code]))
    program = head.hash() if flags & Flags.HAS_PROGRAM else b""
    for first in range(0, samples, part_samples):
        if _hash_of_part(bool(flags & Flags.USES_BLAKE3), vectors, samples, part_samples, first) != head.hash():
            raise ValueError("the values of a batch do not match their hash")
    return Entry(number, previous, digest, flags, rate, program, vectors)


def _verify(hashed: Iterable[Any], digest: bytes) -> None:
    if hash_of(hashed) != digest:
        raise ValueError("a batch does not match its hash")


def _read_columns(fields: _Fields, number: int, widths: Sequence[int]) -> Entry:
    """Read a batch of version 1."""
    previous, digest, start = fields.hash(), fields.hash(), fields.offset
    flags, samples, rate = fields.unpack(_LABEL.format)
    sizes = fields.take(len(widths))
    fields.take(samples * sum(width * size for width, size in zip(widths, sizes)))
    if flags & Flags.HAS_PROGRAM:
        fields.take(*fields.unpack(_LENGTH.format))
    _verify([previous, fields.block[start : fields.offset]], digest)
    return Entry(number, previous, digest, flags, rate)
