"""The rules of random operators. The nodes draw other numbers than PyTorch, from the same distributions.

Each gets a generator, and the result with its axes in the order of the memory. So do its tensor arguments.
"""

import math
from typing import Any

import numpy as np

from dlnode._graph._arrays import Array, Operand, apply
from dlnode._graph._functions import Unsupported, Value
from dlnode._graph._random import Generator
from dlnode.torch._rules._indices import take_along
from dlnode.torch._rules._sums import sort
from dlnode.torch._rules._table import NOISE, forbid, rule

ALONG_AN_AXIS = "multinomial", "_sample_dirichlet"  # these get their tensors in PyTorch's order

_TRIES = 8  # for a number of the gamma distribution; each is accepted with a probability above 0.95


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
    if isinstance(deviation, Array):
        forbid(deviation < 0, "a standard deviation is negative")
    return _standard(generator, out) * deviation + mean


rule("normal normal_functional", NOISE)(lambda generator, out, x, *moments: _normal(generator, out, *moments))
rule("log_normal", NOISE)(lambda generator, out, x, *moments: apply("exp", _normal(generator, out, *moments)))


@rule("exponential", NOISE)
def _exponential(generator: Generator, out: Array, x: Any = None, rate: float = 1) -> Array:
    """As in PyTorch, no number is 0, so that each has a logarithm."""
    return apply("log1p", -_fraction(generator, out).at_least(2.0**-30)) / -rate


@rule("geometric", NOISE)
def _geometric(generator: Generator, out: Array, x: Array, p: float) -> Array:
    return apply("ceil", _exponential(generator, out.of(Value("float64", out.shape)), x, -math.log1p(-p)))


@rule("cauchy", NOISE)
def _cauchy(generator: Generator, out: Array, x: Array, median: float, scale: float) -> Array:
    return apply("tan", (_fraction(generator, out) - 0.5) * math.pi) * scale + median


@rule("bernoulli", NOISE)
def _bernoulli(generator: Generator, out: Array, x: Array, p: Operand | None = None) -> Array:
    if isinstance(p, float) and p < 1:  # as in a dropout, which then needs no conversion to floats
        return out.of(generator.draw("uint32", out.shape)) < int(p * 2**32)
    p = x if p is None else p
    if isinstance(p, Array):
        forbid(apply("not", (p >= 0) & (p <= 1)), "a probability is not between 0 and 1")
    return out.of(generator.fraction("float32", out.shape)) < p


def _integers(generator: Generator, out: Array, *limits: Any) -> Array:
    low, high = (0, *limits)[-2:] if limits else (0, None)
    if high is None:
        raise Unsupported("random_ without an upper limit")
    low, high = (out.of(Value("int64", ())).filled(limit).value for limit in (low, high))
    return out.of(generator.uniform(low, high, out.shape))


rule("randint", NOISE)(lambda generator, out, *args: _integers(generator, out, *args[:-1]))
rule("randint_like random", NOISE)(lambda generator, out, x, *limits: _integers(generator, out, *limits))


@rule("_standard_gamma", NOISE)
def _gamma(generator: Generator, out: Array, concentration: Array, *_: Any) -> Array:
    """Use the method of Marsaglia and Tsang for the concentration plus 1, and then lower it."""
    tries = out.of(Value(out.dtype, (*out.shape, _TRIES)))
    d, normal = tries.repeating(concentration + 2 / 3, [out.rank]), _standard(generator, tries)
    root = 1 + normal * apply("rsqrt", 9 * d)
    cube = root * root * root
    is_accepted = -_exponential(generator, tries) < normal * normal / 2 + d * (1 - cube + apply("log", cube))
    first = is_accepted.op("argmax", [], out.shape, "int32", axis=out.rank).reshape((*out.shape, 1))
    drawn = take_along(d * cube, out.rank, first).reshape(out.shape)
    return (drawn * apply("exp", -_exponential(generator, out) / concentration)).at_least(_tiny(out))


@rule("_sample_dirichlet", NOISE)
def _dirichlet(generator: Generator, out: Array, concentration: Array, *_: Any) -> Array:
    """As in PyTorch, the ratios have 64 bits, and none is 0 or 1."""
    parts, last = _gamma(generator, out.of(Value("float64", out.shape)), concentration.astype("float64")), out.rank - 1
    shares = (parts / parts.repeating(parts.sum([last]), [last])).astype(out.dtype)
    return shares.at_least(_tiny(out)).at_most(1 - float(np.finfo(out.dtype).epsneg))


def _tiny(x: Array) -> float:
    return float(np.finfo(x.dtype).tiny)


@rule("randperm", NOISE)
def _permutation(generator: Generator, out: Array, count: int) -> Array:
    return sort([out], out.of(generator.draw("uint64", out.shape)))[1]


@rule("multinomial", NOISE)
def _multinomial(generator: Generator, out: Array, weights: Array, count: int, has_replacement: bool) -> Array:
    """The class that wins a race of exponential clocks has the probability of its weight."""
    last = weights.rank - 1
    forbid(apply("not", (weights >= 0) & (weights < math.inf)), "a probability is negative, infinite or NaN")
    forbid(weights.sum([last]) <= 0, "all probabilities are 0")
    if not has_replacement and count > 1:
        return sort([weights], weights / _exponential(generator, weights), descending=True)[1].part(last, 0, count)
    weights = weights.spread((*out.shape, weights.shape[-1]), [*range(last), last + 1])
    return (weights / _exponential(generator, weights)).op("argmax", [], out.shape, "int64", axis=last + 1)
