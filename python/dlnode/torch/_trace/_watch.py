"""Tells quickly whether the Python state that a step reads has changed, and returns to an earlier moment of it."""

import collections
import enum
import functools
import hashlib
import itertools
import operator
import types
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

import numpy as np
import torch

from dlnode._patching import without_collections
from dlnode.torch import _private
from dlnode.torch._trace._reach import (
    ABSENT,
    MOST_ITEMS,
    USUAL_DICTIONARIES,
    USUAL_LEAVES,
    Contents,
    Holder,
    Place,
    Snapshot,
    checksum,
    is_leaf,
    is_opaque,
    is_small,
    numbers_in,
    restore_all,
)


def watch_of(snapshot: Snapshot, names: frozenset[str] | None, lifted: frozenset[str]) -> Watch:
    """Return the part that code with some names can read, or else all. The numbers at the paths `lifted` may change."""
    watch: Watch | None = snapshot.latest_watch
    if not watch or (watch.names, watch.lifted, watch.free_count) != (names, lifted, len(snapshot.free)):
        watch = snapshot.latest_watch = Watch(snapshot, names, lifted)
    return watch


class Watch:
    """The part of a snapshot that a step may read, and all lifted numbers.

    Two parts with equal `signature` give the step the same trace, since their tensors differ at most in their values.
    """

    @without_collections()
    def __init__(self, snapshot: Snapshot, names: frozenset[str] | None, lifted: frozenset[str]) -> None:
        self.snapshot, self.names, self.lifted, self.free_count = snapshot, names, lifted, len(snapshot.free)
        self._holders = holders = snapshot.reached(names)
        self.places = places = [place for holder in holders for place in holder.places if place.path]
        in_snapshot = (snapshot.places[path] for path in sorted(lifted & snapshot.places.keys()))
        self.numbers = [place for place in in_snapshot if numbers_in(place.value) and place.path not in snapshot.free]
        with _private.ignoring_subclasses():
            self.descriptions = {place.path: self._describe(place) for place in places}
        self._whole = [holder for holder in holders if holder.is_whole]
        counted = (holder for holder in self._whole if not holder.is_named)
        self.descriptions |= {f"the length of {holder.path}": str(holder.length) for holder in counted}

    @functools.cached_property
    def signature(self) -> bytes:
        paths = sorted(self.descriptions)
        text = "\0".join([*paths, *map(self.descriptions.__getitem__, paths)])
        return hashlib.sha256(text.encode(errors="backslashreplace")).digest()

    @functools.cached_property
    def _fixed(self) -> list[Place]:
        changing = {place.path for place in self.numbers}
        return [place for place in self.places if place.path not in changing and place.is_assignable]

    @functools.cached_property
    def _comparison(self) -> _Comparison:
        return _Comparison(self._whole, self._fixed, {place.path for place in self.numbers})

    def _describe(self, place: Place) -> str:
        value = place.value
        if place.path in self.lifted and numbers_in(value):
            return f"numbers {[isinstance(x, (int, np.integer)) for x in numbers_in(value)]}"
        if type(value) in USUAL_LEAVES:
            return repr(value)
        if type(value) in USUAL_DICTIONARIES:
            return type(value).__name__
        if isinstance(place.container, Contents):
            return f"{getattr(place.container.owner, 'shape', '')} {hash(value)}"
        if isinstance(value, torch.Tensor) and not torch.nn.parameter.is_lazy(value):
            return f"{self.snapshot.path_of(value)} {value.dtype} {tuple(value.shape)}"
        if is_leaf(value) or isinstance(value, (torch.dtype, torch.device, enum.Enum)):
            return repr(value)
        if _is_code(value):
            return f"{getattr(value, '__qualname__', '')} {id(getattr(value, '__code__', None))}"
        return type(value).__name__

    def is_current(self) -> bool:
        """Report quickly whether nothing but the lifted numbers has been assigned since the snapshot."""
        with _private.IgnoringSubclasses():
            return self._comparison.is_current()

    def changes(self, later: Watch) -> list[str]:
        """Return the paths at which a later part has another description. The most telling one is the first."""
        if self.descriptions == later.descriptions:
            return []
        paths = {**self.descriptions, **later.descriptions}
        changed = [path for path in paths if self.descriptions.get(path) != later.descriptions.get(path)]
        return sorted(changed, key=lambda path: (path not in self.descriptions, len(path)))

    def replaced_tensors(self, later: Watch) -> list[str]:
        tensors = self.snapshot.tensors.items()
        return [path for path, x in tensors if path in self.descriptions and later.snapshot.tensors.get(path) is not x]

    def changed_arrays(self) -> list[str]:
        """Return the paths of the arrays of NumPy that are too large for `is_current`, and have other values now."""
        snapshot = self.snapshot
        large = (p for p in self.places if isinstance(p.value, np.ndarray) and not is_small(p.value))
        return [p.path for p in large if checksum(p.value) != snapshot.progress.get(snapshot.path_of(p.value))]

    @functools.cached_property
    def texts(self) -> set[str]:
        """Those that its places hold."""
        values = (place.value if type(place.value) is tuple else [place.value] for place in self.places)
        return {x for each in values for x in each if type(x) is str}

    @functools.cached_property
    def checksums(self) -> list[Any]:
        """Those of its arrays of NumPy at the time of the snapshot, with None for one that is too large."""
        snapshot = self.snapshot
        return [snapshot.progress.get(snapshot.path_of(p.value)) for p in self.places if isinstance(p.value, np.ndarray)]

    @functools.cached_property
    def is_complete(self) -> bool:
        """Whether its signature and its checksums describe all that it leads to."""
        sets = (holder.container for holder in self._whole if isinstance(holder.container, set))
        has_items = all(holder.length <= MOST_ITEMS for holder in self._whole) and all(map(is_small, sets))
        holders = (holder for holder in self._holders if not isinstance(holder.container, Contents))
        values = (place.value for holder in holders for place in holder.places)
        return has_items and None not in self.checksums and not any(map(is_opaque, values))

    def assignments(self) -> list[Change]:
        """Return all that `is_current` would notice."""
        resized = [holder for holder in self._whole if len(holder.container) != holder.length]
        listed = [holder for holder in resized if not isinstance(holder.container, (dict, set))]
        sequences = [holder for holder in listed if len(holder.places) == holder.length]
        whole = [Place(x.path, Contents(x.container), None, tuple(p.value for p in x.places), None) for x in sequences]
        dictionaries = (x for x in resized if isinstance(x.container, dict) and len(x.keys) == x.length)
        added = [
            Place(holder.path, holder.container, key, ABSENT, None)
            for holder in dictionaries
            for key in holder.container.keys() - holder.keys.union(_private.MODULE_MEMBERS)
        ]
        covered = {id(holder.container) for holder in sequences}
        places = [*whole, *added, *(place for place in self._fixed if id(place.container) not in covered)]
        with _private.ignoring_subclasses():
            return [Change(place, now) for place in places if (now := place.get()) is not place.value]

    def restore(self) -> None:
        restore_all(self._holders, self.names)


class _Comparison:
    """Compares the lengths of some containers and the values of some places with those of their snapshot."""

    def __init__(self, whole: list[Holder], fixed: list[Place], changing: set[str]) -> None:
        self._sized, self._lengths = [x.container for x in whole], [x.length for x in whole]
        by_tensors = [holder for holder in whole if holder.places and _is_keyed_by_tensors(holder, changing)]
        self._items, apart = _Items(by_tensors), {id(holder.container) for holder in by_tensors}
        by_reader = collections.defaultdict(list)
        for place in (place for place in fixed if id(place.container) not in apart):
            by_reader[_reader_of(place)].append(place)
        self._others = by_reader.pop(None, [])
        self._groups = [_Group(read, group) for read, group in by_reader.items() if read]

    def is_current(self) -> bool:
        return (
            list(map(len, self._sized)) == self._lengths  # so each index is valid
            and all(map(_Group.is_current, self._groups))
            and self._items.is_current()
            and all(place.get() is place.value for place in self._others)
        )


class _Group:
    """Places that one built-in function can read."""

    def __init__(self, read: Callable[[Any, Any], Any], places: list[Place]) -> None:
        self.read = read
        self.owners = [place.container.owner if place.is_virtual else place.container for place in places]
        self.keys, self.values = [place.key for place in places], [place.value for place in places]

    def is_current(self) -> bool:
        return all(map(operator.is_, map(self.read, self.owners, self.keys), self.values))


class _Items:
    """All items of some dictionaries, such as the state of an optimizer. Python is slow to hash a tensor."""

    def __init__(self, holders: list[Holder]) -> None:
        self.dictionaries = [holder.container for holder in holders]
        self.parts = [part for holder in holders for place in holder.places for part in (place.key, place.value)]

    def is_current(self) -> bool:
        """The dictionaries must have their lengths."""
        items = itertools.chain.from_iterable(map(dict.items, self.dictionaries))
        return all(map(operator.is_, itertools.chain.from_iterable(items), self.parts))


def _is_keyed_by_tensors(holder: Holder, changing: set[str]) -> bool:
    """Report so only for a dictionary of which no item may change."""
    is_plain = type(holder.container) in (dict, collections.defaultdict)
    are_fixed = (isinstance(place.key, torch.Tensor) and place.path not in changing for place in holder.places)
    return is_plain and len(holder.places) == holder.length and all(are_fixed)


def _reader_of(place: Place) -> Callable[[Any, Any], Any] | None:
    """Return a built-in function that reads a place, if there is one."""
    if isinstance(place.container, dict):
        return dict.get
    if isinstance(place.container, list):
        return operator.getitem
    return getattr if place.is_virtual and isinstance(place.container.owner, torch.Tensor) else None


def _is_code(value: Any) -> bool:
    return isinstance(value, (types.FunctionType, types.BuiltinFunctionType, types.MethodType, type))


class Change(NamedTuple):
    """An assignment that can be repeated. Its place has the earlier value."""

    place: Place
    value: Any

    @property
    def is_repeatable(self) -> bool:
        """Whether the place holds what it did before. The new value may have been computed from that."""
        now, earlier = self.place.get(), self.place.value
        return now is earlier or not numbers_in(earlier) or now == earlier


class Moment:
    """The Python state that a step may read, between two batches."""

    def __init__(self, watch: Watch, schedulers: list[Any], age: int = 0) -> None:
        self._watch = watch
        self.age = age  # how often the watch of its call has grown before
        self._numbers = [(place, place.get()) for place in watch.numbers]
        self._schedulers = [(scheduler, dict(vars(scheduler))) for scheduler in schedulers]

    @property
    def watch(self) -> Watch:
        watch = self._watch
        if watch.free_count != len(watch.snapshot.free):
            self._watch = watch_of(watch.snapshot, watch.names, watch.lifted)
            self._numbers = [pair for pair in self._numbers if pair[0].path not in watch.snapshot.free]
        return self._watch

    @property
    def numbers(self) -> dict[str, Any]:
        return {place.path: value for place, value in self._numbers}

    def restore(self, present: Watch | None = None) -> None:
        """`present` describes the state now, if that is known."""
        if self.watch is not present:
            self.watch.restore()
        for place, value in self._numbers:
            place.set(value)
        for scheduler, attributes in self._schedulers:
            vars(scheduler).clear()
            vars(scheduler).update(attributes)

    def stepped_schedulers(self) -> list[str]:
        """Return the paths of those that have changed since."""
        stepped = [s for s, before in self._schedulers if any(vars(s).get(k) is not v for k, v in before.items())]
        return [self.watch.snapshot.path_of(s) or f"its {type(s).__name__}" for s in stepped]

    def changed_places(self) -> list[Place]:
        """Return the places of the lifted numbers that have changed since, apart from the free ones."""
        free = self._watch.snapshot.free
        return [place for place, value in self._numbers if place.path not in free and place.get() != value]

    def changes(self, is_current: bool = False) -> list[Change]:
        """Return what has been assigned since, so that it can be done again after `restore`.

        With `is_current`, the caller knows that only lifted numbers may have changed.
        """
        changes = [] if is_current else self.watch.assignments()
        numbers = [place._replace(value=value) for place, value in self._numbers if place.get() is not value]
        for scheduler, before in self._schedulers:
            attributes = vars(scheduler)
            changed = (key for key, value in attributes.items() if before.get(key, ABSENT) is not value)
            numbers += (Place(f"its scheduler's {k}", attributes, k, before.get(k, ABSENT), None) for k in changed)
        return changes + [Change(place, place.get()) for place in numbers]

    @property
    def memory(self) -> set[tuple[int, Any]]:
        """Identifies all that `restore` puts back, and the tensors there. Contents have the key None."""
        places = [*self.watch.places, *self.watch.numbers]
        attributes = {(id(vars(scheduler)), key) for scheduler, before in self._schedulers for key in before}
        tensors = {(id(place.value), None) for place in places if isinstance(place.value, torch.Tensor)}
        return {key for place in places for key in place.keys_of_memory} | attributes | tensors


def repeat(changes: Iterable[Change]) -> None:
    with _private.ignoring_subclasses():
        for place, value in changes:
            place.set(value)
