"""Records what a step does with objects that stay in Python, so that the loop can repeat it for each batch.

The step gets a `Later` in place of such an object. Each operation on it goes onto a tape, and gives another `Later`.
The step returns the tape, so the nodes compute the tensors on it as they do any other result.
"""

import operator
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, NoReturn

import torch

from dlnode._refusals import TranslationError
from dlnode.torch._nests import map_leaves
from dlnode.torch._trace._code import users_line

_UNKNOWN: Any = object()
_ARITHMETIC = "add sub mul truediv floordiv mod pow".split()

type Operation = tuple[Callable[..., Any], tuple[Any, ...], dict[str, Any]]


@dataclass(frozen=True)
class _Reference:
    key: str | int  # the name of a target, or the number of the operation that has given a value


class Tape:
    """The operations of one call of a step. `targets` has the objects that stay in Python, by their names."""

    def __init__(self, targets: Mapping[str, Any]) -> None:
        self.is_open = True
        self._targets, self._names = targets, {id(target): name for name, target in targets.items()}
        self._operations: list[Operation] = []

    def later(self, name: str, is_inspectable: bool = False) -> Later:
        """Return the stand-in of a target. If that is inspectable, the step may test its type and its attributes."""
        return Later(self, _Reference(name), name, self._targets[name] if is_inspectable else _UNKNOWN)

    def record(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> _Reference:
        args, kwargs = map_leaves(self._encoded, (args, kwargs))
        self._operations.append((function, args, kwargs))
        return _Reference(len(self._operations) - 1)

    def close(self, output: Any) -> dict[str, Any]:
        """Return the result of the step, from which `replay` gets its output."""
        result = {"output": map_leaves(self._encoded, output), "operations": self._operations}
        self.is_open = False
        return result

    def _encoded(self, leaf: Any) -> Any:
        if type(leaf) is Later:
            return leaf._reference if leaf._tape is self else leaf._refuse()
        if type(leaf) in (torch.Tensor, torch.nn.Parameter):
            return leaf.detach().clone()  # the rest of the step may write to it
        return _Reference(self._names[id(leaf)]) if id(leaf) in self._names else leaf


def replay(result: Mapping[str, Any], targets: Mapping[str, Any]) -> Any:
    """Run the operations of a step with the values of its batch, and return its output."""
    values: list[Any] = []

    def decoded(leaf: Any) -> Any:
        if not isinstance(leaf, _Reference):
            return leaf
        return targets[leaf.key] if isinstance(leaf.key, str) else values[leaf.key]

    for function, *arguments in result["operations"]:
        args, kwargs = map_leaves(decoded, arguments)
        values.append(function(*args, **kwargs))
    return map_leaves(decoded, result["output"])


def calls_of(result: Mapping[str, Any], target: str) -> Iterator[tuple[tuple[Any, ...], dict[str, Any]]]:
    """Yield the arguments with which a step has called a target."""
    for function, (first, *args), kwargs in result["operations"]:
        if function is operator.call and first == _Reference(target):
            yield tuple(args), kwargs


def require_values(nest: Any) -> None:
    """Raise TranslationError if a nest has a stand-in."""
    map_leaves(lambda leaf: type(leaf) is Later and leaf._refuse(), nest)


class Later:
    """A value that only the loop will have. A step may call it, compute with it and pass it on, but not read it."""

    __slots__ = "_known", "_origin", "_reference", "_tape"
    _tape: Tape
    _reference: _Reference
    _origin: str  # the name of the target from which it comes
    _known: Any

    def __init__(self, tape: Tape, reference: _Reference, origin: str, known: Any = _UNKNOWN) -> None:
        for name, value in zip(Later.__slots__, (known, origin, reference, tape)):
            object.__setattr__(self, name, value)

    def _apply(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Later:
        if not self._tape.is_open:
            self._refuse()
        return Later(self._tape, self._tape.record(function, *args, **kwargs), self._origin)

    def _refuse(self, *_: Any, **__: Any) -> NoReturn:
        cause = f"the step needs a value of {self._origin}, which Python computes only after it"
        remedy = "The step may log, append or return such a value. For any other use, compute it with tensors"
        raise TranslationError(f"{users_line().quoted}: {cause}. {remedy}")

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        return Later if self._known is _UNKNOWN else type(self._known)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):
            raise AttributeError(name)
        if name == "backward":
            self._refuse()
        known = _UNKNOWN if self._known is _UNKNOWN else getattr(self._known, name)
        if known is None or isinstance(known, str):
            return known
        is_nest = isinstance(known, (tuple, list, dict, torch.Tensor, int, float))
        reference = self._apply(getattr, self, name)._reference
        return Later(self._tape, reference, self._origin, _UNKNOWN if is_nest else known)

    def __setattr__(self, name: str, value: Any) -> None:
        self._apply(setattr, self, name, value)

    def __call__(self, /, *args: Any, **kwargs: Any) -> Later:
        return self._apply(operator.call, self, *args, **kwargs)

    def __getitem__(self, key: Any) -> Later:
        return self._apply(operator.getitem, self, key)

    def __setitem__(self, key: Any, value: Any) -> None:
        self._apply(operator.setitem, self, key, value)

    def __neg__(self) -> Later:
        return self._apply(operator.neg, self)

    def __float__(self) -> float:
        self._refuse()

    def __bool__(self) -> bool:
        return self._refuse() if self._known is _UNKNOWN else bool(self._known)

    @classmethod
    def __torch_function__(cls, function: Any, kinds: Any, args: Any = (), kwargs: Any = None) -> NoReturn:
        require_values((args, kwargs))
        raise AssertionError("PyTorch has found a stand-in among the arguments")

    __iter__ = __len__ = __contains__ = __int__ = __index__ = __array__ = __str__ = __format__ = __fspath__ = _refuse
    __eq__ = __lt__ = __le__ = __gt__ = __ge__ = _refuse
    __hash__ = object.__hash__


def _add_operator(name: str) -> None:
    function = getattr(operator, name)
    setattr(Later, f"__{name}__", lambda self, other: self._apply(function, self, other))
    setattr(Later, f"__r{name}__", lambda self, other: self._apply(function, other, self))


for _name in _ARITHMETIC:
    _add_operator(_name)
