"""Assembles the job for a compiled model and the arguments of `fit`."""

from __future__ import annotations

import collections
import hashlib
import math
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import keras
import numpy as np

from dlnode._program import Json
from dlnode.keras import _files, _optimizer
from dlnode.keras._callbacks import Callbacks
from dlnode.keras._inputs import Inputs
from dlnode.keras._network import Network
from dlnode.keras._objectives import Objectives
from dlnode.keras._refusals import REFERENCE, Refusals, describe, overrides, require, warn
from dlnode.keras._sources import Batch, Source
from dlnode.keras._trace import is_custom, is_masked, symbolic, trace

_CHUNK_VALUES = 4_000_000  # that are converted at once
_STEP_METHODS = "train_step", "test_step", "compute_loss", "compute_metrics", "compute_loss_and_updates", "evaluate"


@dataclass
class Epochs:
    numbers: range  # as in Keras, from initial_epoch
    steps: int | None  # steps_per_epoch
    validation_freq: int | list[int]

    # These are known once the data is stored and the job is planned.
    samples: int = 0
    batch_size: int = 0
    program_batch_size: int = 0  # which `machines` may have raised

    @property
    def batches(self) -> int:
        """The number of steps in a pass over the data."""
        return math.ceil(self.samples / self.batch_size)

    @property
    def growth(self) -> float:
        return self.batch_size / self.program_batch_size

    def ends(self) -> list[int]:
        """Return the number of steps after each epoch. As in Keras, an epoch also ends with a pass over the data."""
        ends = [0]
        for _ in self.numbers:
            ends.append(ends[-1] + min(self.steps or self.batches, self.batches - ends[-1] % self.batches))
        return ends[1:]

    def validates(self, epoch: int) -> bool:
        every = self.validation_freq
        return (epoch + 1) % every == 0 if isinstance(every, int) else epoch + 1 in every


class Translation:
    """What has no translation is recorded in `refusals`. The methods may be used only if there is none."""

    def __init__(
        self,
        model: Any,
        training: Source,
        validation: Source | None,
        epochs: Epochs,
        callbacks: Callbacks,
        class_weight: dict[int, float] | None,
        refusals: Refusals,
    ) -> None:
        self.model, self.epochs, self.callbacks = model, epochs, callbacks
        self.training, self.validation = training, validation
        self.has_weights = any(source and source.first.weight is not None for source in (training, validation))

        # As in model.fit, this builds the model and the optimizer, and assigns losses and metrics to the outputs.
        model._symbolic_build(data_batch=tuple(training.first.map(lambda array: symbolic(array, len(array)))))
        self.net = Network()
        self.trace = trace(model, training.first.x, refusals)
        self.inputs = Inputs(self.trace, self.net, refusals)
        self.objectives = Objectives(model, self.trace.outputs, self.net, refusals)
        self._refuse_unseen(refusals)

        self.scalars = dict(sorted(self.objectives.scalars.items()))  # the job's name for each key of the logs
        if validation:
            self.scalars |= {f"val_{key}": f"val_{name}" for key, name in self.scalars.items()}
        self.fields: Json = {}
        self.epoch_rates: list[float] = []  # those of a LearningRateScheduler
        with refusals.about("the callbacks"):
            self.fields |= callbacks.fields(model, self.scalars, epochs.numbers.start)
        with refusals.about("validation_freq"):
            is_monitored = any(section["monitor"].startswith("val_") for section in self.fields.values())
            require(epochs.validation_freq == 1 or not is_monitored, "it must be 1 if a callback monitors validation")
        with refusals.about("validation_data"):
            if validation:
                is_alike = _keys(validation.first.x) == _keys(training.first.x)
                require(is_alike, "its inputs must have the form of x: both lists, or dicts with the same keys")
            has_masks = any(is_masked(output.tensor) for output in self.objectives.outputs)
            if validation and has_masks:
                require(validation.batch_size == training.batch_size, "a masked loss needs the batch size of training")
        with refusals.about("the optimizer"):
            self.fields |= _optimizer.fields(model.optimizer, self.net.tensors)
            is_set_twice = _optimizer.has_schedule(model.optimizer) and (callbacks.scheduler or callbacks.plateau)
            require(not is_set_twice, "a callback cannot set the learning rate of a schedule")
        with refusals.about("sample weights"):
            has_positions = any(len(output.tensor.shape) > 2 for output in self.objectives.outputs)
            require(not (self.has_weights and has_positions), "they are supported only for outputs with one axis")
        if class_weight:
            with refusals.about("class_weight"):
                require(training.first.weight is None, "it cannot be combined with sample weights")
                self.fields["class_weight"] = self.objectives.class_weights(class_weight)
        with refusals.about("ImageDataGenerator"):
            is_followed = self.inputs.augment or self.inputs.preprocessing
            require(not (training.augment and is_followed), "random or preprocessing layers cannot follow it")
        if augment := training.augment or self.inputs.augment:
            self.fields["augment"] = augment

    def _refuse_unseen(self, refusals: Refusals) -> None:
        """Refuse what affects training, but is not among the calls that the model makes."""
        model = self.model
        with refusals.about(describe(model)):
            custom = [name for name in _STEP_METHODS if overrides(model, keras.Model, name)]
            require(not custom, f"its own {' and '.join(custom)} would need Python in each step")
            require(model.trainable_variables, "it has no trainable weights")
            require(keras.config.epsilon() == 1e-7, "keras.config.set_epsilon is not supported")
            is_whole = (self.epochs.steps or 0) % model.steps_per_execution == 0
            require(is_whole, "steps_per_epoch must be a multiple of steps_per_execution")
        for layer in model._flatten_layers():
            with refusals.about(describe(layer)):
                policy = layer.dtype_policy.name
                is_other = policy != "float32" and "float" in policy and type(layer) is not keras.layers.InputLayer
                require(not is_other, f"the dtype {policy} is not supported (want float32)")
                if is_custom(layer) or isinstance(layer, keras.Model):
                    require(not layer.activity_regularizer, "activity_regularizer is not supported")
                    require(not layer._metrics or layer.__dict__.get("compiled"), "metrics of layers are not supported")
        uses = collections.Counter(id(tensor.variable) for tensor in self.net.tensors.values())
        for weight in model.trainable_variables if not refusals.parts else ():
            with refusals.about(f"the weight {weight.path!r}"):
                require(uses[id(weight)] < 2, "it is shared in a way that a job cannot express")
                is_decayed = model.optimizer.weight_decay or weight.regularizer
                require(uses[id(weight)] or not is_decayed, "no output depends on it, but Keras would decay it")

    def warn_of_differences(self) -> None:
        """Say where the user's Keras is known to differ from the reference."""
        operations = (call.operation for call in self.trace.calls)
        embeds = any(type(layer) is keras.layers.Embedding and layer.trainable for layer in operations)
        if keras.backend.backend() == "tensorflow" and embeds and "sgd" not in self.fields["optimizer"]:
            warn(f"dlnode follows {REFERENCE}; with TensorFlow, repeated indices update an Embedding differently")
        has_masked_metrics = any(is_masked(out.tensor) and out.fields["metrics"] for out in self.objectives.outputs)
        if keras.backend.backend() != "jax" and has_masked_metrics:
            warn(f"dlnode follows {REFERENCE}, where the metrics of training also count masked timesteps")
        sequences = [call for call in self.trace.calls if getattr(call.operation, "return_sequences", False)]
        if any(is_masked(call.x) and not is_masked(call.output) for call in sequences):
            warn(f"unlike {REFERENCE}, this Keras drops the mask after a recurrent layer, so dlnode does too")

    @property
    def scale(self) -> float:
        """The number by which the job divides its stored inputs."""
        return 1 if self.inputs.preprocessing else self.training.scale

    def arrays(self, batch: Batch, scale: float = 1) -> dict[str, Any]:
        """Return the arrays that the job reads, for a batch whose inputs are multiplied by `scale`."""
        x = batch.x
        if scale != self.scale:
            x = keras.tree.map_structure(lambda array: array * np.float32(self.scale / scale), x)
        got = [array.shape[1:] for array in keras.tree.flatten(x)]
        wanted = [tensor.shape[1:] for tensor in self.trace.inputs]
        is_alike = [[n for n in shape if n != 1] for shape in got] == [[n for n in s if n != 1] for s in wanted]
        require(is_alike, f"all samples must have the shapes of the first batch, {wanted}, but some have {got}")
        x = [array.reshape(len(array), *shape) for array, shape in zip(keras.tree.flatten(x), wanted)]
        arrays = self.inputs.arrays(x) | self.objectives.arrays(batch.y)
        if self.has_weights:
            arrays["weight"] = np.ones(batch.size, "float32") if batch.weight is None else batch.weight
        return arrays

    def read(self, source: Source) -> Iterator[dict[str, Any]]:
        size = self.inputs.sample_size + sum(array[:1].size for array in keras.tree.flatten(source.first.y))
        return (self.arrays(batch, source.scale) for batch in source.read(math.ceil(_CHUNK_VALUES / size)))

    def model_job(self, **paths: str) -> Json:
        """Return the part of the job that describes the model and its data."""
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
            "data": {"arrays": arrays},
            "model": self.net.layers,
            "weights": {"from": _files.WEIGHTS},
            **self.objectives.fields(),
        }

    def starting_at(self, job: Json, step: int, seed: int | None) -> Json:
        """Return a job with the fields that depend on the optimizer's step and on Keras' seed."""
        ((kind, section),) = job["optimizer"].items()
        refusals = Refusals()
        with refusals.about("the learning rate"):
            section = {"learning_rate": self._learning_rate(step), **section}
        refusals.check()
        return job | {
            "seed": int.from_bytes(hashlib.sha256(f"{seed} {step}".encode()).digest()[:6], "big"),
            "optimizer": {kind: section},
            "weights": job["weights"] | {"optimizer_step": step},
        }

    def _learning_rate(self, start: int) -> float | Json:
        optimizer, ends = self.model.optimizer, np.array(self.epochs.ends())
        if _optimizer.has_schedule(optimizer):
            steps = np.arange(ends[-1])
            in_program = np.round((start + steps) * self.epochs.growth)  # after the same number of samples
            return _optimizer.table(steps, _optimizer.scheduled_rates(optimizer._learning_rate, in_program))
        rate = _optimizer.current_rate(optimizer)
        if not self.callbacks.scheduler:
            return rate
        self.epoch_rates = _optimizer.epoch_rates(self.callbacks.scheduler, rate, self.epochs.numbers)
        rates = np.array(self.epoch_rates)
        steps = np.unique([0, *ends[:-1], *(ends - 1)])  # the first and the last of each epoch
        return _optimizer.table(steps, rates[np.searchsorted(ends, steps, side="right")])


def _keys(x: Any) -> list[Any]:
    return sorted(x) if isinstance(x, dict) and len(x) > 1 else []
