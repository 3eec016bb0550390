"""Runs the leading layers of a model in Keras, on each batch, so that the nodes get their results."""

import contextlib
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import keras
import numpy as np

from dlnode.keras import _private
from dlnode.keras._data._calls import MASKS, Call

Cast = Callable[[Any, list[str]], Any]


def run_call(call: Call, values: dict[int, Any], is_training: bool | None, cast: Cast) -> Any:
    """Return the result of a call as an array.

    Args:
        values: The arrays of its inputs, by their ids.
        is_training: For a call that was made in training mode. With None, it stays in that mode.
        cast: Applies the casts that precede the call to one of its inputs.
    """

    def operand(value: Any) -> Any:
        if not isinstance(value, keras.KerasTensor):
            return value
        return to_backend(cast(values[id(value)], call.casts.get(id(value), [])))

    arguments = {name: value for name, value in call.arguments.items() if name not in MASKS}
    if call.is_training and is_training is not None:
        arguments["training"] = is_training
    first, *others = ((name, keras.tree.map_structure(operand, value)) for name, value in arguments.items())
    return keras.ops.convert_to_numpy(call.operation(first[1], **dict(others)))


@contextlib.contextmanager
def replaying(results: Iterable[tuple[Call, Any]]) -> Iterator[None]:
    """Make the layers of some calls return given tensors, in their order, in place of computing."""
    by_layer: dict[Any, list[Any]] = {}
    for call, result in results:
        by_layer.setdefault(call.operation, []).append(result)
    with contextlib.ExitStack() as stack:
        for layer, in_order in by_layer.items():
            stack.enter_context(_private.returning(layer, in_order))
        yield


def to_backend(array: Any) -> Any:
    """Return an array in a form that layers accept. Only TensorFlow has tensors of strings."""
    if array.dtype != object:
        return keras.ops.convert_to_tensor(np.ascontiguousarray(array))
    return keras.ops.convert_to_tensor(array, "string") if keras.backend.backend() == "tensorflow" else array
