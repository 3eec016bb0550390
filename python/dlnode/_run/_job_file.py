"""Writes the job file of a run, and reads and sets its fields."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import numpy as np

from dlnode._json import Json
from dlnode._run._workspace import replace_file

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
    if name not in read(path):
        lines.insert(1, f"{name}:")
    lines = [f"{name}: {encode(value)}\n" if line.startswith(f"{name}:") else line for line in lines]
    replace_file(path, "".join(lines))


def read(path: Path) -> Json:
    """Return the fields of a file that `write_job` has written, without its layers."""
    pairs = (line.partition(": ") for line in path.read_text(encoding="utf-8").splitlines())
    return {name: json.loads(value) for name, _, value in pairs if name.isidentifier()}
