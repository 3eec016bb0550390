"""A Python number whose value differs from batch to batch, such as a learning rate or the result of `item`.

During a trace, it is a scalar tensor. If Python has its value for each batch, arithmetic on it is a formula. Otherwise
the nodes compute that, with Python's types and errors. Any use that needs its value is noticed.
"""

import builtins
import contextlib
import math
import operator
from collections.abc import Callable, Iterator, Mapping
from typing import Any

import numpy as np
import torch

from dlnode._patching import intercepted
from dlnode.torch import _private
from dlnode.torch._trace._formulas import StandIn, applied, formulas_of, is_called_by_tensor_code, is_stand_in

PLAIN = int, float, np.integer, np.floating

_ARITHMETIC = "add sub mul truediv floordiv mod pow and or xor lshift rshift".split()
_COMPARISONS = "eq ne lt le gt ge".split()
_OF_NUMPY = {"multiply": "mul", "subtract": "sub", "divide": "div", "power": "pow", "absolute": "abs"}
_OF_MATH = """
    acos asin atan atan2 cbrt copysign cos cosh erf exp exp2 expm1 fabs fmod hypot isclose isfinite isinf isnan log
    log10 log1p log2 pow radians sin sinh sqrt tan tanh trunc
""".split()

# The functions of `math` that the nodes can compute, each with a test for the arguments that Python rejects.
_ON_NODES: dict[str, Callable[..., Any] | None] = {
    **dict.fromkeys("exp cos sin tanh pow isnan isinf isfinite".split()),
    **dict.fromkeys(("log", "log10"), lambda x: x <= 0),
    "sqrt": lambda x: x < 0,
}


class Number(StandIn):
    def plain_type(self) -> type:
        if self.formulas:
            return super().plain_type()
        return bool if self.dtype == torch.bool else float if self.is_floating_point() else int

    def __hash__(self) -> int:
        return hash(self.tolist())

    def __bool__(self) -> bool:
        return bool(torch.Tensor.__bool__(self if self.dtype == torch.bool else self != 0))

    def __format__(self, specification: str) -> str:
        return format(self.as_subclass(torch.Tensor), specification)

    def __array_ufunc__(self, function: Any, method: str, *operands: Any, **options: Any) -> Any:
        same = getattr(torch, _OF_NUMPY.get(function.__name__, function.__name__), None)
        if same and method == "__call__" and not options and _are_numbers(operands) and not formulas_of(operands):
            return compute(same, *operands, as_floats=True)
        return applied(function if method == "__call__" else getattr(function, method), *operands, **options)

    def __round__(self, digits: int | None = None) -> Any:
        if self.formulas:
            return applied(round, self, digits)
        if digits is None:
            return compute(lambda x: x.round().long(), self)
        return compute(lambda x: x.round(decimals=digits), self, as_floats=True)

    def __floor__(self) -> Any:
        return applied(math.floor, self) if self.formulas else compute(lambda x: x.floor().long(), self)

    def __ceil__(self) -> Any:
        return applied(math.ceil, self) if self.formulas else compute(lambda x: x.ceil().long(), self)

    def __divmod__(self, other: Any) -> tuple[Any, Any]:
        return self // other, self % other

    def __invert__(self) -> Any:
        return -self - 1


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
    if type(tensor) is not Number:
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
    of_tensors, of_python = (getattr(owner, f"__{name}__") for owner in (torch.Tensor, operator))

    def method(self: Number, *others: Any) -> Any:
        operands = (*others, self) if is_reflected else (self, *others)
        are_in_python = all(is_stand_in(x) or isinstance(x, (*PLAIN, np.ndarray, np.bool_)) for x in others)
        if are_in_python and formulas_of(operands):
            return applied(of_python, *operands)
        if not _are_numbers(others):
            return inherited(self, *others)
        if name in ("truediv", "floordiv", "mod") and not is_called_by_tensor_code() and operands[1] == 0:
            raise ZeroDivisionError("division by zero")
        is_fraction = name == "truediv" or name == "pow" and not any(map(_is_float, operands)) and operands[1] < 0
        return compute(of_tensors, *operands, as_floats=bool(is_fraction))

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
        if formulas_of(args):
            return applied(cls.__bases__[0], *args)
        return compute(lambda x: x.to(torch.float64 if issubclass(cls, float) else torch.int64, copy=True), of(args[0]))

    def __instancecheck__(cls, thing: Any) -> bool:
        return _is_instance(thing, cls.__bases__[0])


def _is_instance(thing: Any, kinds: Any) -> bool:
    if not is_stand_in(thing):
        return builtins.isinstance(thing, kinds)
    return builtins.isinstance(thing.formulas.plain[thing.input] if thing.formulas else thing.plain_type()(), kinds)


CONVERSIONS = {kind.__name__: _Conversion(kind.__name__, (kind,), {}) for kind in (float, int)}
TYPE_TESTS = {"isinstance": _is_instance}  # Python's own finds that a stand-in is a tensor too


@contextlib.contextmanager
def shadowing(variables: dict[str, Any], built_ins: Mapping[str, Any]) -> Iterator[None]:
    """Replace some built-in functions in the module with some global variables."""
    added = {name: stand_in for name, stand_in in built_ins.items() if name not in variables}
    variables.update(added)
    try:
        yield
    finally:
        for name in added:
            del variables[name]


def of_math(original: Callable[..., Any], *operands: Any, **options: Any) -> Any:
    """Call a function of `math` with arguments that may be tensors."""
    name = original.__name__
    if formulas_of(operands, options):
        return applied(original, *operands, **options)
    has_tensor = any(isinstance(x, torch.Tensor) for x in operands)
    if not has_tensor or name not in _ON_NODES or len(operands) != 1 + (name == "pow"):
        return original(*operands, **options)
    scalars = [of(x) if isinstance(x, torch.Tensor) else x for x in operands]
    if (is_invalid := _ON_NODES[name]) and is_invalid(*scalars):
        return original(-1.0)  # it raises Python's error
    return compute(getattr(torch, name), *scalars, as_floats=True)


def _is_tensor(_: Any, thing: Any) -> bool:
    return isinstance(thing, torch.Tensor) and (not is_stand_in(thing) or is_called_by_tensor_code(depth=2))


@contextlib.contextmanager
def accepted() -> Iterator[None]:
    """Let the functions of `math` and PyTorch's own code compute with such numbers."""
    with contextlib.ExitStack() as stack:
        for name in _OF_MATH:
            stack.enter_context(intercepted(math, name, of_math))
        stack.enter_context(intercepted(torch, "is_tensor", _is_tensor))
        built_ins = _choice(torch.minimum, min), _choice(torch.maximum, max), lambda x: operator.mul(of(x), 1.0)
        stack.enter_context(_private.traceable_library(*built_ins))
        yield
