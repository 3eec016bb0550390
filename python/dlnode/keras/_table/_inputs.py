"""Splits the calls of a model: Keras preprocesses the data, the job augments it, and the rest are its layers."""

import contextlib
import math
from typing import Any

import keras
import numpy as np
from keras import layers

from dlnode._json import Json
from dlnode._refusals import Refusals, TranslationError, require
from dlnode.keras._data._calls import Call, Trace, is_custom, may_run_in_keras, symbols
from dlnode.keras._data._leading import replaying, run_call, to_backend
from dlnode.keras._private import core_ops
from dlnode.keras._table import _augment, _layers
from dlnode.keras._table._masks import Masks
from dlnode.keras._table._network import Network, Node

PREPROCESSING = (
    layers.CategoryEncoding,
    layers.CenterCrop,
    layers.Discretization,
    layers.HashedCrossing,
    layers.Hashing,
    layers.IntegerLookup,
    layers.Resizing,
    layers.StringLookup,
    layers.TextVectorization,
)
_ONLY_IN_KERAS = (*PREPROCESSING, core_ops.Cast, core_ops.ConvertToTensor)

_LARGEST_INDEX = 2**24  # samples are float32 in the engine


class Inputs:
    """The inputs of the job. Creating them adds the model's layers to a network."""

    def __init__(self, trace: Trace, net: Network, refusals: Refusals) -> None:
        self.trace, self.net = trace, net
        self.augment: Json = {}
        self.results: dict[Call, Any] = {}  # of the random layers, in the last call of `arrays`
        calls = trace.leading_to(trace.outputs)
        embeddings = [call for call in calls if type(call.operation) is layers.Embedding and call.inputs]

        # A job can embed and augment only its inputs, so Keras also computes what comes before those layers.
        self.preprocessing: list[Call] = []
        foreign = self._foreign(calls)
        for call in foreign:
            with refusals.about(str(call)):
                self._precompute(call.output)
        random = [call for call in calls if type(call.operation) in _augment.RANDOM_LAYERS]
        random = [call for call in random if call not in self.preprocessing]
        for call in calls:
            with refusals.about(str(call)):
                if type(call.operation) in _ONLY_IN_KERAS:
                    self._precompute(call.output)
                elif call in embeddings + random[:1] and not _is_refused(call):
                    self._precompute(call.x)
        self.preprocessing.sort(key=calls.index)
        calls = [call for call in calls if call not in self.preprocessing]

        used = {id(tensor) for call in calls for tensor in call.inputs}
        available = trace.inputs + symbols([call.output for call in self.preprocessing])
        self.tensors = {f"x{i}": x for i, x in enumerate((x for x in available if id(x) in used), 1)}
        self.indices = {id(call.x) for call in embeddings}
        others = [call for call in calls if call not in embeddings or call.operation.mask_zero]
        self.read_exactly = {id(tensor) for call in others for tensor in call.inputs}  # also by a mask
        for name, tensor in self.tensors.items():
            net.nodes[id(tensor)] = Node(name, tuple(tensor.shape[1:]))
        self.masks = Masks(trace, net)
        for call in calls:
            net.origin = str(call)
            with refusals.about(net.origin):
                self.masks.require_for_call(call)
            with refusals.about(net.origin):
                if call in random:
                    self._add_random(call, calls, net)
                elif not _is_refused(call):
                    net.nodes[id(call.output)] = _layers.translate(net, call)
                    self.masks.follow(call)
                if call in embeddings:
                    require(call.operation.input_dim <= _LARGEST_INDEX, f"input_dim may be at most {_LARGEST_INDEX}")

    def _foreign(self, calls: list[Call]) -> list[Call]:
        """Return the leading calls that the job cannot compute, and that Keras therefore computes."""
        foreign: list[Call] = []
        augment: Json = {}
        for call in calls:
            if type(call.operation) in _ONLY_IN_KERAS or not self._is_leading(call):
                continue
            try:
                if type(call.operation) not in _augment.RANDOM_LAYERS:
                    _layers.translate(Network(self.net.rules), call)
                elif call.is_training:
                    require(self._can_augment(call, calls), "the job augments only its one input")
                    _augment.add_layer(augment, call.operation, self.net.rules)
            except TranslationError:
                if not is_custom(call.operation) or call.operation in self.trace.opaque:
                    foreign.append(call)
                    augment = {}  # Keras computes the random layers so far too
        return foreign

    def _is_leading(self, call: Call) -> bool:
        has_weights = getattr(call.operation, "trainable_weights", ())  # which spares walking the graph
        return not has_weights and may_run_in_keras(self.trace, call)

    def _can_augment(self, call: Call, calls: list[Call]) -> bool:
        """Report whether all that the model computes from its input passes through a random layer."""
        earlier = self.trace.leading_to(call.x)
        inner = {id(tensor) for tensor in [*self.trace.inputs, *symbols([other.output for other in earlier])]}
        others = [other for other in calls if other is not call and other not in earlier]
        return not any(id(tensor) in inner for other in others for tensor in other.inputs)

    def random_in_keras(self, is_training: bool) -> Call | None:
        """Return a call of the preprocessing that may give another result each time, if there is one."""
        return next((call for call in self.preprocessing if _may_be_random(call, is_training)), None)

    def repeating(self) -> contextlib.AbstractContextManager[None]:
        """Make the random layers of the preprocessing return what they have in the last call of `arrays`."""
        return replaying((call, to_backend(result)) for call, result in self.results.items())

    def _precompute(self, tensor: Any) -> None:
        has_one_shape = None not in tensor.shape[1:]
        require(has_one_shape, "all samples must get the same shape, for example with output_sequence_length")
        earlier = [call for call in self.trace.leading_to(tensor) if call not in self.preprocessing]
        for call in earlier:
            if type(call.operation) not in _ONLY_IN_KERAS and not self._is_leading(call):
                is_fixed = "training" not in call.arguments and not getattr(call.operation, "trainable_weights", ())
                require(is_fixed, f"it is supported only at the start of the model, but follows {call}")
                _layers.translate(Network(self.net.rules), call)  # refuses what might mix samples or be random
        self.preprocessing += earlier

    def _add_random(self, call: Call, calls: list[Call], net: Network) -> None:
        net.nodes[id(call.output)] = net[call.x]
        if call.is_training:
            readers = [other for other in calls if any(tensor is call.x for tensor in other.inputs)]
            is_leading = [net[call.x].name] == list(self.tensors) and readers == [call]
            require(is_leading, "random layers must follow each other at the start of a model with one input")
            _augment.add_layer(self.augment, call.operation, net.rules)

    @property
    def sample_size(self) -> int:
        """The number of values in the largest form that a sample takes."""
        tensors = self.trace.inputs + symbols([call.output for call in self.preprocessing])
        return max(int(math.prod(tensor.shape[1:])) for tensor in tensors)

    def arrays(self, x: list[Any], is_training: bool) -> dict[str, Any]:
        """Return the job's inputs for a batch of the model's inputs."""
        values = dict(zip(map(id, self.trace.inputs), x))
        for call in self.preprocessing:
            mode = None if type(call.operation) in _ONLY_IN_KERAS else is_training
            result = run_call(call, values, mode, self._cast)
            if _may_be_random(call, is_training=True):
                result = self.results[call] = _in_traced_shape(call, result)
            values[id(call.output)] = result
        arrays = {}
        for name, tensor in self.tensors.items():
            array = values[id(tensor)]
            if id(tensor) in self.indices and array.dtype.kind == "f":
                array = _truncated(array, id(tensor) in self.read_exactly)
            is_flat = id(tensor) in self.indices or array.ndim == 1
            arrays[name] = array.reshape(len(array), -1) if is_flat else array
        return arrays

    def _cast(self, array: Any, types: list[str]) -> Any:
        """Apply the casts that the trace omits. They round or wrap large integers."""
        for dtype in types:
            cast = array.astype(dtype)
            if (cast != array).any():
                self.net.corrections.add("the cast of large integers")
                array = cast.astype("int64")
        return array


def _may_be_random(call: Call, is_training: bool) -> bool:
    may_draw = is_custom(call.operation) or is_training and call.is_training
    return may_draw and type(call.operation) not in _ONLY_IN_KERAS


def _in_traced_shape(call: Call, result: Any) -> Any:
    """Return the result of a layer in the one shape that the job has for it. RandomCrop crops only in training."""
    shape = tuple(call.output.shape[1:])
    if type(call.operation) is layers.RandomCrop and result.shape[1:] != shape:
        result = keras.ops.convert_to_numpy(layers.CenterCrop(*shape[:2])(result))
    require(result.shape[1:] == shape, f"{call} gives samples of the shapes {shape} and {result.shape[1:]}")
    return result


def _truncated(indices: Any, is_read_exactly: bool) -> Any:
    """Return floats as an embedding of Keras reads them."""
    whole = np.trunc(indices)
    is_exact = not is_read_exactly or np.array_equal(whole, indices, equal_nan=True)
    require(is_exact, "an Embedding may get fractions only if no mask and no other layer reads them")
    return whole


def _is_refused(call: Call) -> bool:
    """Report whether an earlier stage has refused a call, or the one that gives it inputs of unknown shape."""
    has_shapes = all(None not in tensor.shape[1:] for tensor in call.inputs)
    return is_custom(call.operation) or type(call.operation) in _ONLY_IN_KERAS or not has_shapes
