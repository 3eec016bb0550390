"""Reads the Python state that the code of a model can reach, which an eager step may change in each call."""

from __future__ import annotations

import collections
import inspect
import random
import re
import zlib
from collections.abc import Iterator
from typing import Any

import keras
import numpy as np

from dlnode.keras._private import all_layers, is_built_in

_DEPTH = 4  # of the references from a layer
_LONGEST = 1000  # a longer container is compared only by its length
_LARGEST_BYTES = 1 << 24  # a larger array, such as the data, is not compared
_SCALARS = bool, int, float, str, bytes, np.generic, type(None)
_BOOKKEEPING = re.compile(r"\._|\.stop_|\.built$")  # of Keras, which its own methods change
_LIBRARIES = "builtins", "dlnode", "jax", "jaxlib", "logging", "numpy", "tensorflow"  # whose objects are not entered


def snapshot(model: Any) -> dict[str, str]:
    """Return comparable forms of the attributes, globals and generators of a model's code, by their descriptions."""
    parts = [*all_layers(model), model.optimizer, model.loss, *model.metrics]
    seen = set(map(id, parts))
    found: dict[str, str] = {}
    for part in parts:
        owner = getattr(part, "name", None) or getattr(part, "__name__", type(part).__name__)
        found.update(_members(owner, part, seen, _DEPTH))
    return found


class Settings:
    """The public attributes of a model's code. They are equal unless one that both have has another value."""

    def __init__(self, model: Any) -> None:
        self.values = {name: value for name, value in snapshot(model).items() if not _BOOKKEEPING.search(name)}

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Settings) and all(other.values.get(k, v) == v for k, v in self.values.items())


def _values(name: str, thing: Any, seen: set[int], depth: int) -> Iterator[tuple[str, str]]:
    if isinstance(thing, _SCALARS):
        yield name, repr(thing)
    elif isinstance(thing, np.ndarray):
        yield name, str(zlib.crc32(thing.tobytes()) if thing.nbytes <= _LARGEST_BYTES else thing.shape)
    elif isinstance(thing, np.random.Generator):
        yield name, repr(thing.bit_generator.state)
    elif isinstance(thing, np.random.RandomState):
        yield name, repr(thing.get_state())
    elif isinstance(thing, random.Random):
        yield name, repr(thing.getstate())
    elif depth and id(thing) not in seen:
        seen.add(id(thing))
        yield from _members(name, thing, seen, depth - 1)


def _members(name: str, thing: Any, seen: set[int], depth: int) -> Iterator[tuple[str, str]]:
    members: dict[str, Any] = {}
    if isinstance(thing, (dict, list, tuple, set, collections.deque)):
        yield f"the length of {name}", str(len(thing))
        if len(thing) <= _LONGEST and not isinstance(thing, set):
            items = thing.items() if isinstance(thing, dict) else enumerate(thing)
            members = {f"{name}[{key!r}]": item for key, item in items}
    elif inspect.isfunction(thing):
        if not is_built_in(thing) and not _is_of_library(thing):
            members = _read_by(thing)
    elif not isinstance(thing, (keras.Variable, keras.callbacks.Callback, type)) and not _is_of_library(type(thing)):
        own = [kind for kind in type(thing).__mro__ if not is_built_in(kind) and not _is_of_library(kind)]
        for owner in *own[::-1], thing:
            members |= {f"{name}.{key}": value for key, value in getattr(owner, "__dict__", {}).items()}
    for path, member in members.items():
        yield from _values(path, member, seen, depth)


def _read_by(function: Any) -> dict[str, Any]:
    """Return the globals that a function names, and the variables of its closure."""
    names = function.__code__.co_names
    found = {name: function.__globals__[name] for name in names if name in function.__globals__}
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or ()):
        try:
            found[name] = cell.cell_contents
        except ValueError:  # it has no value yet
            found[name] = None
    return {f"{name} of {function.__qualname__}": value for name, value in found.items()}


def _is_of_library(thing: Any) -> bool:
    return str(thing.__module__).partition(".")[0] in _LIBRARIES
