"""Assembles the job for a compiled model and the arguments of `fit`."""

import hashlib
from dataclasses import replace
from pathlib import Path
from typing import Any

import keras
import numpy as np

from dlnode._json import Json
from dlnode._refusals import Refusals, require
from dlnode._run import _job_file, _rates
from dlnode._run._workspace import Run
from dlnode.keras import _objects, _optimizer, _private
from dlnode.keras._arguments import Request, Sizing
from dlnode.keras._converted import Converted
from dlnode.keras._data._batches import Batch, for_layers, in_float32, without_bools
from dlnode.keras._data._calls import call_model, symbolic, trace
from dlnode.keras._data._leading import to_backend
from dlnode.keras._data._source import Source
from dlnode.keras._objects import describe, overrides
from dlnode.keras._table import _check, _differences, _objectives, _obstacles, _plan
from dlnode.keras._table._inputs import Inputs
from dlnode.keras._table._model import TranslatedModel
from dlnode.keras._table._network import Network
from dlnode.keras._versions import Rules


def translate(request: Request, rules: Rules, refusals: Refusals) -> Translation | None:
    """Record all obstacles of a program. The result may be used only if there are none.

    Each part is examined as far as the obstacles of the others allow.
    """
    model, training = request.model, request.training.source
    rules = replace(rules, interpolates_once=request.training.reading.is_inexact)
    _obstacles.refuse_settings(request, refusals)
    has_own_step = bool(_objects.own_methods(model, is_trained=True))
    with refusals.about("compile"):
        require(model.loss or has_own_step, "the model needs a loss")

    for data in request.data:
        with refusals.about(data.name):
            if data.source and data.source.is_readable:
                for_layers(data.source.first)
        with refusals.about(data.name):
            fed = data.source.fed if data.source else None
            require(not (fed and fed.has_several_shapes), "the samples of all batches must have the same shapes")

    inputs, is_assigned = None, False
    with refusals.about(describe(model)):
        has_call = overrides(model, keras.Model, "call")
        if training and (has_call or not has_own_step):
            first = without_bools(in_float32(training.first))
            is_assigned = not has_own_step and _build(model, training, refusals)
            inputs = _translate_calls(model, first, rules, refusals)
            _obstacles.refuse_eager_code(request, inputs.trace, refusals)
    if not inputs:
        _obstacles.refuse_untraced(model, refusals)
    with refusals.about("the optimizer"):
        _optimizer.require_built_for(model.optimizer, model.trainable_variables)
    with refusals.about("compile"):
        if training and inputs and is_assigned:
            return Translation(request, training, inputs, refusals)
    _objectives.refuse_unassigned(model, refusals)
    return None


def _build(model: Any, training: Source, refusals: Refusals) -> bool:
    """Build a model and its losses as `model.fit` does, if that is possible. Raise the error of a faulty model."""
    batch = without_bools(in_float32(training.first))
    if batch.y is None or not model.loss:
        return False
    with refusals.about(describe(model)):
        _private.build(model, batch.map(lambda array: symbolic(array, training.first_size)))
        return True
    if not runs_in_keras(model, training):  # otherwise its code is only unable to run on symbolic tensors
        raise refusals.errors.pop() from None
    return False


def runs_in_keras(model: Any, training: Source) -> bool:
    """Report whether Keras can compute the loss of a batch."""
    samples = np.arange(training.first_size) % training.first.size
    try:
        x, y, weight = without_bools(in_float32(training.first)).map(lambda array: to_backend(array[samples]))
        with keras.StatelessScope(collect_losses=True):
            model.compute_loss(x, y, call_model(model, x, training=False), weight)
    except Exception:
        return False
    return True


def _translate_calls(model: Any, batch: Batch, rules: Rules, refusals: Refusals) -> Inputs:
    before = len(refusals.parts)
    inputs = Inputs(trace(model, batch.x, refusals), Network(rules), refusals)
    _obstacles.refuse_variables(model, inputs.net, len(refusals.parts) == before, refusals)
    return inputs


class Translation(TranslatedModel):
    """Checks a translated model, plans its batch, and recognizes its stored runs."""

    def check(self, directory: Path) -> None:
        self.job_scalars = _check.check(self, directory)

    def warn(self) -> None:
        _differences.warn_of_differences(self)

    def largest_batch(self, job: Json) -> int:
        return _plan.largest_batch(self, job)

    def plan(self, job: Json, sizing: Sizing, directory: Path) -> Json:
        return _plan.plan(self, job, sizing, directory)

    def key(self, job: Json, sizing: Sizing) -> str:
        return _digest(self._identity(job, sizing))

    def has_arguments_of(self, run: Run, key: str, job: Json, sizing: Sizing) -> bool:
        """The backend computes the rates of a schedule, so their last bits depend on its release and the processor."""
        if run.key == key or not _optimizer.has_schedule(self.model.optimizer):
            return run.key == key
        identity = self._identity(job, sizing)
        ((kind, section),) = identity["optimizer"].items()
        stored = _job_file.read(run.path / "job.yaml").get("optimizer", {}).get(kind, {}).get("learning_rate", 0)
        with_stored = identity | {"optimizer": {kind: section | {"learning_rate": stored}}}
        return _rates.are_alike(section["learning_rate"], stored) and run.key == _digest(with_stored)

    def _identity(self, job: Json, sizing: Sizing) -> Json:
        if self.pooling:  # the plan may differ in another process or release, and a run keeps its own
            batch = [self.pooled_batches, None if self.epochs.is_fed else job["batch"]["global"]]
            job = job | {"batch": batch, "sync": sizing.link_flag, "optimizer": self.fields["optimizer"]}
        identity = self.starting_at(job, 0, _private.global_seed())
        identity |= {"initial_epoch": self.epochs.numbers.start, "checkpoint": None}
        del identity["keras_backend"]  # a run continues with the formulas with which it began
        if "feed" in identity:  # the sizes of the first batches may be random
            identity["feed"] = self.request.fed_kinds
        if self.epochs.is_fed and not self.pooling:
            identity["batch"] = sizing.microbatch
        return identity

    def as_of(self, version: int) -> Converted | None:
        refusals = Refusals()
        t = translate(self.request, Rules(version), refusals)
        if refusals.errors:
            raise refusals.errors[0]
        return None if refusals else t


def _digest(identity: Json) -> str:
    return hashlib.sha256(_job_file.encode(identity).encode()).hexdigest()
