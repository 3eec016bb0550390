"""Follows a run: feeds it, calls the callbacks for each epoch, and puts the result into the model.

The callbacks that have become fields of the job are called too, so that they print and record what they do in Keras.
"""

from __future__ import annotations

import collections
import contextlib
import math
import shutil
from pathlib import Path
from typing import Any

import keras
import numpy as np

from dlnode._data import _blocks
from dlnode._json import Json
from dlnode._refusals import warn
from dlnode._run import _checkpoints
from dlnode._run._process import Placement, ProgramError, Training
from dlnode._run._workspace import Run
from dlnode.keras import _optimizer, _private
from dlnode.keras._callbacks import _changes, _logs
from dlnode.keras._callbacks._batch_logs import BatchLogs
from dlnode.keras._callbacks._hooks import Hooks
from dlnode.keras._callbacks._progress import Progress
from dlnode.keras._callbacks._roles import minimizes
from dlnode.keras._callbacks._weights import Weights
from dlnode.keras._converted import Converted
from dlnode.keras._data._feeder import STOP_STEPS, Feeder
from dlnode.keras._data._pace import Pace
from dlnode.keras._objects import describe

_IMPURE_SCHEDULER = "the function of LearningRateScheduler has given another rate than it did before training"
_UNREPEATED = (
    "the callbacks do not see epochs 1 to {} again. If they change the data, "
    "they must derive it from the number of the epoch in on_epoch_begin"
)


class Follower:
    """Epochs count from 1, as in the job."""

    def __init__(self, t: Converted, run: Run, placement: Placement, hooks: Hooks) -> None:
        self.t, self.run, self.placement, self.hooks = t, run, placement, hooks
        self.model, self.callbacks, self.numbers = t.model, t.callbacks, t.epochs.numbers
        self.progress = Progress(t.epochs, hooks.verbose)
        self.weights = Weights(t, run, hooks, self.progress.say)
        self.batches = BatchLogs(t, hooks, self.progress.say)
        self.feeder = Feeder(t, run) if any(data.is_fed for data in t.request.data) else None
        self.rates = t.epoch_rates(run.optimizer_step) if t.callbacks.scheduler else []
        self.ended = 0  # the number of epochs whose end the callbacks have seen
        self.logs: dict[str, Any] = {}  # of the last of those
        self.original_logs: dict[str, Any] = {}  # the same, before callbacks have changed them
        self.amendments = _logs.Amendments(run.path)
        self.states: collections.deque[Path] = collections.deque()  # of epochs that wait for the logs of their batches
        self.reported = 0, 0  # the latest epoch and state version up to which the nodes have sent those logs
        self.changes: set[str] = set()  # by callbacks, that this run cannot follow
        self.is_altered = False  # whether an observer has replaced the final weights
        self.is_resuming = False  # whether the callbacks have yet to reach the epoch in which the run is
        self.has_warned = False  # of changed logs
        self.pace = Pace(self.feeder, placement.is_remote) if self.feeder else None

    @property
    def begun(self) -> int:
        """The number of epochs whose beginning the callbacks have seen."""
        return self.hooks.begun - self.numbers.start + 1

    def train(self, is_new: bool) -> set[str]:
        """Train the run unless it is finished. Return the changes with which another run has to continue the fit."""
        is_taken = bool(self.run.result)
        steps = self.t.epochs.steps or (None if self.t.epochs.is_fed else self.t.epochs.batches)
        self.hooks.begin_training(self.numbers.stop, steps, is_observed=not is_taken)
        if not is_taken:
            self.hooks.admit_observers()
        result = self.run.result or self._supervise(is_new)
        with self.run.completing(result):
            if is_taken and self.feeder:
                self.feeder.skip(len(_checkpoints.meta(self.run.path / result["checkpoint"])["history"] or ()))
            if not result.get("changes"):
                self._finish(result)
            elif is_taken:
                self._repeat_last_epoch(result)
        _blocks.remove(self.run.path)
        return set(result.get("changes", ()))

    # The program

    def _supervise(self, is_new: bool) -> Json:
        """Run the program. Whatever ends this early, such as Ctrl-C, the nodes save their state first."""
        step = _optimizer.iterations(self.model.optimizer)
        self.is_resuming = not is_new
        if is_new:
            self._begin(1, is_observed=True)
            self.progress.begin(1)
        self.hooks.accept_changes()  # the run has begun with them, now or in an earlier process
        with contextlib.ExitStack() as stack:
            if self.feeder:
                self.feeder.open()
                stack.callback(self.feeder.close)
                self._limit_steps(self.feeder.saved_steps)
            training = stack.enter_context(contextlib.closing(Training(self.run.path, self.placement)))
            try:
                return self._follow(training)
            except BaseException as error:
                if not self.callbacks.needs_weights:  # the model still has the weights of that step
                    _optimizer.set_iterations(self.model.optimizer, step)
                self._abort(training, error)
                raise
            finally:
                self.progress.end_line()

    def _abort(self, training: Training, error: BaseException) -> None:
        if isinstance(error, ProgramError):
            error.args = (self.t.in_keras_terms(str(error)),)
            if not self.run.is_remote:  # a batch may be the cause, and no node has a later state than the checkpoints
                _blocks.remove(self.run.path)
            return
        self.progress.say("stopping, and saving the state")
        try:
            self._load_saved(self._stop(training))
        except ProgramError as failure:  # the caller gets the first error
            self.progress.say(str(failure))

    def _follow(self, training: Training) -> Json:
        """Return the checkpoint that the model gets, and its hash."""
        result: Json = {}
        for kind, report in training.reports(self._feed if self.feeder else None):
            if kind == "result":
                result, self.reported = report, (len(self.numbers), 0)
            else:
                self._report(kind, report)
            while self.states and self._has_batch_logs(self.states[0]):
                if ending := self._epoch_state(self.states.popleft(), training):
                    return ending
            self._show_batches()
            if kind == "progress" and self._has_run_dry(report):
                return self._end_without_data(training)
        if not result.get("finished"):
            self._load_saved(result)
            raise ProgramError("the run was stopped before its end")
        checkpoint = str(_checkpoints.within_run(result["checkpoint"]))
        return {"checkpoint": checkpoint, "model_sha256": result["model_sha256"], "stopped": False}

    def _report(self, kind: str, report: Json) -> None:
        if kind == "event":
            self._event(report)
        elif kind == "progress":
            self._progress(report)
        elif kind == "batches":
            self.batches.add(report["logs"])
        elif kind == "epoch" and self.callbacks.needs_weights:
            self.reported = report["epoch"], self.reported[1]
        elif kind == "epoch":
            self._epoch(report)
        elif kind == "epoch_state":
            self.states.append(self.run.path / _checkpoints.within_run(report["dir"]))

    def _stop(self, training: Training) -> Json:
        training.stop()
        result: Json = {}
        for kind, report in training.reports():
            if kind == "event":
                self._event(report)
            elif kind == "result":
                result = report
        return result

    def _event(self, event: Json) -> None:
        is_news = self.placement.is_remote or event["kind"] in ("joined", "left", "resume", "standby", "waiting")
        if event["level"] == "warn" or self.hooks.verbose and is_news:
            self.progress.say(self.t.in_keras_terms(event["text"]))

    def _progress(self, report: Json) -> None:
        self.reported = self.reported[0], max(self.reported[1], report["transition"])
        if self.is_resuming and report["world"] and (self.feeder or self.callbacks.for_batches):
            self._resume_epoch(report["epoch"])
        if not self.callbacks.needs_weights or report["epoch"] == self.begun:
            self.progress.update(report["epoch"], report["step"], self._training_logs(report))
        if not (feeder := self.feeder):
            return
        if not self.callbacks.needs_weights:  # the job has decided to continue
            feeder.open_epoch = max(feeder.open_epoch, report["epoch"])
        if report.get("waiting") and not self.batches.queue:  # the logs of the last steps may have been lost
            self._limit_steps(report["step"])
        if self.pace and (text := self.pace.advice(report)):
            self.progress.say(text)

    # The feed and the batches

    def _feed(self) -> bool:
        """Write the next batch, if there is one. It reads no epoch that a callback could still change or prevent."""
        assert self.feeder
        is_open_ended = not (self.callbacks.may_change or self.callbacks.stopping)
        self.feeder.open_epoch = len(self.numbers) if is_open_ended else max(self.feeder.open_epoch, self.begun)
        return self.feeder.advance()

    def _limit_steps(self, shown: int) -> None:
        """Keep the feed so close to the batches that callbacks have seen that their stop has a defined step."""
        if self.feeder and self.callbacks.for_batches and self.callbacks.has_custom_code:
            self.feeder.last_step = max(self.feeder.last_step or 0, shown + STOP_STEPS)

    def _has_run_dry(self, report: Json) -> bool:
        """Report whether the data has ended or failed, and the nodes have trained on all batches before that."""
        feeder = self.feeder
        if not feeder or not (feeder.error or feeder.is_exhausted):
            return False
        return bool(report["step"] >= feeder.written.steps and self.ended >= feeder.written.epoch - 1)

    def _end_without_data(self, training: Training) -> Json:
        assert self.feeder
        if self.feeder.error:
            raise self.feeder.error
        if not self.ended:
            raise ValueError(f"x has no batches left in epoch {self.numbers.start + 1}")
        warn(f"x has no batches left after epoch {self.numbers[self.ended - 1] + 1}, so training ends there")
        checkpoint = _checkpoints.within_run(self._stop(training)["checkpoint"])
        sha256 = _checkpoints.model_sha256(self.run.path / checkpoint)
        return {"checkpoint": str(checkpoint), "model_sha256": sha256, "stopped": True}

    def _show_batches(self, is_loaded: bool = False) -> None:
        epoch = self.begun
        if epoch == self.ended or not self.batches.queue:
            return
        before, was_stopped = self.progress.ends.get(epoch - 1, 0), self.hooks.is_stopped
        self.batches.show_training(epoch, self.run.optimizer_step + before, is_loaded)
        if self.hooks.is_stopped and not was_stopped and self.batches.stop_batch is not None:
            self._announce_stop(before, self.batches.stop_batch)
        if self.batches.shown and self.batches.shown[0] == epoch:
            self._limit_steps(before + self.batches.shown[1] + 1)

    def _announce_stop(self, before: int, batch: int) -> None:
        """Decide the last step, after a callback has stopped at a batch. `before` is the epoch's first step."""
        when = "with this epoch"
        if self.feeder and self.t.epochs.is_fed:
            self.feeder.stop_step = before + batch + 1 + STOP_STEPS
            when = f"{STOP_STEPS} batches later, or with this epoch if that is earlier"
        self.progress.say(f"a callback has stopped training after batch {batch + 1}; it ends {when}")

    def _has_batch_logs(self, state: Path) -> bool:
        """Report whether the logs of all batches before the state of an epoch have arrived, or never will."""
        if not self.callbacks.for_batches or not state.exists():
            return True
        manifest = _checkpoints.manifest(state)
        return bool(self.reported[0] >= manifest["epoch"] or self.reported[1] >= manifest["transition"])

    # Epochs

    def _resume_epoch(self, epoch: int) -> None:
        """Bring the callbacks to the start of the epoch in which a resumed run is, once a checkpoint shows the way."""
        if self.states or any(self.run.path.glob("checkpoints/epoch-states/epoch-*")):
            return
        start: dict[str, Any] = {"history": [], "next": "update"}
        checkpoint, meta = next(_checkpoints.newest_first(self.run.path), (None, start))
        history = self._epochs_of(meta)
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
        self._begin(epoch, is_observed=True)
        self.hooks.accept_changes()  # an earlier process has made the same ones
        if history and self.feeder and self.callbacks.has_custom_code:
            warn(_UNREPEATED.format(self.numbers[epoch - 1]))

    def _epoch(self, report: Json) -> None:
        """Handle the end of an epoch whose weights no callback needs."""
        epoch = report["epoch"]
        if epoch > self.ended + 1:  # the run was resumed; if its checkpoint lacks these epochs, the result has them
            _, meta = next(_checkpoints.newest_first(self.run.path), (None, {"history": []}))
            self._catch_up([e for e in self._epochs_of(meta)[: epoch - 1] if len(e["values"]) >= len(report["values"])])
        if epoch == self.ended + 1:
            self._end(report, is_observed=True)
        else:
            self.progress.record(epoch, report["step"])
            self.progress.end(epoch, self._logs(report))

    def _epoch_state(self, state: Path, training: Training) -> Json | None:
        """Show an epoch to all callbacks, and let training continue. Return the run's result if they end it."""
        if not state.exists():  # it was reported twice
            return None
        self._observe(state)
        is_ending = self.hooks.is_stopped or self.changes
        if is_ending:  # until then, the state stays where a resumed fit would show it again
            self._stop(training)
        read = self.run.path / "last-epoch"
        if read.exists():
            shutil.rmtree(read)
        state.rename(read)
        self.weights.forget_earlier_best()
        if not is_ending:
            shutil.rmtree(read)
            return None
        sha256 = _checkpoints.model_sha256(read)
        return {"checkpoint": read.name, "model_sha256": sha256, "stopped": True, "changes": sorted(self.changes)}

    def _observe(self, state: Path) -> None:
        """Show the callbacks the state at the end of an epoch, and collect their changes."""
        history = self._epochs_of(_checkpoints.meta(state))
        if len(history) <= self.ended:
            return
        first = len(history) - 1  # of the epochs that end in this round of local steps
        while first > self.ended and history[first - 1].get("within_round"):
            first -= 1
        self._catch_up(history[:first])
        self.weights.recover_best(state, self.ended)
        if first + 1 > self.begun:  # the run was resumed, and an earlier process has made the changes of this hook
            self._begin(first + 1, is_observed=True)
            self.hooks.accept_changes()
        self.is_resuming = False
        self._show_batches()
        self.batches.require_unchanged()
        self.weights.load(state)
        for epoch in history[first:]:
            self.hooks.hashes[self.numbers[epoch["epoch"] - 1]] = _checkpoints.model_sha256(state)
            self._end(epoch, is_observed=True)
            self.weights.keep_if_best(state, epoch["epoch"])
        self._collect_changes()

    def _collect_changes(self) -> None:
        changes = self.hooks.take_changes()
        if _changes.WEIGHTS in changes:
            self.hooks.hashes[self.numbers[self.ended - 1]] = None
        if self.hooks.is_stopped or self.begun == self.ended:  # no epoch follows
            self.is_altered = bool(changes & {_changes.WEIGHTS, _changes.OPTIMIZER, _changes.VARIABLES})
        elif changes != {_changes.RATE} or not self.t.epochs.is_fed or self.callbacks.plateau:
            self.changes = changes  # otherwise the feed has the new rate

    def _repeat_last_epoch(self, result: Json) -> None:
        """Show the last epoch of a finished run to the observers again, so that they repeat their changes."""
        self.hooks.admit_observers()
        self.hooks.accept_changes()
        self._observe(self.run.path / result["checkpoint"])

    def _epochs_of(self, meta: Json) -> list[Json]:
        """Return the epochs of a checkpoint, in the form of reports."""
        epochs: list[Json] = meta["history"] or []
        names = self.t.job_scalars + [f"val_{name}" for name in self.t.job_scalars]
        for epoch in epochs:
            values = epoch["train"] + epoch.get("validation", [])
            epoch["values"] = [{"name": name, "value": value} for name, value in zip(names, values)]
        return epochs

    def _catch_up(self, history: list[Json]) -> None:
        """Show the epochs of an earlier process, whose weights are gone, to the callbacks that read only logs."""
        for epoch in history[self.ended :]:
            self._end(epoch, is_observed=False)
            for saver in self.callbacks.observers:  # a worse model must not replace the best one
                if isinstance(saver, keras.callbacks.ModelCheckpoint) and saver.monitor in self.logs:
                    path = _private.checkpoint_path(saver, self.numbers[self.ended - 1], self.logs)
                    if Path(path).exists():
                        known = [value for value in (saver.best, self.logs[saver.monitor]) if value is not None]
                        saver.best = min(known) if minimizes(saver) else max(known)

    def _logs(self, report: Json) -> dict[str, Any]:
        return self._training_logs(report) | {f"val_{key}": log for key, log in self._validation_logs(report).items()}

    def _training_logs(self, report: Json) -> dict[str, Any]:
        return self.t.logs({value["name"]: float(value["value"]) for value in report["values"] or ()})

    def _validation_logs(self, report: Json) -> dict[str, Any]:
        """Return the logs of an epoch's validation, without their prefix."""
        if not self.t.epochs.validates(self.numbers[report["epoch"] - 1]):
            return {}
        named = ((value["name"], float(value["value"])) for value in report["values"] or ())
        return self.t.logs({name[4:]: value for name, value in named if name.startswith("val_")}, is_validation=True)

    def _begin(self, epoch: int, is_observed: bool) -> None:
        if epoch > self.begun and self.callbacks.sets_rate and epoch - 1 in self.progress.ends:
            step = self.run.optimizer_step + self.progress.ends[epoch - 1]
            _optimizer.set_iterations(self.model.optimizer, step)  # a scheduler may read it
        self.hooks.begin_epoch(self.numbers[epoch - 1], is_observed)

    def _end(self, report: Json, is_observed: bool) -> None:
        epoch, listeners, optimizer = report["epoch"], self.hooks.listening(is_observed), self.model.optimizer
        self._begin(epoch, is_observed)
        self.progress.record(epoch, report["step"])
        if self.callbacks.plateau:
            optimizer.learning_rate = report["learning_rate"]
        elif self.callbacks.scheduler and not self.hooks.has_set_rate:
            planned = self.rates[epoch - 1]
            if not math.isclose(_optimizer.current_rate(optimizer), planned, rel_tol=1e-5, abs_tol=1e-37):
                raise RuntimeError(_IMPURE_SCHEDULER)
        if is_observed and self.batches.queue:
            with self.hooks.noting_scalars():  # a change for the last batch is one between two epochs
                self._show_batches(is_loaded=True)
        self.logs, validated = self._logs(report), self._validation_logs(report)
        self.t.show_in_metrics(validated or self.logs)  # as in Keras, validation resets the metrics
        if validated:
            self.hooks.call(listeners, "on_test_begin", {})
            with self.hooks.noting_scalars():
                self.batches.show_validation(epoch)
            self.hooks.call(listeners, "on_test_end", validated)
        self.model.stop_training = self.hooks.is_stopped
        self._call_epoch_end(listeners, epoch, is_observed)
        self.ended = epoch
        if is_observed:
            self.progress.end(epoch, self.logs)
            if epoch < len(self.numbers) and not self.model.stop_training:
                self._begin(epoch + 1, is_observed)
                self.progress.begin(epoch + 1)

    def _call_epoch_end(self, listeners: list[Any], epoch: int, is_observed: bool) -> None:
        """Pass the logs from one callback to the next. Each may change them."""
        stopping, stops_in_python = self.callbacks.stopping, self.callbacks.stops_in_python
        given, at_stopping = dict(self.logs), {}
        self.original_logs = given
        if not is_observed:
            self.logs |= self.amendments.of(epoch, is_for_stopping=False)
        for callback in listeners:
            logs = self.logs
            if callback is stopping and not is_observed:
                logs = logs | given | self.amendments.of(epoch, is_for_stopping=True)
            if callback is stopping:
                at_stopping = dict(logs)
            if callback is self.callbacks.plateau or callback is stopping and not stops_in_python:
                self._warn_if_changed(callback, given, logs)
            self.hooks.call([callback], "on_epoch_end", self.numbers[epoch - 1], logs)
            if callback is stopping and stops_in_python and is_observed:
                self.hooks.is_stopped |= self.model.stop_training
        if is_observed and self.callbacks.observers:
            rate = _optimizer.current_rate(self.model.optimizer) if self.hooks.has_set_rate else None
            self.amendments.add(epoch, given, at_stopping, self.logs, rate)
        elif not is_observed and (rate := self.amendments.rate_after(epoch)) is not None:
            self.model.optimizer.learning_rate = rate

    def _warn_if_changed(self, callback: Any, given: Json, logs: Json) -> None:
        """Warn once if a callback that the job imitates gets another value than the job has."""
        key = callback.monitor
        if key in given and not self.has_warned and not np.isclose(logs.get(key, np.inf), given[key], equal_nan=True):
            self.has_warned = True
            warn(f"a callback has changed logs[{key!r}], but dlnode's {describe(callback)} uses the original value")

    # The end

    def _load_saved(self, result: Json) -> None:
        if result.get("checkpoint"):
            checkpoint = self.run.path / _checkpoints.within_run(result["checkpoint"])
            self.weights.load(checkpoint)
            self.progress.say(f"the model has the saved weights of step {_checkpoints.manifest(checkpoint)['step']}")

    def _finish(self, result: Json) -> None:
        checkpoint, hooks = self.run.path / result["checkpoint"], self.hooks
        self._catch_up(self._epochs_of(_checkpoints.meta(checkpoint)))
        self.weights.recover_best(checkpoint, self.ended)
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
        self.callbacks.history.model_sha256 = None if is_altered else sha256
