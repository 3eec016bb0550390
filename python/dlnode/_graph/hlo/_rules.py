"""Converts the instructions of HLO that have neither control flow nor a state, each to operations of the format."""

import math
import re
from collections.abc import Callable
from typing import Any, NamedTuple

import numpy as np

from dlnode._graph import _matrices, _random
from dlnode._graph._functions import Builder, Function, Unsupported, Value, for_type, identity
from dlnode._graph.hlo import _patterns, _windows
from dlnode._graph.hlo._module import Instruction


class Call(NamedTuple):
    """An instruction, with its operands and computations already converted."""

    hlo: Instruction
    args: list[Value]
    results: list[Value]  # new values with the types and shapes of its results
    bodies: list[Function]

    def emit(self, b: Builder, code: str, *args: Value, **attributes: Any) -> Value:
        """Append an operation with the type and shape of the instruction's result."""
        return b.op(code, args, self.results[0].dtype, self.results[0].shape, **attributes)


Rule = Callable[[Builder, Call], Any]  # returns a value, or a list of them

_SAME_NAMES = """abs add and atan2 cbrt ceil divide erf floor log logistic maximum minimum multiply negate not or
    power remainder rsqrt select sign sqrt subtract tan tanh xor"""
ELEMENTWISE = {name: name for name in _SAME_NAMES.split()} | {
    "cosine": "cos",
    "exponential": "exp",
    "exponential-minus-one": "expm1",
    "is-finite": "is_finite",
    "log-plus-one": "log1p",
    "round-nearest-afz": "round_away",
    "round-nearest-even": "round_even",
    "shift-left": "shift_left",
    "shift-right-arithmetic": "shift_right_arithmetic",
    "shift-right-logical": "shift_right_logical",
    "sine": "sin",
}
_COMPARISONS = {
    "EQ": "equal",
    "NE": "not_equal",
    "LT": "less",
    "LE": "less_equal",
    "GT": "greater",
    "GE": "greater_equal",
}
_LAPACK_ROUTINE = re.compile(r"lapack_[sd](\w+)_ffi")
_ROUTINES_OF_XLA = {"Qr": "geqrf", "ProductOfElementaryHouseholderReflectors": "orgqr"}


def convert(b: Builder, call: Call) -> list[Value]:
    """Append the operations of an instruction, and return its results. Raises Unsupported."""
    opcode = call.hlo.opcode
    if opcode in ELEMENTWISE:
        return [b.apply(ELEMENTWISE[opcode], *call.args)]
    if opcode in FORMULAS:
        return [FORMULAS[opcode](b, *call.args)]
    if opcode not in _RULES:
        raise Unsupported(f"XLA's operation {opcode}")
    results = _RULES[opcode](b, call)
    return results if isinstance(results, list) else [results]


# Element-wise functions that the format lacks


def _clamp(b: Builder, low: Value, x: Value, high: Value) -> Value:
    return b.apply("minimum", b.apply("maximum", x, low), high)


def _other_leg(b: Builder, x: Value) -> Value:
    """Return sqrt(1 - x²), accurately also near ±1."""
    return b.apply("sqrt", b.apply("multiply", b.apply("subtract", 1, x), b.apply("add", 1, x)))


def _asin(b: Builder, x: Value) -> Value:
    return b.apply("atan2", x, _other_leg(b, x))


def _acos(b: Builder, x: Value) -> Value:
    return b.apply("atan2", _other_leg(b, x), x)


def _sinh(b: Builder, x: Value) -> Value:
    difference = b.apply("subtract", b.apply("expm1", x), b.apply("expm1", b.apply("negate", x)))
    return b.apply("multiply", difference, 0.5)


def _cosh(b: Builder, x: Value) -> Value:
    return b.apply("multiply", b.apply("add", b.apply("exp", x), b.apply("exp", b.apply("negate", x))), 0.5)


def _asinh(b: Builder, x: Value) -> Value:
    """Use log1p(a + a²/(1 + sqrt(1 + a²))) for a = |x|, and log(2a) where the square could overflow."""
    size = b.apply("abs", x)
    square = b.apply("multiply", x, x)
    excess = b.apply("divide", square, b.apply("add", b.apply("sqrt", b.apply("add", square, 1)), 1))
    near = b.apply("log1p", b.apply("add", size, excess))
    far = b.apply("add", b.apply("log", size), math.log(2))
    return b.apply("multiply", b.apply("sign", x), b.apply("select", b.apply("less", size, 1e9), near, far))


def _acosh(b: Builder, x: Value) -> Value:
    below = b.apply("subtract", x, 1)
    root = b.apply("multiply", b.apply("sqrt", below), b.apply("sqrt", b.apply("add", x, 1)))
    return b.apply("log1p", b.apply("add", below, root))


def _atanh(b: Builder, x: Value) -> Value:
    difference = b.apply("subtract", b.apply("log1p", x), b.apply("log1p", b.apply("negate", x)))
    return b.apply("multiply", difference, 0.5)


FORMULAS: dict[str, Callable[..., Value]] = {
    "acos": _acos,
    "acosh": _acosh,
    "asin": _asin,
    "asinh": _asinh,
    "atanh": _atanh,
    "clamp": _clamp,
    "cosh": _cosh,
    "fma": lambda b, x, y, z: b.apply("add", b.apply("multiply", x, y), z),  # which rounds twice
    "sinh": _sinh,
}


# Moving elements


def _bitcast(b: Builder, call: Call) -> Value:
    """Between types of different sizes, the last axis of the narrow type has the parts of an element, lowest first."""
    (x,), (result,) = call.args, call.results
    if x.shape == result.shape:
        return b.bitcast(x, result.dtype)
    narrow, wide = (x, result) if x.rank > result.rank else (result, x)
    narrow_bits, wide_bits = (8 * np.dtype(value.dtype).itemsize for value in (narrow, wide))
    offsets = b.constant(range(0, wide_bits, narrow_bits), f"uint{wide_bits}")
    offsets = b.broadcast(offsets, narrow.shape, [wide.rank])
    if x is narrow:
        parts = b.convert(b.bitcast(x, f"uint{narrow_bits}"), offsets.dtype)
        bits = b.reduce("or", b.apply("shift_left", parts, offsets), [wide.rank])
    else:
        copies = b.broadcast(b.bitcast(x, offsets.dtype), narrow.shape, range(wide.rank))
        bits = b.convert(b.apply("shift_right_logical", copies, offsets), f"uint{narrow_bits}")
    return b.bitcast(bits, result.dtype)


def _slice(b: Builder, call: Call) -> Value:
    (x,) = call.args
    return x if x.shape == call.results[0].shape else call.emit(b, "slice", x, ranges=call.hlo.ranges())


def _pad(b: Builder, call: Call) -> Value:
    padding = call.hlo.padding()
    changes = any(any(axis.values()) for axis in padding)
    return call.emit(b, "pad", *call.args, padding=padding) if changes else call.args[0]


def _indexing(b: Builder, hlo: Instruction, indices: Value) -> tuple[Value, dict[str, list[int]]]:
    """Return the indices of a gather or scatter with their vectors along the last axis, and the attribute for them."""
    indexing, vector_axis = hlo.indexing()
    if vector_axis == indices.rank:
        return b.reshape(indices, (*indices.shape, 1)), indexing
    others = [axis for axis in range(indices.rank) if axis != vector_axis]
    indexing["index_batch"] = [others.index(axis) for axis in indexing["index_batch"]]
    return b.transpose(indices, [*others, vector_axis]), indexing


def _gather(b: Builder, call: Call) -> Value:
    indices, indexing = _indexing(b, call.hlo, call.args[1])
    return call.emit(b, "gather", call.args[0], indices, sizes=call.hlo.slice_sizes(), indexing=indexing)


def _scatter(b: Builder, call: Call) -> Value:
    code = _patterns.operation(call.bodies[0])
    combiner = code if code in ("replace", "subtract") else _patterns.combiner(call.bodies[0], "a scatter")
    x, indices, updates = call.args
    if combiner == "subtract":
        combiner, updates = "add", b.apply("negate", updates)
    indices, indexing = _indexing(b, call.hlo, indices)
    return call.emit(b, "scatter", x, indices, updates, combiner=combiner, indexing=indexing)


# Combining elements


def _with_initial(b: Builder, combiner: str, result: Value, initial: Value) -> Value:
    is_identity = _patterns.is_constant(initial, identity(combiner, result.dtype))
    return result if is_identity else b.apply(combiner, result, initial)


def _reduce(b: Builder, call: Call) -> Value | list[Value]:
    if len(call.results) > 1:
        return _arg_extremum(b, call)
    x, initial = call.args
    combiner = _patterns.combiner(call.bodies[0], "a reduction")
    return _with_initial(b, combiner, b.reduce(combiner, x, call.hlo.axes()), initial)


def _arg_extremum(b: Builder, call: Call) -> list[Value]:
    combiner = _patterns.extremum(call.bodies[0])
    x, positions = call.args[:2]
    axes = call.hlo.axes()
    if len(axes) != 1 or not _patterns.is_iota(positions, axes[0]):
        raise Unsupported("a reduction that selects from one tensor by the values of another")
    code = "argmax" if combiner == "maximum" else "argmin"
    dtype = "int64" if positions.dtype == "int64" else "int32"
    index = b.op(code, [x], dtype, call.results[1].shape, axis=axes[0])
    return [b.reduce(for_type(combiner, x.dtype), x, axes), b.convert(index, positions.dtype)]


def _reduce_window(b: Builder, call: Call) -> Value | list[Value]:
    if not _patterns.is_combiner(call.bodies[0]):
        count = len(call.results)
        return _windows.reduce(b, call.bodies[0], call.args[:count], call.args[count:], call.hlo.window())
    combiner = _patterns.combiner(call.bodies[0], "pooling or a cumulative operation")
    x, initial = call.args
    window = call.hlo.window()
    result = _cumulative(b, combiner, x, window) or call.emit(b, "reduce_window", x, combiner=combiner, window=window)
    return _with_initial(b, combiner, result, initial)


def _cumulative(b: Builder, combiner: str, x: Value, window: list[dict[str, int]]) -> Value | None:
    """Return the cumulative operation that a window over a whole axis computes, or None for any other window."""
    axes = [axis for axis, taps in enumerate(window) if taps != _windows.NONE]
    if len(axes) != 1:
        return None
    (axis,) = axes
    size = x.shape[axis]
    for side in "low", "high":
        extra = window[axis][side] - (size - 1)  # an exclusive sum has one more result, of padding alone
        if extra in (0, 1) and window[axis] == _windows.NONE | {"size": size, side: size - 1 + extra}:
            result = b.op("cumulative", [x], x.dtype, x.shape, combiner=combiner, axis=axis, backward=side == "high")
            if not extra:
                return result
            edge = b.constant(np.full((*x.shape[:axis], 1, *x.shape[axis + 1 :]), identity(combiner, x.dtype)), x.dtype)
            return b.concatenate([edge, result] if side == "low" else [result, edge], axis)
    return None


def _select_and_scatter(b: Builder, call: Call) -> Value:
    x, source, initial = call.args
    if _patterns.operation(call.bodies[1]) != "add":
        raise Unsupported("a gradient of pooling that is not a sum")
    combiner = _patterns.selection(call.bodies[0])
    result = call.emit(b, "select_and_scatter", x, source, combiner=combiner, window=call.hlo.window())
    return _with_initial(b, "add", result, initial)


def _dot(b: Builder, call: Call) -> Value:
    result = call.results[0]
    dtype = "int32" if result.dtype == "bool" else result.dtype
    args = [b.convert(arg, dtype) for arg in call.args]
    return b.convert(b.op("dot", args, dtype, result.shape, dot=call.hlo.dot_axes()), result.dtype)


def _convolution(b: Builder, call: Call) -> Value:
    result = call.results[0]
    dtype = result.dtype if result.is_float else "float64"
    x, kernel = (b.convert(arg, dtype) for arg in call.args)
    axes = call.hlo.convolution_axes()
    reversals = zip(axes["kernel"][2:], call.hlo.window_reversals())
    kernel = b.reverse(kernel, [axis for axis, is_reversed in reversals if is_reversed])
    sums = b.op("convolution", [x, kernel], dtype, result.shape, convolution=axes, window=call.hlo.window())
    return b.convert(sums, result.dtype)


# Ordering elements


def _sort(b: Builder, call: Call) -> list[Value]:
    (axis,) = call.hlo.axes()
    directions = _patterns.directions(call.bodies[0])
    keys = next((i for i, direction in enumerate(directions) if direction != directions[0]), len(directions))
    # The format's sort is stable, so it needs no key that breaks ties by position.
    others = zip(call.args[keys:], directions[keys:])
    if not directions[0] or any(sign < 0 or sign > 0 and not _patterns.is_iota(x, axis) for x, sign in others):
        raise Unsupported("a sort whose keys have different directions")
    return b.emit("sort", call.args, call.results, axis=axis, keys=keys, descending=directions[0] < 0)


def _top_k(b: Builder, call: Call, descending: bool) -> list[Value]:
    values, indices = call.results
    results = b.emit("top_k", call.args, [values, Value("int32", indices.shape)], descending=descending)
    return [results[0], b.convert(results[1], indices.dtype)]


def _custom_call(b: Builder, call: Call) -> list[Value]:
    target = call.hlo.target()
    if target == "TopK":
        return _top_k(b, call, descending=True)
    if target == "Sharding":
        return call.args
    if "callback" in target:
        raise Unsupported("a callback into Python, such as jax.pure_callback,")
    match = _LAPACK_ROUTINE.fullmatch(target)
    routine = match[1] if match else _ROUTINES_OF_XLA.get(target, "")
    if routine in _ROUTINES:
        results = _ROUTINES[routine](b, call)
        return results + [b.full(0, status.dtype, status.shape) for status in call.results[len(results) :]]
    is_spectral = target.startswith("lapack") or target == "Eigh"
    raise Unsupported("eigenvalues, singular values and their like" if is_spectral else f"the native function {target}")


# Matrices


def _solve(b: Builder, call: Call) -> Value:
    a, y = call.args
    return _matrices.solve_triangular(b, a, y, **call.hlo.triangular_system())


def _solve_as_lapack(b: Builder, call: Call) -> list[Value]:
    a, y, *factors = call.args  # earlier releases of JAX pass a factor of 1
    options = call.hlo.lapack_options()
    x = _matrices.solve_triangular(
        b,
        a,
        b.apply("multiply", y, *factors) if factors else y,
        is_left=options["side"] == "L",
        is_lower=options["uplo"] == "L",
        is_transposed=options["trans_x"] != "N",
        has_unit_diagonal=options["diag"] == "U",
    )
    return [x]


# These omit LAPACK's last result, a status. Where it would report a failure, the other results have NaN or infinities.
_ROUTINES: dict[str, Callable[[Builder, Call], list[Value]]] = {
    "geqrf": lambda b, call: _matrices.qr(b, *call.args),
    "getrf": lambda b, call: _matrices.lu(b, *call.args),
    "orgqr": lambda b, call: [_matrices.reflections(b, *call.args)],
    "potrf": lambda b, call: [_matrices.cholesky(b, call.args[0], call.hlo.lapack_options()["uplo"] == "L")],
    "trsm": _solve_as_lapack,
}


_RULES: dict[str, Rule] = {
    "bitcast-convert": _bitcast,
    "broadcast": lambda b, call: b.broadcast(call.args[0], call.results[0].shape, call.hlo.axes()),
    "cholesky": lambda b, call: _matrices.cholesky(b, call.args[0], call.hlo.reads_lower_triangle()),
    "compare": lambda b, call: b.apply(_COMPARISONS[call.hlo.direction()], *call.args),
    "concatenate": lambda b, call: b.concatenate(call.args, call.hlo.axes()[0]),
    "convert": lambda b, call: b.convert(call.args[0], call.results[0].dtype),
    "convolution": _convolution,
    "custom-call": _custom_call,
    "dot": _dot,
    "dynamic-slice": lambda b, call: call.emit(b, "dynamic_slice", *call.args),
    "dynamic-update-slice": lambda b, call: call.emit(b, "dynamic_update_slice", *call.args),
    "gather": _gather,
    "iota": lambda b, call: call.emit(b, "iota", axis=call.hlo.axes()[0]),
    "pad": _pad,
    "reduce": _reduce,
    "reduce-window": _reduce_window,
    "reshape": lambda b, call: b.reshape(call.args[0], call.results[0].shape),
    "reverse": lambda b, call: b.reverse(call.args[0], call.hlo.axes()),
    "rng-bit-generator": lambda b, call: _random.seeded_bits(b, call.args[0], call.results[1]),
    "scatter": _scatter,
    "select-and-scatter": _select_and_scatter,
    "slice": _slice,
    "sort": _sort,
    "topk": lambda b, call: _top_k(b, call, call.hlo.takes_largest()),
    "transpose": lambda b, call: b.transpose(call.args[0], call.hlo.axes()),
    "triangular-solve": _solve,
}
