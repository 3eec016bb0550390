"""Writes the legend of a run, which tells the live page what the job cannot. It is no part of the job or its key.

Package internal/format/legend of the program defines the fields.
"""

import collections
import contextlib
import hashlib
import inspect
import math
import re
import secrets
from collections.abc import Iterator
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

import keras
import numpy as np

from dlnode._fingerprint import digest, fingerprint
from dlnode._graph._file import from_text
from dlnode._json import Json
from dlnode._refusals import TranslationError
from dlnode._run import _job_file
from dlnode._run._workspace import replace_file
from dlnode._walk import nested_code
from dlnode.keras import _optimizer, _private
from dlnode.keras._converted import CHUNK_VALUES, Converted
from dlnode.keras._data._batches import are_arrays, flatten, to_numpy
from dlnode.keras._data._reader import indexable
from dlnode.keras._objects import changed_arguments
from dlnode.keras._table import _objectives

_DIRECTIONS = {"down": "lower", "up": "higher"}
_ACCURACIES = re.compile(r"^(binary|categorical)_(?=accuracy)")  # Keras chooses among them for "accuracy"
_STATEFUL = keras.Layer, keras.Metric, keras.Optimizer, keras.Variable


@dataclass
class Metric:
    name: str  # the same for all spellings
    better: str = ""
    definition: str = ""


def write(run: Path, t: Converted, job: Json) -> None:
    scalars = {key.removeprefix("val_"): scalar.removeprefix("val_") for key, scalar in t.scalars.items()}
    described = _describe_logs(t.model, set(scalars), "test_step" if t.request.validation else "train_step")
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
        legend["running_mean"] = _weighting(t.model, job)
    replace_file(run / "legend.json", _job_file.encode(legend))


def _describe_logs(model: Any, keys: set[str], step: str) -> dict[str, Metric]:
    """Describe those logs that come from a metric object or a loss, by their keys. `step` gives the ranked ones."""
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
    methods = [name for name in ("compute_loss", step) if not _private.is_built_in(getattr(model, name))]
    if not terms or methods:
        terms.append(f"the loss of {type(model).__name__} {_mark(*_with_settings(model, methods))}")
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
    return Metric(metric.name, better, f"{metric.name} {_mark(type(metric), _numbers(metric))}" if better else "")


def _mark(*things: Any) -> str:
    """Return a short hash of the user's code within some objects, and of the constants that it reaches."""
    try:
        return f"#{digest(fingerprint(things))[:6]}"
    except Exception:  # they hold something without a value, such as a symbolic tensor, so no other run is comparable
        return f"#{secrets.token_hex(3)}"


def _with_settings(layer: Any, methods: list[str]) -> tuple[Any, Json]:
    """Return some methods of a layer as functions, and those of its settings that they name."""
    bound = (getattr(layer, name) for name in methods)
    functions = [inspect.unwrap(getattr(method, "__func__", method)) for method in bound]
    codes = [code for each in functions if hasattr(each, "__code__") for code in nested_code(each.__code__)]
    named = sorted({name for code in codes for name in code.co_names} & vars(layer).keys())
    values = {name: vars(layer)[name] for name in named}
    return functions, {name: value for name, value in values.items() if not isinstance(value, _STATEFUL)}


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
        name = str(getattr(function, "__name__", type(function).__name__))
        return name if _private.is_built_in(function) else f"{name} {_mark(function)}"
    if not _private.is_built_in(type(loss)):
        settings = {name: value for name, value in vars(loss).items() if name != "name"}  # Keras numbers the names
        return f"{_call(type(loss).__name__, _numbers(loss))} {_mark(type(loss), settings)}"
    arguments = changed_arguments(loss, **_private.loss_arguments(loss))
    arguments.pop("from_logits", None)  # it describes the model, and gives the same loss
    return _call(_private.default_name(loss), arguments)


def _numbers(thing: Any) -> Json:
    return {name: value for name, value in vars(thing).items() if isinstance(value, (int, float))}


def _penalties(model: Any) -> str:
    """Describe the regularizers and the layers that call `add_loss`, whose penalties are part of the loss."""
    found = [variable.regularizer for variable in model.trainable_weights]
    found += [layer.activity_regularizer for layer in _private.all_layers(model)]
    texts = [
        _call(type(each).__name__, _numbers(each)) if _private.is_built_in(type(each)) else _mark(each)
        for each in filter(None, found)
    ]
    adding = (layer for layer in _private.all_layers(model) if "add_loss" in _names_in(type(layer).call))
    return " ".join([*texts, *(_mark(*_with_settings(layer, ["call"])) for layer in adding)])


def _names_in(function: Any) -> tuple[str, ...]:
    code = getattr(inspect.unwrap(function), "__code__", None)
    return code.co_names if code else ()


def _weighting(model: Any, job: Json) -> str:
    """Return how the loss in the logs of a traced step averages its epoch, or nothing if it is that of one batch."""
    if _private.is_built_in(model.train_step):
        return "samples"
    file = from_text(job["program"]["steps"])
    step: Json = next((step for step in file["steps"] if step["kind"] == "train"), {"logs": []})
    trackers = {number for number, variable in enumerate(file["state"]) if variable.get("role") == "metric"}
    if "loss" not in step["logs"]:
        return ""
    if not _depends_on(step["function"], trackers, len(file["state"]) + step["logs"].index("loss")):
        return ""
    return "samples" if "train_step" in _names_in(type(model).train_step) else "batches"  # Keras' own step weights them


def _depends_on(function: Json, inputs: set[int], output: int) -> bool:
    """Report whether an output of a function in the JSON form follows from one of some inputs."""
    reached, count = set(inputs), len(function["inputs"])
    for op in function["ops"]:
        if not reached.isdisjoint(op.get("args", ())):
            reached.update(range(count, count + len(op["results"])))
        count += len(op["results"])
    return function["outputs"][output] in reached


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
    """Return a hash of the validation data, or else of the training data. That of a fed dataset is unknown."""
    data = t.request.data[-1]
    weights = None if t.request.validation else t.request.class_weight
    steps = data.reading.steps and (data.reading.steps, data.reading.batch_size)
    hashed = hashlib.sha256(repr((steps, weights)).encode())
    if are_arrays(data.given.x):
        parts = data.given.x, data.given.y, data.given.weight
        arrays = [array for part in parts for array in flatten(part) if array is not None]
    elif data.is_fed:
        return ""
    else:
        directory = run / job["data"]["arrays"]["validation" if t.request.validation else "path"]
        arrays = [np.load(file, mmap_mode="r") for file in sorted(directory.glob("*.npy"))]
    for array in arrays:
        for chunk in _chunks(array):
            hashed.update(chunk)
    return hashed.hexdigest()[:16]


def _chunks(array: Any) -> Iterator[bytes]:
    """Yield the values of an array in parts, in a form that does not depend on its type. It may exceed the memory."""
    array = indexable(array)
    rows = max(1, CHUNK_VALUES // max(1, math.prod(array.shape[1:])))
    for start in range(0, array.shape[0], rows):
        part = to_numpy(getattr(array, "iloc", array)[start : start + rows])
        yield part.astype("<f4").tobytes() if part.dtype.kind in "biuf" else repr(part.tolist()).encode()
