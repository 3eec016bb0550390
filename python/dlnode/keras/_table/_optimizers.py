"""Translates an optimizer and its state."""

from typing import Any

from keras import optimizers

from dlnode._json import Json
from dlnode._refusals import require
from dlnode.keras import _private
from dlnode.keras._objects import require_defaults
from dlnode.keras._optimizer import has_rate_variable, has_schedule
from dlnode.keras._variables import Tensor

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
