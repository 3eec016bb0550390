"""Compares the outputs and the loss of Keras and dlnode on one real batch, before anything is trained."""

from __future__ import annotations

import contextlib
import importlib
import math
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING, Any

import keras
import numpy as np

from dlnode._data._store import store_batch
from dlnode._json import Json
from dlnode._refusals import Disagreement, TranslationError, warn
from dlnode._run import _job_file
from dlnode._run._child import ProgramError
from dlnode._run._process import INVALID_JOB, query
from dlnode.keras import _private, _variables
from dlnode.keras._data._batches import FIRST_SAMPLES, Batch, for_layers
from dlnode.keras._data._calls import call_model
from dlnode.keras._data._leading import to_backend
from dlnode.keras._versions import REFERENCE

if TYPE_CHECKING:
    from dlnode.keras._table._job import Translation

_FEWEST_SAMPLES = 4
_LEAST_SPREAD = 1e-3  # of the outputs between samples, as a share of their size; with less, agreement shows little
_SPREAD_TOLERANCE = 0.01  # of a difference, as a share of that spread
_ROUNDING = 2e-5  # of float32 in a deep network, as a share of the outputs' size
_SATURATION = 0.45
_LOSS_TOLERANCE = 2e-3
_GAIN_EXPONENTS = -10.0, 30.0  # the range in which a gain is searched by bisection


def ask(t: Translation, directory: Path, job: Json, command: str, *flags: str) -> Json:
    """Run `dlnode job COMMAND`. An invalid job is a refusal, in which the layers have the names of Keras."""
    _job_file.write_job(directory / "job.yaml", job, t.net.origins)
    try:
        return query(directory, "job", command, "job.yaml", *flags, client="keras")
    except ProgramError as error:
        if error.returncode != INVALID_JOB:
            raise
        text = t.net.in_keras_terms(str(error))
        text = text.replace("definitions: keras", "dlnode").replace("mask_zero: false", "mask_zero=False")
        raise TranslationError(*text.splitlines()) from None


def check(t: Translation, directory: Path) -> list[str]:
    """Raise TranslationError unless both agree. Return the names of the values in the job's history."""
    size = min(FIRST_SAMPLES, max(_FEWEST_SAMPLES, t.training.batch_size))  # memory may be why a batch is small
    batch = for_layers(t.training.first.map(lambda array: array[:size]))
    arrays = t.arrays(batch, is_training=True)
    if any(array.dtype == object for array in arrays.values()):
        raise TranslationError("the data: strings need a layer such as TextVectorization or StringLookup")
    store_batch(directory, arrays)
    reference = _Reference(t, batch)
    with t.inputs.repeating():  # both sides get the same augmentation
        scalars, outputs = _compare(t, directory, reference, with_loss=True)
        if batch.size > 1 and not all(map(_varies, outputs)):
            _compare_amplified(t, directory, reference)
    return scalars


def _compare_amplified(t: Translation, directory: Path, reference: _Reference) -> None:
    """Compare again with other weights in the last layers. A fresh deep network gives nearly constant outputs."""
    with _random_heads(t, 0):
        neutral = reference()[0]
    low, high = _GAIN_EXPONENTS
    while high - low > 0.5:
        middle = (low + high) / 2
        with _random_heads(t, 10**middle):
            outputs = reference()[0]
            # Outputs that a softmax or a sigmoid has saturated would show as little as constant ones.
            reach = max(np.abs(output - zero).max() for output, zero in zip(outputs, neutral))
            if reach < _SATURATION and all(map(_varies, outputs)):
                _compare(t, directory, reference, with_loss=False)
                return
        low, high = (middle, high) if reach < _SATURATION else (low, middle)
    warn("the model gives the same output for all samples of the first batch, so its translation is hardly checked")


@contextlib.contextmanager
def _random_heads(t: Translation, gain: float) -> Iterator[None]:
    saved = []
    for output in t.objectives.outputs:
        layers = [call.operation for call in t.trace.leading_to(output.tensor) if hasattr(call.operation, "kernel")]
        saved += [(weight, _variables.values(weight).copy()) for head in layers[-1:] for weight in head.weights]
    try:
        for weight, old in saved:
            deviation = gain / math.sqrt(old[..., 0].size) if old.ndim > 1 else 0
            weight.assign(np.random.default_rng(0).normal(0, deviation, old.shape).astype("float32"))
        yield
    finally:
        for weight, old in saved:
            weight.assign(old)


def _compare(t: Translation, directory: Path, reference: _Reference, with_loss: bool) -> tuple[list[str], list[Any]]:
    _variables.save(directory / _job_file.WEIGHTS, t.net.tensors)
    job = t.model_job(path=".") | {"batch": {"global": FIRST_SAMPLES, "microbatch": _FEWEST_SAMPLES}}
    (directory / "outputs.npy").unlink(missing_ok=True)  # that of an earlier comparison would count as data
    with ThreadPoolExecutor(1) as pool:
        answer = pool.submit(ask, t, directory, job, "eval", "--outputs=outputs.npy")
        outputs, loss = reference()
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


class _Reference:
    """Evaluates a batch in Keras, with the current weights."""

    def __init__(self, t: Translation, batch: Batch) -> None:
        self.t, self.size = t, batch.size
        self.evaluate: Callable[[Batch, Any], Any] = self._evaluate
        if keras.backend.backend() == "jax" and t.model.jit_compile:  # faster than compiling each operation
            self.evaluate = importlib.import_module("jax").jit(self._evaluate)
            self.batch = batch
        else:
            self.batch = batch.map(to_backend)
        if keras.backend.backend() == "tensorflow":  # its losses find more logits in a graph, as in model.fit
            self.evaluate = importlib.import_module("tensorflow").function(self._evaluate, autograph=False)

    def __call__(self) -> tuple[list[Any], float]:
        """Return the outputs in the form of the job's, each as a matrix of samples, and the loss."""
        outputs, loss = self.evaluate(self.batch, [weight.value for weight in self.t.model.weights])
        return [_variables.values(output).reshape(self.size, -1) for output in outputs], float(_variables.values(loss))

    def _evaluate(self, batch: Batch, weights: list[Any]) -> tuple[list[Any], Any]:
        model = self.t.model
        with keras.StatelessScope(zip(model.weights, weights), collect_losses=True):
            predicted = call_model(model, batch.x, training=False)
            loss = model.compute_loss(batch.x, batch.y, predicted, batch.weight, training=False)
        outputs = []
        for output, tensor in zip(self.t.objectives.outputs, keras.tree.flatten(predicted)):
            logits = _private.logits_of(tensor) if output.swapped else tensor
            outputs.append(keras.activations.get(output.swapped or output.appended)(logits))
        return outputs, loss


def _spread(outputs: Any) -> float:
    return float(np.ptp(outputs, axis=0).max())


def _varies(outputs: Any) -> bool:
    return bool(_spread(outputs) > _LEAST_SPREAD * np.abs(outputs).max())


def _disagreement(what: str) -> Disagreement:
    versions = f"This is Keras {keras.__version__} with {keras.backend.backend()}, and dlnode follows {REFERENCE}"
    return Disagreement(f"the check on the first batch: {what}. {versions}")
