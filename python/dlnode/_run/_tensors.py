"""Writes and reads safetensors files of NumPy arrays."""

import json
import math
import os
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np
import safetensors
import safetensors.numpy

from dlnode._graph._state import FROZEN, Entry, encoded, stored_name, stored_shape

_STORED_TYPES = {"": ("F32", 4), "bfloat16": ("BF16", 2), "float16": ("F16", 2)}  # each with the bytes of an element
_MOST_HEADER_BYTES = 100_000_000  # that the format allows


def save_arrays(path: Path, arrays: Mapping[str, Any]) -> None:
    """Raises OSError if the system refuses, as for a full disk."""
    try:
        safetensors.numpy.save_file({name: np.asarray(array, order="C") for name, array in arrays.items()}, path)
    except safetensors.SafetensorError as error:
        if code := re.search(r"os error (\d+)", str(error)):
            raise OSError(int(code[1]), os.strerror(int(code[1])), str(path)) from error
        raise


def save_variables(
    path: Path, entries: Sequence[Entry], values: Iterable[Any], vectors: Mapping[str, Any] | None = None
) -> None:
    """Write the variables of a program, and some further vectors of float32.

    It takes one value at a time, so that no copy of a whole state is in memory. Unlike NumPy, it knows bfloat16.
    """
    described = [(stored_name(entry), _stored_type(entry), stored_shape(entry)) for entry in entries]
    described += ((name, "", vector.shape) for name, vector in (vectors or {}).items())
    header, end = {}, 0
    for name, storage, shape in described:
        dtype, size = _STORED_TYPES[storage]
        start, end = end, end + size * math.prod(shape)
        header[name] = {"dtype": dtype, "shape": shape, "data_offsets": [start, end]}
    text = json.dumps(header, separators=(",", ":")).encode()
    text += b" " * (-len(text) % 8)
    try:
        with path.open("wb") as file:
            file.write(len(text).to_bytes(8, "little") + text)
            for entry, value in zip(entries, values, strict=True):
                file.write(encoded(entry, value).ravel())
            for vector in (vectors or {}).values():
                file.write(np.ascontiguousarray(vector))
    except OSError as error:  # that of a write names no file
        raise OSError(error.errno, error.strerror, str(path)) from error


def _stored_type(entry: Entry) -> str:
    return entry.storage if entry.role == FROZEN else ""


def load_arrays(path: Path) -> dict[str, Any]:
    return dict(safetensors.numpy.load_file(path))


class Vectors:
    """The tensors of a file that the program has written, which are all float32. Each is read when it is asked for."""

    def __init__(self, path: Path) -> None:
        self.path = path
        with path.open("rb") as file:
            size = int.from_bytes(file.read(8), "little")
            if size > _MOST_HEADER_BYTES:
                raise ValueError(f"{path} is corrupt")
            header = dict(json.loads(file.read(size)))
        self._start, self.described = 8 + size, {name: x for name, x in header.items() if name != "__metadata__"}

    def read(self, name: str) -> Any:
        """NumPy reads into huge pages. That is faster than the package safetensors."""
        described = self.described[name]
        (start, end), shape = described["data_offsets"], described["shape"]
        if described["dtype"] != "F32" or end - start != 4 * math.prod(shape) or end > self.path.stat().st_size:
            raise ValueError(f"{self.path} has an invalid tensor {name}")
        return np.fromfile(self.path, "<f4", math.prod(shape), offset=self._start + start).reshape(shape)


def read_arrays(path: Path, names: Collection[str]) -> Iterator[tuple[str, Any]]:
    """Yield those of some arrays that a file has, one at a time."""
    with safetensors.safe_open(path, "numpy") as file:
        for name in file.keys():
            if name in names:
                yield name, file.get_tensor(name)


def read_sizes(path: Path) -> Iterator[tuple[str, int]]:
    """Yield the name of each array in a file, and the number of its values."""
    with safetensors.safe_open(path, "numpy") as file:
        for name in file.keys():
            yield name, math.prod(file.get_slice(name).get_shape())
