"""The rules of normalizations, softmax and cross-entropy.

PyTorch could decompose these. The forms here take fewer passes over the activations, and fewer exchanges.
"""

import math
from typing import Any

import numpy as np

from dlnode._graph._arrays import Array, apply, where
from dlnode.torch._rules._indices import checked, take, take_along, widened
from dlnode.torch._rules._sums import moments
from dlnode.torch._rules._table import rule, with_axis

_NO_REDUCTION, _MEAN = 0, 1  # as ATen numbers the reductions of a loss
_SHORTEST_VECTOR = 8  # floats, in the kernels of PyTorch for x86

WRITES_STATISTICS = "native_batch_norm", "_native_batch_norm_legit"  # their last two results are these new values


@rule("native_batch_norm _native_batch_norm_legit")
def _batch_norm(outs: list[Array], x: Array, weight: Any, bias: Any, *rest: Any) -> list[Array | None]:
    rest = (None, None, *rest)[-5:]  # one overload has no statistics
    running_mean, running_variance, is_training, momentum, epsilon = rest
    axes = [0, *range(2, x.rank)]
    updated: list[Array | None] = [None, None]
    if is_training:
        mean, deviations, variance = moments(x, axes)
    else:
        deviations, variance = x - x.repeating(running_mean, axes), running_variance
    inverse = apply("rsqrt", variance + epsilon)
    y = deviations * x.repeating(inverse * weight if weight else inverse, axes)
    y = y + x.repeating(bias, axes) if bias else y
    if not is_training:
        return [y, outs[1].filled(0), outs[2].filled(0), *updated]
    if running_mean:
        count = x.size // x.shape[1]
        pairs = (running_mean, mean), (running_variance, variance * (count / max(1, count - 1)))
        updated = [old * (1 - momentum) + new * momentum for old, new in pairs]
    return [y, mean, inverse, *updated]


@rule("native_batch_norm_backward")
def _batch_norm_backward(outs: Any, gradient: Array, x: Array, weight: Any, *rest: Any) -> list[Array]:
    running_mean, running_variance, mean, inverse, is_training, epsilon, _ = rest
    axes, count = [0, *range(2, x.rank)], x.size // x.shape[1]
    if not is_training:
        mean, inverse = running_mean, apply("rsqrt", running_variance + epsilon)
    deviations, factor = x - x.repeating(mean, axes), inverse * weight if weight else inverse
    total, overlap = gradient.sum(axes), (gradient * deviations).sum(axes)
    of_x = gradient
    if is_training:
        slope = overlap * inverse * inverse / count
        of_x = deviations * x.repeating(-slope, axes) + gradient - x.repeating(total / count, axes)
    return [of_x * x.repeating(factor, axes), overlap * inverse, total]


@rule("native_layer_norm")
def _layer_norm(outs: list[Array], x: Array, shape: Any, weight: Any, bias: Any, epsilon: float) -> list[Array]:
    axes = list(range(x.rank - len(shape), x.rank))
    mean, deviations, variance = moments(x, axes)
    inverse = apply("rsqrt", variance + epsilon)
    y = deviations * x.repeating(inverse, axes)
    y = y * weight if weight else y
    return [y + bias if bias else y, mean.reshape(outs[1].shape), inverse.reshape(outs[2].shape)]


@rule("native_layer_norm_backward")
def _layer_norm_backward(
    outs: Any, gradient: Array, x: Array, shape: Any, mean: Array, inverse: Array, weight: Any, *_: Any
) -> list[Array]:
    rows, axes = range(x.rank - len(shape)), list(range(x.rank - len(shape), x.rank))
    inverse = x.repeating(inverse, axes)
    normalized, scaled = (x - x.repeating(mean, axes)) * inverse, gradient * weight if weight else gradient
    along = normalized * x.repeating((scaled * normalized).mean(axes), axes)
    of_x = (scaled - x.repeating(scaled.mean(axes), axes) - along) * inverse
    return [of_x, (gradient * normalized).sum(rows), gradient.sum(rows)]


@rule("_weight_norm_interface_backward")
def _weight_norm_backward(outs: Any, gradient: Array, v: Array, length: Array, norm: Array, dim: int) -> list[Array]:
    axes = [axis for axis in range(v.rank) if axis != dim]
    direction = v / norm
    along = (gradient * direction).sum(axes).reshape(length.shape)
    return [(gradient - direction * along) * (length / norm), along]


def _below_maximum(out: Array, x: Array, dim: int, least: float = -math.inf) -> tuple[Array, list[int]]:
    x = with_axis(x.astype(out.dtype))
    axes = [dim % x.rank]
    return x - x.repeating(x.reduce("maximum", axes).at_least(least), axes), axes


@rule("_softmax")
def _softmax(out: Array, x: Array, dim: int, half_to_float: bool) -> Array:
    x, axes = _below_maximum(out, x, dim)
    powers = apply("exp", x)
    return (powers * x.repeating(1 / powers.sum(axes), axes)).reshape(out.shape)


@rule("_safe_softmax")
def _safe_softmax(out: Array, x: Array, dim: int, dtype: Any = None) -> Array:
    """A row of -inf gives zeros."""
    x, axes = _below_maximum(out, x, dim, float(np.finfo(out.dtype).min))
    powers = apply("exp", x)
    return (powers * x.repeating(1 / powers.sum(axes).at_least(1), axes)).reshape(out.shape)


@rule("_log_softmax")
def _log_softmax(out: Array, x: Array, dim: int, half_to_float: bool) -> Array:
    x, axes = _below_maximum(out, x, dim)
    return (x - x.repeating(apply("log", apply("exp", x).sum(axes)), axes)).reshape(out.shape)


@rule("_softmax_backward_data")
def _softmax_backward(out: Array, gradient: Array, y: Array, dim: int, dtype: Any) -> Array:
    gradient, y = with_axis(gradient), with_axis(y)
    axes = [dim % y.rank]
    return ((gradient - y.repeating((gradient * y).sum(axes), axes)) * y).reshape(out.shape)


@rule("_log_softmax_backward_data")
def _log_softmax_backward(out: Array, gradient: Array, y: Array, dim: int, dtype: Any) -> Array:
    gradient, y = with_axis(gradient), with_axis(y)
    axes = [dim % y.rank]
    return (gradient - apply("exp", y) * y.repeating(gradient.sum(axes), axes)).reshape(out.shape)


def _classes(x: Array, target: Array, weights: Array | None, ignored: int) -> tuple[int, Array, Array, Array]:
    """Return the axis of the classes, and for each sample its class, whether it counts, and its weight."""
    target = widened(target)
    axis, counts = min(1, x.rank - 1), target.not_equal(ignored)
    classes = checked(where(counts, target, 0), x.shape[axis])
    return axis, classes, counts, where(counts, take(weights, [classes]) if weights else x.constant(1), 0)


@rule("nll_loss_forward nll_loss2d_forward")
def _nll_loss(outs: list[Array], x: Array, target: Array, weights: Any, reduction: int, ignored: int) -> list[Array]:
    axis, classes, counts, weight = _classes(x, target, weights, ignored)
    chosen = take_along(x, axis, classes.reshape((*x.shape[:axis], 1, *x.shape[axis + 1 :]))).reshape(target.shape)
    losses = where(counts, -chosen * weight, 0)
    if reduction == _NO_REDUCTION:
        return [losses, outs[1].filled(0)]
    return [losses.sum() / weight.sum() if reduction == _MEAN else losses.sum(), weight.sum()]


@rule("nll_loss_backward nll_loss2d_backward")
def _nll_loss_backward(
    out: Array, gradient: Array, x: Array, target: Array, weights: Any, reduction: int, ignored: int, total: Array
) -> Array:
    axis, classes, counts, weight = _classes(x, target, weights, ignored)
    each = where(counts, -weight * (gradient / total if reduction == _MEAN else gradient), 0)
    return where(x.positions(axis).equal(x.repeating(classes, [axis])), x.repeating(each, [axis]), 0)


@rule("multi_margin_loss")
def _multi_margin(out: Array, x: Array, target: Array, *rest: Any) -> Array:
    """As in PyTorch, a NaN adds nothing."""
    power, margin, weights, reduction = rest
    x = x.reshape((target.size, x.size // target.size))
    classes = checked(target.reshape((target.size, 1)), x.shape[1])
    excess = margin - take_along(x, 1, classes) + x
    terms = where(x.positions(1).not_equal(classes) & (excess > 0), excess * excess if power == 2 else excess, 0)
    losses = (terms * take(weights, [classes]) if weights else terms).mean([1])
    if reduction == _NO_REDUCTION:
        return losses.reshape(out.shape)
    return losses.mean([0]) if reduction == _MEAN else losses.sum()


def attention_weights(out: Array, scores: Array, dim: int, dtype: Any = None) -> Array:
    """Replaces the softmax in attention. PyTorch's kernel takes a short row without any number for a masked one."""
    axes = [dim % scores.rank]
    if scores.shape[dim] < _SHORTEST_VECTOR:
        scores = where(scores.repeating((scores > -math.inf).reduce("or", axes), axes), scores, -math.inf)
    return _safe_softmax(out, scores, dim)


def causal_mask(out: Array, scores: Array, mask: Array) -> Array:
    """Replaces the sum of the two in attention. PyTorch's kernel hides a later position even if it is not finite."""
    return where(mask.equal(0), scores, -math.inf)


@rule("multi_margin_loss_backward")
def _multi_margin_backward(out: Array, gradient: Array, x: Array, target: Array, *rest: Any) -> Array:
    power, margin, weights, reduction = rest
    x = x.reshape((target.size, x.size // target.size))
    classes = checked(target.reshape((target.size, 1)), x.shape[1])
    is_target, excess = x.positions(1).equal(classes), margin - take_along(x, 1, classes) + x
    slopes = where(is_target | (excess <= 0), 0, excess * 2 if power == 2 else x.filled(1))
    slopes = where(is_target, -x.repeating(slopes.sum([1]), [1]), slopes)
    factors = gradient.reshape((gradient.size, 1)) / (x.size if reduction == _MEAN else x.shape[1])
    return (slopes * (factors * take(weights, [classes]) if weights else factors)).reshape(out.shape)
