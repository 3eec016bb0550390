"""Translates an optimizer, and turns any schedule into a table of learning rates."""

from __future__ import annotations

from typing import Any

import keras
import numpy as np
from keras import optimizers

from dlnode._refusals import TranslationError, require, require_defaults
from dlnode._run._process import Json
from dlnode.keras import _private
from dlnode.keras._table._network import Tensor

# The kind in a job, and the arguments besides COMMON.
OPTIMIZERS = {
    optimizers.Adagrad: ("adagrad", "initial_accumulator_value epsilon"),
    optimizers.Adam: ("adam", "beta_1 beta_2 epsilon"),
    optimizers.AdamW: ("adamw", "beta_1 beta_2 epsilon"),
    optimizers.Lamb: ("lamb", "beta_1 beta_2 epsilon"),
    optimizers.RMSprop: ("rmsprop", "rho momentum epsilon"),
    optimizers.SGD: ("sgd", "momentum nesterov"),
}
COMMON = "learning_rate weight_decay clipnorm global_clipnorm"

_PROBED_EPOCHS = 100  # in which the function of a scheduler must give the same rates twice
_RATE_TOLERANCES = 1e-4, 1e-3  # relative; the second is for schedules with many cycles
_MOST_RATES = 4000  # a job has at most 20,000 values


def is_supported(optimizer: Any) -> bool:
    return _private.optimizer_class(optimizer) in OPTIMIZERS


def require_supported(optimizer: Any) -> None:
    require(is_supported(optimizer), f"{type(optimizer).__name__} is not supported")
    with _private.hiding_rate(optimizer):
        require_defaults(optimizer, f"{OPTIMIZERS[_private.optimizer_class(optimizer)][1]} {COMMON}".split())


def require_rates(optimizer: Any, is_set_by_callback: bool) -> None:
    """Refuse learning rates that neither a job nor a callback can give."""
    if not is_supported(optimizer):
        return
    if has_schedule(optimizer):
        require(not is_set_by_callback, "a callback cannot set the learning rate of a schedule")
        return
    require(has_rate_variable(optimizer), "a function as learning_rate is not supported; use a LearningRateSchedule")


def is_foreseeable(scheduler: Any, optimizer: Any, epochs: range) -> bool:
    """Report whether a LearningRateScheduler gives its rates before training, and gives the same ones twice."""
    try:
        first, again = (epoch_rates(scheduler, optimizer, dict.fromkeys(epochs[:_PROBED_EPOCHS], 0)) for _ in range(2))
    except Exception:  # for example, it reads the history; any other error recurs when Keras calls it
        return False
    return first == again


def require_built_for(optimizer: Any, variables: list[Any]) -> None:
    built_for = _private.optimized_variables(optimizer) if optimizer.built else variables
    is_covered = set(map(id, built_for)) >= set(map(id, variables))
    require(is_covered, "layers were unfrozen; compile the model with a new optimizer")


def fields(optimizer: Any, tensors: dict[str, Tensor]) -> Json:
    """Return the job's fields for a supported optimizer, without the learning rate."""
    kind, own = OPTIMIZERS[_private.optimizer_class(optimizer)]
    trained = {name: tensor.variable for name, tensor in tensors.items() if tensor.variable.trainable}
    given = {name: getattr(optimizer, name) for name in [*own.split(), "weight_decay", "clipnorm"]}
    section = {name: value for name, value in given.items() if value is not None}
    excluded = [f"={name}" for name, variable in trained.items() if not _private.is_decayed(optimizer, variable)]
    if excluded and optimizer.weight_decay:
        section["exclude_from_weight_decay"] = excluded
    if section.get("nesterov") and not section["momentum"]:  # without effect
        del section["nesterov"]
    clipping = {"clip_norm": optimizer.global_clipnorm} if optimizer.global_clipnorm else {}
    return {"optimizer": {kind: section}, **clipping}


def state(optimizer: Any, tensors: dict[str, Tensor]) -> dict[str, Tensor]:
    """Return the variables of the optimizer state, by their names in a checkpoint."""
    kind, _ = OPTIMIZERS[_private.optimizer_class(optimizer)]
    return {
        f"optimizer/{slot}/{name}": Tensor(variable, tensor.shape)
        for name, tensor in tensors.items()
        if tensor.variable.trainable
        for slot, variable in _private.optimizer_state(optimizer, kind, tensor.variable).items()
    }


def has_schedule(optimizer: Any) -> bool:
    return isinstance(_private.given_rate(optimizer), optimizers.schedules.LearningRateSchedule)


def has_rate_variable(optimizer: Any) -> bool:
    return isinstance(_private.given_rate(optimizer), keras.Variable)


def current_rate(optimizer: Any) -> float:
    """Return the learning rate as the shortest decimal number with its float32 value."""
    return float(str(np.float32(keras.ops.convert_to_numpy(optimizer.learning_rate))))


def iterations(optimizer: Any) -> int:
    return int(keras.ops.convert_to_numpy(_private.step_counter(optimizer)))


def set_iterations(optimizer: Any, step: int) -> None:
    _private.step_counter(optimizer).assign(step)


def rate_at(optimizer: Any, step: int) -> float:
    """Return the rate of an optimizer's schedule at a step, or else its current rate."""
    return float(scheduled_rates(optimizer, [step])[0]) if has_schedule(optimizer) else current_rate(optimizer)


def constant(rate: float) -> float | Json:
    """Return the job's field for a constant rate. A job takes a rate of 0 only as a schedule."""
    return rate or table(np.zeros(1, int), np.zeros(1))


def scheduled_rates(optimizer: Any, steps: Any) -> Any:
    """Return the rates of an optimizer's LearningRateSchedule at an array of steps."""
    schedule = _private.given_rate(optimizer)
    tensor = keras.ops.convert_to_tensor(steps, "int32")
    try:
        rates = keras.ops.convert_to_numpy(keras.ops.vectorized_map(schedule, tensor))
    except Exception:  # Python's `if` cannot be vectorized; any other error is raised again by the loop
        rates = [keras.ops.convert_to_numpy(schedule(step)) for step in tensor]
    return np.asarray(rates, "float64").reshape(len(steps))


def epoch_rates(scheduler: Any, optimizer: Any, starts: dict[int, int]) -> list[float]:
    """Return the rate that a LearningRateScheduler sets in each epoch. `starts` has the step at which each begins.

    The function may read the optimizer, so that has each rate and step meanwhile.
    """
    rates: list[float] = []
    rate, step = current_rate(optimizer), iterations(optimizer)
    try:
        for epoch, start in starts.items():
            set_iterations(optimizer, start)
            rates.append(_scheduled(scheduler, epoch, float(np.float32(rates[-1] if rates else rate))))
            optimizer.learning_rate = rates[-1]
    finally:
        optimizer.learning_rate = rate
        set_iterations(optimizer, step)
    return rates


def _scheduled(scheduler: Any, epoch: int, previous: float) -> float:
    try:
        rate = scheduler.schedule(epoch, previous)
    except TypeError:  # as in Keras, the function may take only the epoch
        rate = scheduler.schedule(epoch)
    require(isinstance(rate, (float, np.floating)), f"the schedule must return a float, but returns {rate!r}")
    return float(rate)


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
