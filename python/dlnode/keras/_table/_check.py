"""Compares the test and training steps of Keras and dlnode on a few real samples, before anything is trained."""

import contextlib
import math
from collections.abc import Iterator
from concurrent.futures import Executor, ThreadPoolExecutor
from pathlib import Path
from typing import Any

import keras
import numpy as np

from dlnode._data._store import store_batch
from dlnode._graph._check import FEW_SAMPLES, Outcome, Reference
from dlnode._graph._state import Arrays
from dlnode._refusals import Disagreement, TranslationError
from dlnode._run import _job_file
from dlnode.keras import _variables
from dlnode.keras._data._batches import Batch, for_layers
from dlnode.keras._table._check_step import StepCheck, entries_of
from dlnode.keras._table._differences import comparable_logs
from dlnode.keras._table._model import TranslatedModel
from dlnode.keras._table._questions import ask, values_of
from dlnode.keras._table._reference import KerasSteps
from dlnode.keras._versions import REFERENCE

_OUTPUTS = "step/outputs.npy"
_FEWEST_SAMPLES = 2  # which show whether the outputs vary
_MICROBATCH = 4
_LEAST_SPREAD = 1e-3  # of the outputs between samples, as a share of their size; with less, agreement shows little
_SPREAD_TOLERANCE = 0.01  # of a difference, as a share of that spread
_ROUNDING = 2e-5  # of float32 in a deep network, as a share of the outputs' size
_SATURATION = 0.45
_GAIN_EXPONENTS = -10.0, 30.0  # the range in which a gain is searched by bisection


def check(t: TranslatedModel, directory: Path) -> list[str]:
    """Raise TranslationError unless both agree. Return the names of the values in the job's history."""
    size = min(FEW_SAMPLES, max(_FEWEST_SAMPLES, t.training.batch_size))  # memory may be why a batch is small
    batch = for_layers(t.training.first.map(lambda array: array[:size]))
    arrays = t.arrays(batch, is_training=True)
    if any(array.dtype == object for array in arrays.values()):
        raise TranslationError("the data: strings need a layer such as TextVectorization or StringLookup")
    store_batch(directory, arrays)
    return _compare(t, batch, directory)


def _compare(t: TranslatedModel, batch: Batch, directory: Path) -> list[str]:
    _variables.save(directory / _job_file.WEIGHTS, t.start())
    (directory / "step").mkdir()  # for results, which beside the batch would count as data
    steps = KerasSteps(t, batch)
    with ThreadPoolExecutor(2) as pool:
        training = StepCheck(steps, directory / "step", pool) if steps.learned else None
        test = _TestCheck(steps, directory, pool)
        scalars = test.compare(with_logs=True)
        if training and (what := training.disagreement()):
            raise _disagreement(f"{what} from that of Keras' train_step")
        # In the training step, normalization has kept the samples of a fresh deep network apart.
        if not steps.statistics and not test.is_telling:
            _compare_amplified(test)
    return scalars


class _TestCheck:
    """Creating it starts the job. `directory` has the weights and the batch."""

    def __init__(self, steps: KerasSteps, directory: Path, pool: Executor) -> None:
        self.steps, self.t, self.directory, self.pool = steps, steps.t, directory, pool
        self.is_telling = False  # whether the outputs of the last comparison differ between the samples
        self.begin_job()
        self.test_step = steps.test_step()

    def begin_job(self) -> None:
        job = self.t.model_job(path=".") | {"batch": {"global": FEW_SAMPLES, "microbatch": _MICROBATCH}}
        (self.directory / _OUTPUTS).unlink(missing_ok=True)  # that of an earlier comparison would count as data
        self.answer = self.pool.submit(ask, self.t, self.directory, job, "eval", f"--outputs={_OUTPUTS}")

    def in_keras(self, weights: Arrays) -> tuple[list[Any], Outcome]:
        """Return the outputs, each as a matrix of samples, and the logs that must agree."""
        outputs, logs = self.test_step(weights)
        matrices = [outputs[output.target].reshape(self.steps.batch.size, -1) for output in self.t.objectives.outputs]
        return matrices, Outcome(weights, {key: logs[key] for key in comparable_logs(self.t)})

    def compare(self, with_logs: bool) -> list[str]:
        """Raise Disagreement unless both sides agree. Return the names of the job's logs."""
        weights = self.steps.weights()
        outputs, outcome = self.in_keras(weights)
        values = values_of(self.answer.result())
        if not all(np.isfinite(output).all() for output in outputs):
            raise ValueError("the model gives outputs that are not finite for the first batch")
        ends = np.cumsum([output.shape[1] for output in outputs])
        for wanted, got in zip(outputs, np.split(np.load(self.directory / _OUTPUTS), ends[:-1], axis=1)):
            difference = np.abs(got - wanted).max()
            if not difference <= _SPREAD_TOLERANCE * _spread(wanted) + _ROUNDING * np.abs(wanted).max():
                raise _disagreement(f"the outputs of Keras and dlnode differ by {difference:.2g}")
        reference = Reference(entries_of(self.t.tensors), weights, lambda state: self.in_keras(state)[1])
        reference.outcome = outcome
        if with_logs and (what := reference.disagreement(Outcome(weights, self.t.logs(values)))):
            raise _disagreement(f"{what} from that of Keras' test_step")
        self.is_telling = self.steps.batch.size == 1 or all(map(_varies, outputs))
        return list(values)


def _compare_amplified(test: _TestCheck) -> None:
    """Compare again with other weights in the last layers. A fresh deep network gives nearly constant outputs."""
    t = test.t
    with _random_heads(t, 0):
        neutral = test.in_keras(test.steps.weights())[0]
    low, high = _GAIN_EXPONENTS
    while high - low > 0.5:
        middle = (low + high) / 2
        with _random_heads(t, 10**middle):
            outputs = test.in_keras(test.steps.weights())[0]
            # Outputs that a softmax or a sigmoid has saturated would show as little as constant ones.
            reach = max(np.abs(output - zero).max() for output, zero in zip(outputs, neutral))
            if reach < _SATURATION and all(map(_varies, outputs)):
                _variables.save(test.directory / _job_file.WEIGHTS, t.tensors)
                test.begin_job()
                test.compare(with_logs=False)
                return
        low, high = (middle, high) if reach < _SATURATION else (low, middle)


@contextlib.contextmanager
def _random_heads(t: TranslatedModel, gain: float) -> Iterator[None]:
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


def _spread(outputs: Any) -> float:
    return float(np.ptp(outputs, axis=0).max())


def _varies(outputs: Any) -> bool:
    return bool(_spread(outputs) > _LEAST_SPREAD * np.abs(outputs).max())


def _disagreement(what: str) -> Disagreement:
    versions = f"This is Keras {keras.__version__} with {keras.backend.backend()}, and dlnode follows {REFERENCE}"
    return Disagreement(f"the check on the first batch: {what}. {versions}")
