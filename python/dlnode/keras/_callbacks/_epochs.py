"""Shows the epochs of a run to the callbacks, and gives the model the states that they need.

The callbacks that have become fields of the job are called too, so that they print and record what they do in Keras.
The epochs that an earlier process has trained are replayed from the history in a checkpoint.
"""

import contextlib
import math
from collections.abc import Callable
from pathlib import Path
from typing import Any

import keras
import numpy as np

from dlnode._json import Json
from dlnode._run import _checkpoints
from dlnode._run._history import History
from dlnode.keras import _optimizer, _private
from dlnode.keras._callbacks import _changes, _logs, _validation
from dlnode.keras._callbacks._batch_logs import BatchLogs
from dlnode.keras._callbacks._fed_changes import FedChanges
from dlnode.keras._callbacks._hooks import Hooks
from dlnode.keras._callbacks._progress import Progress
from dlnode.keras._callbacks._roles import minimizes
from dlnode.keras._callbacks._sources import Sources
from dlnode.keras._converted import Converted

_IMPURE_SCHEDULER = "the function of LearningRateScheduler has given another rate than it did before training"


class EpochCallbacks:
    """Epochs count from 1, as in the job. `show_batches` shows the queued batches of the running epoch."""

    def __init__(
        self,
        t: Converted,
        history: History,
        hooks: Hooks,
        progress: Progress,
        batches: BatchLogs,
        sources: Sources | None,
        show_batches: Callable[[], None],
    ) -> None:
        self.weights, self.sources, run = batches.weights, sources, batches.weights.run
        self.t, self.run, self.hooks, self.progress = t, run, hooks, progress
        self.history, self.batches, self.show_batches = history, batches, show_batches
        self.model, self.callbacks, self.numbers = t.model, t.callbacks, t.epochs.numbers
        self.rates = t.epoch_rates(run.optimizer_step) if t.callbacks.scheduler else []
        self.ended = 0  # the number of epochs whose end the callbacks have seen
        self.logs: dict[str, Any] = {}  # of the last of those
        self.original_logs: dict[str, Any] = {}  # the same, before callbacks have changed them
        self.amendments = _logs.Amendments(run.path)
        self.fed_changes = FedChanges(t.request, run.path, hooks.fed_changes)
        self.changes: set[str] = set()  # by callbacks, that this run cannot follow
        self.is_altered = False  # whether an observer has replaced the final weights
        self.is_resuming = False  # whether the callbacks have yet to reach the epoch in which the run is

    @property
    def begun(self) -> int:
        """The number of epochs whose beginning the callbacks have seen."""
        return self.hooks.begun - self.numbers.start + 1

    def resume(self, epoch: int) -> None:
        """Bring the callbacks to the start of the epoch in which a resumed run is, once a checkpoint shows the way."""
        if any(self.run.path.glob("checkpoints/epoch-states/epoch-*")):
            return
        start: dict[str, Any] = {"history": [], "next": "update"}
        checkpoint, meta = next(_checkpoints.newest_first(self.run.path), (None, start))
        history = self.history.of(meta)
        is_ending = meta["next"] == "evaluate" or meta.get("feed", {}).get("pauses") and not meta["epoch_samples"]
        history = history[:-1] if is_ending else history
        if len(history) != epoch - 1:
            return
        self.is_resuming = False
        self._catch_up(history)
        if checkpoint and self.callbacks.needs_weights:
            with contextlib.suppress(FileNotFoundError):  # it was just pruned, so the next epoch brings the weights
                self.weights.recover_best(checkpoint, self.ended)
                self.weights.load(checkpoint)
        self._begin_again(epoch)

    def resume_stopped(self, state: Path, epoch: int) -> None:
        """Bring the callbacks into the epoch in which one had stopped an earlier process, at a given state."""
        self._catch_up(self.history.of(_checkpoints.meta(state))[: epoch - 1])
        self.weights.recover_best(state, self.ended)
        self.begin(epoch, is_observed=True)
        self.hooks.accept_changes()
        self.hooks.is_stopped = True

    def _begin_again(self, epoch: int) -> None:
        """Begin an epoch of a resumed run. An earlier process has made the changes of this hook."""
        self.begin(epoch, is_observed=True)
        self.hooks.accept_changes()
        self.fed_changes.require_repeated(epoch)

    def end_without_state(self, report: Json) -> None:
        """Handle the end of an epoch whose weights no callback needs."""
        epoch = report["epoch"]
        if epoch > self.ended + 1:  # the run was resumed; if its checkpoint lacks these epochs, the result has them
            _, meta = next(_checkpoints.newest_first(self.run.path), (None, {"history": []}))
            earlier = map(self._as_report, self.history.of(meta)[: epoch - 1])
            self._catch_up([entry for entry in earlier if len(entry["values"]) >= len(report["values"])])
        if epoch == self.ended + 1:
            self._end(report, is_observed=True)
        else:
            self.progress.record(epoch, report["step"])
            self.progress.end(epoch, self._logs(report))

    def end_with_state(self, state: Path) -> None:
        """Show the callbacks the state at the end of an epoch, and collect their changes."""
        history = self.history.of(_checkpoints.meta(state))
        if len(history) <= self.ended:
            return
        first = len(history) - 1  # of the epochs that end in this round of local steps
        while first > self.ended and history[first - 1].get("within_round"):
            first -= 1
        self._catch_up(history[:first])
        self.weights.recover_best(state, self.ended)
        if first + 1 > self.begun:
            self._begin_again(first + 1)
        self.is_resuming = False
        self.show_batches()
        self.hooks.watch.has_run_hooks |= bool(self.callbacks.for_batches)
        self.batches.require_unchanged()
        self.batches.require_same_data()
        self.weights.load(state)
        for epoch in history[first:]:
            self.hooks.hashes[self.numbers[epoch["epoch"] - 1]] = _checkpoints.model_sha256(state)
            self._end(self._as_report(epoch), is_observed=True)
            self.weights.keep_if_best(state, epoch["epoch"])
        self._collect_changes()

    def end_early(self, state: Path, report: Json) -> None:
        """End the epoch in which a callback has stopped training. The model has the state of that step."""
        self.hooks.hashes[self.numbers[report["epoch"] - 1]] = _checkpoints.model_sha256(state)
        self.batches.queue.clear()
        self._end(self._as_report(report), is_observed=True, is_cut=True)
        self.weights.keep_if_best(state, report["epoch"])
        self._collect_changes()

    def _collect_changes(self) -> None:
        changes = self.hooks.take_changes()
        if _changes.WEIGHTS in changes:
            self.hooks.hashes[self.numbers[self.ended - 1]] = None
        if self.hooks.is_stopped or self.begun == self.ended:  # no epoch follows
            self.is_altered = bool(changes & {_changes.WEIGHTS, _changes.OPTIMIZER, _changes.VARIABLES})
        elif changes != {_changes.RATE} or not self.t.epochs.is_fed or self.callbacks.plateau:
            self.changes = changes  # otherwise the feed has the new rate

    def repeat_last(self, result: Json) -> None:
        """Show the last epoch of a finished run to the observers again, so that they repeat their changes."""
        self.hooks.admit_observers()
        self.hooks.accept_changes()
        self.end_with_state(self.run.path / result["checkpoint"])

    def _as_report(self, entry: Json) -> Json:
        """Return an epoch of a history in the form of a report."""
        names = self.t.job_scalars + [f"val_{name}" for name in self.t.job_scalars]
        values = entry["train"] + entry.get("validation", [])
        return entry | {"values": [{"name": name, "value": value} for name, value in zip(names, values)]}

    def _catch_up(self, history: list[Json]) -> None:
        """Show the epochs of an earlier process, whose weights are gone, to the callbacks that read only logs."""
        for epoch in history[self.ended :]:
            self._end(self._as_report(epoch), is_observed=False)
            for callback in self.callbacks.observers:
                self._recall_best(callback)

    def _recall_best(self, saver: Any) -> None:
        """Tell a callback that saves the best model of an earlier process's epoch, so that no worse one replaces it."""
        if isinstance(saver, keras.callbacks.ModelCheckpoint) and saver.monitor in self.logs:
            if Path(_private.checkpoint_path(saver, self.numbers[self.ended - 1], self.logs)).exists():
                known = [value for value in (saver.best, self.logs[saver.monitor]) if value is not None]
                saver.best = min(known) if minimizes(saver) else max(known)
        elif _is_tuners_saver(saver) and saver.objective.has_value(self.logs) and Path(saver.filepath).exists():
            value = saver.objective.get_value(self.logs)
            if saver.objective.better_than(value, saver.best_value):
                saver.best_value = value

    def _logs(self, report: Json) -> dict[str, Any]:
        return self.training_logs(report) | {f"val_{key}": log for key, log in self._validation_logs(report).items()}

    def training_logs(self, report: Json) -> dict[str, Any]:
        return self.t.logs({value["name"]: float(value["value"]) for value in report["values"] or ()})

    def _validation_logs(self, report: Json) -> dict[str, Any]:
        """Return the logs of an epoch's validation, without their prefix."""
        if not self.t.epochs.validates(self.numbers[report["epoch"] - 1]):
            return {}
        named = ((value["name"], float(value["value"])) for value in report["values"] or ())
        return self.t.logs({name[4:]: value for name, value in named if name.startswith("val_")}, is_validation=True)

    def begin(self, epoch: int, is_observed: bool) -> None:
        if epoch > self.begun and self.callbacks.sets_rate and epoch - 1 in self.progress.ends:
            step = self.run.optimizer_step + self.progress.ends[epoch - 1]
            _optimizer.set_iterations(self.model.optimizer, step)  # a scheduler may read it
        if epoch > self.begun and self.sources:
            self.sources.begin_epoch()
        self.hooks.begin_epoch(self.numbers[epoch - 1], is_observed)

    def _end(self, report: Json, is_observed: bool, is_cut: bool = False) -> None:
        """An epoch `is_cut` if a callback has stopped it before its last batch."""
        epoch, listeners, optimizer = report["epoch"], self.hooks.listening(is_observed), self.model.optimizer
        self.begin(epoch, is_observed)
        self.progress.record(epoch, report["step"])
        if self.callbacks.plateau:
            optimizer.learning_rate = report["learning_rate"]
        elif self.callbacks.scheduler and not self.hooks.has_set_rate:
            planned = self.rates[epoch - 1]
            if not math.isclose(_optimizer.current_rate(optimizer), planned, rel_tol=1e-5, abs_tol=1e-37):
                raise RuntimeError(_IMPURE_SCHEDULER)
        if is_observed and self.batches.queue:
            with self.hooks.noting_scalars(), self.guarding():  # a change for the last batch is one between epochs
                self.batches.show_last(epoch)
        if self.sources:
            self.sources.feeder.end_training(epoch)
        self.logs, validated = self._logs(report), self._validation_logs(report)
        given = dict(self.logs)
        if validated or is_cut and self.t.request.validation and self.t.epochs.validates(self.numbers[epoch - 1]):
            self._validate(listeners, epoch, validated, is_observed)
        else:
            self.t.show_in_metrics(self.logs)
        self.model.stop_training = self.hooks.is_stopped
        self.hooks.record_epoch(report, self.logs)
        with self.fed_changes.noting(epoch, is_observed):
            self._call_epoch_end(listeners, epoch, given, is_observed)
            self.ended = epoch
            if is_observed:
                self.progress.end(epoch, self.logs)
            if is_observed and epoch < len(self.numbers) and not self.model.stop_training:
                self.begin(epoch + 1, is_observed)
                self.progress.begin(epoch + 1)

    def _validate(self, listeners: list[Any], epoch: int, logs: Json, is_observed: bool) -> None:
        """Call the hooks of a validation. Keras repeats it if the nodes' `logs` are not those of the present model."""
        self.model.stop_evaluating = False
        with self.guarding():
            self.hooks.call(listeners, "on_test_begin", {})
        with self.hooks.noting_scalars(), self.hooks.noting_stop():
            if not logs or is_observed and self._has_changed_validation():
                self.batches.take_validation(epoch)
                with self.hooks.lending():
                    logs = _validation.validate(self.t.request)
            else:
                logs = self.batches.show_validation(epoch) or logs
                self.t.show_in_metrics(logs)  # as in Keras, validation resets the metrics
                if is_observed and self.callbacks.reads_validation_batches:
                    self.batches.require_unchanged()
        self.logs |= {f"val_{key}": log for key, log in logs.items()}
        self.hooks.call(listeners, "on_test_end", logs)

    def guarding(self) -> contextlib.AbstractContextManager[None]:
        """Return a block for the hooks within an epoch, which notices their changes of data that was read ahead."""
        return self.sources.guarding() if self.sources else contextlib.nullcontext()

    def _has_changed_validation(self) -> bool:
        if not self.callbacks.may_change_validation:
            return False
        if self.sources and self.sources.needs_new_validation():
            return True
        watch = self.hooks.watch
        return bool(self.model.stop_evaluating or watch.model_changes() or "validation_data" in watch.data_changes())

    def _call_epoch_end(self, listeners: list[Any], epoch: int, given: Json, is_observed: bool) -> None:
        """Pass the logs from one callback to the next. Each may change them. The nodes have reported `given`."""
        stopping, stops_in_python = self.callbacks.stopping, self.callbacks.stops_in_python
        self.original_logs, at_stopping = dict(self.logs), {}
        if not is_observed:
            self.logs |= self.amendments.of(epoch, is_for_stopping=False)
        for callback in listeners:
            logs = self.logs
            if callback is stopping and not is_observed:
                logs = logs | given | self.amendments.of(epoch, is_for_stopping=True)
            if callback is stopping:
                at_stopping = dict(logs)
            if callback is self.callbacks.plateau and is_observed and _differs(callback.monitor, given, logs):
                self.hooks.set_scalars.add(_changes.RATE)  # so that it decides in Python, in the next run
            self.hooks.call([callback], "on_epoch_end", self.numbers[epoch - 1], logs)
            if callback is stopping and stops_in_python and is_observed:
                self.hooks.is_stopped |= self.model.stop_training
        if is_observed and self.callbacks.observers:
            rate = _optimizer.current_rate(self.model.optimizer) if self.hooks.has_set_rate else None
            self.amendments.add(epoch, given, at_stopping, self.logs, rate)
        elif not is_observed and (rate := self.amendments.rate_after(epoch)) is not None:
            self.model.optimizer.learning_rate = rate

    def finish(self, result: Json) -> None:
        """Give the model the result of the run, and end the training for the callbacks."""
        checkpoint, hooks = self.run.path / result["checkpoint"], self.hooks
        self._catch_up(self.history.of(_checkpoints.meta(checkpoint)) + result.get("cut", []))
        self.weights.recover_best(checkpoint, self.ended)
        self.weights.say_if_best_is_lost()
        if not self.is_altered:
            self.weights.load(checkpoint)
        self.is_altered |= self.weights.apply_averages()
        sha256 = None if self.is_altered else result["model_sha256"]
        stopping = self.callbacks.stopping
        for callback in hooks.listeners or ():
            hooks.call([callback], "on_train_end", self.original_logs)
            if callback is stopping and stopping.best_weights is not None:  # it has just restored these
                is_restored_by_job = not (result["stopped"] or self.callbacks.stops_in_python or self.is_altered)
                sha256 = sha256 if is_restored_by_job else hooks.hashes.get(stopping.best_epoch)
                hooks.watch.remember_model()
        is_altered = not self.is_altered and hooks.watch.values and _changes.WEIGHTS in hooks.watch.model_changes()
        self.callbacks.history.model_sha256 = self.weights.settle_final(result, None if is_altered else sha256)


def _is_tuners_saver(callback: Any) -> bool:
    return type(callback).__name__ == "SaveBestEpoch" and type(callback).__module__.startswith("keras_tuner.")


def _differs(key: str, given: Json, logs: Json) -> bool:
    return key in given and not np.array_equal(logs.get(key, np.inf), given[key], equal_nan=True)
