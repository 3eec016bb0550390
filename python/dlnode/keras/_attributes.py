"""Reads the Python state that the code of a model can reach, which an eager step may change in each call."""

import collections
import functools
import random
import re
import zlib
from typing import Any

import keras
import numpy as np

from dlnode._walk import STRUCTURES, Part, Walk, is_scalar
from dlnode.keras._private import all_layers, is_built_in

_DEPTH = 6  # of the references from a layer
_LONGEST = 1000  # a longer container is compared only by its length
_LARGEST_BYTES = 1 << 24  # a larger array, such as the data, is not compared
_CONTAINERS = dict, list, tuple, set, collections.deque
_BOOKKEEPING = re.compile(r"\._|\.stop_|\.built$")  # of Keras, which its own methods change
_LIBRARIES = "builtins", "dlnode", "jax", "jaxlib", "logging", "numpy", "tensorflow"  # whose objects are not entered


def snapshot(model: Any, depth: int = _DEPTH) -> dict[str, str]:
    """Return comparable forms of the attributes, globals and generators of a model's code, by their descriptions."""
    roots: dict[str, Part] = {}
    for thing in *all_layers(model), model.optimizer, model.loss, *model.metrics:
        name = getattr(thing, "name", None) or getattr(thing, "__name__", type(thing).__name__)
        name = f"{name} ({len(roots)})" if name in roots else name
        roots[name] = Part(name, thing)
    walk = Walk(_is_entered)
    walk.seen = {id(root.value): root for root in roots.values()}
    parts = (part for root in roots.values() if _is_entered(root.value) for part in walk.within(root, depth))
    return {part.path: form for part in parts if (form := _comparable(part.value)) is not None}


class Settings:
    """The public attributes of a model's code. They are equal unless one that both have has another value."""

    def __init__(self, model: Any) -> None:
        self.values = {name: value for name, value in snapshot(model).items() if not _BOOKKEEPING.search(name)}

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Settings) and all(other.values.get(k, v) == v for k, v in self.values.items())


def _comparable(thing: Any) -> str | None:
    if is_scalar(thing):
        return repr(thing)
    if isinstance(thing, np.ndarray):
        return str(zlib.crc32(thing.tobytes()) if thing.nbytes <= _LARGEST_BYTES else thing.shape)
    if isinstance(thing, np.random.Generator):
        return repr(thing.bit_generator.state)
    if isinstance(thing, np.random.RandomState):
        return repr(thing.get_state())
    if isinstance(thing, random.Random):
        return repr(thing.getstate())
    return f"{len(thing)} items" if isinstance(thing, _CONTAINERS) else None


def _is_entered(thing: Any) -> bool:
    if isinstance(thing, _CONTAINERS):
        return len(thing) <= _LONGEST
    if isinstance(thing, functools.partial):
        return _is_entered(thing.func)
    if isinstance(thing, STRUCTURES):
        return not is_built_in(thing) and not _is_of_library(thing)
    return not isinstance(thing, (keras.Variable, keras.callbacks.Callback)) and not _is_of_library(type(thing))


def _is_of_library(thing: Any) -> bool:
    return str(getattr(thing, "__module__", "")).partition(".")[0] in _LIBRARIES
