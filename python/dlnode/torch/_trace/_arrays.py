"""An array of NumPy in a batch. What the step does with it before it makes a tensor of it, NumPy does for each one."""

import contextlib
import functools
import operator
from collections.abc import Callable, Iterator
from typing import Any, NoReturn

import numpy as np
import torch

from dlnode._patching import intercepted
from dlnode._refusals import TranslationError
from dlnode.torch._trace._code import Place
from dlnode.torch._trace._formulas import StandIn, applied, formulas_of, is_called_by_tensor_code

_BINARY = "add sub mul truediv floordiv mod pow matmul and or xor lshift rshift".split()
_OTHER_OPERATORS = "eq ne lt le gt ge neg pos abs invert getitem".split()
_OF_ITS_FORM = {"dtype", "shape", "ndim", "size", "itemsize", "nbytes"}  # a trace fixes these
_WRITING = {"fill", "partition", "put", "resize", "setfield", "sort"}
_MEMBERS = {name for name in dir(np.ndarray) if not name.startswith("_")}


class NumPyArray(StandIn):
    __hash__ = torch.Tensor.__hash__

    def __getattribute__(self, name: str) -> Any:
        if name not in _MEMBERS or is_called_by_tensor_code():
            return super().__getattribute__(name)
        if name in _OF_ITS_FORM:
            assert self.formulas, "Python has each array"
            return getattr(self.formulas.plain[self.input], name)
        if name in _WRITING:
            _refuse_write()
        member = getattr(np.ndarray, name)
        return functools.partial(applied, member, self) if callable(member) else applied(getattr, self, name)

    def __array_ufunc__(self, function: Any, method: str, *operands: Any, **options: Any) -> Any:
        if options.get("out") or method == "at":
            _refuse_write()
        return applied(function if method == "__call__" else getattr(function, method), *operands, **options)

    def __iter__(self) -> Iterator[Any]:
        return (applied(operator.getitem, self, index) for index in range(len(self)))


def _refuse_write(*_: Any) -> NoReturn:
    remedy = "Write x = x - mean in place of x -= mean, or do that where the batches are made"
    raise TranslationError(f"{Place.here()}: the step changes an array of its batch in place. {remedy}")


def _operator(name: str, is_reflected: bool = False) -> Callable[..., Any]:
    inherited = getattr(torch.Tensor, f"__{'r' * is_reflected}{name}__")
    function = getattr(operator, f"__{name}__")

    def method(self: NumPyArray, *others: Any) -> Any:
        operands = (*others, self) if is_reflected else (self, *others)
        if is_called_by_tensor_code() or not formulas_of(operands):
            return inherited(self, *others)
        return applied(function, *operands)

    return method


for _name in *_BINARY, *_OTHER_OPERATORS:
    setattr(NumPyArray, f"__{_name}__", _operator(_name))
for _name in _BINARY:
    setattr(NumPyArray, f"__r{_name}__", _operator(_name, is_reflected=True))
for _name in "setitem", *(f"i{name}" for name in _BINARY):
    setattr(NumPyArray, f"__{_name}__", _refuse_write)


@contextlib.contextmanager
def convertible() -> Iterator[None]:
    """Let the functions that make a tensor of an array make an ordinary one of its stand-in."""

    def convert(original: Callable[..., Any], *args: Any, **options: Any) -> Any:
        if not args or type(args[0]) is not NumPyArray:
            return original(*args, **options)
        tensor = torch.Tensor.view(args[0], args[0].shape)
        if original.__name__ == "from_numpy":
            return tensor
        return original(tensor, *args[1:], **options)

    def copy(original: Callable[..., Any], *args: Any, **options: Any) -> Any:
        if not args or type(args[0]) is not NumPyArray:
            return original(*args, **options)
        tensor = args[0].to(options.get("dtype") or args[0].dtype, copy=True)
        return tensor.requires_grad_(options.get("requires_grad", False))

    with contextlib.ExitStack() as stack:
        for name in "from_numpy", "as_tensor", "asarray":
            stack.enter_context(intercepted(torch, name, convert))
        stack.enter_context(intercepted(torch, "tensor", copy))
        yield
