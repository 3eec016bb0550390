"""The rules of element-wise operators, and of those that create or join tensors."""

import functools
import math
import operator
from typing import Any

from dlnode._graph._arrays import Array, Operand, apply, common_type, concatenate, where
from dlnode.torch._rules._table import RULES, forbid, rule

_SAME = "abs floor ceil sqrt rsqrt exp expm1 log log1p tanh erf erfc sin cos tan maximum minimum atan2"
_RENAMED = {
    "neg": "negate", "sigmoid": "logistic", "round": "round_even", "mul": "multiply",
    "clamp_min": "maximum", "clamp_max": "minimum", "logical_not": "not", "logical_and": "and", "logical_or": "or",
    "logical_xor": "xor", "bitwise_not": "not", "bitwise_and": "and", "bitwise_or": "or", "bitwise_xor": "xor",
    "bitwise_left_shift": "shift_left", "__lshift__": "shift_left",
}  # fmt: skip
_COMPARISONS = {
    "eq": "equal", "ne": "not_equal", "lt": "less", "le": "less_equal", "gt": "greater", "ge": "greater_equal",
}  # fmt: skip
_ROUNDINGS = "floor", "ceil", "round_even"


def _in_type_of_result(code: str, out: Array, *operands: Operand) -> Array:
    if code in _ROUNDINGS and not out.value.is_float:
        return out.filled(operands[0])
    return apply(code, *map(out.filled, operands))


def _logical(code: str, out: Array, *operands: Array) -> Array:
    return apply(code, *(x.astype("bool") for x in operands))


def _kind(x: Array) -> str:
    return x.dtype.removeprefix("u").rstrip("0123456789")


def _compare(code: str, out: Array, x: Array, y: Operand) -> Array:
    """As in PyTorch, a scalar of the same kind takes the type of a tensor."""
    if isinstance(y, Array) and _kind(x) == _kind(y) and bool(x.rank) != bool(y.rank):
        dtype = (x if x.rank else y).dtype
        x, y = x.astype(dtype), y.astype(dtype)
    return apply(code, x, y)


for _name, _code in ({name: name for name in _SAME.split()} | _RENAMED).items():
    RULES[_name] = functools.partial(_logical if _name.startswith("logical") else _in_type_of_result, _code)
for _name, _code in _COMPARISONS.items():
    RULES[_name] = functools.partial(_compare, _code)
RULES["round.decimals"] = None


def _scaled(x: Array, factor: float) -> Array:
    return x if factor == 1 else x * factor


@rule("add")
def _add(out: Array, x: Operand, y: Operand, alpha: float = 1) -> Array:
    return out.filled(x) + _scaled(out.filled(y), alpha)


@rule("sub")
def _sub(out: Array, x: Operand, y: Operand, alpha: float = 1) -> Array:
    return out.filled(x) - _scaled(out.filled(y), alpha)


@rule("bitwise_right_shift __rshift__")
def _shift_right(out: Array, x: Operand, y: Operand) -> Array:
    code = "shift_right_logical" if out.dtype.startswith("uint") else "shift_right_arithmetic"
    return _in_type_of_result(code, out, x, y)


@rule("trunc")
def _trunc(out: Array, x: Array) -> Array:
    return where(x < 0, apply("ceil", x), apply("floor", x)) if x.value.is_float else x


@rule("div")
def _div(out: Array, x: Operand, y: Operand, rounding_mode: str | None = None) -> Array:
    x, y = out.filled(x), out.filled(y)
    if not rounding_mode:
        return x / y
    rest = _fmod(out, x, y)
    if rounding_mode == "trunc":
        return _trunc(out, x / y)
    quotient = _in_type_of_result("round_even", out, (x - rest) / y)
    quotient = where(_has_other_sign(rest, y), quotient - 1, quotient)
    return where(y.equal(0), x / y, quotient)


@rule("fmod")
def _fmod(out: Array, x: Operand, y: Operand) -> Array:
    """The result has the sign of x."""
    if not out.value.is_float:
        forbid(out.filled(y).equal(0), "an integer is divided by zero")
    return _in_type_of_result("remainder", out, x, y)


@rule("remainder")
def _remainder(out: Array, x: Operand, y: Operand) -> Array:
    """The result has the sign of y."""
    rest, y = _fmod(out, x, y), out.filled(y)
    return where(_has_other_sign(rest, y), rest + y, rest)


def _has_other_sign(rest: Array, y: Array) -> Array:
    return rest.not_equal(0) & (rest < 0).not_equal(y < 0)


@rule("pow")
def _pow(out: Array, x: Operand, y: Operand) -> Array:
    x = out.filled(x)
    if isinstance(y, Array) or abs(y) not in (0.5, 1, 2, 3):
        return apply("power", x, out.filled(y))
    power = apply("sqrt", x) if abs(y) == 0.5 else functools.reduce(operator.mul, [x] * int(abs(y)))
    return power if y > 0 else 1 / power


@rule("sign sgn")
def _sign(out: Array, x: Array) -> Array:
    return x if x.dtype == "bool" else where(x.equal(x), apply("sign", x), 0)


@rule("clamp hardtanh")
def _clamp(out: Array, x: Array, low: Operand | None, high: Operand | None) -> Array:
    x = out.filled(x) if low is None else out.filled(x).at_least(out.filled(low))
    return x if high is None else x.at_most(out.filled(high))


@rule("lerp")
def _lerp(out: Array, x: Array, y: Array, weight: Operand) -> Array:
    """PyTorch starts from the nearer end, so that a weight of 1 gives exactly y."""
    share = out.filled(weight)
    if not isinstance(weight, Array):
        return x + share * (y - x) if abs(weight) < 0.5 else y - (1 - share) * (y - x)
    return where(apply("abs", share) < 0.5, x + share * (y - x), y - (1 - share) * (y - x))


@rule("hardtanh_backward")
def _hardtanh_backward(out: Array, gradient: Array, x: Array, low: float, high: float) -> Array:
    return where((x > low) & (x < high), gradient, 0)


@rule("gelu")
def _gelu(out: Array, x: Array, approximate: str = "none") -> Array:
    return x * _normal_distribution(x, approximate)


@rule("gelu_backward")
def _gelu_backward(out: Array, gradient: Array, x: Array, approximate: str = "none") -> Array:
    below = _normal_distribution(x, approximate)
    if approximate == "tanh":
        density = below * (1 - below) * (2 * _SLOPE + 6 * _SLOPE * _CUBIC * (x * x))
    else:
        density = apply("exp", x * x * -0.5) * (1 / math.sqrt(2 * math.pi))
    return gradient * (below + x * density)


_SLOPE, _CUBIC = math.sqrt(2 / math.pi), 0.044715  # of the approximation of GELU


def _normal_distribution(x: Array, approximate: str) -> Array:
    if approximate == "tanh":
        return apply("logistic", x * (2 * _SLOPE + 2 * _SLOPE * _CUBIC * (x * x)))
    return apply("erf", x * math.sqrt(0.5)) * 0.5 + 0.5


rule("rsub")(lambda out, x, y, alpha=1: _sub(out, y, x, alpha))
rule("floor_divide")(functools.partial(_div, rounding_mode="floor"))
rule("reciprocal")(lambda out, x: 1 / out.filled(x))
rule("fmax")(lambda out, x, y: where(x.not_equal(x) | (y > x), out.filled(y), out.filled(x)))
rule("fmin")(lambda out, x, y: where(x.not_equal(x) | (y < x), out.filled(y), out.filled(x)))
rule("addcmul")(lambda out, x, y, z, value=1: x + _scaled(out.filled(y), value) * z)
rule("addcdiv")(lambda out, x, y, z, value=1: x + _scaled(out.filled(y), value) / z)
rule("relu")(lambda out, x: x.at_least(0))
rule("threshold_backward")(lambda out, gradient, x, threshold: where(x <= threshold, 0, gradient))
rule("hardshrink_backward")(lambda out, gradient, x, limit: where(apply("abs", x) <= limit, 0, gradient))
rule("sigmoid_backward")(lambda out, gradient, y: gradient * (1 - y) * y)
rule("tanh_backward")(lambda out, gradient, y: gradient * (1 - y * y))
rule("isnan")(lambda out, x: x.not_equal(x))
rule("signbit")(lambda out, x: (x < 0) | (1 / x.astype(common_type(x, 1.0)) < 0))
rule("angle")(lambda out, x: where(x.equal(x), (x < 0).astype(out.dtype) * math.pi, out.filled(x)))
rule("exp2")(lambda out, x: apply("power", 2, out.filled(x)))
rule("atan")(lambda out, x: apply("atan2", out.filled(x), 1))
rule("asin")(lambda out, x: apply("atan2", out.filled(x), _cathetus(out.filled(x))))
rule("acos")(lambda out, x: apply("atan2", _cathetus(out.filled(x)), out.filled(x)))
rule("sinh")(lambda out, x: (apply("expm1", out.filled(x)) - apply("expm1", -out.filled(x))) * 0.5)
rule("cosh")(lambda out, x: (apply("exp", out.filled(x)) + apply("exp", -out.filled(x))) * 0.5)
rule("atanh")(lambda out, x: (apply("log1p", out.filled(x)) - apply("log1p", -out.filled(x))) * 0.5)
rule("where")(lambda out, mask, x, y: where(mask.astype("bool"), out.filled(x), out.filled(y)))
rule("masked_fill")(lambda out, x, mask, value: where(mask, out.filled(value), x))


def _cathetus(x: Array) -> Array:
    return apply("sqrt", (1 - x) * (1 + x))


@rule("_assert_async")
def _assert(out: None, x: Array, message: str = "an assertion has failed") -> None:
    forbid(x.equal(0), message)


# New tensors. The values of empty_like are arbitrary, so it copies its operand, which keeps the order in memory.

rule("clone _to_copy empty_like")(lambda out, x: out.filled(x))
rule("copy fill full_like")(lambda out, _, x, *options: out.filled(x))
rule("zero zeros zeros_like new_zeros _efficientzerotensor")(lambda out, *_: out.filled(0))
rule("empty new_empty empty_strided new_empty_strided empty_permuted")(lambda out, *_: out.filled(0))
rule("ones ones_like new_ones")(lambda out, *_: out.filled(1))
rule("full new_full scalar_tensor")(lambda out, *arguments: out.filled(arguments[-1]))
rule("flip")(lambda out, x, axes: x.of(x.b.reverse(x.value, [axis % x.rank for axis in axes if x.rank])))


@rule("arange")
def _arange(out: Array, *limits: float) -> Array:
    start, _, step = {1: (0, *limits, 1), 2: (*limits, 1), 3: limits}[len(limits)]
    is_exact = start == int(start) and step == int(step) or out.dtype == "int64"  # that type truncates both
    positions = out.positions(0, out.dtype if is_exact else "float64")
    return positions * positions.constant(step) + positions.constant(start)


@rule("cat")
def _cat(out: Array, parts: list[Array], dim: int) -> Array:
    filled = [part.astype(out.dtype) for part in parts if part.size]
    return concatenate(filled, dim % out.rank) if filled else out.filled(0)


@rule("roll")
def _roll(out: Array, x: Array, shifts: list[int], axes: list[int]) -> Array:
    x = x if axes and x.rank else x.reshape([x.size])
    for shift, dim in zip(shifts, axes or [0]):
        axis, size = dim % x.rank, x.shape[dim]
        cut = -shift % max(1, size)
        x = concatenate([x.part(axis, cut, size), x.part(axis, 0, cut)], axis)
    return x.reshape(out.shape)


@rule("repeat")
def _repeat(out: Array, x: Array, repeats: list[int]) -> Array:
    x = x.reshape((1,) * (out.rank - x.rank) + x.shape)
    for axis, count in enumerate(repeats):
        shape = x.shape
        copies = x.spread((*shape[:axis], count, *shape[axis:]), [i + (i >= axis) for i in range(x.rank)])
        x = copies.reshape((*shape[:axis], count * shape[axis], *shape[axis + 1 :])) if count != 1 else x
    return x


@rule("constant_pad_nd")
def _pad(out: Array, x: Array, pads: list[int], value: Any) -> Array:
    pads = [*pads, *[0] * (2 * x.rank - len(pads))]  # they begin with the last axis
    padding = [{"low": low, "high": high, "interior": 0} for low, high in zip(pads[-2::-2], pads[::-2])]
    return x.op("pad", [x.constant(value)], out.shape, padding=padding)
