"""Carries out a call of `fit`: opens its data, converts its model, and follows its run.

If callbacks change something between two epochs that the run cannot follow, the fit continues from there as a second
fit would: with a new run, and with a new conversion unless only values have changed.
"""

import contextlib
import functools
import os
import shutil
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import keras

from dlnode._messages import say
from dlnode._refusals import Refusals, TranslationError
from dlnode._run._process import Placement
from dlnode._run._workspace import Run, Workspace, has_runs_of_version, has_runs_with_inexact_batches
from dlnode.keras import _optimizer
from dlnode.keras._announcements import announce, say_short_epochs
from dlnode.keras._arguments import Request, Sizing
from dlnode.keras._callbacks import _changes
from dlnode.keras._callbacks._follow import Follower
from dlnode.keras._callbacks._hooks import Hooks
from dlnode.keras._choice import Choice, check, choose
from dlnode.keras._converted import Converted
from dlnode.keras._data import _opening
from dlnode.keras._data._sources import open_source
from dlnode.keras._libraries import _strategy
from dlnode.keras._runs import _legend
from dlnode.keras._runs._effects import Effects
from dlnode.keras._runs._identity import Identity
from dlnode.keras._runs._jobs import Jobs
from dlnode.keras._runs._page import Page


class Fit:
    """One call of `fit`."""

    choice: Choice  # for the present run
    identity: Identity
    effects: Effects
    page: Page

    def __init__(self, request: Request, placement: Placement, sizing: Sizing, verbose: int) -> None:
        self.request, self.placement, self.sizing, self.verbose = request, placement, sizing, verbose
        self.model, self.callbacks = request.model, request.callbacks
        self.hooks = Hooks(request, verbose)
        self.first_run: Run | None = None

    @property
    def is_first(self) -> bool:
        """Whether no run has begun or was resumed yet."""
        return not self.first_run

    def train(self, directory: str | os.PathLike[str] | None, refusals: Refusals) -> keras.callbacks.History:
        """Train to the end. `refusals` has the obstacles that the arguments have shown."""
        resolved = None if directory is None else Path(directory).expanduser().resolve()
        self.identity, self.effects = Identity(self.request, resolved), Effects(self.callbacks, resolved)
        with contextlib.ExitStack() as stack:
            stack.callback(_opening.close_all, self.request)
            may_resume_stored = has_runs_of_version(directory, 1)  # that version stored all data
            for data in self.request.data:
                data.reading.is_inexact = has_runs_with_inexact_batches(directory)
            _opening.open_all(self.request, may_resume_stored or self.sizing.enlarges_batch(self.request), refusals)
            stack.enter_context(_strategy.on_one_device(self.request, refusals))
            workspace = functools.cache(lambda: stack.enter_context(Workspace(directory)))
            self.choice = choose(self.request, self.sizing, workspace, refusals)
            _optimizer.require_compiled_after_freezing(self.model)
            self.identity.note_start()
            is_served = bool(self.verbose) and self.placement.wants_page
            self.page = stack.enter_context(Page(workspace(), self.callbacks, is_served))
            stack.enter_context(self._repeatable())
            while changes := self._train_run(workspace()):
                if self.hooks.begun >= self.request.epochs.numbers.stop:  # a backup has all epochs
                    self.hooks.end_untrained()
                    break
                with self._explaining(changes):
                    self._continue(changes, workspace)
            if self.first_run and workspace().runs:
                self.effects.record(self.first_run, workspace().runs[-1])
        return self.callbacks.history

    @contextlib.contextmanager
    def _repeatable(self) -> Iterator[None]:
        """After an error, undo what would keep the same call from resuming the run."""
        optimizer, kinds = self.model.optimizer, (keras.callbacks.EarlyStopping, keras.callbacks.ReduceLROnPlateau)
        rate = _changes.scalars(optimizer)[_changes.RATE]
        bests = [(c, getattr(c, "best", None)) for c in self.callbacks.all if isinstance(c, kinds)]
        try:
            yield
        except BaseException:
            if rate is not None and _optimizer.current_rate(optimizer) != rate:
                optimizer.learning_rate = rate
                say(f"the learning rate is {rate} again, so that the same call gives the same job")
            for callback, best in bests:  # some releases of Keras would keep it for the call that resumes
                callback.best = best
            if self.first_run:
                with contextlib.suppress(Exception):  # as for a full disk; the caller gets the first error
                    self.identity.note_interruption(self.first_run)
            raise

    def _train_run(self, workspace: Workspace) -> set[str]:
        """Begin or resume a run. Return the changes with which the fit continues, if it does."""
        choice = self.choice
        jobs = Jobs(workspace, choice.data, self.sizing, self.identity, self.effects, is_continuation=not self.is_first)
        newest = jobs.plan(choice.t)
        resumed = jobs.resume(newest)
        reading = self.request.training.reading
        if not resumed and (reading.is_inexact or reading.prefers_storing):
            self._choose_again(workspace)
            return self._train_run(workspace)
        if self.is_first:
            say_short_epochs(self.request.epochs)
            choice.t.warn()
        if not resumed and (changes := self._begin_callbacks(choice.t)):
            return changes
        planned, run = resumed or (newest, jobs.begin(newest))
        if planned is not newest:  # its layers may have other names
            check(planned.t, workspace)
        _legend.write(run.path, planned.t, planned.job)
        if self.is_first:
            announce(choice, newest.plan, run, self.placement, self.sizing, self.verbose)
        self.first_run = self.first_run or run
        self.page.add_run(run)
        self.hooks.record_epoch = functools.partial(self.page.add_epoch, planned.t, run)
        changes = Follower(planned.t, run, self.placement, self.hooks).train(is_new=not resumed)
        if changes:
            with contextlib.suppress(FileNotFoundError):  # the state of its last epoch is all that is needed
                shutil.rmtree(run.path / "checkpoints")
            workspace.continue_after(run)
        return changes

    def _choose_again(self, workspace: Workspace) -> None:
        """Open the data as for a new run, after the run of an earlier release has proved to be that of another fit."""
        request, refusals = self.request, Refusals()
        _opening.open_exactly(request, refusals)
        _opening.open_by_default(request, refusals)
        request.epochs.steps = request.training.reading.steps
        self.choice = choose(request, self.sizing, lambda: workspace, refusals)
        self.identity.note_start()

    def _begin_callbacks(self, t: Converted) -> set[str]:
        """Call the hooks that precede the first step, if they could change the run. Return their changes."""
        hooks, epochs = self.hooks, t.epochs
        if not self.callbacks.may_change or not self.is_first:
            return set()
        if self.callbacks.scheduler:  # its rates follow from the one before the first epoch
            t.epoch_rates(_optimizer.iterations(self.model.optimizer))
        hooks.watch.remember()
        hooks.begin_training(epochs.numbers.stop, epochs.steps or (None if epochs.is_fed else epochs.batches), True)
        if (restored := self.callbacks.restored_epoch(self.model) or 0) > epochs.numbers.start:
            hooks.begin_at(restored, epochs.numbers.stop)
            return hooks.take_changes() | {_changes.EPOCH}
        hooks.begin_epoch(epochs.numbers.start, is_observed=True)
        changes = hooks.take_changes()
        if changes == {_changes.RATE} and epochs.is_fed and not self.callbacks.plateau:  # the feed has the rate
            changes = set()
        if not changes:
            hooks.begin_first_batch()
        return changes

    def _continue(self, changes: set[str], workspace: Callable[[], Workspace]) -> None:
        """Choose the conversion for the rest of the fit, after callbacks have made some changes."""
        request, callbacks = self.request, self.callbacks
        _optimizer.require_compiled_after_freezing(self.model)
        request.epochs = replace(request.epochs, numbers=range(self.hooks.begun, request.epochs.numbers.stop))
        if not self.is_first and self.verbose:
            say(f"callbacks have changed {_listed(changes)}, so a new run continues with epoch {self.hooks.begun + 1}")
        callbacks.stops_in_python = bool(callbacks.stopping)
        has_same_steps = self.choice.is_traced and changes <= {_changes.WEIGHTS, _changes.VARIABLES}
        if has_same_steps and not (callbacks.scheduler or callbacks.plateau):  # its steps take all values as inputs
            self.choice.t.epochs = request.epochs
            return
        self._prepare_conversion(changes)
        self.choice = choose(request, self.sizing, workspace, Refusals(), self.choice.obstacle)

    def _prepare_conversion(self, changes: set[str]) -> None:
        """Divide the work and open the data for a new job."""
        request, callbacks = self.request, self.callbacks
        request.epochs.steps = request.training.reading.steps
        callbacks.leave_to_python(callbacks.scheduler, callbacks.plateau)  # a new job would not know their states
        for data in request.data:
            if not data.source or data.source.fed:
                continue
            # What has changed once may change in each epoch, which a feed follows without another run.
            may_recur = data.name in changes or _changes.RATE in changes and data is request.training
            may_feed = self.choice.is_traced or not self.sizing.enlarges_batch(request)
            if may_recur and may_feed and not data.source.augment:
                _opening.feed_instead(data, "a callback changes it or the learning rate")
            else:
                data.source = open_source(data.given, data.reading)

    @contextlib.contextmanager
    def _explaining(self, changes: set[str]) -> Iterator[None]:
        """Replace a TranslationError, which says that nothing was trained."""
        try:
            yield
        except TranslationError as error:
            if self.is_first:
                raise
            cause = f"callbacks have changed {_listed(changes)} after epoch {self.hooks.begun}"
            lines = [f"{cause}. The model has those weights, but dlnode cannot continue:", *error.parts]
            raise RuntimeError("\n  ".join(lines)) from None


def _listed(changes: set[str]) -> str:
    return " and ".join(sorted(changes))
