"""Moves tensors between Keras variables and safetensors files."""

from __future__ import annotations

import json
import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import keras
import numpy as np

from dlnode._json import Json
from dlnode._run._job_file import encode


@dataclass(frozen=True)
class Tensor:
    variable: Any
    shape: tuple[int, ...]  # in the job
    regularizer: Json | None = None  # that the job applies to it


def values(variable: Any) -> Any:
    is_of_backend = isinstance(variable, keras.Variable) or keras.ops.is_tensor(variable)
    return np.asarray(keras.ops.convert_to_numpy(variable) if is_of_backend else variable, "<f4", order="C")


def save(path: Path, tensors: dict[str, Tensor]) -> None:
    header, end = {}, 0
    for name, tensor in tensors.items():
        start, end = end, end + 4 * math.prod(tensor.shape)
        header[name] = {"dtype": "F32", "shape": tensor.shape, "data_offsets": [start, end]}
    text = encode(header).encode()
    text += b" " * (-len(text) % 8)
    with path.open("wb") as file:
        file.write(len(text).to_bytes(8, "little") + text)
        for tensor in tensors.values():
            file.write(values(tensor.variable).data)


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
    with path.open("rb") as file:
        length = int.from_bytes(file.read(8), "little")
        header = json.loads(file.read(length))
        for name in tensors.keys() & header.keys():
            shape = tensors[name].variable.shape
            file.seek(8 + length + header[name]["data_offsets"][0])
            yield name, np.fromfile(file, "<f4", math.prod(shape)).reshape(shape)
