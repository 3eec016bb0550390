"""Completes the job for the stored data, and finds the run that it begins or resumes."""

from __future__ import annotations

import hashlib
import math
from dataclasses import dataclass, field, replace
from pathlib import Path

from dlnode._data._store import store_batch
from dlnode._json import Json
from dlnode._messages import say
from dlnode._refusals import Refusals, warn
from dlnode._run import _job_file
from dlnode._run._workspace import Run, Workspace
from dlnode.keras import _optimizer, _private, _variables
from dlnode.keras._converted import Converted
from dlnode.keras._table._check import Checked, ask
from dlnode.keras._table._job import Translation, translate
from dlnode.keras._traced._job import Tracing
from dlnode.keras._versions import Rules

EXAMPLE = "example"  # the directory in a run that has one batch of its fed training data

_LARGEST_BATCH = 1 << 16  # in a feed, unless the first ones are larger or each sample of a batch needs memory


@dataclass
class Sizing:
    """The arguments of `fit` that decide the job's `batch` and `sync`."""

    machines: int
    link: str | None
    microbatch: int | None


@dataclass
class Planned:
    t: Converted
    job: Json  # without the fields that depend on the initial state
    plan: Json  # the answer of `dlnode job plan`
    sizing: Sizing
    key: str = field(init=False)

    def __post_init__(self) -> None:
        self.key = self._key()  # before a callback can set another learning rate

    def _key(self) -> str:
        """Return a hash that is equal for fits that differ only in their initial state, or in who observes them."""
        identity = self.t.identity(self.t.starting_at(self.job, 0, _private.global_seed()))
        identity |= {"initial_epoch": self.t.epochs.numbers.start, "checkpoint": None}
        identity.pop("batch_logs", None)
        if "feed" in identity:  # the sizes of the first batches may be random
            identity["feed"] = [type(data.given.x).__name__ for data in self.t.request.data if data.is_fed]
        if self.t.epochs.is_fed:
            identity["batch"] = self.sizing.microbatch
        return hashlib.sha256(_job_file.encode(identity).encode()).hexdigest()


class Jobs:
    """The jobs of one fit, whose data is stored at some paths and has been checked in the scratch directory."""

    def __init__(self, workspace: Workspace, paths: dict[str, str], shuffle: bool, sizing: Sizing) -> None:
        self.workspace, self.paths, self.shuffle, self.sizing = workspace, paths, shuffle, sizing
        self.reasons: dict[Path, str] = {}  # why `resume` has not taken a run

    def plan(self, t: Converted, checked: Checked | None = None) -> Planned:
        """Return the job with its `batch` and `sync`. Where it trains has no effect on them."""
        epochs, sizing = t.epochs, self.sizing
        job: Json = {
            **t.model_job(**self.paths),
            **t.fields,
            "batch": {"global": epochs.batch_size},
            "shuffle": "global" if self.shuffle else "none",
            "epochs": len(epochs.numbers),
            "steps_per_epoch": epochs.steps or 0,
            "checkpoint": {"epoch_states": t.callbacks.needs_weights},
        }
        if sizing.microbatch:
            job["batch"]["microbatch"] = min(sizing.microbatch, epochs.batch_size)
        if not isinstance(t, Translation):
            assert checked, "the check of a traced step plans its batch"
            plan = _of_program(job["batch"], checked.plan)
        elif sizing.machines == 1:
            plan = self._split(t, job)
        else:
            passes = {"epochs": math.ceil(epochs.ends()[-1] / epochs.batches), "steps_per_epoch": 0}  # these stay
            flags = f"--machines={sizing.machines}", f"--link={sizing.link or '1Gbit'}"
            plan = ask(t, self.workspace.scratch, job | passes, "plan", *flags)
        job |= {name: plan[name] for name in ("batch", "sync") if name in plan}
        t.has_rounds = plan.get("sync", {}).get("local_steps", 1) > 1
        t.epochs = replace(epochs, batch_size=plan["batch"]["global"])
        if epochs.steps:
            job["steps_per_epoch"] = t.epochs.steps = math.ceil(epochs.steps / t.epochs.growth)
        if any(data.is_fed for data in t.request.data):
            job["feed"] = _feed(t, job)
        return Planned(t, job, plan, sizing)

    def _split(self, t: Translation, job: Json) -> Json:
        """Return the plan that keeps the batch. If it divides a normalized batch, synchronize the job's layers."""
        # This plan needs only the shapes of the data, and the check's batch opens faster.
        question = job | t.model_job(path="check", **({"validation": "check"} if t.validation else {}))
        if self.sizing.microbatch:
            return ask(t, self.workspace.scratch, question, "plan")
        if t.rules.synchronizes_normalizations:
            question["model"] = [_synchronized(layer) for layer in job["model"]]
        plan = ask(t, self.workspace.scratch, question, "plan")
        batch = plan["batch"]
        batch["microbatch"] = t.rules.microbatch(batch["global"], batch["microbatch"])
        plan["nodes"] = math.ceil(batch["global"] / batch["microbatch"])
        if plan["nodes"] > 1 or t.epochs.is_fed:  # a later batch of a feed may have more microbatches
            job["model"] = question["model"]
        return plan

    def resume(self, newest: Planned) -> tuple[Planned, Run] | None:
        """Return the run that this fit continues, and the translation by the rules with which it began."""
        by_version: dict[int, Planned | None] = {newest.t.rules.version: newest}
        reasons = self.reasons
        for run in self.workspace.candidates():
            if run.version not in by_version and run.version < newest.t.rules.version:
                by_version[run.version] = self._plan_by(Rules(run.version), newest.t)
            planned = by_version.get(run.version)
            if not planned or planned.key != run.key:
                if run.version == 1 and (wrong := " and ".join(sorted(newest.t.corrections))):
                    reasons[run.path] = f"an earlier release began {run.path.name}, and translated {wrong} wrongly"
                continue
            start, frozen = run.path / _job_file.WEIGHTS, planned.t.frozen
            has_same_frozen = _variables.has_values(start, frozen)
            if not has_same_frozen and planned.t.rules.compares_frozen_weights:
                reasons[run.path] = f"{run.path.name} began with other {planned.t.FROZEN}"
            elif self.workspace.take(run):
                if not has_same_frozen:
                    warn(f"{run.path} began with other weights in its frozen layers, which replace those of the model")
                    _variables.load(start, frozen)
                _prepare(run, planned)
                return planned, run
        return None

    def _plan_by(self, rules: Rules, newest: Converted) -> Planned | None:
        """Return the job by older rules, or None if those could not train this program."""
        if isinstance(newest, Tracing):
            return None
        refusals, planned = Refusals(), None
        t = translate(newest.request, rules, refusals)
        with refusals.about(""):
            planned = self.plan(t) if t and not refusals else None
        if refusals.errors:
            raise refusals.errors[0]
        return planned

    def begin(self, planned: Planned) -> Run:
        self.workspace.say_why_new(self.reasons)
        t, optimizer = planned.t, planned.t.model.optimizer
        step = _optimizer.iterations(optimizer)
        directory = self.workspace.scratch / "run"
        directory.mkdir(mode=0o700)
        if fed := t.training.fed:
            store_batch(directory / EXAMPLE, t.arrays(fed.example, is_training=isinstance(t, Tracing)))
        _variables.save(directory / _job_file.WEIGHTS, t.start())
        job = t.starting_at(planned.job, step, _private.seed()) | {"batch_logs": t.callbacks.needs_batch_logs}
        if t.callbacks.stops_in_python:
            job.pop("early_stopping", None)
        _job_file.write_job(directory / "job.yaml", job, t.origins)
        return self.workspace.add(directory, planned.key, step, t.rules.version)


def _of_program(batch: Json, plan: Json) -> Json:
    """Return the plan of a traced step, given the job's section `batch` and the plan of the check."""
    microbatch = min(batch.get("microbatch") or plan["batch"]["microbatch"], batch["global"])
    limit = "of its microbatch" if "microbatch" in batch else plan["limit"]
    nodes = math.ceil(batch["global"] / microbatch)
    return plan | {"batch": batch | {"microbatch": microbatch}, "nodes": nodes, "limit": limit}


def _feed(t: Converted, job: Json) -> Json:
    """Return the job's section `feed`."""
    training, validation = (bool(source and source.fed) for source in (t.training, t.validation))
    probed = max(source.batch_size for source in (t.training, t.validation) if source)
    largest = max(_LARGEST_BATCH, probed)
    if isinstance(t, Tracing):  # each sample may need memory
        is_uneven = any(source and source.fed and source.fed.is_uneven for source in (t.training, t.validation))
        largest = probed * (4 if is_uneven else 1)
    is_synchronized = any(fields.get("synchronized") for layer in job.get("model", ()) for fields in layer.values())
    if is_synchronized and t.training.fed:
        largest = max(probed, t.training.batch_size * (4 if t.training.fed.is_uneven else 1))
    return {"training": training, "validation": validation, "largest_batch": largest}


def _synchronized(layer: Json) -> Json:
    """Return a layer of a job, which if it is a trained batch normalization uses the statistics of the whole batch."""
    fields = layer.get("batch_normalization")
    if fields is None or fields.get("trainable") is False:
        return layer
    return {"batch_normalization": fields | {"synchronized": True}}


def _prepare(run: Run, planned: Planned) -> None:
    """Adapt a stored run and the callbacks to each other. The observers may have changed since it began."""
    job, callbacks = run.path / "job.yaml", planned.t.callbacks
    if isinstance(planned.t, Tracing):
        planned.t.resume(job)
    callbacks.stops_in_python = bool(callbacks.stopping) and not _job_file.has_field(job, "early_stopping")
    if run.result:
        say(f"taking the result of {run.path}, which had finished before the script was interrupted")
    else:
        say(f"resuming {run.path}; the model's new initial weights are ignored")
        _job_file.set_field(job, "checkpoint", {"epoch_states": callbacks.needs_weights})
        _job_file.set_field(job, "batch_logs", callbacks.needs_batch_logs)
