"""Runs one train step of a tensor program in the way of a node, with `dlnode job probe`."""

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

from dlnode._graph._file import as_text
from dlnode._graph._state import FROZEN, Arrays, Entry, as_seen, decoded, stored_name
from dlnode._json import Json
from dlnode._refusals import TranslationError
from dlnode._run._child import ProgramError
from dlnode._run._process import INVALID_JOB, query
from dlnode._run._tensors import Vectors, save_variables


class Stepped(NamedTuple):
    state: Arrays  # after the step, without the empty and the frozen variables
    logs: Arrays


def plan_step(directory: Path, file: bytes, *flags: str) -> Json:
    """Return the plan for the batch of a program's train step, as `dlnode job plan` does. No step is run.

    With the flag --machines, further steps may follow that one, and all are checked.
    """
    return _probe(directory, file, *flags)


def run_step(
    directory: Path,
    file: bytes,
    entries: Sequence[Entry],
    state: Arrays,
    batch: Sequence[Any],
    summary: Callable[[Any], Any] = lambda array: array,
) -> Stepped:
    """Run a program with one train step in a new directory. Raise TranslationError if dlnode rejects the program.

    Only the `summary` of each result stays in memory.
    """
    directory.mkdir(parents=True)
    entries = [entry for entry in entries if state[entry.name].size]
    vectors = {f"batch/{i}": _stored(tensor) for i, tensor in enumerate(batch) if tensor.size}
    save_variables(directory / "inputs.safetensors", entries, (state[entry.name] for entry in entries), vectors)
    _probe(directory, file, "inputs.safetensors", "results.safetensors")
    results = Vectors(directory / "results.safetensors")
    changing = (entry for entry in entries if entry.role != FROZEN)
    arrays = ((entry, decoded(entry, results.read(stored_name(entry)))) for entry in changing)
    after = {entry.name: summary(as_seen(entry, array)) for entry, array in arrays}
    names = [name for name in results.described if name.startswith("log/")]
    return Stepped(after, {name.removeprefix("log/"): summary(results.read(name)) for name in names})


def _probe(directory: Path, file: bytes, *arguments: str) -> Json:
    (directory / "program").write_bytes(as_text(file))
    try:
        return query(directory, "job", "probe", "program", *arguments)
    except ProgramError as error:
        if error.returncode != INVALID_JOB:
            raise
        raise TranslationError(*str(error).splitlines()) from None


def _stored(tensor: Any) -> Any:
    """Return a batch tensor as a vector. One of another type than float32 has an element per byte."""
    vector = np.ravel(tensor)
    return vector if vector.dtype == np.float32 else vector.view("uint8").astype("float32")
