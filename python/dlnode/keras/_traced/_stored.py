"""Gives the variables of a traced model the form that they have in checkpoints, where all tensors are float32."""

import math
from collections.abc import Iterable
from typing import Any

import numpy as np

from dlnode._graph._state import Entry, decoded, encoded, stored_name
from dlnode.keras._traced._state import State
from dlnode.keras._variables import Tensor


def stored_tensors(state: State, entries: Iterable[Entry]) -> dict[str, Tensor]:
    """Return some variables by their names in a checkpoint. That lacks the empty ones."""
    variables = (StoredVariable(state, entry) for entry in entries if math.prod(entry.shape))
    return {stored_name(variable.entry): Tensor(variable, variable.shape) for variable in variables}


def initial_tensors(state: State) -> dict[str, Tensor]:
    """Return the state with which a run begins: the present values, but with the metrics reset."""
    tensors = stored_tensors(state, state.entries)
    for name, tensor in tensors.items():
        if (entry := tensor.variable.entry).name in state.resets:
            tensors[name] = Tensor(encoded(entry, state.resets[entry.name]), tensor.shape)
    return tensors


def initial_arrays(state: State) -> dict[str, Any]:
    """Return the initial tensors of a run as its program reads them, by the names of the variables."""
    stored = {name: np.asarray(tensor.variable) for name, tensor in initial_tensors(state).items()}
    empty = np.zeros(0, "float32")
    return {entry.name: decoded(entry, stored.get(stored_name(entry), empty)) for entry in state.entries}


class StoredVariable:
    """A float32 view of a variable. A variable of another type has an element for each of its bytes."""

    def __init__(self, state: State, entry: Entry) -> None:
        self.state, self.entry = state, entry
        self.trainable = entry.role == "trainable"
        size = math.prod(entry.shape) * np.dtype(entry.dtype).itemsize
        self.shape = (entry.shape or (1,)) if entry.dtype == "float32" else (size,)

    def __array__(self, dtype: Any = None, copy: bool | None = None) -> Any:
        return encoded(self.entry, self.entry.variable.numpy())

    def assign(self, stored: Any) -> None:
        self.state.assign_entry(self.entry, decoded(self.entry, stored))
