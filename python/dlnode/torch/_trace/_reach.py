"""The Python state that a step can reach through its closure and its globals.

A `Snapshot` names each place by a path, such as "model.fc.weight". It can put all of them back, and calls none of the
user's code.
"""

import collections
import contextlib
import ctypes
import enum
import io
import itertools
import logging
import operator
import pickle
import random
import types
import weakref
import zlib
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any, NamedTuple

import numpy as np
import torch

from dlnode._patching import without_collections
from dlnode._walk import (
    WRAPPERS,
    Closure,
    global_names,
    is_installed,
    is_library,
    is_of_library,
    is_scalar,
    users_bases,
    wrapped_by,
)
from dlnode.torch import _private
from dlnode.torch._trace._code import is_own_class
from dlnode.torch._trace._numbers import Number, is_plain
from dlnode.torch._trace._tensors import Key, key_of

Scheduler = torch.optim.lr_scheduler.LRScheduler

MOST_ITEMS = 10_000  # of a container; a larger one is data, and only its length counts
_MOST_OBJECTS = 200_000
_LARGE_ARRAY = 1 << 24  # bytes up to which an array of NumPy is compared before and after a trace
_SMALL_ARRAY = 1 << 14  # bytes up to which it is compared for each batch
_SMALL_SET = 1 << 10  # members, likewise

_IN_C: Any = ctypes.Array, ctypes.Structure, ctypes.c_int.__base__  # as in a multiprocessing.Value
_SEQUENCES = list, collections.deque
_INDEXED = tuple, *_SEQUENCES
USUAL_LEAVES = {bool, int, float, str, type(None)}
USUAL_DICTIONARIES = {dict, collections.OrderedDict}
_GENERATORS = random.Random, np.random.Generator, np.random.RandomState
_WITHOUT_HIDDEN_DATA = (
    *(dict, set, *_INDEXED, np.ndarray, type, property, weakref.ref, torch.dtype, torch.device, torch.Generator),
    *(types.CellType, types.MethodType, types.BuiltinFunctionType),
)
_CLOSED = logging.Logger, io.IOBase, types.ModuleType

ABSENT: Any = object()
VARIABLE_OF_CLOSURE = 0  # in place of the id of its cell, which a frame does not show

_unwatched: set[int] = set()  # the ids of the objects that no snapshot enters


@contextlib.contextmanager
def not_watching(things: Collection[Any]) -> Iterator[None]:
    """Keep snapshots out of some objects, on whichever path they are reached. No step may depend on their state."""
    added = set(map(id, things)) - _unwatched
    _unwatched.update(added)
    try:
        yield
    finally:
        _unwatched.difference_update(added)


class Attributes:
    """Some attributes of an object that has no dictionary for them, with the interface of one."""

    def __init__(self, owner: Any) -> None:
        self.owner = owner

    def get(self, name: str, default: Any = None) -> Any:
        with contextlib.suppress(AttributeError, ValueError):  # an empty cell raises the latter
            return vars(self.owner).get(name, default) if isinstance(self.owner, type) else getattr(self.owner, name)
        return default

    def __setitem__(self, name: str, value: Any) -> None:
        setattr(self.owner, name, value)

    def __delitem__(self, name: str) -> None:
        delattr(self.owner, name)


class _LastRates:
    """The last rates of a scheduler, with the interface of a dictionary. Each of its steps makes a new list of them."""

    def __init__(self, scheduler: Any) -> None:
        self.attributes = vars(scheduler)

    @property
    def rates(self) -> dict[int, Any]:
        return dict(enumerate(self.attributes.get(_private.LAST_RATES, ())))

    def get(self, index: int, default: Any = None) -> Any:
        return self.rates.get(index, default)

    def __setitem__(self, index: int, rate: Any) -> None:
        self.attributes[_private.LAST_RATES] = list((self.rates | {index: rate}).values())  # others keep the old list


class Contents:
    """What an array, a set or a sequence holds, as the only item of a dictionary. It changes without an assignment."""

    def __init__(self, owner: Any) -> None:
        self.owner = owner
        self.first = self._copy()

    def _copy(self) -> Any:
        if isinstance(self.owner, (set, *_SEQUENCES)):
            return frozenset(self.owner) if isinstance(self.owner, set) else tuple(self.owner)
        return self.owner.tobytes() if isinstance(self.owner, np.ndarray) else bytes(self.owner)

    def get(self, *_: Any) -> Any:
        """Equal contents are the same object."""
        copy = self._copy()
        if type(copy) is tuple:
            return self.first if len(copy) == len(self.first) and all(map(operator.is_, copy, self.first)) else copy
        return self.first if copy == self.first else copy

    def __setitem__(self, _: Any, contents: Any) -> None:
        if isinstance(self.owner, np.ndarray):
            self.owner[...] = np.frombuffer(contents, self.owner.dtype).reshape(self.owner.shape)
        elif isinstance(contents, bytes):
            ctypes.memmove(ctypes.addressof(self.owner), contents, len(contents))
        else:
            self.owner.clear()
            (self.owner.update if isinstance(self.owner, set) else self.owner.extend)(contents)


class Place(NamedTuple):
    path: str
    container: Any
    key: Any
    value: Any  # at the time of the snapshot
    name: str | None  # by which code reads it, if it is an attribute or a variable

    @property
    def is_assignable(self) -> bool:
        return not isinstance(self.container, tuple)

    def get(self) -> Any:
        if isinstance(self.container, _INDEXED):
            return self.container[self.key] if self.key < len(self.container) else ABSENT
        return self.container.get(self.key, ABSENT)

    @property
    def keys_of_memory(self) -> list[tuple[int, Any]]:
        """They are equal for the same place in any snapshot. An item also has that of its container's contents."""
        if self.is_virtual and isinstance(self.container.owner, types.CellType):
            return [(VARIABLE_OF_CLOSURE, self.name)]
        owner = id(self.container.owner if self.is_virtual else self.container)
        return [(owner, self.key)] if self.name else [(owner, self.key), (owner, None)]

    @property
    def is_virtual(self) -> bool:
        return isinstance(self.container, (Attributes, Contents))

    def set(self, value: Any) -> None:
        if self.get() is value:
            return
        if value is ABSENT:
            del self.container[self.key]
        else:
            self.container[self.key] = value


class Holder(NamedTuple):
    """The places of one container. It is whole if a new key would be a change too."""

    path: str
    container: Any
    places: list[Place]
    is_whole: bool
    is_named: bool
    length: int
    keys: frozenset[Any] = frozenset()  # of a whole dictionary


class _Part(NamedTuple):
    """What a snapshot has of a module, and of its empty tables of hooks. Those of a large model make up most of it."""

    module: Any  # so that no other gets its id
    path: str
    contents: list[Any]  # as `_contents_of` returns them
    tables: list[Any]
    places: dict[str, Place]
    objects: dict[int, tuple[str, Any]]  # the tables
    own_holders: list[Holder]
    holders: dict[int, list[Holder]]  # of the tables
    pending: list[tuple[str, Any]]

    def describes(self, path: str, contents: list[Any]) -> bool:
        is_same = len(contents) == len(self.contents) and all(map(operator.is_, contents, self.contents))
        return is_same and path == self.path and not any(self.tables)


type Parts = dict[int, _Part]  # by the ids of their modules


def _contents_of(attributes: dict[str, Any]) -> list[Any]:
    """Return the keys and the values of all places of a module. Each dictionary stands before its own."""
    contents = [attributes, *attributes, *attributes.values()]
    for name in _private.MODULE_MEMBERS:
        if isinstance(members := attributes.get(name), dict):
            contents += members, *members, *members.values()
    return contents


def numbers_in(value: Any) -> list[Any]:
    """Return a number as a list, or the items of a tuple of numbers. Anything else has none."""
    items = value if type(value) is tuple else [value]
    return list(items) if all(is_plain(item) or isinstance(item, Number) for item in items) else []


def is_leaf(value: Any) -> bool:
    if type(value) in USUAL_LEAVES or isinstance(value, (dict, torch.Tensor)):
        return type(value) in USUAL_LEAVES or type(value) is Number
    return is_scalar(value) or bool(numbers_in(value)) or type(value) is tuple and all(map(is_scalar, value))


def is_opaque(thing: Any) -> bool:
    """Report whether an object may have data that no place of a snapshot shows."""
    if type(thing) in USUAL_LEAVES or type(thing) in USUAL_DICTIONARIES:
        return False
    if isinstance(thing, (torch.utils.data.Dataset, torch.utils.data.DataLoader, Iterator, *_GENERATORS)):
        return True
    if is_leaf(thing) or isinstance(thing, _WITHOUT_HIDDEN_DATA) or type(thing) is object:
        return False
    return is_of_library(type(thing)) and not isinstance(getattr(thing, "__dict__", None), dict)


def has_tensor_rates(scheduler: Any) -> bool:
    groups = getattr(vars(scheduler).get("optimizer"), "param_groups", ())
    return any(isinstance(group["lr"], torch.Tensor) and type(group["lr"]) is not Number for group in groups)


def is_small(thing: Any) -> bool:
    """Report whether the contents of an array or a set are a place."""
    if isinstance(thing, np.ndarray):
        return bool(thing.nbytes <= _SMALL_ARRAY and thing.dtype != object)
    return len(thing) <= _SMALL_SET if isinstance(thing, set) else ctypes.sizeof(thing) <= _SMALL_ARRAY


def checksum(array: Any) -> int | None:
    """Return None for an array that is too large to be compared."""
    return zlib.crc32(array.tobytes()) if array.nbytes <= _LARGE_ARRAY and array.dtype != object else None


class Snapshot:
    """`free` has the paths of the places that count as unreachable. It may grow.

    Snapshots with the same `parts` share what they have of each module that has not changed between them.
    """

    def __init__(self, roots: Mapping[str, Any], free: Collection[str] = (), parts: Parts | None = None) -> None:
        self.free, self._parts = free, {} if parts is None else parts
        self.places: dict[str, Place] = {}
        self.tensors: dict[str, torch.Tensor] = {}  # each under its first path
        self.first_paths: dict[Key, str] = {}  # of the dense ones, by their elements, which several may share
        self.optimizer_paths: set[str] = set()  # of the gradients and the states of optimizers
        self.scheduled_paths: set[str] = set()  # of the counters and the last rates of schedulers
        self.objects: dict[int, tuple[str, Any]] = {}  # each with its first path, by id
        self.progress: dict[str, Any] = {}  # of what changes without an assignment, such as a random generator
        self._holders: dict[int, list[Holder]] = collections.defaultdict(list)  # by the id of their owner
        self._roots, self._pending = list(roots.values()), collections.deque(roots.items())
        self.latest_watch: Any = None  # the cache of _watch.watch_of
        self._things: list[Any] = []  # the objects, without cells and without the empty tables of modules
        self._storages: list[Any] = []  # so that no other gets their ids
        self._aliases: dict[str, str] = {}
        self._globals: dict[tuple[int, str], object] = {}  # an owner for each, since several functions may name it
        with _private.ignoring_subclasses(), without_collections():
            self._walk()

    def all(self, kind: Any) -> list[Any]:
        return [thing for thing in self._things if isinstance(thing, kind)]

    def path_of(self, thing: Any) -> str:
        path = self.objects[id(thing)][0] if id(thing) in self.objects else ""
        return self._aliases.get(path, path)

    def reached(self, names: frozenset[str] | None) -> list[Holder]:
        """Return the places that code with some names can read, or else all."""
        holders, seen, pending = [], set(), list(map(id, self._roots))
        while pending:
            if (owner := pending.pop()) not in seen:
                seen.add(owner)
                for holder in self._holders.get(owner, ()):
                    if not holder.places:
                        holders.append(holder)
                        continue
                    places = [p for p in holder.places if names is None or not p.name or p.name in names]
                    places = [place for place in places if place.path not in self.free] if self.free else places
                    holders.append(holder if len(places) == len(holder.places) else holder._replace(places=places))
                    pending += [id(place.value) for place in places]
        return holders

    def restore(self) -> None:
        """Put back all places, also those that no step reads."""
        restore_all(itertools.chain.from_iterable(self._holders.values()), None)

    # The walk

    def _walk(self) -> None:
        """Optimizers come last, so that each parameter has the path that its model gives it."""
        optimizers: collections.deque[tuple[str, Any]] = collections.deque()
        while (self._pending or optimizers) and len(self.objects) < _MOST_OBJECTS:
            is_late = not self._pending
            path, thing = (optimizers if is_late else self._pending).popleft()
            if isinstance(thing, (torch.optim.Optimizer, Scheduler)) and not is_late:
                optimizers.append((path, thing))
            elif id(thing) not in self.objects and id(thing) not in _unwatched:
                self._things.append(thing)
                self.objects[id(thing)] = path, thing
                self._enter(path, thing)

    def _hold(
        self, owner: Any, path: str, container: Any, members: Iterable[tuple[str, Any, Any]], is_whole: bool = False
    ) -> list[Place]:
        """Each member is a path, a key, and the name by which code reads it or None."""
        places = []
        for inner, key, name in members:
            while inner in self.places:  # as for variables of one name in two functions
                inner += "'"
            value = container[key] if isinstance(container, _INDEXED) else container.get(key, ABSENT)
            places.append(place := Place(inner, container, key, value, name))
            self.places[inner] = place
            if path in self.optimizer_paths:
                self.optimizer_paths.add(inner)
            if place.value is not ABSENT and not is_leaf(place.value):
                self._pending.append((inner, place.value))
        is_named = container is getattr(owner, "__dict__", None)
        length = len(container) if is_whole else 0
        keys = frozenset(place.key for place in places) if is_whole and isinstance(container, dict) else frozenset()
        self._holders[id(owner)].append(Holder(path, container, places, is_whole, is_named, length, keys))
        return places

    def _enter(self, path: str, thing: Any) -> None:
        if type(thing) in USUAL_DICTIONARIES:
            self._enter_container(path, thing)
        elif isinstance(thing, torch.Tensor):
            self._enter_tensor(path, thing)
        elif isinstance(thing, _GENERATORS):
            self.progress[path] = None if isinstance(thing, random.SystemRandom) else pickle.dumps(thing)
        elif isinstance(thing, np.ndarray):
            self.progress[path] = checksum(thing)
            self._enter_contents(path, thing)
        elif isinstance(thing, _IN_C):
            self._enter_contents(path, thing)
        elif isinstance(thing, weakref.ref):
            self._enter_reference(path, thing)
        elif isinstance(thing, (dict, tuple, set, *_SEQUENCES)):
            self._enter_container(path, thing)
        elif isinstance(thing, types.FunctionType):
            self._enter_function(path, thing)
        elif isinstance(thing, WRAPPERS):
            self._enter_wrapper(path, thing)
        elif isinstance(thing, Scheduler):
            self._enter_scheduler(path, thing)
        elif isinstance(thing, type):
            for base in users_bases(thing):
                names = (name for name in vars(base) if name == "__call__" or not name.startswith("__"))
                members = ((f"{base.__name__}.{name}", name, None if name == "__call__" else name) for name in names)
                self._hold(thing, base.__name__, Attributes(base), members)
        elif isinstance(thing, (torch.utils.data.Dataset, torch.utils.data.DataLoader)):
            self._enter_dataset(path, thing)
        elif isinstance(thing, enum.Enum) and is_of_library(type(thing)):
            return  # a constant, whose value is no number that changes when a place gets another member
        elif not isinstance(thing, _CLOSED) and not is_own_class(type(thing)):
            self._enter_object(path, thing)

    def _enter_tensor(self, path: str, tensor: torch.Tensor) -> None:
        self.tensors[path] = tensor
        if tensor.layout == torch.strided and not torch.nn.parameter.is_lazy(tensor):
            self._storages.append(tensor.untyped_storage())
            self._aliases[path] = self.first_paths.setdefault(key_of(tensor), path)
        may_train = isinstance(tensor, torch.nn.Parameter) or tensor.requires_grad
        if tensor.is_leaf and (may_train or tensor.grad is not None):
            self.optimizer_paths.add(f"{path}.grad")
            names = "requires_grad", "grad", *_private.TENSOR_HOOKS
            self._hold(tensor, "", Attributes(tensor), [(f"{path}.{name}", name, None) for name in names])

    def _enter_contents(self, path: str, thing: Any) -> None:
        if is_small(thing):
            contents = Contents(thing)
            self.places[f"{path}[:]"] = place = Place(f"{path}[:]", contents, None, contents.first, None)
            self._holders[id(thing)].append(Holder(path, contents, [place], False, False, 0))

    def _enter_reference(self, path: str, reference: Any) -> None:
        if (target := weakref.ref.__call__(reference)) is not None:
            self._link(reference, target)
            self._pending.append((f"{path}()", target))

    def _enter_scheduler(self, path: str, scheduler: Any) -> None:
        attributes, last = vars(scheduler), _LastRates(scheduler)
        self._enter_class(scheduler)
        apart = () if has_tensor_rates(scheduler) else (_private.LAST_RATES,)
        members = ((f"{path}.{name}", name, name) for name in attributes if name not in apart)
        counters = [p for p in self._hold(scheduler, path, attributes, members) if p.key in _private.SCHEDULER_COUNTERS]
        rates = ((f"{path}.get_last_lr()[{i}]", i, _private.LAST_RATES) for i, x in last.rates.items() if numbers_in(x))
        self.scheduled_paths.update(place.path for place in (*counters, *self._hold(scheduler, path, last, rates)))

    def _enter_dataset(self, path: str, source: Any) -> None:
        """Hold only the settings of a dataset and the way to other datasets, and not its data."""
        attributes = getattr(source, "__dict__", {})
        names = (name for name, x in attributes.items() if is_leaf(x) or isinstance(x, torch.utils.data.Dataset))
        self._hold(source, path, attributes, ((f"{path}.{name}", name, name) for name in names))

    def _enter_container(self, path: str, container: Any) -> None:
        members: Iterable[tuple[str, Any, None]] = ()
        if isinstance(container, dict) and len(container) <= MOST_ITEMS:
            members = [(f"{path}[{self._key_text(key, i)}]", key, None) for i, key in enumerate(container)]
        elif isinstance(container, set):
            self._enter_contents(path, container)
        elif len(container) <= MOST_ITEMS:
            members = [(f"{path}[{index}]", index, None) for index in range(len(container))]
        self._hold(container, path, container, members, is_whole=True)
        if getattr(container, "__dict__", None) and not is_of_library(type(container)):
            self._enter_object(path, container)

    def _key_text(self, key: Any, index: int) -> str:
        return repr(key) if is_leaf(key) else self.objects.get(id(key), [f"key {index}"])[0]

    def _enter_function(self, path: str, function: types.FunctionType) -> None:
        code = function.__code__
        for name, cell in Closure(function).cells.items():
            if id(cell) not in self.objects:  # functions share their variables
                self.objects[id(cell)] = name, cell
                self._hold(cell, name, Attributes(cell), [(name, "cell_contents", name)])
            self._link(function, cell)
        if is_installed(code.co_filename):
            return
        defaults = ((f"{code.co_name}.{name}", name, None) for name in ("__defaults__", "__kwdefaults__"))
        self._hold(function, code.co_name, Attributes(function), defaults)
        self._hold(function, path, vars(function), ((f"{path}.{name}", name, name) for name in vars(function)))
        names = global_names(code)
        modules, opened = [("", function.__globals__)], set()
        while modules:
            prefix, variables = modules.pop()
            opened.add(id(variables))
            for name in (name for name in names if name in variables):
                self._enter_global(function, prefix + name, variables, name)
                module = variables[name]
                if isinstance(module, types.ModuleType) and not is_library(module) and id(vars(module)) not in opened:
                    modules.append((f"{prefix}{name}.", vars(module)))

    def _enter_global(self, function: Any, path: str, variables: dict[str, Any], name: str) -> None:
        owner = self._globals.setdefault((id(variables), name), object())
        if id(owner) not in self._holders:
            self._hold(owner, path, variables, [(path, name, name)])
        self._link(function, owner)

    def _link(self, owner: Any, other: Any) -> None:
        """Let one object lead to another without a place."""
        pair = (other,)
        self._holders[id(owner)].append(Holder("", pair, [Place("", pair, 0, other, None)], False, False, 0))

    def _enter_wrapper(self, path: str, wrapper: Any) -> None:
        """All empty tuples are one object, whose path would depend on unrelated wrappers."""
        for name, part in wrapped_by(wrapper).items():
            if name != "args" or part:
                self._link(wrapper, part)
                self._pending.append(("self" if name == "__self__" and path == "step" else path, part))

    def _enter_class(self, thing: Any) -> None:
        if not is_of_library(type(thing)):
            self._link(thing, type(thing))
            self._pending.append((type(thing).__name__, type(thing)))

    def _enter_object(self, path: str, thing: Any) -> None:
        if isinstance(thing, Iterator):
            self.progress[path] = _position(thing)
        self._enter_class(thing)
        if not is_of_library(type(thing)):
            slots = ((f"{path}.{name}", name, name) for name in _slots(type(thing)))
            self._hold(thing, path, Attributes(thing), slots)
        attributes = getattr(thing, "__dict__", None)
        if not isinstance(attributes, dict):
            return
        if isinstance(thing, torch.nn.Module) and path not in self.optimizer_paths:
            self._enter_module(path, thing, attributes)
        else:
            self._hold_attributes(path, thing, attributes)

    def _enter_module(self, path: str, module: Any, attributes: dict[str, Any]) -> None:
        part, contents = self._parts.get(id(module)), _contents_of(attributes)
        if not (part and part.describes(path, contents) and self._has_room_for(part)):
            self._add_part(path, module, attributes, contents)
            return
        self.places.update(part.places)
        self.objects.update(part.objects)
        self._holders.update(part.holders)
        self._holders[id(module)] += part.own_holders
        self._pending += part.pending

    def _has_room_for(self, part: _Part) -> bool:
        has_own_tables = self.objects.keys().isdisjoint(part.objects) and _unwatched.isdisjoint(part.objects)
        return has_own_tables and self.places.keys().isdisjoint(part.places)

    def _add_part(self, path: str, module: Any, attributes: dict[str, Any], contents: list[Any]) -> None:
        others, self._pending, first = self._pending, collections.deque(), len(self._holders[id(module)])
        self._hold_attributes(path, module, attributes)
        pending, self._pending, own = list(self._pending), others, self._holders[id(module)][first:]
        objects = {}
        for place in own[-1].places:
            if _is_empty_table(place) and id(place.value) not in self.objects and id(place.value) not in _unwatched:
                self.objects[id(place.value)] = objects[id(place.value)] = place.path, place.value
                self._enter_container(place.path, place.value)
        pending = [pair for pair in pending if id(pair[1]) not in objects]
        self._pending += pending
        tables, holders = [table for _, table in objects.values()], {key: self._holders[key] for key in objects}
        places = {p.path: p for holder in itertools.chain(own, *holders.values()) for p in holder.places}
        if not any(path.endswith("'") for path in places):  # which depends on the rest of the snapshot
            self._parts[id(module)] = _Part(module, path, contents, tables, places, objects, own, holders, pending)

    def _hold_attributes(self, path: str, thing: Any, attributes: dict[str, Any]) -> None:
        merged = [name for name in _private.MODULE_MEMBERS if isinstance(thing, torch.nn.Module)]
        for members in (attributes[name] for name in merged if isinstance(attributes.get(name), dict)):
            self._hold(thing, path, members, [(f"{path}.{name}", name, None) for name in members], is_whole=True)
        if isinstance(thing, torch.optim.Optimizer):
            self.optimizer_paths.add(f"{path}.state")
        members = [(f"{path}.{name}", name, name) for name in attributes if name not in merged]
        self._hold(thing, path, attributes, members, is_whole=True)


def _is_empty_table(place: Place) -> bool:
    is_table = type(place.value) in USUAL_DICTIONARIES or type(place.value) is set
    return is_table and not place.value and str(place.name).startswith("_")


def _slots(kind: type) -> list[str]:
    members = (member for base in kind.__mro__ if "__slots__" in vars(base) for member in vars(base).values())
    return [member.__name__ for member in members if isinstance(member, types.MemberDescriptorType)]


def _position(iterator: Any) -> Any:
    """Return something that changes when an iterator advances, as far as there is any."""
    if frame := getattr(iterator, "gi_frame", None):
        return frame.f_lasti, [repr(x) if is_leaf(x) else id(x) for x in frame.f_locals.values()]
    return repr(iterator), operator.length_hint(iterator) if type(iterator).__module__ == "builtins" else 0


def restore_all(holders: Iterable[Holder], names: Collection[str] | None) -> None:
    with _private.ignoring_subclasses():
        for holder in holders:
            container, places = holder.container, holder.places
            if type(container) in USUAL_DICTIONARIES and (not holder.is_whole or len(container) == holder.length):
                for place in places:  # most have their values
                    if container.get(place.key, ABSENT) is not place.value:
                        place.set(place.value)
                continue
            if isinstance(container, (tuple, set)) or holder.length > MOST_ITEMS:
                continue
            if isinstance(container, _SEQUENCES) and len(container) != holder.length:
                container.clear()
                container.extend(place.value for place in places)
            elif isinstance(container, dict) and holder.is_whole and len(container) != holder.length:
                keys = holder.keys.union(_private.MODULE_MEMBERS)
                for key in [key for key in container if key not in keys]:
                    if names is None or not holder.is_named or key in names:
                        del container[key]
            for place in places:
                place.set(place.value)
