"""The rules of random operators. The nodes draw other numbers than PyTorch, from the same distributions.

Each gets a generator, and the result with its axes in the order of the memory. So do its tensor arguments.
"""

from __future__ import annotations

import math
from typing import Any

from dlnode._graph._arrays import Array, Operand, apply
from dlnode._graph._functions import Unsupported
from dlnode._graph._random import Generator
from dlnode.torch._rules._sums import sort
from dlnode.torch._rules._table import NOISE, rule


@rule("rand rand_like", NOISE)
def _fraction(generator: Generator, out: Array, *_: Any) -> Array:
    return out.of(generator.fraction(out.dtype, out.shape))


@rule("uniform", NOISE)
def _uniform(generator: Generator, out: Array, x: Array, low: float, high: float) -> Array:
    return _fraction(generator, out) * (high - low) + low


@rule("randn randn_like", NOISE)
def _standard(generator: Generator, out: Array, *_: Any) -> Array:
    return out.of(generator.normal(out.constant(0).value, out.constant(1).value, out.shape))


@rule("normal.Tensor_float normal.float_Tensor normal.Tensor_Tensor normal.float_float", NOISE)
def _normal(generator: Generator, out: Array, mean: Operand, deviation: Operand, *_: Any) -> Array:
    return _standard(generator, out) * deviation + mean


rule("normal normal_functional", NOISE)(lambda generator, out, x, *moments: _normal(generator, out, *moments))
rule("log_normal", NOISE)(lambda generator, out, x, *moments: apply("exp", _normal(generator, out, *moments)))


@rule("exponential", NOISE)
def _exponential(generator: Generator, out: Array, x: Any = None, rate: float = 1) -> Array:
    """As in PyTorch, no number is 0, so that each has a logarithm."""
    return apply("log1p", -_fraction(generator, out).at_least(2.0**-30)) / -rate


@rule("cauchy", NOISE)
def _cauchy(generator: Generator, out: Array, x: Array, median: float, scale: float) -> Array:
    return apply("tan", (_fraction(generator, out) - 0.5) * math.pi) * scale + median


@rule("bernoulli", NOISE)
def _bernoulli(generator: Generator, out: Array, x: Array, p: Operand | None = None) -> Array:
    if isinstance(p, float) and p < 1:  # as in a dropout, which then needs no conversion to floats
        return out.of(generator.draw("uint32", out.shape)) < int(p * 2**32)
    return out.of(generator.fraction("float32", out.shape)) < (x if p is None else p)


def _integers(generator: Generator, out: Array, low: int, high: int | None) -> Array:
    if high is None:
        raise Unsupported("random_ without an upper limit")
    return out.of(generator.uniform(out.constant(low, "int64").value, out.constant(high, "int64").value, out.shape))


rule("randint", NOISE)(lambda generator, out, *args: _integers(generator, out, *(0, *args[:-1])[-2:]))
rule("randint_like random", NOISE)(lambda generator, out, x, *args: _integers(generator, out, *(0, *(args or [None]))[-2:]))


@rule("randperm", NOISE)
def _permutation(generator: Generator, out: Array, count: int) -> Array:
    return sort([out], out.of(generator.draw("uint64", out.shape)))[1]


@rule("multinomial", NOISE)
def _multinomial(generator: Generator, out: Array, weights: Array, count: int, has_replacement: bool) -> Array:
    """The class that wins a race of exponential clocks has the probability of its weight."""
    last = weights.rank - 1
    if not has_replacement and count > 1:
        return sort([weights], weights / _exponential(generator, weights), descending=True)[1].part(last, 0, count)
    weights = weights.spread((*out.shape, weights.shape[-1]), [*range(last), last + 1])
    return (weights / _exponential(generator, weights)).op("argmax", [], out.shape, "int64", axis=last + 1)
