"""Reads and sets the learning rate and the step of any optimizer of Keras."""

from __future__ import annotations

from typing import Any

import keras
import numpy as np
from keras import optimizers

from dlnode._refusals import require
from dlnode.keras import _private


def require_built_for(optimizer: Any, variables: list[Any]) -> None:
    built_for = _private.optimized_variables(optimizer) if optimizer.built else variables
    is_covered = set(map(id, built_for)) >= set(map(id, variables))
    require(is_covered, "layers were unfrozen; compile the model with a new optimizer")


def has_schedule(optimizer: Any) -> bool:
    return isinstance(_private.given_rate(optimizer), optimizers.schedules.LearningRateSchedule)


def has_rate_variable(optimizer: Any) -> bool:
    return isinstance(_private.given_rate(optimizer), keras.Variable)


def current_rate(optimizer: Any) -> float:
    """Return the learning rate as the shortest decimal number with its float32 value."""
    # A MultiOptimizer hides its own rate, which has no effect.
    rate = getattr(optimizer, "learning_rate", _private.given_rate(optimizer))
    return float(str(np.float32(keras.ops.convert_to_numpy(rate))))


def iterations(optimizer: Any) -> int:
    return int(keras.ops.convert_to_numpy(_private.step_counter(optimizer)))


def set_iterations(optimizer: Any, step: int) -> None:
    _private.step_counter(optimizer).assign(step)
