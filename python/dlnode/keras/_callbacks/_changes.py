"""Finds what callbacks have changed in the model or in its stored data."""

import zlib
from typing import Any

import keras
import numpy as np

from dlnode.keras import _attributes, _optimizer, _private
from dlnode.keras._arguments import Request
from dlnode.keras._objects import runs_eagerly

# The kinds of changes, as messages name them. Each argument with data is a further one.
WEIGHTS = "the weights"
RATE = "the learning rate"
OPTIMIZER = "the optimizer"
VARIABLES = "a variable"
ATTRIBUTES = "a Python attribute"
EPOCH = "the initial epoch"
TRAINABLE = "which layers are trainable"


class Watch:
    """Remembers the state of a program. It does nothing unless one of the callbacks could change that."""

    def __init__(self, request: Request, is_forced: bool = False) -> None:
        """If it `is_forced`, it watches the model without such a callback too."""
        self.request, self.model, self.is_forced = request, request.model, is_forced
        self.values: dict[int, tuple[Any, Any]] = {}  # by the id of a variable: its tensor, and its values in NumPy
        self.settings: dict[str, Any] = {}  # by the kind of a change
        self.checksums: dict[str, list[Any]] = {}  # by the name of an argument with data
        self.has_run_hooks = False  # of the user's, since the eager steps were last traced

    @property
    def is_on(self) -> bool:
        return self.is_forced or self.request.callbacks.has_custom_code

    def remember(self) -> None:
        """Take the present state for the unchanged one."""
        if self.is_on:
            self.remember_model()
            self.checksums = self._checksums()

    def remember_model(self) -> None:
        if self.is_on:
            self.values = {id(v): (v.value, np.array(keras.ops.convert_to_numpy(v))) for v in self.variables()}
            self.settings = self._settings()

    def assign(self, variable: Any, array: Any) -> None:
        """Give a variable values that do not count as a change. The array must stay as it is."""
        variable.assign(array)
        if self.is_on:
            self.values[id(variable)] = variable.value, array

    def model_changes(self) -> set[str]:
        """Return the changes of the model, apart from its learning rate."""
        if not self.is_on:
            return set()
        changes = {kind for kind, setting in self._settings().items() if setting != self.settings[kind]}
        if any(map(self._has_changed, self.model.weights)):
            changes.add(WEIGHTS)
        if OPTIMIZER not in changes and any(map(self._has_changed, self._optimizer_state())):
            changes.add(OPTIMIZER)
        if any(map(self._has_changed, self.request.other_variables)):
            changes.add(VARIABLES)
        return changes

    def data_changes(self) -> set[str]:
        """Return the names of the arguments whose stored data has changed."""
        return {name for name, now in self._checksums().items() if now != self.checksums[name]} if self.is_on else set()

    def _has_changed(self, variable: Any) -> bool:
        if id(variable) not in self.values:
            return True
        tensor, array = self.values[id(variable)]
        if keras.backend.backend() == "jax" and variable.value is tensor:  # its arrays are immutable
            return False
        now = np.asarray(keras.ops.convert_to_numpy(variable))
        return not np.array_equal(now, array) and not np.array_equal(now, array, equal_nan=True)

    def variables(self) -> list[Any]:
        """Return the variables of the model and of its step, without the optimizer's rate and step."""
        return [*self.model.weights, *self._optimizer_state(), *self.request.other_variables]

    def _optimizer_state(self) -> list[Any]:
        optimizer = self.model.optimizer
        scalars = id(_private.given_rate(optimizer)), id(_private.step_counter(optimizer))
        return [variable for variable in optimizer.variables if id(variable) not in scalars]

    def _settings(self) -> dict[str, Any]:
        optimizer = self.model.optimizer
        compiled = optimizer, _private.given_rate(optimizer), _private.loss_tracker(self.model)
        trainable = list(map(id, self.model.trainable_variables))
        return {OPTIMIZER: list(map(_Identity, compiled)), TRAINABLE: trainable, ATTRIBUTES: self._python_state()}

    def _python_state(self) -> Any:
        """Only an eager step reads Python's attributes again. A trace shows which of them matter."""
        if self.request.eager_steps:
            has_run_hooks, self.has_run_hooks = self.has_run_hooks, False
            return self.request.eager_steps(has_run_hooks)
        return _attributes.Settings(self.model) if runs_eagerly(self.model) else None

    def _checksums(self) -> dict[str, list[Any]]:
        return {data.name: list(map(_checksum, data.source.parts())) for data in self.request.data if data.source}


def scalars(optimizer: Any) -> dict[str, Any]:
    """Return the values of an optimizer that are cheap to compare, by the kind of their change."""
    rate = None if _optimizer.has_schedule(optimizer) else _optimizer.current_rate(optimizer)
    return {RATE: rate, OPTIMIZER: _optimizer.iterations(optimizer)}


class _Identity:
    """Compares an object by its identity, and keeps it alive so that no other object gets its id."""

    def __init__(self, thing: Any) -> None:
        self.thing = thing

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _Identity) and other.thing is self.thing


def _checksum(part: Any) -> Any:
    """Return a comparable form of an array or a setting. Reading a file that is mapped read-only would gain nothing."""
    if hasattr(part, "iloc"):  # pandas
        part = part.to_numpy()
    elif hasattr(part, "tocsr"):  # SciPy
        part = part.tocsr().data
    elif hasattr(part, "detach") or hasattr(part, "assign"):  # tensors that can change in place
        part = np.asarray(part.detach().cpu() if hasattr(part, "detach") else part)
    if not isinstance(part, np.ndarray):
        return repr(part) if isinstance(part, (bool, int, float, str, list, tuple)) else _Identity(part)
    if isinstance(part, np.memmap) and not part.flags.writeable:
        return None
    if part.dtype == object:
        return hash(tuple(map(str, part.flat)))
    checksum = 0
    for rows in np.array_split(np.atleast_1d(part), 1 + part.nbytes // (64 << 20)):  # a copy of a part at most
        checksum = zlib.crc32(np.ascontiguousarray(rows).view(np.uint8), checksum)
    return part.shape, checksum
