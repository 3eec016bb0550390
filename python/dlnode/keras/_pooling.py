"""The rules of `machines=` for the optimizers of Keras. Translated and traced models follow them alike."""

import weakref
from collections.abc import Iterable
from dataclasses import dataclass
from numbers import Real
from typing import Any

import keras
import numpy as np

from dlnode._run import _stability
from dlnode._run._pooling import Pooling
from dlnode.keras import _optimizer


def is_sgd(optimizer: Any) -> bool:
    return isinstance(optimizer, keras.optimizers.SGD)


def settings(pooling: Pooling, optimizer: Any) -> dict[str, float]:
    """Return the attributes that an optimizer has during a pooled update, apart from its rate and its average."""
    changed = {}
    if optimizer.weight_decay:
        changed["weight_decay"] = pooling.weight_decay(optimizer.weight_decay, is_sgd(optimizer))
    if isinstance(optimizer, keras.optimizers.Adam | keras.optimizers.Lamb) and isinstance(optimizer.beta_2, Real):
        changed["beta_2"] = pooling.beta_2(float(optimizer.beta_2))
    return changed


@dataclass
class _Memory:
    """Keeps the variable with the limit of an optimizer's factor from one fit to the next.

    Keras does not list that variable, since a saved optimizer with one more could not be loaded.
    """

    variable: Any
    steps: int  # of the optimizer when the variable got its value


_memories: weakref.WeakKeyDictionary[Any, _Memory] = weakref.WeakKeyDictionary()


def memory_of(optimizer: Any) -> Any:
    """Return that variable. It is new if anything else has changed the optimizer's count, such as loaded weights."""
    if optimizer not in _memories or _memories[optimizer].steps != _optimizer.iterations(optimizer):
        zeros = np.zeros(_stability.MEMORY, "float32")
        variable = keras.Variable(zeros, dtype="float32", trainable=False, autocast=False, name="pooled_stability")
        _memories[optimizer] = _Memory(variable, _optimizer.iterations(optimizer))
    return _memories[optimizer].variable


def note_loaded(optimizers: Iterable[Any]) -> None:
    """Call it when some optimizers and their memories have got the state of a run."""
    for optimizer in optimizers:
        _memories[optimizer].steps = _optimizer.iterations(optimizer)
