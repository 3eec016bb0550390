"""Translates an optimizer, and turns any schedule into a table of learning rates."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import keras
import numpy as np
from keras import optimizers

from dlnode._program import Json
from dlnode.keras._network import Tensor
from dlnode.keras._refusals import TranslationError, require, require_defaults

_MOMENTS = {"m": "_momentums", "v": "_velocities"}

# The kind in a job, the arguments besides COMMON, and Keras' attribute for each part of the optimizer state.
OPTIMIZERS = {
    optimizers.Adagrad: ("adagrad", "initial_accumulator_value epsilon", {"accumulator": "_accumulators"}),
    optimizers.Adam: ("adam", "beta_1 beta_2 epsilon", _MOMENTS),
    optimizers.AdamW: ("adamw", "beta_1 beta_2 epsilon", _MOMENTS),
    optimizers.Lamb: ("lamb", "beta_1 beta_2 epsilon", _MOMENTS),
    optimizers.RMSprop: ("rmsprop", "rho momentum epsilon", {"v": "_velocities", "velocity": "_momentums"}),
    optimizers.SGD: ("sgd", "momentum nesterov", {"velocity": "momentums"}),
}
COMMON = "learning_rate weight_decay clipnorm global_clipnorm"

_RATE_TOLERANCES = 1e-4, 1e-3  # relative; the second is for schedules with many cycles
_MOST_RATES = 4000  # a job has at most 20,000 values


def _class(optimizer: Any) -> Any:
    """Return the class that the program has named. The PyTorch backend substitutes a subclass of its own."""
    kind = type(optimizer)
    is_substituted = kind.__module__.startswith("keras.src.backend.torch.")
    return getattr(optimizers, kind.__name__) if is_substituted else kind


def fields(optimizer: Any, tensors: dict[str, Tensor]) -> Json:
    """Return the job's fields for an optimizer, without the learning rate."""
    require(_class(optimizer) in OPTIMIZERS, f"{type(optimizer).__name__} is not supported")
    kind, own, _ = OPTIMIZERS[_class(optimizer)]
    rate = optimizer._learning_rate
    is_known = isinstance(rate, keras.Variable) or has_schedule(optimizer)
    require(is_known, "a function as learning_rate is not supported; use a LearningRateSchedule")
    vars(optimizer)["_learning_rate"] = None  # a custom schedule may lack get_config
    try:
        require_defaults(optimizer, f"{own} {COMMON}".split())
    finally:
        vars(optimizer)["_learning_rate"] = rate
    trained = {name: tensor.variable for name, tensor in tensors.items() if tensor.variable.trainable}
    built_for = set(map(id, optimizer._trainable_variables))
    require(built_for >= set(map(id, trained.values())), "layers were unfrozen; compile the model with a new optimizer")

    given = {name: getattr(optimizer, name) for name in [*own.split(), "weight_decay", "clipnorm"]}
    section = {name: value for name, value in given.items() if value is not None}
    excluded = [f"={name}" for name, variable in trained.items() if not optimizer._use_weight_decay(variable)]
    if excluded and optimizer.weight_decay:
        section["exclude_from_weight_decay"] = excluded
    if section.get("nesterov") and not section["momentum"]:  # without effect
        del section["nesterov"]
    clipping = {"clip_norm": optimizer.global_clipnorm} if optimizer.global_clipnorm else {}
    return {"optimizer": {kind: section}, **clipping}


def state(optimizer: Any, tensors: dict[str, Tensor]) -> dict[str, Tensor]:
    """Return the variables of the optimizer state, by their names in a checkpoint."""
    slots = {}
    for slot, attribute in OPTIMIZERS[_class(optimizer)][2].items():
        variables = getattr(optimizer, attribute, None)
        for name, tensor in tensors.items():
            if variables and tensor.variable.trainable:
                variable = variables[optimizer._get_variable_index(tensor.variable)]
                slots[f"optimizer/{slot}/{name}"] = Tensor(variable, tensor.shape)
    return slots


def has_schedule(optimizer: Any) -> bool:
    return isinstance(optimizer._learning_rate, optimizers.schedules.LearningRateSchedule)


def current_rate(optimizer: Any) -> float:
    """Return the learning rate as the shortest decimal number with its float32 value."""
    return float(str(np.float32(keras.ops.convert_to_numpy(optimizer.learning_rate))))


def scheduled_rates(schedule: Any, steps: Any) -> Any:
    """Return the rates of a LearningRateSchedule at an array of steps."""
    tensor = keras.ops.convert_to_tensor(steps, "int32")
    try:
        rates = keras.ops.convert_to_numpy(keras.ops.vectorized_map(schedule, tensor))
    except Exception:  # Python's `if` cannot be vectorized; any other error is raised again by the loop
        rates = [keras.ops.convert_to_numpy(schedule(step)) for step in tensor]
    return np.asarray(rates, "float64").reshape(len(steps))


def epoch_rates(scheduler: Any, rate: float, epochs: Sequence[int]) -> list[float]:
    """Return the rate that a LearningRateScheduler sets in each epoch."""
    rates = []
    for epoch in epochs:
        try:
            rate = scheduler.schedule(epoch, float(np.float32(rate)))
        except TypeError:  # as in Keras, the function may take only the epoch
            rate = scheduler.schedule(epoch)
        require(isinstance(rate, (float, np.floating)), f"the schedule must return a float, but returns {rate!r}")
        rates.append(float(rate))
    return rates


def table(steps: Any, rates: Any) -> Json:
    """Return a schedule that interpolates between as few of the rates as needed."""
    require(np.isfinite(rates).all() and rates.min() >= 0, "each rate must be a finite number of at least 0")
    sizes = np.maximum(rates, 0.01 * np.median(rates)) + 1e-20
    for tolerance in _RATE_TOLERANCES:
        later = _corners(steps, rates, tolerance * sizes)[1:]
        if len(later) < _MOST_RATES:
            points = {"boundaries": steps[later].tolist() or [1], "values": rates[later or [0]].tolist()}
            return {"schedule": "piecewise_linear", "initial": float(rates[0]), **points}
    raise TranslationError(f"the schedule needs a table of more than {_MOST_RATES} rates; divide it among several fits")


def _corners(steps: Any, rates: Any, tolerances: Any) -> list[int]:
    """Return the indices of the points that approximate a curve (Douglas and Peucker 1973), or too many."""
    kept = {0, len(steps) - 1}
    spans = [(0, len(steps) - 1)]
    while spans and len(kept) <= _MOST_RATES:
        first, last = spans.pop()
        span = slice(first, last + 1)
        errors = np.abs(np.interp(steps[span], steps[[first, last]], rates[[first, last]]) - rates[span])
        if (errors > tolerances[span]).any():
            worst = first + int(errors.argmax())
            kept.add(worst)
            spans += [(first, worst), (worst, last)]
    return sorted(kept)
