"""Gives each loop a bound on its iterations.

A bound follows from a counter that advances by a constant toward a limit. The limit need not be a constant: the loop of
a gradient counts up to the final counter of the forward loop. So the analysis tracks an interval for small integers.
"""

from collections.abc import Iterator
from typing import Any, NamedTuple

import numpy as np

from dlnode._graph._functions import Function, Op, Value

STATED_BOUND = 100_000  # the iterations of a loop for which no bound can be derived

_LARGEST_BOUND = 1 << 24  # that the format allows
_LARGEST_TRACKED = 16  # elements; enough for a shape

# For a comparison `counter ? limit`: the direction in which the counter ends the loop, and whether the limit passes.
_COMPARISONS = {"less": (1, False), "less_equal": (1, True), "greater": (-1, False), "greater_equal": (-1, True)}


class _Interval(NamedTuple):
    """The least and the greatest value of each element, as arrays of Python's integers, which cannot overflow."""

    low: Any
    high: Any


_Known = dict[Value, _Interval]


def bound_loops(function: Function) -> list[str]:
    """Set the bound of each loop. Return the origins of those that have got STATED_BOUND."""
    return _bound_loops(function, {})


def _bound_loops(function: Function, known: _Known) -> list[str]:
    stated = []
    for op in function.ops:
        if op.code == "while":
            stated += _bound_loop(op, known)
        elif op.code == "conditional":
            for branch in op.bodies:
                operands = zip(branch.inputs, op.args[1:])
                stated += _bound_loops(branch, {inner: known[outer] for inner, outer in operands if outer in known})
        else:
            _track(op, known)
    return stated


def _bound_loop(op: Op, known: _Known) -> list[str]:
    """Set the bound of a loop and of those within it, and add the intervals of its counters to `known`."""
    condition, body = op.bodies
    starts = {i: known[arg] for i, arg in enumerate(op.args) if arg in known}
    invariants = {i: start for i, start in starts.items() if body.outputs[i] is body.inputs[i]}
    in_condition, in_body = (_tracked(part, invariants) for part in op.bodies)
    steps = {i: step for i in starts if (step := _step(body.inputs[i], body.outputs[i], in_body))}

    bounds = []
    for counter, direction, limit in _limits(condition.outputs[0], in_condition):
        i = condition.inputs.index(counter) if counter in condition.inputs else -1
        if steps.get(i, 0) * direction > 0:
            distance = limit - starts[i].low.item() if direction > 0 else starts[i].high.item() - limit
            bounds.append(-(-distance // abs(steps[i])))
    bound = op.attributes["bound"] = min(max(min(bounds, default=STATED_BOUND), 1), _LARGEST_BOUND)

    ranges = dict(invariants)
    for i, step in steps.items():
        ranges[i] = _interval(starts[i].low + min(step * bound, 0), starts[i].high + max(step * bound, 0))
    known.update({op.results[i]: interval for i, interval in ranges.items()})
    stated = [] if bounds else [op.origin]
    for part in op.bodies:
        stated += _bound_loops(part, {part.inputs[i]: interval for i, interval in ranges.items()})
    return stated


def _step(before: Value, after: Value, known: _Known) -> int:
    """Return the constant that an iteration adds to a scalar, or 0 if there is none."""
    op = after.op
    if before.rank or not op or op.code not in ("add", "subtract"):
        return 0
    orders = [op.args, op.args[::-1]] if op.code == "add" else [op.args]
    for counter, step in orders:
        if counter is before and step in known and known[step].low == known[step].high:
            return int(known[step].low.item()) * (1 if op.code == "add" else -1)
    return 0


def _limits(condition: Value, known: _Known) -> Iterator[tuple[Value, int, int]]:
    """Yield each scalar that a condition limits, the direction of that limit, and a value at which the loop ends."""
    op = condition.op
    if op and op.code == "and":
        for part in op.args:
            yield from _limits(part, known)
    elif op and op.code in _COMPARISONS:
        direction, passes = _COMPARISONS[op.code]
        for (counter, limit), sign in (op.args, direction), (op.args[::-1], -direction):
            if limit in known:
                farthest = known[limit].high if sign > 0 else known[limit].low
                yield counter, sign, farthest.item() + sign * passes


def _tracked(function: Function, inputs: dict[int, _Interval]) -> _Known:
    """Return the intervals that follow from those of some inputs."""
    known = {function.inputs[i]: interval for i, interval in inputs.items()}
    for op in function.ops:
        _track(op, known)
    return known


def _track(op: Op, known: _Known) -> None:
    """Add the interval of an operation's result to `known`, if it follows from those of the operands."""
    result = op.results[0]
    if "int" not in result.dtype or result.size > _LARGEST_TRACKED or not all(arg in known for arg in op.args):
        return
    interval = _result(op, [known[arg] for arg in op.args])
    limits = np.iinfo(result.dtype)
    if interval and (interval.low >= limits.min).all() and (interval.high <= limits.max).all():
        known[result] = interval


def _result(op: Op, args: list[_Interval]) -> _Interval | None:
    if op.code == "subtract":
        return _interval(args[0].low - args[1].high, args[0].high - args[1].low)
    if op.code == "multiply":
        corners = np.array([left * right for left in args[0] for right in args[1]], object)
        return _interval(corners.min(axis=0), corners.max(axis=0))
    low = _monotonic(op, [arg.low for arg in args])
    return None if low is None else _interval(low, _monotonic(op, [arg.high for arg in args]))


def _monotonic(op: Op, args: list[Any]) -> Any:
    """Return the result of an operation that never falls when an operand rises, or None for any other."""
    if op.code == "constant":
        return op.attributes["data"].tolist()
    if op.code in ("convert", "reshape"):
        return args[0].reshape(op.results[0].shape)
    if op.code in ("add", "maximum", "minimum"):
        return getattr(np, op.code)(*args)
    if op.code == "concatenate":
        return np.concatenate(args, op.attributes["axis"])
    if op.code == "slice":
        return args[0][tuple(slice(*part.values()) for part in op.attributes["ranges"])]
    return None


def _interval(low: Any, high: Any) -> _Interval:
    return _Interval(np.array(low, object), np.array(high, object))
