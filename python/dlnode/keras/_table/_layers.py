"""Translates built-in layers. The table LAYERS, at the end, matches classes exactly, and never names."""

import math
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

import keras
import numpy as np
from keras import layers, regularizers

from dlnode._json import Json
from dlnode._refusals import require
from dlnode.keras import _private
from dlnode.keras._data._calls import MASKS, Call, is_custom, is_masked
from dlnode.keras._objects import describe, require_defaults
from dlnode.keras._table import _operations as operations
from dlnode.keras._table._network import RECURRENT, Network, Node, constant
from dlnode.keras._variables import Tensor


@dataclass(frozen=True)
class Rule:
    """The translation of a class. Each argument that it does not list must have its default."""

    kind: str = ""  # of the job's layer
    copied: str = ""  # the arguments that are fields of that layer
    emit: operations.Emit | None = None  # needed if copying is not enough
    read: str = ""  # further arguments, which `emit` translates

    @property
    def arguments(self) -> list[str]:
        return f"{self.copied} {self.read}".split()


def translate(net: Network, call: Call) -> Node:
    """Append the layers for a call, and return the last."""
    node = _emit(net, call)
    if any(map(is_masked, call.inputs)) and not is_masked(call.output) and len(node.shape) > 1:
        return net.add("reshape", node, target_shape=node.shape)  # drops the mask, as the call does in Keras
    return node


def _emit(net: Network, call: Call) -> Node:
    if emit := operations.OPERATIONS.get(type(call.operation)):
        return emit(net, call)
    rule = rule_of(call.operation)
    require(call.inputs or rule.kind == "embedding", "constant inputs are not supported")
    for name, value in list(call.arguments.items())[1:]:
        if name not in (*MASKS, "training", "value", "key", "use_causal_mask"):
            require(value is None or value is False, f"the argument {name} is not supported")
    return (rule.emit or _direct)(net, call)


def rule_of(layer: Any) -> Rule:
    require(type(layer) in LAYERS and not is_custom(layer), f"{type(layer).__name__} is not supported")
    require_defaults(layer, LAYERS[type(layer)].arguments)
    return LAYERS[type(layer)]


def _fields(layer: Any, is_training: bool) -> Json:
    fields = {}
    for name in LAYERS[type(layer)].copied.split():
        value = _private.argument(layer, name)
        if name.endswith("regularizer") and not any(weight.regularizer for weight in layer.weights):
            continue  # Keras ignores a regularizer that is set after the layer was built
        if value is None or name in ("dropout", "recurrent_dropout") and not is_training:
            continue
        if name.endswith("regularizer"):
            value = regularizer_fields(name, value)
        elif isinstance(value, tuple) and len(value) == 1 and name not in ("dims", "shared_axes"):
            value = value[0]
        fields[name] = value
    return fields


def regularizer_fields(name: str, regularizer: Any) -> Json:
    is_known = type(regularizer) in (regularizers.L1, regularizers.L2, regularizers.L1L2)
    require(is_known, f"{name}={describe(regularizer)} is not supported")
    return dict(regularizer.get_config())


def _direct(net: Network, call: Call, *inputs: Node, shape: Any = None, **changes: Any) -> Node:
    """Append the layer of the call's rule, and its activation. By default, it has the inputs and shape of the call."""
    layer = call.operation
    fields = _fields(layer, call.is_training) | changes
    function = fields.pop("activation", None)
    if name := operations.fused_name(net, function):
        fields["activation"] = name
    nodes = inputs or [net[tensor] for tensor in call.inputs]
    node = net.add_layer(layer, LAYERS[type(layer)].kind, nodes, shape or call.output.shape[1:], fields)
    return node if name or function is None else operations.activate(net, node, function)


def _conv1d(net: Network, call: Call) -> Node:
    layer = call.operation
    if layer.padding != "causal":
        return _direct(net, call)
    before = layer.dilation_rate[0] * (layer.kernel_size[0] - 1)
    return _direct(net, call, net.add("zero_padding1d", net[call.x], padding=[before, 0]), padding="valid")


def _as_image(net: Network, call: Call) -> Node:
    """Apply the 2D form of a 1D layer to an image of height 1."""
    x, shape = net[call.x], call.output.shape[1:]
    heights = {"kernel_size": 1, "strides": 1, "dilation_rate": 1, "output_padding": 0}
    widths = _fields(call.operation, call.is_training)
    sizes = {name: [heights[name], widths[name]] for name in heights if name in widths}
    return net.reshape(_direct(net, call, net.reshape(x, (1, *x.shape)), shape=(1, *shape), **sizes), shape)


def _global_pooling(net: Network, call: Call) -> Node:
    return net.reshape(_direct(net, call, shape=call.output.shape[-1:]), call.output.shape[1:])


def _dropout(net: Network, call: Call) -> Node:
    if not call.is_training or call.operation.rate == 0:
        return net[call.x]
    x, noise = net[call.x], call.operation.noise_shape
    if noise is None:
        return net.add("dropout", x, rate=call.operation.rate)
    require(len(noise) == len(x.shape) + 1 and noise[0] is None, "noise_shape must have None for the batch axis")
    # The elements that are dropped together become one channel of an image.
    shared = [axis for axis, size in enumerate(noise[1:]) if size == 1]
    order = shared + [axis for axis in range(len(x.shape)) if axis not in shared]
    moved, pixels = net.permute(x, order), math.prod(x.shape[axis] for axis in shared)
    image = net.reshape(moved, (pixels, 1, math.prod(x.shape) // pixels))
    dropped = net.add("spatial_dropout2d", image, rate=call.operation.rate)
    return net.permute(net.reshape(dropped, moved.shape), np.argsort(order).tolist())


def _spatial_dropout(net: Network, call: Call) -> Node:
    if not call.is_training or call.operation.rate == 0:
        return net[call.x]
    net.corrections.add(type(call.operation).__name__)
    return _direct(net, call)


def _prelu(net: Network, call: Call) -> Node:
    x = net[call.x]
    return _direct(net, call, operations.without_gradient_at_zero(net, x) if net.rules.follows_backend_at_kinks else x)


def _reshape(net: Network, call: Call) -> Node:
    is_idle = call.output.shape == call.x.shape and is_masked(call.x)  # some backends then keep the mask
    require(not is_idle, "a masked sequence must get another shape")
    return operations.reshape(net, call)


def _softmax(net: Network, call: Call) -> Node:
    require(not is_masked(call.x), 'masked inputs are not supported; use Activation("softmax")')
    return operations.activation(net, call)


def _along_axis(net: Network, call: Call, **changes: Any) -> Node:
    axis = operations.single_axis(net[call.x], call.operation.axis)
    x = net.swap_last(net[call.x], axis)
    return net.swap_last(_direct(net, call, x, shape=x.shape, **changes), axis)


def _batch_normalization(net: Network, call: Call) -> Node:
    layer = call.operation
    require(layer.trainable_weights or not layer.trainable or len(layer.weights) == 2, "freeze the whole layer")
    if call.is_training and layer.trainable and layer.synchronized and net.rules.synchronizes_normalizations:
        return _along_axis(net, call, synchronized=True)
    if call.is_training or not layer.trainable:
        return _along_axis(net, call)
    # The statistics are constants, while gamma and beta learn, as the kernel and the bias of a convolution.
    x = net[call.x]
    is_plain = len(layer.trainable_weights) == 2 and x.axis(layer.axis) == len(x.shape) - 1 and not is_masked(call.x)
    require(is_plain, "this call needs training=True, or a frozen layer")
    centered = net.affine(x, 1, -constant(layer.moving_mean.value))
    normalized = net.affine(centered, (constant(layer.moving_variance.value) + layer.epsilon) ** -0.5)
    features = x.shape[-1]
    node = net.add("depthwise_conv2d", net.reshape(normalized, (math.prod(x.shape[:-1]), 1, features)), kernel_size=1)
    net.tensors[f"{node.name}/kernel"] = Tensor(layer.gamma, (1, 1, features, 1))
    net.tensors[f"{node.name}/bias"] = Tensor(layer.beta, (features,))
    return net.reshape(node, x.shape)


def _normalization(net: Network, call: Call) -> Node:
    layer = call.operation
    mean = constant(layer.mean)
    deviation = np.maximum(np.sqrt(constant(layer.variance)), keras.config.epsilon())
    if layer.invert:
        return net.affine(net[call.x], deviation, mean)
    centered = net.affine(net[call.x], 1, -mean)  # on its own, so that a constant feature becomes exactly 0
    return net.affine(centered, 1 / deviation)


def _rescaling(net: Network, call: Call) -> Node:
    return net.affine(net[call.x], call.operation.scale, call.operation.offset)


def _embedding(net: Network, call: Call) -> Node:
    shape = call.output.shape
    if call.inputs:
        indices = net[call.x]
        return net.reshape(_direct(net, call, shape=(math.prod(indices.shape), shape[-1])), shape[1:])
    positions = constant(call.arguments["inputs"]).ravel()
    is_range = len(shape) > 1 and np.array_equal(positions, np.arange(shape[-2]))
    require(is_range, "constant indices are supported only for the positions 0, 1, 2, ...")
    net.positions[id(call.output)] = call.operation
    return Node("positions", shape)


def _recurrent_fields(layer: Any, is_training: bool) -> Json:
    gates = getattr(layer, "recurrent_activation", keras.activations.sigmoid)
    require(gates is keras.activations.sigmoid, f"recurrent_activation={describe(gates)} is not supported")
    activation = operations.activation_name(layer.activation)
    drops_per_gate = layer.dropout and getattr(layer.cell, "implementation", 2) == 1
    require(layer.recurrent_dropout or not drops_per_gate, "implementation=1 is not supported with dropout")
    require(activation, f"activation={describe(layer.activation)} is not supported")
    return _fields(layer, is_training) | {"activation": activation}


def _recurrent(net: Network, call: Call) -> Node:
    layer = call.operation
    fields = _recurrent_fields(layer, call.is_training)
    return net.add_layer(layer, RECURRENT[type(layer)], [net[call.x]], call.output.shape[1:], fields)


def _bidirectional(net: Network, call: Call) -> Node:
    layer, mode = call.operation, call.operation.merge_mode
    require(mode in ("concat", "sum", "ave"), f"merge_mode={mode!r} is not supported")
    directions = []
    for part in layer.forward_layer, layer.backward_layer:
        require(type(part) in RECURRENT, f"{describe(part)} is not supported")
        require_defaults(part, [*LAYERS[type(part)].arguments, "go_backwards", "zero_output_for_mask"])
        kind = RECURRENT[type(part)]
        directions.append({kind: {"name": kind, **_recurrent_fields(part, call.is_training)}})
    require(directions[0] == directions[1], "both directions must have the same arguments")
    require(not layer.forward_layer.go_backwards, "go_backwards=True is not supported")
    directions[0][kind]["name"] = net.inner_name(layer, kind)
    node = _direct(net, call, layer=directions[0], merge_mode="concat" if mode == "concat" else "sum")
    return net.affine(node, 0.5) if mode == "ave" else node


def _time_distributed(net: Network, call: Call) -> Node:
    inner = call.operation.layer
    is_same_for_sequences = type(inner) in (layers.Activation, layers.Dense, layers.Dropout, layers.Flatten)
    require(is_same_for_sequences, f"it is not supported around {describe(inner)}")
    require(not getattr(inner, "noise_shape", None), "noise_shape is not supported")
    return _emit(net, replace(call, operation=inner))


def _multi_head_attention(net: Network, call: Call) -> Node:
    layer = call.operation
    require(len(call.x.shape) == 3, "only sequences are supported")
    fields = {"use_causal_mask": bool(call.arguments.get("use_causal_mask"))}
    if type(layer) is layers.GroupQueryAttention:
        fields |= {"num_heads": layer.num_query_heads, "key_dim": layer.head_dim}
    nodes = [net[tensor] for tensor in call.inputs]  # query, value and key
    while len(nodes) > 1 and nodes[-1] == nodes[-2]:
        nodes.pop()
    return _direct(net, call, *nodes, **fields)


def _attention(net: Network, call: Call) -> Node:
    require(len(call.x.shape) == 3, "only sequences are supported")
    require(not any(map(is_masked, call.inputs)), "masked inputs are not supported")
    query, value, key = (net[call.inputs[index]] for index in (0, 1, -1))
    query = net.affine(query, math.sqrt(query.shape[-1]))  # the job's layer divides by that
    heads = [net.reshape(x, (x.shape[0], 1, x.shape[1])) for x in (query, key, value)]
    steps, size = call.output.shape[1:]
    is_causal = bool(call.arguments.get("use_causal_mask"))
    return net.reshape(_direct(net, call, *heads, shape=(steps, 1, size), use_causal_mask=is_causal), (steps, size))


_WINDOW = "kernel_size strides padding dilation_rate activation use_bias"
_CONV = f"filters {_WINDOW} groups kernel_regularizer"
_TRANSPOSE = f"filters {_WINDOW} output_padding kernel_regularizer"
_DEPTHWISE = f"{_WINDOW} depth_multiplier depthwise_regularizer"
_SEPARABLE = f"filters {_DEPTHWISE} pointwise_regularizer"
_POOLING = "pool_size strides padding"
_HEADS = "dropout use_bias kernel_regularizer"
_RNN = "units activation use_bias return_sequences dropout recurrent_dropout kernel_regularizer recurrent_regularizer"

LAYERS: dict[Any, Rule] = {
    layers.Activation: Rule(emit=operations.activation, read="activation"),
    layers.Add: Rule(emit=partial(operations.merge, "add")),
    layers.Attention: Rule("dot_product_attention", "dropout", _attention),
    layers.Average: Rule(emit=partial(operations.merge, "average")),
    layers.AveragePooling1D: Rule("average_pooling1d", _POOLING),
    layers.AveragePooling2D: Rule("average_pooling2d", _POOLING),
    layers.BatchNormalization: Rule(
        "batch_normalization", "momentum epsilon center scale", _batch_normalization, "axis"
    ),
    layers.Bidirectional: Rule("bidirectional", "", _bidirectional, "layer backward_layer merge_mode"),
    layers.Concatenate: Rule(emit=operations.concatenate, read="axis"),
    layers.Conv1D: Rule("conv1d", _CONV, _conv1d),
    layers.Conv1DTranspose: Rule("conv2d_transpose", _TRANSPOSE, _as_image),
    layers.Conv2D: Rule("conv2d", _CONV),
    layers.Conv2DTranspose: Rule("conv2d_transpose", _TRANSPOSE),
    layers.Cropping1D: Rule("cropping1d", "cropping"),
    layers.Cropping2D: Rule("cropping2d", "cropping"),
    layers.Dense: Rule("dense", "units activation use_bias kernel_regularizer"),
    layers.DepthwiseConv1D: Rule("depthwise_conv2d", _DEPTHWISE, _as_image),
    layers.DepthwiseConv2D: Rule("depthwise_conv2d", _DEPTHWISE),
    layers.Dot: Rule(emit=operations.dot, read="axes normalize"),
    layers.Dropout: Rule(emit=_dropout, read="rate noise_shape"),
    layers.ELU: Rule(emit=operations.activation, read="alpha"),
    layers.Embedding: Rule("embedding", "input_dim output_dim mask_zero", _embedding),
    layers.Flatten: Rule(emit=operations.reshape),
    layers.GlobalAveragePooling1D: Rule("global_average_pooling1d", "", _global_pooling, "keepdims"),
    layers.GlobalAveragePooling2D: Rule("global_average_pooling2d", "", _global_pooling, "keepdims"),
    layers.GlobalMaxPooling1D: Rule("global_max_pooling1d", "", _global_pooling, "keepdims"),
    layers.GlobalMaxPooling2D: Rule("global_max_pooling2d", "", _global_pooling, "keepdims"),
    layers.GroupQueryAttention: Rule(
        "multi_head_attention", f"num_key_value_heads {_HEADS}", _multi_head_attention, "head_dim num_query_heads"
    ),
    layers.GRU: Rule("gru", _RNN, _recurrent),
    layers.Identity: Rule(emit=operations.reshape),
    layers.LayerNormalization: Rule("layer_normalization", "epsilon center scale", _along_axis, "axis"),
    layers.LeakyReLU: Rule(emit=operations.activation, read="negative_slope"),
    layers.LSTM: Rule("lstm", _RNN, _recurrent),
    layers.Maximum: Rule(emit=partial(operations.merge, "maximum")),
    layers.MaxPooling1D: Rule("max_pooling1d", _POOLING),
    layers.MaxPooling2D: Rule("max_pooling2d", _POOLING),
    layers.Minimum: Rule(emit=partial(operations.merge, "minimum")),
    layers.MultiHeadAttention: Rule(
        "multi_head_attention", f"num_heads key_dim value_dim {_HEADS}", _multi_head_attention, "attention_axes"
    ),
    layers.Multiply: Rule(emit=partial(operations.merge, "multiply")),
    layers.Normalization: Rule(emit=_normalization, read="axis mean variance invert"),
    layers.Permute: Rule("permute", "dims"),
    layers.PReLU: Rule("prelu", "shared_axes alpha_regularizer", _prelu),
    layers.ReLU: Rule(emit=operations.activation, read="max_value negative_slope"),
    layers.RepeatVector: Rule("repeat_vector", "n"),
    layers.Rescaling: Rule(emit=_rescaling, read="scale offset"),
    layers.Reshape: Rule(emit=_reshape, read="target_shape"),
    layers.RMSNormalization: Rule("rms_normalization", "epsilon", _along_axis, "axis"),
    layers.SeparableConv1D: Rule("separable_conv1d", _SEPARABLE),
    layers.SeparableConv2D: Rule("separable_conv2d", _SEPARABLE),
    layers.SimpleRNN: Rule("simple_rnn", _RNN, _recurrent),
    layers.Softmax: Rule(emit=_softmax, read="axis"),
    layers.SpatialDropout1D: Rule("spatial_dropout1d", "rate", _spatial_dropout),
    layers.SpatialDropout2D: Rule("spatial_dropout2d", "rate", _spatial_dropout),
    layers.Subtract: Rule(emit=partial(operations.merge, "subtract")),
    layers.TimeDistributed: Rule(emit=_time_distributed, read="layer"),
    layers.UnitNormalization: Rule(emit=operations.unit_normalization, read="axis"),
    layers.UpSampling1D: Rule("up_sampling1d", "size"),
    layers.UpSampling2D: Rule("up_sampling2d", "size interpolation"),
    layers.ZeroPadding1D: Rule("zero_padding1d", "padding"),
    layers.ZeroPadding2D: Rule("zero_padding2d", "padding"),
}
