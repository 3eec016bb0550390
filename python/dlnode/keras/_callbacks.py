"""Sorts callbacks. Those that decide become fields of the job, and those that observe epochs stay in Python."""

from __future__ import annotations

from typing import Any

import keras
from keras import callbacks

from dlnode._program import Json
from dlnode.keras._refusals import Refusals, describe, overrides, require

_BATCH_HOOKS = [f"on_{phase}batch_{edge}" for phase in ("", "train_", "test_") for edge in ("begin", "end")]

_DECIDING = (callbacks.EarlyStopping, callbacks.LearningRateScheduler, callbacks.ReduceLROnPlateau)
_READING_LOGS = (callbacks.CSVLogger, callbacks.History, callbacks.RemoteMonitor)
_REPLACED = (callbacks.ProgbarLogger, callbacks.TerminateOnNaN)  # a run shows its progress, and stops at a NaN


class Callbacks:
    def __init__(self, given: Any, refusals: Refusals) -> None:
        listed = keras.tree.flatten(getattr(given, "callbacks", given) or [])
        self.all = [callback for callback in listed if type(callback) not in _REPLACED]
        if not self._first(callbacks.History):
            self.all.append(callbacks.History())
        self.history = self._first(callbacks.History)
        self.stopping, self.scheduler, self.plateau = map(self._first, _DECIDING)
        deciding = self.stopping, self.scheduler, self.plateau
        # These are called with the weights of each epoch.
        self.observers = [c for c in self.all if c not in deciding and type(c) not in _READING_LOGS]
        for callback in self.observers:
            with refusals.about(f"the callback {describe(callback)}"):
                _require_observer(callback)
        with refusals.about("the callbacks"):
            require(not (self.scheduler and self.plateau), "only one of them may set the learning rate")

    def _first(self, kind: type) -> Any:
        return next((callback for callback in self.all if type(callback) is kind), None)

    def fields(self, model: Any, scalars: dict[str, str], initial_epoch: int) -> Json:
        """Return the job's fields. `scalars` has the job's name for each key of the logs."""
        if self.observers:  # they may add the monitored quantity to the logs
            is_known = not self.plateau or self.plateau.monitor in scalars
            require(is_known, f"ReduceLROnPlateau can monitor only {', '.join(scalars)}")
            if self.stopping and self.stopping.monitor not in scalars:
                self.observers.append(self.stopping)
                self.stopping = None
        fields = {}
        if section := _monitoring(self.stopping, model, scalars):
            section["restore_best"] = bool(self.stopping.restore_best_weights)
            section["start_from_epoch"] = max(0, self.stopping.start_from_epoch - initial_epoch)
            if self.stopping.baseline is not None:
                section["baseline"] = self.stopping.baseline
            fields["early_stopping"] = section
        if section := _monitoring(self.plateau, model, scalars):
            section["patience"] = max(1, section["patience"])  # Keras treats 0 as 1
            copied = {name: getattr(self.plateau, name) for name in ("factor", "cooldown", "min_lr")}
            fields["reduce_on_plateau"] = section | copied
        return fields


def _monitoring(callback: Any, model: Any, scalars: dict[str, str]) -> Json:
    """Return the fields that both monitoring callbacks have. One whose quantity is missing only warns, as in Keras."""
    if callback is None or callback.monitor not in scalars:
        return {}
    callback.set_model(model)
    if callback.monitor_op is None:
        callback._set_monitor_op()
    return {
        "monitor": scalars[callback.monitor],
        "mode": "min" if callback.monitor_op is keras.ops.less else "max",
        "min_delta": abs(callback.min_delta),
        "patience": callback.patience,
    }


def _require_observer(callback: Any) -> None:
    require(not isinstance(callback, callbacks.BackupAndRestore), "pass dir= to fit instead")
    sets_rate = isinstance(callback, (callbacks.LearningRateScheduler, callbacks.ReduceLROnPlateau))
    require(not sets_rate, "only one built-in callback may set the learning rate")
    base = callbacks.Callback  # a class whose hooks do nothing for batches
    if isinstance(callback, callbacks.ModelCheckpoint):
        require(callback.save_freq == "epoch", 'save_freq must be "epoch"')
        base = callbacks.ModelCheckpoint
    elif isinstance(callback, callbacks.TensorBoard):
        require(callback.update_freq == "epoch", 'update_freq must be "epoch"')
        require(not callback._should_trace and not callback.write_steps_per_second, "it cannot time batches")
        base = callbacks.TensorBoard
    hooks = [hook for hook in _BATCH_HOOKS if overrides(callback, base, hook) and not _is_keras_tuners(callback, hook)]
    require(not hooks, f"Python is not called for batches, but it has {', '.join(hooks)}")


def _is_keras_tuners(callback: Any, hook: str) -> bool:
    """Report whether a hook only forwards to the empty one of Keras Tuner."""
    methods = getattr(callback, hook), getattr(getattr(callback, "tuner", None), hook, None)
    return all(getattr(method, "__module__", "").startswith("keras_tuner.") for method in methods)
