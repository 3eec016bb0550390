"""Writes the job file of a run, and reads and sets its fields."""

import json
from pathlib import Path
from typing import Any

import numpy as np

from dlnode._json import Json
from dlnode._run._workspace import replace_file

WEIGHTS = "start.safetensors"

_COMMENT = "# Written by dlnode's Python package. Its paths are relative to this directory."
_MODEL = "\nmodel:\n"

_ENCODER = json.JSONEncoder(default=lambda other: np.asarray(other).tolist())


def encode(value: Any) -> str:
    """Return JSON, which is also YAML. The value may contain NumPy's numbers and Keras' own sequences."""
    return _ENCODER.encode(value)


def write_job(path: Path, job: Json, origins: dict[str, str]) -> None:
    """Write a line of JSON for each field, and for each layer with its origin as a comment."""
    layers = []
    for layer in job.get("model", ()):
        ((kind, fields),) = layer.items()
        layers.append(f"  - {kind}: {encode(fields)} # {origins[fields['name']]}\n")
    fields = {name: value for name, value in job.items() if name != "model"}
    _write(path, fields, "".join([_MODEL, *layers]) if "model" in job else "\n")


def update(path: Path, **fields: Any) -> None:
    """Set some fields in a file that `write_job` has written."""
    _, heading, layers = path.read_text(encoding="utf-8").partition(_MODEL)
    _write(path, read(path) | fields, heading + layers or "\n")


def _write(path: Path, fields: Json, rest: str) -> None:
    replace_file(path, "\n".join([_COMMENT, *(f"{name}: {encode(value)}" for name, value in fields.items())]) + rest)


def read(path: Path) -> Json:
    """Return the fields of a file that `write_job` has written, without its layers."""
    pairs = (line.partition(": ") for line in path.read_text(encoding="utf-8").splitlines())
    return {name: json.loads(value) for name, _, value in pairs if name.isidentifier()}
