"""Completes the job for the stored data, and finds the run that it begins or resumes."""

import math
import tempfile
from dataclasses import dataclass, replace
from pathlib import Path

from dlnode._data._store import store_batch
from dlnode._json import Json
from dlnode._messages import say
from dlnode._refusals import TranslationError, warn
from dlnode._run import _job_file
from dlnode._run._workspace import Run, Workspace
from dlnode.keras import _optimizer, _private, _variables, _versions
from dlnode.keras._arguments import Sizing
from dlnode.keras._converted import Converted
from dlnode.keras._data._opening import EXAMPLE, JobData
from dlnode.keras._runs import _loading
from dlnode.keras._runs._effects import Effects, restore_files
from dlnode.keras._runs._identity import Identity, Match

_UNIDENTIFIED = (
    "{}: {} may have had other data, since this begins with another batch, and dlnode cannot tell whether that is by "
    "chance. To resume that run, pass same_data=True. To begin a new one, choose another dir"
)
_UNVERIFIABLE = (
    "the result of {} is not taken, since reading its data again would not show whether that has changed "
    "(if it has not, pass same_data=True)"
)


@dataclass
class Planned:
    t: Converted
    job: Json  # without the fields that depend on the initial state
    plan: Json  # the answer of `dlnode job plan`
    key: str  # from before a callback could set another learning rate


class Jobs:
    """The jobs of one fit, whose data is stored at some paths and has been checked in the scratch directory."""

    def __init__(
        self,
        workspace: Workspace,
        data: JobData,
        sizing: Sizing,
        identity: Identity,
        effects: Effects,
        is_continuation: bool,
    ) -> None:
        """`is_continuation` says that an earlier run of this fit has just ended."""
        self.workspace, self.data, self.sizing = workspace, data, sizing
        self.identity, self.effects, self.is_continuation = identity, effects, is_continuation
        self.doubts: list[tuple[Match, str, Planned, Run]] = []  # the runs that may have had the data of an argument
        self.reasons: dict[Path, str] = {}  # why `resume` has not taken a run

    def plan(self, t: Converted) -> Planned:
        """Return the job with its `batch` and `sync`. Where it trains has no effect on them."""
        epochs, sizing = t.epochs, self.sizing
        job: Json = {
            **t.model_job(**self.data.paths),
            **t.fields,
            "batch": {"global": epochs.batch_size},
            "shuffle": "global" if self.data.shuffle else "none",
            "epochs": len(epochs.numbers),
            "steps_per_epoch": epochs.steps or 0,
            "checkpoint": {"epoch_states": t.callbacks.needs_weights},
        }
        if sizing.microbatch:
            job["batch"]["microbatch"] = min(sizing.microbatch, epochs.batch_size)
        plan = t.plan(job, sizing, self.workspace.scratch)
        job |= {name: plan[name] for name in ("batch", "sync") if name in plan}
        t.local_steps = _local_steps(job)
        t.epochs = replace(epochs, batch_size=plan["batch"]["global"])
        if epochs.steps:
            job["steps_per_epoch"] = t.epochs.steps = math.ceil(epochs.steps / t.epochs.growth)
        if any(data.is_fed for data in t.request.data):
            training, validation = (bool(source and source.fed) for source in (t.training, t.validation))
            job["feed"] = {"training": training, "validation": validation, "largest_batch": t.largest_batch(job)}
        return Planned(t, job, plan, t.key(job, sizing))

    def resume(self, newest: Planned) -> tuple[Planned, Run] | None:
        """Return the run that this fit continues or repeats, and the conversion by the rules with which it began."""
        if resumed := self._resume_interrupted(newest):
            self._verify_later(resumed[1])
            return resumed
        for run in self.workspace.finished():
            is_same = run.version == newest.t.version and run.key == newest.key
            if is_same and self.identity.may_repeat(run) and self._is_repeated(run, newest) and self._take(run, newest):
                self._verify_later(run)
                taken = "is taken if the data is the same" if newest.t.request.must_repeat_data else "is taken"
                say(f"{run.path} has finished this fit, so its result {taken}. To train again, choose another dir")
                return newest, run
        for match, name, planned, run in sorted(self.doubts, key=lambda doubt: doubt[0]):
            if not newest.t.request.same_data and match == Match.UNKNOWN:
                raise TranslationError(_UNIDENTIFIED.format(name, run.path))
            if self._take_interrupted(run, planned):
                newest.t.request.must_repeat_data = not newest.t.request.same_data
                return planned, run
        return None

    def _verify_later(self, run: Run) -> None:
        """Have the fed data compared with the batches of a run, while it is read up to where that was."""
        request = self.identity.request
        request.must_repeat_data |= not request.same_data and self.identity.can_verify(run)

    def _resume_interrupted(self, newest: Planned) -> tuple[Planned, Run] | None:
        """Return an unfinished run of this fit, or a finished one that has led to an unfinished one."""
        by_version: dict[int, Planned | None] = {newest.t.version: newest}
        for run in self.workspace.candidates():
            if run.version not in by_version and run.version < newest.t.version:
                by_version[run.version] = self._plan_as_of(run.version, newest)
            planned = by_version.get(run.version)
            if planned and planned.t.has_arguments_of(run, planned.key, planned.job, self.sizing):
                if self._is_interrupted(run, planned) and self._take_interrupted(run, planned):
                    return planned, run
            elif run.version == 1 and (wrong := " and ".join(sorted(newest.t.corrections))):
                self.reasons[run.path] = f"an earlier release began {run.path.name}, and translated {wrong} wrongly"
        return None

    def _plan_as_of(self, version: int, newest: Planned) -> Planned | None:
        """Return the job by older rules, or None if those could not train this model."""
        t = newest.t.as_of(version)
        if t is newest.t:
            return newest
        try:
            return self.plan(t) if t else None
        except TranslationError:
            return None

    def _is_interrupted(self, run: Run, planned: Planned) -> bool:
        """Report whether a candidate with the arguments of this fit is surely its run. Note it if only perhaps."""
        match, name = self._match(run, planned.t, self.reasons)
        if match == Match.OTHER and not (name and planned.t.request.same_data):
            return False
        if not self._has_effects(run, is_on_the_way=True):
            return False
        if match > Match.ALIKE:
            self.doubts.append((match, name, planned, run))
        return match <= Match.ALIKE

    def _is_repeated(self, run: Run, planned: Planned) -> bool:
        """Report whether a finished run with the arguments of this fit has done all that this would do."""
        if self._match(run, planned.t, {})[0] != Match.EQUAL or not self._has_effects(run, is_on_the_way=False):
            return False
        if self.identity.may_be_outdated(run) and not planned.t.request.same_data:
            self.reasons[run.path] = _UNVERIFIABLE.format(run.path.name)
            return False
        return True

    def _has_effects(self, run: Run, is_on_the_way: bool) -> bool:
        if obstacle := self.effects.obstacle(run, is_on_the_way):
            self.reasons[run.path] = f"the result of {run.path.name} is not taken, since {obstacle}"
        return not obstacle

    def _match(self, run: Run, t: Converted, reasons: dict[Path, str]) -> tuple[Match, str]:
        """Compare a run with this fit. If all but the data is the same, also return the argument that matches worst."""
        given, previous = run.given, self.workspace.previous
        is_chained = given and (given["is_continuation"] or self.is_continuation)  # the fit's first run was compared
        if given and is_chained:
            if not (self.is_continuation and given["is_continuation"] and previous and run.follows == previous.name):
                return Match.OTHER, ""
        if t.rules.compares_frozen_weights and not _variables.has_values(run.path / _job_file.WEIGHTS, t.frozen):
            difference = f"other {t.FROZEN}"
        elif not t.has_steps_of(run, Path(tempfile.mkdtemp(dir=self.workspace.scratch))):
            difference = "a model, loss or optimizer that computes other steps"
        else:
            difference = self.identity.difference(run, given, t) if given and not is_chained else ""
        if difference:
            reasons[run.path] = f"{run.path.name} began with {difference}"
            return Match.OTHER, ""
        match, name = self.identity.match(run, given) if given and not is_chained else (Match.EQUAL, "")
        if match == Match.OTHER:
            reasons[run.path] = f"{run.path.name} began with other data in {name} (if not, pass same_data=True)"
        return match, name

    def _take_interrupted(self, run: Run, planned: Planned) -> bool:
        is_taken = self._take(run, planned)
        if is_taken and run.result:
            say(f"taking the result of {run.path}, which had finished before the script was interrupted")
        return is_taken

    def _take(self, run: Run, planned: Planned) -> bool:
        """Take a run, unless another fit has just taken it."""
        t, start = planned.t, run.path / _job_file.WEIGHTS
        if not self.workspace.take(run):
            return False
        if not t.rules.compares_frozen_weights and not _variables.has_values(start, t.frozen):
            warn(f"{run.path} began with other weights in its frozen layers, which replace those of the model")
            _variables.load(start, t.frozen)
        restore_files(run, self.workspace.candidates())
        _prepare(run, t)
        return True

    def begin(self, planned: Planned) -> Run:
        self.workspace.say_why_new(self.reasons)
        t, optimizer = planned.t, planned.t.model.optimizer
        step = _optimizer.iterations(optimizer)
        directory = self.workspace.scratch / "run"
        directory.mkdir(mode=0o700)
        if fed := t.training.fed:
            store_batch(directory / EXAMPLE, t.example_arrays(fed.example))
        _variables.save(directory / _job_file.WEIGHTS, t.start())
        job = t.starting_at(planned.job, step, _private.seed()) | {"batch_logs": t.callbacks.needs_batch_logs}
        job["checkpoint"] = _checkpoint_section(t, has_kept_history=True)
        if t.callbacks.stops_in_python:
            job.pop("early_stopping", None)
        _job_file.write_job(directory / "job.yaml", job, t.origins)
        _loading.write_places(directory, t)
        given, converter = self.identity.record(self.is_continuation), _versions.converter()
        return self.workspace.add(directory, planned.key, step, version=t.version, converter=converter, given=given)


def _local_steps(job: Json) -> int:
    return int(job.get("sync", {}).get("local_steps", 1))


def _checkpoint_section(t: Converted, has_kept_history: bool) -> Json:
    """The states may have a short history only if Python has got those of all earlier epochs."""
    has_states = t.callbacks.needs_weights
    return {"epoch_states": has_states} | ({"short_history": True} if has_states and has_kept_history else {})


def _prepare(run: Run, t: Converted) -> None:
    """Adapt a stored run and the callbacks to each other. The observers may have changed since it began."""
    job, callbacks = run.path / "job.yaml", t.callbacks
    t.resume(run)
    t.local_steps = _local_steps(_job_file.read(job))
    callbacks.stops_in_python = bool(callbacks.stopping) and "early_stopping" not in _job_file.read(job)
    _loading.write_places(run.path, t)
    if not run.result:
        is_start = _variables.has_values(run.path / _job_file.WEIGHTS, t.trained)
        say(f"resuming {run.path}" + ("" if is_start else "; its saved weights replace those of the model"))
        checkpoint = _checkpoint_section(t, _job_file.read(job).get("checkpoint", {}).get("short_history", False))
        _job_file.update(job, checkpoint=checkpoint, batch_logs=callbacks.needs_batch_logs)
