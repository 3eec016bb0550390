"""Finds the single numbers among the results of a step, and the names that the user has for them."""

import ast
import functools
import inspect
import itertools
import operator
import textwrap
import types
from collections.abc import Callable, Iterator, Mapping
from typing import Any, NamedTuple

import torch

MOST_SCALARS = 21  # as many as the page draws
_DEPTH = 3
_MOST_MEMBERS = 64

# What these give has the name of what they take.
_CONVERSIONS = {"clone", "cpu", "data", "detach", "double", "float", "int", "item", "long", "mean", "sum"}

_Getter = Callable[[Any], Any]


class Scalar(NamedTuple):
    name: str
    path: tuple[_Getter, ...]  # from the result to the number
    is_count: bool  # an integer, which is shown per sample so that batches and epochs have the same scale

    def of(self, result: Any, samples: int) -> float:
        for get in self.path:
            result = get(result)
        return float(result) / (max(1, samples) if self.is_count else 1)


def scalars_of(returned: Any, step: Callable[[Any], Any], is_training: bool) -> list[Scalar]:
    """`returned` is the result of a trace, in which all that the nodes compute is a tensor.

    The step of a framework returns more than its user's results. Its attribute `shown_results` is a function that takes
    such a result, and returns a dictionary of those that the page shows.
    """
    function = inspect.unwrap(step.func if isinstance(step, functools.partial) else step)
    code = getattr(function, "__code__", None)
    own_name = code.co_name if code and code.co_name.isidentifier() else "result"
    written = _returned_names(code) if code else {}
    found: Iterator[Scalar]
    if select := getattr(step, "shown_results", None):
        found = _scalars(select(returned), "", (select,))
    elif isinstance(returned, torch.Tensor):
        found = _scalars(returned, written.get(0, [""])[0] or ("loss" if is_training else own_name), ())
    elif type(returned) in (tuple, list):
        names = written.get(len(returned)) or [""] * len(returned)
        members = ((name or f"{own_name}[{i}]", operator.itemgetter(i)) for i, name in enumerate(names))
        found = (scalar for name, get in members for scalar in _scalars(get(returned), name, (get,)))
    else:
        found = _scalars(returned, "", ())
    scalars: dict[str, Scalar] = {}
    for scalar in itertools.islice(found, MOST_SCALARS):
        name = unused_name(scalar.name.removeprefix("val_") + " per sample" * scalar.is_count, scalars)
        scalars[name] = scalar._replace(name=name)
    return list(scalars.values())


def unused_name(name: str, used: Mapping[str, Any]) -> str:
    numbered = (f"{name} #{number}" for number in itertools.count(2))
    return next(each for each in itertools.chain([name], numbered) if each not in used)


def _scalars(thing: Any, name: str, path: tuple[_Getter, ...]) -> Iterator[Scalar]:
    if isinstance(thing, torch.Tensor):
        if not thing.ndim and not thing.dtype.is_complex:
            yield Scalar(name, path, not thing.dtype.is_floating_point and thing.dtype != torch.bool)
    elif len(path) < _DEPTH:
        for inner, get in itertools.islice(_members(thing, name), _MOST_MEMBERS):
            yield from _scalars(get(thing), inner, (*path, get))


def _members(thing: Any, name: str) -> Iterator[tuple[str, _Getter]]:
    """A key or a field says enough by itself, unless it lies within another one."""
    prefix = f"{name}." if name and not name.endswith("]") else ""
    if isinstance(thing, dict):
        yield from ((f"{prefix}{key}", operator.itemgetter(key)) for key in thing)
    elif isinstance(thing, (tuple, list)):
        fields = [prefix + field for field in getattr(thing, "_fields", ())]
        yield from ((fields[i] if fields else f"{name}[{i}]", operator.itemgetter(i)) for i in range(len(thing)))
    elif not isinstance(thing, (torch.nn.Module, type, types.ModuleType)):
        public = (key for key in getattr(thing, "__dict__", ()) if key.isidentifier() and not key.startswith("_"))
        yield from ((prefix + key, operator.attrgetter(key)) for key in public)


# The names in the source of a step


@functools.lru_cache(maxsize=64)
def _returned_names(code: types.CodeType) -> dict[int, list[str]]:
    """Return the names in a function's `return`, by the length of its tuple or else by 0. Unknown ones are empty."""
    try:
        definition = ast.parse(textwrap.dedent(inspect.getsource(code))).body[0]
    except (OSError, SyntaxError, IndexError):  # as for a function that was typed into the interpreter
        return {}
    found: dict[int, list[str]] = {}
    for value in _returned(definition) if getattr(definition, "name", None) == code.co_name else ():
        items = value.elts if isinstance(value, (ast.Tuple, ast.List)) else []
        names = list(map(_name_of, items or [value]))
        earlier = found.get(len(items), names)
        found[len(items)] = [name if name == other else "" for name, other in zip(names, earlier)]
    return found


def _returned(node: ast.AST) -> Iterator[ast.expr]:
    for child in ast.iter_child_nodes(node):
        if isinstance(child, ast.Return) and child.value:
            yield child.value
        elif not isinstance(child, (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)):
            yield from _returned(child)


def _name_of(value: ast.expr) -> str:
    match value:
        case ast.Name(id=name) | ast.Subscript(slice=ast.Constant(value=str(name))):
            return name
        case ast.Call(func=ast.Attribute(value=inner, attr=method), args=[]) if method in _CONVERSIONS:
            return _name_of(inner)
        case ast.Call(func=ast.Name(id=function), args=[inner]) if function in _CONVERSIONS:
            return _name_of(inner)
        case ast.Attribute(value=inner, attr=name):
            return _name_of(inner) if name in _CONVERSIONS else name
    return ""
