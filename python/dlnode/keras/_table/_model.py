"""A translated model: its layers, losses and optimizer, and how its data and its state reach a job."""

import math
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import keras
import numpy as np

from dlnode._json import Json
from dlnode._refusals import NeedsFeed, Refusals, SeveralShapes, require
from dlnode._run import _checkpoints, _job_file
from dlnode._run._workspace import Run
from dlnode.keras import _optimizer, _pooling, _variables
from dlnode.keras._arguments import Request
from dlnode.keras._callbacks import _logs
from dlnode.keras._callbacks._changes import Watch
from dlnode.keras._converted import CHUNK_VALUES, Converted
from dlnode.keras._data._batches import Batch, flatten, for_layers
from dlnode.keras._data._calls import is_masked
from dlnode.keras._data._source import Source
from dlnode.keras._table import _optimizers
from dlnode.keras._table._inputs import Inputs
from dlnode.keras._table._objectives import Objectives
from dlnode.keras._variables import Tensor
from dlnode.keras._versions import keras_release


class TranslatedModel(Converted):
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

    def other_tensors(self, step: int) -> dict[str, Tensor]:
        tensors = _optimizers.state(self.model.optimizer, self.tensors) if step else {}
        if step and self.pooling:
            memory = _pooling.memory_of(self.model.optimizer)
            tensors["optimizer/pooled_stability"] = Tensor(memory, tuple(memory.shape))
        return tensors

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
                variable = tensors[name].variable  # local steps have no first moment, and no limit of a factor
                watch.assign(variable, np.zeros(variable.shape, "float32"))
            if self.pooling:
                _pooling.note_loaded([self.optimizer])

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


def _keys(x: Any) -> list[Any]:
    return sorted(x) if isinstance(x, dict) and len(x) > 1 else []
