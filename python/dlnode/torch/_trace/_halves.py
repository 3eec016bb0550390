"""bfloat16 and float16 are types for storage: arithmetic is in float32, and each write to such a tensor rounds.

So a weight, its gradient and its optimizer's state keep their types, while activations are float32. A cast that would
give an activation 16 bits is ignored.
"""

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

import torch
from torch import Tensor
from torch.utils.module_tracker import ModuleTracker

from dlnode._graph._arrays import Array, apply, where
from dlnode.torch import _private
from dlnode.torch._trace._tensors import HALVES, tensors_in

# These operators compute nothing, so their results keep the type of their operand.
_COPYING = {"clone", "_to_copy", "copy", "fill", "zero", "lift_fresh", "_local_scalar_dense", "_unsafe_view"}
_COPYING |= {f"{kind}_like" for kind in ("empty", "full", "ones", "zeros")}
_COPYING |= {f"new_{kind}" for kind in ("empty", "empty_strided", "full", "ones", "zeros")}

_BATCH_NORMS = "batch_norm", "native_batch_norm", "_native_batch_norm_legit"  # their schemas hide what they write
_STATISTICS, _IS_TRAINING = slice(3, 5), 5  # among their arguments

_TRACKER = ModuleTracker()  # it tracks nothing, and only tells whether a backward pass is running


class Halves:
    """Follows the operations of one call of a step."""

    def __init__(self) -> None:
        self._has_trained_ones = False

    def options(self, args: Any, kwargs: dict[str, Any]) -> dict[str, Any]:
        """Return the keyword arguments of an operation, with float32 in place of a type of 16 bits."""
        self._has_trained_ones = self._has_trained_ones or any(x.requires_grad for x in _halves_in(args))
        is_ignored = kwargs.get("dtype") in HALVES and not self._is_for_gradient
        return kwargs | {"dtype": torch.float32} if is_ignored else kwargs

    @property
    def _is_for_gradient(self) -> bool:
        """Autograd demands that a gradient has the type of its tensor. A checkpoint repeats its forward pass there."""
        return self._has_trained_ones and _TRACKER.is_bw and not torch.is_grad_enabled()

    def needs_float32(self, op: Any, args: Any, kwargs: dict[str, Any]) -> bool:
        """Report whether an operation computes with a tensor of 16 bits."""
        if not _halves_in([*args, *kwargs.values()]) or op.is_view or torch.Tag.inplace_view in op.tags:
            return False
        signature = _private.signature(op)
        if signature.is_in_place and not isinstance(args[0], Tensor):  # the kernel of an optimizer, for lists
            return False
        return signature.name not in _COPYING

    def in_float32(self, op: Any, args: Any, kwargs: dict[str, Any]) -> Any:
        """Compute such an operation on copies in float32, and round what it writes."""
        signature = _private.signature(op)
        given = tensors_in([*args, *kwargs.values()])
        copies = {id(x): torch.ops.aten.to(x, torch.float32) for x in _halves_in(given)}
        result = op(*_replaced(args, copies), **{name: _replaced(arg, copies) for name, arg in kwargs.items()})
        outs = [kwargs[name] for name in signature.outs] or list(args[: signature.is_in_place])
        has_statistics = signature.name in _BATCH_NORMS and isinstance(args[_STATISTICS.start], Tensor)
        statistics = args[_STATISTICS] if has_statistics and args[_IS_TRAINING] else ()
        for x in _halves_in([*outs, *statistics]):
            x.copy_(copies[id(x)])
        if outs:
            return outs[0] if len(outs) == 1 else tuple(outs)
        is_gradient = self._is_for_gradient and all(id(x) in copies for x in given if x.is_floating_point())
        if is_gradient and isinstance(result, Tensor) and result.is_floating_point():
            return torch.ops.aten.to(result, _halves_in(given)[0].dtype)
        return result


def _replaced(arg: Any, copies: dict[int, Tensor]) -> Any:
    """As a closure, this would refer to itself. A trace pauses the garbage collector, so all copies would add up."""
    if type(arg) in (list, tuple):
        return type(arg)(_replaced(item, copies) for item in arg)
    return copies.get(id(arg), arg)


def _halves_in(args: Any) -> list[Tensor]:
    return [tensor for tensor in tensors_in(args) if tensor.dtype in HALVES]


@contextlib.contextmanager
def as_storage() -> Iterator[None]:
    """Let a plain call of a step treat the types of 16 bits as a trace does."""
    halves = Halves()

    class Mode(_private.DispatchMode):
        def __torch_dispatch__(self, op: Any, kinds: Any, args: Any = (), kwargs: Any = None) -> Any:
            kwargs = halves.options(args, kwargs or {})
            if halves.needs_float32(op, args, kwargs):
                return halves.in_float32(op, args, kwargs)
            return op(*args, **kwargs)

    with _private.without_autocast(), Mode():
        yield


# In a graph, a tensor of 16 bits is one of float32 whose elements that type has.


def rounded(x: Array, dtype: torch.dtype) -> Array:
    """Return the nearest numbers of a type of 16 bits. A tie goes to the even one."""
    return _ROUNDINGS[dtype](x)


def _to_bfloat16(x: Array) -> Array:
    bits = _bitcast(x, "uint32")  # a NaN is the canonical one, so no carry reaches its sign
    is_odd = apply("shift_right_logical", bits, 16) & 1
    return _bitcast((bits + 0x7FFF + is_odd) & 0xFFFF0000, "float32")


def _to_float16(x: Array) -> Array:
    """Adding a power of two that is 2¹³ times as large drops the 13 bits that float16 lacks."""
    least_normal, overflow = 2.0**-14, 65520.0
    bits, size = _bitcast(x, "uint32"), apply("abs", x)
    power = apply("maximum", _bitcast(bits & 0x7F800000, "float32"), least_normal) * 2.0**13
    size = where(size >= overflow, size.filled(float("inf")), size + power - power)
    return _bitcast(_bitcast(size, "uint32") | (bits & 0x80000000), "float32")


def _bitcast(x: Array, dtype: str) -> Array:
    return x.op("bitcast", [], x.shape, dtype)


_ROUNDINGS: dict[torch.dtype, Callable[[Array], Array]] = {torch.bfloat16: _to_bfloat16, torch.float16: _to_float16}
