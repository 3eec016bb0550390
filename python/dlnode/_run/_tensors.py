"""Writes and reads safetensors files of NumPy arrays, with all element types of the format."""

from __future__ import annotations

import json
import math
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import numpy as np

_CODES = {
    "bool": "BOOL",
    "int8": "I8",
    "int32": "I32",
    "int64": "I64",
    "uint8": "U8",
    "uint32": "U32",
    "uint64": "U64",
    "float32": "F32",
    "float64": "F64",
}
_DTYPES = {code: np.dtype(name).newbyteorder("<") for name, code in _CODES.items()}


def save_arrays(path: Path, arrays: Mapping[str, Any]) -> None:
    header, end = {}, 0
    for name, array in arrays.items():
        start, end = end, end + array.nbytes
        header[name] = {"dtype": _CODES[array.dtype.name], "shape": array.shape, "data_offsets": [start, end]}
    text = json.dumps(header).encode()
    text += b" " * (-len(text) % 8)
    with path.open("wb") as file:
        file.write(len(text).to_bytes(8, "little") + text)
        for array in arrays.values():
            file.write(np.asarray(array, array.dtype.newbyteorder("<")).tobytes())


def load_arrays(path: Path) -> dict[str, Any]:
    arrays = {}
    with path.open("rb") as file:
        length = int.from_bytes(file.read(8), "little")
        header = json.loads(file.read(length))
        header.pop("__metadata__", None)
        for name, tensor in header.items():
            file.seek(8 + length + tensor["data_offsets"][0])
            elements = np.fromfile(file, _DTYPES[tensor["dtype"]], math.prod(tensor["shape"]))
            arrays[name] = elements.reshape(tensor["shape"])
    return arrays
