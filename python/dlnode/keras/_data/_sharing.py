"""Finds the Python state that a source of data shares with some hooks, and that one of them may change."""

import collections
import dis
import functools
import itertools
import logging
import types
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any

import keras

from dlnode._fingerprint import changeable_values, is_followed, watched_parts
from dlnode._walk import Part, is_library, is_of_library, is_scalar

_CONTAINERS = dict, list, set, collections.deque, types.GeneratorType
_CODE = types.CodeType, types.FunctionType, types.MethodType, types.BuiltinFunctionType, functools.partial, property
_UNCHANGING = *_CODE, tuple, frozenset, type, types.ModuleType, logging.Logger, keras.Layer
_IMPLICIT = {"__call__", "__getitem__", "__setitem__", "__iter__", "__next__"}  # methods that code calls without names


@dataclass
class Shared:
    names: list[str]  # of what is shared, for messages
    objects: list[Any]  # that are changed in place, or have such attributes

    def values(self) -> dict[str, str]:
        """Return comparable forms of the shared objects."""
        return changeable_values(self.objects, self.objects)


def shared_state(source: Any, hooks: list[Any]) -> Shared | None:
    """Return what a source and some functions both reach, unless that surely stays as it is."""
    own, others = _Side(watched_parts(source)), _Side(_named_parts(hooks))
    names = sorted(own.variables.shared_with(others.variables))
    objects = []
    for key, (path, value, *_) in own.parts.items():
        is_model = isinstance(value, keras.Model) and "model" in others.names  # each callback has it
        if key not in others.parts and not is_model:
            continue
        if _changes_in_place(value):
            names.append(path.lstrip(".") or "the source itself")
            objects.append(value)
        elif attributes := _shared_attributes(value, own, others):
            names += sorted(attributes)
            objects.append(value)
    for module in others.modules:
        names += sorted(vars(module).keys() & own.attributes.shared_with(others.attributes))
    return Shared(names, objects) if names else None


def reaches(source: Any, things: Iterable[Any]) -> bool:
    ids = set(map(id, things))
    return any(id(part.value) in ids for part in watched_parts(source))


@dataclass
class _Uses:
    """The names that some code reads, and those that it assigns."""

    read: set[str]
    assigned: set[str]

    def shared_with(self, other: _Uses) -> set[str]:
        return self.assigned & other.read | other.assigned & self.read


class _Side:
    """What a source or some hooks reach, and how their code uses names."""

    def __init__(self, parts: list[Part]) -> None:
        self.parts = {id(part.value): part for part in reversed(parts) if not is_scalar(part.value)}
        self.names = _names(parts)
        self.variables, self.attributes = _Uses(set(), set()), _Uses(set(), set())  # the first are no locals
        for code in _codes(parts):
            self._note(code)
        functions = [part.value for part in parts if isinstance(part.value, types.FunctionType)]
        named = (each.__globals__.get(name) for each in functions for name in self.variables.read)
        self.modules = {each for each in named if isinstance(each, types.ModuleType) and not is_library(each)}

    def _note(self, code: types.CodeType) -> None:
        for instruction in dis.get_instructions(code):
            verb, _, kind = instruction.opname.partition("_")
            is_variable = kind == "GLOBAL" or kind == "DEREF" and instruction.argval in code.co_freevars
            if not is_variable and kind != "ATTR":
                continue
            uses = self.variables if is_variable else self.attributes
            if verb == "LOAD":
                uses.read.add(instruction.argval)
            elif code.co_name != "__init__":
                uses.assigned.add(instruction.argval)


def _changes_in_place(value: Any) -> bool:
    """An object that is not followed, such as an array or a queue, may change without a trace in the user's code."""
    return isinstance(value, _CONTAINERS) or not (isinstance(value, _UNCHANGING) or is_followed(value))


def _shared_attributes(owner: Any, source: _Side, hooks: _Side) -> set[str]:
    attributes = set(getattr(owner, "__dict__", ()))
    if isinstance(owner, (*_CODE, types.ModuleType)):
        return set()
    if hooks.names & {"setattr", "vars", "__dict__"}:
        return attributes
    shared = source.attributes.shared_with(hooks.attributes)
    is_read_unseen = is_of_library(type(owner)) and not isinstance(owner, (type, keras.Model))
    return attributes & (shared | hooks.attributes.assigned if is_read_unseen else shared)


def _named_parts(hooks: list[Any]) -> list[Part]:
    """Return what some functions reach through the attributes and the methods that their code names."""
    roots, names = {id(hook): hook for hook in hooks}, set(_IMPLICIT)

    def is_unnamed(owner: Any, name: str) -> bool:
        return name not in names

    while True:
        known = len(roots), len(names)
        parts = watched_parts(list(roots.values()), omits=is_unnamed, enters_classes=False)
        names |= _names(parts)
        roots |= {id(member): member for part in parts for member in _class_members(part.value, names)}
        if (len(roots), len(names)) == known:
            return parts


def _class_members(thing: Any, names: set[str]) -> Iterator[Any]:
    kind = thing if isinstance(thing, type) else type(thing)
    for base in itertools.filterfalse(is_of_library, kind.__mro__):
        yield base
        yield from (getattr(member, "__func__", member) for name, member in vars(base).items() if name in names)


def _codes(parts: list[Part]) -> list[types.CodeType]:
    return [part.value for part in parts if isinstance(part.value, types.CodeType)]


def _names(parts: list[Part]) -> set[str]:
    """Return the names in the code among some parts. Its texts count too, for `getattr`."""
    return {name for code in _codes(parts) for name in (*code.co_names, *code.co_consts) if isinstance(name, str)}
