"""Equivalents for the operations whose kernels in XLA differ from those of TensorFlow only for some operands."""

import contextlib
import functools
import math
from collections.abc import Callable, Iterator
from typing import Any

import tensorflow as tf

from dlnode._refusals import require
from dlnode.keras._traced import _private


@contextlib.contextmanager
def installed() -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        for group, substitutes in _SUBSTITUTES.items():
            for name, substitute in substitutes.items():
                stack.enter_context(_private.intercepted(_private.raw_operations(group), name, substitute))
        stack.enter_context(_private.intercepted(tf.linalg, "tensor_diag", _tensor_diagonal))
        yield


def invalid_integers() -> dict[str, int]:
    """Return what this processor makes of a NaN in a cast, by type. XLA always gives 0."""
    with tf.init_scope():
        results = {dtype: int(tf.cast(tf.constant(math.nan), dtype)) for dtype in ("int32", "int64")}
    return {dtype: result for dtype, result in results.items() if result}


def _passing_zeros(original: Callable[..., Any], y: Any, dy: Any, name: str | None = None) -> Any:
    """At a pole of the derivative, TensorFlow passes a gradient of 0 on, and XLA makes it NaN."""
    gradient = original(y, dy, name)
    if tf.executing_eagerly() or not gradient.dtype.is_floating:
        return gradient
    is_regular = (tf.abs(y) > 0) & (tf.abs(y) < math.inf)
    return tf.where(is_regular | tf.not_equal(dy, 0), gradient, tf.zeros_like(gradient))


def _skipping_nan(worst: float, original: Callable[..., Any], input: Any, *args: Any, **given: Any) -> Any:
    """TensorFlow's argmax and argmin never choose a NaN, and those of XLA always do."""
    x = tf.convert_to_tensor(input)
    if x.dtype.is_floating and not tf.executing_eagerly():
        x = tf.where(tf.math.is_nan(x), tf.constant(worst, x.dtype), x)
    return original(x, *args, **given)


# XLA's kernels for these operations lose a length that depends on the data, as after tf.boolean_mask.

_DIAGONALS = "only the main diagonal can be traced if a shape depends on the data. Use tf.where with tf.range"


def _is_static(x: Any) -> bool:
    shape = tf.convert_to_tensor(x).shape
    return bool(tf.executing_eagerly() or shape.is_fully_defined() or shape.rank is None)


def _ones_like(original: Callable[..., Any], x: Any, name: str | None = None) -> Any:
    return original(x, name=name) if _is_static(x) else tf.ones(tf.shape(x), x.dtype)


def _on_diagonal(matrices: Any, padding: Any) -> Any:
    """Replace the elements beside the main diagonal. The operations for that keep the lengths."""
    is_diagonal = tf.linalg.band_part(tf.ones(tf.shape(matrices)), 0, 0) > 0
    return tf.where(is_diagonal, matrices, tf.cast(padding, matrices.dtype))


def _diagonal_matrix(original: Callable[..., Any], diagonal: Any, **given: Any) -> Any:
    if _is_static(diagonal):
        return original(diagonal=diagonal, **given)
    require(_private.constant_value(tf.convert_to_tensor(given["k"])) == 0, _DIAGONALS)
    shape = tf.unstack(tf.shape(diagonal))
    rows, columns = (shape[-1] if _is_default(given[name]) else given[name] for name in ("num_rows", "num_cols"))
    zeros = tf.zeros([*shape[:-1], rows, columns], diagonal.dtype)
    return _on_diagonal(tf.linalg.set_diag(zeros, diagonal), given["padding_value"])


def _is_default(size: Any) -> bool:
    return bool(_private.constant_value(tf.convert_to_tensor(size)) == -1)


def _tensor_diagonal(original: Callable[..., Any], diagonal: Any, name: str | None = None) -> Any:
    if _is_static(diagonal):
        return original(diagonal, name=name)
    require(diagonal.shape.rank == 1, _DIAGONALS)
    return tf.linalg.diag(diagonal)


def _diagonal_part(original: Callable[..., Any], input: Any, **given: Any) -> Any:
    if _is_static(input):
        return original(input=input, **given)
    require(_private.constant_value(tf.convert_to_tensor(given["k"])) == 0, _DIAGONALS)
    return tf.reduce_sum(_on_diagonal(input, 0), -1)[..., : tf.shape(input)[-1]]


def _gamma(substitute: Callable[..., Any], shape: Any, **given: Any) -> Any:
    """With a constant seed, _seeds stores the numbers of TensorFlow's kernel, so XLA needs no substitute."""
    is_fixed = all(_private.is_constant(value) for value in (shape, *given.values()) if tf.is_tensor(value))
    return (tf.raw_ops.StatelessRandomGammaV3 if is_fixed else substitute)(shape=shape, **given)


_SUBSTITUTES: dict[str, dict[str, Any]] = {
    "array_ops": {
        "matrix_diag_part_v3": _diagonal_part,
        "matrix_diag_v3": _diagonal_matrix,
        "ones_like": _ones_like,
    },
    "math_ops": {
        "arg_max": functools.partial(_skipping_nan, -math.inf),
        "arg_min": functools.partial(_skipping_nan, math.inf),
        **dict.fromkeys(["reciprocal_grad", "rsqrt_grad", "sqrt_grad"], _passing_zeros),
    },
    "stateless_random_ops_v2": {"stateless_random_gamma_v3": _gamma},
}
