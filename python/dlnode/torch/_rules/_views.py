"""The operators whose results share the memory of their operand."""

import itertools
from collections.abc import Callable
from typing import Any, NamedTuple

import numpy as np

from dlnode._graph._arrays import Array, concatenate, where
from dlnode._graph._layouts import inverse
from dlnode.torch._rules._indices import constant_indices, put, take
from dlnode.torch._rules._table import rule

Shape = tuple[int, ...]


class View(NamedTuple):
    get: Callable[[Array], Array]  # from the parent
    put: Callable[[Array, Array], Array]  # returns the parent with new elements in the view


# Each gets the shape of the operand, the shapes of the results, and the other arguments of its operator.
VIEWS: dict[str, Callable[..., list[View]]] = {}


@rule("view _unsafe_view _reshape_alias squeeze unsqueeze alias detach", VIEWS)
def _reshape(shape: Shape, outs: list[Shape], *_: Any) -> list[View]:
    return [View(lambda x: x.reshape(outs[0]), lambda x, new: new.reshape(shape))]


@rule("expand", VIEWS)
def _expand(shape: Shape, outs: list[Shape], *_: Any) -> list[View]:
    """PyTorch writes through such a view only if all copies of an element get one value."""

    def first_copy(x: Array, new: Array) -> Array:
        for axis, size in enumerate((1,) * (new.rank - len(shape)) + shape):
            new = new.part(axis, 0, size)
        return new.reshape(shape)

    return [View(lambda x: x.broadcast_to(outs[0]), first_copy)]


@rule("permute", VIEWS)
def _permute(shape: Shape, outs: list[Shape], dims: list[int]) -> list[View]:
    axes = [axis % len(shape) for axis in dims]
    return [View(lambda x: x.transpose(axes), lambda x, new: new.transpose(inverse(axes)))]


@rule("t transpose", VIEWS)
def _transpose(shape: Shape, outs: list[Shape], first: int = 0, second: int = -1) -> list[View]:
    axes = list(range(len(shape)))
    if axes:
        axes[first], axes[second] = axes[second], axes[first]
    return _permute(shape, outs, axes)


@rule("slice", VIEWS)
def _slice(shape: Shape, outs: list[Shape], dim: int, start: int | None, end: int | None, step: int) -> list[View]:
    return [_part(shape, dim, range(shape[dim])[start:end:step], outs[0])]


@rule("select", VIEWS)
def _select(shape: Shape, outs: list[Shape], dim: int, index: int) -> list[View]:
    return [_part(shape, dim, range(index % shape[dim], index % shape[dim] + 1), outs[0])]


@rule("split unsafe_split split_with_sizes unsafe_split_with_sizes", VIEWS)
def _split(shape: Shape, outs: list[Shape], sizes: Any, dim: int) -> list[View]:
    ends = list(itertools.accumulate(out[dim] for out in outs))
    return [_part(shape, dim, range(start, end), out) for start, end, out in zip([0, *ends], ends, outs)]


@rule("unbind", VIEWS)
def _unbind(shape: Shape, outs: list[Shape], dim: int) -> list[View]:
    return [_part(shape, dim, range(index, index + 1), out) for index, out in enumerate(outs)]


def _part(shape: Shape, dim: int, part: range, out: Shape) -> View:
    axis, part = dim % len(shape), part or range(0)
    sizes = (*shape[:axis], len(part), *shape[axis + 1 :])

    def get(x: Array) -> Array:
        ranges = [{"start": 0, "limit": size, "stride": 1} for size in shape]
        ranges[axis] = {"start": part.start, "limit": part.stop, "stride": part.step}
        return x.op("slice", [], sizes, ranges=ranges).reshape(out)

    def replace(x: Array, new: Array) -> Array:
        new = new.reshape(sizes)
        if part.step == 1:
            return concatenate([x.part(axis, 0, part.start), new, x.part(axis, part.stop, shape[axis])], axis)
        padding = [{"low": 0, "high": 0, "interior": 0} for _ in shape]
        padding[axis] = {"low": part.start, "high": shape[axis] - 1 - part[-1], "interior": part.step - 1}
        is_part = x.constant([index in part for index in range(shape[axis])], "bool")
        return where(is_part.spread(shape, [axis]), new.op("pad", [x.constant(0)], shape, padding=padding), x)

    return View(get, replace)


@rule("slice_backward")
def _slice_backward(out: Array, gradient: Array, shape: Any, *args: Any) -> Array:
    return _slice(out.shape, [gradient.shape], *args)[0].put(out.filled(0), gradient)


@rule("select_backward")
def _select_backward(out: Array, gradient: Array, shape: Any, *args: Any) -> Array:
    return _select(out.shape, [gradient.shape], *args)[0].put(out.filled(0), gradient)


@rule("unfold", VIEWS)
def _unfold(shape: Shape, outs: list[Shape], dim: int, size: int, step: int, combiner: str = "replace") -> list[View]:
    if not shape:
        return _reshape(shape, outs)
    axis = dim % len(shape)
    places = np.arange(outs[0][axis])[:, None] * step + np.arange(size)

    def indices(x: Array) -> list[Array | None]:
        return [*[None] * axis, constant_indices(x, places)]

    def replace(x: Array, new: Array) -> Array:
        return put(x, indices(x), new.move_axis(-1, axis + 1), combiner)

    return [View(lambda x: take(x, indices(x)).move_axis(axis + 1, -1), replace)]


@rule("unfold_backward")
def _unfold_backward(out: Array, gradient: Array, shape: Any, dim: int, size: int, step: int) -> Array:
    return _unfold(out.shape, [gradient.shape], dim, size, step, "add")[0].put(out.filled(0), gradient)


@rule("diagonal", VIEWS)
def _diagonal(shape: Shape, outs: list[Shape], offset: int, first: int, second: int) -> list[View]:
    rank, places = len(shape), np.arange(outs[0][-1])
    axes = [axis for axis in range(rank) if axis not in (first % rank, second % rank)] + [first % rank, second % rank]

    def indices(x: Array) -> list[Array | None]:
        return [*[None] * (rank - 2), *(constant_indices(x, places + max(0, shift)) for shift in (-offset, offset))]

    def replace(x: Array, new: Array) -> Array:
        return put(x.transpose(axes), indices(x), new).transpose(inverse(axes))

    return [View(lambda x: take(x.transpose(axes), indices(x)), replace)]


@rule("diagonal_backward")
def _diagonal_backward(out: Array, gradient: Array, shape: Any, *args: Any) -> Array:
    return _diagonal(out.shape, [gradient.shape], *args)[0].put(out.filled(0), gradient)


def at_index(axis: int, index: Array) -> View:
    """Return the view of some positions along an axis, which stays. They are valid and distinct, and form a vector."""
    indices = [*[None] * axis, index]
    return View(lambda x: take(x, indices), lambda x, new: put(x, indices, new))


def of_elements(shape: Shape, places: Any) -> View:
    """Return any view, given the row-major position of each of its elements in the parent."""
    size = int(np.prod(shape))
    if np.array_equal(places.ravel(), np.arange(size)):
        return _reshape(shape, [places.shape])[0]
    return View(
        lambda x: take(x.reshape([size]), [constant_indices(x, places)]),
        lambda x, new: put(x.reshape([size]), [constant_indices(x, places)], new).reshape(shape),
    )
