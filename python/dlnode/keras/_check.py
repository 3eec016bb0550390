"""Compares the outputs and the loss of Keras and dlnode on one real batch, before anything is trained."""

from __future__ import annotations

import contextlib
import math
import re
import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import keras
import numpy as np

from dlnode._program import INVALID_JOB, Json, ProgramError, query
from dlnode.keras import _files
from dlnode.keras._inputs import to_backend
from dlnode.keras._refusals import REFERENCE, TranslationError, warn
from dlnode.keras._sources import FIRST_SAMPLES, Batch
from dlnode.keras._translation import Translation

_FEWEST_SAMPLES = 4
_LEAST_SPREAD = 1e-3  # of the outputs between samples, as a share of their size; with less, agreement shows little
_SPREAD_TOLERANCE = 0.01  # of a difference, as a share of that spread
_ROUNDING = 2e-5  # of float32 in a deep network, as a share of the outputs' size
_LOSS_TOLERANCE = 2e-3
_GAINS = [1e0, 1e3, 1e-3, 1e6, 1e9, 1e12, 1e15, 1e18, 1e21, 1e24]


def ask(t: Translation, directory: Path, job: Json, command: str, *flags: str) -> Json:
    """Run `dlnode job COMMAND`. An invalid job is a refusal, in which the layers have the names of Keras."""
    _files.write_job(directory / "job.yaml", job, t.net.origins)
    try:
        return query(directory, "job", command, "job.yaml", *flags)
    except ProgramError as error:
        if error.returncode != INVALID_JOB:
            raise
        text = re.sub(r"\w+", lambda word: t.net.origins.get(word[0], word[0]), str(error))
        raise TranslationError(*text.splitlines()) from None


def check(t: Translation, directory: Path) -> list[str]:
    """Raise TranslationError unless both agree. Return the names of the values in the job's history."""
    size = min(FIRST_SAMPLES, max(_FEWEST_SAMPLES, t.training.batch_size))  # memory may be why a batch is small
    batch = t.training.first.map(lambda array: array[:size])
    directory.mkdir()
    for name, array in t.arrays(batch).items():
        if array.dtype == object:
            raise TranslationError("the data: strings need a layer such as TextVectorization or StringLookup")
        np.save(directory / f"{name}.npy", np.ascontiguousarray(array))
    scalars, outputs = _compare(t, directory, batch, with_loss=True)
    if batch.size > 1 and not all(map(_varies, outputs)):
        _compare_amplified(t, directory, batch)
    shutil.rmtree(directory)
    return scalars


def _compare_amplified(t: Translation, directory: Path, batch: Batch) -> None:
    """Compare again with other weights in the last layers. A fresh deep network gives nearly constant outputs."""
    for gain in _GAINS:
        with _random_heads(t, gain):
            if all(map(_varies, _evaluate(t, batch)[0])):
                _compare(t, directory, batch, with_loss=False)
                return
    warn("the model gives the same output for all samples of the first batch, so its translation is hardly checked")


@contextlib.contextmanager
def _random_heads(t: Translation, gain: float) -> Iterator[None]:
    saved = []
    for output in t.objectives.outputs:
        layers = [call.operation for call in t.trace.leading_to(output.tensor) if hasattr(call.operation, "kernel")]
        saved += [(weight, _files.values(weight).copy()) for head in layers[-1:] for weight in head.weights]
    try:
        for weight, old in saved:
            deviation = gain / math.sqrt(old[..., 0].size) if old.ndim > 1 else 0
            weight.assign(np.random.default_rng(0).normal(0, deviation, old.shape).astype("float32"))
        yield
    finally:
        for weight, old in saved:
            weight.assign(old)


def _compare(t: Translation, directory: Path, batch: Batch, with_loss: bool) -> tuple[list[str], list[Any]]:
    _files.save(directory / _files.WEIGHTS, t.net.tensors)
    job = t.model_job(path=".") | {"batch": {"global": batch.size, "microbatch": min(batch.size, 8)}}
    with ThreadPoolExecutor(1) as pool:
        answer = pool.submit(ask, t, directory, job, "eval", "--outputs=outputs.npy")
        outputs, loss = _evaluate(t, batch)
        values = {value["name"]: float(value["value"]) for value in answer.result()["values"]}
    if not all(np.isfinite(output).all() for output in outputs):
        raise ValueError("the model gives outputs that are not finite for the first batch")

    ends = np.cumsum([output.shape[1] for output in outputs])
    for wanted, got in zip(outputs, np.split(np.load(directory / "outputs.npy"), ends[:-1], axis=1)):
        difference = np.abs(got - wanted).max()
        if not difference <= _SPREAD_TOLERANCE * _spread(wanted) + _ROUNDING * np.abs(wanted).max():
            raise _disagreement(f"the outputs of Keras and dlnode differ by {difference:.2g}")
    if with_loss and not math.isclose(values["loss"], loss, rel_tol=_LOSS_TOLERANCE, abs_tol=1e-5):
        raise _disagreement(f"the loss is {loss:.6g} in Keras, but {values['loss']:.6g} in dlnode")
    return list(values), outputs


def _evaluate(t: Translation, batch: Batch) -> tuple[list[Any], float]:
    """Return Keras' outputs in the form of the job's, each as a matrix of samples, and its loss."""
    model = t.model
    x, y, weight = batch.map(to_backend)
    predicted = model(x, training=False) if model._call_has_training_arg else model(x)
    loss = model.compute_loss(x, y, predicted, weight, training=False)
    outputs = []
    for output, tensor in zip(t.objectives.outputs, keras.tree.flatten(predicted)):
        activated = keras.activations.get(output.appended)(tensor)
        outputs.append(_files.values(activated).reshape(batch.size, -1))
    return outputs, float(_files.values(loss))


def _spread(outputs: Any) -> float:
    return float(np.ptp(outputs, axis=0).max())


def _varies(outputs: Any) -> bool:
    return bool(_spread(outputs) > _LEAST_SPREAD * np.abs(outputs).max())


def _disagreement(what: str) -> TranslationError:
    versions = f"This is Keras {keras.__version__} with {keras.backend.backend()}, and dlnode follows {REFERENCE}"
    return TranslationError(f"the check on the first batch: {what}. {versions}")
