"""Lowers the factor by which `machines=` multiplies a learning rate, if the gradients show that the steps overshoot.

A step that is too long for the curvature of the loss is followed by a larger gradient that points back. So the sign of
instability is a gradient whose component against the recent gradients exceeds their usual norm. It divides the factor
by that excess. The result is a limit, which rises again slowly, since a second overshoot costs more than a rate that is
a little too low.

Noise gives that sign too if it lies in few directions, as in a small model with one output. So a sign counts only if it
stands out from the earlier ones, or continues a trend. Their variance grows slowly from 0, so all count early in a run.

Instability shows in all layers, so a sample of the pooled gradient is enough, and no batch contributes anything else.
All of this is traced with the step, and its memory is one variable of the optimizer, which begins as zeros:

    0     the limit of the factor, or 0 if there is none yet
    1     the moving average of the sample's squared norm
    2     the trend, which is the moving average of the signs
    3     the moving average of their squared distance from it
    4...  the moving sum of the samples

`xp` is `torch` or `keras.ops`. The layers of a job have the same rule in internal/engine/step/pooled_stability.go.
bench/training/rate_factor.py compares it with a fixed factor.
"""

import math
from collections.abc import Sequence
from typing import Any

_SAMPLE = 1024  # elements; with a quarter of these, the chance of a false sign begins to show
_TENSORS = 16  # that are sampled, so that the cost is the same for all models
_DECAY = 0.9  # of both averages
_FIRST_UPDATES = 10  # of an optimizer, in which the averages form, and the warm-up has hardly raised the rate
_MOST_GROWTH = 4  # of a squared norm over the average, as it enters that; a larger one would hide the next sign
_MOST_CUT = 2  # in one update, so that one outlier in the data does little harm
_RECOVERY = 1.002  # of the limit in each update, which doubles it in 350
_MOST_SIGN = 1.5  # as it enters the trend and the variance
_TREND_WEIGHT, _VARIANCE_WEIGHT = 0.2, 0.005  # of a new sign
_LONE_SIGN = 6  # standard deviations, above which one sign is no noise
_REPEATED_SIGN = 1.5  # the same for the trend, which noise moves a third as far

# With `isfinite`, the nodes would search each gradient for NaN, and could not update the weights in place.
_LARGEST = 3e38

_SCALARS = 4
MEMORY = _SCALARS + _SAMPLE  # elements


def strides(sizes: Sequence[int]) -> dict[int, int]:
    """Return the indices of the gradients to sample, each with the distance between its sampled elements.

    They are of all sizes. A distance has no divisor in common with its size, and so meets all rows and columns.
    """
    by_size = sorted((index for index, size in enumerate(sizes) if size), key=sizes.__getitem__)
    count, chosen = min(len(by_size), _TENSORS), {}
    for place in range(count):
        index = by_size[(2 * place + 1) * len(by_size) // (2 * count)]
        stride = math.ceil(sizes[index] / (_SAMPLE // count))
        while math.gcd(stride, sizes[index]) > 1:
            stride += 1
        chosen[index] = stride
    return chosen


def limit(xp: Any, memory: Any, batches: int) -> Any:
    """Return the limit of the factor. No factor exceeds the number of the batches of a full update."""
    return xp.where((memory[0] > 0) & (memory[0] < batches), memory[0], float(batches))


def remembered(xp: Any, memory: Any, sample: Any, done: Any, factor: Any, batches: int) -> Any:
    """Return the memory after a gradient. A sample that is not finite is ignored.

    `done` counts the earlier updates of the optimizer, and `factor` is that of its warm-up.
    """
    end = _SCALARS + sample.shape[0]
    recent, square = memory[_SCALARS:end], xp.sum(sample * sample)
    usual = xp.where(memory[1] > 0, memory[1], square)

    unit = xp.sqrt(usual) * xp.sqrt(xp.sum(recent * recent))
    sign = xp.where(unit > 0, -xp.sum(sample * recent) / xp.where(unit > 0, unit, 1.0), 0.0)
    surprise, deviation = xp.clip(sign, -_MOST_SIGN, _MOST_SIGN) - memory[2], xp.sqrt(memory[3])
    trend = memory[2] + _TREND_WEIGHT * surprise
    variance = memory[3] + _VARIANCE_WEIGHT * (surprise * surprise - memory[3])
    exceeds_noise = (sign > _LONE_SIGN * deviation) | (trend > _REPEATED_SIGN * deviation)

    overshoots = (sign > 1) & exceeds_noise & (done >= _FIRST_UPDATES)
    excess = xp.clip(sign, 1, _MOST_CUT)
    old = limit(xp, memory, batches)
    new = xp.clip(xp.where(overshoots, xp.minimum(old, factor) / excess, old * _RECOVERY), 1, batches)

    usual = _DECAY * usual + (1 - _DECAY) * xp.minimum(square, _MOST_GROWTH * usual)
    unused = [memory[end:]] if end < MEMORY else []
    changed = xp.concatenate([xp.stack([new, usual, trend, variance]), _DECAY * recent + sample, *unused])
    return xp.where((square < _LARGEST) & (variance < _LARGEST), changed, memory)
