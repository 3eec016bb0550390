"""Finds the Python state that an object of the user's can reach.

It follows attributes, containers, closures, the locals of a generator, and the globals and the attributes of modules
that the user's code names. It calls none of that code, and imports no framework.

The functions after `Walk` list the members of functions, wrappers and classes for the walks of `dlnode.torch` too.
"""

import collections
import functools
import glob
import numbers
import os
import site
import sys
import sysconfig
import types
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

_DEPTH = 40
_MOST_OBJECTS = 200_000

_INSTALLED = *map(sysconfig.get_path, ("stdlib", "purelib", "platlib")), site.getusersitepackages()
_LIBRARIES = *_INSTALLED, os.path.dirname(__file__) + os.sep  # dlnode may run from a source tree
_SCALARS = numbers.Number, np.generic, str, bytes, range, os.PathLike, type(None)
_CODE = types.FunctionType, types.GeneratorType, type
_LOCATIONS = "__doc__", "__firstlineno__"  # attributes of a class that an edit changes without any effect
_ANNOTATIONS = "__annotate_func__", "__annotations_cache__", "__annotations__"  # they expose a class's line number

# The objects that a walk opens by its own rules. All others have only their attributes and their class.
_CONTAINERS = dict, list, tuple, set, frozenset, collections.deque
STRUCTURES = *_CONTAINERS, *_CODE, functools.partial, property, types.MethodType

WRAPPERS = types.MethodType, functools.partial, property, staticmethod, classmethod


class Part(NamedTuple):
    path: str  # by which it was reached, such as "x.settings['fold']"
    value: Any
    is_behind_code: bool = False  # whether the path leads through a function, a generator or a class
    first_path: str | None = None  # if the walk has met this object before


class Walk:
    """`enters` decides whether the members of an object are visited. `omits` gets an object and an attribute's name."""

    def __init__(self, enters: Callable[[Any], bool], omits: Callable[[Any, str], bool] | None = None) -> None:
        self.enters, self.omits = enters, omits
        self.seen: dict[int, Part] = {}  # it keeps the objects, so that no other gets their ids

    def parts(self, part: Part, depth: int = _DEPTH) -> Iterator[Part]:
        """Yield a part, and then all that it reaches through at most `depth` references."""
        thing = part.value
        if earlier := self.seen.get(id(thing)):
            yield part._replace(first_path=earlier.path)
            return
        yield part
        if is_scalar(thing) or not depth or len(self.seen) >= _MOST_OBJECTS:
            return
        if not (isinstance(thing, tuple) and all(map(is_scalar, thing))):  # Python shares equal constants at will
            self.seen[id(thing)] = part
        if self.enters(thing):
            yield from self.within(part, depth)

    def within(self, part: Part, depth: int) -> Iterator[Part]:
        """Yield all that a part reaches."""
        is_behind_code = part.is_behind_code or isinstance(part.value, _CODE)
        for path, member in self._members(part.path, part.value):
            yield from self.parts(Part(path, member, is_behind_code), depth - 1)

    def _members(self, path: str, thing: Any) -> Iterator[tuple[str, Any]]:
        if isinstance(thing, dict):
            for index, (key, value) in enumerate(list(thing.items())):
                yield f"{path}[{repr(key) if _has_stable_repr(key) else f'key {index}'}]", value
        elif isinstance(thing, (list, tuple, collections.deque)):
            yield from ((f"{path}[{index}]", item) for index, item in enumerate(list(thing)))
        elif isinstance(thing, (set, frozenset)):
            yield from ((f"{path}{{{item!r}}}", item) for item in sorted(filter(_has_stable_repr, thing), key=repr))
        elif isinstance(thing, types.MethodType):
            yield from ((f"{path}.__self__", thing.__self__), (path, thing.__func__))
        elif isinstance(thing, functools.partial):
            yield from ((f"{path}.{name}", getattr(thing, name)) for name in ("func", "args", "keywords"))
        elif isinstance(thing, property):
            yield path, thing.fget
        elif isinstance(thing, types.FunctionType):
            yield from _of_function(thing)
        elif isinstance(thing, types.GeneratorType):
            if frame := thing.gi_frame:
                yield from _of_code(thing.__qualname__, frame.f_code, dict(frame.f_locals), frame.f_globals)
        elif isinstance(thing, type):
            for base in reversed(users_bases(thing)):
                own = (pair for pair in vars(base).items() if pair[0] not in (*_LOCATIONS, *_ANNOTATIONS))
                yield from ((f"{base.__name__}.{name}", _unwrapped(member)) for name, member in own)
        elif not isinstance(thing, (types.CodeType, types.ModuleType)):
            for name, value in list(getattr(thing, "__dict__", {}).items()):
                if not (self.omits and self.omits(thing, name)):
                    yield f"{path}.{name}", value
            yield f"{path}.__class__", type(thing)


def is_scalar(thing: Any) -> bool:
    return isinstance(thing, _SCALARS)


def _has_stable_repr(thing: Any) -> bool:
    return all(map(_has_stable_repr, thing)) if isinstance(thing, tuple) else is_scalar(thing)


def _unwrapped(member: Any) -> Any:
    return member.__func__ if isinstance(member, (classmethod, staticmethod)) else member


def _of_function(function: types.FunctionType) -> Iterator[tuple[str, Any]]:
    variables = {"the defaults": function.__defaults__, "the keyword defaults": function.__kwdefaults__}
    variables |= Closure(function)
    return _of_code(function.__qualname__, function.__code__, variables, function.__globals__)


def _of_code(
    owner: str, code: types.CodeType, variables: dict[str, Any], module: dict[str, Any]
) -> Iterator[tuple[str, Any]]:
    """Yield some variables of a function. If it is the user's, add its code and the globals that this names."""
    codes = [] if is_installed(code.co_filename) else list(nested_code(code))
    names = global_names(code) if codes else []
    yield from ((f"the code of {owner}", each) for each in codes)
    pending = collections.deque([*variables.items(), *((name, module[name]) for name in names if name in module)])
    opened = set()
    while pending:
        name, value = pending.popleft()
        if not isinstance(value, types.ModuleType):
            yield f"{name} of {owner}", value
        elif value not in opened and not is_library(value):
            opened.add(value)
            pending += ((f"{name}.{member}", vars(value)[member]) for member in names if member in vars(value))


class Closure(Mapping[str, Any]):
    """The variables that a function shares with others, as far as they have values now. `cells` has all of them."""

    def __init__(self, function: types.FunctionType) -> None:
        self.cells = dict(zip(function.__code__.co_freevars, function.__closure__ or ()))

    def __getitem__(self, name: str) -> Any:
        try:
            return self.cells[name].cell_contents
        except ValueError:  # it has no value yet
            raise KeyError(name) from None

    def __iter__(self) -> Iterator[str]:
        return (name for name in self.cells if name in self)

    def __len__(self) -> int:
        return sum(1 for _ in self)


def wrapped_by(wrapper: Any) -> dict[str, Any]:
    """Return the function and the bound arguments of one of WRAPPERS, by their attributes."""
    names = "__self__", "__func__", "fget", "func", "args", "keywords"
    return {name: part for name in names if (part := getattr(wrapper, name, None)) is not None}


def users_bases(kind: type) -> list[type]:
    """Return a class and its bases, apart from those of libraries."""
    return [base for base in kind.__mro__ if not is_of_library(base)]


def global_names(code: types.CodeType) -> list[str]:
    """Return the names by which some code may reach a global or an attribute of a module, in their order."""
    return list(dict.fromkeys(name for each in nested_code(code) for name in each.co_names))


def nested_code(code: types.CodeType) -> Iterator[types.CodeType]:
    yield code
    for constant in code.co_consts:
        if isinstance(constant, types.CodeType):
            yield from nested_code(constant)


def is_of_library(kind: type) -> bool:
    """Report whether Python or an installed package defines a class."""
    module = sys.modules.get(kind.__module__)
    return module is not None and is_library(module)


def is_library(module: types.ModuleType) -> bool:
    file = vars(module).get("__file__")
    return module.__name__ != "__main__" and (not file or is_installed(file))


@functools.cache
def is_installed(file: str) -> bool:
    """Report whether a file belongs to Python or to a package, which may lie anywhere after `pip install --target`."""
    records = (glob.glob(f"{glob.escape(str(package))}-*.dist-info") for package in Path(file).parents)
    return file.startswith(_LIBRARIES) or any(records)
