"""Translates losses and metrics, as Keras has assigned them to the outputs."""

import inspect
import math
from dataclasses import dataclass
from typing import Any

import keras
from keras import losses, metrics

from dlnode._json import Json
from dlnode._refusals import Refusals, TranslationError, require
from dlnode.keras import _private
from dlnode.keras._callbacks import _logs
from dlnode.keras._data._batches import flatten
from dlnode.keras._objects import describe, require_defaults
from dlnode.keras._table._masks import Masks
from dlnode.keras._table._network import Network

SPARSE = "sparse_categorical_crossentropy"

# The names are those of the job, and also those of Keras' functions.
LOSSES = {
    losses.BinaryCrossentropy: "binary_crossentropy",
    losses.CategoricalCrossentropy: "categorical_crossentropy",
    losses.Huber: "huber",
    losses.MeanAbsoluteError: "mean_absolute_error",
    losses.MeanSquaredError: "mean_squared_error",
    losses.SparseCategoricalCrossentropy: SPARSE,
}
_ACTIVATIONS = {"binary_crossentropy": "sigmoid", "categorical_crossentropy": "softmax", SPARSE: "softmax"}

# The name of each metric in the job, and the arguments that are translated.
METRICS = {
    metrics.AUC: ("auc", "curve from_logits"),
    metrics.BinaryAccuracy: ("binary_accuracy", "threshold"),
    metrics.CategoricalAccuracy: ("categorical_accuracy", ""),
    metrics.F1Score: ("f1_score", "average threshold"),
    metrics.MeanAbsoluteError: ("mean_absolute_error", ""),
    metrics.MeanAbsolutePercentageError: ("mean_absolute_percentage_error", ""),
    metrics.MeanSquaredError: ("mean_squared_error", ""),
    metrics.Precision: ("precision", "thresholds"),
    metrics.R2Score: ("r2_score", ""),
    metrics.Recall: ("recall", "thresholds"),
    metrics.RootMeanSquaredError: ("root_mean_squared_error", ""),
    metrics.SparseCategoricalAccuracy: ("accuracy", ""),
    metrics.SparseTopKCategoricalAccuracy: ("sparse_top_k_categorical_accuracy", "k"),
    metrics.TopKCategoricalAccuracy: ("top_k_categorical_accuracy", "k"),
}
_METRIC_FUNCTIONS = {getattr(metrics, name): kind for kind, (name, _) in METRICS.items() if hasattr(metrics, name)}
_METRIC_FUNCTIONS[metrics.sparse_categorical_accuracy] = metrics.SparseCategoricalAccuracy


@dataclass
class Output:
    tensor: Any
    target: str  # the name of its array
    fields: Json  # of its entry in the job's `outputs`
    appended: str | None  # the activation that the job adds to the logits of the model
    swapped: str | None  # the activation that the job has in place of the model's last one

    @property
    def classes(self) -> int:
        """The number of classes if the targets are class IDs, and otherwise 0."""
        return int(self.tensor.shape[-1]) if self.fields["loss"] == SPARSE else 0


class Objectives:
    def __init__(self, model: Any, tensors: Any, net: Network, masks: Masks, refusals: Refusals) -> None:
        self.model = model
        self.structure = tensors
        before = len(refusals.parts)
        self.outputs: list[Output] = []  # in the order of the flattened tensors
        self.scalars = {"loss": "loss"}  # for each key of Keras' logs, the name in the job
        self.trackers = {"loss": _private.loss_tracker(model)}  # likewise Keras' metric
        flat = keras.tree.flatten(tensors)
        assigned = _private.assigned_losses(model, len(flat))
        self.is_single = len(flat) == 1 and all(entry.weight in (None, 1) for entry in assigned)
        for index, tensor in enumerate(flat):
            found = [entry for entry in assigned if entry.output == index]
            part = f"output {index + 1}" if len(flat) > 1 else "the output"
            with refusals.about(f"the loss of {part}"):
                masks.require(tensor)
            with refusals.about(part):
                require(len(found) == 1, "it must have exactly one loss")
                self.outputs.append(self._output(net, tensor, found[0]))
                if len(flat) > 1:
                    self.scalars[f"{found[0].name}_loss"] = f"{self.outputs[-1].fields['layer']}_loss"
                    self.trackers[f"{found[0].name}_loss"] = found[0].tracker
        _refuse_weighted_metrics(model, refusals)
        for tensor, metric, prefix in _private.assigned_metrics(model, tensors):
            with refusals.about(f"the metric {metric.name!r}"):
                self._add_metric(tensor, metric, prefix)
        self.is_complete = len(refusals.parts) == before

    def _output(self, net: Network, tensor: Any, entry: _private.AssignedLoss) -> Output:
        loss, config = _loss(entry.loss)
        activation = _ACTIVATIONS.get(loss)
        replaced = None
        if activation and keras.backend.backend() == "tensorflow":
            replaced = _use_logits(net, net[tensor].name, loss, bool(config.get("from_logits")))
        finds_logits = replaced is not None
        appended = activation if config.get("from_logits") and not finds_logits else None
        net.origin = f"the loss {loss}"
        node = net.activation(net[tensor], appended) if appended else net[tensor]
        fields: Json = {"layer": node.name, "loss": loss, "metrics": []}
        if config.get("label_smoothing"):
            fields["label_smoothing"] = config["label_smoothing"]
        if activation and not appended and not finds_logits:
            fields["clip_probabilities"] = True
        if entry.weight not in (None, 1):
            require(isinstance(entry.weight, (int, float)), "its loss weight must be a number")
            require(entry.weight > 0, "its loss weight must be positive")
            fields["loss_weight"] = entry.weight
        is_swapped = replaced not in (None, activation)
        return Output(tensor, f"y{len(self.outputs) + 1}", fields, appended, activation if is_swapped else None)

    def _add_metric(self, tensor: Any, metric: Any, prefix: str | None) -> None:
        output = next((output for output in self.outputs if output.tensor is tensor), None)
        name = _metric(metric, output.appended if output else None)
        if output is None:  # its loss was refused
            return
        is_ranking = "accuracy" in name and not name.startswith("binary")
        require(is_ranking or not output.swapped, f"with this loss, it needs a model that ends with {output.swapped}")
        if name not in output.fields["metrics"]:
            output.fields["metrics"].append(name)
        key = first = f"{prefix}_{metric.name}" if prefix else metric.name
        for repeat in range(1, len(self.scalars) + 1):
            if key in self.scalars:
                key = f"{first}_{repeat}"
        self.trackers[key] = metric
        self.scalars[key] = name if self.is_single else f"{output.fields['layer']}_{name}"

    def fields(self) -> Json:
        if self.is_single:
            return {name: value for name, value in self.outputs[0].fields.items() if name != "layer"}
        return {"outputs": [output.fields | {"target": output.target} for output in self.outputs]}

    def class_weights(self, weights: dict[int, float]) -> list[float]:
        require(self.is_single, "it is supported only for one output without a loss weight")
        require(all(hasattr(label, "real") and label >= 0 for label in weights), "its keys must be class IDs")
        require(all(weight >= 0 for weight in weights.values()), "negative weights are not supported")
        return [float(weights.get(label, 1)) for label in range(int(max(weights)) + 1)]

    def arrays(self, y: Any) -> dict[str, Any]:
        """Return the job's targets for a batch of the model's targets."""
        if isinstance(y, dict) and not isinstance(self.structure, dict) and len(y) > 1:
            y = [y[name] for name in self.model.output_names]
        arrays = {}
        for output, array in zip(self.outputs, flatten(y)):
            shape = output.tensor.shape[1 : -1 if output.classes else None]
            if array.size == len(array) and output.fields["loss"] not in _ACTIVATIONS:  # Keras broadcasts it
                array = array.repeat(math.prod(shape)).reshape(len(array), *shape)
            if math.prod(array.shape[1:]) != math.prod(shape):
                raise TranslationError(f"y: a target has the shape {array.shape[1:]}, but its output needs {shape}")
            arrays[output.target] = array.reshape(len(array), *shape)
        return arrays


def refuse_unassigned(model: Any, refusals: Refusals) -> None:
    """Refuse the losses and metrics of `compile`, if it is not known to which outputs they belong."""
    for loss in keras.tree.flatten(model.loss):
        with refusals.about("compile"):
            if loss is not None and loss not in ("crossentropy", "ce"):  # Keras chooses one by the outputs
                _loss(losses.get(loss))
    _refuse_weighted_metrics(model, refusals)
    for metric in _private.given_metrics(model)[0]:
        with refusals.about(f"the metric {metric if isinstance(metric, str) else describe(metric)}"):
            if metric not in ("accuracy", "acc", "crossentropy", "ce"):
                _built_in(metrics.get(metric))


def _refuse_weighted_metrics(model: Any, refusals: Refusals) -> None:
    with refusals.about("compile"):
        require(not _private.given_metrics(model)[1], "weighted_metrics are not supported")


def _use_logits(net: Network, name: str, loss: str, from_logits: bool) -> str | None:
    """Follow TensorFlow, whose cross-entropies take the logits of any final sigmoid or softmax, and clip nothing.

    Return that activation, which is replaced by the one of the loss, or None if the output has neither.
    """
    last: Json = next((fields for layer in net.layers for fields in layer.values() if fields["name"] == name), {})
    key = "kind" if "kind" in last else "activation"
    own: str | None = last.get(key)
    if own in ("sigmoid", "softmax"):
        last[key] = _ACTIVATIONS[loss]
        return own
    is_defined = from_logits or loss != SPARSE or own is None
    require(is_defined, f"it ends with {own}, but {loss} needs softmax or from_logits=True")
    return None


def _loss(loss: Any) -> tuple[str, Json]:
    """Return the name of a loss in the job, and its arguments."""
    if function := loss if inspect.isfunction(loss) else _private.loss_function(loss):
        names = [name for name in LOSSES.values() if getattr(losses, name) is function]
        require(names, f"the loss {describe(function)} is not supported")
        return names[0], {}
    require(type(loss) in LOSSES, f"the loss {describe(loss)} is not supported")
    require_defaults(loss, ["from_logits", "label_smoothing", "delta", "fn"])
    arguments = _private.loss_arguments(loss)
    require(arguments.get("delta", 1) == 1, "Huber is supported only with delta=1")
    return LOSSES[type(loss)], arguments


def _built_in(metric: Any) -> Any:
    """Return a metric as an object of a supported class."""
    if type(metric) is metrics.MeanMetricWrapper or inspect.isfunction(metric):
        function, arguments = (metric, {}) if inspect.isfunction(metric) else _private.metric_function(metric)
        require(function in _METRIC_FUNCTIONS, f"the function {describe(function)} is not supported")
        return _METRIC_FUNCTIONS[function](name=describe(function), **arguments)
    require(type(metric) in METRICS, f"{type(metric).__name__} is not supported")
    _logs.withdraw([metric])
    require_defaults(metric, METRICS[type(metric)][1].split())
    return metric


def standard_metric(metric: Any) -> tuple[Any, str]:
    """Return a metric as an object of the table's classes, and its name in a job, whatever the model ends with."""
    built_in = _built_in(metric)
    return built_in, _metric(built_in, "sigmoid" if _private.config(built_in).get("from_logits") else None)


def _metric(metric: Any, appended: str | None) -> str:
    """Return the name of a metric in the job. If an activation was appended, Keras' metric gets the logits."""
    metric = _built_in(metric)
    name, arguments = METRICS[type(metric)]
    config = _private.config(metric)
    if arguments.startswith("threshold"):
        threshold = 0.5 if config[arguments] is None else config[arguments]
        require(isinstance(threshold, (int, float)), "several thresholds are not supported")
        require(appended != "softmax", "it is not supported for logits; end the model with softmax")
        threshold = 1 / (1 + math.exp(-threshold)) if appended else threshold
        return name if threshold == 0.5 else f"{name}({threshold!r})"
    if name == "auc":
        is_consistent = appended == ("sigmoid" if config["from_logits"] else None)
        require(is_consistent, "it needs probabilities, or from_logits=True like a binary loss")
        return "pr_auc" if config["curve"] == "PR" else name
    if name.endswith("accuracy"):
        return f"{name}({config['k']})" if "k" in config else name
    require(not appended, "it is not supported for logits")
    if name == "f1_score":
        require(config["average"], "average=None is not supported")
        return f"{name}_{config['average']}" + (f"({config['threshold']!r})" if config["threshold"] else "")
    return name
