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
from dlnode._runs import Run
from dlnode.keras import _files, _optimizer
from dlnode.keras._progress import Progress
from dlnode.keras._refusals import describe
from dlnode.keras._translation import Translation


class Follower:
    def __init__(self, t: Translation, run: Run, placement: Placement, scalars: list[str], verbose: int) -> None:
        self.t, self.run, self.placement, self.verbose = t, run, placement, verbose
        self.scalars = scalars  # the names of the values in a checkpoint's history
        self.model, self.callbacks = t.model, t.callbacks
        self.progress = Progress(t.epochs, verbose)
        self.begun = 0  # the number of epochs whose beginning the callbacks have seen
        self.ended = 0  # likewise their end
        self.logs: dict[str, Any] = {}  # of the last of those
        self.hashes: dict[int, str] = {}  # of the model after each epoch that the observers have seen
        self.is_stopped = False  # by an observer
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
        result = self.run.result or self._supervise(is_new)
        with self.run.completing(result):
            self._finish(result, listeners)
        return self.callbacks.history

    def _supervise(self, is_new: bool) -> Json:
        """Run the program. Whatever ends this early, such as Ctrl-C, the nodes save their state first."""
        rate = _optimizer.current_rate(self.model.optimizer)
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
                if not isinstance(error, ProgramError):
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
            elif kind == "progress" and (not self.callbacks.observers or report["epoch"] == self.begun):
                logs = {key: value for key, value in self._logs(report).items() if not key.startswith("val_")}
                self.progress.update(report["epoch"], report["step"], logs)
            elif kind == "epoch" and not self.callbacks.observers:
                self._epoch(report)
            elif kind == "epoch_state":
                state = self._epoch_state(self.run.path / report["dir"])
                if self.is_stopped:
                    self._stop(training)
                    return {"checkpoint": state.name, "model_sha256": self.hashes[self.ended], "stopped": True}
            elif kind == "result":
                result = report
        if not result.get("finished"):
            self._load_saved(result)
            raise ProgramError("the run was stopped before its end")
        checkpoint = (self.run.path / result["checkpoint"]).resolve().relative_to(self.run.path.resolve())
        return {"checkpoint": str(checkpoint), "model_sha256": result["model_sha256"], "stopped": False}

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
            self.progress.say(event["text"])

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
            files = json.loads((state / "manifest.json").read_bytes())["files"]
            for epoch in history[first:]:
                self.hashes[epoch["epoch"]] = next(f["sha256"] for f in files if f["name"] == "model.safetensors")
                self._end(epoch, is_observed=True)
        if read.exists():
            shutil.rmtree(read)
        state.rename(read)
        if not self.is_stopped:
            shutil.rmtree(read)
        return read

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
                    if saver.monitor_op is None:
                        saver._set_monitor_op()
                    path = saver._get_file_path(self.t.epochs.numbers[self.ended - 1], None, self.logs)
                    if Path(path).exists() and saver._is_improvement(self.logs[saver.monitor], saver.best):
                        saver.best = self.logs[saver.monitor]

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
            self._call(self._listeners(is_observed), "on_epoch_begin", self.t.epochs.numbers[epoch - 1], {})

    def _end(self, report: Json, is_observed: bool) -> None:
        epoch, listeners, optimizer = report["epoch"], self._listeners(is_observed), self.model.optimizer
        self._begin(epoch, is_observed)
        if self.callbacks.plateau:
            optimizer.learning_rate = report["learning_rate"]
        elif self.callbacks.scheduler:
            planned = self.t.epoch_rates[epoch - 1]
            if not math.isclose(_optimizer.current_rate(optimizer), planned, rel_tol=1e-5, abs_tol=1e-37):
                raise RuntimeError("the function of LearningRateScheduler must depend only on its arguments")
        self.logs = self._logs(report)
        if validated := {key[4:]: value for key, value in self.logs.items() if key not in self.t.objectives.scalars}:
            self._call(listeners, "on_test_begin", {})
            self._call(listeners, "on_test_end", validated)
        self.model.stop_training = False
        self._call(listeners, "on_epoch_end", self.t.epochs.numbers[epoch - 1], self.logs)
        self.ended = epoch
        if is_observed:
            self.progress.end(epoch, self.logs)
            if epoch < len(self.t.epochs.numbers) and not self.model.stop_training:
                self._begin(epoch + 1, is_observed)
                self.progress.begin(epoch + 1)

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
        weights = checkpoint / "model.safetensors"
        absent = _files.load(weights if weights.exists() else checkpoint / "trained.safetensors", tensors)
        if missing := [name for name in absent if tensors[name].variable.trainable]:
            raise ProgramError(f"{checkpoint} lacks the tensors {', '.join(missing)}")
        if step := self.run.optimizer_step + json.loads((checkpoint / "manifest.json").read_bytes())["step"]:
            optimizer.iterations.assign(step)
            slots = _optimizer.state(optimizer, tensors)
            for name in _files.load(checkpoint / "state.safetensors", slots):  # local steps have no first moment
                slots[name].variable.assign(np.zeros(slots[name].variable.shape, "float32"))

    def _load_saved(self, result: Json) -> None:
        if result.get("checkpoint"):
            checkpoint = self.run.path / result["checkpoint"]
            self._load(checkpoint)
            step = json.loads((checkpoint / "manifest.json").read_bytes())["step"]
            self.progress.say(f"the model has the saved weights of step {step}")

    def _finish(self, result: Json, listeners: list[Any]) -> None:
        checkpoint = self.run.path / result["checkpoint"]
        sha256, stopping = result["model_sha256"], self.callbacks.stopping
        self._catch_up(self._history(checkpoint))
        if not self.is_altered:
            self._load(checkpoint)
        if stopping and stopping.best_weights is not None:
            if result["stopped"]:  # otherwise the run has restored them
                best = {f"best/{name}": tensor for name, tensor in self.t.net.tensors.items()}
                _files.load(checkpoint / "state.safetensors", best)  # it may lack the frozen ones
                sha256 = self.hashes.get(stopping.best_epoch - self.t.epochs.numbers.start + 1)
            stopping.best_weights = self.model.get_weights()
        self._call(listeners, "on_train_end", self.logs)
        self.callbacks.history.model_sha256 = None if self.is_altered else sha256


def _is_harmless(callback: Any, method: Any) -> bool:
    """Report whether a hook is known not to change the model, which saves comparing all weights."""
    is_empty = getattr(method, "__func__", None) in vars(keras.callbacks.Callback).values()
    return is_empty and hasattr(method, "__func__") or type(callback) is keras.callbacks.ModelCheckpoint
