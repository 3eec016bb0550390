"""Hides from the user's code that a feed reads ahead.

A source that shares state with the hooks for batches is read in step with them. One that uses the model gets the state
after the batches that it has given.
"""

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

from dlnode._data._feeder import Feeder
from dlnode._fingerprint import changeable_values
from dlnode._run._workspace import Run
from dlnode.keras._arguments import Data
from dlnode.keras._converted import Converted
from dlnode.keras._data._sharing import Shared, reaches, shared_state

_IN_STEP = "x shares {} with the callbacks for batches, so each batch is read only after the one before it has trained"
_UNKNOWN_LENGTH = (
    "x shares {} with the callbacks for batches, and that has changed. So x must be read in step with them, "
    "but only its next batch shows whether an epoch has ended. Pass steps_per_epoch"
)
_VALIDATION = (
    "validation_data shares {} with hooks that run within an epoch, but this iterator was read before them. "
    "Use that only in on_epoch_begin and on_epoch_end, or pass a PyDataset, which can be read again"
)


class Sources:
    """The fed data of a run. `may_read` reports whether the hooks are ready for the next training batch."""

    def __init__(
        self, t: Converted, run: Run, feeder: Feeder, may_read: Callable[[], bool], say: Callable[[str], None]
    ) -> None:
        self.t, self.run, self.feeder, self.may_read, self.say = t, run, feeder, may_read, say
        self.callbacks, self.training, self.validation = t.callbacks, t.request.training, t.request.validation
        changing = [t.model, t.model.optimizer, *t.callbacks.all]
        fed = [data for data in t.request.data if data.is_fed]
        self.follows_epochs = any(reaches(data.given.x, changing) for data in fed)  # as through `model.history`
        self.has_changed_validation = False  # whether hooks have, in the running epoch
        self._hooks: list[Any] | None = None  # that were last compared with the sources
        self._guarded: dict[str, Shared] = {}  # by the names of the sources that share state but are read ahead
        self._shares_with_test_hooks = False  # whether the validation data does, with those for its batches
        self._left: dict[str, str] | None = None  # the shared values of x, as the hooks have left them

    def compare(self) -> None:
        """Find what the sources share with the hooks, unless those are known. A callback may get new ones."""
        if self._hooks == self.callbacks.for_batches:
            return
        self._hooks = list(self.callbacks.for_batches)
        if shared := self._shared(self.training):
            if self.t.training.fed and self.t.training.fed.reader.steps:
                self.say(_IN_STEP.format(shared.names[0]))
                self.read_in_step()
            else:
                self._guarded[self.training.name] = shared
        if self.validation and (shared := self._shared(self.validation)):
            self._guarded[self.validation.name] = shared
            self._shares_with_test_hooks = bool(shared_state(self.validation.given, self.callbacks.test_batch_hooks))

    def _shared(self, data: Data) -> Shared | None:
        hooks = self.callbacks.train_batch_hooks
        if data.reading.is_validation:
            hooks += self.callbacks.named_hooks(["on_test_begin"]) + self.callbacks.test_batch_hooks
        return shared_state(data.given, hooks) if data.is_fed and hooks else None

    def read_in_step(self) -> None:
        self.feeder.may_read, self.follows_epochs = self.may_read, True

    def step_for(self, is_validation: bool, is_source: bool) -> int:
        """Return the step whose state a source gets, or a signal handler that interrupts the source."""
        if is_source:
            self.follows_epochs = True
            if self.run.given and not self.run.given.get("data_uses_model"):
                self.run.given["data_uses_model"] = True
                self.run.save()
            if self.callbacks.for_batches:  # so that the states are recomputed only once
                self.read_in_step()
        self.feeder.write_held(may_guess=is_source)
        if is_validation and not self.training.is_fed:
            return self.t.epochs.ends()[self.feeder.written.epoch - 1]
        return self.feeder.trainable_steps

    @contextlib.contextmanager
    def guarding(self) -> Iterator[None]:
        """Notice if the hooks in a block change a source that was read ahead, or get what a later batch has left."""
        training = self._guarded.get(self.training.name)
        if training and self._left not in (None, training.values()):
            raise RuntimeError(_UNKNOWN_LENGTH.format(training.names[0]))
        before = self._values(self.training), self._values(self.validation)
        yield
        self.has_changed_validation |= self._values(self.validation) != before[1]
        if training:
            self._left = training.values()
            if self._values(self.training) != before[0]:
                raise RuntimeError(_UNKNOWN_LENGTH.format(training.names[0]))

    def _values(self, data: Data | None) -> Any:
        shared = self._guarded.get(data.name) if data else None
        return data and shared and (shared.values(), changeable_values(data.given, self.callbacks.observers))

    def begin_epoch(self) -> None:
        """Accept what the hooks between two epochs have changed."""
        self._left, self.has_changed_validation = None, False

    def needs_new_validation(self) -> bool:
        """Report whether hooks have changed the validation data, or may for its batches. Keras then reads it again."""
        data = self.validation
        if not data or not data.source or not data.source.fed or data.name not in self._guarded:
            return False
        if not data.source.fed.reader.is_iterator:
            return self.has_changed_validation or self._shares_with_test_hooks
        if self.has_changed_validation or self._shares_with_test_hooks:
            raise RuntimeError(_VALIDATION.format(self._guarded[data.name].names[0]))
        return False
