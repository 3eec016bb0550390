"""Lets a step look up a number that changes, as in `rates[i]`, and call the functions that it has taken from `math`.

Python's own containers and functions would take the value of that number, and each batch would need its own trace.
So the places that hold them have stand-ins during a trace.
"""

import collections
import contextlib
import functools
import math
import re
import types
from collections.abc import Collection, Iterator
from typing import Any

import numpy as np

from dlnode.torch._trace import _numbers
from dlnode.torch._trace._formulas import applied, formulas_of
from dlnode.torch._trace._reach import Snapshot

_CONTAINERS = list, tuple, dict, collections.Counter, set, frozenset
_LOOKUPS = "__getitem__", "__contains__", "get"
_LONG = 16  # items of a container that may be a schedule, whatever a line calls it


def paths_for(snapshot: Snapshot, lines: Collection[str]) -> set[str]:
    """Return the places whose values may have taken the value of a number in some lines."""
    words = {word for line in lines for word in re.findall(r"\w+", line)}

    def is_candidate(key: Any, value: Any) -> bool:
        if _is_of_math(value):
            return True
        return _is_table(value) and (key in words or len(value) > _LONG)

    places = (place for place in snapshot.places.values() if place.is_assignable)
    return {place.path for place in places if is_candidate(place.name or place.key, place.value)}


def _is_of_math(value: Any) -> bool:
    return type(value) is types.BuiltinFunctionType and value.__self__ is math


def _is_table(value: Any) -> bool:
    if type(value) is np.ndarray:
        return value.ndim > 0 and value.dtype.kind in "biuf"
    if type(value) not in _CONTAINERS or not value:
        return False
    return all(map(_numbers.is_plain, value.values() if isinstance(value, dict) else value))


@contextlib.contextmanager
def standing_in(snapshot: Snapshot, paths: Collection[str]) -> Iterator[None]:
    places = [place for path in paths if (place := snapshot.places.get(path))]
    pairs = [(place, _stand_in(place.value)) for place in places if _is_of_math(place.value) or _is_table(place.value)]
    for place, stand_in in pairs:
        place.set(stand_in)
    try:
        yield
    finally:
        for place, stand_in in pairs:
            if place.get() is stand_in:
                is_changed = type(place.value) in _CONTAINERS and stand_in != place.value
                place.set(type(place.value)(stand_in) if is_changed else place.value)


def _stand_in(original: Any) -> Any:
    if _is_of_math(original):
        return functools.partial(_numbers.of_math, original)
    kind = type(original)

    def lookup(name: str) -> Any:
        def method(self: Any, *args: Any) -> Any:
            if self is table and formulas_of(args) and (kind is np.ndarray or self == original):
                return applied(getattr(original, name), *args)
            return getattr(kind, name)(self, *args)

        return method

    subclass = type(kind.__name__, (kind,), {name: lookup(name) for name in _LOOKUPS if hasattr(kind, name)})
    table = original.view(subclass) if kind is np.ndarray else subclass(original)
    return table
