"""Writes job files, and moves tensors between Keras variables and safetensors files."""

from __future__ import annotations

import json
import math
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import keras
import numpy as np

from dlnode._run._process import Json
from dlnode._run._workspace import replace_file
from dlnode.keras._table._network import Tensor

WEIGHTS = "start.safetensors"


def encode(value: Any) -> str:
    """Return JSON, which is also YAML. The value may contain NumPy's numbers and Keras' own sequences."""
    return json.dumps(value, default=lambda other: np.asarray(other).tolist())


def write_job(path: Path, job: Json, origins: dict[str, str]) -> None:
    lines = ["# Written by dlnode.keras.fit. Its paths are relative to this directory."]
    lines += [f"{name}: {encode(value)}" for name, value in job.items() if name != "model"]
    lines += ["model:"] if "model" in job else []
    for layer in job.get("model", ()):
        ((kind, fields),) = layer.items()
        lines.append(f"  - {kind}: {encode(fields)} # {origins[fields['name']]}")
    replace_file(path, "\n".join(lines) + "\n")


def set_field(path: Path, name: str, value: Any) -> None:
    """Set a field in a file that `write_job` has written."""
    lines = path.read_text(encoding="utf-8").splitlines(keepends=True)
    if not has_field(path, name):
        lines.insert(1, f"{name}:")
    lines = [f"{name}: {encode(value)}\n" if line.startswith(f"{name}:") else line for line in lines]
    replace_file(path, "".join(lines))


def has_field(path: Path, name: str) -> bool:
    """Report whether a file that `write_job` has written has a field."""
    return any(line.startswith(f"{name}:") for line in path.read_text(encoding="utf-8").splitlines())


def field(path: Path, name: str) -> Any:
    """Return a field of a file that `write_job` has written."""
    lines = path.read_text(encoding="utf-8").splitlines()
    return json.loads(next(line for line in lines if line.startswith(f"{name}:")).partition(":")[2])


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
