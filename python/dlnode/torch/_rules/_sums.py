"""The rules of reductions, of sorting, and of products."""

import functools
import math
from typing import Any

from dlnode._graph._arrays import Array, apply, common_type, concatenate, where
from dlnode._graph._functions import Value, for_type
from dlnode.torch._rules._indices import take_along
from dlnode.torch._rules._table import RULES, axes_of, rule, with_axis


def _reduce(combiner: str, out: Array, x: Array, dim: Any = None, keepdim: bool = False) -> Array:
    x = x.astype("bool" if combiner in ("and", "or") else out.dtype)
    return x.reduce(for_type(combiner, x.dtype), axes_of(x, dim)).reshape(out.shape)


_COMBINERS = {"sum": "add", "prod": "multiply", "amax": "maximum", "amin": "minimum", "any": "or", "all": "and"}
RULES.update({name: functools.partial(_reduce, combiner) for name, combiner in _COMBINERS.items()})
RULES["_is_all_true"], RULES["_is_any_true"] = RULES["all"], RULES["any"]


@rule("mean")
def _mean(out: Array, x: Array, dim: Any = None, keepdim: bool = False) -> Array:
    return x.astype(out.dtype).mean(axes_of(x, dim)).reshape(out.shape)


def moments(x: Array, axes: list[int]) -> tuple[Array, Array, Array]:
    """Return the mean, the deviations from it, and their mean square. In this form, the nodes need one exchange."""
    mean = x.mean(axes)
    deviations = x - x.repeating(mean, axes)
    return mean, deviations, (deviations * deviations).mean(axes)


@rule("var_mean")
def _var_mean(outs: list[Array], x: Array, dim: Any, correction: Any = None, keepdim: bool = False) -> list[Array]:
    axes = axes_of(x, dim)
    mean, _, variance = moments(x, axes)
    count = math.prod(x.shape[axis] for axis in axes)
    freedom = max(0, count - (1 if correction is None else correction))
    variance = variance * (count / freedom if freedom else math.inf)
    return [variance.reshape(outs[0].shape), mean.reshape(outs[0].shape)]


rule("var")(lambda out, *args, **options: _var_mean([out], *args, **options)[0])
rule("std")(lambda out, *args, **options: apply("sqrt", _var_mean([out], *args, **options)[0]))


@rule("linalg_vector_norm")
def _norm(out: Array, x: Array, order: float, dim: Any, keepdim: bool) -> Array:
    x = x.astype(out.dtype)
    if order == 2:
        return apply("sqrt", _reduce("add", out, x * x, dim))
    if order == 0:
        return _reduce("add", out, x.not_equal(0), dim)
    if abs(order) in (1, math.inf) and order != -1:
        return _reduce("add" if order == 1 else "maximum" if order > 0 else "minimum", out, apply("abs", x), dim)
    return apply("power", _reduce("add", out, apply("power", apply("abs", x), order), dim), 1 / order)


def _position(code: str, out: Array, x: Array, dim: int | None = None, keepdim: bool = False) -> Array:
    x = x.reshape([x.size]) if dim is None else with_axis(x)
    axis = (dim or 0) % x.rank
    return x.op(code, [], x.shape[:axis] + x.shape[axis + 1 :], "int64", axis=axis).reshape(out.shape)


def _extreme(name: str, outs: list[Array], x: Array, dim: int, keepdim: bool) -> list[Array]:
    return [_reduce(f"{name}imum", outs[0], x, dim), _position(f"arg{name}", outs[1], x, dim)]


for _name in "max", "min":
    RULES[_name], RULES[f"{_name}.dim"] = RULES[f"a{_name}"], functools.partial(_extreme, _name)
    RULES[f"arg{_name}"] = functools.partial(_position, f"arg{_name}")


def _cumulative(combiner: str, out: Array, x: Array, dim: int) -> Array:
    x, combiner = with_axis(x.astype(out.dtype)), for_type(combiner, out.dtype)
    return x.op("cumulative", [], x.shape, axis=dim % x.rank, combiner=combiner).reshape(out.shape)


rule("cumsum")(functools.partial(_cumulative, "add"))
rule("cumprod")(functools.partial(_cumulative, "multiply"))


def _running_extreme(combiner: str, outs: list[Array], x: Array, dim: int) -> list[Array]:
    """Of equal elements, the last one counts."""
    x = with_axis(x)
    extremes = _cumulative(combiner, x, x, dim)
    records = where(x.equal(extremes) | x.not_equal(x), x.positions(dim % x.rank), 0)
    return [part.reshape(outs[0].shape) for part in (extremes, _cumulative("maximum", records, records, dim))]


rule("cummax")(functools.partial(_running_extreme, "maximum"))
rule("cummin")(functools.partial(_running_extreme, "minimum"))


def log_of_sum(*logarithms: Array) -> Array:
    greatest = functools.reduce(Array.at_least, logarithms)
    shift = where(apply("is_finite", greatest), greatest, 0)
    return apply("log", functools.reduce(Array.__add__, (apply("exp", x - shift) for x in logarithms))) + shift


@rule("logcumsumexp")
def _logcumsumexp(out: Array, x: Array, dim: int) -> Array:
    """Each round doubles the number of elements that a sum has."""
    x = with_axis(x)
    axis, size = dim % x.rank, x.shape[dim]
    for level in range((size - 1).bit_length()):
        sums = log_of_sum(x.part(axis, 2**level, size), x.part(axis, 0, size - 2**level))
        x = concatenate([x.part(axis, 0, 2**level), sums], axis)
    return x.reshape(out.shape)


@rule("topk")
def _topk(outs: list[Array], x: Array, k: int, dim: int, largest: bool, is_sorted: bool) -> list[Array]:
    x = with_axis(x).move_axis(dim, -1)
    results = [Value(dtype, (*x.shape[:-1], k)) for dtype in (x.dtype, "int32")]
    x.b.emit("top_k", [x.value], results, descending=largest)
    return [x.of(result).move_axis(-1, dim).reshape(outs[0].shape) for result in results]


@rule("sort")
def sort(outs: list[Array], x: Array, dim: int = -1, descending: bool = False, stable: Any = None) -> list[Array]:
    x = with_axis(x)
    operands = [x.value, x.positions(dim % x.rank).value]
    results = [value.like() for value in operands]
    x.b.emit("sort", operands, results, axis=dim % x.rank, keys=1, descending=descending)
    return [x.of(result).reshape(outs[0].shape) for result in results]


@rule("median.dim")
def _median(outs: list[Array], x: Array, dim: int, keepdim: bool) -> list[Array]:
    """Any NaN is the median."""
    x = with_axis(x)
    middle, greatest = _kthvalue(outs, x, (x.shape[dim] + 1) // 2, dim, keepdim), _extreme("max", outs, x, dim, keepdim)
    return [where(greatest[0].equal(greatest[0]), *pair) for pair in zip(middle, greatest)]


@rule("kthvalue")
def _kthvalue(outs: list[Array], x: Array, k: int, dim: int, keepdim: bool) -> list[Array]:
    x = with_axis(x)
    return [part.part(dim % x.rank, k - 1, k).reshape(outs[0].shape) for part in sort([x], x, dim)]


@rule("nanmedian.dim")
def _nanmedian(outs: list[Array], x: Array, dim: int, keepdim: bool) -> list[Array]:
    x = with_axis(x)
    axis = dim % x.rank
    middle = (x.equal(x).astype("int32").sum([axis]) - 1) / 2
    middle = middle.reshape((*x.shape[:axis], 1, *x.shape[axis + 1 :]))
    return [take_along(part, axis, middle).reshape(outs[0].shape) for part in sort([x], x, dim)]


rule("nanmedian")(lambda out, x: _nanmedian([out], x.reshape([x.size]), 0, False)[0])
rule("median")(lambda out, x: _median([out, out], x.reshape([x.size]), 0, False)[0])


@rule("searchsorted")
def _searchsorted(out: Array, edges: Array, x: Any, right: bool = False, side: str | None = None, **_: Any) -> Array:
    """It counts edges, so their order does not matter."""
    x = x if isinstance(x, Array) else edges.constant(x, common_type(edges, x))
    x, edges = x.reshape((*x.shape, 1)), edges.reshape((*edges.shape[:-1], 1, edges.shape[-1]))
    is_above = edges > x if right or side == "right" else edges >= x
    passed = where(is_above, 0, is_above.constant(1, "int32"))
    return passed.sum([passed.rank - 1]).reshape(out.shape)


rule("bucketize")(lambda out, x, edges, **options: _searchsorted(out, edges, x, **options))
rule("mm mv")(lambda out, x, y: x.dot(y, 1, 0))
rule("dot vdot")(lambda out, x, y: (x * y).sum())
rule("bmm")(lambda out, x, y: x.dot(y, 2, 1, batch=1))


@rule("addmm baddbmm addbmm")
def _addmm(out: Array, bias: Array, x: Array, y: Array, beta: float = 1, alpha: float = 1) -> Array:
    product = x.dot(y, x.rank - 1, x.rank - 2, batch=x.rank - 2).sum(range(x.rank - out.rank))
    product = product if alpha == 1 else product * out.constant(alpha)
    return product + (bias if beta == 1 else bias * out.constant(beta)) if beta else product


def _differences(x: Array, y: Array) -> Array:
    """Return the difference between each row of x and each row of y."""
    return x.reshape((*x.shape[:-1], 1, x.shape[-1])) - y.reshape((*y.shape[:-2], 1, *y.shape[-2:]))


rule("_cdist_forward")(lambda out, x, y, order, mode: _norm(out, _differences(x, y), order, -1, False))


@rule("_cdist_backward")
def _cdist_backward(out: Array, gradient: Array, x: Array, y: Array, order: float, distances: Array) -> Array:
    differences = _differences(x, y)
    last = [differences.rank - 1]
    sizes, distances = apply("abs", differences), differences.repeating(distances, last)
    shares = sizes.equal(distances).astype(x.dtype)
    if order != math.inf:
        shares = where(sizes.equal(0), 0, apply("power", sizes / distances, order - 1)) * bool(order)
    total = (differences.repeating(gradient, last) * apply("sign", differences) * shares).sum([differences.rank - 2])
    return total if total.size else out.filled(0)
