"""Keeps the limit of the factor by which `machines=` multiplies the rates of an optimizer."""

from typing import Any

import torch

from dlnode._run import _stability
from dlnode.torch import _private
from dlnode.torch._trace import _numbers
from dlnode.torch._trace._numbers import Number
from dlnode.torch._trace._recorder import Recorder

POOLED_STABILITY = "pooled_stability"  # a key of the first parameter group, so that a state_dict has the limit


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
        stored = {i: gradients[i].permute(list(recorder.stored_order(gradients[i]))) for i in strides}
        sample = torch.cat([stored[i].reshape(-1)[::stride].float() for i, stride in strides.items()])
        memory.copy_(_stability.remembered(torch, memory, sample, _tensor(done), _tensor(factor), batches))


def _tensor(number: Any) -> torch.Tensor:
    return _numbers.compute(torch.positive, number, as_floats=True).as_subclass(torch.Tensor).float()
