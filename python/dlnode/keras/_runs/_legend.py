"""Writes the legend of a run, which tells the live page what the job cannot. It is no part of the job or its key.

Package internal/format/legend of the program defines the fields.
"""

import collections
import contextlib
import hashlib
import math
import re
from collections.abc import Iterator
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

import keras
import numpy as np

from dlnode._json import Json
from dlnode._refusals import TranslationError
from dlnode._run import _job_file
from dlnode._run._workspace import replace_file
from dlnode.keras import _optimizer, _private
from dlnode.keras._converted import CHUNK_VALUES, Converted
from dlnode.keras._data._batches import are_arrays, flatten, to_numpy
from dlnode.keras._objects import changed_arguments, overrides
from dlnode.keras._table import _objectives

_DIRECTIONS = {"down": "lower", "up": "higher"}
_ACCURACIES = re.compile(r"^(binary|categorical)_(?=accuracy)")  # Keras chooses among them for "accuracy"


@dataclass
class Metric:
    name: str  # the same for all spellings
    better: str = ""
    definition: str = ""


def write(run: Path, t: Converted, job: Json) -> None:
    scalars = {key.removeprefix("val_"): scalar.removeprefix("val_") for key, scalar in t.scalars.items()}
    described = _describe_logs(t.model, set(scalars))
    names = collections.Counter(metric.name for key, metric in described.items() if key in scalars)
    metrics = []
    for key, scalar in scalars.items():
        metric = described.get(key, Metric(key))
        name = key if names[metric.name] > 1 else metric.name
        metrics.append(asdict(metric) | {"scalar": scalar, "key": key, "name": name})
    numbers = t.epochs.numbers
    settings = _optimizer_settings(t.model.optimizer) if t.hides_optimizer else {}
    if numbers.start:
        settings |= {"initial_epoch": numbers.start, "epochs": numbers.stop}
    legend = {"metrics": metrics, "set": _scored_set(run, t, job), "initial_epoch": numbers.start, "settings": settings}
    if t.hides_layers:
        settings["loss"] = described["loss"].definition
        legend["layers"] = _layers(t.model)
    replace_file(run / "legend.json", _job_file.encode(legend))


def _describe_logs(model: Any, keys: set[str]) -> dict[str, Metric]:
    """Describe those logs that come from a metric object or a loss, by their keys."""
    described = {metric.name: _describe(metric) for metric in model.metrics if metric.name in keys}
    for entry in _private.logged_metrics(model):
        metric = _describe(entry.metric)
        output = _output_name(model, entry.output) if entry.output else ""
        name = "_".join(filter(None, [output, "weighted" if entry.is_weighted else "", metric.name]))
        described[entry.key] = replace(metric, name=name)
    terms = []
    for loss in _private.compiled_losses(model):
        definition = _loss_definition(loss.loss)
        terms.append(definition if loss.weight in (None, 1) else f"{loss.weight} × {definition}")
        if loss.tracker:
            described[loss.tracker.name] = Metric(f"{_output_name(model, loss.name)}_loss", "lower", definition)
    if not terms or overrides(model, keras.Model, "compute_loss"):
        terms.append(f"the loss of {type(model).__name__}")
    if penalties := _penalties(model):
        terms.append(f"penalty {hashlib.sha256(penalties.encode()).hexdigest()[:4]}")
    described["loss"] = Metric("loss", "lower", " + ".join(terms))
    return described


def _describe(metric: Any) -> Metric:
    """Name a metric of Keras by what it computes, as a job would. Any other one keeps its name."""
    better = _DIRECTIONS.get(_private.direction(metric), "")
    with contextlib.suppress(TranslationError, TypeError):  # the table lacks the metric, or one of its arguments
        built_in, name = _objectives.standard_metric(metric)
        return Metric(_ACCURACIES.sub("", name), _DIRECTIONS.get(_private.direction(built_in), ""), name)
    if type(metric) is keras.metrics.MeanMetricWrapper:
        function, arguments = _private.metric_function(metric)
        if _private.is_built_in(function) and hasattr(function, "__name__"):
            return Metric(_call(function.__name__, arguments), better)
    elif _private.is_built_in(type(metric)) and type(metric) not in (keras.metrics.Mean, keras.metrics.Sum):
        return Metric(_call(_private.default_name(metric), changed_arguments(metric)), better)
    return Metric(metric.name, better)


def _call(name: str, arguments: Json) -> str:
    listed = ", ".join(f"{argument}={value}" for argument, value in sorted(arguments.items()))
    return f"{name}({listed})" if listed else name


def _output_name(model: Any, name: str) -> str:
    """Return the position of an output in place of a name that Keras has made up, which differs between models."""
    outputs = list(getattr(model, "output_names", None) or ())
    made_up = (rf"{_private.default_name(layer)}(_\d+)?" for layer in model.layers if layer.name == name)
    if name in outputs and any(re.fullmatch(pattern, name) for pattern in made_up):
        return f"output_{outputs.index(name) + 1}"
    return name


def _loss_definition(loss: Any) -> str:
    if function := _private.loss_function(loss):
        return str(getattr(function, "__name__", type(function).__name__))
    if not _private.is_built_in(type(loss)):
        return _call(type(loss).__name__, _numbers(loss))
    arguments = changed_arguments(loss, **_private.loss_arguments(loss))
    arguments.pop("from_logits", None)  # it describes the model, and gives the same loss
    return _call(_private.default_name(loss), arguments)


def _numbers(thing: Any) -> Json:
    return {name: value for name, value in vars(thing).items() if isinstance(value, (int, float))}


def _penalties(model: Any) -> str:
    """Describe the regularizers, whose penalties are part of the loss."""
    found = [variable.regularizer for variable in model.trainable_weights]
    found += [layer.activity_regularizer for layer in _private.all_layers(model)]
    return " ".join(_call(type(regularizer).__name__, _numbers(regularizer)) for regularizer in found if regularizer)


def _optimizer_settings(optimizer: Any) -> Json:
    """Return the settings of a traced step's optimizer, which the job lacks."""
    settings: Json = {"optimizer": type(optimizer).__name__.lower()}
    if _optimizer.has_rate_variable(optimizer):
        settings["optimizer.learning_rate"] = _optimizer.current_rate(optimizer)
    else:
        settings["optimizer.learning_rate"] = type(_private.given_rate(optimizer)).__name__
    if _private.is_built_in(type(optimizer)) and not hasattr(optimizer, "inner_optimizer"):
        with _private.hiding_rate(optimizer):
            arguments = changed_arguments(optimizer)
        settings |= {f"optimizer.{name}": value for name, value in arguments.items() if name != "learning_rate"}
    return settings


def _layers(model: Any) -> list[Json]:
    """Return the rows of the model's summary. The model itself has one if it has weights outside its layers."""
    rows = [(layer, layer.weights) for layer in model.layers if not isinstance(layer, keras.layers.InputLayer)]
    listed = {id(weight) for _, weights in rows for weight in weights}
    if own := [weight for weight in model.weights if id(weight) not in listed]:
        rows.append((model, own))
    return [
        {
            "name": layer.name,
            "kind": _private.default_name(layer),
            "shape": _sample_shape(layer),
            "parameters": sum(math.prod(weight.shape) for weight in weights),
            "frozen": bool(weights) and not layer.trainable,
        }
        for layer, weights in rows
    ]


def _sample_shape(layer: Any) -> list[int]:
    """Return the shape of a layer's output for one sample, or nothing if it has no single, fixed one."""
    shape = getattr(getattr(layer, "output", None), "shape", ())[1:]  # only the layers of a graph have an output
    return [] if None in shape else list(shape)


def _scored_set(run: Path, t: Converted, job: Json) -> str:
    """Return a hash of the validation data, or else of the training data. That of a fed dataset is unknown.

    Arrays count as the same data if they have the same targets and weights, so their inputs may be prepared otherwise.
    """
    data = t.request.data[-1]
    weights = None if t.request.validation else t.request.class_weight
    steps = data.reading.steps and (data.reading.steps, data.reading.batch_size)
    digest = hashlib.sha256(repr((steps, weights)).encode())
    if are_arrays(data.given.x):
        parts = data.given.x if data.given.y is None else data.given.y, data.given.weight
        arrays = [np.atleast_1d(to_numpy(array)) for part in parts for array in flatten(part) if array is not None]
    elif data.is_fed:
        return ""
    else:
        directory = run / job["data"]["arrays"]["validation" if t.request.validation else "path"]
        arrays = [np.load(file, mmap_mode="r") for file in sorted(directory.glob("*.npy"))]
    for array in arrays:
        for chunk in _chunks(array):
            digest.update(chunk)
    return digest.hexdigest()[:16]


def _chunks(array: Any) -> Iterator[bytes]:
    """Yield the values of an array in parts, in a form that does not depend on its type."""
    rows = max(1, CHUNK_VALUES // max(1, array[:1].size))
    for start in range(0, len(array), rows):
        part = array[start : start + rows]
        yield part.astype("<f4").tobytes() if part.dtype.kind in "biuf" else repr(part.tolist()).encode()
