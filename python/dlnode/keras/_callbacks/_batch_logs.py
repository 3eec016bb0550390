"""Gives the logs of each batch to the callbacks for batches. They get them in order, but after the step has ended."""

from __future__ import annotations

import collections
from collections.abc import Callable

from dlnode._json import Json
from dlnode.keras import _optimizer
from dlnode.keras._callbacks import _changes
from dlnode.keras._callbacks._hooks import REMEDY, Hooks
from dlnode.keras._converted import Converted
from dlnode.keras._objects import describe


class BatchLogs:
    """Epochs count from 1, as in the job."""

    def __init__(self, t: Converted, hooks: Hooks, say: Callable[[str], None]) -> None:
        self.t = t
        self.hooks, self.model, self.numbers, self.say = hooks, t.model, t.epochs.numbers, say
        self.callbacks = t.callbacks.for_batches
        self.queue: collections.deque[Json] = collections.deque()
        self.newest = 0  # the state version of the last log that was added
        self.shown: tuple[int, int] | None = None  # the epoch and the number of the last training batch that was shown
        self.stop_batch: int | None = None  # the batch whose callback has stopped training

    def add(self, logs: list[Json]) -> None:
        """Queue the logs of a report. After a failure, the nodes may report a batch again."""
        for log in logs if self.callbacks else ():
            if log["transition"] > self.newest:
                self.newest = log["transition"]
                self.queue.append(log)

    def show_training(self, epoch: int, first_step: int, is_loaded: bool) -> None:
        """Show the queued training batches of an epoch that has begun.

        Its last batch waits until the model `is_loaded` with the weights of the epoch, which are those of that batch.
        first_step is the optimizer's step at the start of the epoch.
        """
        optimizer = self.model.optimizer
        before = _changes.scalars(optimizer)
        while self.queue and (log := self.queue[0])["epoch"] <= epoch:
            if log["epoch"] == epoch and (log.get("validation") or log.get("last") and not is_loaded):
                break
            self.queue.popleft()
            if log["epoch"] == epoch:
                _optimizer.set_iterations(optimizer, first_step + log["batch"] + 1)  # loggers read it
                self._show(log, "train")
        if is_loaded:  # a traced step may count otherwise
            _optimizer.set_iterations(optimizer, before[_changes.OPTIMIZER])
        elif _changes.scalars(optimizer)[_changes.RATE] != before[_changes.RATE]:
            raise self._error({_changes.RATE})

    def show_validation(self, epoch: int) -> None:
        while self.queue and self.queue[0]["epoch"] == epoch:
            self._show(self.queue.popleft(), "test")

    def require_unchanged(self) -> None:
        """Raise an error if a callback has changed the model since the epoch began."""
        if self.callbacks and (changes := self.hooks.watch.model_changes()):
            raise self._error(changes)

    def _error(self, changes: set[str]) -> RuntimeError:
        names, what = " or ".join(map(describe, self.callbacks)), " and ".join(sorted(changes))
        return RuntimeError(f"the callback {names} has changed {what} for a batch, but {REMEDY}")

    def _show(self, log: Json, phase: str) -> None:
        epoch, batch, together = log["epoch"], log["batch"], self.model.steps_per_execution
        is_training = phase == "train"
        if is_training:
            self._note(epoch, batch)
        has_begun = is_training and self.hooks.open_batch == (self.numbers[epoch - 1], batch)
        if batch % together == 0 and not has_begun:
            for callback in self.callbacks:
                getattr(callback, f"on_{phase}_batch_begin")(batch, {})
        if (batch + 1) % together == 0 or log.get("last"):
            values = dict(zip(self.t.job_scalars, map(float, log["values"])))
            logs = self.t.logs(values, is_validation=not is_training)
            for callback in self.callbacks:
                getattr(callback, f"on_{phase}_batch_end")(batch, logs)
        if self.model.stop_training and not self.hooks.is_stopped:
            self.hooks.is_stopped = True
            self.stop_batch = batch if is_training and not log.get("last") else None

    def _note(self, epoch: int, batch: int) -> None:
        """Say if batches are missing. A round of local steps has logs only for its last batch, which is no loss."""
        if self.shown and self.shown[0] == epoch and batch > self.shown[1] + 1 and not self.t.has_rounds:
            self.say(f"the logs of batches {self.shown[1] + 1} to {batch - 1} were lost with a node")
        self.shown = epoch, batch
