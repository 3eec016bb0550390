"""Flattens a model into the calls of built-in layers and operations.

The model is called on symbolic tensors, while nested models and custom layers run their own `call`. So Keras itself
decides which input, mask and `training` argument each built-in layer gets.
"""

from __future__ import annotations

import contextlib
import inspect
import threading
import warnings
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import keras
import numpy as np
from keras.src.models.functional import Functional
from keras.src.ops import core

from dlnode.keras._refusals import Refusals, TranslationError, describe, require

MASKS = ("mask", "query_mask", "value_mask", "key_mask")  # arguments that Keras fills in, and that dlnode derives

_tracing = threading.Lock()


@dataclass(eq=False)
class Call:
    operation: Any
    arguments: dict[str, Any]  # by the names of the parameters of its `call`
    output: Any
    owner: Any  # the innermost custom layer or model that makes the call, or None

    @property
    def inputs(self) -> list[Any]:
        return symbols([value for name, value in self.arguments.items() if name not in MASKS])

    @property
    def x(self) -> Any:
        return self.inputs[0]

    @property
    def is_training(self) -> bool:
        return bool(self.arguments.get("training"))

    def __str__(self) -> str:
        is_layer = isinstance(self.operation, keras.Layer)
        name = describe(self.operation) if is_layer else f"the operation {type(self.operation).__name__}"
        return f"{name} in {describe(self.owner)}" if self.owner is not None else name


@dataclass
class Trace:
    inputs: list[Any]  # one symbolic tensor for each array of x
    calls: list[Call]  # in the order of their execution
    outputs: Any  # in the structure that the model returns

    def leading_to(self, tensors: Any) -> list[Call]:
        """Return the calls on which some tensors depend, in order."""
        needed = set(map(id, symbols(tensors)))
        calls = []
        for call in reversed(self.calls):
            if needed.intersection(map(id, symbols(call.output))):
                needed.update(map(id, call.inputs))
                calls.append(call)
        return calls[::-1]


def symbols(values: Any) -> list[Any]:
    return [value for value in keras.tree.flatten(values) if isinstance(value, keras.KerasTensor)]


def symbolic(array: Any, samples: int | None = None) -> Any:
    """Return a symbolic tensor for batches like an array."""
    return keras.KerasTensor((samples, *array.shape[1:]), "string" if array.dtype == object else array.dtype.name)


def is_masked(tensor: Any) -> bool:
    return getattr(tensor, "_keras_mask", None) is not None


def is_custom(operation: Any) -> bool:
    """Report whether a layer or an operation runs the user's code."""
    kind = type(operation)
    return not kind.__module__.startswith("keras.src.") or kind is keras.layers.Lambda or "call" in vars(operation)


def trace(model: Any, x: Any, refusals: Refusals) -> Trace:
    """Return the calls that a model makes in training, for batches like x."""
    training = _Tracer(refusals).run(model, x, training=True)
    custom = [layer for layer in model._flatten_layers() if is_custom(layer)]
    if not custom:
        return training
    # What custom code computes from weights or random numbers looks like a constant, until it is computed again.
    unknown = [(weight, np.full(weight.shape, np.nan, "float32")) for weight in model.trainable_weights]
    with keras.StatelessScope(unknown):
        inference = _Tracer(refusals).run(model, x, training=False)
    for layer in custom:
        with refusals.about(describe(layer)):
            require(
                _outline(training, layer) == _outline(inference, layer),
                "its code branches on `training`, draws random numbers or reads weights",
            )
    for call in inference.calls:
        with refusals.about(str(call)):
            is_affected = not isinstance(call.operation, keras.layers.Dense)
            require(not (call.is_training and is_affected), "training=True during validation is not supported")
    return training


def _outline(traced: Trace, owner: Any) -> list[Any]:
    """Return a comparable form of the calls that a custom layer makes."""
    numbers: dict[int, int] = {}

    def plain(value: Any) -> Any:
        if isinstance(value, keras.KerasTensor):
            return "tensor", numbers.setdefault(id(value), len(numbers))
        return keras.ops.convert_to_numpy(value).tobytes() if hasattr(value, "shape") else value

    outline = []
    for call in traced.leading_to(traced.outputs):
        if call.owner is owner:
            values = [value for name, value in call.arguments.items() if name != "training"]
            identity = id(call.operation) if isinstance(call.operation, keras.Layer) else type(call.operation)
            outline.append((identity, [plain(value) for value in keras.tree.flatten([values, call.output])]))
    return outline


class _Tracer:
    def __init__(self, refusals: Refusals) -> None:
        self.refusals = refusals
        self.calls: list[Call] = []
        self.owner: Any = None
        self.thread: int | None = threading.get_ident()  # whose calls are recorded

    def run(self, model: Any, x: Any, training: bool) -> Trace:
        inputs = keras.tree.map_structure(symbolic, x)
        with _tracing, self.installed(model), warnings.catch_warnings():
            warnings.simplefilter("ignore")  # the check calls the model again, and shows them
            outputs = model(inputs, training=training) if model._call_has_training_arg else model(inputs)
        return Trace(keras.tree.flatten(inputs), self.calls, outputs)

    @contextlib.contextmanager
    def installed(self, model: Any) -> Iterator[None]:
        """Intercept the calls of all operations, and afterwards remove the nodes that they add to Keras' graph."""
        parts = model._flatten_layers()
        parts += [operation for part in parts for operation in getattr(part, "operations", ())]
        lengths = [(nodes, len(nodes)) for part in parts for nodes in (part._inbound_nodes, part._outbound_nodes)]
        self.original = keras.Operation.__call__
        keras.Operation.__call__ = lambda operation, *args, **kwargs: self.call(operation, args, kwargs)
        symbolic_call = keras.Operation.symbolic_call  # the functions of keras.ops enter here
        keras.Operation.symbolic_call = lambda operation, *args, **kwargs: (
            self.call(operation, args, kwargs) if self.is_recording else symbolic_call(operation, *args, **kwargs)
        )
        try:
            yield
        finally:
            keras.Operation.__call__ = self.original
            keras.Operation.symbolic_call = symbolic_call
            for nodes, length in lengths:
                del nodes[length:]

    @property
    def is_recording(self) -> bool:
        return self.thread == threading.get_ident()

    def call(self, operation: Any, args: Any, kwargs: dict[str, Any]) -> Any:
        if not self.is_recording:
            return self.original(operation, *args, **kwargs)
        if type(operation) in (keras.Sequential, Functional, keras.layers.Pipeline) and not is_custom(operation):
            return operation.call(*args, **kwargs)
        if is_custom(operation):
            with self.refusals.about(describe(operation)):
                return self.call_custom(operation, args, kwargs)
        if type(operation) in (core.Cast, core.ConvertToTensor) and _keeps_values(args[0].dtype, operation.dtype):
            return args[0]
        return self.record(operation, args, kwargs)

    def call_custom(self, layer: Any, args: Any, kwargs: dict[str, Any]) -> Any:
        require(isinstance(layer, keras.Layer), "custom operations are not supported")
        has_state = layer._trainable_variables or layer._non_trainable_variables or layer._seed_generators
        require(not has_state, "a custom layer may only compose built-in ones, without weights or seeds of its own")
        outer, self.owner = self.owner, layer
        try:
            output = layer.call(*args, **kwargs)
        except Exception as error:  # the user's code may fail in any way on symbolic tensors
            cause = str(error).strip().partition("\n")[0].partition(". ")[0]
            raise TranslationError(f"its code may use only layers and keras.ops ({cause})") from error
        finally:
            self.owner = outer
        require(not layer._losses, "add_loss is not supported")
        return output

    def record(self, operation: Any, args: Any, kwargs: dict[str, Any]) -> Any:
        thread, self.thread = self.thread, None
        try:
            output = self.original(operation, *args, **kwargs)
        finally:
            self.thread = thread
        if not symbols(output):
            if not isinstance(operation, keras.Layer):
                return output
            output = keras.KerasTensor(output.shape)  # a layer on constants, as for positions, must still be trained
        arguments = inspect.signature(operation.call).bind(*args, **kwargs).arguments
        self.calls.append(Call(operation, dict(arguments), output, self.owner))
        return output


def _keeps_values(source: Any, target: Any) -> bool:
    return target in (None, source, "float32", "float64") or target in ("int32", "int64") and "int" in str(source)
