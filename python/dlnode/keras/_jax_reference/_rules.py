"""The operations of JAX that NumPy computes, if no array is empty and `takes_types` accepts them.

A rule takes the parameters of an equation and its operands. The caller converts its result to the equation's type.
"""

from collections.abc import Callable, Sequence
from typing import Any

import numpy as np
from numpy.lib.stride_tricks import sliding_window_view

_FLOATS = {np.dtype("bool"), np.dtype("float32")}
_INTEGERS = {np.dtype("int32"), np.dtype("uint32")}
_ONLY_FOR_FLOATS = {"conv_general_dilated", "div", "dot_general", "integer_pow", "pow", "reduce_sum"}


def takes_types(name: str, dtypes: Sequence[Any]) -> bool:
    """Report whether a rule has the results of XLA for some types of the operands, followed by that of the result."""
    is_rounded = name == "convert_element_type" and dtypes[0] == np.float32
    allowed = _FLOATS if name in _ONLY_FOR_FLOATS or is_rounded else _FLOATS | _INTEGERS
    return name in RULES and allowed.issuperset(dtypes)


def _iota(parameters: Any) -> Any:
    shape, axis = parameters["shape"], parameters["dimension"]
    return np.broadcast_to(np.indices(shape, sparse=True)[axis], shape)


def _select(which: Any, *cases: Any) -> Any:
    return np.where(which, cases[1], cases[0]) if which.dtype == bool else np.choose(which, cases, mode="clip")


def _broadcast(parameters: Any, x: Any) -> Any:
    shape, kept = parameters["shape"], parameters["broadcast_dimensions"]
    return np.broadcast_to(np.expand_dims(x, [axis for axis in range(len(shape)) if axis not in kept]), shape)


def _reshape(parameters: Any, x: Any) -> Any:
    return x.transpose(parameters["dimensions"] or range(x.ndim)).reshape(parameters["new_sizes"])


def _dot(parameters: Any, a: Any, b: Any) -> Any:
    (a_summed, b_summed), (a_batch, b_batch) = parameters["dimension_numbers"]
    a_axes, b_axes = list(range(a.ndim)), list(range(a.ndim, a.ndim + b.ndim))
    for of_a, of_b in zip([*a_summed, *a_batch], [*b_summed, *b_batch]):
        b_axes[of_b] = of_a
    free = [axis for axis in [*a_axes, *b_axes] if axis not in (*a_summed, *a_batch)]
    return np.einsum(a, a_axes, b, b_axes, [*a_batch, *free], optimize=True)


def _slice(parameters: Any, x: Any) -> Any:
    strides = parameters["strides"] or [1] * x.ndim
    return x[tuple(map(slice, parameters["start_indices"], parameters["limit_indices"], strides))]


def _padded(x: Any, value: Any, paddings: Sequence[tuple[int, int, int]]) -> Any:
    """Each axis has a number of values before, after and between its elements. A negative one cuts them off."""
    shape, places, kept = [], [], []
    for size, (before, after, between) in zip(x.shape, paddings):
        start, span = max(before, 0), size + max(size - 1, 0) * between
        shape.append(start + span + max(after, 0))
        places.append(slice(start, start + span, between + 1))
        kept.append(slice(start - before, start + span + after))
    result = np.full(shape, value, x.dtype)
    result[tuple(places)] = x
    return result[tuple(kept)]


def _convolve(parameters: Any, x: Any, kernel: Any) -> Any:
    """The axes are named as follows: n sample, g group, i input feature, o output feature."""
    of_x, of_kernel, of_result = parameters["dimension_numbers"]
    x, kernel = x.transpose(of_x), kernel.transpose(of_kernel)
    groups = parameters["feature_group_count"] * parameters["batch_group_count"]
    if parameters["batch_group_count"] > 1:
        x = x.reshape(groups, -1, *x.shape[1:]).swapaxes(0, 1)
    else:
        x = x.reshape(len(x), groups, -1, *x.shape[2:])
    kernel = kernel.reshape(groups, -1, *kernel.shape[1:])
    windows = _windows(parameters, x, kernel.shape[3:])

    n, g, i, o = range(4)
    rank = kernel.ndim - 3
    places, taps = range(4, 4 + rank), range(4 + rank, 3 + 2 * rank)  # without the last tap, which bounds the memory
    result = sum(
        np.einsum(part, [n, g, i, *places, *taps], weights, [g, o, i, *taps], [n, g, o, *places], optimize=True)
        for part, weights in zip(np.moveaxis(windows, -1, 0), np.moveaxis(kernel, -1, 0))
    )
    return np.reshape(result, (len(x), -1, *windows.shape[3 : 3 + rank])).transpose(np.argsort(of_result))


def _windows(parameters: Any, x: Any, sizes: Sequence[int]) -> Any:
    """Return a view of a convolution's input with its first three axes, then the output's places, then the taps."""
    paddings = [(*ends, dilation - 1) for ends, dilation in zip(parameters["padding"], parameters["lhs_dilation"])]
    x = _padded(x, 0, [(0, 0, 0)] * 3 + paddings)
    spans = [(size - 1) * dilation + 1 for size, dilation in zip(sizes, parameters["rhs_dilation"])]
    steps = (slice(None, None, step) for step in (*parameters["window_strides"], *parameters["rhs_dilation"]))
    return sliding_window_view(x, spans, tuple(range(3, x.ndim)))[(..., *steps)]


def _sum_windows(parameters: Any, x: Any) -> Any:
    """Sum along one axis after the other. XLA would add each window anew, which is very slow for a large pool."""
    paddings = [(*ends, dilation - 1) for ends, dilation in zip(parameters["padding"], parameters["base_dilation"])]
    x = _padded(x, 0, paddings)
    windows = zip(parameters["window_dimensions"], parameters["window_strides"], parameters["window_dilation"])
    for axis, (size, stride, dilation) in enumerate(windows):
        x = np.moveaxis(x, axis, 0)
        count = len(x) - (size - 1) * dilation
        x = np.moveaxis(sum(x[tap * dilation :][:count:stride] for tap in range(size)), 0, axis)
    return x


def _elementwise(function: Callable[..., Any]) -> Callable[..., Any]:
    return lambda _, *operands: function(*operands)


_ELEMENTWISE: dict[str, Callable[..., Any]] = {
    "abs": np.abs,
    "add": np.add,
    "add_any": np.add,
    "and": np.bitwise_and,
    "convert_element_type": np.asarray,
    "copy": np.asarray,
    "div": np.divide,
    "eq": np.equal,
    "exp": np.exp,
    "ge": np.greater_equal,
    "gt": np.greater,
    "le": np.less_equal,
    "log": np.log,
    "logistic": lambda x: 1 / (1 + np.exp(-x)),
    "lt": np.less,
    "max": np.maximum,
    "min": np.minimum,
    "mul": np.multiply,
    "neg": np.negative,
    "or": np.bitwise_or,
    "pow": np.power,
    "rsqrt": lambda x: 1 / np.sqrt(x),
    "select_n": _select,
    "sqrt": np.sqrt,
    "square": np.square,
    "stop_gradient": np.asarray,
    "sub": np.subtract,
    "tanh": np.tanh,
}

RULES: dict[str, Callable[..., Any]] = {
    **{name: _elementwise(function) for name, function in _ELEMENTWISE.items()},
    "broadcast_in_dim": _broadcast,
    "concatenate": lambda parameters, *parts: np.concatenate(parts, parameters["dimension"]),
    "conv_general_dilated": _convolve,
    "dot_general": _dot,
    "integer_pow": lambda parameters, x: x ** parameters["y"],
    "iota": _iota,
    "pad": lambda parameters, x, value: _padded(x, value, parameters["padding_config"]),
    "reduce_max": lambda parameters, x: x.max(tuple(parameters["axes"])),
    "reduce_prod": lambda parameters, x: x.prod(tuple(parameters["axes"]), x.dtype),
    "reduce_sum": lambda parameters, x: x.sum(tuple(parameters["axes"]), np.float64),
    "reduce_window_sum": _sum_windows,
    "reshape": _reshape,
    "rev": lambda parameters, x: np.flip(x, tuple(parameters["dimensions"])),
    "slice": _slice,
    "squeeze": lambda parameters, x: x.squeeze(tuple(parameters["dimensions"])),
    "transpose": lambda parameters, x: x.transpose(parameters["permutation"]),
}
