"""Sorts callbacks. Keras' own that decide become fields of the job, where they can, and all others stay in Python."""

import copy
import math
from typing import Any

import keras
from keras import callbacks

from dlnode._json import Json
from dlnode._refusals import Refusals, require
from dlnode.keras import _private
from dlnode.keras._objects import describe, overrides, replaced_methods

_TRAINING_HOOKS = [f"on_{phase}batch_{edge}" for phase in ("", "train_") for edge in ("begin", "end")]
_VALIDATION_HOOKS = ["on_test_batch_begin", "on_test_batch_end"]

_DECIDING = (callbacks.EarlyStopping, callbacks.LearningRateScheduler, callbacks.ReduceLROnPlateau)
_SETTING_RATE = (callbacks.LearningRateScheduler, callbacks.ReduceLROnPlateau)
_READING_MODEL = (callbacks.ModelCheckpoint, callbacks.TensorBoard)
_SAVING = (callbacks.ModelCheckpoint, callbacks.BackupAndRestore)
_READING_LOGS = (callbacks.CSVLogger, callbacks.History, callbacks.RemoteMonitor)
_REPLACED = (callbacks.ProgbarLogger, callbacks.TerminateOnNaN)  # a run shows its progress, and stops at a NaN


class Callbacks:
    """The callbacks of a fit.

    The job can stop early or set the learning rate only if it knows all that the callback knows. Otherwise Python does.
    """

    def __init__(self, given: Any, refusals: Refusals) -> None:
        listed = keras.tree.flatten(getattr(given, "callbacks", given) or [])
        self.all = [callback for callback in listed if type(callback) not in _REPLACED]
        if not self._first(callbacks.History):
            self.all.append(callbacks.History())
        self.history = self._first(callbacks.History)
        self.stopping, self.scheduler, self.plateau = map(self._first, _DECIDING)
        deciding = self.stopping, self.scheduler, self.plateau
        # These are called with the weights of each epoch.
        self.observers = [c for c in self.all if c not in deciding and not _is_plain(c, *_READING_LOGS)]
        self.stops_in_python = False
        for callback in self.observers:
            with refusals.about(f"the callback {describe(callback)}"):
                _require_observer(callback)
        self.for_batches: list[Any] = []
        self.find_batch_hooks()
        self.reads_validation_batches = any(_batch_hooks(c, _VALIDATION_HOOKS) for c in self.observers)
        self.has_custom_code = not all(_is_plain(c, *_DECIDING, *_READING_MODEL) for c in self.observers)
        setting_rate = [callback for callback in self.all if isinstance(callback, _SETTING_RATE)]
        self.sets_rate = bool(setting_rate)
        if len(setting_rate) > 1:
            self.leave_to_python(self.scheduler, self.plateau)

    def find_batch_hooks(self) -> None:
        """Update `for_batches`. A callback may give itself such a hook when an epoch begins, as that of tqdm does."""
        self.for_batches[:] = [c for c in self.observers if _batch_hooks(c, _TRAINING_HOOKS + _VALIDATION_HOOKS)]

    def named_hooks(self, names: list[str]) -> list[Any]:
        """Return those hooks of the observers that have one of some names, and do something."""
        return [getattr(callback, name) for callback in self.observers for name in _batch_hooks(callback, names)]

    @property
    def train_batch_hooks(self) -> list[Any]:
        return self.named_hooks(_TRAINING_HOOKS)

    @property
    def test_batch_hooks(self) -> list[Any]:
        return self.named_hooks(_VALIDATION_HOOKS)

    @property
    def needs_batch_logs(self) -> bool:
        """Whether a callback has a hook for batches, or could get one."""
        return bool(self.for_batches) or self.has_custom_code

    @property
    def may_change_validation(self) -> bool:
        """Whether a hook could change something between the last step of an epoch and its validation."""
        has_hook = any(overrides(c, callbacks.Callback, "on_test_begin") for c in self.observers)
        return self.has_custom_code and (has_hook or bool(self.for_batches))

    def restored_epoch(self, model: Any) -> int | None:
        """Return the epoch with which BackupAndRestore lets the fit continue, once training has begun."""
        is_restoring = any(isinstance(callback, callbacks.BackupAndRestore) for callback in self.all)
        return _private.restored_epoch(model) if is_restoring else None

    def leave_to_python(self, *setting_rate: Any) -> None:
        """Make observers of the scheduler or of the plateau, so that their rates count as changes of callbacks."""
        self.observers = [c for c in self.all if c in self.observers or c in setting_rate]
        self.scheduler = None if self.scheduler in setting_rate else self.scheduler
        self.plateau = None if self.plateau in setting_rate else self.plateau

    def needs_only_logs(self, callback: Any) -> bool:
        """Report whether a callback can be shown an epoch of an earlier process, whose weights are gone."""
        is_reading_logs = callback not in self.observers and not getattr(callback, "append", False)
        return is_reading_logs or _is_plain(callback, *_SETTING_RATE)

    @property
    def may_change(self) -> bool:
        """Whether a callback in Python could change the model or the data."""
        return self.has_custom_code or any(isinstance(callback, _SETTING_RATE) for callback in self.observers)

    def _first(self, kind: type) -> Any:
        return next((callback for callback in self.all if _is_plain(callback, kind)), None)

    @property
    def needs_weights(self) -> bool:
        """Whether Python must get the state of each epoch."""
        return bool(self.observers) or self.stops_in_python

    def fields(self, model: Any, scalars: dict[str, str], initial_epoch: int) -> Json:
        """Return the job's fields, also if Python stops. `scalars` has the job's name for each key of the logs."""
        if plateau := self.plateau:
            is_logged = plateau.monitor == "learning_rate" or self._follows_custom_code(plateau)
            if is_logged and plateau.monitor not in scalars:
                self.leave_to_python(plateau)
        if stopping := self.stopping:
            is_unknown = stopping.monitor not in scalars or self.keeps_best(stopping)
            self.stops_in_python |= is_unknown or self._follows_custom_code(stopping) or self.may_change_validation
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

    def _follows_custom_code(self, callback: Any) -> bool:
        """Report whether the user's code gets the logs before a callback, and so can change them."""
        hooks = (earlier.on_epoch_end for earlier in self.all[: self.all.index(callback)])
        return not all(map(_private.is_built_in, hooks))

    @staticmethod
    def keeps_best(callback: Any) -> bool:
        """Report whether a reused callback begins with the best value of an earlier fit, as in some releases."""
        begun = copy.copy(callback)
        begun.on_train_begin()
        return begun.best is not None and math.isfinite(begun.best)


def _is_plain(callback: Any, *kinds: type) -> bool:
    return type(callback) in kinds and not replaced_methods(callback)


def minimizes(callback: Any) -> bool:
    """Report whether a monitoring callback, which has a model, takes lower values for better ones."""
    return bool(_private.comparison(callback)(-math.inf, 0.0))


def _monitoring(callback: Any, model: Any, scalars: dict[str, str]) -> Json:
    """Return the fields that both monitoring callbacks have. One whose quantity is missing only warns, as in Keras."""
    if callback is None or callback.monitor not in scalars:
        return {}
    callback.set_model(model)
    return {
        "monitor": scalars[callback.monitor],
        "mode": "min" if minimizes(callback) else "max",
        "min_delta": abs(callback.min_delta),
        "patience": callback.patience,
    }


def _require_observer(callback: Any) -> None:
    if isinstance(callback, callbacks.TensorBoard):
        times_batches = _private.profiles_batches(callback) or callback.write_steps_per_second
        require(not times_batches, "it cannot time batches")


def _batch_hooks(callback: Any, hooks: list[str]) -> list[str]:
    """Return those of some hooks with which a callback does something."""
    base = callbacks.Callback  # a class whose hooks do nothing for batches
    if saver := next((kind for kind in _SAVING if isinstance(callback, kind)), None):
        base = saver if callback.save_freq == "epoch" else base
    elif isinstance(callback, callbacks.TensorBoard):
        base = callbacks.TensorBoard if callback.update_freq == "epoch" or hooks == _VALIDATION_HOOKS else base
    return [hook for hook in hooks if overrides(callback, base, hook) and not _is_keras_tuners(callback, hook)]


def _is_keras_tuners(callback: Any, hook: str) -> bool:
    """Report whether a hook only forwards to the empty one of Keras Tuner."""
    methods = getattr(callback, hook), getattr(getattr(callback, "tuner", None), hook, None)
    return all(getattr(method, "__module__", "").startswith("keras_tuner.") for method in methods)
