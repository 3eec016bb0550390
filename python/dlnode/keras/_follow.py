"""Follows a run: calls the callbacks for each epoch, and puts the result into the model.

The callbacks that have become fields of the job are called too, so that they print and record what they do in Keras.
"""

from __future__ import annotations

import contextlib
import json
import math
import shutil
import zlib
from pathlib import Path
from typing import Any

import keras
import numpy as np

from dlnode._program import Json, Placement, ProgramError, Training
from dlnode._runs import Run, link_or_copy
from dlnode.keras import _files, _logs, _optimizer, _private
from dlnode.keras._callbacks import minimizes
from dlnode.keras._progress import Progress
from dlnode.keras._refusals import describe, warn
from dlnode.keras._translation import Translation


class Follower:
    def __init__(self, t: Translation, run: Run, placement: Placement, scalars: list[str], verbose: int) -> None:
        self.t, self.run, self.placement, self.verbose = t, run, placement, verbose
        self.scalars = scalars  # the names of the values in a checkpoint's history
        self.model, self.callbacks = t.model, t.callbacks
        self.progress = Progress(t.epochs, verbose)
        self.rates = t.epoch_rates(run.optimizer_step) if t.callbacks.scheduler else []
        self.begun = 0  # the number of epochs whose beginning the callbacks have seen
        self.ended = 0  # likewise their end
        self.logs: dict[str, Any] = {}  # of the last of those
        self.original_logs: dict[str, Any] = {}  # the same, before callbacks have changed them
        self.hashes: dict[int, str] = {}  # of the model after each epoch that the observers have seen
        self.amendments = _logs.Amendments(run.path)
        self.is_stopped = False  # by a callback, rather than by the job
        self.has_warned = False  # of changed logs
        self.is_altered = False  # whether an observer has replaced the final weights

    def train(self, is_new: bool) -> Any:
        """Train the run unless it is finished, and return the History."""
        epochs = self.t.epochs
        self.model.stop_training = False
        self.model.history = self.callbacks.history
        for callback in self.callbacks.all:
            callback.set_model(self.model)
            steps = epochs.steps or epochs.batches
            callback.set_params({"verbose": self.verbose, "epochs": epochs.numbers.stop, "steps": steps})
        listeners = self._listeners(is_observed=not self.run.result)
        self._call(listeners, "on_train_begin", {})
        if (plateau := self.callbacks.plateau) and self.callbacks.keeps_best(plateau):
            plateau.best = None  # as in the job
        result = self.run.result or self._supervise(is_new)
        with self.run.completing(result):
            self._finish(result, listeners)
        return self.callbacks.history

    def _supervise(self, is_new: bool) -> Json:
        """Run the program. Whatever ends this early, such as Ctrl-C, the nodes save their state first."""
        rate = _optimizer.current_rate(self.model.optimizer)
        step = int(keras.ops.convert_to_numpy(self.model.optimizer.iterations))
        best = getattr(self.callbacks.stopping, "best", None)
        if is_new:
            self._begin(1, is_observed=True)
            self.progress.begin(1)
        with contextlib.closing(Training(self.run.path, self.placement)) as training:
            try:
                return self._follow(training)
            except BaseException as error:
                is_set = self.callbacks.scheduler or self.callbacks.plateau
                if is_set and _optimizer.current_rate(self.model.optimizer) != rate:
                    self.model.optimizer.learning_rate = rate
                    self.progress.say(f"the learning rate is {rate} again, so that the same call gives the same job")
                if self.callbacks.stopping:  # some releases of Keras would keep it for the call that resumes
                    self.callbacks.stopping.best = best
                if not self.callbacks.needs_weights:  # the model still has the weights of that step
                    self.model.optimizer.iterations.assign(step)
                if isinstance(error, ProgramError):
                    error.args = (self.t.net.in_keras_terms(str(error)),)
                else:
                    self.progress.say("stopping, and saving the state")
                    try:
                        self._load_saved(self._stop(training))
                    except ProgramError as failure:  # the caller gets the first error
                        self.progress.say(str(failure))
                raise
            finally:
                self.progress.end_line()

    def _follow(self, training: Training) -> Json:
        """Return the checkpoint that the model gets, and its hash."""
        result: Json = {}
        for kind, report in training.reports():
            if kind == "event":
                self._event(report)
            elif kind == "progress" and (not self.callbacks.needs_weights or report["epoch"] == self.begun):
                logs = {key: value for key, value in self._logs(report).items() if not key.startswith("val_")}
                self.progress.update(report["epoch"], report["step"], logs)
            elif kind == "epoch" and not self.callbacks.needs_weights:
                self._epoch(report)
            elif kind == "epoch_state":
                state = self._epoch_state(self.run.path / _within_run(report["dir"]))
                if self.is_stopped:
                    self._stop(training)
                    return {"checkpoint": state.name, "model_sha256": self.hashes[self.ended], "stopped": True}
            elif kind == "result":
                result = report
        if not result.get("finished"):
            self._load_saved(result)
            raise ProgramError("the run was stopped before its end")
        checkpoint = str(_within_run(result["checkpoint"]))
        return {"checkpoint": checkpoint, "model_sha256": result["model_sha256"], "stopped": False}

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
        if event["level"] == "warn" or self.verbose and is_news:
            self.progress.say(self.t.net.in_keras_terms(event["text"]))

    def _epoch(self, report: Json) -> None:
        """Handle the end of an epoch whose weights no callback needs."""
        epoch = report["epoch"]
        if epoch > self.ended + 1:  # the run was resumed
            for path in sorted(self.run.path.glob("checkpoints/*/[0-9]*/meta.json"))[-1:]:
                with contextlib.suppress(FileNotFoundError):  # it was just pruned; the result has these epochs too
                    history = self._history(path.parent)[: epoch - 1]
                    self._catch_up([e for e in history if len(e["values"]) == len(report["values"])])
        if epoch == self.ended + 1:
            self._end(report, is_observed=True)
        else:
            self.progress.end(epoch, self._logs(report))

    def _epoch_state(self, state: Path) -> Path:
        """Show an epoch to all callbacks, and let training continue. Return where its state is if they stop the run."""
        read = self.run.path / "last-epoch"
        if not state.exists():  # it was reported twice
            return read
        history = self._history(state)
        if len(history) > self.ended:
            first = len(history) - 1  # of the epochs that end in this round of local steps
            while first > self.ended and history[first - 1].get("within_round"):
                first -= 1
            self._catch_up(history[:first])
            self._begin(first + 1, is_observed=True)
            self._load(state)
            for epoch in history[first:]:
                self.hashes[epoch["epoch"]] = _model_sha256(state)
                self._end(epoch, is_observed=True)
                if self._best_epoch() == epoch["epoch"] and self.callbacks.stops_in_python:
                    self._keep_best(state)
        if read.exists():
            shutil.rmtree(read)
        state.rename(read)
        if not self.is_stopped:
            shutil.rmtree(read)
        for old in self.run.path.glob("best-epoch-*"):
            if int(old.name.rpartition("-")[2]) < (self._best_epoch() or 0):
                shutil.rmtree(old)
        return read

    def _best_epoch(self) -> int | None:
        """Return the epoch whose weights EarlyStopping would restore now. It counts from 1, as in the job."""
        stopping = self.callbacks.stopping
        has_best = stopping and stopping.best_weights is not None
        return stopping.best_epoch - self.t.epochs.numbers.start + 1 if has_best else None

    def _keep_best(self, state: Path) -> None:
        """Keep the weights that EarlyStopping has in memory, for a fit that resumes this one."""
        new = self.run.path / f"best-epoch-{self._best_epoch()}"
        if new.exists():  # a killed process has shown this epoch before
            shutil.rmtree(new)
        new.mkdir()
        for file in state / "manifest.json", _weights(state):
            link_or_copy(file, new / file.name)

    def _history(self, checkpoint: Path) -> list[Json]:
        """Return the epochs of a checkpoint, in the form of reports."""
        epochs: list[Json] = json.loads((checkpoint / "meta.json").read_bytes())["history"] or []
        names = self.scalars + [f"val_{name}" for name in self.scalars]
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
                    path = _private.checkpoint_path(saver, self.t.epochs.numbers[self.ended - 1], self.logs)
                    if Path(path).exists():
                        known = [value for value in (saver.best, self.logs[saver.monitor]) if value is not None]
                        saver.best = min(known) if minimizes(saver) else max(known)

    def _logs(self, report: Json) -> dict[str, float]:
        values = {value["name"]: float(value["value"]) for value in report["values"] or ()}
        logs = {key: values[name] for key, name in self.t.scalars.items() if name in values}
        if self.t.epochs.validates(self.t.epochs.numbers[report["epoch"] - 1]):
            return logs
        return {key: value for key, value in logs.items() if key in self.t.objectives.scalars}

    def _listeners(self, is_observed: bool) -> list[Any]:
        """Return the callbacks for an epoch of this process, or for one that an earlier process has shown them."""
        if is_observed:
            return self.callbacks.all
        return [c for c in self.callbacks.all if c not in self.callbacks.observers and not getattr(c, "append", False)]

    def _begin(self, epoch: int, is_observed: bool) -> None:
        if epoch > self.begun:
            self.begun = epoch
            if self.callbacks.scheduler:  # its function may read the step
                steps = self.progress.ends[epoch - 1]
                self.model.optimizer.iterations.assign(self.run.optimizer_step + steps)
            self._call(self._listeners(is_observed), "on_epoch_begin", self.t.epochs.numbers[epoch - 1], {})

    def _end(self, report: Json, is_observed: bool) -> None:
        epoch, listeners, optimizer = report["epoch"], self._listeners(is_observed), self.model.optimizer
        self._begin(epoch, is_observed)
        if self.callbacks.plateau:
            optimizer.learning_rate = report["learning_rate"]
        elif self.callbacks.scheduler:
            planned = self.rates[epoch - 1]
            if not math.isclose(_optimizer.current_rate(optimizer), planned, rel_tol=1e-5, abs_tol=1e-37):
                raise RuntimeError(_optimizer.IMPURE_SCHEDULER)
        self.logs = self._logs(report)
        validated = {key[4:]: value for key, value in self.logs.items() if key not in self.t.objectives.scalars}
        for key, value in (validated or self.logs).items():  # as in Keras, validation resets the metrics
            _logs.serve(self.t.objectives.trackers[key], value)
        if validated:
            self._call(listeners, "on_test_begin", {})
            self._call(listeners, "on_test_end", validated)
        self.model.stop_training = False
        self._call_epoch_end(listeners, epoch, is_observed)
        self.ended = epoch
        if is_observed:
            self.progress.end(epoch, self.logs)
            if epoch < len(self.t.epochs.numbers) and not self.model.stop_training:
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
            self._call([callback], "on_epoch_end", self.t.epochs.numbers[epoch - 1], logs)
            if callback is stopping and stops_in_python and is_observed:
                self.is_stopped |= self.model.stop_training
        if is_observed and self.callbacks.observers:
            self.amendments.add(epoch, given, at_stopping, self.logs)

    def _warn_if_changed(self, callback: Any, given: Json, logs: Json) -> None:
        """Warn once if a callback that the job imitates gets another value than the job has."""
        key = callback.monitor
        if key in given and not self.has_warned and not np.isclose(logs.get(key, np.inf), given[key], equal_nan=True):
            self.has_warned = True
            warn(f"a callback has changed logs[{key!r}], but dlnode's {describe(callback)} uses the original value")

    def _call(self, callbacks: list[Any], hook: str, *arguments: Any) -> None:
        """Call a hook. An observer may change the model only once training has ended."""
        for callback in callbacks:
            method = getattr(callback, hook)
            if callback not in self.callbacks.observers or _is_harmless(callback, method):
                method(*arguments)
                continue
            before, was_ending = self._digest(), self.model.stop_training
            method(*arguments)
            self.is_stopped |= self.model.stop_training and not was_ending
            if self._digest() != before:
                self.is_altered = True
                if hook != "on_train_end" and not self.model.stop_training:
                    raise RuntimeError(
                        f"{describe(callback)}.{hook} has changed the weights or the optimizer, which dlnode cannot "
                        "follow. To set the learning rate, use a schedule, LearningRateScheduler or ReduceLROnPlateau"
                    )

    def _digest(self) -> list[Any]:
        variables = self.model.weights + self.model.optimizer.variables
        return [(id(variable), variable.trainable, zlib.crc32(_files.values(variable))) for variable in variables]

    def _load(self, checkpoint: Path) -> None:
        """Put the weights and the optimizer state of a checkpoint into the model."""
        optimizer, tensors = self.model.optimizer, self.t.net.tensors
        absent = _files.load(_weights(checkpoint), tensors)
        if missing := [name for name in absent if tensors[name].variable.trainable]:
            raise ProgramError(f"{checkpoint} lacks the tensors {', '.join(missing)}")
        if step := self.run.optimizer_step + json.loads((checkpoint / "manifest.json").read_bytes())["step"]:
            optimizer.iterations.assign(step)
            slots = _optimizer.state(optimizer, tensors)
            for name in _files.load(checkpoint / "state.safetensors", slots):  # local steps have no first moment
                slots[name].variable.assign(np.zeros(slots[name].variable.shape, "float32"))

    def _load_saved(self, result: Json) -> None:
        if result.get("checkpoint"):
            checkpoint = self.run.path / _within_run(result["checkpoint"])
            self._load(checkpoint)
            step = json.loads((checkpoint / "manifest.json").read_bytes())["step"]
            self.progress.say(f"the model has the saved weights of step {step}")

    def _finish(self, result: Json, listeners: list[Any]) -> None:
        checkpoint = self.run.path / result["checkpoint"]
        sha256 = result["model_sha256"]
        self._catch_up(self._history(checkpoint))
        if not self.is_altered:
            self._load(checkpoint)
        if best := self._best_epoch():
            sha256 = self._load_best(best, result)
            self.callbacks.stopping.best_weights = self.model.get_weights()
        self._call(listeners, "on_train_end", self.original_logs)
        self.callbacks.history.model_sha256 = None if self.is_altered else sha256

    def _load_best(self, epoch: int, result: Json) -> str | None:
        """Put the weights that EarlyStopping restores into the model, and return their hash."""
        kept = self.run.path / f"best-epoch-{epoch}"
        if self.callbacks.stops_in_python and kept.exists():
            _files.load(_weights(kept), self.t.net.tensors)
            return _model_sha256(kept)
        if self.callbacks.stops_in_python:
            self.progress.say("the run has not kept the weights of its best epoch, so the model has the last ones")
        elif result["stopped"]:  # otherwise the run has restored them
            tensors = {f"best/{name}": tensor for name, tensor in self.t.net.tensors.items()}
            _files.load(self.run.path / result["checkpoint"] / "state.safetensors", tensors)  # it may lack frozen ones
            return self.hashes.get(epoch)
        return str(result["model_sha256"])


def _within_run(reported: str) -> Path:
    """Return the part of a reported path that lies within the run. JSON spoils the rest if that is not UTF-8."""
    parts = Path(reported).parts
    return Path(*parts[max(index for index, part in enumerate(parts) if part == "checkpoints") :])


def _weights(checkpoint: Path) -> Path:
    """Return the file of a checkpoint that has its weights, or at least the trained ones."""
    whole = checkpoint / "model.safetensors"
    return whole if whole.exists() else checkpoint / "trained.safetensors"


def _model_sha256(checkpoint: Path) -> str:
    files = json.loads((checkpoint / "manifest.json").read_bytes())["files"]
    return next(str(file["sha256"]) for file in files if file["name"] == "model.safetensors")


def _is_harmless(callback: Any, method: Any) -> bool:
    """Report whether a hook is known not to change the model, which saves comparing all weights."""
    is_empty = getattr(method, "__func__", None) in vars(keras.callbacks.Callback).values()
    return is_empty and hasattr(method, "__func__") or type(callback) is keras.callbacks.ModelCheckpoint
