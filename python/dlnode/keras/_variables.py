"""Moves tensors between Keras variables and safetensors files."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import keras
import numpy as np

from dlnode._json import Json
from dlnode._run._tensors import read_arrays, save_arrays


@dataclass(frozen=True)
class Tensor:
    variable: Any
    shape: tuple[int, ...]  # in the job
    regularizer: Json | None = None  # that the job applies to it

    @property
    def own_variable(self) -> Any:
        """The variable of Keras or its backend. A traced step has a view of that as `variable`."""
        return self.variable.entry.variable if hasattr(self.variable, "entry") else self.variable


def values(variable: Any) -> Any:
    is_of_backend = isinstance(variable, keras.Variable) or keras.ops.is_tensor(variable)
    return np.asarray(keras.ops.convert_to_numpy(variable) if is_of_backend else variable, "<f4", order="C")


def save(path: Path, tensors: dict[str, Tensor]) -> None:
    save_arrays(path, {name: values(tensor.variable).reshape(tensor.shape) for name, tensor in tensors.items()})


def load(path: Path, tensors: dict[str, Tensor], assign: Callable[[Any, Any], None] | None = None) -> list[str]:
    """Assign the tensors of a checkpoint's file to their variables. Return the names that the file lacks."""
    absent = dict(tensors)
    for name, array in _read(path, tensors):
        variable = absent.pop(name).variable
        if assign:
            assign(variable, array)
        else:
            variable.assign(array)
    return list(absent)


def has_values(path: Path, tensors: dict[str, Tensor]) -> bool:
    """Report whether a file has the present values of some tensors."""
    pairs = ((array, values(tensors[name].variable)) for name, array in _read(path, tensors))
    equal = (np.array_equal(stored, present, equal_nan=True) for stored, present in pairs)
    return not tensors or sum(equal) == len(tensors)


def _read(path: Path, tensors: dict[str, Tensor]) -> Iterator[tuple[str, Any]]:
    """Yield those of some tensors that a file has, in the shapes of their variables."""
    return ((name, array.reshape(tensors[name].variable.shape)) for name, array in read_arrays(path, tensors))
