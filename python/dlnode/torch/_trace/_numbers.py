"""A Python number whose value differs from batch to batch, such as a learning rate or the result of `item`.

During a trace, it is a scalar tensor, so that arithmetic on it is recorded. Any use that needs its value is noticed.
"""

import contextlib
import math
import operator
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
import torch

from dlnode._patching import intercepted
from dlnode.torch import _private

PLAIN = int, float, np.integer, np.floating

_ARITHMETIC = "add sub mul truediv floordiv mod pow".split()
_COMPARISONS = "eq ne lt le gt ge".split()
_OF_MATH = "sqrt exp log log10 cos sin tanh pow isnan isinf isfinite".split()
_OF_NUMPY = {"multiply": "mul", "subtract": "sub", "divide": "div", "power": "pow", "absolute": "abs"}


class Number(torch.Tensor):
    __torch_function__ = _private.WITHOUT_OVERRIDES  # the results of other functions are ordinary tensors

    def __hash__(self) -> int:
        return hash(self.tolist())

    def __format__(self, specification: str) -> str:
        return format(self.as_subclass(torch.Tensor), specification)

    def __array_ufunc__(self, function: Any, method: str, *operands: Any, **options: Any) -> Any:
        same = getattr(torch, _OF_NUMPY.get(function.__name__, function.__name__), None)
        if same and method == "__call__" and not options and _are_numbers(operands):
            return compute(same, *operands, as_floats=True)
        return getattr(function, method)(*(x.tolist() if isinstance(x, Number) else x for x in operands), **options)

    def __round__(self, digits: int | None = None) -> Any:
        if digits is None:
            return compute(lambda x: x.round().long(), self)
        return compute(lambda x: x.round(decimals=digits), self, as_floats=True)

    def __floor__(self) -> Number:
        return compute(lambda x: x.floor().long(), self)

    def __ceil__(self) -> Number:
        return compute(lambda x: x.ceil().long(), self)


def is_plain(x: Any) -> bool:
    return isinstance(x, PLAIN) and not isinstance(x, bool)


def _are_numbers(operands: Any) -> bool:
    return all(isinstance(x, (Number, *PLAIN)) for x in operands)


def _is_float(x: Any) -> bool:
    return bool(x.is_floating_point()) if isinstance(x, torch.Tensor) else isinstance(x, (float, np.floating))


def of(scalar: torch.Tensor) -> Number:
    """Return the number in a tensor with one element, as `item` does."""
    with _private.without_function_modes():
        dtype = scalar.dtype if scalar.dtype == torch.bool else torch.float64 if _is_float(scalar) else torch.int64
        return _as_number(scalar.detach().reshape(()).to(dtype, copy=True))


def _as_number(tensor: Any) -> Number:
    tensor.__class__ = Number
    number: Number = tensor
    return number


def compute(function: Callable[..., Any], *operands: Any, as_floats: bool = False) -> Number:
    """Apply a function of tensors with the types that Python has for numbers."""
    with _private.without_function_modes():
        dtype = torch.float64 if as_floats or any(map(_is_float, operands)) else torch.int64
        scalars = (x if isinstance(x, torch.Tensor) else torch.scalar_tensor(x, dtype=dtype) for x in operands)
        return _as_number(function(*(scalar.to(dtype) for scalar in scalars)))


def _operator(name: str, is_reflected: bool = False) -> Callable[..., Any]:
    inherited = getattr(torch.Tensor, f"__{'r' * is_reflected}{name}__")
    own = getattr(torch.Tensor, f"__{name}__")

    def method(self: Number, *others: Any) -> Any:
        if not _are_numbers(others):
            return inherited(self, *others)
        operands = (*others, self) if is_reflected else (self, *others)
        is_fraction = name == "truediv" or name == "pow" and is_plain(operands[1]) and operands[1] < 0
        return compute(own, *operands, as_floats=is_fraction)

    return method


for _name in *_ARITHMETIC, *_COMPARISONS, "neg", "abs":
    setattr(Number, f"__{_name}__", _operator(_name))
for _name in _ARITHMETIC:
    setattr(Number, f"__r{_name}__", _operator(_name, is_reflected=True))
    setattr(Number, f"__i{_name}__", _operator(_name))  # a number never changes


def _choice(own: Callable[..., Any], built_in: Callable[..., Any]) -> Callable[..., Any]:
    def choose(*operands: Any) -> Any:
        has_number = any(isinstance(x, Number) for x in operands)
        return compute(own, *operands) if has_number and len(operands) == 2 else built_in(*operands)

    return choose


class _Conversion(type):
    """The type of a stand-in for `float` or `int`, whose call turns a tensor into a number without its value."""

    def __call__(cls, *args: Any, **options: Any) -> Any:
        if len(args) != 1 or not isinstance(args[0], torch.Tensor):
            return cls.__bases__[0](*args, **options)
        return compute(lambda x: x.to(torch.float64 if issubclass(cls, float) else torch.int64, copy=True), of(args[0]))

    def __instancecheck__(cls, thing: Any) -> bool:
        return isinstance(thing, cls.__bases__[0])


_CONVERSIONS = {kind.__name__: _Conversion(kind.__name__, (kind,), {}) for kind in (float, int)}


@contextlib.contextmanager
def converting(variables: dict[str, Any]) -> Iterator[None]:
    """Let `float(loss)` work like `loss.item()` in the module with some global variables."""
    added = {name: stand_in for name, stand_in in _CONVERSIONS.items() if name not in variables}
    variables.update(added)
    try:
        yield
    finally:
        for name in added:
            del variables[name]


@contextlib.contextmanager
def accepted() -> Iterator[None]:
    """Let the functions of `math` and PyTorch's own code compute with such numbers."""

    def replacement(original: Any, *operands: Any) -> Any:
        name = original.__name__
        if any(isinstance(x, torch.Tensor) for x in operands) and len(operands) == 1 + (name == "pow"):
            scalars = (of(x) if isinstance(x, torch.Tensor) else x for x in operands)
            return compute(getattr(torch, name), *scalars, as_floats=True)
        return original(*operands)

    with contextlib.ExitStack() as stack:
        for name in _OF_MATH:
            stack.enter_context(intercepted(math, name, replacement))
        built_ins = _choice(torch.minimum, min), _choice(torch.maximum, max), lambda x: operator.mul(of(x), 1.0)
        stack.enter_context(_private.traceable_library(*built_ins))
        yield
