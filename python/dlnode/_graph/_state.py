"""The variables of a tensor program, and the form that they have in checkpoints, where all tensors are float32.

A frozen variable is only in the initial state, and there it has its own type.
"""

from collections.abc import Iterable
from typing import Any, NamedTuple

import numpy as np

from dlnode._graph._functions import TYPES

Arrays = dict[str, Any]  # by the names of the state

FROZEN = "frozen"  # the role of a weight that no step of a run changes
WEIGHT_ROLES = "trainable", "weight", FROZEN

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
    storage: str = ""  # "bfloat16" or "float16" for a frozen variable of that type, whose arrays have its bits as int16


def entry_of(name: str, role: str, dtype: str, shape: tuple[int, ...], label: str) -> Entry:
    """Return the entry for a tensor of any type. One of 16 bits keeps these only if it is frozen."""
    storage = dtype if role == FROZEN and TYPES[dtype] != dtype else ""
    return Entry(name, role, TYPES[dtype], shape, None, label, False, storage)


def stored_name(entry: Entry) -> str:
    return ("model/" if entry.role in WEIGHT_ROLES else "optimizer/state/") + entry.name.replace("/", "_")


def encoded(entry: Entry, value: Any) -> Any:
    """Return the stored form of a value. A variable of another type than float32 has an element for each byte."""
    if entry.storage:
        return np.atleast_1d(np.ascontiguousarray(value).view("int16"))
    array = np.atleast_1d(np.ascontiguousarray(value, entry.dtype))
    return array if entry.dtype == "float32" else array.ravel().view("uint8").astype("float32")


def decoded(entry: Entry, stored: Any) -> Any:
    array = stored if entry.dtype == "float32" else stored.astype("uint8").view(entry.dtype)
    return array.reshape(entry.shape)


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
