"""Trains a program: opens its data, translates it, and follows its run.

If callbacks change something between two epochs that the run cannot follow, the fit continues from there as a second
fit would: with a new translation and a new run.
"""

from __future__ import annotations

import contextlib
import os
import shlex
import shutil
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import keras

from dlnode._data._store import Stored, Unstorable, store
from dlnode._messages import say
from dlnode._refusals import Disagreement, NeedsFeed, Refusals, SeveralShapes, TranslationError, require, warn
from dlnode._run._process import Placement
from dlnode._run._workspace import Run, Workspace, has_runs_of_version
from dlnode.keras import _legend, _optimizer, _private, _schedules
from dlnode.keras._arguments import Data, Request
from dlnode.keras._callbacks import _changes
from dlnode.keras._callbacks._follow import Follower
from dlnode.keras._callbacks._hooks import Hooks
from dlnode.keras._converted import Converted
from dlnode.keras._data import _tf_data
from dlnode.keras._data._batches import for_layers
from dlnode.keras._data._source import SEVERAL_SHAPES
from dlnode.keras._data._sources import open_fed, open_source, stand_in, survey
from dlnode.keras._jobs import EXAMPLE, Jobs, Planned, Sizing
from dlnode.keras._objects import describe
from dlnode.keras._table._check import Checked, check
from dlnode.keras._table._differences import warn_of_differences
from dlnode.keras._table._job import Translation, translate
from dlnode.keras._traced._check import check_traced, warn_of_tracing
from dlnode.keras._traced._job import Tracing, can_trace, why_no_tracing
from dlnode.keras._versions import Rules


class Fit:
    """One call of `fit`."""

    def __init__(self, request: Request, placement: Placement, sizing: Sizing, verbose: int) -> None:
        self.request, self.placement, self.sizing, self.verbose = request, placement, sizing, verbose
        self.model, self.callbacks = request.model, request.callbacks
        self.hooks = Hooks(request, verbose)
        self.is_first = True  # whether no run has begun or was resumed yet
        self.cause = ""  # the obstacle of the table for which the step is traced, if it is

    def train(self, directory: str | os.PathLike[str] | None, refusals: Refusals) -> keras.callbacks.History:
        """Train to the end. `refusals` has the obstacles that the arguments have shown."""
        with contextlib.ExitStack() as stack:
            stack.callback(self._close_readers)
            may_resume_stored = has_runs_of_version(directory, 1)  # that version stored all data
            for data in self.request.data:
                data.reading.prefers_storing = may_resume_stored or self.sizing.machines > 1
                if _tf_data.is_dataset(data.given.x):
                    _tf_data.fill_fragile_caches(data.given.x)
            self._open_data(self.request.data, refusals)
            t = self._translate(refusals)
            workspace = stack.enter_context(Workspace(directory))
            stack.enter_context(self._repeatable())
            while changes := self._train_run(t, workspace):
                with self._explaining(changes):
                    t = self._continuation(changes)
        return self.callbacks.history

    def _close_readers(self) -> None:
        for data in self.request.data:
            if data.source and data.source.fed:
                data.source.fed.reader.close()

    @contextlib.contextmanager
    def _repeatable(self) -> Iterator[None]:
        """After an error, undo what would keep the same call from resuming the run."""
        optimizer, stopping = self.model.optimizer, self.callbacks.stopping
        rate, best = _changes.scalars(optimizer)[_changes.RATE], getattr(stopping, "best", None)
        try:
            yield
        except BaseException:
            if rate is not None and _optimizer.current_rate(optimizer) != rate:
                optimizer.learning_rate = rate
                say(f"the learning rate is {rate} again, so that the same call gives the same job")
            if stopping:  # some releases of Keras would keep it for the call that resumes
                stopping.best = best
            raise

    # The data and the translation

    def _open_data(self, some: list[Data], refusals: Refusals) -> None:
        for data in reversed(some):
            data.reading.may_change = self.callbacks.has_custom_code
            data.reading.is_building = self._is_building(data)
            with refusals.about(data.name):
                if data.reading.is_validation and self.callbacks.reads_validation_batches:
                    data.source = open_fed(data.given, data.reading, "a callback gets the logs of its batches")
                else:
                    data.source = open_source(data.given, data.reading)
        training = self.request.training
        training.source = training.source or stand_in(training.given, self.model)

    def _is_building(self, data: Data) -> bool:
        """Report whether Keras would begin an epoch of the data to build the model."""
        is_probing = keras.backend.backend() != "tensorflow" and not data.reading.is_validation
        return is_probing and not _private.is_built(self.model)

    def _feed_instead(self, data: Data, reason: str) -> None:
        refusals = Refusals()
        with refusals.about(data.name):
            data.source = open_fed(data.given, data.reading, reason)
        refusals.check()

    def _translate(self, found: Refusals) -> Converted:
        """Return the translation or else the traced step, or raise the obstacles with those that were found before."""
        request = self.request
        while True:
            general, of_table = Refusals(), Refusals()
            general.parts, general.errors = list(found.parts), list(found.errors)
            self._divide_work()
            request.other_variables = []
            try:
                t = None if self.cause else translate(request, Rules(), of_table)
                if t and not of_table or not can_trace():
                    self._refuse_feeds(general)
                if general or of_table and not of_table.parts:
                    general.errors += of_table.errors
                    general.parts += of_table.parts if not can_trace() else []
                    self._raise_obstacles(general)
                return t if t and not of_table else self._trace(of_table)
            except NeedsFeed as need:
                self._feed_instead(request.data[need.is_validation], need.reason)

    def _trace(self, of_table: Refusals) -> Converted:
        """Trace the step, after the table has refused the program now or earlier."""
        training, refusals = self.request.training.source, Refusals()
        assert training, "a program without obstacles has its data"
        if not can_trace():
            of_table.parts += why_no_tracing()
            self._raise_obstacles(of_table)
        self.cause = self.cause or of_table.parts[0]
        if preferring := [data for data in self.request.data if data.reading.prefers_storing]:
            for data in preferring:  # neither machines= nor an earlier release needs stored data now
                data.reading.prefers_storing = False
            self._open_data([data for data in preferring if not data.is_fed], refusals)
            refusals.check()
            return self._translate(Refusals())
        with refusals.about(""):
            return Tracing(self.request, training, self.cause)
        self._raise_obstacles(refusals)
        raise AssertionError("an error was recorded")

    def _divide_work(self) -> None:
        """Decide which of the epochs' ends and rates the job knows, and which Python gives it."""
        request, optimizer = self.request, self.model.optimizer
        scheduler, plateau, epochs = self.callbacks.scheduler, self.callbacks.plateau, request.epochs
        epochs.is_fed = request.training.is_fed
        if _optimizer.has_rate_variable(optimizer):
            if scheduler and (epochs.is_fed or not _schedules.is_foreseeable(scheduler, optimizer, epochs.numbers)):
                self.callbacks.leave_to_python(scheduler)
            if plateau and not _optimizer.current_rate(optimizer) > 0:
                self.callbacks.leave_to_python(plateau)

    def _refuse_feeds(self, refusals: Refusals) -> None:
        """Refuse fed data if the job has to be planned anew, as that of a traced step never is."""
        for data in self.request.data:
            if data.source and data.source.fed:
                with refusals.about(data.name):
                    cause = f"it cannot be stored, because {data.source.fed.reason}"
                    require(self.sizing.machines == 1, f"machines= plans new batches for stored data, but {cause}")

    def _raise_obstacles(self, refusals: Refusals) -> None:
        """If there are obstacles, raise them together with those that would show only while the data is stored."""
        for data in self.request.data:
            if refusals.parts and data.source:
                with refusals.about(data.name):
                    survey(data.source, for_layers if not can_trace() else lambda batch: batch)
        refusals.check()

    def _prepare(self, t: Converted, workspace: Workspace) -> tuple[Converted, Checked, Jobs]:
        """Check the translation, and store the data that is not fed. That may change the translation."""
        while True:
            refusals = Refusals()
            with refusals.about(""):
                checked = self._check(t, workspace)
            if refusals.parts and not self.cause and can_trace():
                self.cause = refusals.parts[0]
                t = self._translate(Refusals())
                continue
            self._raise_obstacles(refusals)
            try:
                return t, checked, self._store_data(t, workspace)
            except NeedsFeed as need:
                shutil.rmtree(workspace.scratch / "data")
                self._feed_instead(self.request.data[need.is_validation], need.reason)
                t = self._translate(Refusals())

    def _check(self, t: Converted, workspace: Workspace) -> Checked:
        directory = workspace.scratch / "check"
        shutil.rmtree(directory, ignore_errors=True)  # it exists after an earlier translation
        if isinstance(t, Translation):
            try:
                return check(t, directory)
            except Disagreement as error:
                if can_trace():
                    advice = "please report a bug in dlnode, which traces the step instead"
                    warn(f"{advice}: {error.parts[0]}", RuntimeWarning)
                raise
        assert isinstance(t, Tracing)
        return Checked(t.job_scalars, False, check_traced(t, directory, self.sizing.machines))

    def _store_data(self, t: Converted, workspace: Workspace) -> Jobs:
        directory, epochs = workspace.scratch / "data", t.epochs
        stored = {data.name: _store(t, data, directory) for data in self.request.data if not data.is_fed}
        t.has_short_batch = any(part.has_short_batch for part in stored.values())
        if isinstance(t, Tracing):
            sizes = [_batch_sizes(data, stored.get(data.name)) for data in self.request.data]
            t.trace_for(sizes[0], sizes[1] if len(sizes) > 1 else set())
        kept = f"../{workspace.keep_data(directory).name}" if stored else ""
        paths = {"path": f"{kept}/training"}
        if "validation_data" in stored:
            paths["validation"] = f"{kept}/validation"
        if fed := t.training.fed:
            epochs.batch_size = epochs.program_batch_size = fed.example.size
            epochs.steps = fed.reader.steps
            t.has_short_batch |= fed.is_uneven
            return Jobs(workspace, paths | {"path": EXAMPLE}, False, self.sizing)
        epochs.samples = stored["x"].samples
        epochs.batch_size = epochs.program_batch_size = min(stored["x"].batch_size, stored["x"].samples)
        steps, batches = epochs.steps, epochs.batches
        if steps and epochs.ends()[-1] < steps * len(epochs.numbers) and self.is_first:
            effect = f"epochs that reach its end have fewer than {steps} steps"
            say(f"the data has {batches} batches, so as in Keras, {effect}")
        return Jobs(workspace, paths, stored["x"].shuffle, self.sizing)

    # Runs

    def _train_run(self, t: Converted, workspace: Workspace) -> set[str]:
        """Begin or resume the run of a translation. Return the changes with which the fit continues, if it does."""
        t, checked, jobs = self._prepare(t, workspace)
        newest = jobs.plan(t, checked)
        resumed = jobs.resume(newest)
        if not resumed and self.request.training.reading.prefers_storing and self.sizing.machines == 1:
            return self._train_run(self._translate_again(), workspace)
        if self.is_first and isinstance(t, Translation):
            warn_of_differences(t, checked.has_exact_outputs)
        elif self.is_first and isinstance(t, Tracing):
            warn_of_tracing(t)
        if not resumed and (changes := self._begin_callbacks(t)):
            return changes
        planned, run = resumed or (newest, jobs.begin(newest))
        if planned is not newest:  # its layers may have other names
            checked = self._check(planned.t, workspace)
        _legend.write(run.path, planned.t, planned.job)
        if self.is_first:
            self._say_how(newest, run)
        self.is_first = False
        changes = Follower(planned.t, run, self.placement, checked.scalars, self.hooks).train(is_new=not resumed)
        if changes:
            with contextlib.suppress(FileNotFoundError):  # the state of its last epoch is all that is needed
                shutil.rmtree(run.path / "checkpoints")
            workspace.continue_after(run)
        return changes

    def _translate_again(self) -> Converted:
        """Open the data as for a new run, after the run of an earlier release has proved to be that of another fit."""
        refusals, request = Refusals(), self.request
        for data in request.data:
            data.reading.prefers_storing = False
        self._open_data([data for data in request.data if not data.is_fed], refusals)
        request.epochs.steps = request.training.reading.steps
        return self._translate(refusals)

    def _begin_callbacks(self, t: Converted) -> set[str]:
        """Call the hooks that precede the first step, if they could change the run. Return their changes."""
        hooks, epochs = self.hooks, t.epochs
        if not self.callbacks.may_change or not self.is_first:
            return set()
        if self.callbacks.scheduler:  # its rates follow from the one before the first epoch
            t.epoch_rates(_optimizer.iterations(self.model.optimizer))
        hooks.watch.remember()
        hooks.begin_training(epochs.numbers.stop, epochs.steps or (None if epochs.is_fed else epochs.batches), True)
        hooks.begin_epoch(epochs.numbers.start, is_observed=True)
        changes = hooks.take_changes()
        if changes == {_changes.RATE} and epochs.is_fed and not self.callbacks.plateau:  # the feed has the rate
            changes = set()
        if not changes:
            hooks.begin_first_batch()
        return changes

    def _continuation(self, changes: set[str]) -> Converted:
        """Translate the rest of the fit, after callbacks have made some changes."""
        request, callbacks = self.request, self.callbacks
        numbers = range(self.hooks.begun, request.epochs.numbers.stop)
        request.epochs = replace(request.epochs, numbers=numbers, steps=request.training.reading.steps)
        if not self.is_first and self.verbose:
            say(f"callbacks have changed {_listed(changes)}, so a new run continues with epoch {numbers.start + 1}")
        callbacks.leave_to_python(callbacks.scheduler, callbacks.plateau)  # a new job would not know their states
        callbacks.stops_in_python = bool(callbacks.stopping)
        for data in request.data:
            if not data.source or data.source.fed:
                continue
            # What has changed once may change in each epoch, which a feed follows without another run.
            may_recur = data.name in changes or _changes.RATE in changes and data is request.training
            if may_recur and not data.source.augment and (self.sizing.machines == 1 or self.cause):
                self._feed_instead(data, "a callback changes it or the learning rate")
            else:
                data.source = open_source(data.given, data.reading)
        return self._translate(Refusals())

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

    def _say_how(self, planned: Planned, run: Run) -> None:
        t, plan, placement = planned.t, planned.plan, self.placement
        if self.cause and self.verbose:
            cause = self.cause.removesuffix(" is not supported")
            say(f"tracing the training step, because this part has no translation into dlnode's own layers: {cause}")
        for note in plan["notes"]:
            say(note)
        fed = [(data.name, data.source.fed.reason) for data in self.request.data if data.source and data.source.fed]
        if placement.size > plan["nodes"]:
            say(self._idle_text(planned, is_fed=bool(fed)))
        if run.result:
            return
        for name, reason in fed if self.verbose else ():
            say(f"Python reads {name} while the nodes train, because {reason}")
        if late := self.callbacks.for_batches:
            names = " and ".join(map(describe, late))
            say(f"the batch hooks of {names} get the logs of each batch late, and do not see its weights")
        if placement.is_remote:
            stop = shlex.join(["dlnode", "stop", str(run.path)])
            fate = "wait for its callbacks" if t.callbacks.needs_weights else "keep training"
            fate = "save their state and wait for its data" if fed else fate
            say(f"if Python is killed, the machines {fate}. To stop them: {stop}")

    def _idle_text(self, planned: Planned, is_fed: bool) -> str:
        size, plan = self.placement.size, planned.plan
        idle = f"a step has work for only {plan['nodes']} of the {size} nodes"
        if self.sizing.machines > 1:
            return idle
        if self.cause:
            return f"{idle}, because {plan['limit']}. machines={size} divides the batch among them"
        remedy = f"machines={size} plans the batch for them, which changes the model, and forecasts the gain"
        return f"{idle}, because {plan['limit']}. {'Larger batches would give them work' if is_fed else remedy}"


def _store(t: Converted, data: Data, directory: Path) -> Stored:
    source, is_validation = data.source, data.reading.is_validation
    assert source, "a program without obstacles has its data"
    path = directory / ("validation" if is_validation else "training")
    try:
        return store(path, source, lambda: t.read(source), data.reading.steps if is_validation else None)
    except Unstorable as error:
        raise NeedsFeed(str(error), is_validation) from None
    except SeveralShapes:
        raise NeedsFeed(SEVERAL_SHAPES, is_validation) from None
    except TranslationError as error:
        raise TranslationError(*(f"{data.name}: {part}" for part in error.parts)) from None


def _batch_sizes(data: Data, stored: Stored | None) -> set[int]:
    """Return the sizes that the batches of some data are known to have."""
    if not stored:
        assert data.source, "a program without obstacles has its data"
        return {data.source.batch_size}
    return {min(stored.batch_size, stored.samples), stored.samples % stored.batch_size} - {0}


def _listed(changes: set[str]) -> str:
    return " and ".join(sorted(changes))
