"""Evaluates the schedules of Keras, and the functions of LearningRateScheduler, before training."""

import contextlib
import logging
from collections.abc import Iterator
from typing import Any

import keras
import numpy as np

from dlnode._refusals import require
from dlnode.keras import _private
from dlnode.keras._optimizer import current_rate, has_schedule, iterations, set_iterations

_PROBED_EPOCHS = 100  # in which the function of a scheduler must give the same rates twice


def is_foreseeable(scheduler: Any, optimizer: Any, epochs: range) -> bool:
    """Report whether a LearningRateScheduler gives its rates before training, and gives the same ones twice."""
    try:
        first, again = (epoch_rates(scheduler, optimizer, dict.fromkeys(epochs[:_PROBED_EPOCHS], 0)) for _ in range(2))
    except Exception:  # for example, it reads the history; any other error recurs when Keras calls it
        return False
    return first == again


def rate_at(optimizer: Any, step: int) -> float:
    """Return the rate of an optimizer's schedule at a step, or else its current rate."""
    return float(scheduled_rates(optimizer, [step])[0]) if has_schedule(optimizer) else current_rate(optimizer)


def scheduled_rates(optimizer: Any, steps: Any) -> Any:
    """Return the rates of an optimizer's LearningRateSchedule at an array of steps."""
    schedule = _private.given_rate(optimizer)
    tensor = keras.ops.convert_to_tensor(steps, "int32")
    try:
        with _without_retracing_warnings():
            rates = keras.ops.convert_to_numpy(keras.ops.vectorized_map(schedule, tensor))
    except Exception:  # Python's `if` cannot be vectorized; any other error is raised again by the loop
        rates = [keras.ops.convert_to_numpy(schedule(step)) for step in tensor]
    return np.asarray(rates, "float64").reshape(len(steps))


@contextlib.contextmanager
def _without_retracing_warnings() -> Iterator[None]:
    """TensorFlow traces each vectorized map anew, and after five of them advises the user to change their own code."""

    def is_other(record: logging.LogRecord) -> bool:
        return "triggered tf.function retracing" not in record.getMessage()

    logger = logging.getLogger("tensorflow")
    logger.addFilter(is_other)
    try:
        yield
    finally:
        logger.removeFilter(is_other)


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
