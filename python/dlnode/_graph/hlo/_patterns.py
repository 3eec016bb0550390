"""Recognizes the scalar functions that HLO gives to reductions, windows, scatters and sorts.

The format names these functions. Each framework and release writes a comparison in another way, so comparisons are
recognized by their results on sample values.
"""

import itertools
import math
from collections.abc import Callable, Sequence
from typing import Any

import numpy as np

from dlnode._graph._functions import Function, Op, Unsupported, Value

_COMBINERS = {"add", "multiply", "maximum", "minimum", "and", "or"}
_SAMPLES = -3, -1, 0, 2, 5

_FUNCTIONS: dict[str, Callable[..., Any]] = {
    **{name: getattr(np, name) for name in "add subtract multiply divide maximum minimum abs exp".split()},
    **{name: getattr(np, name) for name in "equal not_equal less less_equal greater greater_equal".split()},
    "and": np.bitwise_and,
    "or": np.bitwise_or,
    "xor": np.bitwise_xor,
    "not": np.invert,
    "negate": np.negative,
    "is_finite": np.isfinite,
    "select": np.where,
    "convert": np.asarray,
}


def operation(body: Function) -> str | None:
    """Return the code of the one operation that a function applies to its two inputs, or "replace" for the second."""
    if len(body.inputs) != 2:
        return None
    (result,) = body.outputs
    if result is body.inputs[1]:
        return "replace"
    if result.op and result.op.args == body.inputs:
        return result.op.code
    if result.op and result.op.args == body.inputs[::-1] and result.op.code in _COMBINERS:
        return result.op.code
    return None


def is_combiner(body: Function) -> bool:
    return operation(body) in _COMBINERS


def combiner(body: Function, what: str) -> str:
    """Return the combiner that a function is."""
    code = operation(body)
    if code is None or code not in _COMBINERS:
        raise Unsupported(f"{what} with a function other than a sum, product, maximum, minimum, `and` or `or`")
    return code


def extremum(body: Function) -> str:
    """Return "maximum" or "minimum" for a function of two (value, index) pairs that selects the first such value."""
    if len(body.inputs) == 4:
        left, right = _sample_pairs(body.inputs[0].dtype)
        for name, is_better in ("maximum", np.greater), ("minimum", np.less):
            in_order = evaluate(body, [left, 0, right, 1])[1] == is_better(right, left)
            swapped = evaluate(body, [right, 1, left, 0])[1] == is_better(right, left)
            if in_order.all() and swapped.all():
                return name
    raise Unsupported("a reduction of several tensors other than argmax and argmin")


def selection(body: Function) -> str:
    """Return "maximum" or "minimum" for the comparison by which the gradient of pooling selects an element."""
    left, right = _sample_pairs(body.inputs[0].dtype)
    (keeps_left,) = evaluate(body, [left, right])
    for name, is_as_good in ("maximum", np.greater_equal), ("minimum", np.less_equal):
        if (keeps_left == is_as_good(left, right)).all():
            return name
    raise Unsupported("the gradient of a pooling other than max and min pooling")


def directions(comparator: Function) -> list[int]:
    """Return for each operand of a sort how it orders elements whose other operands are equal.

    That is 1 for ascending, -1 for descending, and 0 for not at all.
    """
    found = []
    for first in range(0, len(comparator.inputs), 2):
        left, right = _sample_pairs(comparator.inputs[first].dtype)
        args: list[Any] = [0] * len(comparator.inputs)
        args[first : first + 2] = left, right
        (precedes,) = evaluate(comparator, args)
        orders = {1: left < right, -1: left > right, 0: False}
        matches = [direction for direction, order in orders.items() if ((precedes == order) | (left == right)).all()]
        if not matches:
            raise Unsupported("a sort that is neither ascending nor descending")
        found.append(matches[0])
    return found


def is_iota(value: Value, axis: int) -> bool:
    """Report whether each element of a value is known to be its own index along an axis."""
    op = value.op
    if op and op.code == "broadcast" and axis in op.attributes["axes"]:
        return is_iota(op.args[0], op.attributes["axes"].index(axis))
    if op and op.code == "reshape" and value.shape[axis] == math.prod(value.shape):  # as for a batch of one sample
        source = op.args[0]
        return any(is_iota(source, i) for i, size in enumerate(source.shape) if size == value.shape[axis])
    return bool(op and op.code == "iota" and op.attributes["axis"] == axis)


def is_constant(value: Value, scalar: Any) -> bool:
    """Report whether a scalar value is known to equal a number."""
    op = value.op
    if op and op.code in ("convert", "reshape"):
        return is_constant(op.args[0], scalar)
    return bool(op and op.code == "constant" and op.attributes["data"] == scalar)


def _sample_pairs(dtype: str) -> tuple[Any, Any]:
    """Return all pairs of some values of a type, as two arrays."""
    left, right = np.array(list(itertools.product(_SAMPLES, repeat=2))).astype(dtype).T
    return left, right


def evaluate(function: Function, args: Sequence[Any]) -> list[Any]:
    """Apply an element-wise function to arrays of any shape. Raises Unsupported for any other function."""
    known = {value: np.array(arg, value.dtype) for value, arg in zip(function.inputs, args)}
    for op in function.ops:
        result = _apply(op, [known[arg] for arg in op.args])
        known[op.results[0]] = np.array(result).astype(op.results[0].dtype)
    return [known[output] for output in function.outputs]


def _apply(op: Op, args: list[Any]) -> Any:
    if op.code == "constant" and not op.results[0].rank:
        return op.attributes["data"]
    if op.code == "broadcast" and not op.args[0].rank:
        return args[0]
    if op.code == "bitcast":
        return args[0].view(op.results[0].dtype)
    if op.code not in _FUNCTIONS:
        raise Unsupported(f"a comparison that uses the operation {op.code}")
    return _FUNCTIONS[op.code](*args)
