"""Expresses Fourier transforms by products with constant matrices.

A long transform is split into short ones, by the method of Cooley and Tukey, so the matrices stay small.
"""

import math
from typing import Any

import numpy as np

from dlnode._graph._functions import Builder, Unsupported, Value

Parts = list[Value]  # the real part, and the imaginary one unless it is 0

_LONGEST_DIRECT = 64  # a longer transform is split, unless its length is prime
_LARGEST_PRIME = 2048  # whose matrices have 32 MB


def transform(b: Builder, kind: str, lengths: list[int], z: Parts) -> Parts:
    """Return the transform along the last axes. As in HLO, `kind` is "FFT", "IFFT", "RFFT" or "IRFFT"."""
    last = z[0].rank - 1
    sign = 1 if kind.startswith("I") else -1
    if kind == "RFFT":
        z = [b.slice(part, last, 0, lengths[-1] // 2 + 1) for part in _along(b, z, last, sign)]
    elif kind != "IRFFT":
        z = _along(b, z, last, sign)
    for axis in range(last + 1 - len(lengths), last):
        z = _along(b, z, axis, sign)
    if kind == "IRFFT":
        z = _along(b, [_whole_spectrum(b, part, lengths[-1]) for part in z], last, sign)[:1]
    return [b.apply("divide", part, math.prod(lengths)) for part in z] if sign > 0 else z


def _whole_spectrum(b: Builder, half: Value, length: int) -> Value:
    """Return a spectrum whose inverse has the wanted real part. Each frequency also counts for its mirror image."""
    counts = [1 if 2 * frequency in (0, length) else 2 for frequency in range(half.shape[-1])]
    weighted = b.apply("multiply", half, _trailing(b, np.array(counts), half))
    zeros = b.full(0, half.dtype, (*half.shape[:-1], length - half.shape[-1]))
    return b.concatenate([weighted, zeros], half.rank - 1) if zeros.size else weighted


def _along(b: Builder, z: Parts, axis: int, sign: int) -> Parts:
    """Return the sums of the elements along an axis, each times exp(sign · 2πi · position · frequency / length)."""
    shape = z[0].shape
    length = shape[axis]
    factor = max(n for n in range(1, math.isqrt(length) + 1) if length % n == 0)
    if length <= _LONGEST_DIRECT or factor == 1:
        return _direct(b, z, axis, sign)
    grid = *shape[:axis], factor, length // factor, *shape[axis + 1 :]
    z = _along(b, [b.reshape(part, grid) for part in z], axis, sign)
    roots = _roots(b, z[0], (factor, length // factor), sign * length)
    turns = [b.broadcast(part, grid, [axis, axis + 1]) for part in roots]
    z = _combined(b, [[b.apply("multiply", part, turn) for turn in turns] for part in z])
    swapped = [*range(axis), axis + 1, axis, *range(axis + 2, len(grid))]
    return [b.reshape(b.transpose(part, swapped), shape) for part in _along(b, z, axis + 1, sign)]


def _direct(b: Builder, z: Parts, axis: int, sign: int) -> Parts:
    shape = z[0].shape
    length, last = shape[axis], len(shape) - 1
    if length > _LARGEST_PRIME:
        raise Unsupported(f"a Fourier transform whose length has the prime factor {length}", "Pad it to a power of 2")
    matrices = _roots(b, z[0], (length, length), sign * length)
    moved = *shape[:axis], *shape[axis + 1 :], length
    axes = {"left_sum": [axis], "right_sum": [0]}
    products = [[b.op("dot", [part, matrix], part.dtype, moved, dot=axes) for matrix in matrices] for part in z]
    return [b.transpose(part, [*range(axis), last, *range(axis, last)]) for part in _combined(b, products)]


def _roots(b: Builder, like: Value, shape: tuple[int, ...], period: int) -> Parts:
    """Return the matrix of exp(2πi · row · column / period)."""
    roots = np.exp(2j * np.pi * (np.outer(*map(np.arange, shape)) % period) / period)
    exact = (np.where(np.abs(part) < 1e-12, 0, part) for part in (roots.real, roots.imag))  # as for sin(π)
    return [b.constant(part, like.dtype) for part in exact]


def _combined(b: Builder, products: list[Parts]) -> Parts:
    """Return a complex product, given that of each part of one factor with each part of the other."""
    if len(products) == 1:
        return products[0]
    of_real, of_imaginary = products
    return [b.apply("subtract", of_real[0], of_imaginary[1]), b.apply("add", of_real[1], of_imaginary[0])]


def _trailing(b: Builder, vector: Any, like: Value) -> Value:
    return b.broadcast(b.constant(vector, like.dtype), like.shape, [like.rank - 1])
