"""Compares one traced step on a real batch with that of Keras, before anything is trained."""

from __future__ import annotations

import statistics
from collections.abc import Collection
from pathlib import Path
from typing import TYPE_CHECKING

import keras
import numpy as np

from dlnode._graph._loops import STATED_BOUND
from dlnode._json import Json
from dlnode._refusals import TranslationError, warn
from dlnode._run._probe import run_step
from dlnode.keras._data._differences import warn_of_unknown_length
from dlnode.keras._traced._probe import probe

if TYPE_CHECKING:
    from dlnode.keras._traced._job import Tracing

# Of the relative errors. Rounding moves a value across the kink of a ReLU or a maximum now and then, and a deep network
# with normalizations amplifies that.
_TOLERANCES = {"logs": 2e-3, "gradients": 0.05, "state": 0.05}

# One such value disturbs the gradients of all earlier layers, and a sum whose terms cancel, as for a bias, far more
# than the others. So if the median error is small, a single gradient may have a multiple of it, up to a limit.
_SMALL_MEDIAN = 0.02
_TIMES_MEDIAN = 20
_LARGEST_TOLERANCE = 0.15


def check_traced(t: Tracing, directory: Path, machines: int) -> Json:
    """Raise TranslationError unless both agree. Return the plan of the batch, as `dlnode job plan` does."""
    expected = probe(t.captured, t.example)
    losses = [value for name, value in expected.logs.items() if name == "loss"]
    if not all(np.isfinite(loss).all() for loss in losses):
        raise ValueError("the loss of the first batch is not finite")
    entries = t.captured.state.entries
    weights, logs, plan = run_step(directory, expected.file, entries, expected.state, expected.tensors, machines)
    if not expected.is_repeatable:
        warn("the step has a random operation whose numbers dlnode cannot repeat, so it is not compared with Keras")
        return plan

    errors = expected.errors(expected.state | weights, logs)
    for group, tolerance in (_TOLERANCES | {"gradients": gradient_tolerance(errors["gradients"].values())}).items():
        for label, error in errors[group].items():
            is_compared = group != "logs" or "loss" in label  # rounding may move a sample across a metric's threshold
            if is_compared and not error <= tolerance:
                versions = f"This is Keras {keras.__version__} with {keras.backend.backend()}"
                what = f"{label} differs from that of Keras by {error:.2g} of its size"
                raise TranslationError(f"the check on the first batch: {what}. {versions}")
    return plan


def gradient_tolerance(errors: Collection[float]) -> float:
    """Return the relative error that each gradient may have, given those of all."""
    median = statistics.median_low(errors) if errors else 0
    widened = min(_TIMES_MEDIAN * median, _LARGEST_TOLERANCE) if median < _SMALL_MEDIAN else 0
    return max(_TOLERANCES["gradients"], widened)


def warn_of_tracing(t: Tracing) -> None:
    captured = t.captured
    if captured.is_mixed_precision:
        warn("dlnode ignores the policy of mixed precision, and trains in float32")
    if captured.is_eager and t.callbacks.has_custom_code:
        warn("dlnode traces the step once, so it does not see the Python attributes that a callback changes later")
    for origin in captured.stated_bounds:
        warn(f"dlnode cannot tell how long a loop in {origin} runs, and fails after {STATED_BOUND} iterations")
    warn_of_unknown_length(t)
    for text in t.training.differences + (t.validation.differences if t.validation else []):
        warn(text)
