"""Keeps the leading layers that look up values or take strings in front of a traced step. Keras runs them on the data.

    x ─► lookups, in Keras ─► numbers ─► the nodes ─► the step, in which those layers only return these numbers
"""

import contextlib
from collections.abc import Iterator
from typing import Any

import keras
import numpy as np
from keras import layers

from dlnode._refusals import require
from dlnode.keras import _private
from dlnode.keras._data._calls import Call, Trace, is_custom, may_run_in_keras, symbols, trace_graph
from dlnode.keras._data._leading import replaying, run_call, to_backend
from dlnode.keras._objects import own_methods

_LOOKUPS = layers.HashedCrossing, layers.Hashing, layers.IntegerLookup, layers.StringLookup, layers.TextVectorization
_ENCODINGS = layers.CategoryEncoding, layers.Discretization  # XLA can compile only some of their modes
_READERS_OF_X = {"compute_loss", "compute_metrics", "test_step", "train_step"}  # the methods of a model that get x


def find_front(model: Any, x: Any) -> Front | None:
    """Return the front of a model for batches like x, or None if it needs none or cannot have one."""
    has_strings = any(array is not None and array.dtype == object for array in keras.tree.flatten(x))
    is_needed = has_strings or _has(model, _LOOKUPS + _ENCODINGS)
    is_graph = isinstance(model, (keras.Sequential, _private.Functional)) and _private.is_built_in(model.call)
    if not is_needed or not is_graph or not _READERS_OF_X.isdisjoint(own_methods(model, is_trained=True)):
        return None
    return Front(trace_graph(model, x), x)


class Front:
    """The calls that Keras computes. Creating it raises TranslationError if one of them cannot precede the step."""

    def __init__(self, trace: Trace, x: Any) -> None:
        self.inputs = trace.inputs
        self.structure = keras.tree.map_structure(lambda _: 0, x)
        needed = trace.leading_to(trace.outputs)
        untraceable = [call for call in needed if _is_untraceable(call)]
        encodings = [call for call in needed if isinstance(call.operation, _ENCODINGS) and _is_fixed(trace, call)]
        self.calls = trace.leading_to([call.output for call in untraceable + encodings])
        others = [call for call in trace.calls if call not in self.calls]
        for call in untraceable:
            require(may_run_in_keras(trace, call), f"{call}: it must give one tensor, and follow no layer with weights")
        for call in self.calls:
            require(is_custom(call.operation) or not call.is_training, f"{call}: it must follow the lookups")
            is_shared = any(other.operation is call.operation for other in others)
            require(not is_shared, f"{call}: it cannot be used both before and after a lookup")
        has_strings = any(tensor.dtype == "string" for tensor in self.inputs)
        require(not has_strings or keras.backend.backend() == "tensorflow", "strings need the backend tensorflow")

        # The step repeats the operations that are no layers, so it needs their operands in place of their results.
        repeated = [call for call in self.calls if not isinstance(call.operation, keras.Layer)]
        read = {id(tensor) for tensor in symbols([trace.outputs, *(call.inputs for call in others)])}
        for call in reversed(repeated):
            read.update(map(id, call.inputs) if id(call.output) in read else ())
        self.layer_calls = [call for call in self.calls if call not in repeated]
        available = [*self.inputs, *(call.output for call in self.layer_calls)]
        self.passed = [tensor for tensor in available if id(tensor) in read]  # to the step

    @property
    def has_open_shapes(self) -> bool:
        """Whether the shapes of its results depend on the batch, as without `output_sequence_length`."""
        return any(None in tensor.shape[1:] for tensor in self.passed)

    @property
    def custom_call(self) -> Call | None:
        """A call of the user's code, which may give another result each time, if there is one."""
        return next((call for call in self.calls if is_custom(call.operation)), None)

    def apply(self, x: Any, is_training: bool) -> list[Any]:
        """Return the arrays that the step takes in place of x."""
        values = {id(tensor): _as_input(array, tensor) for tensor, array in zip(self.inputs, keras.tree.flatten(x))}
        for call in self.calls:
            values[id(call.output)] = run_call(call, values, is_training, _cast)
        return [values[id(tensor)] for tensor in self.passed]

    def symbolic_x(self) -> Any:
        return keras.tree.pack_sequence_as(self.structure, self.inputs)

    @contextlib.contextmanager
    def skipped(self, tensors: list[Any]) -> Iterator[Any]:
        """Yield an x for the model, whose leading layers ignore it and return the tensors that `apply` has given."""
        given = dict(zip(map(id, self.passed), tensors))

        def value_of(tensor: Any) -> Any:
            return given[id(tensor)] if id(tensor) in given else _blank(tensor, tensors[0].shape[0])

        with replaying((call, value_of(call.output)) for call in self.layer_calls):
            yield keras.tree.map_structure(value_of, self.symbolic_x())


def _has(layer: Any, kinds: tuple[type, ...]) -> bool:
    return isinstance(layer, keras.Layer) and any(isinstance(part, kinds) for part in _private.all_layers(layer))


def _is_fixed(trace: Trace, call: Call) -> bool:
    """Report whether the result of a call depends only on x."""
    return may_run_in_keras(trace, call) and not any(earlier.is_training for earlier in trace.leading_to(call.output))


def _is_untraceable(call: Call) -> bool:
    return _has(call.operation, _LOOKUPS) or any(tensor.dtype == "string" for tensor in call.inputs)


def _as_input(array: Any, tensor: Any) -> Any:
    """Round an array of float64, unless the model's input has that type."""
    is_rounded = array is not None and array.dtype == np.float64 and tensor.dtype != "float64"
    return array.astype("float32") if is_rounded else array


def _cast(array: Any, types: list[str]) -> Any:
    for dtype in types:
        array = array.astype(dtype)
    return array


def _blank(tensor: Any, samples: int) -> Any:
    """Return a constant for a symbolic tensor whose values nothing reads."""
    shape = samples, *(size or 1 for size in tensor.shape[1:])
    return to_backend(np.full(shape, "", object) if tensor.dtype == "string" else np.zeros(shape, tensor.dtype))
