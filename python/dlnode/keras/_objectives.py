"""Translates losses and metrics, as Keras has assigned them to the outputs."""

from __future__ import annotations

import functools
import math
import operator
from dataclasses import dataclass
from typing import Any

import keras
from keras import losses, metrics
from keras.src.losses.losses import LossFunctionWrapper

from dlnode._program import Json
from dlnode.keras._network import Network
from dlnode.keras._refusals import Refusals, TranslationError, describe, require, require_defaults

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
    def __init__(self, model: Any, tensors: Any, net: Network, refusals: Refusals) -> None:
        self.model = model
        self.structure = tensors
        self.outputs: list[Output] = []  # in the order of the flattened tensors
        self.scalars = {"loss": "loss"}  # for each key of Keras' logs, the name in the job
        flat = keras.tree.flatten(tensors)
        compiled = model._compile_loss
        indices = keras.tree.pack_sequence_as(compiled._y_pred_build_structure, list(range(len(flat))))
        self.is_single = len(flat) == 1 and all(entry.loss_weights in (None, 1) for entry in compiled._flat_losses)
        for index, tensor in enumerate(flat):
            found = [e for e in compiled._flat_losses if functools.reduce(operator.getitem, e.path, indices) == index]
            with refusals.about(f"output {index + 1}" if len(flat) > 1 else "the output"):
                require(len(found) == 1, "it must have exactly one loss")
                self.outputs.append(self._output(net, tensor, found[0]))
                if len(flat) > 1:
                    self.scalars[f"{found[0].name}_loss"] = f"{self.outputs[-1].fields['layer']}_loss"
        if compiled := model._compile_metrics:
            with refusals.about("compile"):
                require(not any(compiled._flat_weighted_metrics), "weighted_metrics are not supported")
            for tensor, group in zip(compiled._flatten_y(tensors), compiled._flat_metrics):
                for metric in group.metrics if group else ():
                    with refusals.about(f"the metric {metric.name!r}"):
                        self._add_metric(tensor, metric, group.output_name)

    def _output(self, net: Network, tensor: Any, entry: Any) -> Output:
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
        if entry.loss_weights not in (None, 1):
            require(isinstance(entry.loss_weights, (int, float)), "its loss weight must be a number")
            require(entry.loss_weights > 0, "its loss weight must be positive")
            fields["loss_weight"] = entry.loss_weights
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
        self.scalars[key] = name if self.is_single else f"{output.fields['layer']}_{name}"

    def fields(self) -> Json:
        if self.is_single:
            return {name: value for name, value in self.outputs[0].fields.items() if name != "layer"}
        return {"outputs": [output.fields | {"target": output.target} for output in self.outputs]}

    def class_weights(self, weights: dict[int, float]) -> list[float]:
        require(self.is_single, "it is supported only for one output without a loss weight")
        require(all(hasattr(label, "real") and label >= 0 for label in weights), "its keys must be class IDs")
        return [float(weights.get(label, 1)) for label in range(int(max(weights)) + 1)]

    def arrays(self, y: Any) -> dict[str, Any]:
        """Return the job's targets for a batch of the model's targets."""
        if isinstance(y, dict) and not isinstance(self.structure, dict) and len(y) > 1:
            y = [y[name] for name in self.model.output_names]
        arrays = {}
        for output, array in zip(self.outputs, keras.tree.flatten(y)):
            require(array.dtype != object, "y has strings; encode its classes as integers")
            shape = output.tensor.shape[1 : -1 if output.classes else None]
            if array.size == len(array) and output.fields["loss"] not in _ACTIVATIONS:  # Keras broadcasts it
                array = array.repeat(math.prod(shape)).reshape(len(array), *shape)
            if math.prod(array.shape[1:]) != math.prod(shape):
                raise TranslationError(f"y: a target has the shape {array.shape[1:]}, but its output needs {shape}")
            arrays[output.target] = array.reshape(len(array), *shape)
        return arrays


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
    if type(loss) is LossFunctionWrapper:
        names = [name for name in LOSSES.values() if getattr(losses, name) is loss.fn]
        require(names, f"the loss {describe(loss.fn)} is not supported")
        return names[0], {}
    require(type(loss) in LOSSES, f"the loss {describe(loss)} is not supported")
    require_defaults(loss, ["from_logits", "label_smoothing", "fn"])
    require(loss._fn_kwargs.get("delta", 1) == 1, "Huber is supported only with delta=1")  # get_config omits it
    return LOSSES[type(loss)], loss._fn_kwargs


def _metric(metric: Any, appended: str | None) -> str:
    """Return the name of a metric in the job. If an activation was appended, Keras' metric gets the logits."""
    if type(metric) is metrics.MeanMetricWrapper:
        require(metric._fn in _METRIC_FUNCTIONS, f"the function {describe(metric._fn)} is not supported")
        metric = _METRIC_FUNCTIONS[metric._fn](name=metric.name, **metric._fn_kwargs)
    require(type(metric) in METRICS, f"{type(metric).__name__} is not supported")
    name, arguments = METRICS[type(metric)]
    require_defaults(metric, arguments.split())
    config = metric.get_config()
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
