"""Follows the events of a run: passes them to the callbacks, and lets the feed advance as far as those allow."""

import contextlib
import functools
import math
import shutil
from collections.abc import Iterator
from pathlib import Path

import keras

from dlnode._data import _blocks
from dlnode._data._feeder import Feeder
from dlnode._data._pace import Pace, Remedies
from dlnode._json import Json
from dlnode._refusals import TranslationError, warn
from dlnode._run import _checkpoints, _events
from dlnode._run._child import ProgramError
from dlnode._run._events import Events
from dlnode._run._history import History
from dlnode._run._process import Placement
from dlnode._run._states import States
from dlnode._run._workspace import Run
from dlnode.keras import _optimizer
from dlnode.keras._callbacks._batch_logs import BatchLogs, Stopped
from dlnode.keras._callbacks._epochs import EpochCallbacks
from dlnode.keras._callbacks._hooks import Hooks
from dlnode.keras._callbacks._lending import Lender, Loan
from dlnode.keras._callbacks._progress import Progress
from dlnode.keras._callbacks._rereading import Rereading
from dlnode.keras._callbacks._sources import Sources
from dlnode.keras._callbacks._weights import Weights
from dlnode.keras._converted import Converted
from dlnode.keras._data._feed import feed_of

REMEDIES = Remedies(
    "Read in parallel (workers= of a PyDataset, num_parallel_calls= of map), cache what is not random, "
    "or augment with layers such as RandomFlip",
    "scale them with a Rescaling layer",
    "speed up its callbacks",
)

_OTHER_BATCHES = (
    "{}: it begins as in the finished fit of {}, but its later batches differ, and it was read to find that out. "
    "Run the script again to train on this data. To take that result anyway, pass same_data=True"
)


class Follower:
    """Epochs count from 1, as in the job."""

    def __init__(self, t: Converted, run: Run, placement: Placement, hooks: Hooks) -> None:
        self.t, self.run, self.placement, self.hooks = t, run, placement, hooks
        self.model, self.callbacks, self.numbers = t.model, t.callbacks, t.epochs.numbers
        self.progress = Progress(t.epochs, hooks.verbose)
        self.history = History(run.path)
        self.states = States(run.path, self.history, placement)
        self.weights = Weights(t, run, hooks, self.progress.say)
        self.lender = Lender(t, self._load_step, lambda: self.weights.step)
        hooks.lending = functools.partial(self.lender.lending, Loan(None))
        self.batches = BatchLogs(t, hooks, self.weights, self.lender, self.progress.say)
        self.reported_step = 0  # the latest one that the nodes have done, and that no callback can still prevent
        self.end: _events.End | None = None  # once the program has reported it
        self.feeder: Feeder | None = None
        self.sources: Sources | None = None
        if t.request.fed_kinds:
            self.feeder = Feeder(feed_of(t, run, self._lending_to_source), run)
            self.rereading = Rereading(self.feeder, run.path)
            self.sources = Sources(t, run, self.feeder, self._may_read, self._note)
        parts = self.history, hooks, self.progress, self.batches, self.sources
        self.epochs = EpochCallbacks(t, *parts, self._show_batches)
        self.pace = Pace(self.feeder, placement.is_remote, REMEDIES) if self.feeder else None

    def train(self, is_new: bool) -> set[str]:
        """Train the run unless it is finished. Return the changes with which another run has to continue the fit."""
        is_taken = bool(self.run.result)
        steps = self.t.epochs.steps or (None if self.t.epochs.is_fed else self.t.epochs.batches)
        self.hooks.begin_training(self.numbers.stop, steps, is_observed=not is_taken)
        if is_taken:
            self.hooks.watch.remember_model()
        else:
            self.hooks.admit_observers()
        result = self.run.result or self._supervise(is_new)
        if is_taken and self.feeder:
            self._skip_data(self.feeder, result)
        with self.run.completing(result):
            self.states.forget_cut()
            if not result.get("changes"):
                self.epochs.finish(result)
            elif is_taken:
                self.epochs.repeat_last(result)
        self._keep_unused(self.run.path / result["checkpoint"])
        _blocks.remove(self.run.path)
        return set(result.get("changes", ()))

    def _skip_data(self, feeder: Feeder, result: Json) -> None:
        """Bring the sources past a run that an earlier process has finished."""
        manifest = _checkpoints.manifest(self.run.path / result["checkpoint"])
        self.rereading.expect(manifest["step"])
        feeder.skip(manifest["epoch"] + len(result.get("cut", ())), manifest["step"])
        if self.t.request.must_repeat_data and (name := self.rereading.other_source()):
            if self.run.given:
                self.run.given["had_other_batches"] = name
                self.run.save()
            raise TranslationError(_OTHER_BATCHES.format(name, self.run.path))

    def _keep_unused(self, checkpoint: Path) -> None:
        """Let the iterators keep the batches that follow the state with which the run ends."""
        if self.feeder:
            self.feeder.note_used(_checkpoints.manifest(checkpoint)["step"], self.epochs.ended)

    # The events

    def _supervise(self, is_new: bool) -> Json:
        """Run the program. Whatever ends this early, such as Ctrl-C, the nodes save their state first."""
        step = _optimizer.iterations(self.model.optimizer)
        self.epochs.is_resuming = not is_new
        if is_new:
            self.epochs.begin(1, is_observed=True)
            self.progress.begin(1)
            self.weights.step = 0
        self.hooks.accept_changes()  # the run has begun with them, now or in an earlier process
        with contextlib.ExitStack() as stack:
            stack.callback(self.states.close)
            if self.callbacks.needs_batch_logs and not self.states.cut:
                self.states.keep_checkpoint(math.inf)  # the nodes resume from it
            if self.feeder and not self.states.cut:
                self._open_feed(self.feeder, stack)
            events = Events(self.run.path, self.placement, self._awaits_batches(), client="keras")
            stack.callback(events.close)
            try:
                try:
                    if self.states.cut:
                        return self._end_early(self.states.cut, events)
                    with self.lender.following():
                        return self._follow(events)
                except Stopped as stop:
                    self.states.keep_cut(stop.report)
                    return self._end_early(stop.report, events)
            except BaseException as error:
                if (
                    not self.callbacks.needs_weights and not self.weights.step
                ):  # the model still has the weights of that step
                    _optimizer.set_iterations(self.model.optimizer, step)
                self._abort(events, error)
                raise
            finally:
                self.progress.end_line()

    def _open_feed(self, feeder: Feeder, stack: contextlib.ExitStack) -> None:
        feeder.open()
        stack.callback(feeder.close)
        self.reported_step = feeder.saved_steps
        self._limit_steps(feeder.saved_steps)
        self.rereading.expect(feeder.position.steps)
        stack.enter_context(self.rereading.recording())
        if self.t.request.must_repeat_data:
            self.rereading.read_known(feeder)
            self.rereading.require_same()

    def _abort(self, events: Events, error: BaseException) -> None:
        if isinstance(error, ProgramError):
            error.args = (self.t.in_keras_terms(str(error)),)
            # A batch may be the cause, and no node has a later state than the checkpoints.
            if not self.run.is_remote and not self.states.cut:
                _blocks.remove(self.run.path)
            return
        self.progress.say("stopping, and saving the state")
        try:
            self._load_saved(events.stop(self._show) or self.end)
        except ProgramError as failure:  # the caller gets the first error
            self.progress.say(str(failure))

    def _follow(self, events: Events) -> Json:
        """Return the checkpoint that the model gets, and its hash."""
        for event in self._read(events):
            if isinstance(event, _events.Message):
                self._show(event)
            elif isinstance(event, _events.Progress):
                self._progress(event.report)
            elif isinstance(event, _events.BatchLogs):
                self.batches.add(event.logs)
            elif isinstance(event, _events.Epoch) and not self.callbacks.needs_weights:
                self.epochs.end_without_state(event.report)
            elif isinstance(event, _events.EpochState) and (ending := self._epoch_state(event.path, events)):
                return ending
            elif isinstance(event, _events.End):
                self.end = event
            self._show_batches()
            if self.feeder:
                self.feeder.note_used(self._last_step, self.epochs.ended)
            if isinstance(event, _events.Progress) and self.feeder:
                if self.feeder.has_run_dry(event.report["step"], self.epochs.ended):
                    return self._end_without_data(self.feeder, events)
        end = self.end
        if not end or not end.is_finished:
            self._load_saved(end)
            raise ProgramError("the run was stopped before its end")
        return {"checkpoint": str(end.checkpoint), "model_sha256": end.model_sha256, "stopped": False}

    def _read(self, events: Events) -> Iterator[_events.Event]:
        """Yield the events. While there is none, write the feed, or let others use the model."""

        def work() -> bool:
            with self.lender.working():
                return self._feed()

        unread = events.read(work if self.feeder else None)
        while True:
            with self.lender.lending(Loan(self._last_step)):
                event = next(unread, None)
            if event is None:
                return
            yield event

    def _note(self, text: str) -> None:
        if self.hooks.verbose:
            self.progress.say(text)

    def _show(self, message: _events.Message) -> None:
        if message.is_warning or self.hooks.verbose and message.is_news:
            self.progress.say(self.t.in_keras_terms(message.text))

    def _progress(self, report: Json) -> None:
        if self.placement.size > 1:
            self.progress.show_nodes(report["world"], self.placement.size)
        if self.epochs.is_resuming and report["world"] and (self.feeder or self.callbacks.for_batches):
            self.epochs.resume(report["epoch"])
        if not self.callbacks.needs_weights or report["epoch"] == self.epochs.begun:
            self.reported_step = max(self.reported_step, report["step"])
            self.progress.update(report["epoch"], report["step"], self.epochs.training_logs(report))
        if self.callbacks.for_batches:
            self.states.keep_checkpoint(self.batches.step)
        if not (feeder := self.feeder):
            return
        if not self.callbacks.needs_weights and not self._follows_epochs:  # the job has decided to continue
            feeder.open_epoch = max(feeder.open_epoch, report["epoch"])
        if report.get("waiting") and not self.batches.queue:  # the logs of the last steps may have been lost
            self._limit_steps(report["step"])
            self.batches.step = max(self.batches.step, report["step"])
        if self.pace and (text := self.pace.advice(report, feeder.position.steps)):
            self.progress.say(text)

    def _epoch_state(self, state: Path, events: Events) -> Json | None:
        """Show an epoch to all callbacks, and let training continue. Return the run's result if they end it."""
        self.history.keep(state)
        self.epochs.end_with_state(state)
        if self.hooks.is_stopped or self.epochs.changes:
            events.stop(self._show)  # until then, the state stays where a resumed fit would show it again
            return self._result(state) | {"changes": sorted(self.epochs.changes)}
        self.reported_step = max(self.reported_step, _checkpoints.manifest(state)["step"])
        self.states.keep_epoch(state)
        self.weights.forget_earlier_best()
        events.has_batch_logs = self._awaits_batches()
        return None

    def _end_early(self, report: Json, events: Events) -> Json:
        """Return the result of a run that a callback has stopped within an epoch. The nodes' later steps are void."""
        try:
            events.stop(self._show)
        except ProgramError as failure:  # of one of those steps
            self.progress.say(str(failure))
        if self.epochs.is_resuming and not self.hooks.is_stopped:  # an earlier process has seen the stop
            self.epochs.resume_stopped(self.states.after(report["step"]), report["epoch"])
            self.batches.step = report["step"]
        if self.weights.step != self.batches.step:
            self._load_step(self.batches.step)
        state = self.states.after(report["step"])
        self.epochs.end_early(state, report)
        return self._result(state) | {"cut": [report]}

    def _result(self, state: Path) -> Json:
        """Keep the state with which callbacks have ended the run."""
        kept = self.run.path / "last-epoch"
        if kept.exists():
            shutil.rmtree(kept)
        state.rename(kept)
        self.weights.forget_earlier_best()
        return {"checkpoint": kept.name, "model_sha256": _checkpoints.model_sha256(kept), "stopped": True}

    def _load_saved(self, end: _events.End | None) -> None:
        if end and end.checkpoint:
            checkpoint = self.run.path / end.checkpoint
            self.weights.load(checkpoint)
            self._keep_unused(checkpoint)
            self.progress.say(f"the model has the saved weights of step {_checkpoints.manifest(checkpoint)['step']}")

    # The feed and the batches

    def _feed(self) -> bool:
        """Write the next batch, if there is one. It reads no epoch that a callback could still change or prevent."""
        assert self.feeder and self.sources
        self.sources.compare()
        is_open_ended = not (self.callbacks.may_change or self.callbacks.stopping or self._follows_epochs)
        latest = len(self.numbers) if is_open_ended else self.epochs.begun
        self.feeder.open_epoch = max(self.feeder.open_epoch, latest)
        self.feeder.needed_batch = self.states.base_batches if self.callbacks.for_batches else math.inf
        return self.feeder.advance()

    @property
    def _follows_epochs(self) -> bool:
        return bool(self.sources and self.sources.follows_epochs)

    def _may_read(self) -> bool:
        """Report whether the hooks have seen all training batches of the feed, and let them begin the next one."""
        assert self.feeder
        at = self.feeder.written
        if at.in_epoch % self.batches.period or not self.callbacks.for_batches:
            return True
        if self._last_step < self.feeder.trainable_steps or self.epochs.begun < at.epoch or self.epochs.is_resuming:
            return False
        if keras.backend.backend() != "torch":  # whose loop reads a batch before it begins it
            self.batches.step = self._last_step
            self.batches.begin_early(at.epoch, at.in_epoch)
        return True

    def _limit_steps(self, shown: int) -> None:
        if self.feeder and self.callbacks.for_batches and self.callbacks.has_custom_code:
            self.feeder.allow_steps_after(shown)

    def _end_without_data(self, feeder: Feeder, events: Events) -> Json:
        if feeder.error:
            raise feeder.error
        if not self.epochs.ended:
            raise ValueError(f"x has no batches left in epoch {self.numbers.start + 1}")
        last = self.numbers[self.epochs.ended - 1] + 1
        warn(f"x has no batches left after epoch {last}, so training ends there")
        end = events.stop(self._show)
        if not end or not end.checkpoint:
            raise ProgramError("the nodes have ended without a checkpoint")
        sha256 = _checkpoints.model_sha256(self.run.path / end.checkpoint)
        return {"checkpoint": str(end.checkpoint), "model_sha256": sha256, "stopped": True}

    def _awaits_batches(self) -> bool:
        """Report whether the logs of the running epoch's batches must be shown before its state."""
        return bool(self.callbacks.for_batches) or self.callbacks.has_custom_code and self.model.stop_training

    def _show_batches(self) -> None:
        epoch = self.epochs.begun
        if epoch == self.epochs.ended or not self.batches.queue:
            return
        with self.epochs.guarding():
            self.batches.show_training(epoch, self.progress.ends.get(epoch - 1, 0))
        self._limit_steps(self.batches.step)

    # The model

    @property
    def _last_step(self) -> int:
        """The step of the last result: of the last batch that the hooks have seen, or else that the nodes have done."""
        if not self.callbacks.for_batches:
            return max(self.reported_step, self.states.base_step)
        return max(self.batches.step, self.states.base_step, self.feeder.saved_steps if self.feeder else 0)

    def _lending_to_source(self, is_validation: bool) -> contextlib.AbstractContextManager[None]:
        def step(is_source: bool) -> int:
            assert self.sources
            if not is_source and self.callbacks.for_batches:  # a hook may still prevent the later steps
                return self._last_step
            return max(self.sources.step_for(is_validation, is_source), self._last_step)

        return self.lender.lending(Loan(self._last_step, source_step=step))

    def _load_step(self, step: int) -> None:
        self.batches.require_unchanged()
        if not self.states.child and not self.hooks.is_stopped:
            self._note("the weights are used within the run, so this machine recomputes the steps before that use")
        if not self.callbacks.for_batches and not self.states.cut:
            self.states.keep_checkpoint(math.inf if self.feeder else step)  # a feed deletes the batches before it
            step = max(step, self.states.base_step)
        if step < self.states.position:  # a source has had a later state
            self.states.end_process()
        self.weights.load(self.states.after(step))
