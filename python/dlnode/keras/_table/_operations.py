"""Translates what has no weights: activations, arithmetic, and changes of shape."""

import inspect
import math
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

import keras
import numpy as np
from keras import activations, layers

from dlnode._refusals import require
from dlnode.keras import _private
from dlnode.keras._data._calls import Call
from dlnode.keras._objects import describe
from dlnode.keras._private import ReLUOperation
from dlnode.keras._private import nn_ops as nn
from dlnode.keras._private import numpy_ops as ops
from dlnode.keras._table._network import Network, Node, constant
from dlnode.keras._variables import Tensor

Emit = Callable[[Network, Call], Node]

# The activations that a job has. The keys are functions, or the classes of operations.
_NAMES = "elu exponential gelu hard_sigmoid hard_swish leaky_relu linear relu relu6 sigmoid softmax softplus swish tanh"
ACTIVATIONS = {getattr(activations, name): name for name in _NAMES.split()} | {
    nn.HardSigmoid: "hard_sigmoid",
    nn.HardSilu: "hard_swish",
    nn.Relu: "relu",
    nn.Relu6: "relu6",
    nn.Sigmoid: "sigmoid",
    nn.Silu: "swish",
    nn.Softplus: "softplus",
    ops.Exp: "exponential",
    ops.Tanh: "tanh",
}

# Further functions that may be given as activations, and the operations that they apply.
OPS_ACTIVATIONS = {
    keras.ops.exp: ops.Exp,
    keras.ops.gelu: nn.Gelu,
    keras.ops.hard_sigmoid: nn.HardSigmoid,
    keras.ops.hard_silu: nn.HardSilu,
    keras.ops.leaky_relu: nn.LeakyRelu,
    keras.ops.selu: nn.Selu,
    keras.ops.silu: nn.Silu,
}

_LEAKY_SLOPE = 0.2  # of the function leaky_relu
_SELU_ALPHA, _SELU_SCALE = 1.6732632423543772, 1.0507009873554805


def activation_name(function: Any) -> str | None:
    """Return the name that an activation has in a job, or None if it is not a single one there."""
    if _private.is_backend_function(function):  # such as tf.nn.relu
        name = getattr(function, "__name__", "").removesuffix("_v2")
        if name in ("elu", "relu", "relu6", "sigmoid", "softmax", "softplus", "tanh"):  # equal in all libraries
            return name
    return ACTIVATIONS.get(function) or ACTIVATIONS.get(type(function))


def fused_name(net: Network, function: Any) -> str | None:
    """Return the name under which a layer of the job can apply an activation itself, or None."""
    name = activation_name(function)
    return None if name == "leaky_relu" and _follows(net, "jax") else name


def _follows(net: Network, *backends: str) -> bool:
    """Report whether the job must have the gradient that some backends have where a function has no derivative."""
    return net.rules.follows_backend_at_kinks and keras.backend.backend() in backends


def _leaky_relu(net: Network, x: Node, slope: float, has_unit_slope_at_zero: bool) -> Node:
    at_zero: dict[str, Any] = {"unit_slope_at_zero": True} if has_unit_slope_at_zero else {}
    return net.add("leaky_relu", x, negative_slope=slope, **at_zero)


def activate(net: Network, x: Node, function: Any) -> Node:
    """Apply an activation, which is a function, a layer or an operation."""
    function = OPS_ACTIVATIONS[function]() if function in OPS_ACTIVATIONS else function
    kind = type(function)
    if name := fused_name(net, function):
        return net.activation(x, name)
    if kind in (layers.ReLU, ReLUOperation):
        return _relu(net, x, function)
    if kind in (layers.LeakyReLU, nn.LeakyRelu) or function is activations.leaky_relu:
        return _leaky_relu(net, x, getattr(function, "negative_slope", _LEAKY_SLOPE), _follows(net, "jax"))
    if kind in (layers.ELU, nn.Elu):
        return net.add("leaky_relu", net.activation(x, "elu"), negative_slope=function.alpha)
    if kind is nn.Selu or function is activations.selu:
        unscaled = _leaky_relu(net, net.activation(x, "elu"), _SELU_ALPHA, _follows(net, "tensorflow"))
        return net.affine(unscaled, _SELU_SCALE)
    if kind is nn.Gelu:
        return net.activation(x, "gelu_tanh" if function.approximate else "gelu")
    if kind in (layers.Softmax, nn.Softmax):
        axis = single_axis(x, function.axis)
        return net.swap_last(net.activation(net.swap_last(x, axis), "softmax"), axis)
    origin = f" of {function.__module__}" if inspect.isfunction(function) else ""
    require(function is activations.mish, f"the activation {describe(function)}{origin} is not supported")
    product = net.add("multiply", x, net.activation(net.activation(x, "softplus"), "tanh"))
    return replace(product, erased_by="mish") if product.mask else product


def _relu(net: Network, x: Node, relu: Any) -> Node:
    require(not relu.threshold, "a threshold is not supported")
    if relu.negative_slope:
        require(relu.max_value is None, "max_value is not supported together with negative_slope")
        return _leaky_relu(net, x, relu.negative_slope, _follows(net, "jax"))
    if relu.max_value in (None, 6):
        return net.activation(x, "relu6" if relu.max_value else "relu")
    require(relu.max_value > 0, "max_value must be positive")
    return net.affine(net.activation(net.affine(x, 6 / relu.max_value), "relu6"), relu.max_value / 6)


def _operand(net: Network, x: Node) -> Node:
    """Return a node for a product or a maximum of keras.ops. In a job, those would skip its masked timesteps."""
    return net.unmask(x) if net.rules.unmasks_operands else x


def single_axis(x: Node, axes: Any) -> int:
    require(axes is not None and np.size(axes) == 1, f"axis={axes} is not supported (want one axis)")
    return x.axis(int(np.ravel(axes)[0]))


def activation(net: Network, call: Call) -> Node:
    return activate(net, net[call.x], getattr(call.operation, "activation", call.operation))


def reshape(net: Network, call: Call) -> Node:
    x, shape = net[call.x], call.output.shape[1:]
    require(call.output.shape[0] is None, "it changes the batch axis")
    return net.reshape(x, shape)


def merge(kind: str, net: Network, call: Call) -> Node:
    """Combine tensors element by element. Keras' merge layers insert missing axes after the batch axis."""
    shape = call.output.shape[1:]
    nodes = [net[tensor] for tensor in call.inputs]
    if kind in ("maximum", "minimum", "multiply") and not isinstance(call.operation, keras.Layer):
        nodes = [_operand(net, node) for node in nodes]
    nodes = [net.reshape(node, (1,) * (len(shape) - len(node.shape)) + node.shape) for node in nodes]
    if kind == "minimum":
        return net.affine(_maximum(net, [net.affine(node, -1) for node in nodes], shape), -1)
    if len(nodes) == 1:
        return nodes[0]
    return _maximum(net, nodes, shape) if kind == "maximum" else net.add(kind, *nodes, shape=shape)


def _maximum(net: Network, nodes: Sequence[Node], shape: Sequence[int]) -> Node:
    """In a job and in TensorFlow, the first of two equal values gets the gradient. The other backends halve it."""
    has_masks = any(node.mask for node in nodes)  # a masked timestep has the first value, so the order must stay
    if has_masks or not _follows(net, "jax", "torch"):
        return net.add("maximum", *nodes, shape=shape)
    result, *others = nodes
    for other in others:
        joint = np.broadcast_shapes(result.shape, other.shape)
        orders = net.add("maximum", result, other, shape=joint), net.add("maximum", other, result, shape=joint)
        result = net.add("average", *orders)
    return result


def without_gradient_at_zero(net: Network, x: Node) -> Node:
    """Return x, but with the gradient 0 where it is exactly 0."""
    return net.add("subtract", net.activation(x, "relu"), net.activation(net.affine(x, -1), "relu"))


def _arithmetic(kind: str, net: Network, call: Call) -> Node:
    left, right = call.arguments.values()
    for x, other in (left, right), (right, left):
        if kind == "add" and id(other) in net.positions:
            table = net.positions[id(other)]
            fields = {"sequence_length": table.input_dim}
            return net.add_layer(table, "position_embedding", [net[x]], x.shape[1:], fields)
    if len(call.inputs) == 2:
        require(kind != "divide", "division by a tensor is not supported")
        require(len(left.shape) == len(right.shape), "its operands must have the same number of axes")
        return merge(kind, net, call)
    require(kind not in ("maximum", "minimum"), "a constant operand is not supported")
    x, is_left = net[call.x], call.x is left
    value = constant(right if is_left else left)
    if kind == "add":
        return net.affine(x, 1, value)
    if kind == "subtract":
        return net.affine(x, 1, -value) if is_left else net.affine(x, -1, value)
    require(kind == "multiply" or is_left, "division by a tensor is not supported")
    return net.affine(x, value if kind == "multiply" else 1 / value)


def _square(net: Network, call: Call) -> Node:
    exponent = call.arguments.get("x2", 2)
    require(isinstance(exponent, (int, float)) and exponent == 2, "only the exponent 2 is supported")
    x = _operand(net, net[call.x])
    return net.add("multiply", x, x)


def _absolute(net: Network, call: Call) -> Node:
    x = _operand(net, net[call.x])
    if _follows(net, "tensorflow", "torch"):  # their gradient is 0
        return net.add("add", net.activation(x, "relu"), net.activation(net.affine(x, -1), "relu"))
    return net.add("maximum", x, net.affine(x, -1))


def concatenate(net: Network, call: Call) -> Node:
    """Concatenate or stack tensors."""
    require(len(call.inputs) == len(next(iter(call.arguments.values()))), "constant operands are not supported")
    axis = single_axis(net[call.output], call.operation.axis)
    nodes = [net[tensor] for tensor in call.inputs]
    if isinstance(call.operation, ops.Stack):
        nodes = [net.reshape(node, (*node.shape[:axis], 1, *node.shape[axis:])) for node in nodes]
    return net.swap_last(_join(net, [net.swap_last(node, axis) for node in nodes]), axis)


def _join(net: Network, nodes: Sequence[Node]) -> Node:
    shape = (*nodes[0].shape[:-1], sum(node.shape[-1] for node in nodes))
    return net.add("concat", *nodes, shape=shape) if len(nodes) > 1 else nodes[0]


def _index(net: Network, call: Call) -> Node:
    x, key = net[call.x], call.arguments["key"]
    keys = [part for part in (key if isinstance(key, tuple) else (key,)) if part is not None]
    is_basic = all(isinstance(part, (int, slice)) or part is Ellipsis for part in keys)
    require(is_basic, "only integers and slices are supported as indices")
    if Ellipsis in keys:
        at = keys.index(Ellipsis)
        keys[at : at + 1] = [slice(None)] * (len(x.shape) + 2 - len(keys))
    require(keys[:1] == [slice(None)], "it changes the batch axis")
    for axis, part in enumerate(keys[1:]):
        if part == slice(None):
            continue
        kept = np.atleast_1d(np.arange(x.shape[axis])[part])
        require(len(kept), "the slice is empty")
        runs = np.split(kept, np.flatnonzero(np.diff(kept) != 1) + 1)
        x = net.swap_last(x, axis)
        slices = [net.add("slice", x, shape=(*x.shape[:-1], len(run)), start=run[0], size=len(run)) for run in runs]
        x = net.swap_last(_join(net, slices), axis)
    return net.reshape(x, call.output.shape[1:])


def _transpose(net: Network, call: Call) -> Node:
    x = net[call.x]
    require(call.operation.axes, "it changes the batch axis")
    return net.permute(x, [x.axis(axis) for axis in call.operation.axes[1:]])


def _reduce(kind: str, net: Network, x: Node, axes: list[int]) -> Node:
    """Return the sum, average or maximum over some axes, as a vector."""
    count = math.prod(x.shape[axis] for axis in axes)
    rest = math.prod(x.shape) // count
    moved = net.permute(x, axes + [axis for axis in range(len(x.shape)) if axis not in axes])
    pooling = "global_max_pooling2d" if kind == "max" else "global_average_pooling2d"  # these ignore masks
    pooled = net.add(pooling, net.reshape(moved, (count, 1, rest)), shape=[rest])
    return net.affine(pooled, count) if kind == "sum" else pooled


def _reduction(kind: str, net: Network, call: Call) -> Node:
    x, axes = net[call.x], call.operation.axis
    require(getattr(call.operation, "initial", None) is None, "initial is not supported")
    reduced = _reduce(kind, net, x, [x.axis(int(axis)) for axis in np.ravel(0 if axes is None else axes)])
    return net.reshape(reduced, call.output.shape[1:])


def _unit_length(net: Network, x: Node) -> Node:
    size = x.shape[-1]
    epsilon = keras.config.epsilon() ** 2 / size
    node = net.add("rms_normalization", x, epsilon=epsilon, trainable=False)
    scale = keras.Variable(np.full(size, size**-0.5, "float32"), trainable=False)
    net.tensors[f"{node.name}/scale"] = Tensor(scale, (size,))
    return node


def unit_normalization(net: Network, call: Call) -> Node:
    axis = single_axis(net[call.x], call.operation.axis)
    return net.swap_last(_unit_length(net, net.swap_last(net[call.x], axis)), axis)


def dot(net: Network, call: Call) -> Node:
    factors = []
    for tensor, axis in zip(call.inputs, np.broadcast_to(call.operation.axes, 2)):
        require(len(tensor.shape) <= 3, "only vectors and matrices are supported")
        x = net.swap_last(net[tensor], single_axis(net[tensor], axis))
        factors.append(_unit_length(net, x) if call.operation.normalize else x)
    left, right = factors
    rows, columns, size = math.prod(left.shape[:-1]), math.prod(right.shape[:-1]), left.shape[-1]
    left, right = net.reshape(left, (rows, 1, size)), net.reshape(right, (1, columns, size))
    products = net.add("multiply", left, right, shape=(rows, columns, size))
    return net.reshape(_reduce("sum", net, products, [2]), call.output.shape[1:])


OPERATIONS: dict[Any, Emit] = {
    **{kind: activation for kind in ACTIVATIONS if isinstance(kind, type)},
    **dict.fromkeys([ReLUOperation, nn.Elu, nn.Gelu, nn.LeakyRelu, nn.Selu, nn.Softmax], activation),
    **dict.fromkeys([ops.Concatenate, ops.Stack], concatenate),
    **dict.fromkeys([ops.Divide, ops.TrueDivide], partial(_arithmetic, "divide")),
    **dict.fromkeys([ops.ExpandDims, ops.Reshape, ops.Squeeze], reshape),
    **dict.fromkeys([ops.Power, ops.Square], _square),
    ops.Absolute: _absolute,
    ops.Add: partial(_arithmetic, "add"),
    ops.GetItem: _index,
    ops.Max: partial(_reduction, "max"),
    ops.Maximum: partial(_arithmetic, "maximum"),
    ops.Mean: partial(_reduction, "average"),
    ops.Minimum: partial(_arithmetic, "minimum"),
    ops.Multiply: partial(_arithmetic, "multiply"),
    ops.Negative: lambda net, call: net.affine(net[call.x], -1),
    ops.Subtract: partial(_arithmetic, "subtract"),
    ops.Sum: partial(_reduction, "sum"),
    ops.Transpose: _transpose,
}
