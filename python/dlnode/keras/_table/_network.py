"""Collects the layers of a job, and the Keras variables that are their tensors."""

import math
import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

import keras
import numpy as np

from dlnode._json import Json
from dlnode._refusals import require
from dlnode.keras import _private
from dlnode.keras._variables import Tensor
from dlnode.keras._versions import Rules


@dataclass(frozen=True)
class Node:
    """An input of the job, or the output of one of its layers."""

    name: str
    shape: tuple[int, ...]  # of one sample; the job has [1] in place of ()
    mask: str | None = None  # the input whose zeros mask its timesteps in the job
    erased_by: str | None = None  # what has set its masked timesteps to 0 in the job, but not in Keras

    def axis(self, keras_axis: int) -> int:
        """Return the index in `shape` of an axis of the batch."""
        axis = keras_axis % (len(self.shape) + 1)
        require(axis > 0, "operations across the samples of a batch are not supported")
        return axis - 1


class Network:
    """The layers are named by their position, since Keras' names depend on what else the process has built."""

    def __init__(self, rules: Rules) -> None:
        self.rules = rules
        self.corrections: set[str] = set()  # the parts of the model that an earlier release translated wrongly
        self.layers: list[Json] = []
        self.tensors: dict[str, Tensor] = {}
        self.origins: dict[str, str] = {}  # for each layer, the part of the Keras model that it translates
        self.origin = ""  # that of the next layers
        self.nodes: dict[int, Node] = {}  # by the id of the symbolic tensor
        self.positions: dict[int, Any] = {}  # likewise, the embeddings that were called on 0, 1, 2, ...
        self._first_calls: dict[int, tuple[str, Json]] = {}  # by the id of a Keras layer with weights
        self._wrappers: dict[str, list[int]] = {}  # by the kind of a wrapped layer, the ids of its wrappers

    def __getitem__(self, tensor: Any) -> Node:
        require(id(tensor) not in self.positions, "an embedding of positions may only be added to a sequence, with +")
        return self.nodes.get(id(tensor)) or Node("refused", tuple(tensor.shape[1:]))

    def add(self, kind: str, /, *inputs: Node, shape: Sequence[int] | None = None, **fields: Any) -> Node:
        """Append a layer. By default, its output has the shape of its first input."""
        shape = inputs[0].shape if shape is None else shape
        return _output(self._append(kind, inputs, fields), kind, fields, inputs, shape)

    def _append(self, kind: str, inputs: Sequence[Node], fields: Json) -> str:
        name = f"l{len(self.layers) + 1}_{kind}"
        self.layers.append({kind: {"name": name, "inputs": [node.name for node in inputs], **fields}})
        self.origins[name] = self.origin
        return name

    def add_layer(self, layer: Any, kind: str, inputs: Sequence[Node], shape: Sequence[int], fields: Json) -> Node:
        """Append a layer that has the weights of a Keras layer, or shares them with an earlier call."""
        if id(layer) in self._first_calls:
            name, first_fields = self._first_calls[id(layer)]
            require(fields == first_fields, "a shared layer must have the same arguments in each call")
            is_updated_twice = kind == "batch_normalization" and layer.trainable
            require(not is_updated_twice, "a shared batch normalization is supported only if it is frozen")
            return _output(self._append("shared", inputs, {"layer": name}), kind, fields, inputs, shape)
        weights = _named_weights(layer, fields)
        learned = {weight.trainable for name, weight in weights.items() if not name.startswith("moving_")}
        require(len(learned) < 2, "freezing only some weights of a layer is not supported")
        is_frozen = False in learned or bool(weights) and not layer.trainable
        node = self.add(kind, *inputs, shape=shape, **fields, **({"trainable": False} if is_frozen else {}))
        for name, weight in weights.items():
            height = (1,) if "conv2d" in kind and len(weight.shape) == 3 else ()  # of a 1D convolution
            self.tensors[f"{node.name}/{name}"] = Tensor(weight, (*height, *weight.shape), _regularizer(name, fields))
        if weights:
            self._first_calls[id(layer)] = node.name, fields
        return node

    def in_keras_terms(self, message: str) -> str:
        """Replace the names of the job's layers in a message of the program."""
        return re.sub(r"\w+", lambda word: self.origins.get(word[0], word[0]), message)

    def inner_name(self, wrapper: Any, kind: str) -> str:
        """Return a name for the layer within a wrapper, which must be unique in the job."""
        wrappers = self._wrappers.setdefault(kind, [])
        if id(wrapper) not in wrappers:
            wrappers.append(id(wrapper))
        index = wrappers.index(id(wrapper))
        return f"{kind}_{index + 1}" if index else kind

    def activation(self, x: Node, name: str) -> Node:
        return self.add("activation", x, kind=name)

    def reshape(self, x: Node, shape: Sequence[int]) -> Node:
        require(None not in shape and math.prod(shape) == math.prod(x.shape), "it changes the batch axis")
        if (tuple(shape) or (1,)) == (x.shape or (1,)):
            return replace(x, shape=tuple(shape))
        return self.add("reshape", x, shape=shape, target_shape=list(shape) or [1])

    def unmask(self, x: Node) -> Node:
        return self.add("reshape", x, target_shape=x.shape) if x.mask else x

    def permute(self, x: Node, order: Sequence[int]) -> Node:
        if list(order) == sorted(order):
            return x
        return self.add("permute", x, shape=[x.shape[axis] for axis in order], dims=[axis + 1 for axis in order])

    def swap_last(self, x: Node, axis: int) -> Node:
        """Exchange an axis with the last one, on which most layers of a job operate."""
        order = list(range(len(x.shape)))
        order[axis], order[-1] = order[-1], order[axis]
        return self.permute(x, order)

    def affine(self, x: Node, scale: Any = 1.0, offset: Any = 0.0) -> Node:
        """Return scale * x + offset, for constants that broadcast to the shape of a sample."""
        scale, offset = np.broadcast_arrays(constant(scale), constant(offset))
        batch = (1, *x.shape)
        require(np.broadcast_shapes(scale.shape, batch) == batch, "a constant may not be larger than a sample")
        if math.prod(scale.shape[:-1]) == 1:
            return self.add("rescaling", x, scale=_per_feature(scale), offset=_per_feature(offset))
        flat = self.reshape(x, [math.prod(x.shape)])
        scaled = self.affine(flat, np.broadcast_to(scale, batch).ravel(), np.broadcast_to(offset, batch).ravel())
        return self.reshape(scaled, x.shape)


_KEEPING_MASKS = set(
    "activation batch_normalization bidirectional dense dropout gru layer_normalization leaky_relu lstm "
    "multi_head_attention position_embedding prelu rescaling rms_normalization simple_rnn slice "
    "spatial_dropout1d".split()
)
_MERGES = {"add", "average", "concat", "maximum", "multiply", "subtract"}
_SKIPPING_MASKED = {"bidirectional", "global_average_pooling1d", "gru", "lstm", "simple_rnn"}


def _output(name: str, kind: str, fields: Json, inputs: Sequence[Node], shape: Sequence[int]) -> Node:
    """Return the output of a layer, with the mask that the job gives it."""
    if kind == "embedding":
        return Node(name, tuple(shape), inputs[0].name if fields["mask_zero"] else None)
    is_kept = kind in _KEEPING_MASKS or kind in _MERGES and len({node.mask for node in inputs}) == 1
    mask = inputs[0].mask if is_kept and len(shape) > 1 else None
    erased_by = None if kind in _SKIPPING_MASKED else next((node.erased_by for node in inputs if node.erased_by), None)
    require(mask or not erased_by, f"it reads the masked timesteps after {erased_by}, which dlnode does not compute")
    return Node(name, tuple(shape), mask, erased_by)


def _per_feature(values: Any) -> Any:
    return values.ravel().tolist() if np.ptp(values) else values.item(0)


def constant(value: Any) -> Any:
    require(not isinstance(value, keras.Variable), "arithmetic with variables is not supported")
    array = np.asarray(keras.ops.convert_to_numpy(value) if keras.ops.is_tensor(value) else value, "float64")
    require(np.isfinite(array).all(), "constants must be finite")
    return array


RECURRENT = {keras.layers.LSTM: "lstm", keras.layers.GRU: "gru", keras.layers.SimpleRNN: "simple_rnn"}


def _named_weights(layer: Any, fields: Json) -> dict[str, Any]:
    """Return the weights of a built-in layer, by their names in a job."""
    parts = {"": layer}
    if isinstance(layer, keras.layers.Bidirectional):
        name = _wrapped(fields)["name"]
        parts = {f"forward_{name}/": layer.forward_layer, f"backward_{name}/": layer.backward_layer}
    elif isinstance(layer, (keras.layers.MultiHeadAttention, keras.layers.GroupQueryAttention)):
        parts = {f"{part.name}/": part for part in _private.direct_layers(layer)}
    return {prefix + weight.name: weight for prefix, part in parts.items() for weight in part.weights}


def _wrapped(fields: Json) -> Json:
    """Return the fields of the layer within a `bidirectional`. Those of any other layer stay as they are."""
    return next(iter(fields["layer"].values())) if "layer" in fields else fields


def _regularizer(tensor: str, fields: Json) -> Json | None:
    """Return the regularizer that the fields of a layer apply to one of its tensors."""
    name, fields = tensor.rpartition("/")[2], _wrapped(fields)
    if name == "kernel":
        return fields.get("kernel_regularizer") or fields.get("depthwise_regularizer")
    return fields.get(f"{name.removesuffix('_kernel')}_regularizer")
