"""Completes the job for the stored data, and finds the run that it begins or resumes."""

from __future__ import annotations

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
from dlnode.keras._runs._identity import Identity, Unidentified

_UNIDENTIFIED = (
    "x: {} may have trained on other data, since x begins with another batch, and has neither arrays nor file names "
    "that identify it. To resume that run, pass same_data=True. To begin a new one, choose another dir"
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
        self, workspace: Workspace, data: JobData, sizing: Sizing, identity: Identity, is_continuation: bool
    ) -> None:
        """`is_continuation` says that an earlier run of this fit has just ended."""
        self.workspace, self.data, self.sizing = workspace, data, sizing
        self.identity, self.is_continuation = identity, is_continuation
        self.unidentified: Run | None = None  # that `resume` would have taken if it knew the data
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
        t.has_rounds = plan.get("sync", {}).get("local_steps", 1) > 1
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
            return resumed
        unidentified = self.unidentified
        for run in self.workspace.finished():
            is_same = run.version == newest.t.version and run.key == newest.key
            if is_same and self.identity.may_repeat(run, run.was_returned) and self._take(run, newest.t):
                say(f"{run.path} has finished this fit, so its result is taken. To train again, choose another dir")
                return newest, run
            self.reasons.pop(run.path, None)
        if unidentified:
            raise TranslationError(_UNIDENTIFIED.format(unidentified.path))
        return None

    def _resume_interrupted(self, newest: Planned) -> tuple[Planned, Run] | None:
        """Return an unfinished run of this fit, or a finished one that has led to an unfinished one."""
        by_version: dict[int, Planned | None] = {newest.t.version: newest}
        for run in self.workspace.candidates():
            if run.version not in by_version and run.version < newest.t.version:
                by_version[run.version] = self._plan_as_of(run.version, newest)
            planned = by_version.get(run.version)
            if planned and planned.t.has_arguments_of(run, planned.key, planned.job, self.sizing):
                if self._take(run, planned.t):
                    if run.result:
                        say(f"taking the result of {run.path}, which had finished before the script was interrupted")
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

    def _take(self, run: Run, t: Converted) -> bool:
        """Take a run with the arguments of this fit, unless it began otherwise, or another fit has just taken it."""
        start, frozen = run.path / _job_file.WEIGHTS, t.frozen
        has_same_frozen = _variables.has_values(start, frozen)
        if not has_same_frozen and t.rules.compares_frozen_weights:
            self.reasons[run.path] = f"{run.path.name} began with other {t.FROZEN}"
            return False
        if not t.has_steps_of(run, Path(tempfile.mkdtemp(dir=self.workspace.scratch))):
            self.reasons[run.path] = f"{run.path.name} began with a model, loss or optimizer that computes other steps"
            return False
        if not self._was_given_the_same(run, t) or not self.workspace.take(run):
            return False
        if not has_same_frozen:
            warn(f"{run.path} began with other weights in its frozen layers, which replace those of the model")
            _variables.load(start, frozen)
        if run.given and not run.result:  # its result will be the work of the present callbacks
            run.given["callbacks"] = self.identity.callbacks
            run.save()
        _prepare(run, t)
        return True

    def _was_given_the_same(self, run: Run, t: Converted) -> bool:
        if run.given and (run.given["is_continuation"] or self.is_continuation):  # the fit's first run was compared
            previous = self.workspace.previous
            is_next = self.is_continuation and previous and run.follows == previous.name
            return bool(is_next and run.given["is_continuation"])
        try:
            difference = self.identity.difference(run, t)
        except Unidentified:
            self.unidentified = self.unidentified or run
            return False
        if difference:
            self.reasons[run.path] = f"{run.path.name} began with {difference}"
        return not difference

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


def _checkpoint_section(t: Converted, has_kept_history: bool) -> Json:
    """The states may have a short history only if Python has got those of all earlier epochs."""
    has_states = t.callbacks.needs_weights
    return {"epoch_states": has_states} | ({"short_history": True} if has_states and has_kept_history else {})


def _prepare(run: Run, t: Converted) -> None:
    """Adapt a stored run and the callbacks to each other. The observers may have changed since it began."""
    job, callbacks = run.path / "job.yaml", t.callbacks
    t.resume(run)
    callbacks.stops_in_python = bool(callbacks.stopping) and "early_stopping" not in _job_file.read(job)
    _loading.write_places(run.path, t)
    if not run.result:
        say(f"resuming {run.path}; the model's new initial weights are ignored")
        checkpoint = _checkpoint_section(t, _job_file.read(job).get("checkpoint", {}).get("short_history", False))
        _job_file.update(job, checkpoint=checkpoint, batch_logs=callbacks.needs_batch_logs)
