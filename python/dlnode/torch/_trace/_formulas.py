"""The functions that a step applies to values which Python has, such as a counter or an array of its batch.

No rule translates them. Python calls them again for each batch, so they mean what they always do, and the nodes get
their results as inputs. During a trace, a tensor stands in for each such value.
"""

import sys
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

import numpy as np
import torch

from dlnode._graph._functions import TYPES, Value
from dlnode.torch import _private
from dlnode.torch._trace._code import users_line

Plain = dict[Value, Any]  # the numbers and arrays of one batch, by the inputs that stand for them

_PACKAGES_OF_TENSORS = "torch", "dlnode"  # their code takes a stand-in for the tensor that it is


class StandIn(torch.Tensor):
    """A tensor in the place of a number or an array. Outside of PyTorch, it passes their tests of types."""

    __torch_function__ = _private.WITHOUT_OVERRIDES  # the results of other functions are ordinary tensors

    formulas: Formulas | None = None  # if Python has its value
    input: Value

    def plain_type(self) -> type:
        assert self.formulas, "only a number may depend on the nodes"
        return type(self.formulas.plain[self.input])

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        return type(self) if is_called_by_tensor_code() else self.plain_type()

    def __array_function__(self, function: Any, kinds: Any, args: Any, options: Any) -> Any:
        return applied(function, *args, **options)


def is_called_by_tensor_code(depth: int = 1) -> bool:
    """Report whether PyTorch or dlnode has called the function that asks, or one of its callers."""
    frame = sys._getframe(1 + depth)
    while frame.f_back and frame.f_globals.get("__name__") == "abc":
        frame = frame.f_back
    return frame.f_globals.get("__name__", "").partition(".")[0] in _PACKAGES_OF_TENSORS


def is_stand_in(x: Any) -> bool:
    return issubclass(type(x), StandIn)


def mapped(function: Callable[[Any], Any], nest: Any) -> Any:
    """Apply a function to each of some arguments, also within sequences, slices and dictionaries."""
    if type(nest) in (tuple, list):
        return type(nest)(mapped(function, item) for item in nest)
    if type(nest) is dict:
        return {key: mapped(function, item) for key, item in nest.items()}
    if type(nest) is slice:
        return slice(*mapped(function, (nest.start, nest.stop, nest.step)))
    return function(nest)


def leaves_of(nest: Any) -> list[Any]:
    leaves: list[Any] = []
    mapped(leaves.append, nest)
    return leaves


def formulas_of(*arguments: Any) -> Formulas | None:
    """Return those of the trace if Python has the values of all tensors among some arguments, and there is one."""
    tensors = [leaf for leaf in leaves_of(arguments) if isinstance(leaf, torch.Tensor)]
    found = [tensor.formulas if is_stand_in(tensor) else None for tensor in tensors]
    return found[0] if found and all(found) else None


def applied(function: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
    """Call a function that knows no tensors. If the nodes compute one of its arguments, Python needs that value."""
    if formulas := formulas_of(args, options):
        return formulas.apply(function, *args, **options)
    return _with_values(function, args, options)


def _with_values(function: Callable[..., Any], args: Any, options: Any) -> Any:
    def value_of(leaf: Any) -> Any:
        if not is_stand_in(leaf):
            return leaf
        read = torch.Tensor.tolist(leaf)  # by which the trace holds only for this value
        return leaf.formulas.plain[leaf.input] if leaf.formulas else read

    return function(*mapped(value_of, args), **mapped(value_of, options))


def kind_of(result: Any) -> Any:
    """Return all that a trace knows of a result, or None if no tensor can stand in for it."""
    if type(result) is np.ndarray:
        return (result.dtype.name, result.shape) if result.dtype.name in TYPES else None
    if isinstance(result, (int, np.integer)) and abs(int(result)) > 2**53:  # the nodes get numbers as float64
        return None
    return type(result) if isinstance(result, (int, float, np.integer, np.floating, np.bool_)) else None


class Formula(NamedTuple):
    """One call of a function. Its arguments have the input in the place of each stand-in."""

    function: Callable[..., Any]
    args: tuple[Any, ...]
    options: dict[str, Any]
    kind: Any  # of its result, or the class of its error
    result: Value | None  # None after an error
    line: str

    @property
    def name(self) -> str:
        return getattr(self.function, "__name__", "a function")

    @property
    def operands(self) -> list[Value]:
        return [leaf for leaf in leaves_of((self.args, self.options)) if isinstance(leaf, Value)]

    def call(self, plain: Plain) -> Any:
        args, options = mapped(lambda x: plain[x] if isinstance(x, Value) else x, (self.args, self.options))
        return self.function(*args, **options)

    def holds(self, plain: Plain) -> bool:
        """Add the result for another batch, and report whether it is of the same kind."""
        try:
            result = self.call(plain)
        except Exception as error:  # a new trace raises it within the step, which may catch it
            return bool(type(error) is self.kind)
        if self.result:
            plain[self.result] = result
        return bool(kind_of(result) == self.kind)

    def __repr__(self) -> str:
        return repr(mapped(lambda x: getattr(x, "__name__", x), (self.function, self.args, self.options, self.kind)))


class Formulas:
    """Those of one trace. `make` returns a tensor with a value, and the new input that defines it."""

    def __init__(self, make: Callable[[Any], tuple[StandIn, Value]]) -> None:
        self.make = make
        self.plain: Plain = {}
        self.all: list[Formula] = []
        self._results: dict[Any, StandIn] = {}  # of the calls on numbers, which an optimizer repeats for each tensor

    def stand_in(self, plain: Any) -> StandIn:
        tensor, value = self.make(plain)
        tensor.formulas, tensor.input, self.plain[value] = self, value, plain
        return tensor

    def apply(self, function: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
        operands = mapped(lambda x: x.input if is_stand_in(x) else x, (args, options))
        formula = Formula(function, operands[0], operands[1], None, None, users_line().quoted)
        is_simple = not options and all(type(arg) in (Value, int, float) for arg in formula.args)
        key = function, *(arg if type(arg) is Value else repr(arg) for arg in formula.args if is_simple)
        if is_simple and key in self._results:
            return self._results[key]
        try:
            result = formula.call(self.plain)
        except Exception as error:
            self.all.append(formula._replace(kind=type(error)))
            raise
        if type(result) in (tuple, list) and all(map(kind_of, result)):
            items = (self.apply(_item, function, i, len(result), args, options) for i in range(len(result)))
            return type(result)(items)
        if not (kind := kind_of(result)):
            return _with_values(function, args, options)
        tensor = self.stand_in(result)
        self.all.append(formula._replace(kind=kind, result=tensor.input))
        if is_simple and type(result) is not np.ndarray:
            self._results[key] = tensor
        return tensor


def _item(function: Callable[..., Any], index: int, count: int, args: Any, options: Any) -> Any:
    results = function(*args, **options)
    return results[index] if len(results) == count else None


def needed_for(formulas: list[Formula], wanted: Iterable[Value]) -> list[Formula]:
    """Return the formulas on which some values depend, and those whose errors the step has caught."""
    needed, values = [], set(wanted)
    for formula in reversed(formulas):
        if not formula.result or formula.result in values:
            needed.append(formula)
            values.update(formula.operands)
    return needed[::-1]
