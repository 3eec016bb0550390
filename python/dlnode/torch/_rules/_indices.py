"""The rules of the operators that gather and scatter.

The format clamps an index that is out of range, where PyTorch raises an error. So each gather has an assertion.
"""

import math
from collections.abc import Sequence
from typing import Any, NamedTuple

import numpy as np

from dlnode._graph._arrays import Array, Operand, apply, concatenate, where
from dlnode._graph._functions import Unsupported, Value, for_type, identity
from dlnode.torch._rules._table import RULES, forbid, rule, with_axis

_COMBINERS = {
    "add": "add", "sum": "add", "mean": "add", "multiply": "multiply", "prod": "multiply",
    "amax": "maximum", "amin": "minimum", "replace": "replace",
}  # fmt: skip

Indices = Sequence["Array | None"]


def widened(ids: Array) -> Array:
    """Return indices in a type that also holds the numbers with which they are compared."""
    return ids.astype("int32") if ids.dtype in ("int8", "uint8") else ids


def checked(ids: Array, size: int, wraps: bool = False) -> Array:
    """Return indices from 0 to size - 1, as int32, for which the nodes have vector kernels."""
    ids = widened(ids)
    forbid((ids < (-size if wraps else 0)) | (ids >= size), f"an index is out of range for an axis of size {size}")
    ids = ids.astype("int32")
    return where(ids < 0, ids + size, ids) if wraps else ids


class _Selection(NamedTuple):
    """The elements x[indices] in the terms of the format."""

    vectors: Array
    indexing: dict[str, list[int]]
    shape: tuple[int, ...]


def _select(x: Array, indices: Indices) -> _Selection:
    given = {axis: ids for axis, ids in enumerate(indices) if ids}
    axes, common = list(given), np.broadcast_shapes(*(ids.shape for ids in given.values()))
    vectors = concatenate([ids.broadcast_to(common).reshape((*common, 1)) for ids in given.values()], len(common))
    first = axes[0] if axes[-1] - axes[0] < len(axes) else 0  # where the result has the axes of the indices
    rest = [size for axis, size in enumerate(x.shape) if axis not in given]
    window = [i + len(common) * (i >= first) for i in range(len(rest))]
    indexing = {"window_axes": window, "collapsed": axes, "indexed": axes}
    return _Selection(vectors, indexing, (*rest[:first], *common, *rest[first:]))


def take(x: Array, indices: Indices) -> Array:
    """Return x[indices] for valid indices."""
    vectors, indexing, shape = _select(x, indices)
    sizes = [1 if axis in indexing["indexed"] else size for axis, size in enumerate(x.shape)]
    return x.op("gather", [vectors], shape, sizes=sizes, indexing=indexing)


def put(x: Array, indices: Indices, new: Array, combiner: str = "replace") -> Array:
    """Return x with other elements at some indices. Those that are out of range are dropped."""
    vectors, indexing, shape = _select(x, indices)
    new = new.reshape(new.shape[max(0, new.rank - len(shape)) :]).astype(x.dtype).broadcast_to(shape)
    return x.op("scatter", [vectors, new], x.shape, combiner=for_type(combiner, x.dtype), indexing=indexing)


def _valid(x: Array, indices: Indices) -> Indices:
    if any(ids and ids.dtype in ("bool", "uint8") for ids in indices):
        raise Unsupported("x[mask], whose shape depends on the data,", "Multiply by the mask, or use torch.where")
    return [ids and checked(ids, size, wraps=True) for ids, size in zip(indices, x.shape)]


rule("index _unsafe_index")(lambda out, x, indices: take(x, _valid(x, indices)))


@rule("index_put _index_put_impl _unsafe_index_put")
def _index_put(out: Array, x: Array, indices: Indices, new: Array, accumulate: bool, unsafe: bool = False) -> Array:
    *before, mask = indices
    if mask and mask.dtype in ("bool", "uint8") and not any(before):
        end = len(before) + mask.rank
        tail = new.shape[max(0, new.rank - (x.rank - end)) :]
        if np.prod(tail) == new.size:  # each selected element or row gets the same
            selected, new = mask.astype("bool").spread(x.shape, range(len(before), end)), x.filled(new.reshape(tail))
            return where(selected, x + new if accumulate else new, x)
    return put(x, _valid(x, indices), new, "add" if accumulate else "replace")


def _on_axis(x: Array, dim: int, ids: Array) -> Indices:
    return [*[None] * (dim % x.rank), checked(with_axis(ids), x.shape[dim])]


@rule("index_select")
def _index_select(out: Array, x: Array, dim: int, ids: Array) -> Array:
    return take(with_axis(x), _on_axis(with_axis(x), dim, ids)).reshape(out.shape)


@rule("index_add")
def _index_add(out: Array, x: Array, dim: int, ids: Array, new: Array, alpha: float = 1) -> Array:
    new = new if alpha == 1 else new * alpha
    return put(with_axis(x), _on_axis(with_axis(x), dim, ids), new, "add").reshape(out.shape)


@rule("embedding")
def _embedding(out: Array, table: Array, ids: Array, padding: int, scales: bool, is_sparse: bool) -> Array:
    if is_sparse:
        raise Unsupported("a sparse gradient", "Use sparse=False, and another optimizer than SparseAdam")
    return take(table, [checked(ids, table.shape[0])])


@rule("embedding_renorm")
def _embedding_renorm(out: Array, table: Array, ids: Array, limit: float, order: float) -> Array:
    ids = checked(ids, table.shape[0], wraps=True)
    rows = take(table, [ids])
    sizes = apply("abs", rows)
    if order == math.inf:
        norms = sizes.reduce("maximum", [ids.rank])
    else:
        norms = apply("power", apply("power", sizes, order).sum([ids.rank]), 1 / order)
    factors = where(norms > limit, limit / (norms + 1e-7), 1)
    return put(table, [ids], rows * rows.repeating(factors, [ids.rank]))


@rule("embedding_dense_backward")
def _embedding_backward(out: Array, gradient: Array, ids: Array, rows: int, padding: int, scales: bool) -> Array:
    ids = ids.astype("int32")
    total = put(out.filled(0), [where(ids.equal(padding), rows, ids) if padding >= 0 else ids], gradient, "add")
    return total / put(out.filled(0), [ids], out.constant(1), "add").at_least(1) if scales else total


def _along(axis: int, ids: Array) -> tuple[Array, dict[str, list[int]]]:
    """The other axes are batch axes, so that the nodes can divide the samples along them."""
    others = [other for other in range(ids.rank) if other != axis]
    indexing = {"collapsed": [axis], "indexed": [axis], "operand_batch": others, "index_batch": others}
    return ids.reshape((*ids.shape, 1)), indexing


def _corner(x: Array, shape: Sequence[int], but: int = -1) -> Array:
    for axis, size in enumerate(shape):
        x = x if axis == but else x.part(axis, 0, size)
    return x


def take_along(x: Array, axis: int, ids: Array) -> Array:
    vectors, indexing = _along(axis, ids)
    return _corner(x, ids.shape, axis).op("gather", [vectors], ids.shape, sizes=[1] * x.rank, indexing=indexing)


@rule("gather")
def _gather(out: Array, x: Array, dim: int, ids: Array, sparse_grad: bool = False) -> Array:
    x = with_axis(x)
    return take_along(x, dim % x.rank, checked(with_axis(ids), x.shape[dim])).reshape(out.shape)


def _put_along(x: Array, axis: int, ids: Array, new: Array, combiner: str) -> Array:
    for other, size in enumerate(ids.shape):
        if other != axis and size < x.shape[other]:
            changed = _put_along(x.part(other, 0, size), axis, ids, new, combiner)
            return concatenate([changed, x.part(other, size, x.shape[other])], other)
    if ids.shape[axis] == 1 and combiner == "replace":  # as in the gradient of a maximum; this form is fused
        return where(x.positions(axis).equal(ids), new, x)
    vectors, indexing = _along(axis, ids)
    return x.op("scatter", [vectors, new], x.shape, combiner=for_type(combiner, x.dtype), indexing=indexing)


@rule("scatter scatter_reduce")
def _scatter(
    out: Array, x: Array, dim: int, ids: Array, new: Operand, reduce: str = "replace", include_self: bool = True
) -> Array:
    x, combiner = with_axis(x), _COMBINERS[reduce]
    axis, ids = dim % x.rank, checked(with_axis(ids), x.shape[dim])
    like = x.of(Value(x.dtype, ids.shape))
    new = _corner(with_axis(new), ids.shape) if isinstance(new, Array) else like.filled(new)
    if not include_self:
        x = _put_along(x, axis, ids, like.filled(identity(for_type(combiner, x.dtype), x.dtype)), "replace")
    result = _put_along(x, axis, ids, new, combiner)
    if reduce == "mean":
        counts = _put_along(x.filled(include_self), axis, ids, like.filled(1), "add").at_least(1)
        result = (result if x.value.is_float else where(result < 0, result - counts + 1, result)) / counts  # floored
    return result.reshape(out.shape)


RULES["scatter_add"] = lambda *args: _scatter(*args, reduce="add")  # type: ignore[misc]


@rule("index_reduce")
def _index_reduce(out: Array, x: Array, dim: int, ids: Array, new: Array, *how: Any, **options: Any) -> Array:
    new = with_axis(new)
    return _scatter(out, x, dim, with_axis(ids).spread(new.shape, [dim % new.rank]), new, *how, **options)


@rule("put")
def _put(out: Array, x: Array, ids: Array, new: Array, accumulate: bool) -> Array:
    flat, combiner = x.reshape([x.size]), "add" if accumulate else "replace"
    return put(flat, [checked(ids, x.size, wraps=True)], new.reshape(ids.shape), combiner).reshape(out.shape)


def bincount(out: Array, ids: Array, weights: Array | None, minlength: int) -> Array:
    return put(out.filled(0), [checked(ids, minlength)], weights or out.constant(1), "add")


def repeat_interleave(out: Array, counts: Array, output_size: int) -> Array:
    """Each index is the number of the runs that have ended before it."""
    forbid(counts < 0, "a number of repeats is negative")
    forbid(counts.sum().not_equal(output_size), f"the repeats do not add up to the output_size {output_size}")
    ends = counts.op("cumulative", [], counts.shape, combiner="add").astype("int32")
    return put(out.filled(0), [ends], out.constant(1), "add").op("cumulative", [], out.shape, combiner="add")


@rule("histc")
def _histc(out: Array, x: Array, bins: int, low: float, high: float) -> Array:
    x = x.reshape([x.size])
    first, last = x.constant(low), x.constant(high)
    if low == high:
        first, last = x.reduce("minimum", [0]), x.reduce("maximum", [0])
        margin = first.equal(last).astype(x.dtype)
        first, last = first - margin, last + margin
    places = ((x - first) * bins / (last - first)).astype("int32").at_most(bins - 1)
    return put(out.filled(0), [where((x >= first) & (x <= last), places, bins)], out.constant(1), "add")


def _ranks(mask: Array) -> Array:
    """Return for each true element how many are before it."""
    flat = mask.reshape([mask.size]).astype("int32")
    return (flat.op("cumulative", [], flat.shape, combiner="add") - 1).reshape(mask.shape)


@rule("masked_scatter")
def _masked_scatter(out: Array, x: Array, mask: Array, new: Array) -> Array:
    places = _ranks(mask.broadcast_to(out.shape))
    forbid(places >= new.size, "the mask selects more elements than the source has")
    return where(mask, take(new.reshape([new.size]), [places]), x)


@rule("masked_scatter_backward")
def _masked_scatter_backward(out: Array, gradient: Array, mask: Array, shape: Any) -> Array:
    places = where(mask, _ranks(mask.broadcast_to(gradient.shape)), out.size)
    return put(out.filled(0).reshape([out.size]), [places], gradient).reshape(out.shape)


def constant_indices(like: Array, indices: Any) -> Array:
    return like.constant(indices, "int32")
