"""The variables of a tensor program, and the form that they have in checkpoints, where all tensors are float32.

A variable with a storage is a vector with its bytes there. A frozen one is only in the initial state, where it has its
own type and shape.
"""

import math
from collections.abc import Iterable
from typing import Any, NamedTuple

import numpy as np

from dlnode._graph._functions import TYPES

Arrays = dict[str, Any]  # by the names of the state

FROZEN = "frozen"  # the role of a weight that no step of a run changes
WEIGHT_ROLES = "trainable", "weight", FROZEN

HALF_STORAGES = "bfloat16", "float16"  # the arrays of such a variable have its bits as int16
PACKED = "packed"  # the storage of a variable that is no float of 16 or 32 bits

LATER_STEP = 37  # at which schedules and warm-ups differ from their start


class Held:
    """A tensor of the state that no variable holds, such as a large constant. It has the interface of a variable."""

    def __init__(self, name: str, array: Any) -> None:
        self.name, self.array = name, array
        self.shape, self.dtype = array.shape, array.dtype

    def numpy(self) -> Any:
        return self.array

    def assign(self, array: Any) -> None:
        self.array = array


class Entry(NamedTuple):
    name: str  # the role and a number, since a framework's names depend on what else the process has built
    role: str  # "trainable", "weight", "frozen", "optimizer", "seed" or "metric"
    dtype: str  # in the file, where a float16 is a float32
    shape: tuple[int, ...]
    variable: Any  # of the framework, or a Held
    label: str  # for messages
    is_learning_rate: bool  # whether the job gives it its value
    storage: str = ""  # without one, each byte of another type than float32 takes an element of a checkpoint

    @property
    def is_half(self) -> bool:
        return self.storage in HALF_STORAGES

    @property
    def array_type(self) -> str:
        return "int16" if self.is_half else self.dtype

    @property
    def array_bytes(self) -> int:
        return int(math.prod(self.shape) * np.dtype(self.array_type).itemsize)


def entry_of(name: str, role: str, dtype: str, shape: tuple[int, ...], label: str) -> Entry:
    """Return the entry for a tensor of any type, which the nodes store in that type."""
    storage = dtype if dtype in HALF_STORAGES else "" if dtype == "float32" else PACKED
    return Entry(name, role, TYPES[dtype], shape, None, label, False, storage)


def stored_name(entry: Entry) -> str:
    return ("model/" if entry.role in WEIGHT_ROLES else "optimizer/state/") + entry.name.replace("/", "_")


def stored_shape(entry: Entry) -> tuple[int, ...]:
    if entry.role == FROZEN or entry.array_type == "float32":
        return tuple(map(int, entry.shape)) or (1,)
    return ((entry.array_bytes + 3) // 4 if entry.storage else entry.array_bytes,)


def encoded(entry: Entry, value: Any) -> Any:
    """Return the stored form of a value."""
    array = np.atleast_1d(np.ascontiguousarray(value, entry.array_type))
    if entry.role == FROZEN or entry.array_type == "float32":
        return array
    raw = array.ravel().view("uint8")
    if not entry.storage:
        return raw.astype("float32")
    return (np.pad(raw, (0, -raw.size % 4)) if raw.size % 4 else raw).view("float32")


def decoded(entry: Entry, stored: Any) -> Any:
    if entry.array_type != "float32":
        raw = stored.view("uint8")[: entry.array_bytes] if entry.storage else stored.astype("uint8")
        stored = raw.view(entry.array_type)
    return stored.reshape(entry.shape)


def as_seen(entry: Entry, array: Any) -> Any:
    """Return a value in the type in which a step sees it."""
    if entry.storage == "bfloat16":
        return np.asarray(array.astype("int32") << 16).view("float32")
    return array.view("float16").astype("float32") if entry.is_half else array


def with_later_optimizers(entries: Iterable[Entry], state: Arrays, steps: int, moment: float) -> Arrays:
    """Return a state whose optimizers have counted more steps, and have a value in the moments that were all 0."""
    later = dict(state)
    for entry in entries:
        value = state[entry.name]
        if entry.role == "optimizer" and entry.dtype == "float32" and not value.any():
            later[entry.name] = np.full_like(value, moment)
        elif entry.role == "optimizer" and value.dtype.kind in "iu":
            later[entry.name] = np.asarray(value + steps, value.dtype)
    return later
