"""The rules of functions that the format lacks, such as those in the densities of distributions.

They compute with 64 bits, so that their formulas need no care for cancellation or overflow.
"""

import functools
import math
from collections.abc import Callable, Sequence

from dlnode._graph._arrays import Array, apply, where
from dlnode._graph._functions import Unsupported
from dlnode.torch._rules._table import RULES, rule

_SHIFT = 8  # by which recurrences raise an argument, so that the asymptotic series are exact to about 1e-13
_BERNOULLI = {2: 1 / 6, 4: -1 / 30, 6: 1 / 42, 8: -1 / 30, 10: 5 / 66, 12: -691 / 2730}


def _wide(name: str) -> Callable[[Callable[..., Array]], Callable[..., Array]]:
    def register(function: Callable[..., Array]) -> Callable[..., Array]:
        RULES[name] = lambda out, *operands: function(*(x.astype("float64") for x in operands))
        return function

    return register


def _log(x: Array) -> Array:
    return apply("log", x)


def _logarithm(x: Array, base: float) -> Array:
    """That of a power of the base is an integer, which the quotient may miss by its rounding errors."""
    quotient = _log(x) / math.log(base)
    nearest = apply("floor", quotient + 0.5)
    return where(apply("abs", quotient - nearest) <= 2**-51 * apply("abs", nearest), nearest, quotient)


_wide("log2")(lambda x: _logarithm(x, 2))
_wide("log10")(lambda x: _logarithm(x, 10))


def _total(terms: Sequence[Array]) -> Array:
    return functools.reduce(Array.__add__, terms)


def _series(x: Array, coefficients: Sequence[float]) -> Array:
    """Return the sum of coefficients[i] / x^(2i + 2)."""
    total, inverse = x.filled(0), 1 / (x * x)
    for coefficient in reversed(coefficients):
        total = (total + coefficient) * inverse
    return total


def _reflected(x: Array) -> tuple[Array, Array]:
    """Return the positive argument of the reflection formula, and the angle in that formula."""
    return where(x < 0, 1 - x, x), (x - apply("round_even", x)) * math.pi


@_wide("lgamma")
def _lgamma(x: Array) -> Array:
    z, angle = _reflected(x)
    far = z + _SHIFT
    series = far * _series(far, [number / (n * (n - 1)) for n, number in _BERNOULLI.items()])
    stirling = (far - 0.5) * _log(far) - far + math.log(2 * math.pi) / 2 + series
    y = stirling - _total([_log((z + i) * (z + (i + 1))) for i in range(0, _SHIFT, 2)])
    y = where(x < 0, _log(math.pi / apply("abs", apply("sin", angle))) - y, y)
    return where(z.equal(math.inf), math.inf, y)


@_wide("digamma")
def _digamma(x: Array) -> Array:
    z, angle = _reflected(x)
    far = z + _SHIFT
    y = _log(far) - 0.5 / far - _series(far, [number / n for n, number in _BERNOULLI.items()])
    y -= 1 / z + _total([1 / (z + i) for i in range(1, _SHIFT)])
    return where(x < 0, where(angle.equal(0), math.nan, y - math.pi / apply("tan", angle)), y)


@rule("polygamma")
def _polygamma(out: Array, order: int, x: Array) -> Array:
    if order > 1:
        raise Unsupported("the operator aten.polygamma with an order above 1")
    x = x.astype("float64")
    if not order:
        return _digamma(x)
    z, angle = _reflected(x)
    far, ratio = z + _SHIFT, math.pi / apply("sin", angle)
    y = (1 + 0.5 / far + _series(far, list(_BERNOULLI.values()))) / far
    y += _total([1 / ((z + i) * (z + i)) for i in range(_SHIFT)])
    return where(x < 0, ratio * ratio - y, y)


@_wide("erfinv")
def _erfinv(x: Array) -> Array:
    """Halley's method improves the approximation of Winitzki."""
    size = apply("abs", x)
    logarithm = apply("log1p", -size) + apply("log1p", size)
    middle = 2 / (math.pi * 0.147) + logarithm / 2
    y = apply("sqrt", (apply("sqrt", middle * middle - logarithm / 0.147) - middle).at_least(0))
    for _ in range(3):
        error = where(size < 0.5, apply("erf", y) - size, (1 - size) - apply("erfc", y))
        y -= error / (apply("exp", -y * y) * (2 / math.sqrt(math.pi)) + y * error)
    return where(size.equal(1), math.inf, y) * apply("sign", x)


@_wide("asinh")
def _asinh(x: Array) -> Array:
    size = apply("abs", x)
    y = apply("log1p", size + size * size / (1 + apply("sqrt", 1 + size * size)))
    return where(size > 1e9, _log(size) + math.log(2), y) * apply("sign", x)


@_wide("acosh")
def _acosh(x: Array) -> Array:
    return apply("log1p", x - 1 + apply("sqrt", x - 1) * apply("sqrt", x + 1))


@_wide("hypot")
def _hypot(x: Array, y: Array) -> Array:
    return apply("sqrt", x * x + y * y)
