"""The rules of convolutions, pooling and resampling, for any number of spatial axes.

Each computes with the channels last, and in the form that JAX gives it, for which the nodes have their fast kernels.
"""

import functools
import math
from collections.abc import Sequence
from typing import Any, NamedTuple

import numpy as np
import torch

from dlnode._graph._arrays import Array, where
from dlnode._graph._functions import Unsupported
from dlnode._graph._layouts import inverse, pick
from dlnode.torch._rules._indices import constant_indices, take
from dlnode.torch._rules._table import RULES, rule

Shape = tuple[int, ...]


def kernel_order(rank: int) -> list[int]:
    """Return the transpose from PyTorch's order of a kernel to the one that the products read."""
    return [*range(2, rank), 1, 0]


def _window(size: int, stride: int = 1, low: int = 0, high: int = 0, dilation: int = 1, holes: int = 1) -> Any:
    return {"size": size, "stride": stride, "low": low, "high": high, "dilation": dilation, "input_dilation": holes}


def _for_each_axis(count: int, numbers: Sequence[int]) -> list[int]:
    return list(numbers) * (count // len(numbers))


class _Axis(NamedTuple):
    """A spatial axis along which a window slides."""

    inputs: int
    outputs: int
    taps: int
    stride: int
    padding: int
    dilation: int

    @property
    def reach(self) -> int:
        return (self.taps - 1) * self.dilation

    @property
    def overhang(self) -> int:
        """The number of positions that the last window reads behind the input. It is negative if it leaves some."""
        return (self.outputs - 1) * self.stride + self.reach + 1 - self.inputs - self.padding

    @property
    def end_padding(self) -> int:
        """The `output_padding` of a transposed convolution may leave room for a window that does not exist."""
        return self.padding if self.padding - self.overhang < self.stride else self.overhang


def _axes(inputs: Shape, outputs: Shape, *geometry: Sequence[int]) -> list[_Axis]:
    return list(map(_Axis, inputs, outputs, *(_for_each_axis(len(inputs), part) for part in geometry)))


class _Convolution:
    """The three products of a layer y = x * w. Arguments and results have PyTorch's order."""

    def __init__(self, x: Shape, w: Shape, y: Shape, groups: int, *geometry: Sequence[int]) -> None:
        self.x, self.w, self.y, self.groups = x, w, y, groups
        self.axes, self.n = _axes(x[2:], y[2:], w[2:], *geometry), len(x) - 2

    def _product(self, x: Array, w: Array, shape: Sequence[int], windows: Any, **roles: Any) -> Array:
        image = [0, self.n + 1, *range(1, self.n + 1)]
        roles = {"input": image, "output": image, "feature_groups": 1, "batch_groups": 1} | roles
        return x.move_axis(1, -1).op("convolution", [w], shape, window=windows, convolution=roles)

    def forward(self, x: Array, w: Array) -> Array:
        n, shape = self.n, (self.y[0], *self.y[2:], self.y[1])
        windows = [_window(a.taps, a.stride, a.padding, a.end_padding, a.dilation) for a in self.axes]
        roles = {"kernel": [n + 1, n, *range(n)], "feature_groups": self.groups}
        return self._product(x, w.transpose(kernel_order(n + 2)), shape, windows, **roles).move_axis(-1, 1)

    def input_gradient(self, y: Array, w: Array) -> Array:
        n, (filters, inputs, *taps) = self.n, self.w
        w = w.transpose(kernel_order(n + 2))
        if self.groups > 1:
            w = w.reshape((*taps, inputs, self.groups, filters // self.groups)).move_axis(n, n + 1)
            w = w.reshape((*taps, self.x[1], filters // self.groups))
        w, shape = w.of(w.b.reverse(w.value, range(n))), (self.x[0], *self.x[2:], self.x[1])
        windows = [
            _window(a.taps, 1, a.reach - a.padding, a.reach - a.overhang, a.dilation, a.stride) for a in self.axes
        ]
        roles = {"kernel": [n, n + 1, *range(n)], "feature_groups": self.groups}
        return self._product(y, w, shape, windows, **roles).move_axis(-1, 1)

    def kernel_gradient(self, x: Array, y: Array) -> Array:
        n, order = self.n, kernel_order(self.n + 2)
        windows = [_window(a.outputs, a.dilation, a.padding, a.overhang, a.stride) for a in self.axes]
        image = [n + 1, 0, *range(1, n + 1)]
        roles = {"input": image, "kernel": image, "output": [n, n + 1, *range(n)], "batch_groups": self.groups}
        return self._product(x, y.move_axis(1, -1), pick(self.w, order), windows, **roles).transpose(inverse(order))


@rule("convolution _convolution")
def _convolution(out: Array, x: Array, w: Array, bias: Array | None, *rest: Any) -> Array:
    *geometry, is_transposed, _, groups = rest[:6]
    if not out.value.is_float:
        raise Unsupported("a convolution of integers", "Convert them to floats")
    if is_transposed:
        y = _Convolution(out.shape, w.shape, x.shape, groups, *geometry).input_gradient(x, w)
    else:
        y = _Convolution(x.shape, w.shape, out.shape, groups, *geometry).forward(x, w)
    return y + bias.spread(y.shape, [1]) if bias else y


@rule("convolution_backward")
def _convolution_backward(outs: Any, gradient: Array, x: Array, w: Array, bias_shape: Any, *rest: Any) -> list[Array]:
    *geometry, is_transposed, _, groups, _ = rest
    of_bias = gradient.sum([0, *range(2, gradient.rank)])
    if is_transposed:
        layer = _Convolution(gradient.shape, w.shape, x.shape, groups, *geometry)
        return [layer.forward(gradient, w), layer.kernel_gradient(gradient, x), of_bias]
    layer = _Convolution(x.shape, w.shape, gradient.shape, groups, *geometry)
    return [layer.input_gradient(gradient, w), layer.kernel_gradient(x, gradient), of_bias]


# Pooling


def _channels_last(x: Array, n: int) -> Array:
    """An image may lack the axis of the samples."""
    return x.reshape((1,) * (n + 2 - x.rank) + x.shape).move_axis(1, -1)


def _channels_first(x: Array, out: Array) -> Array:
    return x.move_axis(-1, 1).reshape(out.shape)


def _pooled_axes(n: int, x: Array, y: Array, size: Any, stride: Any, padding: Any, dilation: Any) -> list[_Axis]:
    return _axes(x.shape[-n:], y.shape[-n:], size, stride or size, padding, dilation)


def _pooling_window(axes: list[_Axis]) -> list[Any]:
    spatial = [_window(a.taps, a.stride, a.padding, max(0, a.overhang), a.dilation) for a in axes]
    return [_window(1), *spatial, _window(1)]


def _max_pool(n: int, outs: list[Array], x: Array, *geometry: Any) -> list[Array]:
    axes, image = _pooled_axes(n, x, outs[0], *geometry[:4]), _channels_last(x, n)
    shape = (image.shape[0], *outs[0].shape[-n:], image.shape[-1])
    maxima = image.op("reduce_window", [], shape, combiner="maximum", window=_pooling_window(axes))
    return [_channels_first(maxima, outs[0]), _channels_first(_places_of_maxima(image, maxima, axes), outs[0])]


def _places_of_maxima(image: Array, maxima: Array, axes: list[_Axis]) -> Array:
    """Return the position of the first maximum in each window. Few steps need it, and pruning removes it."""
    sizes, windows = image.shape[1:-1], image
    places = constant_indices(image, 0)
    for number, a in reversed(list(enumerate(axes))):  # each axis becomes one of windows and one of taps
        taps = np.arange(a.outputs)[:, None] * a.stride + np.arange(a.taps) * a.dilation - a.padding
        valid = np.ma.masked_outside(taps, 0, a.inputs - 1)
        taps = np.clip(taps, valid.min(1, keepdims=True), valid.max(1, keepdims=True))  # padding repeats a tap
        windows = take(windows, [*[None] * (1 + number), constant_indices(image, taps)])
        offsets = constant_indices(image, taps * math.prod(sizes[number + 1 :]))
        places = places + offsets.reshape((*taps.shape, *[1] * (windows.rank - number - 3)))
    tap_axes = [2 + 2 * number for number in range(len(axes))]
    return _chosen(windows, maxima, places, tap_axes)


def _chosen(windows: Array, maxima: Array, places: Array, axes: list[int]) -> Array:
    """Return the place of the first maximum along some axes, or that of the last NaN."""
    first = where(windows.equal(windows.repeating(maxima, axes)), places, 2**31 - 1).reduce("minimum", axes)
    last = where(windows.not_equal(windows), places, 0).reduce("maximum", axes)
    return where(maxima.equal(maxima), first, last)


def _max_pool_backward(n: int, out: Array, gradient: Array, x: Array, *geometry: Any) -> Array:
    image, window = _channels_last(x, n), _pooling_window(_pooled_axes(n, x, gradient, *geometry[:4]))
    gradient = _channels_last(gradient, n)
    spread = image.op("select_and_scatter", [gradient], image.shape, combiner="maximum", window=window)
    return _channels_first(spread, out)


def _equal_windows(n: int, x: Array, y: Array) -> list[list[int]] | None:
    """Return the geometry of an adaptive pooling whose windows all have one size."""
    sizes = [inputs // outputs for inputs, outputs in zip(x.shape[-n:], y.shape[-n:])]
    is_even = all(size * outputs == inputs for size, inputs, outputs in zip(sizes, x.shape[-n:], y.shape[-n:]))
    return [sizes, sizes, [0], [1]] if is_even else None


def _adaptive_max_pool(n: int, outs: list[Array], x: Array, size: Any) -> list[Array]:
    if geometry := _equal_windows(n, x, outs[0]):
        return _max_pool(n, outs, x, *geometry)
    places, cells = x.positions(x.rank - 1), x
    for axis in range(x.rank - n, x.rank - 1):
        places = places + x.positions(axis) * math.prod(x.shape[axis + 1 :])
    for axis in reversed(range(x.rank - n, x.rank)):
        inputs, cell = x.shape[axis], np.arange(outs[0].shape[axis])[:, None]
        first, end = cell * inputs // len(cell), -(-(cell + 1) * inputs // len(cell))
        taps = [*[None] * axis, constant_indices(x, np.minimum(first + np.arange((end - first).max()), end - 1))]
        windows, places = take(cells, taps), take(places, taps)
        cells = windows.reduce("maximum", [axis + 1])
        places = _chosen(windows, cells, places, [axis + 1])
    return [cells, places]


def _adaptive_max_pool_backward(n: int, out: Array, gradient: Array, x: Array, places: Array) -> Array:
    if geometry := _equal_windows(n, x, gradient):
        return _max_pool_backward(n, out, gradient, x, *geometry)
    flat = [part.reshape((*x.shape[:-n], math.prod(part.shape[-n:]))) for part in (out.filled(0), places, gradient)]
    scatter_add = RULES["scatter_add"]
    assert scatter_add, "it has a rule"
    result: Array = scatter_add(flat[0], flat[0], -1, *flat[1:])
    return result.reshape(out.shape)


# Operators that are linear along each spatial axis


class _Matrix(NamedTuple):
    """The elements of a sparse matrix [before, after] that are not 0."""

    before: int
    after: int
    rows: Any
    columns: Any
    weights: Any

    def transposed(self) -> _Matrix:
        return _Matrix(self.after, self.before, self.columns, self.rows, self.weights)

    @property
    def has_blocks(self) -> bool:
        """Whether it repeats each element equally often, or adds equally many neighbors, with one factor."""
        tall = self if self.before >= self.after else self.transposed()
        if tall.before % tall.after or len(tall.rows) != tall.before:
            return False
        return bool((tall.rows // (tall.before // tall.after) == tall.columns).all() and np.ptp(tall.weights) == 0)

    def by_columns(self) -> tuple[Any, Any]:
        """Return the rows and the weights as arrays [taps, after]. A column with fewer has weights of 0."""
        order, counts = np.argsort(self.columns, kind="stable"), np.bincount(self.columns, minlength=self.after)
        columns = self.columns[order]
        taps = np.arange(len(order)) - (np.cumsum(counts) - counts)[columns]
        rows, weights = np.zeros((counts.max(), self.after), "int32"), np.zeros((counts.max(), self.after))
        rows[taps, columns], weights[taps, columns] = self.rows[order], self.weights[order]
        return rows, weights


def _resample(x: Array, axis: int, matrix: _Matrix) -> Array:
    """Multiply one axis by a matrix."""
    before, after = matrix.before, matrix.after
    head, tail, few, many = x.shape[:axis], x.shape[axis + 1 :], min(before, after), max(before, after)
    if matrix.has_blocks:
        split = (*head, few, many // few, *tail)
        if after > before:
            x = x.spread(split, [i + (i > axis) for i in range(x.rank)]).reshape((*head, after, *tail))
        elif after < before:
            x = x.reshape(split).sum([axis + 1])
        return x if matrix.weights[0] == 1 else x * float(matrix.weights[0])
    rows, weights = matrix.by_columns()
    if len(rows) == 1 and (weights == 1).all():
        return take(x, [*[None] * axis, constant_indices(x, rows[0])])
    taps = take(x, [*[None] * axis, constant_indices(x, rows)])
    factors = x.constant(weights).spread(taps.shape, [axis, axis + 1])
    terms = taps * factors if weights.all() else where(factors.equal(0), 0, taps * factors)  # which stops a NaN
    return terms.sum([axis])


def _only_selects(name: str) -> bool:
    return "pad" in name or "nearest" in name


def _reach(name: str, size: int, axis: int, arguments: tuple[Any, ...]) -> int:
    """Return a bound on the length of the part of an axis that one result reads."""
    if _only_selects(name):
        return 1
    given = arguments[0][axis % len(arguments[0])]  # the size of the window, or that of the result
    return int(min(size, given if name.startswith("avg_pool") else 4 * math.ceil(size / given) + 2))


@functools.lru_cache(maxsize=256)
def _matrices(name: str, sizes: Shape, arguments: tuple[Any, ...], dtype: torch.dtype) -> list[_Matrix]:
    """Return the matrix of each axis. The real operator shows it, with all its conventions.

    It gets combs, whose teeth are so far apart that each result reads at most one. Teeth of the height 1 give the
    weights, and teeth with the height of their positions give the rows.
    """
    matrices = []
    for axis, size in enumerate(sizes):
        period, positions = _reach(name, size, axis, arguments), torch.arange(size, dtype=dtype)
        combs = positions % period == torch.arange(period)[:, None]
        along = [2 * period, *(size if other == axis else 1 for other in range(len(sizes)))]
        images = torch.cat([combs, combs * positions]).view(along).expand(1, 2 * period, *sizes).contiguous()
        images = getattr(torch.ops.aten, name)(images, *arguments)[0].movedim(1 + axis, 1)
        weights, moments = images.reshape(2, period, images.shape[1], -1)[..., 0].numpy()
        found = weights.nonzero()
        rows = np.rint(moments[found] / weights[found]).astype("int64")
        total = weights[:, 0].sum() if axis else 1  # the first axis has the factors of all
        matrices.append(_Matrix(size, weights.shape[1], rows, found[1], weights[found] / total))
    return matrices


def _separable(name: str, n: int, is_backward: bool, out: Array, x: Array, *rest: Any) -> Array:
    if not out.value.is_float and not _only_selects(name):
        raise Unsupported(f"the operator aten.{name} for integers", "Convert them to floats")
    if is_backward and "upsample" in name:
        rest = rest[0], *rest[2:]  # without the shape of the input
    elif is_backward:
        rest = rest[1:] or (x.shape[-n:],)  # without the input
    arguments = tuple(tuple(part) if isinstance(part, list) else part for part in rest)
    image = _channels_last(x, n)
    rounds_positions = "nearest" in name and x.dtype != "float64"  # so they must be computed in the same type
    sizes, dtype = (out if is_backward else x).shape[-n:], torch.float32 if rounds_positions else torch.float64
    for axis, matrix in enumerate(_matrices(name, sizes, arguments, dtype), 1):
        image = _resample(image, axis, matrix.transposed() if is_backward else matrix)
    return _channels_first(image, out)


# PyTorch pools one axis as two.
_SEPARABLE = {
    1: "upsample_linear1d",
    2: "avg_pool2d _adaptive_avg_pool2d upsample_bilinear2d upsample_bicubic2d "
    "_upsample_bilinear2d_aa _upsample_bicubic2d_aa",
    3: "avg_pool3d _adaptive_avg_pool3d upsample_trilinear3d",
}
_OF_ANY_RANK = "upsample_nearest", "_upsample_nearest_exact", "reflection_pad", "replication_pad"
for _n, _names in _SEPARABLE.items():
    for _name in [*_names.split(), *(f"{kind}{_n}d" for kind in _OF_ANY_RANK)]:
        RULES[_name] = functools.partial(_separable, _name, _n, False)
        RULES[f"{_name}_backward"] = functools.partial(_separable, _name, _n, True)
for _n in 2, 3:
    RULES[f"max_pool{_n}d_with_indices"] = functools.partial(_max_pool, _n)
    RULES[f"max_pool{_n}d_with_indices_backward"] = functools.partial(_max_pool_backward, _n)
    RULES[f"adaptive_max_pool{_n}d"] = functools.partial(_adaptive_max_pool, _n)
    RULES[f"adaptive_max_pool{_n}d_backward"] = functools.partial(_adaptive_max_pool_backward, _n)
