"""Expresses a reduction over windows whose function is no combiner of the format, by applying it to shifted tensors.

Examples are the cumulative logsumexp, and the second derivative of max pooling.
"""

import itertools
import math
from collections.abc import Sequence

from dlnode._graph._functions import Builder, Function, Unsupported, Value

Window = list[dict[str, int]]  # an entry for each axis

NONE = {"size": 1, "stride": 1, "low": 0, "high": 0, "dilation": 1, "input_dilation": 1}  # an axis that is kept

_MOST_TAPS = 128


def reduce(b: Builder, body: Function, tensors: list[Value], initials: list[Value], window: Window) -> list[Value]:
    """Return the results of reduce-window. As XLA does, this takes the initial values for the function's identity."""
    padding = [{"low": taps["low"], "high": taps["high"], "interior": taps["input_dilation"] - 1} for taps in window]
    padded = [_padded(b, x, initial, padding) for x, initial in zip(tensors, initials)]
    long = [axis for axis, taps in enumerate(window) if taps["size"] > 1]
    if len(long) == 1 and all(taps["stride"] == taps["dilation"] == 1 for taps in window):
        return _by_doubling(b, body, padded, long[0], window[long[0]]["size"])
    if math.prod(taps["size"] for taps in window) > _MOST_TAPS:
        raise Unsupported(f"pooling of more than {_MOST_TAPS} elements with this function")
    places = itertools.product(*(range(taps["size"]) for taps in window))
    results, *others = ([_tap(b, x, window, place) for x in padded] for place in places)
    for values in others:
        results = _applied(b, body, [*results, *values])
    return results


def _by_doubling(b: Builder, body: Function, tensors: list[Value], axis: int, size: int) -> list[Value]:
    """Join the windows of half the size, and then add one element if the size is odd."""
    if size == 1:
        return tensors
    count = tensors[0].shape[axis] - size + 1
    halves = _by_doubling(b, body, tensors, axis, size // 2)

    def shifted(values: list[Value], start: int) -> list[Value]:
        return [b.slice(x, axis, start, start + count) for x in values]

    results = _applied(b, body, [*shifted(halves, 0), *shifted(halves, size // 2)])
    return _applied(b, body, [*results, *shifted(tensors, size - 1)]) if size % 2 else results


def _padded(b: Builder, x: Value, fill: Value, padding: Window) -> Value:
    shape = [n + (n - 1) * axis["interior"] + axis["low"] + axis["high"] for n, axis in zip(x.shape, padding)]
    return b.op("pad", [x, fill], x.dtype, shape, padding=padding)


def _tap(b: Builder, x: Value, window: Window, place: Sequence[int]) -> Value:
    """Return the elements that all windows have at one place."""
    ranges = []
    for length, taps, index in zip(x.shape, window, place):
        after = (taps["size"] - 1 - index) * taps["dilation"]
        ranges.append({"start": index * taps["dilation"], "limit": length - after, "stride": taps["stride"]})
    return b.op("slice", [x], x.dtype, [len(range(*part.values())) for part in ranges], ranges=ranges)


def _applied(b: Builder, body: Function, args: list[Value]) -> list[Value]:
    """Apply a function of scalars to each element of some tensors."""
    shape, known = args[0].shape, dict(zip(body.inputs, args))
    for op in body.ops:
        result, *others = op.results
        if result.rank or others or op.bodies or op.attributes and op.code != "constant":
            raise Unsupported(f"pooling or a cumulative operation whose function uses {op.code}")
        if op.code == "constant":
            known[result] = b.full(op.attributes["data"], result.dtype, shape)
        else:
            known[result] = b.op(op.code, [known[arg] for arg in op.args], result.dtype, shape)
    return [known[output] for output in body.outputs]
