"""Equivalents for common operations of TensorFlow that XLA cannot compile, or only with dynamic shapes or
other results.
"""

import contextlib
import functools
import itertools
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
import tensorflow as tf

from dlnode._refusals import require
from dlnode.keras._traced import _private

_GAMMA_ATTEMPTS = 8  # each is accepted with a probability above 0.95
_TIE = 1e-5  # an element that is nearer to the maximum of its window shares the gradient of MaxPool3D


@contextlib.contextmanager
def installed() -> Iterator[None]:
    replacements: list[tuple[Any, str, Callable[..., Any]]] = [
        (tf.raw_ops, "ImageProjectiveTransformV3", _warp),  # of RandomRotation, RandomZoom and their like
        (tf.image, "resize", _resize),
        (tf, "dynamic_partition", _partition),
        (tf, "dynamic_stitch", _stitch),
        *((tf.math, f"segment_{kind}", functools.partial(_segments, kind)) for kind in ("max", "mean", "min", "sum")),
        (_private.tensorflow_numpy(), "divide", _divide),
        (_private.raw_operations("math_ops"), "dense_bincount", _bincount),
        (_private.raw_operations("nn_ops"), "top_kv2", _top_k),
        (_private.raw_operations("nn_ops"), "max_pool3d_grad", _pooling_gradient),
        (_private.raw_operations("random_ops"), "random_gamma", _unseeded_gamma),
        (_private.raw_operations("stateless_random_ops_v2"), "stateless_random_gamma_v3", _seeded_gamma),  # of MixUp
    ]
    with contextlib.ExitStack() as stack:
        for replacement in replacements:
            stack.enter_context(_private.intercepted(*replacement))
        yield


def _divide(original: Callable[[Any, Any], Any], x1: Any, x2: Any) -> Any:
    """Keras divides the sparse gradient of an embedding, as in RMSprop, with shapes that depend on the divisor."""
    if isinstance(x1, tf.IndexedSlices) and len(getattr(x2, "shape", ())):
        x1 = tf.convert_to_tensor(x1)
    return original(x1, x2)


def _bincount(original: Callable[..., Any], input: Any, size: Any, **options: Any) -> Any:
    """tf.math.bincount derives its size from the data, even if minlength and maxlength leave no choice."""
    if tf.is_symbolic_tensor(size) and size.op.type == "Minimum" and size.op.inputs[1].op.type == "Maximum":
        most, least = (_private.constant_value(op.inputs[0]) for op in (size.op, size.op.inputs[1].op))
        if most is not None and least is not None and least >= most:
            size = size.op.inputs[0]
    return original(input=input, size=size, **options)


def _segments(kind: str, original: Callable[..., Any], data: Any, segment_ids: Any, name: str | None = None) -> Any:
    """Constant IDs, as of a fixed graph, tell the number of segments. An empty segment gives 0."""
    ids = _private.constant_value(tf.convert_to_tensor(segment_ids))
    if tf.executing_eagerly() or ids is None or not ids.size:
        return original(data, segment_ids, name)
    results = getattr(tf.math, f"unsorted_segment_{kind}")(data, ids, ids.max() + 1)
    is_used = np.bincount(ids).reshape(-1, *[1] * (results.ndim - 1)) > 0
    return tf.where(is_used, results, tf.zeros_like(results))


def _partition(
    original: Callable[..., Any], data: Any, partitions: Any, num_partitions: int, name: str | None = None
) -> Any:
    """XLA cannot compile the gradient of the operation, but it can that of a mask."""
    if tf.executing_eagerly() or _private.is_constant(partitions) or not tf.convert_to_tensor(partitions).shape.rank:
        return original(data, partitions, num_partitions, name)
    return [tf.boolean_mask(data, tf.equal(partitions, number)) for number in range(num_partitions)]


def _stitch(original: Callable[..., Any], indices: Any, data: Any, name: str | None = None) -> Any:
    """XLA would take the bounds of the indices for their values."""
    reason = "the shape of tf.dynamic_stitch depends on the values of its indices. Use a sum of tf.scatter_nd"
    require(tf.executing_eagerly() or all(map(_private.is_constant, indices)), reason)
    return original(indices, data, name)


def _top_k(original: Callable[..., Any], input: Any, k: Any, **options: Any) -> Any:
    """XLA's kernel fails for a tensor whose length depends on the data, but a sort does not."""
    input = tf.convert_to_tensor(input)
    if input.shape.rank != 1 or input.shape[0] is not None:
        return original(input, k=k, **options)
    keys = -input if input.dtype.is_floating else tf.bitwise.invert(input)
    order = _private.sorted_by(tf.stop_gradient(keys), tf.range(tf.size(input)))[:k]
    return _private.top_k_result(tf.gather(input, order), tf.cast(order, options.get("index_type", "int32")))


def _pooling_gradient(
    _: Any, x: Any, maxima: Any, outer: Any, ksize: list[int], strides: list[int], padding: bytes, **ignored: Any
) -> Any:
    """In three dimensions, TensorFlow's kernel gives the gradient to each maximum of a window, and XLA to the first.

    Such ties are common where a normalization follows a ReLU.
    """
    spans = [(count - 1) * stride + size for count, stride, size in zip(maxima.shape, strides, ksize)]
    missing = [max(span - size, 0) for span, size in zip(spans, x.shape)]
    before = [count // 2 if padding == b"SAME" else 0 for count in missing]
    padded = tf.pad(x, [(first, count - first) for first, count in zip(before, missing)])

    def at_maxima(elements: Any, maxima: Any, outer: Any) -> Any:
        return tf.where(tf.abs(elements - maxima) < _TIE, outer, tf.zeros((), outer.dtype))

    if ksize == strides:  # each window becomes an axis of its own, so one pass suffices
        in_windows = [n for pair in zip(maxima.shape, ksize) for n in pair]
        once = [n for count in maxima.shape for n in (count, 1)]
        maxima, outer = (tf.reshape(tf.broadcast_to(tf.reshape(y, once), in_windows), spans) for y in (maxima, outer))
        gradient = at_maxima(tf.slice(padded, [0] * len(spans), spans), maxima, outer)
        gradient = tf.pad(gradient, [(0, size - span) for size, span in zip(padded.shape, spans)])
    else:
        gradient = tf.zeros_like(padded)
        for start in itertools.product(*map(range, ksize)):
            end = [first + span - size + 1 for first, span, size in zip(start, spans, ksize)]
            part = at_maxima(tf.strided_slice(padded, start, end, strides), maxima, outer)
            gradient += tf.raw_ops.StridedSliceGrad(shape=padded.shape, begin=start, end=end, strides=strides, dy=part)
    return tf.slice(gradient, before, x.shape)


def _resize(
    original: Callable[..., Any],
    images: Any,
    size: Any,
    method: str = "bilinear",
    preserve_aspect_ratio: bool = False,
    antialias: bool = False,
    name: str | None = None,
) -> Any:
    """Each method is a matrix for each axis. TensorFlow's own kernel gives it, by resizing the identity."""
    has_kernel = method == "nearest" or method == "bilinear" and not antialias
    static_size = _private.constant_value(tf.convert_to_tensor(size))
    if has_kernel or preserve_aspect_ratio or static_size is None or tf.executing_eagerly():
        return original(images, size, method, preserve_aspect_ratio, antialias, name)

    def matrices(diagonal: float) -> Iterator[Any]:
        for old, new in zip(images.shape[-3:-1], static_size):
            with tf.init_scope():
                pixels = np.diag(np.full(old, diagonal, "float32"))[:, None]
                matrix = original(pixels, [new, 1], method, antialias=antialias)[:, 0].numpy()
            yield matrix

    def mixed(images: Any, rows: Any, columns: Any) -> Any:
        return tf.einsum("...ywc,xw->...yxc", tf.einsum("...hwc,yh->...ywc", images, rows), columns)

    # A product with the zeros of a matrix would spread one NaN over the whole image.
    images = tf.cast(images, "float32")
    is_finite = tf.math.is_finite(images)
    reaches = (np.isnan(matrix).astype("float32") for matrix in matrices(np.nan))
    is_spoiled = mixed(tf.cast(~is_finite, "float32"), *reaches) > 0
    return tf.where(is_spoiled, np.float32("nan"), mixed(tf.where(is_finite, images, 0.0), *matrices(1)))


def _warp(
    _: Any,
    images: Any,
    transforms: Any,
    output_shape: Any,
    fill_value: Any,
    interpolation: str,
    fill_mode: str = "CONSTANT",
    name: str | None = None,
) -> Any:
    """Compute ImageProjectiveTransformV3. As in TensorFlow, its gradient is the inverse transform of the output's."""

    @tf.custom_gradient
    def warp(images: Any, transforms: Any) -> tuple[Any, Callable[[Any], Any]]:
        def gradient(outer: Any) -> tuple[Any, None]:
            return _project(outer, _inverse(transforms), images.shape[1:3], 0, interpolation, fill_mode), None

        return _project(images, transforms, output_shape, fill_value, interpolation, fill_mode), gradient

    return warp(images, tf.stop_gradient(transforms))


def _inverse(transforms: Any) -> Any:
    """Invert projections, each given as the first eight entries of a 3×3 matrix whose last entry is 1."""
    first, second, third = tf.split(tf.pad(transforms, [(0, 0), (0, 1)], constant_values=1), 3, axis=1)
    columns = [tf.linalg.cross(second, third), tf.linalg.cross(third, first), tf.linalg.cross(first, second)]
    adjugate = tf.reshape(tf.stack(columns, axis=2), [-1, 9])
    return adjugate[:, :8] / adjugate[:, 8:]


def _project(images: Any, transforms: Any, size: Any, fill_value: Any, interpolation: str, fill_mode: str) -> Any:
    """Return images of a size, in which each pixel is read at a projection of its position."""
    samples, height, width, channels = images.shape
    rows, columns = (tf.cast(tf.range(size[axis]), "float32") for axis in (0, 1))
    y, x = rows[:, None], columns[None, :]
    a = [tf.broadcast_to(entry, [samples])[:, None, None] for entry in tf.unstack(transforms, 8, axis=1)]
    scale = a[6] * x + a[7] * y + 1
    source_x = _inside((a[0] * x + a[1] * y + a[2]) / scale, width, fill_mode)
    source_y = _inside((a[3] * x + a[4] * y + a[5]) / scale, height, fill_mode)
    pixels = tf.reshape(tf.cast(images, "float32"), [samples, height * width, channels])

    def read(row: Any, column: Any) -> Any:
        is_inside = (row >= 0) & (row < height) & (column >= 0) & (column < width)
        index = tf.where(is_inside, tf.cast(row, "int32") * width + tf.cast(column, "int32"), 0)
        return tf.where(is_inside[..., None], tf.gather(pixels, index, batch_dims=1), tf.cast(fill_value, "float32"))

    if interpolation == "NEAREST":
        nearest = (tf.sign(position) * tf.floor(tf.abs(position) + 0.5) for position in (source_y, source_x))
        return tf.cast(read(*nearest), images.dtype)
    top, left = tf.floor(source_y), tf.floor(source_x)
    down, right = (source_y - top)[..., None], (source_x - left)[..., None]
    upper, lower = ((1 - right) * read(row, left) + right * read(row, left + 1) for row in (top, top + 1))
    return tf.cast((1 - down) * upper + down * lower, images.dtype)


def _inside(position: Any, size: int, fill_mode: str) -> Any:
    """Map coordinates along an axis into the image, as TensorFlow's kernel does for a fill mode."""
    if fill_mode == "CONSTANT":
        return position
    if fill_mode == "REFLECT":
        folded = position % (2 * size)
        position = tf.where(folded < size, folded, 2 * size - 1 - folded)
    elif fill_mode == "WRAP" and size > 1:
        periods = tf.floor(position / (size - 1))
        position -= size * tf.where((position < 0) | (position > size - 1), periods, 0)
    return tf.clip_by_value(position, 0, size - 1)


def _unseeded_gamma(_: Any, shape: Any, alpha: Any, **ignored: Any) -> Any:
    seed = tf.random.uniform([2], maxval=tf.int32.max, dtype="int32")
    return _gamma(tf.concat([tf.cast(shape, "int32"), tf.shape(alpha)], 0), alpha, seed)


def _seeded_gamma(_: Any, shape: Any, key: Any, counter: Any, alg: Any, alpha: Any, **ignored: Any) -> Any:
    seed = tf.raw_ops.StatelessRandomUniformFullIntV2(shape=[2], key=key, counter=counter, alg=alg, dtype="int32")
    return _gamma(tf.cast(shape, "int32"), alpha, seed)


def _gamma(shape: Any, alpha: Any, seed: Any) -> Any:
    """Draw from the gamma distribution by the method of Marsaglia and Tsang (2000), with a fixed number of attempts.

    The method needs a parameter of at least 1, so this draws for alpha + 1, and multiplies by uniform^(1/alpha).
    """
    seeds = tf.random.split(seed, 3)
    attempts = tf.concat([[_GAMMA_ATTEMPTS], shape], 0)
    normal = tf.random.stateless_normal(attempts, seeds[0], dtype=alpha.dtype)
    uniform = tf.random.stateless_uniform(attempts, seeds[1], dtype=alpha.dtype)
    mode = alpha + 2 / 3
    cube = (1 + normal * tf.math.rsqrt(9 * mode)) ** 3
    is_accepted = tf.math.log(uniform) < normal**2 / 2 + mode * (1 - cube + tf.math.log(cube))  # false for a NaN
    sample = tf.broadcast_to(mode, shape)
    for attempt in range(_GAMMA_ATTEMPTS):
        sample = tf.where(is_accepted[attempt], mode * cube[attempt], sample)
    positive = 1 - tf.random.stateless_uniform(shape, seeds[2], dtype=alpha.dtype)
    return tf.stop_gradient(sample * positive ** (1 / alpha))
