"""Equivalents for the slices of TensorFlow that XLA gets wrong: those with computed limits or of a dynamic length."""

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

import tensorflow as tf

from dlnode.keras._traced import _private


@contextlib.contextmanager
def installed() -> Iterator[None]:
    replacements: dict[str, Callable[..., Any]] = {
        "_slice": _sized_slice,
        "resource_strided_slice_assign": _assign_slice,
        "strided_slice": _slice,
    }
    with contextlib.ExitStack() as stack:
        for name, replacement in replacements.items():
            stack.enter_context(_private.intercepted(_private.raw_operations("array_ops"), name, replacement))
        yield


def _slice(original: Callable[..., Any], input: Any, begin: Any, end: Any, strides: Any, **options: Any) -> Any:
    """Take each range of a subscript in an operation of its own, and then its indices and new axes.

    Beside a computed limit, XLA would begin a constant range at 0. If a length depends on the data, it would count a
    negative start from the largest possible length.
    """
    result = original(input=input, begin=begin, end=end, strides=strides, **options)
    if not tf.is_symbolic_tensor(result):
        return result
    x, begin, end, strides = result.op.inputs
    if x.shape.is_fully_defined() and _private.is_constant(begin) and _private.is_constant(end):
        return result
    if not begin.shape.is_fully_defined():  # the number of entries in the subscript is unknown
        return result

    starts, limits, steps = map(_entries, (begin, end, strides))
    ranges = 0  # a bit for each entry that is one
    for i, axis in sliced_axes(len(starts), options).items():
        start = _private.constant_value(starts[i])
        has_static_length = x.shape.rank and x.shape[axis] is not None
        if not has_static_length and (start is None or start < 0):
            starts[i] = _from_start(starts[i], tf.shape(x, begin.dtype)[axis])
        if not options["shrink_axis_mask"] >> i & 1:
            first = None if options["begin_mask"] >> i & 1 else starts[i]
            limit = None if options["end_mask"] >> i & 1 else limits[i]
            x = _range_along(original, x, axis, first, limit, steps[i])
            ranges |= 1 << i

    if options["shrink_axis_mask"] or options["new_axis_mask"]:
        indices = tf.stack([0 if ranges >> i & 1 else start for i, start in enumerate(starts)])
        options.update(begin_mask=ranges, end_mask=ranges, name=None)  # the first operation has taken the name
        x = original(input=x, begin=indices, end=indices + 1, strides=tf.ones_like(indices), **options)
    x.set_shape(result.shape)
    return x


def _entries(vector: Any) -> list[Any]:
    """Return the scalars of a vector. Unlike with tf.unstack, those that were packed as constants remain constants."""
    return list(vector.op.inputs if vector.op.type == "Pack" else tf.unstack(vector))


def _range_along(strided_slice: Callable[..., Any], x: Any, axis: int, first: Any, limit: Any, step: Any) -> Any:
    """Return first:limit:step along one axis. As in Python, a limit may be None, and the axis may be negative."""
    if first is None and limit is None and _private.constant_value(step) == 1:
        return x
    entry, count = (axis, axis + 1) if axis >= 0 else (1, 1 - axis)  # an ellipsis precedes a negative axis
    ellipsis = int(axis < 0)
    whole = 2**count - 1 - ellipsis

    def vector(own: Any, others: int) -> Any:
        entries = [own if i == entry and own is not None else others for i in range(count)]
        return tf.convert_to_tensor(entries, step.dtype)

    return strided_slice(
        input=x,
        begin=vector(first, 0),
        end=vector(limit, 0),
        strides=vector(step, 1),
        begin_mask=whole if first is None else whole - 2**entry,
        end_mask=whole if limit is None else whole - 2**entry,
        ellipsis_mask=ellipsis,
    )


def sliced_axes(count: int, options: dict[str, Any]) -> dict[int, int]:
    """Return the axis for each entry of a subscript that has one. After an ellipsis, the axes are negative."""
    ellipsis = options["ellipsis_mask"].bit_length() - 1 if options["ellipsis_mask"] else count
    entries = [i for i in range(count) if i != ellipsis and not options["new_axis_mask"] >> i & 1]
    return {i: n if i < ellipsis else n - len(entries) for n, i in enumerate(entries)}


def _sized_slice(original: Callable[..., Any], input: Any, begin: Any, size: Any, name: str | None = None) -> Any:
    """The size -1 stands for the rest of an axis. XLA knows that only of a constant, and ignores a dynamic length."""
    result = original(input, begin, size, name)
    if not tf.is_symbolic_tensor(result) or result.shape.is_fully_defined() or not result.shape.rank:
        return result
    input, begin, size = result.op.inputs
    counted = tf.where(size < 0, tf.shape(input, size.dtype) - begin, size)
    sizes = [counted[axis] if known is None else known for axis, known in enumerate(result.shape)]
    sized = original(input, begin, tf.stack(sizes))
    sized.set_shape(result.shape)
    return sized


def _assign_slice(original: Callable[..., Any], ref: Any, begin: Any, end: Any, value: Any, **options: Any) -> Any:
    """XLA needs constant limits, but a queue or a memory bank is written at a pointer."""
    given = {"ref": ref, "begin": begin, "end": end, "value": value, **options}
    if tf.executing_eagerly() or _private.is_constant(begin) and _private.is_constant(end):
        return original(**given)
    strides = _private.constant_value(options["strides"])
    has_unit_strides = strides is not None and (strides == 1).all()
    if not has_unit_strides or options["ellipsis_mask"] or options["new_axis_mask"]:
        return original(**given)

    old = tf.raw_ops.ReadVariableOp(resource=ref, dtype=value.dtype)
    kept = [axis for axis in range(old.ndim) if not options["shrink_axis_mask"] >> axis & 1]
    sizes = dict(zip(kept[::-1], value.shape[::-1]))  # the value is broadcast along the other axes
    new = tf.reshape(value, [sizes.get(axis, 1) for axis in range(old.ndim)])
    begin, end = tf.cast(begin, "int32"), tf.cast(end, "int32")
    is_written = tf.constant(True)
    for axis, size in enumerate(old.shape[: begin.shape[0]]):
        first = 0 if options["begin_mask"] >> axis & 1 else _from_start(begin[axis], size)
        limit = size if options["end_mask"] >> axis & 1 else _from_start(end[axis], size)
        offsets = tf.range(size) - first
        is_inside = (offsets >= 0) & (offsets < (limit - first if axis in kept else 1))
        is_written &= tf.reshape(is_inside, [size] + [1] * (old.ndim - 1 - axis))
        new = tf.gather(new, tf.clip_by_value(offsets, 0, new.shape[axis] - 1), axis=axis)
    return tf.raw_ops.AssignVariableOp(resource=ref, value=tf.where(is_written, new, old))


def _from_start(index: Any, size: Any) -> Any:
    """Return the position for an index of a slice, which counts from the end if it is negative."""
    return tf.where(index < 0, tf.maximum(index + size, 0), index)
