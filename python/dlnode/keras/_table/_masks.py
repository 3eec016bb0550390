"""Compares the masks of Keras with those of the job.

In a job, a mask is always the zeros of one input, and begins at an embedding. Keras can also compute masks in custom
layers, take them as arguments, and carry them through layers at which the job drops them. Such a mask is an obstacle
where a layer or a loss uses it.

Keras computes its masks with operations that the trace has recorded, so their meaning can be read from those.
"""

from typing import Any

import keras
from keras import layers

from dlnode._refusals import TranslationError, require
from dlnode.keras._data._calls import MASKS, Call, Trace, symbols
from dlnode.keras._objects import describe
from dlnode.keras._private import mask_of, numpy_ops
from dlnode.keras._table._network import Network

# These read the masks of their inputs without an argument for them.
_READERS = layers.Maximum, layers.Minimum, layers.Multiply

# These keep a mask if all their operands have it, and if they work on an axis after that of the timesteps.
_KEEPING = (
    numpy_ops.Any,
    numpy_ops.BroadcastTo,
    numpy_ops.Concatenate,
    numpy_ops.ExpandDims,
    numpy_ops.LogicalAnd,
    numpy_ops.LogicalOr,
)

_NOTHING = ""  # the source of a mask that is true at all timesteps


class Masks:
    """Follows the calls in order. At the start, the network must have the inputs of the job."""

    def __init__(self, trace: Trace, net: Network) -> None:
        self.net = net
        self.producers = {id(call.output): call for call in trace.calls}
        self.sources: dict[int, str | None] = {}  # by the id of a mask, the result of `_source`
        self.culprits: dict[int, str] = {}  # by the id of a tensor, where its mask began to differ from the job's
        self.compared = set(net.nodes)  # the ids of the tensors whose masks come from no refused call

    def follow(self, call: Call) -> None:
        """Compare the mask of a call's output, once the call is translated."""
        if all(id(tensor) in self.compared or mask_of(tensor) is None for tensor in call.inputs):
            self.compared.add(id(call.output))
        if self._differs(mask_of(call.output), call.output):
            earlier = (self.culprits[id(tensor)] for tensor in call.inputs if id(tensor) in self.culprits)
            own = str(call) if call.owner is None else describe(call.owner)
            self.culprits[id(call.output)] = next(earlier, own)

    def require_for_call(self, call: Call) -> None:
        """Refuse a call whose result depends on a mask that the job lacks."""
        for tensor in call.inputs if type(call.operation) in _READERS else ():
            self.require(tensor)
        for name in MASKS:
            tensors = call.inputs if name == "mask" else symbols(call.arguments.get(name.removesuffix("_mask")))
            for tensor, mask in zip(tensors, keras.tree.flatten(call.arguments.get(name))):
                if self._differs(mask, tensor):
                    self.require(tensor)
                    raise TranslationError(f"the argument {name} is not supported; use Embedding(mask_zero=True)")

    def require(self, tensor: Any) -> None:
        """Refuse the use of a tensor's mask, unless the job has the same."""
        culprit = self.culprits.get(id(tensor), "a custom layer")
        is_same = not self._differs(mask_of(tensor), tensor)
        require(is_same, f"it uses the mask after {culprit}, which dlnode cannot compute")

    def _differs(self, mask: Any, tensor: Any) -> bool:
        """Report whether Keras has a mask that is known not to be the one which a tensor has in the job."""
        if mask is None or id(tensor) not in self.compared:
            return False
        source = self._source(mask)
        return source is None or source != (self.net.nodes[id(tensor)].mask or _NOTHING)

    def _source(self, mask: Any) -> str | None:
        """Return the input of the job whose zeros a mask marks, or None if it may mark anything else."""
        if id(mask) not in self.sources:
            call = self.producers.get(id(mask))
            self.sources[id(mask)] = self._source_of_result(call) if call else None
        return self.sources[id(mask)]

    def _source_of_result(self, call: Call) -> str | None:
        kind, operands = type(call.operation), keras.tree.flatten(call.arguments)
        if kind is numpy_ops.NotEqual:
            node, padding = self.net.nodes.get(id(call.arguments["x1"])), call.arguments["x2"]
            return node.name if node and isinstance(padding, (int, float)) and padding == 0 else None
        if kind is numpy_ops.OnesLike:  # Concatenate gives this to an input without a mask
            return _NOTHING
        rank = max(len(tensor.shape) for tensor in [*call.inputs, call.output])
        axes = keras.tree.flatten(getattr(call.operation, "axis", ()))
        if kind not in _KEEPING or any(axis is None or axis % rank < 2 for axis in axes):
            return None
        if kind is numpy_ops.LogicalOr:  # Concatenate broadcasts a mask by adding zeros
            operands = [operand for operand in operands if not self._is_false(operand)]
        sources = {self._source(operand) for operand in operands}
        if _NOTHING in sources and kind in (numpy_ops.Concatenate, numpy_ops.LogicalOr):
            return _NOTHING
        return sources.pop() if len(sources) == 1 else None

    def _is_false(self, mask: Any) -> bool:
        call = self.producers.get(id(mask))
        return call is not None and type(call.operation) is numpy_ops.ZerosLike
