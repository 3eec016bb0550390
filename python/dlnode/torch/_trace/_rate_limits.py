"""Keeps the limit of the factor by which `machines=` multiplies the rates of an optimizer."""

from typing import Any

import torch

from dlnode._graph._arrays import Array
from dlnode._graph._layouts import ELEMENTWISE
from dlnode._run import _stability
from dlnode.torch import _private
from dlnode.torch._trace import _numbers
from dlnode.torch._trace._numbers import Number
from dlnode.torch._trace._recorder import Recorder

POOLED_STABILITY = "pooled_stability"  # a key of the first parameter group, so that a state_dict has the limit

_MOST_REPEATED = 4  # operations in a row, in `_every`


def add_memory(optimizer: Any) -> None:
    with torch.inference_mode(False):
        memory = torch.zeros(_stability.MEMORY, dtype=torch.float32, device="cpu")
    optimizer.param_groups[0].setdefault(POOLED_STABILITY, memory)


def limited(optimizer: Any, factor: Any, batches: int) -> Number:
    with _private.without_function_modes():
        limit = _stability.limit(torch, optimizer.param_groups[0][POOLED_STABILITY], batches)
    return _numbers.compute(torch.minimum, factor, limit, as_floats=True)


def remember_gradients(recorder: Recorder, optimizer: Any, done: Any, factor: Any, batches: int) -> None:
    """It follows the step of the optimizer, whose closure may have computed the gradients."""
    gradients = [p.grad for group in optimizer.param_groups for p in group["params"] if p.grad is not None]
    gradients = [x for x in gradients if x.layout == torch.strided and x.is_floating_point()]
    strides = _stability.strides([x.numel() for x in gradients])
    if not strides:
        return
    memory = optimizer.param_groups[0][POOLED_STABILITY]
    with torch.no_grad(), _private.without_function_modes():
        sample = torch.cat([_sample(recorder, gradients[i], stride).float() for i, stride in strides.items()])
        memory.copy_(_stability.remembered(torch, memory, sample, _tensor(done), _tensor(factor), batches))


def _sample(recorder: Recorder, gradient: torch.Tensor, stride: int) -> torch.Tensor:
    with recorder.paused():
        order = recorder.stored_order(gradient)
        sample = gradient.permute(list(order)).reshape(-1)[::stride].clone()
        recorder.define(sample, _every(recorder.value(gradient).transpose(order), stride, _MOST_REPEATED))
    return sample


def _every(x: Array, stride: int, depth: int) -> Array:
    """Return `x.reshape(-1)[::stride]`, for which it repeats the last element-wise operations on their operands.

    The nodes divide and clip a gradient within the loop of the optimizer. For a slice, they would store the result.
    """
    op, shape = x.value.op, [len(range(0, x.size, stride))]
    if op and op.code == "reshape":
        return _every(x.of(op.args[0]), stride, depth)
    if op and op.code == "broadcast" and op.args[0].size == 1:
        return x.of(op.args[0]).reshape([]).spread(shape, [])
    if op and op.code in ELEMENTWISE and depth:
        first, *others = (_every(x.of(arg), stride, depth - 1) for arg in op.args)
        return first.op(op.code, others, shape, x.dtype, **op.attributes)
    return x.reshape([x.size]).op("slice", [], shape, ranges=[{"start": 0, "limit": x.size, "stride": stride}])


def _tensor(number: Any) -> torch.Tensor:
    return _numbers.compute(torch.positive, number, as_floats=True).as_subclass(torch.Tensor).float()
