"""Reads and sets the learning rate and the step of any optimizer of Keras."""

import weakref
from typing import Any

import keras
import numpy as np
from keras import optimizers

from dlnode._refusals import require, warn
from dlnode.keras import _private
from dlnode.keras._objects import runs_eagerly
from dlnode.keras._versions import REFERENCE

# For each call of `compile`, by its loss tracker, the ids of the variables that its first fit has trained.
_trained: weakref.WeakKeyDictionary[Any, set[int]] = weakref.WeakKeyDictionary()


def require_built_for(optimizer: Any, variables: list[Any]) -> None:
    built_for = _private.optimized_variables(optimizer) if optimizer.built else variables
    is_covered = set(map(id, built_for)) >= set(map(id, variables))
    require(is_covered, "layers were unfrozen; compile the model with a new optimizer")


def require_compiled_after_freezing(model: Any) -> None:
    """With TensorFlow, Keras keeps the graph of a step, and so the variables that it trains, until `compile`."""
    if keras.backend.backend() != "tensorflow" or runs_eagerly(model):
        return
    trainable = set(map(id, model.trainable_variables))
    compiled = set(map(id, _private.optimized_variables(model.optimizer))) if model.train_function else trainable
    frozen = _trained.setdefault(_private.loss_tracker(model), compiled) - trainable
    cause = "layers were frozen after training had begun, and with TensorFlow they would keep learning"
    require(not frozen, f"{cause}. Call compile after changing `trainable`")


def warn_of_repeated_indices(model: Any) -> None:
    """With TensorFlow, an adaptive optimizer squares the gradients of an embedding's rows before it adds them."""
    layers = _private.all_layers(model)
    embeds = any(isinstance(layer, keras.layers.Embedding) and layer.trainable for layer in layers)
    applied = _private.applied_optimizers(model.optimizer)
    is_adaptive = not all(isinstance(optimizer, optimizers.SGD) for optimizer in applied)
    if keras.backend.backend() == "tensorflow" and embeds and is_adaptive:
        warn(f"dlnode follows {REFERENCE}; with TensorFlow, repeated indices update an Embedding differently")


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
