"""Assembles the job for a compiled model and the arguments of `fit`."""

import hashlib
import math
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import keras
import numpy as np

from dlnode._json import Json
from dlnode._refusals import NeedsFeed, Refusals, SeveralShapes, require
from dlnode._run import _checkpoints, _job_file, _rates
from dlnode._run._workspace import Run
from dlnode.keras import _objects, _optimizer, _private, _variables
from dlnode.keras._arguments import Request, Sizing
from dlnode.keras._callbacks import _logs
from dlnode.keras._callbacks._changes import Watch
from dlnode.keras._converted import CHUNK_VALUES, Converted
from dlnode.keras._data._batches import Batch, flatten, for_layers, in_float32, without_bools
from dlnode.keras._data._calls import call_model, is_masked, symbolic, trace
from dlnode.keras._data._leading import to_backend
from dlnode.keras._data._source import Source
from dlnode.keras._objects import describe, overrides
from dlnode.keras._table import _check, _differences, _objectives, _obstacles, _optimizers, _plan
from dlnode.keras._table._inputs import Inputs
from dlnode.keras._table._network import Network
from dlnode.keras._table._objectives import Objectives
from dlnode.keras._variables import Tensor
from dlnode.keras._versions import Rules, keras_release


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


class Translation(Converted):
    """What has no translation is recorded in `refusals`. The methods may be used only if there is none."""

    def __init__(self, request: Request, training: Source, inputs: Inputs, refusals: Refusals) -> None:
        super().__init__(request, training, inputs.net.rules)
        self.inputs, self.trace, self.net = inputs, inputs.trace, inputs.net
        self.tensors, self.origins = self.net.tensors, self.net.origins
        self.has_weights = any(source and source.first.weight is not None for source in (training, self.validation))
        self.objectives = Objectives(self.model, self.trace.outputs, self.net, inputs.masks, refusals)
        self.scalars = dict(sorted(self.objectives.scalars.items()))
        if request.validation:
            self.scalars |= {f"val_{key}": f"val_{name}" for key, name in self.scalars.items()}
        if self.objectives.is_complete:  # otherwise the keys of the logs are unknown
            self.add_callback_fields(refusals)
        if _optimizers.is_supported(self.model.optimizer):
            self.fields |= _optimizers.fields(self.model.optimizer, self.net.tensors)
        self._add_data_fields(refusals)

    def _add_data_fields(self, refusals: Refusals) -> None:
        training, validation, outputs = self.training, self.validation, self.objectives.outputs
        if validation:
            with refusals.about("validation_data"):
                is_alike = _keys(validation.first.x) == _keys(training.first.x)
                require(is_alike, "its inputs must have the form of x: both lists, or dicts with the same keys")
        with refusals.about("sample weights"):
            has_positions = any(len(output.tensor.shape) > 2 for output in outputs)
            require(not (self.has_weights and has_positions), "they are supported only for outputs with one axis")
        if self.request.class_weight:
            with refusals.about("class_weight"):
                require(training.first.weight is None, "it cannot be combined with sample weights")
                self.fields["class_weight"] = self.objectives.class_weights(self.request.class_weight)
        if training.is_readable:
            self._require_storable()
        if augment := training.augment or self.inputs.augment:
            self.fields["augment"] = augment

    def _require_storable(self) -> None:
        """Raise NeedsFeed for stored data that this model cannot take."""
        training, validation, inputs = self.training, self.validation, self.inputs
        if not training.fed and (call := inputs.random_in_keras(is_training=True)):
            raise NeedsFeed(f"Keras computes {call} on each batch", is_validation=False)
        if training.augment and (inputs.augment or inputs.preprocessing):
            raise NeedsFeed("random or preprocessing layers follow its augmentation", is_validation=False)
        if not validation or validation.fed:
            return
        if call := inputs.random_in_keras(is_training=False):
            raise NeedsFeed(f"Keras computes {call} on each batch", is_validation=True)
        is_same = validation.batch_size == training.batch_size and not training.fed
        if not is_same and any(is_masked(output.tensor) for output in self.objectives.outputs):
            raise NeedsFeed("its masked loss has other batches than training", is_validation=True)

    def check(self, directory: Path) -> None:
        self.job_scalars = _check.check(self, directory)

    def warn(self) -> None:
        _differences.warn_of_differences(self)

    @property
    def frozen(self) -> dict[str, Tensor]:
        sections = (fields for layer in self.net.layers for fields in layer.values())
        layers = {fields["name"] for fields in sections if fields.get("trainable") is False}
        return {name: tensor for name, tensor in self.net.tensors.items() if name.partition("/")[0] in layers}

    @property
    def corrections(self) -> set[str]:
        found = set(self.net.corrections)
        if any(source and source.is_sized_by_steps for source in (self.training, self.validation)):
            found.add("a number of steps without a batch size")
        if "reduce_on_plateau" in self.fields and keras_release() < (3, 11):
            found.add("ReduceLROnPlateau")
        return found

    @property
    def scale(self) -> float:
        """The number by which the job divides its stored inputs."""
        return 1 if self.inputs.preprocessing else self.training.scale

    def arrays(self, batch: Batch, scale: float = 1, is_training: bool = False) -> dict[str, Any]:
        batch = for_layers(batch)
        x = flatten(batch.x)
        if scale != self.scale:
            x = [array * np.float32(self.scale / scale) for array in x]
        got, wanted = [array.shape[1:] for array in x], [tensor.shape[1:] for tensor in self.trace.inputs]
        if got != wanted:
            if [[n for n in shape if n != 1] for shape in got] != [[n for n in s if n != 1] for s in wanted]:
                raise SeveralShapes(f"all samples need the shapes of the first batch, {wanted}, but some have {got}")
            x = [array.reshape(len(array), *shape) for array, shape in zip(x, wanted)]
        arrays = self.inputs.arrays(x, is_training) | self.objectives.arrays(batch.y)
        require(self.has_weights or batch.weight is None, "it has sample weights, but its first batch had none")
        if self.has_weights:
            arrays["weight"] = np.ones(batch.size, "float32") if batch.weight is None else batch.weight
        return arrays

    def read(self, source: Source) -> Iterator[dict[str, Any]]:
        size = self.inputs.sample_size + sum(array[:1].size for array in keras.tree.flatten(source.first.y))
        return (self.arrays(batch, source.scale) for batch in source.read(math.ceil(CHUNK_VALUES / size)))

    def column_names(self) -> list[list[str]]:
        columns = [[name] for name in self.inputs.tensors] + [[output.target for output in self.objectives.outputs]]
        return columns + ([["weight"]] if self.has_weights else [])

    def largest_batch(self, job: Json) -> int:
        return _plan.largest_batch(self, job)

    def other_tensors(self, step: int) -> dict[str, Tensor]:
        return _optimizers.state(self.model.optimizer, self.tensors) if step else {}

    @property
    def trained(self) -> dict[str, Tensor]:
        frozen = self.frozen
        return {name: tensor for name, tensor in self.tensors.items() if name not in frozen}

    def load(self, path: Path, tensors: dict[str, Tensor], watch: Watch) -> list[str]:
        return _variables.load(path, tensors, watch.assign)

    def load_others(self, checkpoint: Path, tensors: dict[str, Tensor], run: Run, watch: Watch) -> None:
        if step := run.optimizer_step + _checkpoints.manifest(checkpoint)["step"]:
            _optimizer.set_iterations(self.optimizer, step)
            for name in self.load(checkpoint / "state.safetensors", tensors, watch):
                variable = tensors[name].variable  # local steps have no first moment
                watch.assign(variable, np.zeros(variable.shape, "float32"))

    def logs(self, values: dict[str, float], is_validation: bool = False) -> dict[str, Any]:
        return {key: values[name] for key, name in sorted(self.objectives.scalars.items()) if name in values}

    def show_in_metrics(self, logs: dict[str, Any]) -> None:
        for key, value in logs.items():
            _logs.serve(self.objectives.trackers[key], value)

    def model_job(self, **paths: str) -> Json:
        scaling = {"scale": self.scale} if self.scale != 1 else {}
        arrays = {
            **paths,
            "inputs": [{"name": name, **scaling} for name in self.inputs.tensors],
            "targets": [{"name": output.target, "classes": output.classes} for output in self.objectives.outputs],
        }
        if self.has_weights:
            arrays["sample_weight"] = "weight"
        return {
            "name": "keras",
            "definitions": "keras",
            "keras_backend": backend if (backend := keras.backend.backend()) in ("tensorflow", "torch") else "jax",
            "data": {"arrays": arrays},
            "model": self.net.layers,
            "weights": {"from": _job_file.WEIGHTS},
            **self.objectives.fields(),
        }

    def in_keras_terms(self, message: str) -> str:
        return self.net.in_keras_terms(message)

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


def _keys(x: Any) -> list[Any]:
    return sorted(x) if isinstance(x, dict) and len(x) > 1 else []
