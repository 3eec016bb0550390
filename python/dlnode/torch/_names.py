"""What some code may read and write, as far as the names in it show. No part of that code runs."""

import collections
import dis
import functools
import gc
import io
import logging
import random
import types
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import numpy as np
import torch

from dlnode._walk import WRAPPERS, Closure, is_installed, is_library, is_of_library, is_scalar, wrapped_by
from dlnode.torch import _private
from dlnode.torch._trace._code import is_own_class
from dlnode.torch._trace._reach import ABSENT, VARIABLE_OF_CLOSURE

Key = tuple[int, Any]  # the id of a dictionary and a key of it, or the id of an object and None

_MOST_OBJECTS = 20_000
_MOST_ITEMS = 64  # of a container that are followed; a larger one is data

_CONTAINERS = list, dict, set, collections.deque, bytearray
GENERATORS = random.Random, np.random.Generator, np.random.RandomState, torch.Generator
_ADVANCING = Iterator, *GENERATORS  # with each use
_CLOSED = logging.Logger, io.IOBase
_SHARED_STORES = "STORE_GLOBAL", "STORE_NAME", "STORE_DEREF"
_WRITING_OPERATIONS = "STORE_SUBSCR", "DELETE_SUBSCR", "STORE_SLICE"
_WRITING_METHODS = "add append appendleft clear discard extend fill insert pop popleft put remove sort update".split()


class Names(NamedTuple):
    """Those in some instructions."""

    variables: frozenset[str]
    attributes: frozenset[str]
    assigned: frozenset[str]  # the variables that other code may see, and the attributes with a dot before them
    changed: frozenset[str]  # they lead to an object that is changed in place

    @staticmethod
    def of(instructions: Iterable[dis.Instruction]) -> Names:
        variables, attributes, assigned = set[str](), set[str](), set[str]()
        by_start, changing = collections.defaultdict[Any, set[str]](set), set()  # `a.b[i]` begins where `a` does
        inner: list[Names] = []
        for one in instructions:
            start, names = one.positions and (one.positions.lineno, one.positions.col_offset), _names_in(one)
            (attributes if one.opname.endswith("_ATTR") else variables).update(names)
            by_start[start].update(names[:1])
            if one.opname in (*_SHARED_STORES, "STORE_ATTR"):
                assigned.add(f".{one.argval}" if one.opname == "STORE_ATTR" else one.argval)
            if one.opname in _WRITING_OPERATIONS or one.opname == "LOAD_ATTR" and _is_writing(one.argval):
                changing.add(start)
            if isinstance(one.argval, types.CodeType):
                inner.append(names_of(one.argval))
            if len(names) == 2:  # one instruction for two variables has the position of the first
                by_start[start and start[0]].add(names[1])
        places = (place for start in changing for place in (start, start and start[0]))
        own = variables, attributes, assigned, set[str]().union(*(by_start[place] for place in places))
        return Names._make(frozenset(part.union(*(each[i] for each in inner))) for i, part in enumerate(own))


@functools.lru_cache(4096)
def names_of(code: types.CodeType) -> Names:
    return Names.of(dis.get_instructions(code))


def _names_in(instruction: dis.Instruction) -> tuple[str, ...]:
    if not any(word in instruction.opname for word in ("_ATTR", "_GLOBAL", "_NAME", "_DEREF", "_FAST")):
        return ()
    return instruction.argval if isinstance(instruction.argval, tuple) else (instruction.argval,)


def _is_writing(method: str) -> bool:
    return method in _WRITING_METHODS or method.endswith("_") and not method.startswith("_")


@dataclass
class Part:
    """A variable, an attribute, or the contents of an object."""

    path: str
    read: Callable[[], Any]
    is_contents: bool
    names: set[str] = field(default_factory=set)  # by which the code reaches it


class Reach:
    """All that some code can reach. `specials` has the methods that it may call without naming them."""

    def __init__(self, specials: Iterable[str], enters_libraries: bool) -> None:
        self.parts: dict[Key, Part] = {}
        self.iterators: list[Any] = []  # the outer ones first
        self.has_users_code = False
        self._specials, self._enters_libraries = frozenset(specials), enters_libraries
        self._attributes, self._assigned, self._changed = set[str](), set[str](), set[str]()
        self._seen: dict[int, Any] = {}
        self._objects: list[tuple[str, Any, set[str]]] = []  # each with the names that have been looked up in it
        self._pending = collections.deque[tuple[str, str, Any]]()

    def may_write(self, key: Key) -> bool:
        part = self.parts[key]
        if not part.is_contents:
            return not part.names.isdisjoint(self._assigned)
        return isinstance(part.read(), _ADVANCING) or not part.names.isdisjoint(self._changed)

    def add_object(self, path: str, thing: Any) -> None:
        self._pending.append((path, "", thing))
        self._complete()

    def add_frame(self, frame: types.FrameType, names: Names) -> None:
        self._add_code(frame.f_code, names, frame.f_locals, frame.f_globals)
        self._complete()

    def _complete(self) -> None:
        while self._pending and len(self._seen) < _MOST_OBJECTS:
            while self._pending:
                self._enter(*self._pending.popleft())
            for path, thing, done in self._objects:
                self._look_up(path, thing, done)

    def _add_part(self, key: Key, path: str, name: str, read: Callable[[], Any]) -> None:
        self.parts.setdefault(key, Part(path, read, is_contents=key[1] is None)).names.add(name)

    def _add_place(self, path: str, members: Mapping[str, Any], name: str, key: Key | None = None) -> None:
        stored = name if path == name else f".{name}"
        self._add_part(key or (id(members), name), path, stored, lambda: members.get(name, ABSENT))
        self._pending.append((path, name, members.get(name)))

    def _add_code(self, code: types.CodeType, names: Names, own: Mapping[str, Any], module: dict[str, Any]) -> None:
        self._attributes |= names.attributes
        self._assigned |= names.assigned
        self._changed |= names.changed
        is_users = not is_installed(code.co_filename)
        self.has_users_code |= is_users
        for name in names.variables:
            if name in code.co_freevars or name in code.co_cellvars:
                self._add_place(name, own, name, (VARIABLE_OF_CLOSURE, name))
            elif name in code.co_varnames and own is not module:
                self._pending.append((name, name, own.get(name)))
            elif is_users and name in module:
                self._add_place(name, module, name)

    def _enter(self, path: str, name: str, thing: Any) -> None:
        if is_scalar(thing) or isinstance(thing, _CLOSED) or is_own_class(type(thing)):
            return
        if isinstance(thing, (*_CONTAINERS, *_ADVANCING, torch.Tensor, np.ndarray)):
            self._add_part((id(thing), None), path, name, lambda: thing)
        if id(thing) not in self._seen and not isinstance(thing, (torch.Tensor, np.ndarray)):
            self._seen[id(thing)] = thing
            self._pending.extend((path, name, member) for member in self._members(path, thing))

    def _members(self, path: str, thing: Any) -> Iterable[Any]:
        """Return what an object leads to without a name, and note where names must be looked up."""
        if isinstance(thing, Iterator):
            self.iterators.append(thing)
        if isinstance(thing, types.FunctionType):
            self._add_code(thing.__code__, names_of(thing.__code__), Closure(thing), thing.__globals__)
            return thing.__defaults__ or ()
        if isinstance(thing, types.GeneratorType):
            if frame := thing.gi_frame:
                self._add_code(frame.f_code, names_of(frame.f_code), frame.f_locals, frame.f_globals)
            return [part for part in gc.get_referents(thing) if isinstance(part, Iterator)]  # those of its loops
        if isinstance(thing, WRAPPERS):
            return wrapped_by(thing).values()
        if isinstance(thing, (tuple, *_CONTAINERS)) and is_of_library(type(thing)):
            return () if len(thing) > _MOST_ITEMS else list(thing.values() if isinstance(thing, dict) else thing)
        if not hasattr(thing, "__dict__"):
            return gc.get_referents(thing) if isinstance(thing, Iterator) else ()
        if type(thing).__module__.partition(".")[0] == "tqdm":  # a bar has no effect on the batches
            return [vars(thing).get("iterable")] if self._enters_libraries else ()
        if not isinstance(thing, types.ModuleType) or not is_library(thing):
            self._objects.append((path, thing, set()))
        return ()

    def _look_up(self, path: str, thing: Any, done: set[str]) -> None:
        names = (self._attributes | self._specials) - done
        done |= names
        if isinstance(thing, torch.utils.data.DataLoader):
            names -= {_private.PERSISTENT_ITERATOR}  # it restarts with each epoch
        owners = [vars(thing)]
        if isinstance(thing, torch.nn.Module):
            owners += (vars(thing).get(name, {}) for name in _private.MODULE_MEMBERS)
        for members in owners:
            for name in names & members.keys():
                self._add_place(f"{path}.{name}", members, name)
        for base in type(thing).__mro__:
            is_skipped = is_of_library(base) and (not self._enters_libraries or base is torch.nn.Module)
            for name in (names - self._specials if is_skipped else names) & vars(base).keys():
                self._pending.append((f"{base.__name__}.{name}", name, vars(base)[name]))
                if is_scalar(vars(base)[name]) and not is_of_library(base):  # a default, which either may replace
                    self._add_place(f"{path}.{name}", vars(thing), name)
                    self._add_place(f"{base.__name__}.{name}", vars(base), name, (id(base), name))
