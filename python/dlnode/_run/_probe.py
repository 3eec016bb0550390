"""Runs one train step of a tensor program in the way of a node, with `dlnode job probe`."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

from dlnode._graph._file import as_text
from dlnode._graph._state import WEIGHT_ROLES, Arrays, Entry, decoded, encoded, stored_name
from dlnode._json import Json
from dlnode._refusals import TranslationError
from dlnode._run._child import ProgramError
from dlnode._run._process import INVALID_JOB, query
from dlnode._run._tensors import load_arrays, save_arrays


class Stepped(NamedTuple):
    weights: Arrays  # after the step
    logs: Arrays
    plan: Json  # of the batch, as from `dlnode job plan`


def run_step(
    directory: Path, file: bytes, entries: Sequence[Entry], state: Arrays, batch: Sequence[Any], machines: int = 1
) -> Stepped:
    """Run a program with one train step in a new directory. Raise TranslationError if dlnode rejects the program."""
    directory.mkdir(parents=True)
    entries = [entry for entry in entries if state[entry.name].size]
    inputs = {stored_name(entry): encoded(entry, state[entry.name]) for entry in entries}
    inputs |= {f"batch/{i}": _stored(tensor) for i, tensor in enumerate(batch) if tensor.size}
    save_arrays(directory / "inputs.safetensors", inputs)
    (directory / "program").write_bytes(as_text(file))
    try:
        files = "program", "inputs.safetensors", "results.safetensors"
        plan = query(directory, "job", "probe", *files, f"--machines={machines}")
    except ProgramError as error:
        if error.returncode != INVALID_JOB:
            raise
        raise TranslationError(*str(error).splitlines()) from None
    results = load_arrays(directory / "results.safetensors")
    weights = {e.name: decoded(e, results[stored_name(e)]) for e in entries if e.role in WEIGHT_ROLES}
    logs = {name.removeprefix("log/"): array for name, array in results.items() if name.startswith("log/")}
    return Stepped(weights, logs, plan)


def _stored(tensor: Any) -> Any:
    """Return a batch tensor as a vector. Like a variable, one of another type than float32 has an element per byte."""
    vector = np.ravel(tensor)
    return vector if vector.dtype == np.float32 else vector.view("uint8").astype("float32")
