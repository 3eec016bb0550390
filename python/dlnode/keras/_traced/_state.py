"""The state of a traced model: each tensor that persists from step to step, with its name and role in the file."""

import collections
import contextlib
import copy
import zlib
from collections.abc import Iterable, Iterator
from typing import Any

import keras
import numpy as np

from dlnode._graph._functions import TYPES
from dlnode._graph._state import Arrays, Entry
from dlnode.keras._traced import _private
from dlnode.keras._traced._step import Backend

_SEED_NAME = "seed_generator_state"


class State:
    """Reads and assigns the variables of a traced model, including those that Keras does not track."""

    def __init__(self, backend: Backend, model: Any, optimizers: Iterable[Any], used: Iterable[Any]) -> None:
        """List the variables of a model, of some optimizers, and any others that the traces have used."""
        self.model, self.backend = model, backend
        self.entries: list[Entry] = []
        self.indices: dict[int, int] = {}  # in `entries`, by the id of the variable
        self.counts: collections.Counter[str] = collections.Counter()  # of the roles
        rate = _private.rate_variable(model.optimizer)
        self.rate = None if rate is None else backend.identity(rate)

        self._add_all("trainable", (weight for weight in model.trainable_variables if "float" in weight.dtype))
        self._add_all("optimizer", (variable for optimizer in optimizers for variable in optimizer.variables))
        others = {id(own): own for own in [*map(backend.identity, model.metrics_variables), *used]}
        resets = self._reset_values([own for own in others.values() if id(own) not in self.indices])
        self.resets = {self.add("metric", variable).name: value for variable, value in resets}
        self._add_all("weight", model.variables)
        for variable in others.values():
            self.add("weight", variable)

    def add(self, role: str, variable: Any, label: str = "") -> Entry:
        """Return the entry of a variable, which is created unless it exists."""
        if id(variable) not in self.indices:
            role = "seed" if _SEED_NAME in variable.name else role
            name = f"{role}/{self.counts[role]}"
            self.counts[role] += 1
            self.indices[id(variable)] = len(self.entries)
            dtype, shape = TYPES[self._dtype(variable)], tuple(variable.shape)
            is_rate = variable is self.rate and role == "optimizer"
            self.entries.append(Entry(name, role, dtype, shape, variable, label or variable.name, is_rate))
        return self.entries[self.indices[id(variable)]]

    def copy(self) -> State:
        """Return a state of the same variables, to which others can be added."""
        state = copy.copy(self)
        state.entries, state.indices, state.counts = self.entries.copy(), self.indices.copy(), self.counts.copy()
        return state

    def read(self) -> Arrays:
        """Return copies of the present values."""
        return {entry.name: np.array(entry.variable.numpy(), entry.dtype, order="C") for entry in self.entries}

    def checksum(self) -> int:
        """Return a number that changes with any step that trains. The metrics do not count."""
        checksum = 0
        for entry in self.entries:
            if entry.role != "metric":
                checksum = zlib.crc32(np.ascontiguousarray(entry.variable.numpy(), entry.dtype).tobytes(), checksum)
        return checksum

    def assign_entry(self, entry: Entry, array: Any) -> None:
        entry.variable.assign(np.array(array, self._dtype(entry.variable)).reshape(entry.shape))

    def _add_all(self, role: str, variables: Iterable[Any]) -> None:
        for variable in variables:
            if variable.dtype in TYPES:
                self.add(role, self.backend.identity(variable), variable.path)

    def _dtype(self, variable: Any) -> str:
        held = _private.held_value(variable) if isinstance(variable, keras.Variable) else variable
        return str(getattr(held.dtype, "name", held.dtype)).removeprefix("torch.")

    def _reset_values(self, variables: list[Any]) -> list[tuple[Any, Any]]:
        """Return the variables that `reset_metrics` sets, with those values. It may skip some, and set foreign ones."""
        tracked = {id(self.backend.identity(variable)) for variable in self.model.variables}
        tracked -= {id(self.backend.identity(variable)) for variable in self.model.metrics_variables}
        variables = [variable for variable in variables if id(variable) not in tracked]
        outcomes = []
        with _restoring(variables):
            for fill in 0, 1:
                for variable in variables:
                    variable.assign(np.full(variable.shape, fill, self._dtype(variable)))
                self.model.reset_metrics()
                outcomes.append([np.array(variable.numpy()) for variable in variables])
        return [(v, first) for v, first, second in zip(variables, *outcomes) if first.tobytes() == second.tobytes()]


@contextlib.contextmanager
def _restoring(variables: list[Any]) -> Iterator[None]:
    saved = [np.array(variable.numpy()) for variable in variables]
    try:
        yield
    finally:
        for variable, value in zip(variables, saved):
            variable.assign(value)
