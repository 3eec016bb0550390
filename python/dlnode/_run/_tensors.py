"""Writes and reads safetensors files of NumPy arrays."""

import math
import os
import re
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from typing import Any

import numpy as np
import safetensors
import safetensors.numpy


def save_arrays(path: Path, arrays: Mapping[str, Any]) -> None:
    """Raises OSError if the system refuses, as for a full disk."""
    try:
        safetensors.numpy.save_file({name: np.asarray(array, order="C") for name, array in arrays.items()}, path)
    except safetensors.SafetensorError as error:
        if code := re.search(r"os error (\d+)", str(error)):
            raise OSError(int(code[1]), os.strerror(int(code[1])), str(path)) from error
        raise


def load_arrays(path: Path) -> dict[str, Any]:
    return dict(safetensors.numpy.load_file(path))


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
