"""Runs captured programs with the plain interpreter, and compares them with Keras. It needs the go command."""

import atexit
import functools
import json
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import keras
import numpy as np
from dlnode._graph._check import Outcome
from dlnode._graph._state import encoded
from dlnode._run._tensors import load_arrays, save_arrays
from dlnode.keras import TranslationError
from dlnode.keras._traced import _capture, _probe
from dlnode.keras._traced._capture import Captured
from dlnode.keras._traced._stored import StoredVariable, initial_arrays

SAMPLES = 6

Arrays = dict[str, Any]
Batch = tuple[Any, Any, Any]


@functools.cache
def _directory() -> Path:
    """Return a temporary directory with the command runprogram."""
    directory = Path(tempfile.mkdtemp())
    atexit.register(shutil.rmtree, directory)
    root = Path(__file__).parents[2]
    subprocess.run(["go", "build", "-o", directory, "./internal/testutil/runprogram"], cwd=root, check=True)
    return directory


def run(file: bytes, state: Arrays, tensors: list[Any], kind: str = "train") -> tuple[Arrays, Arrays]:
    """Return the next state and the logs of a step. Raises RuntimeError if the program is invalid or fails."""
    directory = _directory()
    (directory / "program").write_bytes(file)
    save_arrays(directory / "inputs", state | {f"batch/{i}": tensor for i, tensor in enumerate(tensors)})
    command = [str(directory / "runprogram"), "-program", "program", "-kind", kind, "-out", "results", "inputs"]
    process = subprocess.run(command, cwd=directory, capture_output=True, text=True)
    if process.returncode:
        raise RuntimeError(process.stderr)
    results = load_arrays(directory / "results")
    logs = {name.removeprefix("log/"): array for name, array in results.items() if name not in state}
    return {name: results[name] for name in state}, logs


def assign(captured: Captured, arrays: Arrays) -> None:
    """Give the model some values of a state, as a fit does from a checkpoint."""
    for entry in captured.state.entries:
        if entry.name in arrays:
            StoredVariable(captured.state, entry).assign(encoded(entry, arrays[entry.name]))


def floats(*shape: int) -> Any:
    return np.random.standard_normal((SAMPLES, *shape)).astype("float32")


def integers(limit: int, *shape: int) -> Any:
    return np.random.randint(limit, size=(SAMPLES, *shape)).astype("int32")


class Apply(keras.Layer):
    """Applies a function, which has no symbolic form."""

    def __init__(self, function: Callable[[Any], Any], name: str | None = None) -> None:
        super().__init__(name=name)
        self.function = function

    def call(self, x: Any) -> Any:
        return self.function(x)


def around(function: Callable[[Any], Any], *shape: int, name: str | None = None) -> tuple[Any, Batch]:
    """Return a model in which a function follows a Dense layer, and a batch. Each element has a weight in the loss."""

    def loss(_: Any, predicted: Any) -> Any:
        flat = keras.ops.reshape(keras.ops.cast(predicted, "float32"), (-1,))
        return keras.ops.sum(flat * np.cos(np.arange(flat.shape[0], dtype="float32")))

    class Around(keras.Model):
        def __init__(self) -> None:
            super().__init__()
            self.dense, self.apply = keras.layers.Dense(4), Apply(function, name)
            self.dense.build((None, *shape, 3))
            self.apply.built = self.built = True

        def call(self, x: Any) -> Any:
            return self.apply(self.dense(x))

    model = Around()
    model.compile("sgd", loss)
    return model, (floats(*shape, 3), floats(1), None)


def capture(model: Any, batch: Batch, **options: Any) -> Captured:
    return _capture.capture(model, batch, [SAMPLES], **options)


def refusal(model: Any, batch: Batch) -> str:
    """Return the one reason for which a model cannot be captured."""
    try:
        capture(model, batch)
    except TranslationError as error:
        (part,) = error.parts
        return part
    raise AssertionError("the model was captured")


def operations(file: bytes) -> Iterator[dict[str, Any]]:
    """Yield the operations of all steps, with those of all bodies."""
    functions = [step["function"] for step in json.loads(file)["steps"]]
    while functions:
        for op in functions.pop(0)["ops"]:
            functions += op.get("bodies", [])
            yield op


def assert_same_gradients(model: Any, batch: Batch) -> Captured:
    """Compare the logs, the gradients and the statistics of one step with those of Keras."""
    captured = capture(model, batch)
    probe = _probe.probe(captured, batch)
    got = Outcome(*run(probe.file, probe.reference.before, probe.tensors))
    assert probe.reference.disagreement(got) is None
    errors = probe.reference.errors(got)
    del errors["small gradients"]  # "gradients" has them too
    assert errors["gradients"]
    assert {label: error for group in errors.values() for label, error in group.items() if not error < 1e-4} == {}
    return captured


def assert_same_training(model: Any, batch: Batch, **options: Any) -> Captured:
    """Compare the state and the logs after two steps with those of `model.fit`."""
    captured = capture(model, batch, **options)
    state = initial_arrays(captured.state)
    for _ in range(2):
        state, logs = run(captured.file, state, captured.tensors(batch))

    x, y, weights = keras.tree.map_structure(lambda part: part if part is None else np.concatenate([part] * 2), batch)
    history = model.fit(x, y, sample_weight=weights, batch_size=SAMPLES, shuffle=False, verbose=0).history
    assert_close(logs, {name: values[0] for name, values in history.items()})
    assert_close(state, captured.state.read())
    return captured


def assert_close(got: Arrays, wanted: Arrays) -> None:
    assert got.keys() == wanted.keys()
    for name, array in wanted.items():
        np.testing.assert_allclose(got[name], array, rtol=1e-4, atol=1e-6, err_msg=name)
