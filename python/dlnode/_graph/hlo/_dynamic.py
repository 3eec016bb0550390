"""Expresses tensors whose length depends on the data, such as the result of tf.boolean_mask, with static shapes.

XLA gives such an axis its largest possible size, and a length that is computed in the step. The elements beyond the
length are arbitrary. This module follows the lengths through the operations, in `Value.lengths`, and masks those
elements wherever an operation would combine them with others.
"""

import math
from collections.abc import Callable, Iterable

import numpy as np

from dlnode._graph._functions import Builder, Unsupported, Value
from dlnode._graph.hlo import _rules
from dlnode._graph.hlo._module import Array
from dlnode._graph.hlo._rules import Call

Lengths = dict[int, Value]  # by axis; each is a scalar int32

_OWN_OPCODES = {"dynamic-reshape", "get-dimension-size", "set-dimension-size"}
_ELEMENTWISE = {*_rules.ELEMENTWISE, *_rules.FORMULAS, "compare", "convert"}

# Only these operations of TensorFlow may move elements along a dynamic axis. Others, such as Roll, take the largest
# possible length for the real one.
_AWARE_OF_LENGTHS = """Cumprod Cumsum CumulativeLogsumexp Pad PadV2 Slice StridedSlice StridedSliceGrad
    XlaDynamicUpdateSlice XlaKeyValueSort""".split()

# These pad or cut an operand whose largest possible length is not that of the other one, and then restore its length.
_AWARE_OF_LENGTHS += """Add AddV2 Div DivNoNan Equal Greater GreaterEqual Less LessEqual LogicalAnd LogicalOr Maximum
    Minimum Mul NotEqual Pow RealDiv SquaredDifference Sub""".split()


def unsupported(use: str) -> Unsupported:
    return Unsupported(
        f"{use} a tensor whose shape depends on the data, as after tf.boolean_mask,",
        "Keep the shape, and give the unwanted elements the weight 0 with tf.where",
    )


def length(b: Builder, x: Value, axis: int) -> Value:
    """Return the length of any axis, dynamic or not."""
    return x.lengths.get(axis) or b.constant(x.shape[axis], "int32")


def applies(call: Call) -> bool:
    return call.hlo.opcode in _OWN_OPCODES or any(arg.lengths for arg in call.args)


def convert(b: Builder, call: Call) -> list[Value]:
    """Append the operations of an instruction that involves lengths, and return its results. Raises Unsupported."""
    opcode = call.hlo.opcode
    if opcode == "get-dimension-size":
        return [length(b, call.args[0], call.hlo.axes()[0])]
    if opcode == "set-dimension-size":
        (x, given), (axis,) = call.args, call.hlo.axes()
        others = {other: known for other, known in x.lengths.items() if other != axis}
        return [_with_lengths(b, x, others | ({axis: given} if axis in _dynamic_axes(call) else {}))]
    if opcode == "dynamic-reshape":
        return [_dynamic_reshape(b, call)]
    if opcode == "concatenate" and any(call.hlo.axes()[0] in arg.lengths for arg in call.args):
        return [_concatenate(b, call)]
    if opcode == "dynamic-update-slice":
        return [_update_slice(b, call)]
    if opcode == "sort" and any(call.hlo.axes()[0] in arg.lengths for arg in call.args):
        return _sort(b, call)

    rule = _elementwise if opcode in _ELEMENTWISE else _RULES.get(opcode)
    if not rule:
        raise unsupported(f"XLA's operation {opcode} on")
    args, lengths = rule(b, call)
    if not lengths.keys() >= set(_dynamic_axes(call)):
        raise unsupported(f"this form of {opcode} on")
    return [_with_lengths(b, result, lengths) for result in _rules.convert(b, call._replace(args=args))]


def _dynamic_axes(call: Call) -> tuple[int, ...]:
    """Return the axes of the first result that are dynamic according to XLA."""
    shape = call.hlo.shape if isinstance(call.hlo.shape, Array) else call.hlo.shape[0]
    return shape.dynamic_axes if isinstance(shape, Array) else ()


def _require_aware(call: Call, changed: Iterable[int]) -> None:
    """Refuse an instruction that changes a dynamic axis, unless its source is known to regard the length."""
    is_along = any(axis in arg.lengths for axis in changed for arg in call.args)
    if is_along and call.hlo.source_type() not in _AWARE_OF_LENGTHS:
        raise unsupported(f"the operation {call.hlo.source_type() or call.hlo.opcode} along")


def _resized_axes(call: Call) -> list[int]:
    return [axis for axis, size in enumerate(call.results[0].shape) if size != call.args[0].shape[axis]]


def _with_lengths(b: Builder, x: Value, lengths: Lengths) -> Value:
    """Return a value with the elements of x. It is a new one if the lengths differ, since x may have other uses."""
    if x.lengths == lengths:
        return x
    copy = b.op("reshape", [x], x.dtype, x.shape)
    copy.lengths = lengths
    return copy


def masked(b: Builder, x: Value, lengths: Lengths, fill: Value | int) -> Value:
    """Replace the elements beyond some lengths."""
    filler = fill if isinstance(fill, Value) else b.constant(fill, x.dtype)
    for axis, size in lengths.items():
        x = b.apply("select", b.apply("less", b.iota("int32", x.shape, axis), size), x, filler)
    return x


def _along(x: Value, axes: Iterable[int]) -> Lengths:
    return {axis: x.lengths[axis] for axis in axes if axis in x.lengths}


def _renumbered(x: Value, axes: Iterable[int], first: int = 0) -> Lengths:
    """Return the lengths of a result whose consecutive axes are the given ones of x."""
    return {new: x.lengths[old] for new, old in enumerate(axes, first) if old in x.lengths}


def _others(x: Value, axes: Iterable[int]) -> list[int]:
    return sorted(set(range(x.rank)).difference(axes))


def _dynamic_reshape(b: Builder, call: Call) -> Value:
    x, *sizes = call.args
    lengths = {axis: sizes[axis] for axis in _dynamic_axes(call)}
    if x.rank == 1 and any(math.prod(call.results[0].shape[:axis]) > 1 for axis in lengths):
        return _unflatten(b, x, call.results[0].shape, lengths)
    if x.shape != call.results[0].shape:
        _reshaped_axes(x, call)
    return _with_lengths(b, b.reshape(x, call.results[0].shape), lengths)


def _unflatten(b: Builder, x: Value, shape: tuple[int, ...], lengths: Lengths) -> Value:
    """Reshape a vector into rows of a dynamic length. Each row then begins at its static place."""
    positions = b.iota("int32", shape, 0)
    for axis in range(1, len(shape)):
        scaled = b.apply("multiply", positions, lengths.get(axis) or shape[axis])
        positions = b.apply("add", scaled, b.iota("int32", shape, axis))
    return _with_lengths(b, _take(b, x, 0, positions), lengths)


def _concatenate(b: Builder, call: Call) -> Value:
    """Join some parts along a dynamic axis, without the gaps that their arbitrary elements would leave."""
    (axis,), (result,) = call.hlo.axes(), call.results
    positions = sources = b.iota("int32", [result.shape[axis]], 0)
    end, static_end = b.constant(0, "int32"), 0
    for part in call.args:
        in_part = b.apply("add", b.apply("subtract", positions, end), static_end)
        sources = b.apply("select", b.apply("less", positions, end), sources, in_part)
        end, static_end = b.apply("add", end, length(b, part, axis)), static_end + part.shape[axis]
    _, lengths = _elementwise(b, call)
    return _with_lengths(b, _take(b, b.concatenate(call.args, axis), axis, sources), lengths | {axis: end})


def _update_slice(b: Builder, call: Call) -> Value:
    """Write only the valid elements of an update. This is the gradient of a slice with computed limits."""
    x, update, *starts = call.args
    _require_aware(call, update.lengths)
    is_written = b.full(True, "bool", x.shape)
    for axis, start in enumerate(starts):
        count = length(b, call.args[1], axis)
        last_start = b.apply("subtract", x.shape[axis], count)
        first = b.apply("minimum", b.apply("maximum", b.convert(start, "int32"), 0), last_start)
        offsets = b.apply("subtract", b.iota("int32", [x.shape[axis]], 0), first)
        is_inside = b.apply("and", b.apply("greater_equal", offsets, 0), b.apply("less", offsets, count))
        is_written = b.apply("and", is_written, b.broadcast(is_inside, x.shape, [axis]))
        update = _take(b, update, axis, offsets)
    return _with_lengths(b, b.apply("select", is_written, update, x), x.lengths)


def _sort(b: Builder, call: Call) -> list[Value]:
    """Sort all elements, and then move the arbitrary ones to the end, which keeps the order of the others."""
    _require_aware(call, call.hlo.axes())
    (axis,), (_, lengths) = call.hlo.axes(), _elementwise(b, call)
    is_beyond = b.apply("greater_equal", b.iota("int32", call.args[0].shape, axis), lengths[axis])
    mixed = call._replace(args=[*call.args, is_beyond], results=[*call.results, is_beyond.like()])
    *values, is_beyond = _rules.convert(b, mixed)
    args = [is_beyond, *values]
    _, *results = b.emit("sort", args, [arg.like() for arg in args], axis=axis, keys=1)
    return [_with_lengths(b, result, lengths) for result in results]


def _take(b: Builder, x: Value, axis: int, positions: Value) -> Value:
    """Return the slices of x at some positions along an axis, which the axes of the positions replace."""
    shape = *x.shape[:axis], *positions.shape, *x.shape[axis + 1 :]
    indexing = {
        "window_axes": [*range(axis), *range(axis + positions.rank, len(shape))],
        "collapsed": [axis],
        "indexed": [axis],
    }
    sizes = [1 if other == axis else size for other, size in enumerate(x.shape)]
    vectors = b.reshape(positions, (*positions.shape, 1))
    return b.op("gather", [x, vectors], x.dtype, shape, sizes=sizes, indexing=indexing)


def _reshaped_axes(x: Value, call: Call) -> list[tuple[int, int]]:
    """Pair the dynamic axes of an operand and its reshape. The valid elements must be the same in both."""
    shape = call.results[0].shape
    pairs = list(zip(sorted(x.lengths), _dynamic_axes(call)))
    is_aligned = all(math.prod(x.shape[:old]) == math.prod(shape[:new]) for old, new in pairs)
    keeps_outer = all(x.shape[old] == shape[new] for old, new in pairs[:-1])
    if not (len(x.lengths) == len(_dynamic_axes(call)) and is_aligned and keeps_outer):
        raise unsupported("this reshape of")
    return pairs


# Each rule returns the operands for the static operation, and the lengths of its results.

_Outcome = tuple[list[Value], Lengths]


def _elementwise(_: Builder, call: Call) -> _Outcome:
    return call.args, {axis: size for arg in call.args for axis, size in arg.lengths.items()}


def _reshape(b: Builder, call: Call) -> _Outcome:
    (x,), shape = call.args, call.results[0].shape
    lengths = {}
    for old, new in _reshaped_axes(x, call):
        common = math.gcd(x.shape[old], shape[new])
        scaled = b.apply("multiply", x.lengths[old], shape[new] // common)
        lengths[new] = b.apply("divide", scaled, x.shape[old] // common)
    return call.args, lengths


def _broadcast(_: Builder, call: Call) -> _Outcome:
    return call.args, {call.hlo.axes()[axis]: size for axis, size in call.args[0].lengths.items()}


def _transpose(_: Builder, call: Call) -> _Outcome:
    return call.args, _renumbered(call.args[0], call.hlo.axes())


def _along_static_axes(b: Builder, call: Call) -> _Outcome:
    """Allow an operation that moves elements only along the other axes."""
    args, lengths = _elementwise(b, call)
    if not lengths.keys().isdisjoint(call.hlo.axes()):
        raise unsupported(f"the operation {call.hlo.opcode} along")
    return args, lengths


def _slice(b: Builder, call: Call) -> _Outcome:
    """A slice has those of its elements that lie before the length."""
    (x,), resized = call.args, _resized_axes(call)
    _require_aware(call, resized)
    lengths = _along(x, _others(x, resized))
    for axis in sorted(x.lengths.keys() & resized & set(_dynamic_axes(call))):
        start, limit, stride = call.hlo.ranges()[axis].values()
        available = b.apply("maximum", b.apply("subtract", b.apply("minimum", x.lengths[axis], limit), start), 0)
        lengths[axis] = b.apply("divide", b.apply("add", available, stride - 1), stride)
    return call.args, lengths


def _dynamic_slice(_: Builder, call: Call) -> _Outcome:
    """A slice keeps the lengths of the axes that it covers whole. TensorFlow sets any others afterwards."""
    x, resized = call.args[0], _resized_axes(call)
    _require_aware(call, resized)
    return call.args, _along(x, _others(x, resized))


def _pad(b: Builder, call: Call) -> _Outcome:
    """The padding at the end begins at the length."""
    (x, fill), padding = call.args, call.hlo.padding()
    changed = _along(x, (axis for axis in x.lengths if any(padding[axis].values())))
    _require_aware(call, changed)
    if any(padding[axis]["interior"] for axis in changed):
        raise unsupported("the gradient of a strided slice of")
    longer = {axis: b.apply("add", x.lengths[axis], padding[axis]["low"] + padding[axis]["high"]) for axis in changed}
    return [masked(b, x, changed, fill), fill], x.lengths | longer


def _reduce_window(b: Builder, call: Call) -> _Outcome:
    """Allow a cumulative operation, and pooling along the other axes."""
    x, initial = call.args[0], call.args[len(call.results)]
    window = call.hlo.window()
    _require_aware(call, (axis for axis, taps in enumerate(window) if taps["size"] > 1))
    is_aligned = all(window[axis]["stride"] == 1 and call.results[0].shape[axis] == x.shape[axis] for axis in x.lengths)
    if len(call.results) > 1 or not is_aligned:
        raise unsupported("pooling along")
    return [masked(b, x, x.lengths, initial), initial], x.lengths


def _reduce(b: Builder, call: Call) -> _Outcome:
    x, axes = call.args[0], call.hlo.axes()
    initial = call.args[len(call.results)]
    return [masked(b, x, _along(x, axes), initial), *call.args[1:]], _renumbered(x, _others(x, axes))


def _dot(b: Builder, call: Call) -> _Outcome:
    (left, right), axes = call.args, call.hlo.dot_axes()
    summed = _renumbered(left, axes["left_sum"]) | _renumbered(right, axes["right_sum"])
    args = [
        masked(b, x, {axes[side][i]: size for i, size in summed.items()}, 0)
        for x, side in ((left, "left_sum"), (right, "right_sum"))
    ]
    from_left = [*axes["left_batch"], *_others(left, axes["left_batch"] + axes["left_sum"])]
    from_right = _others(right, axes["right_batch"] + axes["right_sum"])
    lengths = _renumbered(right, axes["right_batch"]) | _renumbered(left, from_left)
    return args, lengths | _renumbered(right, from_right, len(from_left))


def _gather(_: Builder, call: Call) -> _Outcome:
    (x, indices), (indexing, vector_axis) = call.args, call.hlo.indexing()
    windows = zip(_others(x, indexing["collapsed"] + indexing["operand_batch"]), indexing["window_axes"])
    lengths = {new: x.lengths[old] for old, new in windows if old in x.lengths and old not in indexing["indexed"]}
    outer = zip(_others(indices, [vector_axis]), _others(call.results[0], indexing["window_axes"]))
    return call.args, lengths | {new: indices.lengths[old] for old, new in outer if old in indices.lengths}


def _scatter(b: Builder, call: Call) -> _Outcome:
    """An index beyond the length is moved out of range, so that its update is dropped."""
    indexing, _ = call.hlo.indexing()
    if len(call.args) != 3 or _along(call.args[2], indexing["window_axes"]) and not call.args[0].lengths:
        raise unsupported("this scatter of")
    x, indices, updates = call.args
    return [x, masked(b, indices, used_indices(call), np.iinfo(indices.dtype).max), updates], x.lengths


def used_indices(call: Call) -> Lengths:
    """Return the lengths within which the indices of a scatter are valid and have an update."""
    (_, indices, updates), (indexing, vector_axis) = call.args, call.hlo.indexing()
    outer = zip(_others(indices, [vector_axis]), _others(updates, indexing["window_axes"]))
    return indices.lengths | {own: updates.lengths[theirs] for own, theirs in outer if theirs in updates.lengths}


_RULES: dict[str, Callable[[Builder, Call], _Outcome]] = {
    "broadcast": _broadcast,
    "concatenate": _along_static_axes,
    "dot": _dot,
    "dynamic-slice": _dynamic_slice,
    "gather": _gather,
    "pad": _pad,
    "reduce": _reduce,
    "reduce-window": _reduce_window,
    "reshape": _reshape,
    "reverse": _along_static_axes,
    "scatter": _scatter,
    "slice": _slice,
    "sort": _along_static_axes,
    "transpose": _transpose,
}
