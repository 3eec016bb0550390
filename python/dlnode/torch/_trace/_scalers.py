"""The two kernels of `GradScaler`, from operations that have rules. The rest of it is traced as any other code."""

import contextlib
import functools
from collections.abc import Iterator
from typing import Any

import torch
from torch import Tensor

from dlnode.torch import _private


@contextlib.contextmanager
def traceable(optimizers: list[Any], is_pooled: bool) -> Iterator[None]:
    update = functools.partial(_update_scale, is_pooled=is_pooled)
    with _private.scaling_with(_unscale, update), _private.without_fused_scaling(optimizers):
        yield


def _unscale(_: Any, gradients: list[Tensor], has_overflowed: Tensor, factor: Tensor) -> None:
    """One test of a sum lets the nodes send one flag for each gradient, and not one for each element."""
    zero = torch.stack([(gradient * 0).sum().float() for gradient in gradients]).sum()
    has_overflowed.copy_(torch.where(zero.isnan(), 1.0, has_overflowed))
    for gradient in gradients:
        gradient.mul_(factor)


def _update_scale(
    _: Any,
    scale: Tensor,
    successes: Tensor,
    has_overflowed: Tensor,
    growth: float,
    backoff: float,
    interval: int,
    is_pooled: bool,
) -> None:
    """As a condition, an overflow lets Python know the scale. As a value, it lets a pooled update change that once."""
    has_failed, grown = (has_overflowed != 0).reshape(scale.shape), scale * growth
    if not is_pooled:
        has_failed = torch.full(scale.shape, bool(has_failed))
    is_due = successes + 1 == interval
    after_success = torch.where(is_due & grown.isfinite(), grown, scale)
    scale.copy_(torch.where(has_failed, scale * backoff, after_success))
    successes.copy_(torch.where(has_failed | is_due, 0, successes + 1))
