"""Equivalents for the operations of TensorFlow that have no kernel in XLA. TensorFlow derives their gradients."""

import contextlib
import itertools
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import numpy as np
import tensorflow as tf

from dlnode.keras._traced import _private


@contextlib.contextmanager
def installed() -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        for group, substitutes in _SUBSTITUTES.items():
            for name, substitute in substitutes.items():
                stack.enter_context(_private.intercepted(_private.raw_operations(group), name, _in_graphs(substitute)))
        yield


def _in_graphs(substitute: Callable[..., Any]) -> Callable[..., Any]:
    def call(original: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        return (original if tf.executing_eagerly() else substitute)(*args, **kwargs)

    return call


# Images


def _crop_and_resize(
    image: Any,
    boxes: Any,
    box_ind: Any,
    crop_size: Any,
    method: str = "bilinear",
    extrapolation_value: float = 0,
    name: str | None = None,
) -> Any:
    image, boxes = tf.cast(image, "float32"), tf.cast(boxes, "float32")
    _, height, width, channels = image.shape
    y = _spaced(boxes[:, 0], boxes[:, 2], crop_size[0], height)[:, :, None]
    x = _spaced(boxes[:, 1], boxes[:, 3], crop_size[1], width)[:, None, :]
    is_inside = (y >= 0) & (y <= height - 1) & (x >= 0) & (x <= width - 1)
    pixels, images = tf.reshape(image, [-1, channels]), tf.cast(box_ind, "int32")[:, None, None]

    def read(pixels: Any, row: Any, column: Any) -> Any:
        index = (images * height + tf.cast(row, "int32")) * width + tf.cast(column, "int32")
        return tf.gather(pixels, tf.where(is_inside, index, 0))

    def interpolated(pixels: Any) -> Any:
        rows, left, right = (tf.floor(y), tf.math.ceil(y)), tf.floor(x), tf.math.ceil(x)
        upper, lower = (_between(read(pixels, row, left), read(pixels, row, right), x) for row in rows)
        return _between(upper, lower, y)

    if method == "nearest":  # TensorFlow still gives the boxes the gradient of an interpolation
        nearest = read(pixels, tf.floor(y + 0.5), tf.floor(x + 0.5))
        crops = _sharing_gradient(nearest, interpolated(tf.stop_gradient(pixels)))
    else:
        crops = interpolated(pixels)
    return tf.where(is_inside[..., None], crops, float(extrapolation_value))


def _sharing_gradient(result: Any, other: Any) -> Any:
    """Return a result whose gradient also goes to another tensor."""
    return tf.custom_gradient(lambda result, _: (result, lambda outer: (outer, outer)))(result, other)


def _spaced(first: Any, last: Any, count: Any, size: int) -> Any:
    """Return for each box the positions of its pixels along an axis. A single one lies in the middle."""
    steps = tf.cast(count - 1, "float32")
    start = tf.where(steps > 0, first, (first + last) / 2) * (size - 1)
    stride = (last - first) * (size - 1) / tf.maximum(steps, 1)
    return start[:, None] + tf.cast(tf.range(count), "float32") * stride[:, None]


def _between(before: Any, after: Any, position: Any) -> Any:
    return before + (after - before) * (position - tf.floor(position))[..., None]


def _nearest_gradient(grads: Any, size: Any, **options: Any) -> Any:
    """Add each pixel to the one from which it was copied. TensorFlow's own kernel tells which, by resizing indices."""
    for axis, old in enumerate(_private.constant_value(tf.convert_to_tensor(size)), 1):
        with tf.init_scope():
            indices = tf.reshape(tf.range(old), [1, old, 1, 1])
            sources = tf.raw_ops.ResizeNearestNeighbor(images=indices, size=[grads.shape[axis], 1], **options)
            copies = tf.one_hot(sources[0, :, 0, 0], old, dtype=grads.dtype).numpy()
        grads = tf.einsum("bywc,yh->bhwc" if axis == 1 else "bhxc,xw->bhwc", grads, copies)
    return grads


def _max_pool_with_argmax(
    input: Any,
    ksize: list[int],
    strides: list[int],
    padding: str,
    Targmax: Any = tf.int64,
    include_batch_in_index: bool = False,
    name: str | None = None,
) -> Any:
    numbered = [input.shape[0] if include_batch_in_index else 1, *input.shape[1:]]
    numbers = tf.reshape(tf.range(np.prod(numbered), dtype=Targmax), numbered)
    maxima, places = _at_maxima(input, numbers, ksize, strides, padding)
    return _private.pooling_result(maxima, tf.broadcast_to(places, maxima.shape))


def _second_pooling_gradient(
    x: Any, maxima: Any, outer: Any, ksize: list[int], strides: list[int], padding: bytes, **ignored: Any
) -> Any:
    """A gradient penalty needs this. XLA has a kernel, but that compares only 16 bits of each element."""
    return _at_maxima(x, outer, ksize, strides, padding.decode())[1]


def _at_maxima(images: Any, others: Any, ksize: list[int], strides: list[int], padding: str) -> tuple[Any, Any]:
    """Return the first maximum of each window, and the element that some other images have in its place."""
    window = ksize[1:3], strides[1:3], (1, 1), padding
    taps = zip(_taps(images, *window, images.dtype.min), _taps(others, *window, 0))
    maxima, chosen = next(taps)
    for values, own in taps:
        maxima, chosen = tf.where(values > maxima, values, maxima), tf.where(values > maxima, own, chosen)
    return maxima, chosen


def _dilation(
    input: Any, filter: Any, strides: list[int], rates: list[int], padding: str, name: str | None = None
) -> Any:
    """As in TensorFlow, the first maximum of a window gets the gradient, and a NaN is ignored."""
    input = tf.convert_to_tensor(input)
    filter = tf.convert_to_tensor(filter, input.dtype)
    taps = _taps(input, filter.shape[:2], strides[1:3], rates[1:3], padding, input.dtype.min)
    heights = tf.unstack(tf.reshape(filter, [-1, filter.shape[2]]))
    maxima = tf.constant(input.dtype.min, input.dtype)
    for values in (values + height for values, height in zip(taps, heights)):
        maxima = tf.where(values > maxima, values, maxima)
    return maxima


def _taps(
    images: Any, sizes: Sequence[int], strides: Sequence[int], rates: Sequence[int], padding: str, fill: Any
) -> Iterator[Any]:
    """Yield for each place in a window, in row-major order, the pixels that all windows have there."""
    margins, slices = [], []
    for length, size, stride, rate in zip(images.shape[1:3], sizes, strides, rates):
        extent = (size - 1) * rate + 1
        last_start = (length - (1 if padding == "SAME" else extent)) // stride * stride
        missing = max(last_start + extent - length, 0)
        margins.append((missing // 2, missing - missing // 2))
        slices.append([slice(first, first + last_start + 1, stride) for first in range(0, extent, rate)])
    padded = tf.pad(images, [(0, 0), *margins, (0, 0)], constant_values=tf.constant(fill, images.dtype))
    return (padded[:, rows, columns] for rows, columns in itertools.product(*slices))


# Counts and matrices


def _histogram(values: Any, value_range: Any, nbins: Any, dtype: Any = tf.int32, name: str | None = None) -> Any:
    low, high = tf.unstack(tf.cast(value_range, "float64"))
    width = (high - low) / tf.cast(nbins, "float64")
    bins = (tf.cast(tf.reshape(values, [-1]), "float64") - low) / width
    bins = tf.clip_by_value(tf.cast(bins, "int32"), 0, nbins - 1)
    return tf.math.unsorted_segment_sum(tf.ones_like(bins, dtype), bins, nbins)


def _unique_with_counts(x: Any, out_idx: Any = tf.int32, name: str | None = None) -> Any:
    values, indices = tf.unique(x, out_idx)
    counts = tf.math.unsorted_segment_sum(tf.ones_like(indices), indices, tf.size(x))
    return _private.unique_result(values, indices, counts[: tf.size(values)])


def _sparse_product(
    a_indices: Any, a_values: Any, a_shape: Any, b: Any, adjoint_a: bool = False, adjoint_b: bool = False
) -> Any:
    own, summed = (1, 0) if adjoint_a else (0, 1)
    rows = tf.gather(tf.linalg.adjoint(b) if adjoint_b else b, a_indices[:, summed])
    factors = tf.math.conj(a_values) if adjoint_a else a_values
    return tf.math.unsorted_segment_sum(factors[:, None] * rows, a_indices[:, own], a_shape[own])


_SUBSTITUTES: dict[str, dict[str, Callable[..., Any]]] = {
    "array_ops": {"unique_with_counts": _unique_with_counts},
    "image_ops": {"crop_and_resize": _crop_and_resize, "resize_nearest_neighbor_grad": _nearest_gradient},
    "math_ops": {"_histogram_fixed_width": _histogram},
    "nn_ops": {
        "dilation2d": _dilation,
        "max_pool_grad_grad": _second_pooling_gradient,
        "max_pool_with_argmax": _max_pool_with_argmax,
    },
    "sparse_ops": {"sparse_tensor_dense_mat_mul": _sparse_product},
}
