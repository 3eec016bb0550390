"""Expresses HLO's random numbers by the format's one operation, which gives the bits of Philox4x32-10."""

import hashlib
import math
from typing import Any

import numpy as np

from dlnode._graph._functions import Builder, Value

_WORDS_PER_BLOCK = 4
_MOST_DRAWS = 2  # that one operation takes from a Generator


def seeded_bits(b: Builder, state: Value, like: Value) -> list[Value]:
    """Return the results of rng-bit-generator: the next state, and the bits.

    A state is a key and the two halves of a counter. If it has only two elements, the key is also the upper half.
    """
    key, low = b.slice(state, 0, 0, 1), b.slice(state, 0, 1, 2)
    has_high = state.size == 3
    high = b.slice(state, 0, 2, 3) if has_high else key
    is_wide = like.dtype.endswith("64")
    bits = _bits(b, b.concatenate([key, low, high], 0), "uint64" if is_wide else "uint32", like.shape)

    blocks = math.ceil(like.size * (2 if is_wide else 1) / _WORDS_PER_BLOCK)
    after = [key, b.apply("add", low, blocks)]
    if has_high:
        carry = b.convert(b.apply("less", after[1], low), "uint64")
        after.append(b.apply("add", high, carry))
    return [b.concatenate(after, 0), b.convert(bits, like.dtype)]


def first_key(seed: int) -> Any:
    """Return the initial state of the generator for operations without a seed, such as those of tf.random."""
    return np.array([seed % 2**64, 0, 0], "uint64")


def inner_place(b: Builder, place: Value, kind: str) -> Value:
    """Return the place of a branch, or of the first iteration of a loop. See Generator.stream."""
    return b.apply("add", b.apply("multiply", place, b.constant([_hash(kind) | 1, 1, 1], "uint64")), _offset(b, kind))


def next_place(b: Builder, place: Value) -> Value:
    """Return the place of the next iteration of a loop."""
    return b.apply("add", place, b.constant([1, 0, 0], "uint64"))


def _offset(b: Builder, name: str) -> Value:
    return b.constant([_hash(name), 0, 0], "uint64")


def _hash(name: str) -> int:
    return int.from_bytes(hashlib.sha256(name.encode()).digest()[:8], "big")


class Generator:
    """Draws the numbers of HLO's `rng`, which has no seed.

    Its key is part of the step's state. Each draw increments the upper half of the counter, so the numbers depend on
    the step, on the position in the program, and on the iteration of each enclosing loop.
    """

    def __init__(self, b: Builder, key: Value) -> None:
        self.b = b
        self.key = key  # of the next draw

    def stream(self, place: Value, name: str) -> Generator:
        """Return a generator for one operation. Its numbers depend only on a place and a name.

        A place is the key with which the step has begun, changed by each enclosing branch and iteration. So two loops
        have equal places in equal iterations. This generator advances, so that the next step has other places.
        """
        self._advance(_MOST_DRAWS)
        return Generator(self.b, self.b.apply("add", place, _offset(self.b, name)))

    def uniform(self, low: Value, high: Value, shape: tuple[int, ...]) -> Value:
        b = self.b
        width = b.apply("subtract", high, low)
        if low.is_float:
            offset = b.apply("multiply", self.fraction(low.dtype, shape), width)
        else:
            offset = b.apply("remainder", self.draw("uint64", shape), b.convert(width, "uint64"))
        return b.apply("add", b.convert(offset, low.dtype), low)

    def normal(self, mean: Value, deviation: Value, shape: tuple[int, ...]) -> Value:
        """Use the Box-Muller transform."""
        b = self.b
        positive = b.apply("subtract", 1, self.fraction(mean.dtype, shape))
        radius = b.apply("sqrt", b.apply("multiply", b.apply("log", positive), -2))
        angle = b.apply("multiply", self.fraction(mean.dtype, shape), 2 * math.pi)
        standard = b.apply("multiply", radius, b.apply("cos", angle))
        return b.apply("add", b.apply("multiply", standard, deviation), mean)

    def fraction(self, dtype: str, shape: tuple[int, ...]) -> Value:
        """Return numbers in [0, 1), with as many random bits as the type holds exactly."""
        width, digits = np.finfo(dtype).bits, np.finfo(dtype).nmant + 1
        bits = self.b.apply("shift_right_logical", self.draw(f"uint{width}", shape), width - digits)
        return self.b.apply("multiply", self.b.convert(bits, dtype), 2.0**-digits)

    def draw(self, dtype: str, shape: tuple[int, ...]) -> Value:
        bits = _bits(self.b, self.key, dtype, shape)
        self._advance(1)
        return bits

    def _advance(self, draws: int) -> None:
        self.key = self.b.apply("add", self.key, self.b.constant([0, 0, draws], "uint64"))


def _bits(b: Builder, key: Value, dtype: str, shape: tuple[int, ...]) -> Value:
    return b.op("random", [key], dtype, shape, sizes=list(shape))
