"""Keeps the variable in which `machines=` limits the factor of an optimizer's rate, from one fit to the next.

Keras does not list that variable, since a saved optimizer with one more could not be loaded.
"""

import weakref
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

import keras
import numpy as np

from dlnode._run import _stability
from dlnode.keras._traced import _private


@dataclass
class _Memory:
    variable: Any
    steps: int  # of the optimizer when the variable got its value


_memories: weakref.WeakKeyDictionary[Any, _Memory] = weakref.WeakKeyDictionary()


def memory_of(optimizer: Any) -> Any:
    """Return the variable. It is new if anything else has changed the optimizer's count, such as loaded weights."""
    if optimizer not in _memories or _memories[optimizer].steps != _steps(optimizer):
        zeros = np.zeros(_stability.MEMORY, "float32")
        variable = keras.Variable(zeros, dtype="float32", trainable=False, autocast=False, name="pooled_stability")
        _memories[optimizer] = _Memory(variable, _steps(optimizer))
    return _memories[optimizer].variable


def note_loaded(optimizers: Iterable[Any]) -> None:
    """Call it when some optimizers and their memories have got the state of a run."""
    for optimizer in optimizers:
        _memories[optimizer].steps = _steps(optimizer)


def _steps(optimizer: Any) -> int:
    return int(_private.own_counter(_private.inner_optimizer(optimizer)).numpy())
