"""Calls the hooks of the callbacks during a fit, and collects what they change.

A fit is usually one run. If callbacks change something that the run cannot follow, another run continues the fit.
"""

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

import keras

from dlnode._json import Json
from dlnode._refusals import TranslationError
from dlnode.keras._arguments import Request
from dlnode.keras._callbacks import _changes
from dlnode.keras._callbacks._access import StaleMetrics
from dlnode.keras._objects import describe


class Hooks:
    """Epochs have Keras' numbers here."""

    def __init__(self, request: Request, verbose: int) -> None:
        self.model, self.callbacks, self.verbose = request.model, request.callbacks, verbose
        self.watch, self.stale_metrics = _changes.Watch(request), StaleMetrics(self.model)
        self.fed_changes: dict[str, str] = {}  # see FedChanges
        self.listeners: list[Any] | None = None  # that have seen training begin; None until then
        self.begun = request.epochs.numbers.start - 1  # the latest epoch whose beginning the callbacks have seen
        self.open_batch: tuple[int, int] | None = None  # the epoch and the number of the latest batch that has begun
        self.is_stopped = False  # by a callback, rather than by the job
        self.set_scalars: set[str] = set()  # the kinds of the optimizer's scalars that observers have set
        self.has_set_rate = False  # at any time
        self.hashes: dict[int, str | None] = {}  # of the model after each epoch whose weights the callbacks have seen
        # Returns the block in which a hook may use the model as it is. The follower of a run sets this.
        self.lending: Callable[[], contextlib.AbstractContextManager[None]] = contextlib.nullcontext
        # Tells the live page the report and the logs of an epoch. The fit sets this for each run.
        self.record_epoch: Callable[[Json, Json], None] = lambda report, logs: None

    def begin_training(self, epochs: int, steps: int | None, is_observed: bool) -> None:
        """Call `on_train_begin`, unless an earlier run of the fit has."""
        if self.listeners is not None:
            return
        self.model.stop_training = False
        self.model.history = self.callbacks.history
        for callback in self.callbacks.all:
            callback.set_model(self.model)
            callback.set_params({"verbose": self.verbose, "epochs": epochs, "steps": steps})
        self.listeners = self.listening(is_observed)
        self.call(self.listeners, "on_train_begin", {})
        if (plateau := self.callbacks.plateau) and self.callbacks.keeps_best(plateau):
            plateau.best = None  # as in the job of an earlier release

    def admit_observers(self) -> None:
        """Let training begin for the observers too, if the first runs of the fit have needed none."""
        late = [callback for callback in self.callbacks.all if callback not in (self.listeners or ())]
        self.listeners = self.callbacks.all
        self.call(late, "on_train_begin", {})

    def listening(self, is_observed: bool) -> list[Any]:
        """Return the callbacks for an epoch of this process, or for one that an earlier process has shown them."""
        return [c for c in self.callbacks.all if is_observed or self.callbacks.needs_only_logs(c)]

    def begin_epoch(self, epoch: int, is_observed: bool) -> None:
        if epoch > self.begun:
            self.begun = epoch
            self.call(self.listening(is_observed), "on_epoch_begin", epoch, {})
            self.callbacks.find_batch_hooks()

    def begin_at(self, epoch: int, stop: int) -> None:
        """Pass over the epochs before one. That begins too, unless it is the `stop` of the fit or later."""
        if epoch < stop:
            self.begin_epoch(epoch, is_observed=True)
        self.begun = epoch

    def end_untrained(self) -> None:
        self.call(self.callbacks.all, "on_train_end", {})
        self.callbacks.history.model_sha256 = None

    def begin_first_batch(self) -> None:
        """Call the hooks that precede the first step, so that those which change the model are refused in time."""
        if self.open_batch:
            return
        self.open_batch = self.begun, 0
        for callback in self.callbacks.for_batches:
            before = _changes.scalars(self.model.optimizer)
            callback.on_train_batch_begin(0, {})
            self.watch.has_run_hooks = True
            if changes := self._differing(before) | self.watch.model_changes():
                what = " and ".join(sorted(changes))
                raise TranslationError(f"the callback {describe(callback)}: it changes {what} for a batch; {REMEDY}")

    def call(self, callbacks: list[Any], hook: str, *arguments: Any) -> None:
        for callback in callbacks:
            method = getattr(callback, hook)
            if callback not in self.callbacks.observers or _is_empty(method):
                method(*arguments)
                continue
            is_late = hook in ("on_train_begin", "on_epoch_begin")  # after these, Keras still trains on one batch
            with self.noting_scalars(), self.guarding(), contextlib.nullcontext() if is_late else self.noting_stop():
                with self.lending():
                    method(*arguments)
            self.watch.has_run_hooks = True

    def guarding(self) -> contextlib.AbstractContextManager[None]:
        """Return a block in which the user's code reads no outdated variable of a metric."""
        return self.stale_metrics.guarding() if self.callbacks.has_custom_code else contextlib.nullcontext()

    @contextlib.contextmanager
    def noting_stop(self) -> Iterator[None]:
        """Record whether the block stops training."""
        was_ending = self.model.stop_training
        yield
        self.is_stopped |= self.model.stop_training and not was_ending

    @contextlib.contextmanager
    def noting_scalars(self) -> Iterator[None]:
        """Record whether the block changes the optimizer's rate or its step."""
        before = _changes.scalars(self.model.optimizer)
        yield
        self.set_scalars |= self._differing(before)
        self.has_set_rate |= _changes.RATE in self.set_scalars

    def _differing(self, before: dict[str, Any]) -> set[str]:
        return {kind for kind, value in _changes.scalars(self.model.optimizer).items() if value != before[kind]}

    def accept_changes(self) -> None:
        """Take the present state for the one that the run has."""
        self.set_scalars.clear()
        self.watch.remember()

    def take_changes(self) -> set[str]:
        """Return the kinds of what the observers have changed since the last call, or since the state was loaded."""
        changes, self.set_scalars = self.set_scalars, set()
        return changes | self.watch.model_changes() | self.watch.data_changes()


REMEDY = "only a change between epochs can take effect. For a rate in each step, use a LearningRateSchedule"


def _is_empty(method: Any) -> bool:
    return hasattr(method, "__func__") and method.__func__ in vars(keras.callbacks.Callback).values()
