"""Calls the hooks for batches. They get the logs of each batch in order, but after the nodes have passed its step.

A hook that only takes the logs costs the nodes nothing. Once one uses a variable, the model gets the state of its step.
Pooled batches are shown as with `steps_per_execution`: the first one begins, and the last one ends.
"""

import collections
from collections.abc import Callable

from dlnode._json import Json
from dlnode.keras import _optimizer
from dlnode.keras._callbacks import _changes
from dlnode.keras._callbacks._hooks import REMEDY, Hooks
from dlnode.keras._callbacks._lending import Lender, Loan
from dlnode.keras._callbacks._weights import Weights
from dlnode.keras._converted import Converted
from dlnode.keras._objects import describe


class Stopped(Exception):  # noqa: N818
    """A callback has stopped training within an epoch. `report` describes the part of the epoch that was trained."""

    def __init__(self, report: Json) -> None:
        super().__init__()
        self.report = report


class BatchLogs:
    """Epochs count from 1, and steps from the start of the run, as in the job."""

    def __init__(
        self, t: Converted, hooks: Hooks, weights: Weights, lender: Lender, say: Callable[[str], None]
    ) -> None:
        self.t, self.weights, self.lender = t, weights, lender
        self.first_step = weights.run.optimizer_step  # the optimizer's at the start
        self.hooks, self.model, self.numbers, self.say = hooks, t.model, t.epochs.numbers, say
        self.callbacks = t.callbacks.for_batches
        self.period = 1 if t.pooling else t.model.steps_per_execution  # the batches for which hooks are called once
        self.queue: collections.deque[Json] = collections.deque()
        self.newest = 0  # the state version of the last log that was added
        self.shown: tuple[int, int] | None = None  # the epoch and the number of the last training batch that was shown
        self.step = 0  # whose state the running hook has to see; no later hook needs an earlier one

    def add(self, logs: list[Json]) -> None:
        """Queue the logs of a report. After a failure, the nodes may report a batch again.

        The first batch of an epoch is always needed, since a stop in `on_epoch_begin` takes effect after it.
        """
        for log in logs:
            may_be_first = self._first_batch(log) < self.period or self.t.has_rounds
            is_first = may_be_first and not log.get("validation")
            if (self.callbacks or is_first) and log["transition"] > self.newest:
                self.newest = log["transition"]
                self.queue.append(log)

    def show_training(self, epoch: int, before: int) -> None:
        """Show the queued training batches of an epoch that has begun after so many steps. Raise Stopped for a stop.

        The end of its last batch waits for `show_last`.
        """
        optimizer = self.model.optimizer
        rate = _changes.scalars(optimizer)[_changes.RATE]
        self.step = max(self.step, before)
        while self.queue and (log := self.queue[0])["epoch"] <= epoch:
            if log["epoch"] < epoch:
                self.queue.popleft()
                continue
            if log.get("validation"):
                break
            step, first = before + log["batch"] + 1, self._first_batch(log)
            self._note(epoch, log)
            if self.hooks.open_batch != (self.numbers[epoch - 1], first):
                self.hooks.open_batch = self.numbers[epoch - 1], first
                self._move_to(self.step if self.t.has_rounds else before + first)
                self._begin(log["batch"], "train", self.step)
            if log.get("last"):
                self.step = step
                break
            self.queue.popleft()
            self._require_rate(rate)
            self._move_to(step)
            if self._end(log, "train", step) and self.model.stop_training:
                self.hooks.is_stopped = True
                raise Stopped({"epoch": epoch, "step": step, "train": log["values"], "learning_rate": rate})
        self._require_rate(rate)

    def begin_early(self, epoch: int, batch: int) -> None:
        """Begin a training batch before it is read, if its hooks have not begun it. All earlier ones were shown."""
        place = self.numbers[epoch - 1], batch
        if self.hooks.open_batch == place or batch % (self.period * self.t.pooled_batches) or self.t.has_rounds:
            return
        rate = _changes.scalars(self.model.optimizer)[_changes.RATE]
        self.hooks.open_batch = place
        self._begin(batch, "train", self.step)
        self._require_rate(rate)

    def _require_rate(self, rate: float | None) -> None:
        """Raise an error if a hook has set another rate than the one with which the nodes have trained."""
        if self.callbacks and rate is not None and _optimizer.current_rate(self.model.optimizer) != rate:
            raise self._error({_changes.RATE})

    def _move_to(self, step: int) -> None:
        self.step = step
        if step != self.weights.step and self.callbacks:
            _optimizer.set_iterations(self.model.optimizer, self.first_step + step)  # loggers read it
            self.weights.step = None

    def show_last(self, epoch: int) -> None:
        """Show the end of an epoch's last batch, once the model has the state of the epoch."""
        if self.queue and self.queue[0]["epoch"] == epoch and not self.queue[0].get("validation"):
            self._end(self.queue.popleft(), "train")
            self.hooks.is_stopped |= self.model.stop_training

    def show_validation(self, epoch: int) -> Json | None:
        """If a hook sets `stop_evaluating`, return the logs up to its batch."""
        for log in self.take_validation(epoch):
            self._begin(log["batch"], "test")
            if self._end(log, "test") and self.model.stop_evaluating:
                return self._logs(log, "test")
        return None

    def take_validation(self, epoch: int) -> list[Json]:
        logs = []
        while self.queue and self.queue[0]["epoch"] == epoch:
            logs.append(self.queue.popleft())
        return logs

    def require_unchanged(self) -> None:
        """Raise an error if a callback has changed the model since it has got its last state."""
        if self.callbacks and (changes := self.hooks.watch.model_changes()):
            raise self._error(changes)

    def require_same_data(self) -> None:
        """Raise an error if a callback has changed stored data within the epoch."""
        if self.callbacks and (changes := self.hooks.watch.data_changes()):
            raise self._error(changes)

    def _error(self, changes: set[str]) -> RuntimeError:
        names, what = " or ".join(map(describe, self.callbacks)), " and ".join(sorted(changes))
        return RuntimeError(f"the callback {names} has changed {what} for a batch, but {REMEDY}")

    def _first_batch(self, log: Json) -> int:
        """Return the first of the batches that were pooled with that of a log."""
        return int(log["batch"] - log["batch"] % self.t.pooled_batches)

    def _begin(self, batch: int, phase: str, step: int | None = None) -> None:
        if batch % self.period == 0:
            self._call(f"on_{phase}_batch_begin", batch - batch % self.t.pooled_batches, {}, step)

    def _end(self, log: Json, phase: str, step: int | None = None) -> bool:
        """Report whether Keras calls the hooks for the end of this batch."""
        if (log["batch"] + 1) % self.period and not log.get("last"):
            return False
        logs = self._logs(log, phase)
        self.t.show_in_metrics(logs)
        self._call(f"on_{phase}_batch_end", log["batch"], logs, step)
        return True

    def _logs(self, log: Json, phase: str) -> Json:
        values = dict(zip(self.t.job_scalars, map(float, log["values"])))
        return self.t.logs(values, is_validation=phase == "test")

    def _call(self, hook: str, batch: int, logs: Json, step: int | None) -> None:
        """The hooks get the state after a step. Without one, the model has the state of its epoch already."""
        if not self.callbacks:
            return
        with self.hooks.guarding(), self.lender.lending(Loan(step, has_counter=True)):
            for callback in self.callbacks:
                getattr(callback, hook)(batch, logs)

    def _note(self, epoch: int, log: Json) -> None:
        """Say if batches are missing. A round of local steps has logs only for its last batch, which is no loss."""
        first = self._first_batch(log)
        if self.shown and self.shown[0] == epoch and first > self.shown[1] + 1 and not self.t.has_rounds:
            self.say(f"the logs of batches {self.shown[1] + 1} to {first - 1} were lost with a node")
        self.shown = epoch, log["batch"]
