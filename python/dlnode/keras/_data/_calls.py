"""Flattens a model into the calls of built-in layers and operations.

The model is called on symbolic tensors, while nested models and custom layers run their own `call`. So Keras itself
decides which input, mask and `training` argument each built-in layer gets.
"""

import contextlib
import functools
import inspect
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, NamedTuple

import keras
import numpy as np

from dlnode._patching import wrapped
from dlnode._refusals import Refusals, TranslationError, first_sentence, require
from dlnode.keras import _private
from dlnode.keras._objects import describe
from dlnode.keras._private import Functional, core_ops

MASKS = ("mask", "query_mask", "value_mask", "key_mask")  # arguments that Keras fills in, and that dlnode derives


@dataclass(eq=False)
class Call:
    operation: Any
    arguments: dict[str, Any]  # by the names of the parameters of its `call`
    output: Any
    owner: Any  # the innermost custom layer or model that makes the call, or None
    casts: dict[int, list[str]]  # by the id of an integer input, the types to which it is cast before the call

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
    opaque: list[Any]  # the custom layers that are calls of their own, and that Keras runs on each batch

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
    return _private.mask_of(tensor) is not None


def is_custom(operation: Any) -> bool:
    """Report whether a layer or an operation runs the user's code."""
    kind = type(operation)
    return not _private.is_built_in(kind) or kind is keras.layers.Lambda or "call" in vars(operation)


def require_stateless(layer: Any) -> None:
    is_composed = not _private.has_own_state(layer)
    require(is_composed, "a custom layer may only compose built-in ones, without weights or seeds of its own")


def call_model(model: Any, x: Any, training: bool) -> Any:
    return model(x, training=training) if "training" in inspect.signature(model.call).parameters else model(x)


def trace(model: Any, x: Any, refusals: Refusals) -> Trace:
    """Return the calls that a model makes in training, for batches like x."""
    custom = [layer for layer in _private.all_layers(model) if is_custom(layer)]
    if not custom:
        return _Tracer(refusals, []).run(model, x, training=True, values=[])
    opaque: list[Any] = []
    while True:
        attempt = Refusals()
        traced, culprits = _trace_custom(model, x, custom, opaque, attempt)
        leading = [layer for layer in culprits if layer is not model and _is_leading(traced, layer)]
        if not (leading := [layer for layer in leading if layer not in opaque]):
            refusals.parts += attempt.parts
            refusals.errors += attempt.errors
            return traced
        opaque += leading


def trace_graph(model: Any, x: Any) -> Trace:
    """Return the calls of a functional or sequential model in training, without entering its custom layers."""
    refusals = Refusals()
    opaque = [layer for layer in _private.all_layers(model) if is_custom(layer) and layer is not model]
    traced = _Tracer(refusals, opaque).run(model, x, training=True, values=[])
    refusals.check()
    return traced


def may_run_in_keras(traced: Trace, call: Call) -> bool:
    """Report whether a call can preprocess each batch in Python: nothing up to it is learned, or adds to the loss."""

    def is_free(operation: Any) -> bool:
        parts = _private.all_layers(operation) if isinstance(operation, keras.Layer) else []
        has_weights = any(_private.has_own_weights(part) for part in parts if not hasattr(part, "adapt"))
        return not has_weights and not any(part.activity_regularizer for part in parts)

    is_plain = bool(call.inputs) and isinstance(call.output, keras.KerasTensor) and not is_masked(call.output)
    return is_plain and all(is_free(earlier.operation) for earlier in traced.leading_to(call.output))


def _is_leading(traced: Trace, layer: Any) -> bool:
    """Report whether Keras could run a custom layer as a whole, on each batch."""
    calls = [call for call in traced.calls if layer in (call.operation, call.owner)]
    return not layer.trainable_weights and bool(calls) and all(may_run_in_keras(traced, call) for call in calls)


def _trace_custom(
    model: Any, x: Any, custom: list[Any], opaque: list[Any], refusals: Refusals
) -> tuple[Trace, list[Any]]:
    """Trace a model with custom layers, without entering the opaque ones. Also return the layers that were refused."""
    tracer = _Tracer(refusals, opaque)
    training = tracer.run(model, x, training=True, values=[])
    culprits = tracer.culprits
    # What custom code computes from weights or random numbers looks like a constant, until it is computed again.
    changing = [weight for weight in model.weights if weight.trainable or weight.name.startswith("moving_")]
    unknown = [(weight, np.full(weight.shape, np.nan, "float32")) for weight in changing]
    inference = _Tracer(refusals, opaque).run(model, x, training=False, values=unknown)
    for layer in custom:
        with refusals.about(describe(layer)):
            if _outline(training, layer) != _outline(inference, layer):
                culprits.append(layer)
                raise TranslationError("its code branches on `training`, draws random numbers or reads weights")
    for call in inference.calls:
        with refusals.about(str(call)):
            is_affected = not isinstance(call.operation, keras.layers.Dense)
            require(not (call.is_training and is_affected), "training=True during validation is not supported")
    return training, [layer for layer in culprits if layer not in tracer.unfit]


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


class _Cast(NamedTuple):
    result: Any
    source: Any  # which is no result of another cast
    types: list[str]


class _SideEffect(TranslationError):
    """The code of a layer affects training in another way than by its output."""


class _ReadOnlyScope(keras.StatelessScope):
    """Refuses assignments to variables. One in the code of a layer would run in each step of Keras."""

    def add_update(self, update: tuple[Any, Any]) -> None:
        variable = update[0]
        require(variable.name != "seed_generator_state", "its code draws random numbers")
        raise _SideEffect(f"its code assigns to the variable {variable.path!r}")


class _Tracer:
    def __init__(self, refusals: Refusals, opaque: list[Any]) -> None:
        self.refusals = refusals
        self.opaque = opaque  # the custom layers that Keras runs as a whole
        self.culprits: list[Any] = []  # the other custom layers that were refused
        self.unfit: list[Any] = []  # those of them whose effects would be lost if Keras ran them
        self.calls: list[Call] = []
        self.casts: dict[int, _Cast] = {}  # by the id of the result
        self.owner: Any = None
        self.thread: int | None = threading.get_ident()  # whose calls are recorded

    def run(self, model: Any, x: Any, training: bool, values: list[tuple[Any, Any]]) -> Trace:
        """Call the model, while some of its variables have other values."""
        inputs = keras.tree.map_structure(symbolic, x)
        with self.installed(), _private.keeping_graph(model), _ReadOnlyScope(values):
            outputs = call_model(model, inputs, training)
        outputs = keras.tree.map_structure(self.uncast, outputs)
        return Trace(keras.tree.flatten(inputs), self.calls, outputs, self.opaque)

    @contextlib.contextmanager
    def installed(self) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            for owner, name, handler in (
                (keras.Operation, "__call__", self.call),
                (keras.Operation, "symbolic_call", self.call),  # the functions of keras.ops enter here
                (keras.Layer, "add_loss", _refuse_loss),
            ):
                stack.enter_context(wrapped(owner, name, functools.partial(self.intercept, handler)))
            yield

    def intercept(self, handler: Callable[[Any, Any, dict[str, Any]], Any], original: Any) -> Any:
        """Return a method that gives the calls of the recorded thread to a handler, and all others to the original."""

        def method(operation: Any, /, *args: Any, **kwargs: Any) -> Any:
            if self.thread == threading.get_ident():
                return handler(operation, args, kwargs)
            return original(operation, *args, **kwargs)

        return method

    def call(self, operation: Any, args: Any, kwargs: dict[str, Any]) -> Any:
        if type(operation) in (keras.Sequential, Functional, keras.layers.Pipeline) and not is_custom(operation):
            return operation.call(*args, **kwargs)
        if is_custom(operation) and operation not in self.opaque:
            with self.refusals.about(describe(operation)):
                try:
                    return self.call_custom(operation, args, kwargs)
                except _SideEffect:
                    self.unfit.append(operation)
                    raise
                except TranslationError:
                    self.culprits += [operation] if isinstance(operation, keras.Layer) else []
                    raise
        is_cast = type(operation) in (core_ops.Cast, core_ops.ConvertToTensor)
        if is_cast and _keeps_values(args[0].dtype, operation.dtype):
            return self.cast(args[0], operation.dtype)
        return self.record(operation, args, kwargs)

    def cast(self, x: Any, dtype: str | None) -> Any:
        """Leave a cast out of the calls. One of integers may still round them, so the later calls remember it."""
        if "int" not in x.dtype or dtype in (None, x.dtype):
            return x
        earlier = self.casts[id(x)].types if id(x) in self.casts else []
        result = keras.KerasTensor(x.shape, x.dtype)
        self.casts[id(result)] = _Cast(result, self.uncast(x), [*earlier, str(dtype)])
        return result

    def uncast(self, value: Any) -> Any:
        return self.casts[id(value)].source if id(value) in self.casts else value

    def call_custom(self, layer: Any, args: Any, kwargs: dict[str, Any]) -> Any:
        require(isinstance(layer, keras.Layer), "custom operations are not supported")
        require_stateless(layer)
        outer, self.owner = self.owner, layer
        try:
            return layer.call(*args, **kwargs)
        except TranslationError:
            raise
        except Exception as error:  # the user's code may fail in any way on symbolic tensors
            raise TranslationError(f"its code may use only layers and keras.ops ({first_sentence(error)})") from error
        finally:
            self.owner = outer

    def record(self, operation: Any, args: Any, kwargs: dict[str, Any]) -> Any:
        thread, self.thread = self.thread, None
        try:
            output = keras.Operation.__call__(operation, *args, **kwargs)
        finally:
            self.thread = thread
        if not symbols(output):
            if not isinstance(operation, keras.Layer):
                return output
            output = keras.KerasTensor(output.shape)  # a layer on constants, as for positions, must still be trained
        arguments = inspect.signature(operation.call).bind(*args, **kwargs).arguments
        casts = [self.casts[id(tensor)] for tensor in symbols(dict(arguments)) if id(tensor) in self.casts]
        plain = {name: keras.tree.map_structure(self.uncast, v) if symbols(v) else v for name, v in arguments.items()}
        self.calls.append(Call(operation, plain, output, self.owner, {id(cast.source): cast.types for cast in casts}))
        return output


def _refuse_loss(layer: Any, args: Any, kwargs: dict[str, Any]) -> None:
    raise _SideEffect("add_loss is not supported")


def _keeps_values(source: Any, target: Any) -> bool:
    """Report whether a cast changes nothing that the float32 of a job could hold."""
    return target in (None, source, "float32", "float64") or target in ("int32", "int64") and "int" in str(source)
